//! Work that takes milliseconds runs on other threads, so that the runtime's threads stay free to schedule.

use std::sync::Arc;
use std::time::Duration;

use rebound_core::reply::RequestError;
use rebound_memory::{Lease, Refusal};
use rebound_service::backend::Host;
use rebound_turns::Turns;
use tokio::sync::oneshot;

/// When to ask again for memory.
const RETRY_AFTER: Duration = Duration::from_secs(2);

/// Clones share the turns.
#[derive(Clone)]
pub struct Threads {
    host: Arc<dyn Host>,
    /// One for each processor.
    turns: Turns,
}

/// A lack of memory for what is stored. It is neither damage nor the caller's fault.
pub fn overloaded(refusal: Refusal) -> RequestError {
    let what = match refusal {
        Refusal::TooLarge(_) => "the catalogue needs a server with more memory",
        Refusal::Busy | Refusal::Abandoned => "imports and catalogues fill this server's memory",
    };
    RequestError::Overloaded {
        what,
        retry_after: RETRY_AFTER,
    }
}

impl Threads {
    pub fn new(host: Arc<dyn Host>) -> Threads {
        let turns = Turns::new(host.processors());
        Threads { host, turns }
    }

    /// Begins the work at once. It goes on if the caller leaves.
    pub async fn run<T: Send + 'static>(
        &self,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> Result<T, RequestError> {
        let (send, done) = oneshot::channel();
        self.host.compute(Box::new(move || drop(send.send(work()))));
        done.await.map_err(|_| RequestError::Unknown)
    }

    /// Like [`Self::run`], within the budget of memory. The lease comes back with what the result holds.
    pub async fn leased<T: Send + 'static>(
        &self,
        mut lease: Lease,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> Result<Result<(T, Lease), Refusal>, RequestError> {
        self.run(move || lease.run(work).map(|done| (done, lease))).await
    }

    /// Like [`Self::run`], but waits until a processor is free.
    pub async fn in_turn<T: Send + 'static>(
        &self,
        environment: &str,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> Result<T, RequestError> {
        // The work holds the turn, or callers who leave and ask again would pile it up.
        let turn = self.turns.take(environment, 1).await;
        self.run(move || (work(), turn).0).await
    }
}
