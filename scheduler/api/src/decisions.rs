//! Decisions about machines, with the numbers behind them.

use rebound_core::types::MicroUsd;
use rebound_proto::v1::{Decision, Launch, LaunchReason, ScaleStatusReply, Wish};
use serde::Serialize;

use crate::pools::pool_text;
use crate::text::{clean, time};

/// The numbers that explain a launch of machines, for display.
#[derive(Debug, Serialize)]
pub struct ReasonView {
    pub photos: u64,
    pub missing: u64,
    pub due: String,
    pub ready_in_us: u64,
    pub wanted: u32,
    pub have: u32,
    pub capped: String,
    /// How many more machines of the launched kind were needed, but not bought because of the cap named in `capped`.
    pub left_out: u32,
    pub left_out_usd_per_hour: f64,
    pub ahead: String,
    pub usd_per_thousand: f64,
    pub instead_of: Option<String>,
    pub instead_of_usd_per_thousand: Option<f64>,
    pub not_chosen: String,
    pub escape: String,
    pub committed: bool,
}

impl From<&LaunchReason> for ReasonView {
    fn from(because: &LaunchReason) -> Self {
        let instead = because.instead_of.as_ref();
        ReasonView {
            photos: because.photos,
            missing: because.missing,
            due: time(because.due_us),
            ready_in_us: because.ready_in_us,
            wanted: because.machines,
            have: because.have,
            capped: clean(&because.capped),
            left_out: because.left_out,
            left_out_usd_per_hour: MicroUsd(because.left_out_micro_usd).dollars(),
            ahead: clean(&because.ahead),
            usd_per_thousand: MicroUsd(because.chosen_micro_usd).dollars(),
            instead_of: instead.map(pool_text),
            instead_of_usd_per_thousand: instead.map(|_| MicroUsd(because.instead_of_micro_usd).dollars()),
            not_chosen: clean(&because.not_chosen),
            escape: clean(&because.escape),
            committed: because.committed,
        }
    }
}

/// A decision about machines, or its outcome.
#[derive(Debug, Serialize)]
pub struct EventView {
    pub index: u64,
    pub at: String,
    pub by: String,
    pub what: String,
    pub words: String,
    pub pools: Vec<String>,
    pub machine: Option<String>,
    pub launch: Option<u64>,
    pub reason: Option<ReasonView>,
}

impl EventView {
    /// What has happened, for people. `what` is for programs.
    pub fn title(&self) -> &str {
        match self.what.as_str() {
            "launch" => "Bought machines",
            "start" => "Started a machine",
            "settled" => "The cloud answered",
            "dropped" => "Dropped a purchase",
            "stop" => "Stopped a machine",
            "let-go" => "Released a machine",
            "notice" => "Interruption",
            "ended" => "A machine ended",
            "dear" => "Spot is too expensive",
            "not-dear" => "Back to spot",
            "closed" => "Closed a pool",
            "ban" => "Banned a pool",
            "unban" => "Lifted a ban",
            "policy" => "New policy",
            "shadow" => "Shadow policy",
            "freeze" => "Froze buying",
            "unfreeze" => "Thawed",
            "brake" => "Braked",
            "thaw" => "Released the brake",
            "short" => "Short of machines",
            "not-short" => "Shortage ended",
            other => other,
        }
    }
}

impl From<&Decision> for EventView {
    fn from(one: &Decision) -> Self {
        EventView {
            index: one.index,
            at: time(one.at_us),
            by: clean(&one.by),
            what: clean(&one.what),
            words: clean(&one.words),
            pools: one.pools.iter().map(pool_text).collect(),
            machine: (!one.machine.is_empty()).then(|| clean(&one.machine)),
            launch: (one.launch > 0).then_some(one.launch),
            reason: one.because.as_ref().map(ReasonView::from),
        }
    }
}

/// A launch that was made, or an action that an observing policy would have taken.
#[derive(Debug, Serialize)]
#[serde(untagged)]
pub enum ExplanationView {
    Wish(DryRunActionView),
    Launched(LaunchView),
}

/// An action on machines, such as a launch, that a policy in mode `observe` would have taken in mode `act`.
#[derive(Debug, Serialize)]
pub struct DryRunActionView {
    pub would: String,
    pub at: String,
    /// When the policy last wanted this action.
    pub until: String,
    pub words: String,
    pub usd_per_hour: f64,
    pub reason: Option<ReasonView>,
}

/// A launch that the cluster made.
#[derive(Debug, Serialize)]
pub struct LaunchView {
    pub launch: u64,
    pub at: String,
    pub pools: Vec<String>,
    pub machines: u32,
    pub got: u32,
    pub outcome: String,
    /// What hindered the launch: pools without machines, calls that failed.
    pub hindered: Vec<String>,
    #[serde(flatten)]
    pub reason: ReasonView,
}

fn launched(one: &Launch) -> ExplanationView {
    ExplanationView::Launched(LaunchView {
        launch: one.id,
        at: time(one.at_us),
        pools: one.pools.iter().map(pool_text).collect(),
        machines: one.count,
        got: one.got,
        outcome: clean(&one.outcome),
        hindered: one.hindered.iter().map(|one| clean(one)).collect(),
        reason: ReasonView::from(one.because.as_ref().unwrap_or(&LaunchReason::default())),
    })
}

fn wish(wire: &Wish) -> ExplanationView {
    let decision = wire.decision.clone().unwrap_or_default();
    ExplanationView::Wish(DryRunActionView {
        would: clean(&decision.what).replace('-', " "),
        at: time(decision.at_us),
        until: time(wire.until_us),
        words: clean(&decision.words),
        usd_per_hour: MicroUsd(wire.an_hour_micro_usd).dollars(),
        reason: decision.because.as_ref().map(ReasonView::from),
    })
}

/// The actions that a policy in mode `observe` would have taken come first, then the real
/// launches. Each group is sorted newest first.
pub fn explained(reply: &ScaleStatusReply) -> Vec<ExplanationView> {
    let wishes = reply.would.iter().flat_map(|would| &would.last);
    wishes
        .map(wish)
        .chain(reply.launches.iter().map(launched))
        .collect()
}
