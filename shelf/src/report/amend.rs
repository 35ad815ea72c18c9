//! Changes a report without computing it again, which is not possible once its results are deleted. Start with
//! [`Report::note_answers`].

use crate::catalogue::Catalogue;
use crate::visit::Answer;

use super::actions::{answer_rank, answer_to};
use super::retakes::sentence;
use super::{Language, Problem, Report, Store, Warning, findings};

impl Report {
    /// Writes the rep's answers beside the actions, questions and retakes. Findings and figures stay as they are.
    pub fn note_answers(&mut self, answers: &[Answer]) {
        let note = |id: &str, answer: &mut Option<Answer>| {
            if let Some(new) = answer_to(id, answers) {
                *answer = Some(new);
            }
        };
        for action in &mut self.actions {
            note(&action.id, &mut action.answer);
        }
        for question in &mut self.questions {
            note(&question.id, &mut question.answer);
        }
        for retake in &mut self.retakes {
            note(&retake.id, &mut retake.answer);
        }
        for request in &mut self.requests {
            note(&request.id, &mut request.answer);
        }
        self.gaps.iter_mut().for_each(|gap| gap.note(answers));
        self.keep_earlier(answers);
        self.actions
            .sort_by_key(|action| answer_rank(action.answer.as_ref()));
        for (priority, action) in (1..).zip(&mut self.actions) {
            action.priority = priority;
        }
        self.questions.sort_by_key(|question| question.answer.is_some());
        self.retakes.sort_by_key(|retake| retake.answer.is_some());
    }

    /// True if an action, a gap, a retake, a request or a question of the report has this id.
    pub fn asks(&self, id: &str) -> bool {
        self.actions.iter().any(|one| one.id == id)
            || self.gaps.iter().any(|gap| gap.asks(id))
            || self.retakes.iter().any(|one| one.id == id)
            || self.requests.iter().any(|request| request.id == id)
            || self.questions.iter().any(|one| one.id == id)
    }

    /// Gives the report another store. Its findings stay those by the rules of the first one.
    pub fn move_to(&mut self, number: &str, catalogue: &Catalogue) {
        let store = findings::store(number, catalogue);
        let before = std::mem::replace(&mut self.store, Store::new(&store)).store;
        self.checked_as = self
            .checked_as
            .take()
            .or(Some(before))
            .filter(|first| first != number);
        self.sales_region = store.sales_region;
        self.sections.left_out.clear();
        self.all_checked = self.checked_as.is_none() && self.has_checked_all();
    }

    /// Writes the report's sentences in another language.
    pub fn translate(&mut self, language: Language) {
        let texts = language.texts();
        self.language = language;
        for warning in &mut self.warnings {
            warning.text = (texts.warning)(&warning.problem);
        }
        for action in &mut self.actions {
            action.text = (texts.action)(&action.name, &action.task);
        }
        for question in &mut self.questions {
            question.text = (texts.question)(&question.name, question.family.is_some());
        }
        self.word_gaps();
        for request in &mut self.requests {
            request.text = (texts.request)(&request.subject);
        }
        for retake in &mut self.retakes {
            retake.text = sentence(retake.photo as usize, &retake.faults, texts);
        }
    }

    /// Warns that the visit has later photos, which the report leaves out.
    pub fn note_late_photos(&mut self) {
        if self.warnings.iter().all(|one| one.problem != Problem::LatePhotos) {
            let warning = Warning::new(Problem::LatePhotos, self.language.texts());
            self.warnings.insert(0, warning);
            self.all_checked = false;
        }
    }
}
