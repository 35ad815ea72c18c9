//! `rebound catalogue import`. This program reads the files itself, so that it can show what they would change and ask
//! about it. The cluster gets the finished catalogue.

use std::io;
use std::path::{Path, PathBuf};

use clap::{Args, ValueEnum};
use rebound_console::context::Context;
use rebound_console::exit::{Exit, Failure};
use rebound_console::output::{Align, Format, Out, Table, clean, counted};
use rebound_pictures::Outcome;
use rebound_shelf::catalogue::families::Proposal;
use rebound_shelf::changes::{Change, between};
use rebound_shelf::import::people::{listed_reps, unmatched_reps};
use rebound_shelf::import::{
    BadRows, DateOrder, Draft, EmptyCells, Encoding, File, Kind, Options, TableReport, Warning,
};
use rebound_shelf::report::Language;
use serde::Serialize;

use super::{List, ask_yes_no, changes_table, confirm, has_terminal, newest, pictures, write};

/// Maximum size of an imported file, in bytes. An XLSX workbook that holds the largest allowed catalogue is smaller.
const FILE_BYTES_MAX: u64 = 256 * 1024 * 1024;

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
    language: Option<ReportLanguage>,
    /// The list that the files contain, if their columns do not show it
    #[arg(long = "as", value_enum, value_name = "KIND")]
    list: Option<List>,
    /// Leave out the rows that cannot be read or that contradict each other, and import the rest
    #[arg(long)]
    skip_bad_rows: bool,
    /// The encoding of text files that are not Unicode, such as windows-1251
    #[arg(long, value_name = "NAME", value_parser = encoding)]
    encoding: Option<&'static Encoding>,
    /// What 01/03/2027 means, if no other date of its table shows it
    #[arg(long, value_enum, value_name = "ORDER")]
    dates: Option<Dates>,
    /// What an empty cell means in a column that groups rows, such as that of the stores
    #[arg(long, value_enum, value_name = "MEANING")]
    empty_cells: Option<Empty>,
    /// Shelf 1 is the lowest in tables of planograms, not the top one
    #[arg(long)]
    shelves_from_bottom: bool,
    /// Show what would change, but change nothing
    #[arg(long)]
    dry_run: bool,
    /// Do not ask, even if more than half of a list would be gone
    #[arg(long)]
    yes: bool,
}

#[derive(Clone, Copy, Debug, ValueEnum)]
enum ReportLanguage {
    En,
    De,
}

#[derive(Clone, Copy, Debug, ValueEnum)]
enum Dates {
    DayFirst,
    MonthFirst,
}

#[derive(Clone, Copy, Debug, ValueEnum)]
enum Empty {
    /// The same as the cell above, as in a pivot table
    Above,
    /// Nothing, so a rule is for all stores
    Empty,
}

fn encoding(name: &str) -> Result<&'static Encoding, &'static str> {
    Encoding::for_label_no_replacement(name.as_bytes())
        .ok_or("write a name such as windows-1250 or shift_jis")
}

impl ImportArgs {
    fn options(&self) -> Options {
        Options {
            kind: self.list.map(Kind::from),
            encoding: self.encoding,
            dates: self.dates.map(|dates| match dates {
                Dates::DayFirst => DateOrder::DayFirst,
                Dates::MonthFirst => DateOrder::MonthFirst,
            }),
            empty_cells: self.empty_cells.map(|empty| match empty {
                Empty::Above => EmptyCells::Above,
                Empty::Empty => EmptyCells::Empty,
            }),
            shelves_from_bottom: self.shelves_from_bottom,
        }
    }
}

/// What an import did.
#[derive(Serialize)]
struct ImportView {
    /// The number of the new revision; `None`: nothing was written.
    revision: Option<u64>,
    tables: Vec<TableReport>,
    /// What is wrong with each row that was left out.
    skipped: Vec<String>,
    changes: Vec<Change>,
    warnings: Vec<Warning>,
    /// `None`: the import has neither products nor pictures.
    pictures: Option<Outcome>,
    /// The proposed families; empty if the import has neither products nor pictures.
    families: Vec<Proposal>,
}

pub async fn run(ctx: &mut Context, args: ImportArgs) -> Result<Exit, Failure> {
    if let Some(wrong) = args.pictures.iter().find(|folder| !folder.is_dir()) {
        return Err(Failure::usage(format!("{} is not a folder", wrong.display())).at("--pictures"));
    }
    let files = args.files.iter().map(|path| load(path));
    let files: Vec<File> = files.collect::<Result<_, _>>()?;
    let (revision, before) = newest(ctx).await?;
    let language = args.language.map(|language| match language {
        ReportLanguage::En => Language::English,
        ReportLanguage::De => Language::German,
    });
    let Draft {
        catalogue: mut after,
        tables,
        pictures: named,
        bad_rows,
        changes,
        mut warnings,
        has_products,
        has_doubts,
    } = Draft::new(&before, &files, args.options(), language)
        .map_err(|errors| Failure::usage(lines(&errors).join("\n")))?;
    if bad_rows.count > 0 && !args.skip_bad_rows {
        offer_to_skip(&bad_rows, !args.yes)?;
    }
    let has_pictures = has_products || !named.is_empty() || !args.pictures.is_empty();
    if !args.pictures.is_empty() && after.pictures().next().is_none() {
        let why = "the catalogue has no products to which pictures could belong; give their list too";
        return Err(Failure::usage(why).at("--pictures"));
    }
    warnings.extend((bad_rows.count > 0).then(|| Warning {
        problem: format!("skipped {}", counted(bad_rows.count as u64, "bad row")),
        count: bad_rows.count,
        examples: Vec::new(),
    }));
    let reps = listed_reps(&tables, &after);
    // A leader of an earlier release lacks the call.
    if !reps.is_empty()
        && let Ok(names) = ctx.client().unmatched(&reps).await
    {
        warnings.extend(unmatched_reps(names));
    }
    let mut view = ImportView {
        revision: None,
        tables,
        skipped: lines(&bad_rows.errors),
        changes,
        warnings,
        pictures: None,
        families: Vec::new(),
    };
    let is_text = !matches!(ctx.out.format, Format::Json | Format::Jsonl);
    if is_text {
        print_plan(&mut ctx.out, &view)?;
    }
    if !args.dry_run && !args.yes && before != after {
        ask(&view, has_doubts, is_text)?;
    }
    if has_pictures {
        let client = ctx.client();
        view.pictures =
            Some(rebound_pictures::add(&mut after, &named, &args.pictures, &client, args.dry_run).await?);
        view.changes = between(&before, &after);
        view.families = after.proposed_families();
    }
    let is_same = before == after;
    if !args.dry_run && !is_same {
        view.revision = Some(write(ctx, revision, &after).await?);
    }
    ctx.out.one(&view, |out, view| {
        if let Some(outcome) = &view.pictures {
            pictures::print_outcome(out, outcome, &after)?;
        }
        super::check::print_families(out, &view.families)?;
        super::print_result(out, view.revision, is_same)
    })?;
    Ok(Exit::Ok)
}

fn lines(errors: &[impl ToString]) -> Vec<String> {
    errors.iter().map(ToString::to_string).collect()
}

/// Lists the bad rows, and fails unless a person agrees to leave them out.
fn offer_to_skip(bad_rows: &BadRows, may_ask: bool) -> Result<(), Failure> {
    let mut lines = lines(&bad_rows.errors);
    if bad_rows.count > lines.len() {
        lines.push(format!("and {} more", bad_rows.count - lines.len()));
    }
    let rows = counted(bad_rows.count as u64, "bad row");
    if may_ask && has_terminal() {
        lines.iter().for_each(|line| eprintln!("{}", clean(line)));
        return confirm(&format!("Skip {rows}, and import the rest?"));
    }
    lines.push(format!(
        "To skip {rows} and import the rest, add --skip-bad-rows."
    ));
    Err(Failure::usage(lines.join("\n")))
}

/// Asks before a list loses entries or fields, and if the import is not sure what a file means. Without a terminal the
/// warnings must do, unless more than half of a list would be gone.
fn ask(view: &ImportView, has_doubts: bool, is_printed: bool) -> Result<(), Failure> {
    if has_terminal() && !is_printed {
        view.warnings
            .iter()
            .for_each(|warning| eprintln!("Warning: {}", clean(&warning.to_string())));
    }
    if let Some(change) = view.changes.iter().find(|change| change.drops_most()) {
        let (gone, all, list) = (change.removed.count, change.before, change.list.name());
        if !ask_yes_no(&format!(
            "{gone} of {all} {list} would be gone. Is the file complete? Go on?"
        ))? {
            return Err(Failure::failed("Nothing was changed."));
        }
        return Ok(());
    }
    match view.changes.iter().find(|change| !change.emptied.is_empty()) {
        Some(change) => confirm(&format!(
            "The {} would lose what the warnings name. If the file is another list, add --as. Go on?",
            change.list.name()
        )),
        None if has_doubts => confirm("Is the import right, despite the warnings?"),
        None => Ok(()),
    }
}

/// Shows how the files were understood, and what they change.
fn print_plan(out: &mut Out, view: &ImportView) -> io::Result<()> {
    if !view.tables.is_empty() {
        out.table(&mut tables_table(&view.tables))?;
    }
    for table in &view.tables {
        for remark in &table.remarks {
            out.line(&clean(&format!("{}: {remark}", table.table)))?;
        }
    }
    for row in &view.skipped {
        out.line(&format!("Skipped: {}", clean(row)))?;
    }
    if !view.changes.is_empty() {
        out.line("")?;
        out.table(&mut changes_table(&view.changes))?;
    }
    super::print_warnings(out, &view.warnings)?;
    out.flush()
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
