//! Facts and answers for other programs: Parquet for databases, CSV for spreadsheets.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::sync::Arc;

use jiff::civil::Date;
use parquet::basic::Compression;
use parquet::data_type::{BoolType, ByteArray, ByteArrayType, DoubleType, Int64Type};
use parquet::errors::ParquetError;
use parquet::file::properties::WriterProperties;
use parquet::file::writer::{SerializedColumnWriter, SerializedFileWriter};
use parquet::schema::parser::parse_message_type;
use rebound_text::{Keep, path_segment};

use crate::file::Reader;
use crate::review::{Sample, table as reviews};
use crate::tables::{Kind, NOT_CHECKED, Table, meaning};
use crate::{Answer, Day, Figure, InsightError};

/// Tells spreadsheets that a file is UTF-8.
pub(crate) const BYTE_ORDER_MARK: &str = "\u{feff}";

/// The names of [`Table::ALL`], and then that of the review's table.
pub fn tables() -> Vec<&'static str> {
    Table::ALL
        .into_iter()
        .map(Table::name)
        .chain([reviews::NAME])
        .collect()
}

/// Where a day's Parquet file belongs, in Hive's layout.
pub fn path(table: &str, environment: &str, day: Date) -> String {
    let environment = path_segment(environment, Keep::Plain);
    format!("{table}/environment={environment}/day={day}/data.parquet")
}

/// One day's facts and review, with people's names in the place of their handles. Tables are numbered as in [`tables`].
pub struct Exported {
    date: Date,
    files: Vec<Vec<u8>>,
    sample: Sample,
}

impl Exported {
    pub fn new(
        date: Date,
        files: &[impl AsRef<[u8]>],
        mut sample: Sample,
        names: &BTreeMap<String, String>,
    ) -> Result<Exported, InsightError> {
        sample.rename(names);
        let files = match Day::open(files)?.renamed(names)? {
            Some(renamed) => renamed.into_iter().map(|file| file.bytes).collect(),
            None => files.iter().map(|file| file.as_ref().to_vec()).collect(),
        };
        Ok(Exported { date, files, sample })
    }

    pub fn csv_head(table: usize) -> String {
        Table::ALL
            .get(table)
            .map_or_else(reviews::csv_head, |table| csv_head(*table))
    }

    pub fn csv(&self, table: usize) -> Result<Vec<u8>, InsightError> {
        match Table::ALL.get(table) {
            Some(table) => csv_lines(self.date, &Day::open(&self.files)?, *table),
            None => reviews::csv_lines(&self.sample),
        }
    }

    /// Each table's [`path`] and content. The review's comes last.
    pub fn parquet(&self, environment: &str) -> Result<Vec<(String, Vec<u8>)>, InsightError> {
        let day = Day::open(&self.files)?;
        let contents = Table::ALL
            .into_iter()
            .map(|table| parquet(&day, table))
            .chain([reviews::parquet(&self.sample)]);
        tables()
            .into_iter()
            .zip(contents)
            .map(|(table, content)| Ok((path(table, environment, self.date), content?)))
            .collect()
    }
}

/// A column of an export: the table that stores it, its name and its kind.
type Column = (Table, &'static str, Kind);

/// The columns of an export. Each row begins with its visit and store.
fn columns(table: Table) -> impl Iterator<Item = Column> {
    let of = |table: Table| {
        table
            .columns()
            .iter()
            .map(move |(name, kind)| (table, *name, *kind))
    };
    of(Table::Visits)
        .take(if table == Table::Visits { 0 } else { 2 })
        .chain(of(table))
}

/// Two columns of a row, and whether their cells show that it was checked.
type Evidence = ([&'static str; 2], fn(u64, u64) -> bool);

/// Files store 0 for what was not checked. Exports have null there.
fn evidence(table: Table, column: &str) -> Option<Evidence> {
    Some(match (table, column) {
        (Table::Products, "price_ok") => (["agreed_price", "offer"], |agreed, offer| {
            agreed > 0 && offer == 0
        }),
        (Table::Products, "offer") => (["agreed_price", "price_ok"], |agreed, is_ok| {
            agreed > 0 && is_ok == 0
        }),
        (Table::Products, "facings" | "display_facings" | "cooler_facings") => {
            (["status"; 2], |status, _| status != NOT_CHECKED)
        }
        (Table::Displays, "found") => (["checked", "found"], |checked, found| checked > 0 || found > 0),
        (Table::Visits, "facings_as_planned") => (["facings_planned"; 2], |planned, _| planned > 0),
        (Table::Visits, "displays_found") => (["displays_agreed"; 2], |agreed, _| agreed > 0),
        _ => return None,
    })
}

/// For a column that facts of earlier builds lack: one of [`Table::Visits`] that is empty in just these, also after a merge.
fn added_with(column: &str) -> Option<&'static str> {
    match column {
        "offer" | "in_doubt" | "spot_check" => Some("unanswered"),
        "on_word" | "price_unread" => Some("products_on_word"),
        _ => None,
    }
}

fn is_optional((table, name, kind): Column) -> bool {
    matches!(kind, Kind::Scaled(_) | Kind::MaybeCount)
        || evidence(table, name).is_some()
        || added_with(name).is_some()
}

/// One column of an export of `table`, for these visits.
fn cells(
    file: &Reader<'_>,
    visits: &[usize],
    table: Table,
    (from, name, kind): Column,
) -> Result<Vec<Option<u64>>, InsightError> {
    let shift = u64::from(matches!(kind, Kind::Scaled(_) | Kind::MaybeCount));
    let mut column = Vec::from_iter(
        file.column(from, name)?
            .into_iter()
            .map(|cell| cell.checked_sub(shift)),
    );
    if let Some(([one, other], is_checked)) = evidence(from, name) {
        let both = file.column(from, one)?.into_iter().zip(file.column(from, other)?);
        for (cell, (one, other)) in column.iter_mut().zip(both) {
            *cell = cell.filter(|_| is_checked(one, other));
        }
    }
    if let Some(sign) = added_with(name) {
        let sign = file.column(Table::Visits, sign)?;
        for visit in visits.iter().filter(|visit| sign[**visit] == 0) {
            column[file.rows(from, *visit)].fill(None);
        }
    }
    let rows = visits
        .iter()
        .flat_map(|visit| file.rows(table, *visit).map(move |row| (*visit, row)));
    Ok(rows
        .map(|(visit, row)| column[if from == table { row } else { visit }])
        .collect())
}

impl From<ParquetError> for InsightError {
    fn from(why: ParquetError) -> InsightError {
        InsightError::unwritable(why)
    }
}

/// Begins a file. Each column has its name, its kind, and whether it may be null.
pub(crate) fn parquet_writer(
    table: &str,
    columns: impl Iterator<Item = (&'static str, Kind, bool)>,
) -> Result<SerializedFileWriter<Vec<u8>>, ParquetError> {
    let field = |(name, kind, is_optional): (&str, Kind, bool)| {
        let need = if is_optional { "optional" } else { "required" };
        match kind {
            Kind::Text => format!("{need} binary {name} (STRING);"),
            Kind::Count | Kind::MaybeCount => format!("{need} int64 {name};"),
            Kind::Flag => format!("{need} boolean {name};"),
            Kind::Scaled(_) => format!("{need} double {name};"),
        }
    };
    let fields: String = columns.map(field).collect();
    let schema = parse_message_type(&format!("message {table} {{ {fields} }}"))?;
    let properties = WriterProperties::builder()
        .set_compression(Compression::SNAPPY)
        .build();
    SerializedFileWriter::new(Vec::new(), Arc::new(schema), Arc::new(properties))
}

/// A day's rows of one table as a Parquet file. The day is not a column: the file's [`path`] has it.
pub fn parquet(day: &Day<'_>, table: Table) -> Result<Vec<u8>, InsightError> {
    let mut writer = parquet_writer(
        table.name(),
        columns(table).map(|one| (one.1, one.2, is_optional(one))),
    )?;
    for (file, visits) in day.by_file() {
        if visits.iter().all(|visit| file.rows(table, *visit).is_empty()) {
            continue;
        }
        let mut words: Vec<ByteArray> = file.words().map(ByteArray::from).collect();
        let mut group = writer.next_row_group()?;
        for which @ (_, name, kind) in columns(table) {
            if let Some(empty) = words.first_mut() {
                *empty = meaning(name, "").into();
            }
            let column = group
                .next_column()?
                .ok_or_else(|| InsightError::unwritable(name))?;
            write_column(
                column,
                kind,
                is_optional(which),
                &cells(file, &visits, table, which)?,
                &words,
            )?;
        }
        group.close()?;
    }
    Ok(writer.into_inner()?)
}

pub(crate) fn write_column(
    mut column: SerializedColumnWriter<'_>,
    kind: Kind,
    is_optional: bool,
    cells: &[Option<u64>],
    words: &[ByteArray],
) -> Result<(), ParquetError> {
    let known = is_optional.then(|| Vec::from_iter(cells.iter().map(|cell| i16::from(cell.is_some()))));
    let (known, cells) = (known.as_deref(), cells.iter().flatten().copied());
    match kind {
        Kind::Text => {
            let values: Vec<_> = cells.map(|code| words[code as usize].clone()).collect();
            column
                .typed::<ByteArrayType>()
                .write_batch(&values, known, None)?
        }
        Kind::Count | Kind::MaybeCount => {
            let values: Vec<_> = cells.map(|count| count as i64).collect();
            column.typed::<Int64Type>().write_batch(&values, known, None)?
        }
        Kind::Flag => {
            let values: Vec<_> = cells.map(|flag| flag == 1).collect();
            column.typed::<BoolType>().write_batch(&values, known, None)?
        }
        Kind::Scaled(scale) => {
            let values: Vec<_> = cells.map(|cell| cell as f64 / f64::from(scale)).collect();
            column.typed::<DoubleType>().write_batch(&values, known, None)?
        }
    };
    column.close()
}

/// Puts an apostrophe before text that a spreadsheet would run as a formula.
pub(crate) fn as_text(text: &str) -> Cow<'_, str> {
    if text.starts_with(['\t', '\r', '\n']) || text.trim_start().starts_with(['=', '+', '-', '@']) {
        format!("'{text}").into()
    } else {
        text.into()
    }
}

fn or_empty(number: Option<impl ToString>) -> String {
    number.map_or_else(String::new, |number| number.to_string())
}

/// The beginning of a table's CSV file.
pub fn csv_head(table: Table) -> String {
    let names: Vec<_> = columns(table).map(|(_, name, _)| name).collect();
    format!("{BYTE_ORDER_MARK}day,{}\n", names.join(","))
}

/// A day's lines of a table's CSV file.
pub fn csv_lines(date: Date, day: &Day<'_>, table: Table) -> Result<Vec<u8>, InsightError> {
    let (mut writer, date) = (csv::Writer::from_writer(Vec::new()), date.to_string());
    for (file, visits) in day.by_file() {
        let all = columns(table).map(|column| Ok((column, cells(file, &visits, table, column)?)));
        let all = all.collect::<Result<Vec<_>, InsightError>>()?;
        for row in 0..all[0].1.len() {
            let fields = all
                .iter()
                .map(|((_, name, kind), cells)| match (kind, cells[row]) {
                    (_, None) => String::new(),
                    (Kind::Text, Some(code)) => as_text(meaning(name, file.word(code))).into_owned(),
                    (Kind::Count | Kind::MaybeCount, Some(count)) => count.to_string(),
                    (Kind::Flag, Some(flag)) => (flag == 1).to_string(),
                    (Kind::Scaled(scale), Some(cell)) => (cell as f64 / f64::from(*scale)).to_string(),
                });
            writer
                .write_record(std::iter::once(date.clone()).chain(fields))
                .map_err(InsightError::unwritable)?;
        }
    }
    writer.into_inner().map_err(InsightError::unwritable)
}

/// The end of a column's name, and its cell for a figure.
type FigureColumn = (&'static str, fn(&Figure) -> String);

const VALUES: [FigureColumn; 5] = [
    ("", |figure| figure.value.to_string()),
    ("_count", |figure| or_empty(figure.count)),
    ("_of", |figure| figure.of.to_string()),
    ("_before", |figure| or_empty(figure.before)),
    ("_target", |figure| or_empty(figure.target)),
];
const DOUBTS: [FigureColumn; 2] = [
    ("_open", |figure| or_empty(figure.open)),
    ("_same_stores_change", |figure| {
        or_empty(figure.same_stores.map(|same| same.change))
    }),
];
const REVIEW: [FigureColumn; 7] = [
    ("_review", |figure| {
        or_empty(figure.review.map(|review| review.status.name()))
    }),
    ("_corrected", |figure| {
        or_empty(figure.review.and_then(|review| review.value))
    }),
    ("_low", |figure| {
        or_empty(figure.review.and_then(|review| review.low))
    }),
    ("_high", |figure| {
        or_empty(figure.review.and_then(|review| review.high))
    }),
    ("_answers", |figure| {
        or_empty(figure.review.map(|review| review.answers))
    }),
    ("_unclear", |figure| {
        or_empty(figure.review.map(|review| review.unclear))
    }),
    ("_coverage", |figure| {
        or_empty(figure.review.and_then(|review| review.coverage))
    }),
];
const ON_WORD: [FigureColumn; 1] = [("_on_word", |figure| or_empty(figure.on_word))];
/// These figures come behind all others, so that the columns of earlier builds keep their places.
const LATER_FIGURES: [&str; 5] = [
    "doubtful",
    "presence",
    "compliance_at_least",
    "planogram_at_least",
    "displays_at_least",
];
const LAST_FIGURE: &str = "score_at_most";

impl Answer {
    /// The figure and the content of each column behind the key.
    fn csv_columns(&self) -> Vec<(&String, FigureColumn)> {
        let mut columns = Vec::new();
        let mut add = |cells: &[FigureColumn], is_meant: &dyn Fn(&str) -> bool| {
            for name in self.figures.iter().filter(|name| is_meant(name)) {
                columns.extend(cells.iter().map(|cell| (name, *cell)));
            }
        };
        let is_early = |name: &str| !LATER_FIGURES.contains(&name) && name != LAST_FIGURE;
        add(&VALUES, &is_early);
        add(&DOUBTS, &is_early);
        add(&REVIEW, &|name| {
            self.view.is_reviewed()
                && is_early(name)
                && !["checked", "targets_met", "uncertain"].contains(&name)
        });
        add(&[&VALUES[..], &DOUBTS].concat(), &|name| {
            !is_early(name) && name != LAST_FIGURE
        });
        add(&ON_WORD, &|name| name.ends_with("_at_least"));
        add(&VALUES, &|name| name == LAST_FIGURE);
        columns
    }

    /// The rows as CSV: the period, the key, and several columns for each figure.
    pub fn csv(&self) -> Result<Vec<u8>, InsightError> {
        let mut writer = csv::Writer::from_writer(BYTE_ORDER_MARK.as_bytes().to_vec());
        let named = || {
            self.by
                .iter()
                .filter(|by| ["store", "product"].contains(&by.as_str()))
        };
        let (mut head, columns) = (vec!["period".to_owned()], self.csv_columns());
        head.extend(
            self.by
                .iter()
                .cloned()
                .chain(named().map(|by| format!("{by}_name"))),
        );
        head.extend(columns.iter().map(|(name, (end, _))| format!("{name}{end}")));
        writer.write_record(head).map_err(InsightError::unwritable)?;
        for row in &self.rows {
            let mut line = vec![row.period.to_string()];
            let words = self
                .by
                .iter()
                .map(|by| row.key.get(by))
                .chain(named().map(|by| row.names.get(by)));
            line.extend(words.map(|word| or_empty(word.map(|word| as_text(word)))));
            line.extend(
                columns
                    .iter()
                    .map(|(name, (_, cell))| row.figures.get(*name).map(cell).unwrap_or_default()),
            );
            writer.write_record(line).map_err(InsightError::unwritable)?;
        }
        writer.into_inner().map_err(InsightError::unwritable)
    }
}
