//! What a job would cost, and when it would end.

use rebound_core::types::MicroUsd;
use rebound_proto::v1;
use serde::Serialize;

use crate::text::{text_opt, time_opt};

/// What the buying policy would do for a job, if the cluster had no other work.
#[derive(Clone, Debug, Serialize, utoipa::ToSchema)]
pub struct QuoteView {
    /// With the job's own hurry.
    pub as_asked: Option<PlanView>,
    /// With the least hurry.
    pub cheap: Option<PlanView>,
    /// With the most hurry.
    pub soon: Option<PlanView>,
    /// From where the cluster knows how long a task takes: `measured` on its workers, from the version's `sample` on the
    /// machine that pushed it, or a `guess`.
    pub speed: &'static str,
    /// How sure the plans are, or why there are none.
    pub note: String,
}

/// One way to run a job.
#[derive(Clone, Debug, PartialEq, Serialize, utoipa::ToSchema)]
pub struct PlanView {
    /// All that the machines cost, with their starts.
    pub usd: f64,
    pub done_at: Option<String>,
    /// The most bought machines at a time.
    pub machines: u32,
    /// True if the job would miss its deadline.
    pub too_late: bool,
}

impl From<v1::QuoteReply> for QuoteView {
    fn from(reply: v1::QuoteReply) -> QuoteView {
        let (speed, sureness) = match reply.basis() {
            v1::SpeedBasis::Measured => (
                "measured",
                "Mostly right within a fifth: the cluster has timed this recogniser.",
            ),
            v1::SpeedBasis::Sample => (
                "sample",
                "Rough: only the sample was timed, on the machine that pushed it. After a small job the cluster knows better.",
            ),
            v1::SpeedBasis::Guess => (
                "guess",
                "A guess: nothing has timed this recogniser yet. After a small job the cluster knows better.",
            ),
        };
        let plan = |plan: v1::quote_reply::Plan| PlanView {
            usd: MicroUsd(plan.cost_micro_usd).dollars(),
            done_at: time_opt(plan.done_us),
            machines: plan.machines,
            too_late: plan.too_late,
        };
        QuoteView {
            as_asked: reply.as_asked.map(plan),
            cheap: reply.cheap.map(plan),
            soon: reply.soon.map(plan),
            speed,
            note: text_opt(reply.why_not).map_or(sureness.to_owned(), |why| format!("No quote: {why}.")),
        }
    }
}
