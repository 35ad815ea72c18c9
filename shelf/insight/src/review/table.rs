//! A day's sample as a table of the export.

use parquet::data_type::ByteArray;

use super::sample::{Draw, Sample};
use crate::InsightError;
use crate::export::{BYTE_ORDER_MARK, as_text, parquet_writer, write_column};
use crate::tables::Cell::{self, Number, Text};
use crate::tables::Kind;

/// The table's name.
pub const NAME: &str = "reviews";

type Column = (&'static str, Kind, fn(&Draw) -> Option<Cell<'_>>);

#[rustfmt::skip]
const COLUMNS: &[Column] = &[
    ("visit", Kind::Text, |one| Some(Text(&one.visit))),
    ("subject", Kind::Text, |one| Some(Text(["facing", "finding"][one.subject as usize]))),
    ("batch", Kind::Count, |one| Some(Cell::of(one.id.batch))),
    ("draw", Kind::Count, |one| Some(Cell::of(one.id.number))),
    ("drawn", Kind::Count, |one| Some(Number(one.drawn))),
    ("population", Kind::Count, |one| Some(Number(one.population))),
    ("packs", Kind::Count, |one| Some(Number(one.crops.len() as u64))),
    ("lost", Kind::Flag, |one| Some(Cell::of(one.is_lost))),
    ("counted", Kind::Flag, |one| Some(Cell::of(one.is_counted))),
    ("scene", Kind::Text, |one| Some(Text(one.scene.name()))),
    ("product", Kind::Text, |one| Some(Text(&one.counted.product))),
    ("brand", Kind::Text, |one| Some(Text(&one.counted.brand))),
    ("category", Kind::Text, |one| Some(Text(&one.counted.category))),
    ("own", Kind::Flag, |one| Some(Cell::of(one.counted.own))),
    ("recognised_product", Kind::Text, |one| Some(Text(&one.recognised.as_ref()?.product))),
    ("recognised_brand", Kind::Text, |one| Some(Text(&one.recognised.as_ref()?.brand))),
    ("recognised_category", Kind::Text, |one| Some(Text(&one.recognised.as_ref()?.category))),
    ("recognised_own", Kind::Flag, |one| Some(Cell::of(one.recognised.as_ref()?.own))),
    ("verdict", Kind::Text, |one| Some(Text(one.reply.as_ref()?.verdict.name()))),
    ("true_product", Kind::Text, |one| Some(Text(&one.truth()?.product))),
    ("true_brand", Kind::Text, |one| Some(Text(&one.truth()?.brand))),
    ("true_category", Kind::Text, |one| Some(Text(&one.truth()?.category))),
    ("true_own", Kind::Flag, |one| Some(Cell::of(one.truth()?.own))),
    ("reviewer", Kind::Text, |one| Some(Text(&one.reply.as_ref()?.by))),
    ("answered_us", Kind::Count, |one| Some(Number(one.reply.as_ref()?.at_us))),
];

/// The draws as a Parquet file.
pub fn parquet(sample: &Sample) -> Result<Vec<u8>, InsightError> {
    let mut writer = parquet_writer(NAME, COLUMNS.iter().map(|(name, kind, _)| (*name, *kind, true)))?;
    if !sample.draws.is_empty() {
        let mut group = writer.next_row_group()?;
        for (name, kind, cell) in COLUMNS {
            let mut words = Vec::new();
            let cells = Vec::from_iter(sample.draws.iter().map(|draw| match cell(draw)? {
                Number(number) => Some(number),
                Text(word) => {
                    words.push(ByteArray::from(word));
                    Some(words.len() as u64 - 1)
                }
            }));
            let column = group
                .next_column()?
                .ok_or_else(|| InsightError::unwritable(name))?;
            write_column(column, *kind, true, &cells, &words)?;
        }
        group.close()?;
    }
    Ok(writer.into_inner()?)
}

/// The beginning of the CSV file.
pub fn csv_head() -> String {
    let names = Vec::from_iter(COLUMNS.iter().map(|(name, ..)| *name));
    format!("{BYTE_ORDER_MARK}day,{}\n", names.join(","))
}

/// A day's lines of the CSV file.
pub fn csv_lines(sample: &Sample) -> Result<Vec<u8>, InsightError> {
    let mut writer = csv::Writer::from_writer(Vec::new());
    for draw in &sample.draws {
        let fields = COLUMNS.iter().map(|(_, kind, cell)| match cell(draw) {
            None => String::new(),
            Some(Text(word)) => as_text(word).into_owned(),
            Some(Number(flag)) if *kind == Kind::Flag => (flag == 1).to_string(),
            Some(Number(count)) => count.to_string(),
        });
        writer
            .write_record(std::iter::once(draw.id.day.to_string()).chain(fields))
            .map_err(InsightError::unwritable)?;
    }
    writer.into_inner().map_err(InsightError::unwritable)
}
