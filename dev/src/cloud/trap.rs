//! Fault injection for launch calls. A trap blocks a call either before or after the cloud carries it out. Meanwhile
//! the trap's owner injects a fault, such as killing the leader. The caller never gets the cloud's answer.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError};

use rebound_core::cloud::CloudCall;
use rebound_core::types::LaunchId;
use serde::Serialize;
use tokio::sync::{mpsc, oneshot};

/// The stage of a launch at which the trap blocks the launch's call to the cloud.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum LaunchStage {
    /// The launch is committed to the cluster's log, but the cloud has not carried out its call.
    Uncalled,
    /// The cloud has carried out the call, but the cluster does not know the outcome yet.
    Unsettled,
}

/// A launch call that the trap holds.
pub struct BlockedCall {
    /// How far the launch has come.
    pub moment: LaunchStage,
    /// Dropping this releases the held call. The caller then gets an error instead of the cloud's answer.
    pub release: oneshot::Sender<()>,
}

/// Blocks the first two calls to the cloud for a launch. The cloud never carries out the first call. It carries out the
/// second, the cluster's retry, but the trap withholds the answer. Each kind of blocking happens only a limited number
/// of times.
#[derive(Clone)]
pub struct Trap {
    inside: Arc<Mutex<TrapState>>,
}

struct TrapState {
    left: BTreeMap<LaunchStage, u64>,
    seen: BTreeMap<LaunchId, u32>,
    tell: mpsc::UnboundedSender<BlockedCall>,
}

impl Trap {
    /// Creates a trap that blocks the first call of up to `each` launches, and the answer to the second call (the
    /// retry) of up to `each` launches. Also returns a channel that reports each blocked call.
    pub fn new(each: u64) -> (Trap, mpsc::UnboundedReceiver<BlockedCall>) {
        let (tell, told) = mpsc::unbounded_channel();
        let state = TrapState {
            left: BTreeMap::from([(LaunchStage::Uncalled, each), (LaunchStage::Unsettled, each)]),
            seen: BTreeMap::new(),
            tell,
        };
        let state = Arc::new(Mutex::new(state));
        (Trap { inside: state }, told)
    }

    /// The moment at which to hold this call; none if the trap lets it pass.
    pub(super) fn stage(&self, call: &CloudCall) -> Option<LaunchStage> {
        let CloudCall::Launch { launch, .. } = call else {
            return None;
        };
        let mut inside = self.inside.lock().unwrap_or_else(PoisonError::into_inner);
        let seen = inside.seen.entry(*launch).or_default();
        *seen += 1;
        let moment = match seen {
            1 => LaunchStage::Uncalled,
            2 => LaunchStage::Unsettled,
            _ => return None,
        };
        let left = inside.left.entry(moment).or_default();
        let held = *left > 0;
        *left = left.saturating_sub(1);
        held.then_some(moment)
    }

    /// Holds the call until its [`BlockedCall`] is dropped.
    pub(super) async fn block(&self, stage: LaunchStage) {
        let (release, released) = oneshot::channel();
        let tell = {
            let inside = self.inside.lock().unwrap_or_else(PoisonError::into_inner);
            inside.tell.clone()
        };
        // If the receiver is gone, `send` returns the `BlockedCall` in its error. Dropping that error releases the call
        // at once.
        drop(tell.send(BlockedCall {
            moment: stage,
            release,
        }));
        let _ = released.await;
    }
}
