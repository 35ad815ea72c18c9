//! Questions that a new leader cannot answer yet: it is not ready, does not know yet which servers are silent, or has
//! not yet initialised a new cluster. Writes also wait here while visits move between memory and disk.

use std::collections::{BTreeSet, VecDeque};

use crate::request::ClientRequest;
use crate::types::RequestId;

/// Questions that reached a new leader before it could answer them. It answers them as soon as it can.
#[derive(Default)]
pub(super) struct Deferred {
    requests: VecDeque<Box<ClientRequest>>,
    bytes: usize,
}

impl Deferred {
    /// Estimated size of all held questions, in bytes.
    pub fn bytes(&self) -> usize {
        self.bytes
    }

    /// Adds a question.
    pub fn push(&mut self, request: Box<ClientRequest>) {
        self.bytes += request.request.bytes();
        self.requests.push_back(request);
    }

    /// Removes the held questions in `due`.
    pub fn forget(&mut self, due: &BTreeSet<RequestId>) {
        self.requests.retain(|request| !due.contains(&request.id));
        self.bytes = self.requests.iter().map(|request| request.request.bytes()).sum();
    }

    /// Removes and returns all held questions, in the order they arrived.
    pub fn take(&mut self) -> VecDeque<Box<ClientRequest>> {
        std::mem::take(self).requests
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
        for request_id in 1..=4 {
            held.push(Box::new(ClientRequest {
                is_tenant: false,
                id: RequestId(request_id),
                by: Caller::default(),
                trace: TraceId::default(),
                timeout: None,
                request: Request::Ping,
            }));
        }
        let all = held.bytes();
        held.forget(&BTreeSet::from([RequestId(1), RequestId(3)]));
        assert_eq!(held.bytes(), all / 2);
        let left: Vec<u64> = held.take().iter().map(|request| request.id.0).collect();
        assert_eq!((left, held.bytes()), (vec![2, 4], 0));
    }
}
