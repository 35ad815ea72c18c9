//! Rolls of the servers, generations of workers, and the advice on the servers' size.

use rebound_proto::v1;
use serde::Serialize;

use crate::text::{clean, text_opt, time};

/// The last rolls and the generations of workers, the oldest first.
#[derive(Debug, Serialize)]
pub struct RollsView {
    pub rolls: Vec<RollView>,
    pub generations: Vec<GenerationView>,
    /// What the leader waits for, or what keeps it from its work.
    pub waiting: Option<String>,
    pub outdated_workers: u64,
}

/// A roll; see [`v1::Roll`] for its words.
#[derive(Debug, Serialize)]
pub struct RollView {
    pub id: u64,
    pub goal: String,
    pub by: String,
    pub state: String,
    pub steps: Vec<StepView>,
}

/// A step of a roll, with its reason.
#[derive(Debug, Serialize)]
pub struct StepView {
    pub at: String,
    pub step: String,
    pub address: Option<String>,
    pub why: String,
}

/// A generation of workers; see [`v1::Generation`] for its words.
#[derive(Debug, Serialize)]
pub struct GenerationView {
    pub number: u32,
    pub kind: String,
    pub state: String,
    pub in_force: bool,
    pub at: String,
    pub why: String,
    pub verdict: Option<String>,
    pub sources: Vec<SourceView>,
}

/// What a generation's workers are made from in one region.
#[derive(Debug, Serialize)]
pub struct SourceView {
    pub region: String,
    pub version: u32,
    pub images: Vec<String>,
}

impl From<&v1::RollsReply> for RollsView {
    fn from(reply: &v1::RollsReply) -> RollsView {
        let step = |one: &v1::RollStep| StepView {
            at: time(one.at_us),
            step: clean(&one.step),
            address: text_opt(clean(&one.address)),
            why: clean(&one.why),
        };
        let roll = |one: &v1::Roll| RollView {
            id: one.id,
            goal: clean(&one.goal),
            by: clean(&one.by),
            state: clean(&one.state),
            steps: one.steps.iter().map(step).collect(),
        };
        let source = |one: &v1::GenerationSource| SourceView {
            region: clean(&one.region),
            version: one.version,
            images: one.images.iter().map(|image| clean(image)).collect(),
        };
        let generation = |one: &v1::Generation| GenerationView {
            number: one.number,
            kind: clean(&one.kind),
            state: clean(&one.state),
            in_force: one.in_force,
            at: time(one.at_us),
            why: clean(&one.why),
            verdict: text_opt(clean(&one.verdict)),
            sources: one.sources.iter().map(source).collect(),
        };
        RollsView {
            rolls: reply.rolls.iter().map(roll).collect(),
            generations: reply.generations.iter().map(generation).collect(),
            waiting: text_opt(clean(&reply.waiting)),
            outdated_workers: reply.outdated_workers,
        }
    }
}

/// Which instance type the servers need; see [`v1::SizeAdvice`].
#[derive(Debug, Serialize)]
pub struct SizeView {
    pub present: Option<String>,
    pub advised: String,
    pub quiet: String,
    pub quiet_hours: u32,
    pub hours: u32,
    pub peak_cpus: f64,
    pub memory_mib: u64,
}

impl From<&v1::SizeAdvice> for SizeView {
    fn from(wire: &v1::SizeAdvice) -> SizeView {
        SizeView {
            present: text_opt(clean(&wire.present)),
            advised: clean(&wire.advised),
            quiet: clean(&wire.quiet),
            quiet_hours: wire.quiet_hours,
            hours: wire.hours,
            peak_cpus: wire.peak_milli_cpu as f64 / 1_000.0,
            memory_mib: wire.memory_mib,
        }
    }
}
