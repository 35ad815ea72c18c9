//! The recognisers for which machines are bought without photos. The pricer must rank pools for them also on a server
//! that has seen no photo since its start, as after a roll.

use rebound_core::policy::Foresight;
use rebound_core::state::State;
use rebound_core::state::generations::CANARY_RECOGNISER;

/// Those of schedules, spares, forecasts and a canary. A name may come twice.
pub(super) fn recognisers(state: &State) -> Vec<&str> {
    let Some(policy) = state.control.stored().map(|control| &control.policy) else {
        return Vec::new();
    };
    let scheduled = policy.schedules.iter().filter(|one| one.at_least > 0);
    let mut names: Vec<&str> = scheduled.map(|one| one.recogniser.as_str()).collect();
    names.extend(policy.spares.iter().map(|one| one.recogniser.as_str()));
    if policy.foresight == Foresight::Act {
        names.extend(state.measures.recognisers());
    }
    if state.wants_canary() {
        names.push(CANARY_RECOGNISER);
    }
    names
}
