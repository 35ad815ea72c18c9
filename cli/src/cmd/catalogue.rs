//! `rebound catalogue`: what the customer wants on the shelves. This program parses the imported files itself, so that
//! it can show their errors at once. The cluster gets the finished catalogue.

use std::mem::take;
use std::path::{Path, PathBuf};

use clap::{Args, Subcommand, ValueEnum};
use rebound_client::ClientError;
use rebound_console::context::Context;
use rebound_console::exit::{Exit, Failure};
use rebound_console::output::{Align, Table, time};
use rebound_pictures::Outcome;
use rebound_proto::v1;
use rebound_shelf::catalogue::Catalogue;
use rebound_shelf::changes::{Change, between};
use rebound_shelf::import::{File, Kind, TableReport, Warning, read};
use rebound_shelf::pack::{pack, unpack};
use rebound_shelf::report::Language;
use serde::{Deserialize, Serialize};

use super::select::ask_yes_no;

mod pictures;

/// Maximum size of an imported file, in bytes. An XLSX workbook that holds the largest allowed catalogue is smaller.
const FILE_BYTES_MAX: u64 = 256 * 1024 * 1024;

/// The subcommands of `rebound catalogue`.
#[derive(Debug, Subcommand)]
pub enum CatalogueCommand {
    /// Read products, stores, must-stock lists, prices, planograms, targets and displays from CSV, XLSX and PSA files,
    /// and the products' pictures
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
    /// List, save and remove the products' pictures, also those that were learnt from answers
    #[command(subcommand)]
    Pictures(pictures::PicturesCommand),
}

/// Options of `rebound catalogue import`.
#[derive(Debug, Args)]
pub struct ImportArgs {
    /// The files, in any order. What they contain follows from their columns. Lists that are in none of them stay as
    /// they are
    ///
    /// If a column has a name that is not understood, add a table with the columns `column` and `field`, which says
    /// what the column means.
    #[arg(required_unless_present = "pictures", value_name = "FILE")]
    files: Vec<PathBuf>,
    /// A folder with pictures that are named by SKU or barcode, such as 4711.jpg, 4711_2.png or 4711/front.jpg; may be
    /// repeated
    ///
    /// They replace their products' earlier pictures, and the URLs of these products in the column `picture` are not
    /// loaded. Other products keep their pictures.
    #[arg(long, value_name = "FOLDER")]
    pictures: Vec<PathBuf>,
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
    pictures: usize,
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
            pictures: catalogue.picture_count(),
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
    /// `None`: the import has neither products nor pictures.
    pictures: Option<Outcome>,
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
        CatalogueCommand::Pictures(command) => pictures::run(ctx, command).await,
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
            ctx.out.many(&changes, |out, changes| {
                if changes.is_empty() {
                    out.line("Both revisions have the same content.")
                } else {
                    out.table(&mut changes_table(changes))
                }
            })?;
            Ok(Exit::Ok)
        }
    }
}

async fn import(ctx: &mut Context, args: ImportArgs) -> Result<Exit, Failure> {
    if let Some(wrong) = args.pictures.iter().find(|folder| !folder.is_dir()) {
        return Err(Failure::usage(format!("{} is not a folder", wrong.display())).at("--pictures"));
    }
    let files = args.files.iter().map(|path| load(path));
    let files: Vec<File> = files.collect::<Result<_, _>>()?;
    let mut import = read(&files).map_err(|errors| {
        let lines: Vec<String> = errors.iter().map(ToString::to_string).collect();
        Failure::usage(lines.join("\n"))
    })?;
    let (revision, before) = newest(ctx).await?;
    let (tables, named) = (take(&mut import.tables), take(&mut import.pictures));
    let has_pictures = import.kinds.contains(&Kind::Products) || !args.pictures.is_empty();
    let (mut after, warnings) = before.with(import);
    if let Some(language) = args.language {
        after.language = language.into();
    }
    if !args.pictures.is_empty() && after.products.is_empty() {
        let why = "the catalogue has no products to which pictures could belong; give their list too";
        return Err(Failure::usage(why).at("--pictures"));
    }
    if !args.dry_run && !args.yes {
        confirm(&between(&before, &after))?;
    }
    let mut pictures = None;
    if has_pictures {
        let client = ctx.client();
        pictures =
            Some(rebound_pictures::add(&mut after, &named, &args.pictures, &client, args.dry_run).await?);
    }
    let is_same = before == after;
    let mut view = ImportView {
        revision: None,
        tables,
        changes: between(&before, &after),
        warnings,
        pictures,
    };
    if !args.dry_run && !is_same {
        view.revision = Some(write(ctx, revision, &after).await?);
    }
    ctx.out.one(&view, |out, view| {
        if !view.tables.is_empty() {
            out.table(&mut tables_table(&view.tables))?;
        }
        let remarks = view.tables.iter().flat_map(|table| &table.remarks);
        remarks.into_iter().try_for_each(|remark| out.line(remark))?;
        if !view.changes.is_empty() {
            out.line("")?;
            out.table(&mut changes_table(&view.changes))?;
        }
        for warning in &view.warnings {
            out.line(&format!("Warning: {warning}"))?;
        }
        if let Some(outcome) = &view.pictures {
            pictures::print_outcome(out, outcome, &after)?;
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

/// Asks before more than half of a list is gone.
fn confirm(changes: &[Change]) -> Result<(), Failure> {
    let Some(change) = changes.iter().find(|change| change.drops_most()) else {
        return Ok(());
    };
    let question = format!(
        "{} of {} {} would be gone. Is the file complete? Go on?",
        change.removed.count,
        change.before,
        change.list.name()
    );
    if ask_yes_no(&question)? {
        Ok(())
    } else {
        Err(Failure::failed("Nothing was changed."))
    }
}

/// Writes the revision that follows `after`, and returns its number.
async fn write(ctx: &Context, after: u64, catalogue: &Catalogue) -> Result<u64, Failure> {
    let note = serde_json::to_string(&Sizes::of(catalogue)).unwrap_or_default();
    Ok(ctx
        .client()
        .write_catalogue(after, pack(catalogue).into(), &note)
        .await?)
}

/// The newest revision of the catalogue; revision 0 and an empty catalogue if there is none.
async fn newest(ctx: &Context) -> Result<(u64, Catalogue), Failure> {
    match open(ctx, 0).await {
        Err(failure) if failure.exit == Exit::NotFound => Ok((0, Catalogue::default())),
        found => found,
    }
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
        ("PICTURES", Align::Right),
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
            pictures,
        } = view.sizes;
        let sizes = [
            products, stores, must_stock, prices, planograms, targets, displays, pictures,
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
