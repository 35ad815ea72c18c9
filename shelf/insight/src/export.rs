//! Facts and answers for other programs: Parquet for databases, CSV for spreadsheets.

use std::borrow::Cow;
use std::sync::Arc;

use jiff::civil::Date;
use parquet::basic::Compression;
use parquet::data_type::{BoolType, ByteArray, ByteArrayType, DoubleType, Int64Type};
use parquet::errors::ParquetError;
use parquet::file::properties::WriterProperties;
use parquet::file::writer::{SerializedColumnWriter, SerializedFileWriter};
use parquet::schema::parser::parse_message_type;
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};

use crate::file::Reader;
use crate::tables::{Kind, Table};
use crate::{Answer, Day, InsightError};

/// Tells spreadsheets that a file is UTF-8.
const BYTE_ORDER_MARK: &str = "\u{feff}";
const ESCAPED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'_');

/// Where a day's Parquet file belongs, in Hive's layout.
pub fn path(table: Table, environment: &str, day: Date) -> String {
    let environment = utf8_percent_encode(environment, ESCAPED);
    format!(
        "{}/environment={environment}/day={day}/data.parquet",
        table.name()
    )
}

/// The columns of an export, each with the table that stores it. Each row begins with its visit and store.
fn columns(table: Table) -> impl Iterator<Item = (Table, &'static str, Kind)> {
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

/// One column of an export of `table`, for these visits.
fn cells(
    file: &Reader<'_>,
    visits: &[usize],
    table: Table,
    from: Table,
    name: &str,
) -> Result<Vec<u64>, InsightError> {
    let column = file.column(from, name)?;
    let rows = visits
        .iter()
        .flat_map(|visit| file.rows(table, *visit).map(move |row| (*visit, row)));
    Ok(rows
        .map(|(visit, row)| column[if from == table { row } else { visit }])
        .collect())
}

fn unscaled(cell: u64, scale: u32) -> Option<f64> {
    Some(cell.checked_sub(1)? as f64 / f64::from(scale))
}

impl From<ParquetError> for InsightError {
    fn from(why: ParquetError) -> InsightError {
        InsightError::unwritable(why)
    }
}

/// A day's rows of one table as a Parquet file. The day is not a column: the file's [`path`] has it.
pub fn parquet(day: &Day<'_>, table: Table) -> Result<Vec<u8>, InsightError> {
    let field = |(_, name, kind)| match kind {
        Kind::Text => format!("required binary {name} (STRING);"),
        Kind::Count => format!("required int64 {name};"),
        Kind::Flag => format!("required boolean {name};"),
        Kind::Scaled(_) => format!("optional double {name};"),
    };
    let fields: String = columns(table).map(field).collect();
    let schema = parse_message_type(&format!("message {} {{ {fields} }}", table.name()))?;
    let properties = WriterProperties::builder()
        .set_compression(Compression::SNAPPY)
        .build();
    let mut writer = SerializedFileWriter::new(Vec::new(), Arc::new(schema), Arc::new(properties))?;
    for (file, visits) in day.by_file() {
        if visits.iter().all(|visit| file.rows(table, *visit).is_empty()) {
            continue;
        }
        let words: Vec<ByteArray> = file.words().map(ByteArray::from).collect();
        let mut group = writer.next_row_group()?;
        for (from, name, kind) in columns(table) {
            let column = group
                .next_column()?
                .ok_or_else(|| InsightError::unwritable(name))?;
            write_column(column, kind, &cells(file, &visits, table, from, name)?, &words)?;
        }
        group.close()?;
    }
    Ok(writer.into_inner()?)
}

fn write_column(
    mut column: SerializedColumnWriter<'_>,
    kind: Kind,
    cells: &[u64],
    words: &[ByteArray],
) -> Result<(), ParquetError> {
    let cells = cells.iter().copied();
    match kind {
        Kind::Text => {
            let values: Vec<_> = cells.map(|code| words[code as usize].clone()).collect();
            column.typed::<ByteArrayType>().write_batch(&values, None, None)?
        }
        Kind::Count => {
            let values: Vec<_> = cells.map(|count| count as i64).collect();
            column.typed::<Int64Type>().write_batch(&values, None, None)?
        }
        Kind::Flag => {
            let values: Vec<_> = cells.map(|flag| flag == 1).collect();
            column.typed::<BoolType>().write_batch(&values, None, None)?
        }
        Kind::Scaled(scale) => {
            let known: Vec<_> = cells.clone().map(|cell| i16::from(cell > 0)).collect();
            let values: Vec<_> = cells.filter_map(|cell| unscaled(cell, scale)).collect();
            column
                .typed::<DoubleType>()
                .write_batch(&values, Some(&known), None)?
        }
    };
    column.close()
}

/// Puts an apostrophe before text that a spreadsheet would run as a formula.
fn as_text(text: &str) -> Cow<'_, str> {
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
        let all =
            columns(table).map(|(from, name, kind)| Ok((kind, cells(file, &visits, table, from, name)?)));
        let all = all.collect::<Result<Vec<_>, InsightError>>()?;
        for row in 0..all[0].1.len() {
            let fields = all.iter().map(|(kind, cells)| match kind {
                Kind::Text => as_text(file.word(cells[row])).into_owned(),
                Kind::Count => cells[row].to_string(),
                Kind::Flag => (cells[row] == 1).to_string(),
                Kind::Scaled(scale) => or_empty(unscaled(cells[row], *scale)),
            });
            writer
                .write_record(std::iter::once(date.clone()).chain(fields))
                .map_err(InsightError::unwritable)?;
        }
    }
    writer.into_inner().map_err(InsightError::unwritable)
}

impl Answer {
    /// The rows as CSV. Each figure has five columns: its value, and then `_count`, `_of`, `_before` and `_target`.
    pub fn csv(&self) -> Result<Vec<u8>, InsightError> {
        let mut writer = csv::Writer::from_writer(BYTE_ORDER_MARK.as_bytes().to_vec());
        let named = || {
            self.by
                .iter()
                .filter(|by| ["store", "product"].contains(&by.as_str()))
        };
        let mut head = vec!["period".to_owned()];
        head.extend(
            self.by
                .iter()
                .cloned()
                .chain(named().map(|by| format!("{by}_name"))),
        );
        for name in &self.figures {
            head.extend(["", "_count", "_of", "_before", "_target"].map(|end| format!("{name}{end}")));
        }
        writer.write_record(head).map_err(InsightError::unwritable)?;
        for row in &self.rows {
            let mut line = vec![row.period.to_string()];
            let words = self
                .by
                .iter()
                .map(|by| row.key.get(by))
                .chain(named().map(|by| row.names.get(by)));
            line.extend(words.map(|word| or_empty(word.map(|word| as_text(word)))));
            for figure in self.figures.iter().map(|name| row.figures.get(name)) {
                line.extend(figure.map_or_else(Default::default, |one| {
                    [
                        one.value.to_string(),
                        or_empty(one.count),
                        one.of.to_string(),
                        or_empty(one.before),
                        or_empty(one.target),
                    ]
                }));
            }
            writer.write_record(line).map_err(InsightError::unwritable)?;
        }
        writer.into_inner().map_err(InsightError::unwritable)
    }
}
