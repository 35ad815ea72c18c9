//! `rebound scale`: the machines that the cluster buys, the reasons for them, and what holds purchases up.

use clap::Subcommand;
use rebound_console::context::{Context, Stale};
use rebound_console::exit::{Exit, Failure};
use rebound_console::output::{Align, Table, clean, counted, duration, time, time_opt, to_the_second};
use rebound_console::shown::{WouldView, mode_name, pool_text};
use rebound_proto::v1::{ForecastReply, Foresight, Lifted, Machine, Pool, ScaleStatusReply};
use serde::Serialize;

use super::events;
use super::explain;
use super::set::{self, SetArgs};

/// The subcommands of `rebound scale`.
#[derive(Debug, Subcommand)]
pub enum ScaleCommand {
    /// Show what is bought, what it costs, and what holds purchases up
    Status {
        #[command(flatten)]
        stale: Stale,
    },
    /// Explain launches with the figures behind them, newest first, and show what a policy that only observes would do
    Explain {
        #[command(flatten)]
        stale: Stale,
        /// Show the decisions of the 15 minutes before this time, for example 2026-11-23T12:00:00Z, or all since the
        /// last launch if that was earlier
        #[arg(long, value_name = "TIME")]
        at: Option<String>,
    },
    /// List the last week's decisions about machines and their outcomes, newest first, at most 500
    Events {
        #[command(flatten)]
        stale: Stale,
        /// Only decisions up to this time, for example 2026-11-23T12:00:00Z
        #[arg(long, value_name = "TIME")]
        until: Option<String>,
    },
    /// Change some fields of the policy in force
    Set(SetArgs),
    /// Show the forecast for each quarter hour of the week, and how good earlier forecasts were. JSON output has the
    /// load of past weeks too
    Forecast {
        #[command(flatten)]
        stale: Stale,
    },
    /// Launch nothing and keep idle machines until `thaw`. Machines beyond a cap are still ended. Jobs are accepted and
    /// done as before
    Freeze {
        /// The reason for the freeze, shown to other operators
        #[arg(long, value_name = "TEXT")]
        why: String,
    },
    /// End a freeze and release a brake: launches go on
    Thaw,
}

#[derive(Serialize)]
struct Status {
    mode: &'static str,
    policy_since: u64,
    frozen: Option<Frozen>,
    brake: Option<String>,
    short: Option<Short>,
    without_caps: Option<WithoutCaps>,
    instances: u64,
    instances_max: u32,
    vcpus: u64,
    vcpus_max: u32,
    hour_usd: f64,
    hour_usd_max: f64,
    day_usd: f64,
    day_usd_max: f64,
    open_launches: usize,
    spares: Option<SparesView>,
    would: Option<WouldView>,
    machines: Vec<MachineView>,
}

#[derive(Serialize)]
struct SparesView {
    instance_type: String,
    hot: u32,
    stopped: u32,
    cold: u32,
    usd_per_hour: f64,
    late: bool,
}

#[derive(Serialize)]
struct Short {
    why: String,
    since: String,
    missing: u64,
    due: String,
    not_before: Option<String>,
}

/// How many photos will be late because of a cap of the buying policy, and the machines needed to finish them in time.
#[derive(Serialize)]
struct WithoutCaps {
    cap: String,
    photos: u64,
    instances: u64,
    vcpus: u64,
    usd_per_hour: f64,
}

impl WithoutCaps {
    fn of(wire: &Lifted) -> WithoutCaps {
        WithoutCaps {
            cap: clean(&wire.cap).to_string(),
            photos: wire.photos,
            instances: wire.instances,
            vcpus: wire.vcpus,
            usd_per_hour: usd(wire.an_hour_micro_usd),
        }
    }

    fn words(&self) -> String {
        format!(
            "{} makes {} late; {} with {} vCPUs would be enough, for ${:.4} an hour more",
            self.cap,
            counted(self.photos, "photo"),
            counted(self.instances, "machine"),
            self.vcpus,
            self.usd_per_hour
        )
    }
}

/// Says which cap makes photos late, and which machines would be enough for them; `None` if no cap does.
pub fn without_caps(reply: &ScaleStatusReply) -> Option<String> {
    reply.lifted.as_ref().map(|one| WithoutCaps::of(one).words())
}

#[derive(Serialize)]
struct QuarterView {
    recogniser: String,
    begins: String,
    weeks: Vec<u64>,
    forecast: Option<u64>,
    hits: u32,
    misses: u32,
    wasted: u64,
}

#[derive(Serialize)]
struct Frozen {
    by: String,
    at: String,
    why: String,
}

#[derive(Serialize)]
struct MachineView {
    id: String,
    pool: String,
    state: String,
    age_us: u64,
    running: Option<String>,
    usd_per_hour: f64,
    paid_usd: f64,
    ending: String,
}

/// Runs a `rebound scale` command.
pub async fn run(ctx: &mut Context, command: ScaleCommand) -> Result<Exit, Failure> {
    match command {
        ScaleCommand::Status { stale } => {
            let client = ctx.reader(stale);
            let reply = client.scale_status().await?;
            status(ctx, &reply)?;
            ctx.note_age(&client);
        }
        ScaleCommand::Explain { stale, at: Some(at) } => return events::at(ctx, stale, &at).await,
        ScaleCommand::Events { stale, until } => return events::list(ctx, stale, until.as_deref()).await,
        ScaleCommand::Set(args) => return set::run(ctx, &args).await,
        ScaleCommand::Explain { stale, at: None } => {
            let client = ctx.reader(stale);
            let reply = client.scale_status().await?;
            explain::show(ctx, &reply)?;
            ctx.note_age(&client);
        }
        ScaleCommand::Forecast { stale } => {
            let client = ctx.reader(stale);
            let reply = client.forecast().await?;
            forecast(ctx, &reply)?;
            ctx.note_age(&client);
        }
        ScaleCommand::Freeze { why } => {
            ctx.client().freeze(&why).await?;
            ctx.out.note(
                "Until `rebound scale thaw`, nothing is launched, and machines are ended only beyond a cap.",
            );
        }
        ScaleCommand::Thaw => {
            ctx.client().thaw().await?;
            ctx.out.note("Launches and scale-in go on.");
        }
    }
    Ok(Exit::Ok)
}

fn pool(pool: Option<&Pool>) -> String {
    pool.map_or("-".to_owned(), pool_text)
}

fn usd(micro: u64) -> f64 {
    micro as f64 / 1e6
}

fn machine(reply: &ScaleStatusReply, one: &Machine) -> MachineView {
    MachineView {
        id: clean(&one.id).to_string(),
        pool: pool(one.pool.as_ref()),
        state: clean(&one.state).to_string(),
        age_us: reply.now_us.saturating_sub(one.wanted_us),
        running: time_opt(one.running_us),
        usd_per_hour: usd(one.price_micro_usd),
        paid_usd: usd(one.paid_micro_usd),
        ending: clean(&one.ending).to_string(),
    }
}

fn status(ctx: &mut Context, reply: &ScaleStatusReply) -> Result<(), Failure> {
    let policy = reply.policy.clone().unwrap_or_default();
    let caps = policy.caps.unwrap_or_default();
    let frozen = (reply.frozen_us > 0).then(|| Frozen {
        by: clean(&reply.frozen_by).to_string(),
        at: time(reply.frozen_us),
        why: clean(&reply.frozen_why).to_string(),
    });
    let short = (reply.short_us > 0).then(|| Short {
        why: clean(&reply.short).to_string(),
        since: time(reply.short_us),
        missing: reply.short_missing,
        due: time(reply.short_due_us),
        not_before: time_opt(reply.short_not_before_us),
    });
    let shown = Status {
        short,
        without_caps: reply.lifted.as_ref().map(WithoutCaps::of),
        mode: mode_name(reply),
        policy_since: reply.since,
        frozen,
        brake: (!reply.brake.is_empty()).then(|| clean(&reply.brake).to_string()),
        instances: reply.instances,
        instances_max: caps.instances,
        vcpus: reply.vcpus,
        vcpus_max: caps.vcpus,
        hour_usd: usd(reply.hour_micro_usd),
        hour_usd_max: usd(caps.hour_micro_usd),
        day_usd: usd(reply.day_micro_usd),
        day_usd_max: usd(caps.day_micro_usd),
        open_launches: reply.launches.iter().filter(|one| one.outcome == "open").count(),
        spares: reply.spares.as_ref().map(|mix| SparesView {
            instance_type: clean(&mix.instance_type).to_string(),
            hot: mix.hot,
            stopped: mix.stopped,
            cold: mix.cold,
            usd_per_hour: usd(mix.an_hour_micro_usd),
            late: mix.late,
        }),
        would: reply.would.as_ref().map(WouldView::of),
        machines: reply.machines.iter().map(|one| machine(reply, one)).collect(),
    };
    ctx.out.one(&shown, |out, shown| {
        let mut table = Table::facts();
        let mut row = |name: &str, value: String| table.row([name.to_owned(), value]);
        row(
            "mode",
            format!("{}, policy of index {}", shown.mode, shown.policy_since),
        );
        if let Some(would) = &shown.would {
            row("would have", format!("{}; `rebound scale explain` says why", would.words()));
        }
        if let Some(frozen) = &shown.frozen {
            row(
                "frozen",
                format!("by {} at {}: {}", frozen.by, to_the_second(&frozen.at), frozen.why),
            );
        }
        if let Some(brake) = &shown.brake {
            row(
                "stopped",
                format!("{brake}; `rebound scale thaw` lets launches go on"),
            );
        }
        if let Some(mix) = &shown.spares {
            let late = match mix.late {
                true => "; the caps allow no more, so some photos will be late",
                false => "",
            };
            row(
                "for a burst",
                format!(
                    "of {}: {} running, {} stopped, {} to be bought when the burst comes; costs ${:.4} an hour{late}",
                    mix.instance_type, mix.hot, mix.stopped, mix.cold, mix.usd_per_hour
                ),
            );
        }
        if let Some(short) = &shown.short {
            let more = short.not_before.as_deref().unwrap_or("not known");
            row(
                "too late",
                format!(
                    "{} will miss the deadline {}, since {}: {}; earliest time at which another machine can be ready: {}",
                    counted(short.missing, "photo"),
                    to_the_second(&short.due),
                    to_the_second(&short.since),
                    short.why,
                    to_the_second(more)
                ),
            );
        }
        if let Some(lifted) = &shown.without_caps {
            row("without caps", lifted.words());
        }
        row(
            "machines",
            format!("{} of {}", shown.instances, shown.instances_max),
        );
        row("vCPUs", format!("{} of {}", shown.vcpus, shown.vcpus_max));
        row(
            "this hour",
            format!("${:.4} of ${:.2}", shown.hour_usd, shown.hour_usd_max),
        );
        row(
            "this day",
            format!("${:.4} of ${:.2}", shown.day_usd, shown.day_usd_max),
        );
        row("open launches", shown.open_launches.to_string());
        out.table(&mut table)?;
        if shown.machines.is_empty() {
            return Ok(());
        }
        out.line("")?;
        let columns = [
            ("MACHINE", Align::Left),
            ("POOL", Align::Left),
            ("STATE", Align::Left),
            ("AGE", Align::Right),
            ("$/H", Align::Right),
            ("PAID $", Align::Right),
            ("ENDS", Align::Left),
        ];
        let mut table = Table::new(&columns);
        for one in &shown.machines {
            table.row([
                one.id.clone(),
                one.pool.clone(),
                one.state.clone(),
                duration(one.age_us),
                format!("{:.4}", one.usd_per_hour),
                format!("{:.4}", one.paid_usd),
                one.ending.clone(),
            ]);
        }
        out.table(&mut table)
    })?;
    Ok(())
}

fn forecast(ctx: &mut Context, reply: &ForecastReply) -> Result<(), Failure> {
    const DAYS: [&str; 7] = ["Mon", "Tue", "Wed", "Thu", "Fri", "Sat", "Sun"];
    let shown: Vec<QuarterView> = reply
        .quarters
        .iter()
        .map(|one| QuarterView {
            recogniser: clean(&one.recogniser).to_string(),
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
        .collect();
    ctx.out.many(&shown, |out, shown| {
        let columns = [
            ("BEGINS", Align::Left),
            ("RECOGNISER", Align::Left),
            ("WEEKS", Align::Right),
            ("FORECAST/H", Align::Right),
            ("HITS", Align::Right),
            ("MISSES", Align::Right),
            ("WASTED/H", Align::Right),
        ];
        let mut table = Table::new(&columns);
        for one in shown {
            table.row([
                one.begins.clone(),
                one.recogniser.clone(),
                one.weeks.len().to_string(),
                one.forecast.map_or("-".to_owned(), |rate| rate.to_string()),
                one.hits.to_string(),
                one.misses.to_string(),
                one.wasted.to_string(),
            ]);
        }
        out.table(&mut table)
    })?;
    ctx.out.note(match reply.foresight() {
        Foresight::Act => "Machines are ready before what is forecast.",
        Foresight::Off => "Nothing is remembered: foresight is off.",
        _ => "Nothing is bought for forecasts: foresight = \"act\" does.",
    });
    Ok(())
}
