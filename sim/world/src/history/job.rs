//! A sequential model of one job. It decides whether calls about the job, made one after another, could get the answers
//! that they got.
//!
//! Between the calls, workers finish the job's tasks, and an open job may close by itself when its time is over. The
//! history of calls does not contain these steps, but they are never undone. So the model assumes that the job has
//! progressed at least as far as earlier answers showed.

use rebound_core::state::Phase;
use rebound_core::types::Index;

use super::Sequential;

/// What a call asks about the job.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Op {
    /// Open the job: with all its photos if `whole` is true, otherwise with none.
    Open { photos: u64, whole: bool },
    /// Add `count` photos to the job, the first of them at position `offset`.
    Append { offset: u64, count: u64 },
    /// Close the job, so that it accepts no more photos. `total` is the number of photos that the job must have.
    Close { total: u64 },
    /// Cancel the job.
    Cancel,
    /// Read the job.
    Get,
}

/// The answer to a call about the job.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Answer {
    /// The job exists. `next` is its number of photos; `repeated` is true if the job existed before this call.
    Opened { repeated: bool, next: u64, phase: Phase },
    /// All photos before `next` are in the job.
    Appended { next: u64 },
    /// The job accepts no more photos. Either this call caused that, or it was so before.
    Done,
    /// The job takes no more photos.
    NotOpen { phase: Phase },
    /// The request to close the job gave a wrong number of photos. `have` is the true number.
    WrongTotal { have: u64 },
    /// The job's number of photos, how many of them have ended, its phase, and the log entry that last changed it.
    View {
        tasks: u64,
        ended: u64,
        phase: Phase,
        changed: Index,
    },
    /// The job is unknown.
    NotFound,
}

/// The stage that the job has reached. The model knows only what calls have shown.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Stage {
    Unknown,
    Open,
    Closed,
    /// The job got a cancel at a time when it may already have been closed. If it was closed and all its photos had
    /// ended, it is done; otherwise it is cancelled. No answer has shown yet which of the two it is.
    Over,
    Done,
    Cancelled,
    /// The job was deleted after its retention.
    Gone,
}

/// What the model knows of the job.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct State {
    stage: Stage,
    tasks: u64,
    /// At least this many photos have ended.
    ended: u64,
    /// The job last changed at this log entry or later.
    changed: Index,
}

/// The model of one job. If `closes_itself` is true, an open job may close at any time. If `forgets` is true, an ended
/// job may be deleted.
pub struct Job {
    pub closes_itself: bool,
    pub forgets: bool,
}

impl Sequential for Job {
    type State = State;
    type Op = Op;
    type Answer = Answer;

    fn begin(&self) -> State {
        State {
            stage: Stage::Unknown,
            tasks: 0,
            ended: 0,
            changed: 0,
        }
    }

    fn step(&self, state: &State, op: &Op, answer: Option<&Answer>) -> Option<State> {
        let mut now = *state;
        match (op, answer.copied()) {
            (Op::Open { photos, whole }, answer) => {
                if now.stage == Stage::Gone {
                    return answer.is_none().then_some(now);
                }
                let fresh = now.stage == Stage::Unknown;
                if fresh {
                    now.stage = if *whole { Stage::Closed } else { Stage::Open };
                    now.tasks = if *whole { *photos } else { 0 };
                }
                match answer {
                    None => Some(now),
                    Some(Answer::Opened {
                        repeated,
                        next,
                        phase,
                    }) => (repeated != fresh && next == now.tasks).then(|| self.observe(now, phase))?,
                    Some(_) => None,
                }
            }
            (_, Some(Answer::NotFound)) => self.not_found(now),
            _ if matches!(now.stage, Stage::Unknown | Stage::Gone) => answer.is_none().then_some(now),
            (Op::Append { offset, count }, answer) => self.append(now, *offset, *count, answer),
            (Op::Close { total }, answer) => self.close(now, *total, answer),
            (Op::Cancel, None | Some(Answer::Done)) => {
                now.stage = match now.stage {
                    Stage::Open if !self.closes_itself => Stage::Cancelled,
                    Stage::Open | Stage::Closed => Stage::Over,
                    ended => ended,
                };
                Some(now)
            }
            (
                Op::Get,
                Some(Answer::View {
                    tasks,
                    ended,
                    phase,
                    changed,
                }),
            ) => {
                let fits = tasks == now.tasks
                    && (now.ended..=tasks).contains(&ended)
                    && changed >= now.changed
                    && (phase != Phase::Done || ended == tasks);
                (now.ended, now.changed) = (ended, changed);
                fits.then(|| self.observe(now, phase))?
            }
            (Op::Get, None) => Some(now),
            _ => None,
        }
    }

    fn is_read(&self, op: &Op) -> bool {
        *op == Op::Get
    }
}

impl Job {
    fn not_found(&self, mut now: State) -> Option<State> {
        let ended = match now.stage {
            Stage::Unknown => return Some(now),
            Stage::Gone => true,
            Stage::Open => self.forgets && self.closes_itself,
            _ => self.forgets,
        };
        now.stage = Stage::Gone;
        ended.then_some(now)
    }

    fn append(&self, mut now: State, offset: u64, count: u64, answer: Option<Answer>) -> Option<State> {
        let repeated = offset < now.tasks;
        let adds = offset == now.tasks && now.stage == Stage::Open;
        match answer {
            Some(Answer::Appended { next }) => {
                if adds {
                    now.tasks += count;
                }
                ((adds || repeated) && next == offset + count).then_some(now)
            }
            Some(Answer::NotOpen { phase }) => {
                (!repeated && phase != Phase::Open).then(|| self.observe(now, phase))?
            }
            None => {
                if adds {
                    now.tasks += count;
                }
                Some(now)
            }
            Some(_) => None,
        }
    }

    fn close(&self, mut now: State, total: u64, answer: Option<Answer>) -> Option<State> {
        let right = now.tasks == total;
        let closed = match now.stage {
            Stage::Open => Some(Stage::Closed),
            Stage::Over => Some(Stage::Done),
            Stage::Cancelled => None,
            as_it_is => Some(as_it_is),
        };
        match answer {
            Some(Answer::Done) => {
                now.stage = closed.filter(|_| right)?;
                Some(now)
            }
            Some(Answer::NotOpen { phase }) => right.then(|| self.observe(now, phase))?,
            Some(Answer::WrongTotal { have }) => (!right && have == now.tasks).then_some(now),
            None => {
                // If the job has ended, or is closed already, a close changes nothing.
                if now.stage == Stage::Open && right {
                    now.stage = Stage::Closed;
                }
                Some(now)
            }
            Some(_) => None,
        }
    }

    /// Updates what the model knows after a call has shown the job's phase. `None` if the job cannot be in this phase.
    fn observe(&self, mut now: State, phase: Phase) -> Option<State> {
        use Stage::*;
        let may = match phase {
            Phase::Open => now.stage == Open,
            Phase::Closed => now.stage == Closed || now.stage == Open && self.closes_itself,
            Phase::Done => {
                matches!(now.stage, Closed | Over | Done) || now.stage == Open && self.closes_itself
            }
            Phase::Cancelled => matches!(now.stage, Over | Cancelled),
        };
        now.stage = match phase {
            Phase::Open => Open,
            Phase::Closed => Closed,
            Phase::Done => Done,
            Phase::Cancelled => Cancelled,
        };
        may.then_some(now)
    }
}

#[cfg(test)]
mod tests {
    use super::super::{Call, Verdict, check};
    use super::*;

    const OPEN: Op = Op::Open {
        photos: 2,
        whole: false,
    };

    fn opened() -> Answer {
        Answer::Opened {
            repeated: false,
            next: 0,
            phase: Phase::Open,
        }
    }

    fn view(tasks: u64, ended: u64, phase: Phase, changed: Index) -> Answer {
        Answer::View {
            tasks,
            ended,
            phase,
            changed,
        }
    }

    /// True if the model allows these calls with these answers, one after another.
    fn one_by_one(calls: &[(Op, Answer)]) -> bool {
        let call = |(at, (ask, answer)): (usize, &(Op, Answer))| Call {
            from: 2 * at as u64,
            end: Some((2 * at as u64 + 1, *answer)),
            op: *ask,
        };
        let calls: Vec<_> = calls.iter().enumerate().map(call).collect();
        check(
            &Job {
                closes_itself: false,
                forgets: false,
            },
            &calls,
        ) == Verdict::Linearizable
    }

    fn append(offset: u64, count: u64) -> (Op, Answer) {
        (
            Op::Append { offset, count },
            Answer::Appended { next: offset + count },
        )
    }

    #[test]
    fn a_life() {
        assert!(one_by_one(&[
            (OPEN, opened()),
            append(0, 2),
            append(0, 2),
            (Op::Get, view(2, 1, Phase::Open, 9)),
            (Op::Close { total: 2 }, Answer::Done),
            (Op::Get, view(2, 2, Phase::Done, 12)),
            (Op::Cancel, Answer::Done),
            (Op::Get, view(2, 2, Phase::Done, 12)),
        ]));
    }

    #[test]
    fn bad_lives() {
        let lost = [(OPEN, opened()), (Op::Get, Answer::NotFound)];
        let twice = [(OPEN, opened()), (OPEN, opened())];
        let stale = [
            (OPEN, opened()),
            append(0, 2),
            (Op::Get, view(0, 0, Phase::Open, 9)),
        ];
        let back = [
            (OPEN, opened()),
            append(0, 2),
            (Op::Get, view(2, 2, Phase::Open, 9)),
            (Op::Get, view(2, 1, Phase::Open, 9)),
        ];
        let older = [
            (OPEN, opened()),
            (Op::Get, view(0, 0, Phase::Open, 9)),
            (Op::Get, view(0, 0, Phase::Open, 8)),
        ];
        let reopened = [
            (OPEN, opened()),
            (Op::Close { total: 0 }, Answer::Done),
            (Op::Get, view(0, 0, Phase::Open, 9)),
        ];
        let alive = [(OPEN, opened()), (Op::Cancel, Answer::Done), append(0, 2)];
        let by_nobody = [(OPEN, opened()), (Op::Get, view(0, 0, Phase::Cancelled, 9))];
        let unended = [
            (OPEN, opened()),
            append(0, 2),
            (Op::Close { total: 2 }, Answer::Done),
            (Op::Get, view(2, 1, Phase::Done, 9)),
        ];
        for bad in [
            &lost[..],
            &twice,
            &stale,
            &back,
            &older,
            &reopened,
            &alive,
            &by_nobody,
            &unended,
        ] {
            assert!(!one_by_one(bad), "{bad:?}");
        }
    }

    #[test]
    fn a_cancel_nobody_knows_of_explains_a_cancelled_job() {
        let call = |from, end: Option<(u64, Answer)>, op| Call { from, end, op };
        let calls = [
            call(0, Some((1, opened())), OPEN),
            call(2, None, Op::Cancel),
            call(3, Some((4, view(0, 0, Phase::Open, 5))), Op::Get),
            call(5, Some((6, view(0, 0, Phase::Cancelled, 7))), Op::Get),
        ];
        assert_eq!(
            check(
                &Job {
                    closes_itself: false,
                    forgets: false
                },
                &calls
            ),
            Verdict::Linearizable
        );
        assert_ne!(
            check(
                &Job {
                    closes_itself: false,
                    forgets: false
                },
                &calls[2..]
            ),
            Verdict::Linearizable
        );
    }
}
