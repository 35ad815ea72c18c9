//! Reads Parquet. Lists, maps and groups become JSON, and decimals become text, so that they keep all their digits.

use std::fs::File;
use std::path::Path;

use base64::prelude::{BASE64_STANDARD, Engine as _};
use jiff::Timestamp;
use jiff::civil::Time;
use jiff::tz::Offset;
use parquet::basic::{ConvertedType, LogicalType, Repetition, TimeUnit, Type as Physical};
use parquet::file::reader::{FileReader as _, SerializedFileReader};
use parquet::record::Field;
use parquet::schema::types::Type;
use rebound_text::error::FileError;

use crate::text::unreadable;
use crate::{Column, Kind, NULL, Table, Take, column, quoted};

fn open(name: &str, path: &Path) -> Result<SerializedFileReader<File>, FileError> {
    let file = File::open(path).map_err(|error| unreadable(name, error))?;
    SerializedFileReader::new(file).map_err(|error| unreadable(name, error))
}

pub(crate) fn columns(name: &str, path: &Path) -> Result<Vec<Column>, FileError> {
    let file = open(name, path)?;
    let schema = file.metadata().file_metadata().schema_descr();
    if let Some(leaf) = schema
        .columns()
        .iter()
        .find(|leaf| leaf.converted_type() == ConvertedType::INTERVAL)
    {
        return Err(FileError::at(
            name,
            0,
            &leaf.path().string(),
            "is an interval",
            "save it as text, or as a number",
        ));
    }
    let fields = schema.root_schema().get_fields().iter();
    Ok(fields.map(|field| column(field.name(), kind(field))).collect())
}

fn kind(field: &Type) -> Kind {
    let info = field.get_basic_info();
    if field.is_group() || info.repetition() == Repetition::REPEATED {
        return Kind::Json;
    }
    match (
        info.logical_type_ref(),
        info.converted_type(),
        field.get_physical_type(),
    ) {
        (Some(LogicalType::Timestamp(time)), ..) if !time.is_adjusted_to_u_t_c => Kind::LocalTime,
        (Some(LogicalType::Timestamp(_)), ..)
        | (_, ConvertedType::TIMESTAMP_MILLIS | ConvertedType::TIMESTAMP_MICROS, _)
        | (.., Physical::INT96) => Kind::Timestamp,
        (Some(LogicalType::Uuid | LogicalType::Time(_) | LogicalType::Unknown), ..)
        | (_, ConvertedType::UTF8 | ConvertedType::ENUM | ConvertedType::DECIMAL, _)
        | (_, ConvertedType::TIME_MILLIS | ConvertedType::TIME_MICROS, _) => Kind::Text,
        (_, ConvertedType::JSON, _) => Kind::Json,
        (_, ConvertedType::DATE, _) => Kind::Date,
        (_, ConvertedType::UINT_64, _) => Kind::Unsigned,
        (Some(LogicalType::Float16), ..) | (.., Physical::FLOAT | Physical::DOUBLE) => Kind::Float,
        (.., Physical::BOOLEAN) => Kind::Boolean,
        (.., Physical::INT32 | Physical::INT64) => Kind::Integer,
        (.., Physical::BYTE_ARRAY | Physical::FIXED_LEN_BYTE_ARRAY) => Kind::Bytes,
    }
}

pub(crate) fn read<E: From<FileError>>(table: &Table, take: &mut Take<E>) -> Result<(), E> {
    let (name, file) = (&table.name, open(&table.name, &table.path)?);
    let types = file.metadata().file_metadata().schema().get_fields();
    for (row, number) in file
        .get_row_iter(None)
        .map_err(|error| unreadable(name, error))?
        .zip(1..)
    {
        let row = row.map_err(|error| unreadable(name, error))?;
        let values = row
            .get_column_iter()
            .zip(types)
            .map(|((column, field), its_type)| {
                let fix = "correct it, or save the column as text";
                value(field, its_type).ok_or_else(|| {
                    FileError::at(
                        name,
                        number,
                        column,
                        "has a value that its type does not allow",
                        fix,
                    )
                })
            });
        take(number, &values.collect::<Result<Vec<_>, _>>()?)?;
    }
    Ok(())
}

/// The value of a column, or of a part of one. `within` is the type of that, or of the list or map around it.
fn value(field: &Field, within: &Type) -> Option<String> {
    let info = innermost(within).get_basic_info();
    let logical = info.logical_type_ref();
    let time = |ns: i128| {
        let at = Timestamp::from_nanosecond(ns).ok()?;
        let is_local = matches!(logical, Some(LogicalType::Timestamp(time)) if !time.is_adjusted_to_u_t_c);
        Some(quoted(&if is_local {
            Offset::UTC.to_datetime(at).to_string()
        } else {
            at.to_string()
        }))
    };
    let of_day = |ns: i64| {
        Some(quoted(
            &Time::MIN
                .checked_add(jiff::SignedDuration::from_nanos(ns))
                .ok()?
                .to_string(),
        ))
    };
    let list = |values: Option<Vec<String>>, [open, close]: [char; 2]| {
        Some(format!("{open}{}{close}", values?.join(",")))
    };
    Some(match (field, logical) {
        (Field::Null, _) => NULL.to_owned(),
        (Field::Long(ns), Some(LogicalType::Timestamp(unit))) if unit.unit == TimeUnit::NANOS => {
            time((*ns).into())?
        }
        (Field::Long(ns), Some(LogicalType::Time(_))) => of_day(*ns)?,
        (Field::TimestampMillis(ms), _) => time(i128::from(*ms) * 1_000_000)?,
        (Field::TimestampMicros(us), _) => time(i128::from(*us) * 1_000)?,
        (Field::TimeMillis(ms), _) => of_day(i64::from(*ms) * 1_000_000)?,
        (Field::TimeMicros(us), _) => of_day(us.checked_mul(1_000)?)?,
        (Field::Date(days), _) => {
            let noon = Timestamp::from_second(i64::from(*days) * 86_400).ok()?;
            quoted(&Offset::UTC.to_datetime(noon).date().to_string())
        }
        (Field::Float16(number), _) => float(number.to_f32()),
        (Field::Float(number), _) => float(*number),
        (Field::Double(number), _) => float(*number),
        (Field::Decimal(_), _) => quoted(field.to_string().trim_end_matches('.')),
        (Field::Str(json), _) if info.converted_type() == ConvertedType::JSON => {
            serde_json::from_str::<&serde_json::value::RawValue>(json)
                .ok()?
                .get()
                .replace(['\n', '\r'], " ")
        }
        (Field::Str(text), _) => quoted(text),
        (Field::Bytes(bytes), Some(LogicalType::Uuid)) => {
            let parts = [0..4, 4..6, 6..8, 8..10, 10..16].map(|part| bytes.data().get(part).map(hex::encode));
            quoted(&parts.into_iter().collect::<Option<Vec<_>>>()?.join("-"))
        }
        (Field::Bytes(bytes), _) => quoted(&BASE64_STANDARD.encode(bytes.data())),
        (Field::ListInternal(all), _) => list(
            all.elements()
                .iter()
                .map(|element| value(element, within))
                .collect(),
            ['[', ']'],
        )?,
        (Field::Group(row), _) => {
            let member = |(name, field): (&String, &Field)| {
                Some(format!(
                    "{}:{}",
                    quoted(name),
                    value(field, member(within, name))?
                ))
            };
            list(row.get_column_iter().map(member).collect(), ['{', '}'])?
        }
        (Field::MapInternal(map), _) => {
            let entry = |(key, field): &(Field, Field)| {
                let key = value(key, member(within, "key"))?;
                let key = if key.starts_with('"') { key } else { quoted(&key) };
                Some(format!("{key}:{}", value(field, member(within, "value"))?))
            };
            list(map.entries().iter().map(entry).collect(), ['{', '}'])?
        }
        _ => field.to_string(),
    })
}

/// Skips the groups that only wrap one field, as those of a list do.
fn innermost(its_type: &Type) -> &Type {
    match its_type.is_group().then(|| its_type.get_fields()) {
        Some([only]) => innermost(only),
        _ => its_type,
    }
}

/// The type of a group's member, also through the groups that wrap it.
fn member<'a>(group: &'a Type, name: &str) -> &'a Type {
    let fields = if group.is_group() { group.get_fields() } else { &[] };
    match (fields.iter().find(|field| field.name() == name), fields) {
        (Some(field), _) => field,
        (None, [only]) => member(only, name),
        _ => group,
    }
}

/// JSON has no NaN, which pandas writes for a missing number. It has no infinity either, but readers take this for one.
fn float<F: Into<f64> + std::fmt::Debug + Copy>(number: F) -> String {
    match number.into() {
        f64::INFINITY => "1e999".to_owned(),
        f64::NEG_INFINITY => "-1e999".to_owned(),
        wide if wide.is_nan() => NULL.to_owned(),
        _ => format!("{number:?}"),
    }
}
