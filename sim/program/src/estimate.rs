//! `rebound cost estimate`: a month's whole bill and the waits, from a few numbers. Start with [`run`].

mod day;
mod shown;

use clap::builder::ArgPredicate;
use clap::{ArgGroup, Args, ValueEnum};
use rebound_console::context::Context;
use rebound_console::exit::{Exit, Failure};
use rebound_console::output::{Format, exact_duration};
use rebound_core::limits::UPLOAD_RETENTION;
use rebound_core::policy::HOUR;
use rebound_core::types::{MicroUsd, SECOND};
use rebound_pricer::bill::{self, DELETED_DAYS, Item, MONTH_HOURS, SPOT_SOURCE, Setup, Usage};
use rebound_scheduler::config::BackupsConfig;
use rebound_sim::play::Outcome;
use serde::Serialize;

use super::in_parallel;
use day::{Alternative, Day};

/// The most visits a day that a cluster holds.
const VISITS_MAX: u64 = 44_000;
/// From this many photos a day on, three servers are assumed.
const THREE_SERVERS: u64 = 9_600;

/// Options of `rebound cost estimate`.
#[derive(Debug, Args)]
#[command(group(ArgGroup::new("load").required(true)))]
pub struct EstimateArgs {
    /// Number of reps who upload photos from their phones
    #[arg(long, value_name = "N", group = "load", value_parser = clap::value_parser!(u64).range(1..=VISITS_MAX))]
    reps: Option<u64>,
    /// Number of photos a day that come from your own bucket
    #[arg(long, value_name = "N", group = "load", value_parser = clap::value_parser!(u64).range(1..=10_000_000))]
    photos_a_day: Option<u64>,
    /// The region of servers and workers, such as eu-west-1
    #[arg(long)]
    region: String,
    /// A recogniser that ships with Rebound
    #[arg(long, value_enum, default_value = "shelf-large")]
    recogniser: Shipped,
    /// For your own model: the mean seconds of a photo on one vCPU, or on a GPU with --gpu
    #[arg(long, value_name = "SECONDS", conflicts_with = "recogniser")]
    photo_seconds: Option<f64>,
    /// Your model needs a GPU
    #[arg(long, requires = "photo_seconds")]
    gpu: bool,
    /// Memory that a photo needs
    #[arg(long, value_name = "MIB", default_value_t = 1_024, value_parser = clap::value_parser!(u32).range(1..))]
    memory_mib: u32,
    /// Seconds in which a new worker fetches and loads the model: 10 by default, 30 with --photo-seconds, 120 with --gpu
    #[arg(long, value_name = "SECONDS", default_value_t = 10, hide_default_value = true)]
    #[arg(default_value_ifs = [("gpu", ArgPredicate::Equals("true".into()), "120"), ("photo_seconds", ArgPredicate::IsPresent, "30")])]
    #[arg(value_parser = clap::value_parser!(u64).range(0..=3_600))]
    load_seconds: u64,
    /// With --reps: the policy's visit_wait, 30s by default. With --photos-a-day: the deadline, 15m by default
    #[arg(long, value_name = "DURATION")]
    wait: Option<String>,
    /// Visits of each rep in a day
    #[arg(long, value_name = "N", default_value_t = 8, conflicts_with = "photos_a_day", value_parser = clap::value_parser!(u64).range(1..=100))]
    visits: u64,
    /// Photos of a visit, 12 by default; or photos that arrive together, 500 by default
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u64).range(1..=100_000))]
    together: Option<u64>,
    /// Size of an uploaded photo
    #[arg(long, value_name = "KB", default_value_t = 1_000, conflicts_with = "photos_a_day", value_parser = clap::value_parser!(u64).range(1..=32_768))]
    photo_kb: u64,
    /// Working days in a month. Each has eight hours
    #[arg(long, value_name = "N", default_value_t = 22, value_parser = clap::value_parser!(u64).range(1..=30))]
    days: u64,
    /// Number of servers; by default 3 from 100 reps or 9 600 photos a day on, else 1
    #[arg(long, value_name = "1|3", value_parser = ["1", "3"])]
    server_count: Option<String>,
    /// Also price the workers under these policies: files, or models of other systems from `rebound sim policies`. A model
    /// gets its best settings, which takes minutes
    #[arg(long, value_name = "NAMES", value_delimiter = ',')]
    beside: Vec<String>,
    /// Number of simulated days
    #[arg(long, value_name = "N", default_value_t = 2, value_parser = clap::value_parser!(u64).range(1..=100))]
    seeds: u64,
}

#[derive(Clone, Copy, Debug, ValueEnum)]
enum Shipped {
    Shelf,
    ShelfLarge,
}

impl EstimateArgs {
    fn together(&self) -> u64 {
        self.together
            .unwrap_or(if self.reps.is_some() { 12 } else { 500 })
    }

    fn photos_a_day(&self) -> u64 {
        self.photos_a_day
            .unwrap_or_else(|| self.reps.unwrap_or(0) * self.visits * self.together())
    }
}

/// A month's bill, and what else could be had.
#[derive(Debug, Serialize)]
struct Estimate {
    region: String,
    reps: Option<u64>,
    photos_a_month: u64,
    /// The mean time of a photo on one vCPU or GPU.
    photo_seconds: f64,
    servers: u32,
    server_type: String,
    /// The sum of `items`.
    usd: f64,
    usd_per_thousand: f64,
    items: Vec<Item>,
    /// The settings that `items` are for, then other settings, then other ways to run the workers.
    choices: Vec<Choice>,
    /// The prices of the choice `Lambda`; none for a model that Lambda cannot run.
    lambda: Vec<Item>,
    assumed: Vec<String>,
}

/// A way to run the workers. The rest of the bill stays the same.
#[derive(Debug, Serialize)]
struct Choice {
    name: String,
    /// True if it is a setting of Rebound's.
    is_rebound: bool,
    workers_usd: f64,
    usd: f64,
    /// The seconds from the last photo of a visit or burst to its last result: the median, and what 95 of 100 do not
    /// exceed. `None` if it was not simulated.
    p50_wait_s: Option<f64>,
    p95_wait_s: Option<f64>,
    late_percent: Option<f64>,
    /// True if the policy's caps kept it from buying.
    capped: bool,
}

/// Runs `rebound cost estimate`.
///
/// # Errors
///
/// Which option makes no sense.
pub fn run(ctx: &mut Context, args: &EstimateArgs) -> Result<Exit, Failure> {
    let estimate = estimate(args)?;
    let shown = match ctx.out.format {
        Format::Html => ctx.out.line(&shown::page(&estimate).html()),
        _ => ctx.out.one(&estimate, shown::text),
    };
    shown.map_err(|error| Failure::failed(error.to_string()))?;
    Ok(Exit::Ok)
}

fn estimate(args: &EstimateArgs) -> Result<Estimate, Failure> {
    if args
        .reps
        .is_some_and(|reps| reps * args.visits > VISITS_MAX || args.together() > 500)
    {
        let why = format!(
            "a cluster holds {VISITS_MAX} visits a day, each of 500 photos at most; plan for several"
        );
        return Err(Failure::usage(why).at("--reps"));
    }
    let day = Day::new(args)?;
    let (setup, server_type) = setup(args, &day)?;
    let (alternatives, photos) = (day.alternatives()?, (args.photos_a_day() * args.days) as f64);
    let runs = Vec::from_iter(
        alternatives
            .iter()
            .flat_map(|alternative| (1..=args.seeds).map(move |seed| (alternative, seed))),
    );
    let outcomes = in_parallel(&runs, None, |(alternative, seed)| day.play(alternative, *seed))?;
    let uploads = if args.reps.is_some() { photos } else { 0.0 };
    let upload_gb = uploads * args.photo_kb as f64 / 1e6;
    let mut usage = Usage {
        hours: MONTH_HOURS,
        awake_hours: MONTH_HOURS,
        workers_usd: 0.0,
        photos,
        uploads,
        upload_gb,
        upload_gb_days: upload_gb * (UPLOAD_RETENTION / HOUR / 24) as f64,
    };
    let rest = bill::sum(&bill::items(&setup, &usage, SPOT_SOURCE));
    let each = alternatives.iter().zip(outcomes.chunks(args.seeds as usize));
    let mut choices =
        Vec::from_iter(each.map(|(alternative, outcomes)| choice(alternative, outcomes, &day, photos, rest)));
    let lambda = day
        .fits_lambda()
        .then(|| bill::lambda(photos, day.photo_seconds, f64::from(args.memory_mib) / 1_024.0));
    choices.extend(lambda.as_ref().map(|items| Choice {
        name: "Lambda".to_owned(),
        is_rebound: false,
        workers_usd: bill::sum(items),
        usd: rest + bill::sum(items),
        p50_wait_s: None,
        p95_wait_s: None,
        late_percent: None,
        capped: false,
    }));
    usage.workers_usd = choices[0].workers_usd;
    Ok(Estimate {
        region: args.region.clone(),
        reps: args.reps,
        photos_a_month: photos as u64,
        photo_seconds: day.photo_seconds,
        servers: setup.servers,
        server_type,
        usd: choices[0].usd,
        usd_per_thousand: choices[0].usd / photos * 1_000.0,
        items: bill::items(&setup, &usage, SPOT_SOURCE),
        choices,
        lambda: lambda.into_iter().flatten().collect(),
        assumed: assumed(args, &day),
    })
}

fn choice(alternative: &Alternative, outcomes: &[Outcome], day: &Day, photos: f64, rest: f64) -> Choice {
    let mean = |of: fn(&Outcome) -> u64| outcomes.iter().map(of).sum::<u64>() as f64 / outcomes.len() as f64;
    let (usd, played) = (
        MicroUsd(mean(|outcome| outcome.micro_usd) as u64).dollars(),
        mean(|outcome| outcome.photos),
    );
    let times = if alternative.runs_all_month() {
        MONTH_HOURS * HOUR as f64 / day.lasts as f64
    } else {
        photos / played
    };
    Choice {
        name: alternative.name.clone(),
        is_rebound: alternative.policy.baseline.is_none(),
        workers_usd: usd * times,
        usd: rest + usd * times,
        p50_wait_s: Some(mean(|outcome| outcome.wait_after_wave.p50_us) / SECOND as f64),
        p95_wait_s: Some(mean(|outcome| outcome.wait_after_wave.p95_us) / SECOND as f64),
        late_percent: Some(100.0 * mean(|outcome| outcome.late_photos) / played),
        capped: outcomes.iter().any(|outcome| outcome.capped),
    }
}

/// What `deploy/aws` builds for this load, and the servers' type.
fn setup(args: &EstimateArgs, day: &Day) -> Result<(Setup, String), Failure> {
    let visits = args.photos_a_day().div_ceil(12).min(VISITS_MAX);
    let size = if visits > 10_000 { "medium" } else { "small" };
    let priced = |name: String| {
        day.on_demand
            .of_region(&args.region)
            .find(|(kind, _)| *kind == name)
    };
    // The price list lacks t3.small in some regions.
    let names = [
        format!("t3a.{size}"),
        format!("t3.{size}"),
        "t3.medium".to_owned(),
    ];
    let why = format!("no price of a server is known in {}", args.region);
    let (kind, price) = names
        .into_iter()
        .find_map(priced)
        .ok_or_else(|| Failure::usage(why).at("--region"))?;
    let has_three = args
        .server_count
        .as_ref()
        .map_or(args.photos_a_day() >= THREE_SERVERS, |count| count == "3");
    let setup = Setup {
        servers: if has_three { 3 } else { 1 },
        server_usd: Some(price.dollars()),
        disk_gb: (10 + (visits * 6).div_ceil(1_000)).max(20) as f64,
        has_balancer: args.reps.is_some(),
        has_cloudwatch: true,
        has_bucket: true,
        backup_places: 1,
        keys: 1,
        backup_days: BackupsConfig::default().keep_days as f64 + DELETED_DAYS,
    };
    Ok((setup, kind.to_owned()))
}

fn assumed(args: &EstimateArgs, day: &Day) -> Vec<String> {
    let (days, together) = (args.days, args.together());
    let load = match args.reps {
        Some(_) => format!(
            "Each rep makes {} visits on {days} days of eight hours. She uploads {together} photos of {} kB in two minutes.",
            args.visits, args.photo_kb
        ),
        None => format!("On {days} days of eight hours, photos come from your bucket, {together} at a time."),
    };
    vec![
        load,
        format!(
            "A photo takes {:.1} s on a {} of any type. A new worker boots for 25 to 45 s, and loads the model for {} s.",
            day.photo_seconds,
            if args.gpu { "GPU" } else { "vCPU" },
            args.load_seconds
        ),
        format!(
            "Workers and waits come from {} simulated runs of {} on the cheapest types, each from a cold start. No real bill has confirmed them.",
            args.seeds,
            exact_duration(day.lasts)
        ),
        "Machines for the peak are on demand, and run day and night. Lambda's cold starts are neither priced nor timed.".to_owned(),
        format!("The bill leaves out {}.", bill::LEFT_OUT),
    ]
}
