//! `rebound catalogue`: what the customer wants on the shelves. This program parses the imported files itself, so that
//! it can show their errors at once. The cluster gets the finished catalogue.

use std::path::{Path, PathBuf};

use clap::{Args, Subcommand, ValueEnum};
use rebound_client::ClientError;
use rebound_console::context::Context;
use rebound_console::exit::{Exit, Failure};
use rebound_console::output::{Align, Table, time};
use rebound_proto::v1;
use rebound_shelf::catalogue::Catalogue;
use rebound_shelf::changes::{Change, between};
use rebound_shelf::import::{File, TableReport, Warning, read};
use rebound_shelf::pack::{pack, unpack};
use rebound_shelf::report::Language;
use serde::{Deserialize, Serialize};

use super::select::agrees;

/// Maximum size of an imported file, in bytes. An XLSX workbook that holds the largest allowed catalogue is smaller.
const FILE_BYTES_MAX: u64 = 256 * 1024 * 1024;

/// The subcommands of `rebound catalogue`.
#[derive(Debug, Subcommand)]
pub enum CatalogueCommand {
    /// Read products, stores, must-stock lists, prices, planograms, targets and displays from CSV, XLSX and PSA files
    Import(ImportArgs),
    /// List the revisions that are kept
    List,
    /// Show who wrote a revision, when, and how many products, stores and other entries it has
    Show {
        /// The number of the revision; the newest one if not given
        revision: Option<u64>,
    },
    /// Show how much was added, removed and changed between two revisions, with an example from each list
    Diff {
        /// The number of the earlier revision
        from: u64,
        /// The number of the later revision; the newest one if not given
        to: Option<u64>,
    },
}

/// Options of `rebound catalogue import`.
#[derive(Debug, Args)]
pub struct ImportArgs {
    /// The files, in any order. What they contain follows from their columns. Lists that are in none of them stay as
    /// they are
    ///
    /// If a column has a name that is not understood, add a table with the columns `column` and `field`, which says
    /// what the column means.
    #[arg(required = true, value_name = "FILE")]
    files: Vec<PathBuf>,
    /// The language of the reports; the present one if not given
    #[arg(long, value_enum)]
    language: Option<Tongue>,
    /// Show what would change, but change nothing
    #[arg(long)]
    dry_run: bool,
    /// Do not ask, even if more than half of a list would be gone
    #[arg(long)]
    yes: bool,
}

/// A language of reports.
#[derive(Clone, Copy, Debug, ValueEnum)]
pub enum Tongue {
    En,
    De,
}

impl From<Tongue> for Language {
    fn from(tongue: Tongue) -> Language {
        match tongue {
            Tongue::En => Language::English,
            Tongue::De => Language::German,
        }
    }
}

/// How many entries each list of a catalogue has. These numbers are stored in the note of each catalogue revision, so
/// that they can be shown without loading the catalogue.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
struct Sizes {
    products: usize,
    stores: usize,
    must_stock: usize,
    prices: usize,
    planograms: usize,
    targets: usize,
    displays: usize,
}

impl Sizes {
    fn of(catalogue: &Catalogue) -> Sizes {
        Sizes {
            products: catalogue.products.len(),
            stores: catalogue.stores.len(),
            must_stock: catalogue.must_stock.len(),
            prices: catalogue.prices.len(),
            planograms: catalogue.planograms.len(),
            targets: catalogue.targets.len(),
            displays: catalogue.displays.len(),
        }
    }
}

/// What an import did.
#[derive(Serialize)]
struct ImportView {
    /// The number of the new revision; `None`: nothing was written.
    revision: Option<u64>,
    tables: Vec<TableReport>,
    changes: Vec<Change>,
    warnings: Vec<Warning>,
}

#[derive(Serialize)]
struct RevisionView {
    revision: u64,
    at_us: u64,
    by: String,
    bytes: u64,
    #[serde(flatten)]
    sizes: Sizes,
}

impl From<v1::Revision> for RevisionView {
    fn from(wire: v1::Revision) -> RevisionView {
        RevisionView {
            revision: wire.revision,
            at_us: wire.at_us,
            by: wire.by,
            bytes: wire.bytes,
            sizes: serde_json::from_str(&wire.note).unwrap_or_default(),
        }
    }
}

/// Runs a `rebound catalogue` command.
pub async fn run(ctx: &mut Context, command: CatalogueCommand) -> Result<Exit, Failure> {
    match command {
        CatalogueCommand::Import(args) => import(ctx, args).await,
        CatalogueCommand::List => {
            let all = ctx.client().catalogues().await?;
            let views: Vec<RevisionView> = all.into_iter().map(RevisionView::from).collect();
            ctx.out
                .many(&views, |out, views| out.table(&mut revisions_table(views)))?;
            Ok(Exit::Ok)
        }
        CatalogueCommand::Show { revision } => {
            let (wire, _) = ctx.client().read_catalogue(revision.unwrap_or(0)).await?;
            let view = RevisionView::from(wire);
            ctx.out.one(&view, |out, view| {
                out.table(&mut revisions_table(std::slice::from_ref(view)))
            })?;
            Ok(Exit::Ok)
        }
        CatalogueCommand::Diff { from, to } => {
            let (_, old) = open(ctx, from).await?;
            let (_, new) = open(ctx, to.unwrap_or(0)).await?;
            let changes = between(&old, &new);
            ctx.out.many(&changes, |out, changes| match changes.is_empty() {
                true => out.line("Both revisions have the same content."),
                false => out.table(&mut changes_table(changes)),
            })?;
            Ok(Exit::Ok)
        }
    }
}

async fn import(ctx: &mut Context, args: ImportArgs) -> Result<Exit, Failure> {
    let files = args.files.iter().map(|path| load(path));
    let files: Vec<File> = files.collect::<Result<_, _>>()?;
    let import = read(&files).map_err(|errors| {
        let lines: Vec<String> = errors.iter().map(ToString::to_string).collect();
        Failure::usage(lines.join("\n"))
    })?;
    let (revision, before) = match open(ctx, 0).await {
        Ok(found) => found,
        Err(failure) if failure.exit == Exit::NotFound => (0, Catalogue::default()),
        Err(failure) => return Err(failure),
    };
    let tables = import.tables.clone();
    let (mut after, warnings) = before.with(import);
    if let Some(language) = args.language {
        after.language = language.into();
    }
    let changes = between(&before, &after);
    let mut view = ImportView {
        revision: None,
        tables,
        changes,
        warnings,
    };
    let is_same = before == after;
    if !args.dry_run && !is_same {
        let lost: Vec<&Change> = view.changes.iter().filter(|change| change.drops_most()).collect();
        if let Some(change) = lost.first().filter(|_| !args.yes) {
            let question = format!(
                "{} of {} {} would be gone. Is the file complete? Go on?",
                change.removed.count,
                change.before,
                change.list.name()
            );
            if !agrees(&question)? {
                return Err(Failure::failed("Nothing was changed."));
            }
        }
        let note = serde_json::to_string(&Sizes::of(&after)).unwrap_or_default();
        let written = ctx
            .client()
            .write_catalogue(revision, pack(&after).into(), &note)
            .await;
        view.revision = Some(written?);
    }
    ctx.out.one(&view, |out, view| {
        out.table(&mut tables_table(&view.tables))?;
        let remarks = view.tables.iter().flat_map(|table| &table.remarks);
        remarks.into_iter().try_for_each(|remark| out.line(remark))?;
        if !view.changes.is_empty() {
            out.line("")?;
            out.table(&mut changes_table(&view.changes))?;
        }
        for warning in &view.warnings {
            out.line(&format!("Warning: {warning}"))?;
        }
        out.line("")?;
        out.line(&match view.revision {
            Some(revision) => format!("This is revision {revision} of the catalogue."),
            None if is_same => "The catalogue has this content already.".to_owned(),
            None => "Nothing was changed (--dry-run).".to_owned(),
        })
    })?;
    Ok(Exit::Ok)
}

fn load(path: &Path) -> Result<File, Failure> {
    let name = path.display().to_string();
    let unreadable = |why: String| Failure::usage(format!("{name}: cannot be read: {why}")).at("FILE");
    let about = std::fs::metadata(path).map_err(|error| unreadable(error.to_string()))?;
    if about.len() > FILE_BYTES_MAX {
        return Err(unreadable(format!(
            "it has more than {} MiB",
            FILE_BYTES_MAX >> 20
        )));
    }
    let bytes = std::fs::read(path).map_err(|error| unreadable(error.to_string()))?;
    Ok(File { name, bytes })
}

/// Reads a revision of the catalogue; 0 is the newest.
async fn open(ctx: &Context, revision: u64) -> Result<(u64, Catalogue), Failure> {
    let read: Result<_, ClientError> = ctx.client().read_catalogue(revision).await;
    let (about, content) = read?;
    let catalogue = unpack(&content).map_err(|error| Failure::failed(error.to_string()))?;
    Ok((about.revision, catalogue))
}

fn revisions_table(views: &[RevisionView]) -> Table {
    let mut table = Table::new(&[
        ("REVISION", Align::Right),
        ("WRITTEN", Align::Left),
        ("BY", Align::Left),
        ("PRODUCTS", Align::Right),
        ("STORES", Align::Right),
        ("MUST-STOCK", Align::Right),
        ("PRICES", Align::Right),
        ("PLANOGRAMS", Align::Right),
        ("TARGETS", Align::Right),
        ("DISPLAYS", Align::Right),
    ]);
    for view in views {
        let Sizes {
            products,
            stores,
            must_stock,
            prices,
            planograms,
            targets,
            displays,
        } = view.sizes;
        let sizes = [
            products, stores, must_stock, prices, planograms, targets, displays,
        ];
        let mut row = vec![view.revision.to_string(), time(view.at_us), view.by.clone()];
        row.extend(sizes.map(|size| size.to_string()));
        table.row(&row);
    }
    table
}

fn tables_table(tables: &[TableReport]) -> Table {
    let mut table = Table::new(&[
        ("TABLE", Align::Left),
        ("CONTAINS", Align::Left),
        ("ROWS", Align::Right),
        ("COLUMNS", Align::Left),
    ]);
    for one in tables {
        let columns = one.columns.iter().map(|column| match column.field {
            Some(field) if column.column.eq_ignore_ascii_case(field.name()) => column.column.clone(),
            Some(field) => format!("{} = {}", column.column, field.name()),
            None => format!("{} (ignored)", column.column),
        });
        table.row(&[
            one.table.clone(),
            one.kind
                .map_or("nothing known".to_owned(), |kind| kind.name().to_owned()),
            one.rows.to_string(),
            columns.collect::<Vec<_>>().join(", "),
        ]);
    }
    table
}

fn changes_table(changes: &[Change]) -> Table {
    let mut table = Table::new(&[
        ("LIST", Align::Left),
        ("BEFORE", Align::Right),
        ("ADDED", Align::Right),
        ("REMOVED", Align::Right),
        ("CHANGED", Align::Right),
        ("FOR EXAMPLE", Align::Left),
    ]);
    for change in changes {
        let found = [&change.removed, &change.changed, &change.added];
        let example = found.into_iter().find_map(|found| found.examples.first());
        table.row(&[
            change.list.name().to_owned(),
            change.before.to_string(),
            change.added.count.to_string(),
            change.removed.count.to_string(),
            change.changed.count.to_string(),
            example.cloned().unwrap_or_default(),
        ]);
    }
    table
}
