//! Fetches and reads photos on the machines of the liveness mode. It reports what a real agent reports, and as late.

use std::sync::atomic::AtomicBool;

use rebound_agent::machine::{Failure, Input, TaskKey};
use rebound_agent::runner::wear::{Remedy, Wear};
use rebound_proto::v1::{self, Awaited, Cause};

use super::*;
use crate::agents::answer;
use crate::liveness::case::{PHOTO_TIMEOUT, PUSHED};

/// How long a download takes that trickles, in µs.
const TRICKLES_FOR: u64 = 20 * MINUTE;
/// How long an agent tries the cluster's files, in µs.
const FILES_PATIENCE: u64 = 2 * MINUTE;
/// How long it tries a source that gives no photo at all, in µs.
const SOURCE_PATIENCE: u64 = 30 * SECOND;
/// How long a new process needs to load its model, in µs.
const LOAD: u64 = SECOND;

/// The processes of one machine.
#[derive(Default)]
pub(super) struct Processes {
    slots: BTreeMap<u32, Process>,
    wears_out: AtomicBool,
}

/// The process in one slot.
#[derive(Default)]
struct Process {
    wear: Wear,
    /// How many photos it has begun since the break.
    photos: u64,
}

impl Liveness {
    /// What the agent on a machine hears of a photo's fetch, each with its delay in µs.
    pub(in crate::world) fn fetch(&mut self, now: u64, machine: &str, task: TaskKey) -> Vec<(u64, Input)> {
        use Symptom::*;
        let local = self.symptoms_of(now, &InstanceId(machine.to_owned()));
        let local = local.into_iter().find_map(|symptom| match symptom {
            Trickles => Some((Scope::Bucket, Trickles)),
            Cut => Some((Scope::Bucket, Hangs)),
            Unready => Some((Scope::Gallery, Refuses)),
            _ => None,
        });
        let shared = self
            .broken_at(now)
            .next()
            .map(|breakage| (breakage.scope, breakage.symptom));
        let (scope, symptom) = local.or(shared).unwrap_or((Scope::All, Refuses));
        let fetched = |outcome| Input::Fetched { task, outcome };
        let fails = |cause| fetched(Err(Failure::new(cause, &format!("{scope:?} {symptom:?}")[..])));
        let awaits = match scope {
            Scope::Version => Input::Awaits(task, Awaited::Version, 0),
            Scope::Store if self.case.recogniser == PUSHED => Input::Awaits(task, Awaited::Version, 0),
            Scope::Gallery => Input::Awaits(task, Awaited::Gallery, 0),
            _ => Input::Awaits(task, Awaited::default(), 0),
        };
        let usual = self.cloud.rng.within(20, 200) * MILLISECOND;
        let delayed = Input::Delayed { task };
        let (first, last) = match (scope, symptom) {
            (Scope::Store | Scope::Bucket | Scope::Version, Trickles) => (
                (0, awaits),
                (TRICKLES_FOR.min(REPAIRED_AT - now), fetched(Ok(()))),
            ),
            (Scope::Store, _) => ((0, awaits), (FILES_PATIENCE, fails(Cause::Store))),
            (Scope::Bucket, Refuses) => ((usual, delayed), (SOURCE_PATIENCE, fails(Cause::Source))),
            (Scope::Bucket, _) => (
                (SOURCE_PATIENCE, delayed),
                (2 * SOURCE_PATIENCE, fails(Cause::Source)),
            ),
            (Scope::Version | Scope::Gallery, Refuses) => ((0, awaits), (usual, fails(Cause::Setup))),
            (Scope::Version | Scope::Gallery, _) => ((0, awaits), (FILES_PATIENCE, fails(Cause::Setup))),
            _ => return vec![(usual, fetched(Ok(())))],
        };
        vec![first, last]
    }

    /// Draws how long a photo takes in a slot of a machine, in µs, and its outcome.
    pub(in crate::world) fn recognise(
        &mut self,
        now: u64,
        machine: &str,
        slot: u32,
        spec: &v1::Spec,
        uri: &str,
    ) -> (u64, Result<Vec<u8>, Failure>) {
        let id = InstanceId(machine.to_owned());
        let (mut symptoms, mut total) = (self.symptoms_of(now, &id), 0);
        let of_process = self
            .broken_at(now)
            .filter(|breakage| breakage.scope == Scope::Process);
        symptoms.extend(of_process.map(|breakage| breakage.symptom));
        // The processes that the spec lets a machine run share its memory.
        let (machine, memory) = (&self.cloud.inner.instances[&id], self.cloud.memory_mib(&id));
        let asked = spec
            .resources
            .as_ref()
            .map_or(0, |resources| resources.memory_mib);
        let share = memory / (memory / asked.max(1)).clamp(1, machine.vcpus);
        let (usual, has) = (self.case.photo_time(&machine.pool), |symptom| {
            symptoms.contains(&symptom)
        });
        let Processes { slots, wears_out } = self.processes.entry(id).or_default();
        let process = slots.entry(slot).or_default();
        // A trial gets a new process, and its sample is small.
        if spec.trial {
            *process = Process::default();
        }
        loop {
            let took = usual * self.cloud.rng.within(60, 140) / 100;
            let fails = |took, cause, why| (took, Err(Failure::new(cause, why)));
            process.photos += u64::from(now >= self.case.breaks_at);
            let is_old = process.photos > self.case.lifetime;
            let (took, outcome) = if has(Symptom::Freezes) {
                fails(PHOTO_TIMEOUT, Cause::Timeout, "no answer in time")
            } else if has(Symptom::Fails) || (has(Symptom::Wears) && is_old) {
                fails(took / 20, Cause::Recogniser, "Input/output error")
            } else if (has(Symptom::Leaks) && is_old)
                || (has(Symptom::Outgrows) && !spec.trial && share < self.case.memory_mib)
            {
                fails(took / 2, Cause::Memory, "it ran out of memory")
            } else if uri == BAD_PHOTO {
                fails(took, Cause::Crashed, "the recogniser died")
            } else {
                (
                    if has(Symptom::Crawls) { 10 * took } else { took },
                    Ok(answer(uri)),
                )
            };
            total += took;
            let cause = outcome.as_ref().err().map(|failure| failure.cause);
            let remedy = process.wear.record(cause, wears_out);
            if remedy != Remedy::Keep || matches!(cause, Some(Cause::Crashed | Cause::Timeout)) {
                *process = Process::default();
            }
            if remedy != Remedy::ReadAgain {
                return (total, outcome);
            }
            total += LOAD;
        }
    }
}
