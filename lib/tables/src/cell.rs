//! A value as Parquet stores it.

use base64::prelude::{BASE64_STANDARD, Engine as _};
use jiff::Timestamp;
use jiff::civil::{Date, DateTime};
use jiff::tz::Offset;

use crate::{Kind, NULL};

/// A value as Parquet stores it. Two spellings of one value give equal cells.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Cell {
    /// No value.
    Null,
    /// The bits of a number. Dates count days and times count µs, both from 1970.
    Number(i64),
    /// Text, JSON or bytes.
    Bytes(Vec<u8>),
}

impl Cell {
    /// Reads a value in JSON. `None` if it is not of this kind.
    pub fn parse(kind: Kind, value: &str) -> Option<Cell> {
        let text = || serde_json::from_str::<String>(value).ok();
        let micros = |time: DateTime| Some(Offset::UTC.to_timestamp(time).ok()?.as_microsecond());
        Some(match kind {
            _ if value == NULL => Cell::Null,
            Kind::Text => Cell::Bytes(text()?.into()),
            Kind::Json => Cell::Bytes(value.into()),
            Kind::Bytes => Cell::Bytes(BASE64_STANDARD.decode(text()?).ok()?),
            Kind::Boolean => Cell::Number(value.parse::<bool>().ok()?.into()),
            Kind::Integer => Cell::Number(value.parse().ok()?),
            Kind::Unsigned => Cell::Number(value.parse::<u64>().ok()?.cast_signed()),
            Kind::Float => Cell::Number(value.parse::<f64>().ok()?.to_bits().cast_signed()),
            Kind::Date => Cell::Number(micros(text()?.parse::<Date>().ok()?.into())? / 86_400_000_000),
            Kind::LocalTime => Cell::Number(micros(text()?.parse().ok()?)?),
            Kind::Timestamp => Cell::Number(text()?.parse::<Timestamp>().ok()?.as_microsecond()),
        })
    }

    pub(crate) fn text(text: Option<&str>) -> Cell {
        text.map_or(Cell::Null, |text| Cell::Bytes(text.into()))
    }
}
