//! `rebound insight`: head office's views of all stores, and the facts behind them as files.

use std::collections::BTreeSet;
use std::io::{self, Write as _};
use std::path::{Path, PathBuf};

use clap::{Args, Subcommand};
use jiff::civil::Date;
use rebound_api::visits::Store;
use rebound_console::context::Context;
use rebound_console::exit::{Exit, Failure};
use rebound_console::output::{Align, Out, Table, clean};
use rebound_insight::export::Exported;
use rebound_insight::review::{Sample, decode};
use rebound_insight::{Answer, Dimension, Figure, Period, Query, Row, Sort, View, export};
use rebound_proto::v1;
use serde_json::json;
use tempfile::NamedTempFile;

mod review;

/// The subcommands of `rebound insight`.
#[derive(Debug, Subcommand)]
pub enum InsightCommand {
    /// In what share of the stores each product is
    Distribution(ViewArgs),
    /// How much of what stores must stock is on the shelf
    Availability(ViewArgs),
    /// What share of the shelf we and each competitor have
    Share(ViewArgs),
    /// What products cost: lowest, median and highest
    Prices(ViewArgs),
    /// The perfect-store score, planograms, displays, and what reps did
    Execution(ViewArgs),
    /// Agreed displays and promotional material against those seen, and competitors' displays
    Displays(ViewArgs),
    /// Which stores lack what they must stock
    Gaps(ViewArgs),
    /// What is out of stock again and again
    Repeated(ViewArgs),
    /// How often recognition is right, by the review of a random sample
    Accuracy(ViewArgs),
    /// Which stores of the catalogue nobody has visited
    Unvisited(UnvisitedArgs),
    /// Show how many days have facts, and how many reports are not among them yet
    Status,
    /// Write the facts into a folder, as Parquet in Hive's layout
    Export(ExportArgs),
    /// Take in again all reports that still exist. Older facts stay
    Rebuild,
    /// Fill an environment that has no real visits with invented ones
    Invent(InventArgs),
}

/// Options of a view.
#[derive(Debug, Args)]
pub struct ViewArgs {
    /// Group by up to three of region, chain, channel, store, rep, visit, day, category, brand, product, task, scene, kind and
    /// material, with commas
    #[arg(long, value_name = "NAMES")]
    by: Option<String>,
    /// The time that one row covers: week, month or all [default: week]
    #[arg(long)]
    period: Option<Period>,
    /// A day of the first period; by default there are twelve
    #[arg(long, value_name = "DATE")]
    from: Option<Date>,
    /// A day of the last period; by default the newest day with facts
    #[arg(long, value_name = "DATE")]
    to: Option<Date>,
    /// Only stores of this sales region
    #[arg(long)]
    region: Option<String>,
    /// Only stores of this chain
    #[arg(long)]
    chain: Option<String>,
    /// Only stores of this channel
    #[arg(long)]
    channel: Option<String>,
    /// Only the store with this number
    #[arg(long)]
    store: Option<String>,
    /// Only visits of this rep
    #[arg(long)]
    rep: Option<String>,
    /// Only this category
    #[arg(long)]
    category: Option<String>,
    /// Only this brand
    #[arg(long)]
    brand: Option<String>,
    /// Only this product
    #[arg(long, value_name = "SKU")]
    product: Option<String>,
    /// Only actions with this task, in execution
    #[arg(long)]
    task: Option<String>,
    /// Only this currency, in prices
    #[arg(long)]
    currency: Option<String>,
    /// Only this scene, in share: main, display or cooler
    #[arg(long)]
    scene: Option<String>,
    /// Only this kind, in displays
    #[arg(long)]
    kind: Option<String>,
    /// Only this promotional material, in displays
    #[arg(long)]
    material: Option<String>,
    /// Only our own products, or only those of others
    #[arg(long)]
    own: Option<bool>,
    /// The order within a period: key, lowest or highest
    #[arg(long)]
    sort: Option<Sort>,
    /// How many rows to show, 10000 at most [default: 1000]
    #[arg(long, value_name = "COUNT")]
    limit: Option<u32>,
    /// How many rows to skip
    #[arg(long, value_name = "COUNT")]
    offset: Option<u32>,
    /// Leave out the change in the same stores. That is faster while a period runs
    #[arg(long)]
    no_compare: bool,
    /// Print CSV for a spreadsheet
    #[arg(long)]
    csv: bool,
}

/// Options of `rebound insight unvisited`.
#[derive(Debug, Args)]
pub struct UnvisitedArgs {
    /// The first day [default: the first of the last day's month]
    #[arg(long, value_name = "DATE")]
    from: Option<Date>,
    /// The last day [default: today in UTC]
    #[arg(long, value_name = "DATE")]
    to: Option<Date>,
    /// Only the stores of this rep
    #[arg(long)]
    rep: Option<String>,
}

/// Options of `rebound insight export`.
#[derive(Debug, Args)]
pub struct ExportArgs {
    /// Where the files go. Those of an earlier export are replaced
    folder: PathBuf,
    /// Write one CSV file for each table instead
    #[arg(long)]
    csv: bool,
    /// The first day
    #[arg(long, value_name = "DATE")]
    from: Option<Date>,
    /// The last day
    #[arg(long, value_name = "DATE")]
    to: Option<Date>,
}

/// Options of `rebound insight invent`.
#[derive(Debug, Args)]
pub struct InventArgs {
    /// How many stores; 0 deletes the invented visits
    #[arg(long, value_name = "COUNT", default_value_t = 200)]
    stores: u32,
    /// How many months of weekly visits
    #[arg(long, value_name = "COUNT", default_value_t = 6)]
    months: u32,
}

const INVENTED: &str = "These visits are invented.";

/// Runs a `rebound insight` command.
pub async fn run(ctx: &mut Context, command: InsightCommand) -> Result<Exit, Failure> {
    match command {
        InsightCommand::Distribution(args) => view(ctx, "distribution", args).await?,
        InsightCommand::Availability(args) => view(ctx, "availability", args).await?,
        InsightCommand::Share(args) => view(ctx, "share", args).await?,
        InsightCommand::Prices(args) => view(ctx, "prices", args).await?,
        InsightCommand::Displays(args) => view(ctx, "displays", args).await?,
        InsightCommand::Execution(args) => view(ctx, "execution", args).await?,
        InsightCommand::Gaps(args) => view(ctx, "gaps", args).await?,
        InsightCommand::Repeated(args) => view(ctx, "repeated", args).await?,
        InsightCommand::Accuracy(args) => view(ctx, "accuracy", args).await?,
        InsightCommand::Unvisited(args) => unvisited(ctx, args).await?,
        InsightCommand::Status => status(ctx).await?,
        InsightCommand::Export(args) => export(ctx, &args).await?,
        InsightCommand::Rebuild => {
            let reply = ctx.client().rebuild_insight().await?;
            let shown = json!({"reports": reply.reports, "lost_days": reply.lost_days});
            ctx.out.one(&shown, |out, _| {
                for day in &reply.lost_days {
                    out.line(&format!(
                        "Files of {} are lost. Only visits that still have a report come back.",
                        clean(day)
                    ))?;
                }
                out.line(&format!(
                    "Reports to take in: {}. `rebound insight status` shows how many are left.",
                    reply.reports
                ))
            })?;
        }
        InsightCommand::Invent(args) => {
            let visits = ctx.client().invent_visits(args.stores, args.months).await?;
            ctx.out.one(&json!({"visits": visits}), |out, _| {
                out.line(&format!("Invented visits: {visits}"))
            })?;
        }
    }
    Ok(Exit::Ok)
}

fn failed(why: impl ToString) -> Failure {
    Failure::failed(why.to_string())
}

async fn view(ctx: &mut Context, name: &str, args: ViewArgs) -> Result<(), Failure> {
    let ViewArgs {
        by,
        period,
        from,
        to,
        region,
        chain,
        channel,
        store,
        rep,
        category,
        brand,
        product,
        task,
        currency,
        scene,
        kind,
        material,
        own,
        sort,
        limit,
        offset,
        no_compare,
        csv,
    } = args;
    let query = Query {
        compare: no_compare.then_some(false),
        by,
        period,
        from,
        to,
        region,
        chain,
        channel,
        store,
        rep,
        category,
        brand,
        product,
        task,
        currency,
        scene,
        kind,
        material,
        own,
        sort,
        limit,
        offset,
    };
    let json = ctx
        .client()
        .insight(name, &serde_json::to_string(&query).map_err(failed)?)
        .await?;
    let answer: Answer = serde_json::from_slice(&json).map_err(failed)?;
    if csv {
        io::stdout().write_all(&answer.csv().map_err(failed)?)?;
    } else {
        ctx.out.one(&answer, print)?;
    }
    if answer.rows.len() < answer.total {
        let (shown, total) = (answer.rows.len(), answer.total);
        ctx.out.note(&format!(
            "These are {shown} of {total} rows. --limit and --offset show others."
        ));
    }
    if matches!(answer.view, View::Gaps | View::Repeated) {
        ctx.out
            .note("Open products may be missing too. `rebound insight availability --by store` counts them.");
    }
    if matches!(answer.view, View::Distribution | View::Execution) {
        ctx.out
            .note("These figures are unchecked: the review corrects only share and availability.");
    }
    if answer.view == View::Accuracy && answer.total == 0 {
        ctx.out
            .note("Recognition is unchecked. Answer some packs under Review on head office's page.");
    }
    if answer.invented {
        ctx.out.note(INVENTED);
    }
    Ok(())
}

fn print(out: &mut Out, answer: &Answer) -> io::Result<()> {
    if answer.total == 0 {
        return out.line(&format!("Nothing from {} to {}.", answer.from, answer.to));
    }
    out.table(&mut table(answer, &answer.rows))?;
    if !answer.changes.is_empty() && answer.by.iter().any(|by| by != "currency") {
        out.line("\nWhat changed most, in stores that were visited in both periods")?;
        out.table(&mut table(answer, &answer.changes))?;
    }
    review::print_mistakes(out, answer.mistakes.as_deref().unwrap_or_default())
}

fn table(answer: &Answer, rows: &[Row]) -> Table {
    let by: Vec<Dimension> = answer.by.iter().filter_map(|by| by.parse().ok()).collect();
    let has = |name: &str| answer.figures.iter().any(|one| one == name);
    // An older server has no bounds.
    let figures = answer.view.shown_names().filter(|[name, _]| has(name));
    let (titles, figures): (Vec<_>, Vec<_>) = figures
        .map(|[name, bound]| (name, if has(bound) { bound } else { name }))
        .unzip();
    let mut head = vec![("period", Align::Left)];
    head.extend(by.iter().map(|by| (by.name(), Align::Left)));
    head.extend(titles.iter().map(|name| (*name, Align::Right)));
    let (has_change, has_target) = (
        answer.period != Period::All && answer.view != View::Accuracy,
        answer.view == View::Share,
    );
    head.extend(has_change.then_some(("change", Align::Right)));
    head.extend(has_target.then_some(("target", Align::Right)));
    head.extend(
        answer
            .view
            .is_reviewed()
            .then_some(("after review (90% interval)", Align::Left)),
    );
    let mut table = Table::new(&head);
    let or_dash = |text: Option<String>| text.unwrap_or_else(|| "-".to_owned());
    for row in rows {
        let mut cells = vec![row.period.to_string()];
        for by in by.iter().map(|by| by.name()) {
            let words = [row.key.get(by), row.names.get(by)].map(|word| word.map_or("", String::as_str));
            cells.push(clean(words.join(" ").trim()).to_string());
        }
        let is_price = |figure: &Figure| answer.view == View::Prices && figure.count.is_none();
        let shown = |name: &&str| {
            let one = row.figures.get(*name)?;
            let (value, of) = (percent(one), one.of);
            let on_word = one
                .on_word
                .filter(|count| *count > 0)
                .map(|count| format!(" ({count} on the rep's word)"));
            let text = match (one.open.unwrap_or(0), one.count) {
                _ if is_price(one) => format!("{:.2} of {of}", one.value),
                (_, None)
                    if let Some(most) = row
                        .figures
                        .get("score_at_most")
                        .filter(|most| most.value > one.value) =>
                {
                    format!("{value} to {} of {of}", percent(most))
                }
                (0, _) => format!("{value} of {of}"),
                (open, Some(count)) if name.ends_with("_at_most") => format!(
                    "≤ {value}: {} missing, {open} open, of {of}",
                    count.saturating_sub(open)
                ),
                (open, Some(count)) => format!("≥ {value}: {count} found, {open} open, of {of}"),
                (open, None) => format!("≥ {value}: {open} open, of {of}"),
            };
            Some(text + &on_word.unwrap_or_default())
        };
        cells.extend(figures.iter().map(shown).map(or_dash));
        let main = figures.first().and_then(|name| row.figures.get(*name));
        let change = main.and_then(|one| {
            // What is open is no change, and the plain figure leaves it out.
            let settled = one.same_stores.filter(|same| same.open + same.open_before == 0);
            let change = settled
                .or_else(|| row.figures.get(titles[0])?.same_stores)?
                .change;
            Some(if is_price(one) {
                format!("{change:+.2}")
            } else {
                format!("{:+.1}", change * 100.0)
            })
        });
        let target = main.and_then(|one| Some(format!("{:.1}%", one.target? * 100.0)));
        cells.extend(has_change.then(|| or_dash(change)));
        cells.extend(has_target.then(|| or_dash(target)));
        cells.extend(answer.view.is_reviewed().then(|| {
            review::words(
                main.and_then(|one| one.review).unwrap_or_default(),
                main.and_then(|one| one.open) > Some(0),
            )
        }));
        table.row(cells);
    }
    table
}

/// A share that misses its target is never rounded up to it.
fn percent(figure: &Figure) -> String {
    let missed = figure.target.filter(|target| figure.value < *target);
    format!(
        "{:.1}%",
        missed.map_or(figure.value, |target| figure.value.min(target - 0.001).max(0.0)) * 100.0
    )
}

async fn unvisited(ctx: &mut Context, args: UnvisitedArgs) -> Result<(), Failure> {
    let [from, to] = [args.from, args.to].map(|date| date.map(|date| date.to_string()).unwrap_or_default());
    let mut search = v1::SearchRequest {
        rep: args.rep.unwrap_or_default(),
        ..Default::default()
    };
    let mut stores = Vec::new();
    let of = loop {
        let request = v1::UnvisitedRequest {
            timeout_us: 0,
            from: from.clone(),
            to: to.clone(),
            stores: Some(search.clone()),
        };
        let reply = ctx.client().unvisited(request).await?;
        let page = reply.page.unwrap_or_default();
        stores.extend(page.stores.into_iter().map(Store::from));
        search.after = page.next;
        if search.after.is_empty() {
            break reply.of;
        }
    };
    ctx.out.many(&stores, |out, stores| {
        let mut table =
            Table::new(&["STORE", "NAME", "ADDRESS", "CITY", "REP"].map(|name| (name, Align::Left)));
        for one in stores {
            table.row([&one.store, &one.name, &one.address, &one.city, &one.rep].map(|text| clean(text)));
        }
        out.table(&mut table)
    })?;
    ctx.out
        .note(&format!("Not visited: {} of {of} stores.", stores.len()));
    Ok(())
}

async fn status(ctx: &mut Context) -> Result<(), Failure> {
    let reply = ctx.client().insight_days().await?;
    let [first, last] = [reply.days.first(), reply.days.last()].map(|day| day.map(|day| &day.day));
    let bytes: u64 = reply.days.iter().map(|day| day.bytes).sum();
    let invented = reply.days.iter().any(|day| day.invented);
    let shown = json!({"days": reply.days.len(), "first": first, "last": last, "bytes": bytes, "waiting": reply.waiting, "invented": invented});
    ctx.out.one(&shown, |out, _| {
        let mut facts = Table::facts();
        facts.row(["days", &reply.days.len().to_string()]);
        if let Some((first, last)) = first.zip(last) {
            facts.row(["range", &format!("{} to {}", clean(first), clean(last))]);
        }
        facts.row(["bytes", &bytes.to_string()]);
        facts.row(["reports waiting", &reply.waiting.to_string()]);
        out.table(&mut facts)
    })?;
    if invented {
        ctx.out.note(INVENTED);
    }
    Ok(())
}

/// A file that gets its name only when it is whole.
struct Draft(NamedTempFile, PathBuf);

impl Draft {
    fn new(path: PathBuf) -> Result<Draft, Failure> {
        let folder = path.parent().unwrap_or(Path::new("."));
        let mut options = tempfile::Builder::new();
        // As for any other file, the umask decides who may read it.
        #[cfg(unix)]
        options.permissions(std::os::unix::fs::PermissionsExt::from_mode(0o666));
        let file = std::fs::create_dir_all(folder).and_then(|()| options.tempfile_in(folder));
        Ok(Draft(
            file.map_err(|why| failed(format!("{}: {why}", folder.display())))?,
            path,
        ))
    }

    fn finish(self) -> Result<(), Failure> {
        let Draft(file, path) = self;
        file.persist(&path)
            .map(drop)
            .map_err(|why| failed(format!("{}: {why}", path.display())))
    }
}

async fn export(ctx: &mut Context, args: &ExportArgs) -> Result<(), Failure> {
    let client = ctx.client();
    let reply = client.insight_days().await?;
    let mut sheets = Vec::new();
    let names = reply
        .names
        .iter()
        .map(|person| (person.handle.clone(), person.name.clone()))
        .collect();
    for (at, table) in export::tables().into_iter().enumerate().filter(|_| args.csv) {
        let mut sheet = Draft::new(args.folder.join(format!("{table}.csv")))?;
        sheet.0.write_all(Exported::csv_head(at).as_bytes())?;
        sheets.push(sheet);
    }
    let (mut days, mut invented, mut reviewed) = (0, false, BTreeSet::new());
    for listed in &reply.days {
        let date: Date = listed.day.parse().map_err(failed)?;
        if !(args.from.unwrap_or(Date::MIN)..=args.to.unwrap_or(Date::MAX)).contains(&date) {
            continue;
        }
        let files =
            futures_util::future::try_join_all(listed.files.iter().map(|digest| client.file(digest))).await?;
        let sample: Sample = match listed.sample.as_str() {
            "" => Sample::default(),
            digest => decode(&client.file(digest).await?).map_err(failed)?,
        };
        if sample.draws.iter().any(|draw| draw.is_answered()) {
            reviewed.insert(date.first_of_month());
        }
        let day = Exported::new(date, &files, sample, &names).map_err(failed)?;
        for (at, sheet) in sheets.iter_mut().enumerate() {
            sheet.0.write_all(&day.csv(at).map_err(failed)?)?;
        }
        if !args.csv {
            for (path, content) in day.parquet(&reply.environment).map_err(failed)? {
                let mut file = Draft::new(args.folder.join(path))?;
                file.0.write_all(&content)?;
                file.finish()?;
            }
        }
        (days, invented) = (days + 1, invented || listed.invented);
    }
    sheets.into_iter().try_for_each(Draft::finish)?;
    for month in reviewed {
        for view in ["share", "availability", "accuracy"] {
            let query = json!({"period": "month", "from": month, "to": month, "by": "category,brand", "limit": 10_000, "compare": false});
            let answer: Answer =
                serde_json::from_slice(&client.insight(view, &query.to_string()).await?).map_err(failed)?;
            let mut file = Draft::new(args.folder.join(format!("corrected/{view}-{month}.csv")))?;
            file.0.write_all(&answer.csv().map_err(failed)?)?;
            file.finish()?;
        }
    }
    let shown = json!({"days": days, "waiting": reply.waiting, "invented": invented});
    ctx.out.one(&shown, |out, _| {
        out.line(&format!("Days written to {}: {days}", args.folder.display()))
    })?;
    if reply.waiting > 0 {
        ctx.out.note(&format!(
            "Reports that are not among the facts yet: {}",
            reply.waiting
        ));
    }
    if invented {
        ctx.out.note(INVENTED);
    }
    Ok(())
}
