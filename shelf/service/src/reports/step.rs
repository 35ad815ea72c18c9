//! Decides what to do about a visit's report. Start with [`next_step`].
//!
//! A stored report is history. It is computed again only from all the results that it was made of, and with the same
//! catalogue unless somebody asks for the newest. Otherwise it is only amended.

use rebound_core::query::VisitView;

use super::MadeFrom;

/// All that the decision depends on.
#[derive(Default)]
pub struct Situation {
    /// The caller asks for the newest catalogue, and for answers to be stored at once.
    refresh: bool,
    is_finished: bool,
    is_recorded: bool,
    /// The catalogue's newest revision; 0: there is none.
    newest: u64,
    /// The catalogue of the stored report; `None`: there is no report. The other fields say what has happened since.
    used: Option<u64>,
    is_used_deleted: bool,
    /// The core waits for another revision.
    is_outdated: bool,
    pub has_answers: bool,
    pub has_photos: bool,
    pub lacks_results: bool,
    pub was_closed: bool,
    pub was_moved: bool,
}

#[derive(Debug, PartialEq, Eq)]
pub enum Step {
    /// The stored report is the current one.
    Keep,
    /// Write the answers into the stored report.
    Amend(Then),
    /// Compute a report with this revision of the catalogue.
    Compute(u64, Then),
    /// The report cannot be refreshed.
    Refuse,
}

/// What becomes of a computed or amended report.
#[derive(Debug, PartialEq, Eq)]
pub enum Then {
    /// It is the next revision.
    Store,
    /// It is shown under the number of the stored revision.
    Show,
    /// It is shown as preliminary.
    Preview,
}

impl Situation {
    /// Leaves out `lacks_results`, `was_closed` and `was_moved`, which only the content of the stored report tells.
    pub fn of(view: &VisitView, refresh: bool) -> Situation {
        let stored = view.report.as_ref();
        let made_from = stored.map(|one| serde_json::from_str::<MadeFrom>(&one.note).unwrap_or_default());
        let used = made_from.map(|from| from.catalogue);
        let basis = stored.map_or(0, |one| one.basis);
        Situation {
            refresh,
            is_finished: view.row.state.is_finished(),
            is_recorded: view.is_recorded,
            newest: view.catalogue(),
            used,
            is_used_deleted: used.is_some_and(|used| used != 0 && !view.catalogues.contains(&used)),
            is_outdated: basis < view.changed,
            has_answers: basis < view.answered,
            has_photos: view.jobs.iter().any(|job| job.job.changed > basis),
            ..Situation::default()
        }
    }

    /// The catalogue of the stored report, if it has one that is still kept.
    pub fn kept_catalogue(&self) -> Option<u64> {
        self.used.filter(|used| *used != 0 && !self.is_used_deleted)
    }

    /// False if the stored report need not be parsed for the decision, as for most reads.
    pub fn depends_on_content(&self) -> bool {
        self.used.is_some() && (self.refresh || next_step(self) != Step::Keep)
    }
}

pub fn next_step(now: &Situation) -> Step {
    let computed =
        |catalogue, then| Step::Compute(catalogue, if now.is_finished { then } else { Then::Preview });
    let Some(used) = now.used else {
        return computed(now.newest, Then::Store);
    };
    // A report that was made without a catalogue says nothing worth keeping. An old catalogue may lack a new store.
    let wants_newest =
        used != now.newest && (now.refresh || used == 0 || now.was_moved) && !now.lacks_results;
    let must_store = now.is_finished && (now.is_outdated || wants_newest || now.refresh || !now.is_recorded);
    let then = if must_store { Then::Store } else { Then::Show };
    if now.refresh && now.lacks_results {
        Step::Refuse
    } else if !(wants_newest || now.is_outdated || now.has_answers) {
        Step::Keep
    } else if now.lacks_results {
        Step::Amend(then)
    } else if !wants_newest && !now.is_used_deleted {
        computed(used, then)
    } else if wants_newest || now.has_photos || now.was_closed {
        computed(now.newest, then)
    } else {
        Step::Amend(then)
    }
}

#[cfg(test)]
mod tests {
    use super::Step::{Amend, Compute, Keep, Refuse};
    use super::Then::{Preview, Show, Store};
    use super::*;

    /// A finished visit while the newest catalogue is 2, with the differences that `words` name.
    fn situation(used: Option<u64>, words: &str) -> Situation {
        let mut now = Situation {
            is_finished: true,
            is_recorded: true,
            newest: 2,
            used,
            ..Situation::default()
        };
        for word in words.split_whitespace() {
            match word {
                "refresh" => now.refresh = true,
                "open" => now.is_finished = false,
                "unrecorded" => now.is_recorded = false,
                "catalogue-gone" => now.is_used_deleted = true,
                "results-gone" => now.lacks_results = true,
                "due" => now.is_outdated = true,
                "answers" => now.has_answers = true,
                "photos" => now.has_photos = true,
                "closed" => now.was_closed = true,
                "moved" => now.was_moved = true,
                other => panic!("unknown word {other}"),
            }
        }
        now
    }

    #[test]
    fn each_situation_has_its_step() {
        for (used, words, step) in [
            (None, "", Compute(2, Store)),
            (None, "open", Compute(2, Preview)),
            (None, "open refresh", Compute(2, Preview)),
            // A new catalogue changes a report only on request, or if the report had none.
            (Some(1), "", Keep),
            (Some(1), "catalogue-gone", Keep),
            (Some(1), "refresh", Compute(2, Store)),
            (Some(2), "refresh", Keep),
            (Some(0), "", Compute(2, Store)),
            // Answers show at once, and are stored when the core says so.
            (Some(1), "answers", Compute(1, Show)),
            (Some(1), "answers due", Compute(1, Store)),
            (Some(1), "answers unrecorded", Compute(1, Store)),
            (Some(2), "answers refresh", Compute(2, Store)),
            (Some(1), "photos due", Compute(1, Store)),
            (Some(1), "photos due open", Compute(1, Preview)),
            // Answers alone are no reason to change the catalogue.
            (Some(1), "catalogue-gone answers", Amend(Show)),
            (Some(1), "catalogue-gone answers due", Amend(Store)),
            (Some(1), "catalogue-gone photos due", Compute(2, Store)),
            (Some(1), "catalogue-gone closed due", Compute(2, Store)),
            (Some(1), "catalogue-gone refresh", Compute(2, Store)),
            (Some(1), "moved due", Compute(2, Store)),
            (Some(2), "moved due", Compute(2, Store)),
            (Some(1), "moved due results-gone", Amend(Store)),
            // Nothing is computed from a part of the results.
            (Some(0), "results-gone", Keep),
            (Some(2), "results-gone refresh", Refuse),
            (Some(1), "results-gone answers", Amend(Show)),
            (Some(1), "results-gone photos due", Amend(Store)),
            (Some(1), "results-gone photos due open", Amend(Show)),
        ] {
            assert_eq!(next_step(&situation(used, words)), step, "{used:?} {words}");
        }
    }

    #[test]
    fn a_stored_report_is_parsed_only_if_it_may_change() {
        let all = [
            (None, "refresh"),
            (Some(1), ""),
            (Some(2), "refresh"),
            (Some(1), "answers"),
        ];
        let parsed = all.map(|(used, words)| situation(used, words).depends_on_content());
        assert_eq!(parsed, [false, false, true, true]);
    }
}
