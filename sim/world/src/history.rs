//! Checks whether the calls of clients are linearizable. They are if a sequential model allows some order of all calls
//! in which each takes effect between its beginning and its end. The search uses Wing and Gong's algorithm, with Lowe's
//! cache of visited states. Start with [`check`].
//!
//! A call without an answer may have taken effect at any time after its beginning, or never. The search leaves it out
//! where it would change nothing. If several unanswered calls have the same question, the search lets them take effect
//! only in the order in which they began. Otherwise a client that keeps retrying an unanswered call would create too
//! many orders to try.
//!
//! A read that fits and changes nothing comes next, and the search tries no later place for it. Otherwise the reads that a
//! paused server answers at once would be tried in all their subsets.

use std::collections::BTreeSet;

use xxhash_rust::xxh3::xxh3_128;

pub mod job;

/// A model that handles one call at a time.
pub trait Sequential {
    /// What the model remembers between calls.
    type State: Clone + Ord;
    /// What a call asks.
    type Op: PartialEq;
    /// The answer to a call.
    type Answer;

    /// The model's state before the first call.
    fn begin(&self) -> Self::State;

    /// Returns the state after a call with this question and this answer, or `None` if the model would have answered
    /// differently. For a call without an answer, returns the state after the call took effect.
    fn step(&self, state: &Self::State, ask: &Self::Op, answer: Option<&Self::Answer>)
    -> Option<Self::State>;

    /// Whether such a call only looks. If it leaves one state as it is, it must leave each later one so too, or not fit.
    fn is_read(&self, ask: &Self::Op) -> bool;
}

/// One call of a client. `from` and `end` are logical times: values of one counter that all calls share.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Call<Op, Answer> {
    /// When the call began.
    pub from: u64,
    /// When the call was answered, and the answer; none when no answer arrived.
    pub end: Option<(u64, Answer)>,
    /// What the call asked.
    pub op: Op,
}

impl<Op, Answer> Call<Op, Answer> {
    fn until(&self) -> u64 {
        self.end.as_ref().map_or(u64::MAX, |(until, _)| *until)
    }
}

/// Maximum number of steps of one search. A history that needs more is reported as too long, not as wrong.
const STEPS_MAX: u64 = 2_000_000;

/// The result of a search for an order of calls.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Verdict {
    /// Some order of the calls explains all their answers.
    Linearizable,
    /// No order explains the answers of all calls. The longest valid order contains `explained` calls.
    Not { explained: usize },
    /// The search was given up: there are too many orders of the calls.
    TooLong,
}

/// Searches for an order that explains all calls.
pub fn check<M: Sequential>(model: &M, calls: &[Call<M::Op, M::Answer>]) -> Verdict {
    let mut order: Vec<&Call<M::Op, M::Answer>> = calls.iter().collect();
    order.sort_by_key(|call| call.from);
    let next = next_of_same(&order);
    let mut left: BTreeSet<usize> = (0..order.len()).collect();
    next.iter().flatten().for_each(|later| {
        left.remove(later);
    });
    let mut search = Search {
        model,
        answered_left: order.iter().filter(|call| call.end.is_some()).count(),
        calls: order,
        next,
        left,
        taken: 0,
        seen: BTreeSet::new(),
        steps: 0,
    };
    search.run()
}

/// For each call without an answer, the next unanswered call with the same question. Calls are sorted by their
/// beginnings.
fn next_of_same<Op: PartialEq, Answer>(calls: &[&Call<Op, Answer>]) -> Vec<Option<usize>> {
    let mut next = vec![None; calls.len()];
    // For each question, the last call so far that got no answer.
    let mut last: Vec<usize> = Vec::new();
    for (at, call) in calls.iter().enumerate().filter(|(_, call)| call.end.is_none()) {
        match last.iter_mut().find(|one| calls[**one].op == call.op) {
            Some(before) => next[std::mem::replace(before, at)] = Some(at),
            None => last.push(at),
        }
    }
    next
}

struct Search<'a, M: Sequential> {
    model: &'a M,
    /// All calls, sorted by their beginnings.
    calls: Vec<&'a Call<M::Op, M::Answer>>,
    /// For each call without an answer, the next unanswered call with the same question: see [`next_of_same`].
    next: Vec<Option<usize>>,
    /// Calls that the search may still add to the sequential order that it is building. If several unanswered calls
    /// have the same question, only the first of them is in this set.
    left: BTreeSet<usize>,
    /// Identifies the set of calls that were added to the order so far: the XOR of the calls' hashes. Two different
    /// sets collide with a probability of 2^-128.
    taken: u128,
    seen: BTreeSet<(u128, M::State)>,
    answered_left: usize,
    steps: u64,
}

/// One level of the backtracking search: the model's state so far, the calls that may come next, and which of them to
/// try next.
struct Frame<S> {
    state: S,
    candidates: Vec<usize>,
    next: usize,
}

impl<M: Sequential> Search<'_, M> {
    fn run(&mut self) -> Verdict {
        let begin = self.model.begin();
        let candidates = self.candidates(&begin);
        let mut places = vec![Frame {
            state: begin,
            candidates,
            next: 0,
        }];
        let mut path: Vec<usize> = Vec::new();
        let mut explained = 0;
        loop {
            if self.answered_left == 0 {
                return Verdict::Linearizable;
            }
            explained = explained.max(path.len());
            self.steps += 1;
            if self.steps > STEPS_MAX {
                return Verdict::TooLong;
            }
            let Some(place) = places.last_mut() else {
                return Verdict::Not { explained };
            };
            let Some(at) = place.candidates.get(place.next).copied() else {
                places.pop();
                if let Some(back) = path.pop() {
                    self.put_back(back);
                }
                continue;
            };
            place.next += 1;
            let call = self.calls[at];
            let answer = call.end.as_ref().map(|(_, answer)| answer);
            let Some(state) = self.model.step(&place.state, &call.op, answer) else {
                continue;
            };
            if answer.is_none() && state == place.state {
                continue;
            }
            self.take(at);
            if !self.seen.insert((self.taken, state.clone())) {
                self.put_back(at);
                continue;
            }
            path.push(at);
            let candidates = self.candidates(&state);
            places.push(Frame {
                state,
                candidates,
                next: 0,
            });
        }
    }

    /// Calls that may come next in the order: those that began before any other remaining call ended.
    fn candidates(&self, state: &M::State) -> Vec<usize> {
        let (mut first_end, mut may) = (u64::MAX, Vec::new());
        for at in &self.left {
            let call = self.calls[*at];
            // All further calls begin even later, so none of them can come next.
            if call.from >= first_end {
                break;
            }
            first_end = first_end.min(call.until());
            may.push(*at);
        }
        may.retain(|at| self.calls[*at].from < first_end);
        let changes_nothing = |at: &&usize| {
            let Call { op, end, .. } = self.calls[**at];
            let fits = |(_, answer): &(u64, M::Answer)| {
                self.model.step(state, op, Some(answer)).as_ref() == Some(state)
            };
            self.model.is_read(op) && end.as_ref().is_some_and(fits)
        };
        match may.iter().find(changes_nothing) {
            Some(read) => vec![*read],
            None => may,
        }
    }

    fn take(&mut self, at: usize) {
        self.left.remove(&at);
        self.left.extend(self.next[at]);
        self.taken ^= xxh3_128(&at.to_be_bytes());
        self.answered_left -= usize::from(self.calls[at].end.is_some());
    }

    fn put_back(&mut self, at: usize) {
        if let Some(next) = self.next[at] {
            self.left.remove(&next);
        }
        self.left.insert(at);
        self.taken ^= xxh3_128(&at.to_be_bytes());
        self.answered_left += usize::from(self.calls[at].end.is_some());
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The model for these tests: a register that holds a number.
    struct Register;

    #[derive(PartialEq)]
    enum Op {
        Write(u32),
        Read,
    }

    impl Sequential for Register {
        type State = u32;
        type Op = Op;
        type Answer = u32;

        fn begin(&self) -> u32 {
            0
        }

        fn step(&self, state: &u32, op: &Op, answer: Option<&u32>) -> Option<u32> {
            match op {
                Op::Write(value) => Some(*value),
                Op::Read => answer.is_none_or(|seen| seen == state).then_some(*state),
            }
        }

        fn is_read(&self, op: &Op) -> bool {
            *op == Op::Read
        }
    }

    fn write(from: u64, until: Option<u64>, value: u32) -> Call<Op, u32> {
        let end = until.map(|until| (until, 0));
        Call {
            from,
            end,
            op: Op::Write(value),
        }
    }

    fn read(from: u64, until: u64, value: u32) -> Call<Op, u32> {
        let end = Some((until, value));
        Call {
            from,
            end,
            op: Op::Read,
        }
    }

    fn verdict(calls: &[Call<Op, u32>]) -> bool {
        check(&Register, calls) == Verdict::Linearizable
    }

    #[test]
    fn one_after_another() {
        assert!(verdict(&[]));
        assert!(verdict(&[write(1, Some(2), 7), read(3, 4, 7)]));
        assert!(!verdict(&[write(1, Some(2), 7), read(3, 4, 0)]), "a stale read");
        assert!(
            !verdict(&[read(1, 2, 7), write(3, Some(4), 7)]),
            "a read from the future"
        );
    }

    #[test]
    fn a_long_history_takes_as_many_steps_as_it_has_calls() {
        let mut calls: Vec<_> = (0..50_000)
            .map(|at| write(2 * at, Some(2 * at + 1), at as u32))
            .collect();
        calls.push(read(200_000, 200_001, 49_999));
        assert!(verdict(&calls));
        calls.push(read(200_002, 200_003, 7));
        assert!(!verdict(&calls));
    }

    #[test]
    fn at_once_in_either_order() {
        let both = |first, second| [write(1, Some(9), 7), read(2, 3, first), read(4, 5, second)];
        assert!(verdict(&both(0, 7)));
        assert!(verdict(&both(7, 7)));
        assert!(verdict(&both(0, 0)));
        assert!(!verdict(&both(7, 0)), "what was read is read again");
    }

    #[test]
    fn what_nobody_knows_may_happen_late_or_never() {
        assert!(verdict(&[write(1, None, 7), read(2, 3, 0), read(4, 5, 0)]));
        assert!(verdict(&[write(1, None, 7), read(2, 3, 0), read(4, 5, 7)]));
        assert!(
            !verdict(&[write(1, None, 7), read(2, 3, 7), read(4, 5, 0)]),
            "but only once"
        );
        assert!(
            !verdict(&[read(1, 2, 7), write(3, None, 7)]),
            "and not before it began"
        );
    }

    #[test]
    fn many_asked_in_vain_are_few_orders() {
        let twice = |at: u64| [write(2 * at, None, 7), write(2 * at + 1, None, 8)];
        let mut calls: Vec<_> = (0..40).flat_map(twice).collect();
        calls.extend((0..80).map(|at| read(100 + 2 * at, 101 + 2 * at, 7 + at as u32 % 2)));
        assert!(verdict(&calls), "each was written as often as it was read anew");
        calls.push(read(400, 401, 7));
        assert!(!verdict(&calls), "but not once more");
    }

    #[test]
    fn many_reads_at_once_are_few_orders() {
        let mut calls = vec![write(0, Some(100), 7)];
        calls.extend((1..60).map(|at| read(at, 100 + at, at as u32 % 2 * 7)));
        assert!(verdict(&calls));
        calls.push(read(200, 201, 0));
        assert_eq!(check(&Register, &calls), Verdict::Not { explained: 60 });
    }

    #[test]
    fn a_write_of_the_same_value_may_still_count_later() {
        assert!(verdict(&[
            write(1, Some(9), 0),
            write(2, Some(3), 7),
            read(10, 11, 0)
        ]));
    }

    #[test]
    fn two_readers_must_agree_on_the_order_of_two_writes() {
        let calls = [
            write(1, Some(10), 1),
            write(2, Some(11), 2),
            read(12, 13, 1),
            read(14, 15, 2),
        ];
        assert!(!verdict(&calls));
    }
}
