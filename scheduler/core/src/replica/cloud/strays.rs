//! Terminates machines that still run although the state has recorded their end.

use super::only_observes;
use crate::cloud::ListedMachine;
use crate::limits::SIGHT_DELAY_MAX;
use crate::replica::Replica;
use crate::types::{InstanceId, Time};

impl Replica {
    /// Terminates machines that the cloud's list (`found`) shows as alive, although the state recorded their end at
    /// least [`SIGHT_DELAY_MAX`] ago. This happens if an earlier leader was configured with another account or cluster
    /// name: it could not see the machines, and so recorded them as ended.
    pub(super) fn end_strays(&mut self, region: &str, begun: Time, found: &[ListedMachine]) {
        let stray = |one: &&ListedMachine| {
            let known = self.state.machines.get(&one.started.id);
            let gone = known.and_then(|machine| machine.gone);
            one.ended.is_none() && gone.is_some_and(|(_, at)| begun.0 >= at.0.saturating_add(SIGHT_DELAY_MAX))
        };
        let machines: Vec<InstanceId> = found
            .iter()
            .filter(stray)
            .map(|one| one.started.id.clone())
            .collect();
        if machines.is_empty() || only_observes(&self.state) {
            return;
        }
        if let Some(leader) = &mut self.leader {
            let strays = machines.into_iter().map(|id| (id, region.to_owned()));
            leader.calls.strays.extend(strays);
        }
    }
}
