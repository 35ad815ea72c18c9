//! The machines that the cluster buys, and the forecast of its load.

use rebound_core::plan::quota::raise_command;
use rebound_core::types::MicroUsd;
use rebound_proto::v1::{Asleep, AvoidedPart, ForecastReply, Lifted, Machine, ScaleStatusReply, VcpuQuota};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::policy::{DryRunTotalsView, mode_name};
use crate::pools::pool_text;
use crate::rolls::SizeView;
use crate::text::{clean, time, time_opt};

/// What the cluster has bought, what that costs, and what holds purchases up.
#[derive(Debug, Serialize)]
pub struct FleetView {
    pub mode: &'static str,
    pub policy_since: u64,
    pub frozen: Option<FreezeView>,
    pub brake: Option<String>,
    pub short: Option<ShortfallView>,
    pub avoided: Vec<AvoidedView>,
    pub without_caps: Option<UncappedView>,
    pub quotas: Vec<VcpuQuotaView>,
    pub quota_delay: Option<QuotaDelayView>,
    pub instances: u64,
    pub instances_max: u32,
    pub vcpus: u64,
    pub vcpus_max: u32,
    pub hour_usd: f64,
    pub hour_usd_max: f64,
    pub day_usd: f64,
    pub day_usd_max: f64,
    pub open_launches: usize,
    pub spares: Option<SparesView>,
    pub would: Option<DryRunTotalsView>,
    pub server_size: Option<SizeView>,
    pub asleep: Vec<SleepView>,
    pub machines: Vec<MachineView>,
}

impl From<&ScaleStatusReply> for FleetView {
    fn from(reply: &ScaleStatusReply) -> Self {
        let policy = reply.policy.clone().unwrap_or_default();
        let caps = policy.caps.unwrap_or_default();
        let frozen = (reply.frozen_us > 0).then(|| FreezeView {
            by: clean(&reply.frozen_by),
            at: time(reply.frozen_us),
            why: clean(&reply.frozen_why),
        });
        let short = (reply.short_us > 0).then(|| ShortfallView {
            why: clean(&reply.short),
            since: time(reply.short_us),
            missing: reply.short_missing,
            due: time(reply.short_due_us),
            not_before: time_opt(reply.short_not_before_us),
        });
        FleetView {
            short,
            avoided: reply.avoided.iter().map(AvoidedView::from).collect(),
            without_caps: reply.lifted.as_ref().map(UncappedView::of),
            quotas: reply.quotas.iter().map(VcpuQuotaView::from).collect(),
            quota_delay: reply.quota_delay.map(|delay| QuotaDelayView {
                photos: delay.photos,
                done_in_us: delay.done_in_us,
                without_us: delay.without_us,
            }),
            mode: mode_name(reply),
            policy_since: reply.since,
            frozen,
            brake: (!reply.brake.is_empty()).then(|| clean(&reply.brake)),
            instances: reply.instances,
            instances_max: caps.instances,
            vcpus: reply.vcpus,
            vcpus_max: caps.vcpus,
            hour_usd: MicroUsd(reply.hour_micro_usd).dollars(),
            hour_usd_max: MicroUsd(caps.hour_micro_usd).dollars(),
            day_usd: MicroUsd(reply.day_micro_usd).dollars(),
            day_usd_max: MicroUsd(caps.day_micro_usd).dollars(),
            open_launches: reply.launches.iter().filter(|one| one.outcome == "open").count(),
            spares: reply.spares.as_ref().map(|mix| SparesView {
                instance_type: clean(&mix.instance_type),
                hot: mix.hot,
                stopped: mix.stopped,
                cold: mix.cold,
                usd_per_hour: MicroUsd(mix.an_hour_micro_usd).dollars(),
                late: mix.late,
            }),
            would: reply.would.as_ref().map(DryRunTotalsView::of),
            server_size: reply.server_size.as_ref().map(SizeView::from),
            asleep: reply.asleep.iter().map(SleepView::from).collect(),
            machines: reply.machines.iter().map(|one| machine(reply, one)).collect(),
        }
    }
}

/// A part of the cloud in which something has failed, and nothing has worked since.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, ToSchema)]
#[schema(as = AvoidedPart)]
pub struct AvoidedView {
    /// Such as `zone euw1-az1`.
    pub part: String,
    /// The last failure, with the cloud's own words if it gave some.
    pub why: String,
    /// How many tries in a row have failed.
    pub tries: u32,
    pub since: String,
    /// From then on the cluster buys one machine there as a probe, but only while it wants machines.
    pub retry_at: String,
}

impl From<&AvoidedPart> for AvoidedView {
    fn from(avoided: &AvoidedPart) -> Self {
        AvoidedView {
            part: clean(&avoided.part),
            why: clean(&avoided.why),
            tries: avoided.tries,
            since: time(avoided.since_us),
            retry_at: time(avoided.retry_us),
        }
    }
}

/// A quota of the account, in vCPUs.
#[derive(Debug, Serialize)]
pub struct VcpuQuotaView {
    pub region: String,
    pub market: &'static str,
    pub class: String,
    pub used: u32,
    pub allowed: u32,
    /// `allowed` is an upper bound that follows from a refused launch.
    pub refused: bool,
    /// The command that raises the quota, if it holds photos up.
    pub raise: Option<String>,
}

impl From<&VcpuQuota> for VcpuQuotaView {
    fn from(quota: &VcpuQuota) -> Self {
        VcpuQuotaView {
            region: clean(&quota.region),
            market: if quota.spot { "spot" } else { "on-demand" },
            class: clean(&quota.class),
            used: quota.used,
            allowed: quota.allowed,
            refused: quota.refused,
            raise: (quota.wanted > 0)
                .then(|| clean(&raise_command(&quota.region, &quota.code, quota.wanted))),
        }
    }
}

/// How long the photos will take with the account's quotas (`None`: for ever), and without them.
#[derive(Debug, Serialize)]
pub struct QuotaDelayView {
    pub photos: u64,
    pub done_in_us: Option<u64>,
    pub without_us: u64,
}

/// An environment that sleeps.
#[derive(Debug, Serialize)]
pub struct SleepView {
    pub environment: String,
    pub until: String,
    pub photos_wait: bool,
}

impl From<&Asleep> for SleepView {
    fn from(asleep: &Asleep) -> Self {
        SleepView {
            environment: clean(&asleep.environment),
            until: time(asleep.until_us),
            photos_wait: asleep.holds,
        }
    }
}

/// Who froze launches, when and why.
#[derive(Debug, Serialize)]
pub struct FreezeView {
    pub by: String,
    pub at: String,
    pub why: String,
}

/// Photos that will be late, and why no machine can be bought for them.
#[derive(Debug, Serialize)]
pub struct ShortfallView {
    pub why: String,
    pub since: String,
    pub missing: u64,
    pub due: String,
    pub not_before: Option<String>,
}

/// How many photos will be late because of a cap of the buying policy, and the machines needed to finish them in time.
#[derive(Debug, Serialize)]
pub struct UncappedView {
    pub cap: String,
    pub photos: u64,
    pub instances: u64,
    pub vcpus: u64,
    pub usd_per_hour: f64,
}

impl UncappedView {
    /// Converts the server's figures.
    pub fn of(wire: &Lifted) -> UncappedView {
        UncappedView {
            cap: clean(&wire.cap),
            photos: wire.photos,
            instances: wire.instances,
            vcpus: wire.vcpus,
            usd_per_hour: MicroUsd(wire.an_hour_micro_usd).dollars(),
        }
    }
}

/// The machines that are kept ready for a burst.
#[derive(Debug, Serialize)]
pub struct SparesView {
    pub instance_type: String,
    pub hot: u32,
    pub stopped: u32,
    pub cold: u32,
    pub usd_per_hour: f64,
    pub late: bool,
}

/// A machine that the cluster bought.
#[derive(Debug, Serialize)]
pub struct MachineView {
    pub id: String,
    pub pool: String,
    pub state: String,
    pub age_us: u64,
    pub running: Option<String>,
    pub usd_per_hour: f64,
    pub paid_usd: f64,
    pub ending: String,
}

fn machine(reply: &ScaleStatusReply, one: &Machine) -> MachineView {
    MachineView {
        id: clean(&one.id),
        pool: one.pool.as_ref().map_or("-".to_owned(), pool_text),
        state: clean(&one.state),
        age_us: reply.now_us.saturating_sub(one.wanted_us),
        running: time_opt(one.running_us),
        usd_per_hour: MicroUsd(one.price_micro_usd).dollars(),
        paid_usd: MicroUsd(one.paid_micro_usd).dollars(),
        ending: clean(&one.ending),
    }
}

/// The forecast for one recogniser and one quarter hour of the week.
#[derive(Debug, Serialize)]
pub struct QuarterView {
    pub recogniser: String,
    pub begins: String,
    pub weeks: Vec<u64>,
    pub forecast: Option<u64>,
    pub hits: u32,
    pub misses: u32,
    pub wasted: u64,
}

impl QuarterView {
    /// All quarter hours of the reply.
    pub fn all(reply: &ForecastReply) -> Vec<Self> {
        const DAYS: [&str; 7] = ["Mon", "Tue", "Wed", "Thu", "Fri", "Sat", "Sun"];
        reply
            .quarters
            .iter()
            .map(|one| QuarterView {
                recogniser: clean(&one.recogniser),
                begins: format!(
                    "{} {:02}:{:02}",
                    DAYS[(one.quarter / 96 % 7) as usize],
                    one.quarter % 96 / 4,
                    one.quarter % 4 * 15
                ),
                weeks: one.took.clone(),
                forecast: (one.forecast > 0).then_some(one.forecast),
                hits: one.hits,
                misses: one.misses,
                wasted: one.wasted,
            })
            .collect()
    }
}
