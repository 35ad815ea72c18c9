//! Questions that a new leader cannot answer yet: it is not ready, does not know yet which servers are silent, or has
//! not yet initialised a new cluster.

use std::collections::{BTreeSet, VecDeque};

use crate::request::Question;
use crate::types::AskId;

/// Questions that reached a new leader before it could answer them. It answers them as soon as it can.
#[derive(Default)]
pub(super) struct Deferred {
    questions: VecDeque<Box<Question>>,
    bytes: usize,
}

impl Deferred {
    /// Estimated size of all held questions, in bytes.
    pub fn bytes(&self) -> usize {
        self.bytes
    }

    /// Adds a question.
    pub fn push(&mut self, question: Box<Question>) {
        self.bytes += question.request.bytes();
        self.questions.push_back(question);
    }

    /// Removes the held questions in `due`.
    pub fn forget(&mut self, due: &BTreeSet<AskId>) {
        self.questions.retain(|question| !due.contains(&question.ask));
        self.bytes = self
            .questions
            .iter()
            .map(|question| question.request.bytes())
            .sum();
    }

    /// Removes and returns all held questions, in the order they arrived.
    pub fn take(&mut self) -> VecDeque<Box<Question>> {
        std::mem::take(self).questions
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::request::Request;
    use crate::types::{Caller, TraceId};

    #[test]
    fn those_whose_time_is_over_go_and_the_others_stay_in_their_order() {
        let mut held = Deferred::default();
        for ask in 1..=4 {
            held.push(Box::new(Question {
                is_tenant: false,
                ask: AskId(ask),
                by: Caller::default(),
                trace: TraceId::default(),
                timeout: None,
                request: Request::Count,
            }));
        }
        let all = held.bytes();
        held.forget(&BTreeSet::from([AskId(1), AskId(3)]));
        assert_eq!(held.bytes(), all / 2);
        let left: Vec<u64> = held.take().iter().map(|question| question.ask.0).collect();
        assert_eq!((left, held.bytes()), (vec![2, 4], 0));
    }
}
