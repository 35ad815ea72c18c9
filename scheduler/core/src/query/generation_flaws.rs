//! Finds what speaks against the newest generation of workers. It is proven only once it has read a photo.

use std::collections::BTreeSet;

use crate::codec::health::describe_doubt;
use crate::policy::HOUR;
use crate::state::generations::{CANARY_RECOGNISER, Generation, GenerationKind, GenerationState};
use crate::state::work::workers::Worker;
use crate::state::{Fault, Part, State};
use crate::types::InstanceId;
use crate::version::HEALTH;

/// A generation that has read no photo can be given up for this many µs after it was made.
const REVOCABLE_FOR: u64 = 7 * 24 * HOUR;

/// Why the generation in force must be given up; `None` if nothing speaks against it.
pub(super) fn flaw(state: &State) -> Option<String> {
    let generation = state
        .generation()
        .filter(|generation| generation.kind != GenerationKind::Configuration)?;
    let is_revocable = state.version() >= HEALTH
        && state.may_revoke(generation.number)
        && state.now().0.saturating_sub(generation.at.0) < REVOCABLE_FOR;
    let is_unproven = generation.state == GenerationState::Unproven;
    if !is_unproven && !is_revocable {
        return None;
    }
    let (mut own, mut earlier) = (Vec::new(), Vec::new());
    for (_, worker) in state.workers.iter() {
        match state
            .machines
            .get(&InstanceId(worker.join.name.clone()))
            .map(|machine| state.generation_of(machine))
        {
            Some(number) if number == generation.number => own.push(worker),
            Some(number) if number <= generation.previous => earlier.push(worker),
            _ => {}
        }
    }
    if own.is_empty() {
        return does_not_start(state, generation).filter(|_| is_unproven);
    }
    let has_read = |workers: &[&Worker]| workers.iter().any(|worker| worker.succeeded > 0);
    let fails = own
        .iter()
        .find(|worker| worker.failed >= 2)
        .filter(|_| has_read(&earlier) && !has_read(&own));
    let fails = fails.map(|worker| format!("it has read no photo, and photos fail on {}", worker.join.name));
    fails.or_else(|| lacks(state, &own, &earlier).filter(|_| is_unproven || !has_read(&own)))
}

/// One failure may be a zone's, so the canary gets a second try, unless photos wait and no worker is there.
fn does_not_start(state: &State, generation: &Generation) -> Option<String> {
    let is_urgent = state.jobs.unended_specs().next().is_some() && state.workers.live_count() == 0;
    let doubts = state.control.stored()?.doubts.0.iter().filter(|(part, doubt)| {
        matches!(part, Part::Region(_))
            && doubt.template == generation.number
            && matches!(doubt.fault, Fault::NoJoin | Fault::Refused)
    });
    let tries: u32 = doubts.clone().map(|(_, doubt)| doubt.tries).sum();
    doubts
        .map(|(_, doubt)| describe_doubt(doubt))
        .next()
        .filter(|_| is_urgent || tries >= 2)
}

/// Names a recogniser in use that `earlier` workers offered, and none of the generation's `own`.
fn lacks(state: &State, own: &[&Worker], earlier: &[&Worker]) -> Option<String> {
    let offers =
        |worker: &Worker, name: &str| worker.join.recognisers.iter().any(|offered| offered.name == name);
    let any_offers = |workers: &[&Worker], name: &str| workers.iter().any(|worker| offers(worker, name));
    let size = |worker: &Worker| {
        (
            worker.join.resources.gpus,
            worker.join.resources.memory_mib.div_ceil(1_024),
        )
    };
    let largest = own.iter().max_by_key(|worker| size(worker))?;
    // A small canary that runs other models may only be too small for this one.
    let runs_models = largest
        .join
        .recognisers
        .iter()
        .any(|offered| offered.name != CANARY_RECOGNISER && any_offers(earlier, &offered.name));
    let in_use: BTreeSet<&str> = state
        .specs
        .iter()
        .map(|spec| spec.name())
        .chain(state.measures.recognisers())
        .collect();
    let is_owed = |name: &str| {
        earlier
            .iter()
            .any(|worker| offers(worker, name) && (!runs_models || size(worker) <= size(largest)))
    };
    let name = in_use
        .into_iter()
        .find(|name| !any_offers(own, name) && is_owed(name))?;
    Some(format!(
        "{} joined without the recogniser {name}",
        largest.join.name
    ))
}
