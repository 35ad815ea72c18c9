//! `rebound pool`: EC2's capacity pools, what the cluster remembers about each, and operators' bans.

use clap::Subcommand;
use rebound_api::pools::{LAST_GOOD, ON_DEMAND, PoolStandingView, StartTimesView, pool_text};
use rebound_console::context::{Context, Stale};
use rebound_console::exit::{Exit, Failure};
use rebound_console::output::{Align, Table, counted, duration, parse_duration, to_the_second};
use rebound_proto::v1::{PoolStanding, PoolsReply};

/// The subcommands of `rebound pool`. A pool is an instance type in a zone, spot or on-demand.
#[derive(Debug, Subcommand)]
pub enum PoolCommand {
    /// List all known pools with their machines, their history, and why nothing is bought there
    List {
        #[command(flatten)]
        stale: Stale,
    },
    /// Show everything about one pool, or about all that match a pattern
    Explain {
        /// The pool, for example m4.10xlarge@use1-az4/spot, or a pattern: 'm4.*/spot'
        pool: String,
        #[command(flatten)]
        stale: Stale,
    },
    /// Launch nothing in a pool for a while; machines that run there stay
    Ban {
        /// The pool, for example m4.10xlarge@use1-az4/spot, or a pattern: 'm4.*/spot'
        pool: String,
        /// How long the ban lasts
        #[arg(long = "for", value_name = "DURATION", default_value = "1h")]
        for_: String,
        /// The reason for the ban, shown to other operators
        #[arg(long, value_name = "TEXT")]
        why: String,
    },
    /// End a ban, and try the pool again even if it recently had no machines
    Unban {
        /// The pool, for example m4.10xlarge@use1-az4/spot, or a pattern
        pool: String,
    },
}

/// Runs a `rebound pool` command.
pub async fn run(ctx: &mut Context, command: PoolCommand) -> Result<Exit, Failure> {
    match command {
        PoolCommand::List { stale } => {
            let client = ctx.reader(stale);
            let reply = client.pools().await?;
            list(ctx, &reply)?;
            ctx.print_staleness(&client);
        }
        PoolCommand::Explain { pool, stale } => {
            let client = ctx.reader(stale);
            let reply = client.pools().await?;
            let pools = named(&reply, &pool)?;
            explain(ctx, &reply, &pools)?;
            ctx.print_staleness(&client);
        }
        PoolCommand::Ban { pool, for_, why } => {
            let wrong = |why: String| Failure::usage(format!("--for {for_:?}: {why}")).at("--for");
            let long = parse_duration(&for_).map_err(wrong)?;
            let us = u64::try_from(long.as_micros()).unwrap_or(u64::MAX);
            if us == 0 {
                return Err(Failure::usage("must be longer than 0; `pool unban` ends a ban").at("--for"));
            }
            ban(ctx, &pool, us, &why).await?;
        }
        PoolCommand::Unban { pool } => ban(ctx, &pool, 0, "").await?,
    }
    Ok(Exit::Ok)
}

async fn ban(ctx: &mut Context, pattern: &str, us: u64, why: &str) -> Result<(), Failure> {
    let client = ctx.client();
    let reply = client.pools().await?;
    for standing in named(&reply, pattern)? {
        let pool = standing.pool.clone().unwrap_or_default();
        client.ban(pool.clone(), us, why).await?;
        let done = if us > 0 {
            "Nothing is launched in"
        } else {
            "Launches may go to"
        };
        ctx.out.note(&format!("{done} {}.", pool_text(&pool)));
    }
    Ok(())
}

/// The pools that match a name or a pattern.
fn named<'a>(reply: &'a PoolsReply, pattern: &str) -> Result<Vec<&'a PoolStanding>, Failure> {
    let of = |one: &&PoolStanding| {
        one.pool
            .as_ref()
            .is_some_and(|pool| rebound_pricer::pool::matches_pattern(pattern, &pool_text(pool)))
    };
    let found: Vec<_> = reply.pools.iter().filter(of).collect();
    if found.is_empty() {
        Err(Failure::not_found(format!(
            "no known pool matches {pattern:?}; `rebound pool list` shows all"
        )))
    } else {
        Ok(found)
    }
}

/// A remark on which fallback price is used for the pool; empty if the current price is used.
pub fn doubt(pool: &PoolStandingView) -> &'static str {
    match pool.price_basis {
        Some(LAST_GOOD) => "the last good one",
        Some(ON_DEMAND) => "on demand stands in",
        _ => "",
    }
}

fn start_words(times: &StartTimesView) -> String {
    let known = |us: u64| if us > 0 { duration(us) } else { "-".to_owned() };
    format!(
        "call {}, pending {}, boot {}, agent {}, model {}; first result {}; started again {}",
        known(times.call_us),
        known(times.pending_us),
        known(times.boot_us),
        known(times.agent_us),
        known(times.load_us),
        known(times.first_us),
        known(times.restart_us.unwrap_or(0)),
    )
}

/// The reasons not to buy machines in a pool now, in one line; empty if there are none.
fn reasons_against(one: &PoolStandingView) -> String {
    let mut all = Vec::new();
    if let Some(until) = &one.banned_until {
        all.push(format!(
            "banned until {}: {}",
            to_the_second(until),
            one.banned_why
        ));
    }
    if let Some(until) = &one.closed_until {
        all.push(format!(
            "gave no machine or took its machines back, {} in a row; will be tried again at {}",
            counted(u64::from(one.refusals), "time"),
            to_the_second(until)
        ));
    }
    if let Some(since) = &one.too_dear_since {
        all.push(format!(
            "above the price threshold since {}",
            to_the_second(since)
        ));
    }
    all.join("; ")
}

fn list(ctx: &mut Context, reply: &PoolsReply) -> Result<(), Failure> {
    let all: Vec<PoolStandingView> = reply
        .pools
        .iter()
        .map(|one| PoolStandingView::new(reply, one))
        .collect();
    ctx.out.many(&all, |out, all| {
        let columns = [
            ("POOL", Align::Left),
            ("MACHINES", Align::Right),
            ("$/H", Align::Right),
            ("STARTED", Align::Right),
            ("TAKEN BACK", Align::Right),
            ("READY IN", Align::Right),
            ("NOT BOUGHT BECAUSE", Align::Left),
        ];
        let mut table = Table::new(&columns);
        for one in all {
            table.row([
                one.pool.clone(),
                one.machines.to_string(),
                one.usd_per_hour.map_or("-".to_owned(), |usd| format!("{usd:.4}")),
                one.started.to_string(),
                one.taken_back.to_string(),
                one.ready_us.map_or("-".to_owned(), duration),
                reasons_against(one),
            ]);
        }
        out.table(&mut table)
    })?;
    if reply.pools.is_empty() {
        ctx.out
            .note("No pool is known yet: servers without a cloud know none.");
    }
    Ok(())
}

fn explain(ctx: &mut Context, reply: &PoolsReply, pools: &[&PoolStanding]) -> Result<(), Failure> {
    let all: Vec<PoolStandingView> = pools
        .iter()
        .map(|one| PoolStandingView::new(reply, one))
        .collect();
    ctx.out.many(&all, |out, all| {
        for one in all {
            let mut table = Table::facts();
            let mut row = |name: &str, value: String| table.row([name.to_owned(), value]);
            row("pool", one.pool.clone());
            let price =
                |usd: Option<f64>| usd.map_or("not known".to_owned(), |usd| format!("${usd:.4} an hour"));
            let doubt = match doubt(one) {
                "" => String::new(),
                doubt => format!(", {doubt}: the current price looks wrong"),
            };
            row("price", format!("{}{doubt}", price(one.usd_per_hour)));
            row("on demand", price(one.on_demand_usd_per_hour));
            row("machines", format!("{} now, {} ever", one.machines, one.started));
            row(
                "taken back",
                format!(
                    "{}; the estimate is {:.2} in 1000 machine-hours",
                    one.taken_back, one.interruptions_per_1000_hours
                ),
            );
            row(
                "ready in",
                one.ready_us.map_or("not measured".to_owned(), duration),
            );
            if let Some(parts) = &one.ready_parts {
                row("of that", start_words(parts));
            }
            let against = reasons_against(one);
            row(
                "barred by",
                if against.is_empty() {
                    "nothing".to_owned()
                } else {
                    against
                },
            );
            for rank in &one.ranks {
                let why = if rank.not_bought.is_empty() {
                    "may be bought".to_owned()
                } else {
                    format!("not bought: {}", rank.not_bought)
                };
                row(
                    &format!("a thousand {}", rank.recogniser),
                    format!(
                        "${:.4}: machine {:.4}, transfer {:.4}, risk {:.4}; {why}",
                        rank.total_usd, rank.machine_usd, rank.transfer_usd, rank.risk_usd
                    ),
                );
            }
            out.table(&mut table)?;
            out.line("")?;
        }
        Ok(())
    })?;
    Ok(())
}
