//! `rebound scale`: the machines that the cluster buys, the reasons for them, and what holds purchases up.

use clap::Subcommand;
use rebound_api::fleet::{AvoidedView, FleetView, QuarterView, QuotaDelayView, UncappedView, VcpuQuotaView};
use rebound_api::rolls::SizeView;
use rebound_console::context::{Context, Stale};
use rebound_console::exit::{Exit, Failure};
use rebound_console::output::{Align, Table, counted, duration, to_the_second};
use rebound_console::shown::would_words;
use rebound_proto::v1::{ForecastReply, Foresight, ScaleStatusReply};

use super::events;
use super::explain;
use super::set::{self, SetArgs};

/// How many avoided parts the text of `status` names.
const AVOIDED_SHOWN: usize = 12;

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
    /// End a freeze, release a brake, and forget which parts of the cloud have failed: launches go on
    Thaw,
}

fn uncapped_words(one: &UncappedView) -> String {
    format!(
        "{} makes {} late; {} with {} vCPUs would be enough, for ${:.4} an hour more",
        one.cap,
        counted(one.photos, "photo"),
        counted(one.instances, "machine"),
        one.vcpus,
        one.usd_per_hour
    )
}

fn quota_words(one: &VcpuQuotaView) -> String {
    let bound = if one.refused { "at most " } else { "" };
    let mut words = format!(
        "{} of {bound}{} vCPUs: {}, {}, {} types",
        one.used, one.allowed, one.region, one.market, one.class
    );
    words.extend(
        one.raise
            .iter()
            .map(|command| format!("; raise it with `{command}`")),
    );
    words
}

fn delay_words(delay: &QuotaDelayView) -> String {
    let takes = delay
        .done_in_us
        .map_or("for ever".to_owned(), |us| format!("about {}", duration(us)));
    format!(
        "{} will take {takes}; without quotas, about {}",
        counted(delay.photos, "photo"),
        duration(delay.without_us)
    )
}

fn size_words(size: &SizeView) -> String {
    let verdict = match &size.present {
        Some(present) if *present == size.advised => format!("{present} fits"),
        Some(present) => format!("{} is advised instead of {present}", size.advised),
        None => format!("{} is advised", size.advised),
    };
    let mut words = format!(
        "{verdict}: in {}, the leader used at most {:.2} processors and {} MiB",
        counted(size.hours.into(), "measured hour"),
        size.peak_cpus,
        size.memory_mib
    );
    if size.quiet != size.advised {
        words += &format!("; {} would do for {} of them", size.quiet, size.quiet_hours);
    }
    words
}

/// Says which cap makes photos late, and which machines would be enough for them; `None` if no cap does.
pub fn without_caps(reply: &ScaleStatusReply) -> Option<String> {
    reply
        .lifted
        .as_ref()
        .map(|one| uncapped_words(&UncappedView::of(one)))
}

/// Runs a `rebound scale` command.
pub async fn run(ctx: &mut Context, command: ScaleCommand) -> Result<Exit, Failure> {
    match command {
        ScaleCommand::Status { stale } => {
            let client = ctx.reader(stale);
            let reply = client.scale_status().await?;
            status(ctx, &reply)?;
            ctx.print_staleness(&client);
        }
        ScaleCommand::Explain { stale, at: Some(at) } => return events::at(ctx, stale, &at).await,
        ScaleCommand::Events { stale, until } => return events::list(ctx, stale, until.as_deref()).await,
        ScaleCommand::Set(args) => return set::run(ctx, &args).await,
        ScaleCommand::Explain { stale, at: None } => {
            let client = ctx.reader(stale);
            let reply = client.scale_status().await?;
            explain::show(ctx, &reply)?;
            ctx.print_staleness(&client);
        }
        ScaleCommand::Forecast { stale } => {
            let client = ctx.reader(stale);
            let reply = client.forecast().await?;
            forecast(ctx, &reply)?;
            ctx.print_staleness(&client);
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

fn status(ctx: &mut Context, reply: &ScaleStatusReply) -> Result<(), Failure> {
    let shown = FleetView::from(reply);
    ctx.out.one(&shown, |out, shown| {
        let mut table = Table::facts();
        let mut row = |name: &str, value: String| table.row([name.to_owned(), value]);
        row(
            "mode",
            format!("{}, policy of index {}", shown.mode, shown.policy_since),
        );
        if let Some(would) = &shown.would {
            row("would have", format!("{}; `rebound scale explain` says why", would_words(would)));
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
        for one in &shown.asleep {
            let photos = if one.photos_wait { "wait" } else { "wake it" };
            let until = to_the_second(&one.until);
            row("asleep", format!("{} until {until}; its photos {photos}", one.environment));
        }
        if let Some(mix) = &shown.spares {
            let late = if mix.late {
"; the caps allow no more, so some photos will be late"
} else {
""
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
        for words in avoided_lines(&shown.avoided) {
            row("avoided", words);
        }
        if let Some(lifted) = &shown.without_caps {
            row("without caps", uncapped_words(lifted));
        }
        for quota in &shown.quotas {
            row("quota", quota_words(quota));
        }
        if let Some(delay) = &shown.quota_delay {
            row("held up", delay_words(delay));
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
        if let Some(size) = &shown.server_size {
            row("servers", size_words(size));
        }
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
    let shown = QuarterView::all(reply);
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

fn avoided_lines(parts: &[AvoidedView]) -> Vec<String> {
    let line = |avoided: &AvoidedView| {
        let (since, retry) = (to_the_second(&avoided.since), to_the_second(&avoided.retry_at));
        let AvoidedView { part, why, tries, .. } = avoided;
        format!(
            "{part} since {since}: {why}; failed tries: {tries}; tried again from {retry}, if machines are wanted"
        )
    };
    let mut lines: Vec<String> = parts.iter().take(AVOIDED_SHOWN).map(line).collect();
    if parts.len() > AVOIDED_SHOWN {
        lines.push(format!(
            "and {} more; `-o json` has all",
            parts.len() - AVOIDED_SHOWN
        ));
    }
    lines
}

#[cfg(test)]
mod tests {
    use rebound_proto::v1::AvoidedPart;

    use super::*;

    #[test]
    fn the_status_says_what_is_avoided_why_and_until_when() {
        let zone = AvoidedPart {
            part: "zone a".into(),
            why: "Blocked:\nno".into(),
            tries: 2,
            since_us: 1_000_000,
            retry_us: 60_500_000,
        };
        let reply = ScaleStatusReply {
            avoided: vec![zone; 14],
            ..ScaleStatusReply::default()
        };
        let lines = avoided_lines(&FleetView::from(&reply).avoided);
        assert_eq!(
            lines[0],
            "zone a since 1970-01-01T00:00:01Z: Blocked: no; failed tries: 2; \
             tried again from 1970-01-01T00:01:00Z, if machines are wanted"
        );
        assert_eq!(lines[12..], ["and 2 more; `-o json` has all"]);
    }
}
