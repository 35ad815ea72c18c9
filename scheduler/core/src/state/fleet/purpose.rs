//! What a machine was bought for, so that it can fetch and load that before its first photo. See [`State::purpose`].

use crate::command::{AheadReason, Spec};
use crate::state::State;
use crate::types::{EnvId, InstanceId};

impl State {
    /// The spec of the photos that a bought machine will probably get, and their environment, which is 0 if it is not
    /// known. `None` once the machine has a result.
    pub fn purpose(&self, name: &str) -> Option<(EnvId, Spec)> {
        let machine = self.machines.get(&InstanceId(name.to_owned()))?;
        if !machine.is_live() || machine.ending.is_some() || machine.first_result.is_some() {
            return None;
        }
        let (env, reason) = (machine.env, &self.launches.get(machine.launch)?.reason);
        let of_visits = || {
            let visits = self.active_visits(machine.asked()).into_iter();
            let own = visits.filter(|((owner, _), _)| *owner == env);
            self.spec_named(env, own.max_by_key(|(_, count)| *count)?.0.1)
        };
        let spec = match &reason.ahead {
            // A spare's launch tells nothing of why it was started again.
            _ if machine.restarted.is_some() => of_visits(),
            Some(AheadReason::Visit) => of_visits(),
            Some(AheadReason::Schedule { name }) => {
                let mut schedules = self.control.stored()?.policy.schedules.iter();
                self.spec_named(
                    env,
                    &schedules.find(|schedule| schedule.name == *name)?.recogniser,
                )
            }
            _ => self.specs.get(reason.spec).cloned(),
        };
        Some((env, spec?))
    }
}
