//! Writes a part of a job's results as Parquet. Start with [`Part`].

use std::sync::Arc;

use parquet::basic::{Compression, LogicalType, Repetition, TimeUnit, Type as Physical};
use parquet::data_type::{BoolType, ByteArray, ByteArrayType, DoubleType, Int32Type, Int64Type};
use parquet::errors::ParquetError;
use parquet::file::properties::WriterProperties;
use parquet::file::writer::{SerializedColumnWriter, SerializedFileWriter};
use parquet::schema::types::Type;

use crate::{Cell, Column, Kind, RowError, Schema, column};

/// The columns that follow those of the input.
const RESULT: [(&str, Kind); 6] = [
    ("output", Kind::Json),
    ("error", Kind::Text),
    ("version", Kind::Text),
    ("uri", Kind::Text),
    ("job", Kind::Integer),
    ("task", Kind::Integer),
];
/// Stands before the name of an input's column that a result has too.
const INPUT: &str = "input_";

/// How one task has ended.
#[derive(Clone, Copy, Debug)]
pub struct Outcome<'a> {
    /// The task's job.
    pub job: u64,
    /// Its index there.
    pub task: u64,
    /// Its file; empty if it has none.
    pub uri: &'a str,
    /// Its row; empty if it has none.
    pub row: &'a str,
    /// The answer in JSON, or why there is none.
    pub output: Result<&'a str, &'a str>,
    /// The version of the recogniser, if it is known.
    pub version: Option<&'a str>,
}

/// The name that an input's column has in a part. No two columns get the same, also if results are the input again.
pub fn name_in_part(name: &str) -> String {
    let lower = name.to_lowercase();
    let is_taken = RESULT
        .iter()
        .any(|(own, _)| *own == lower.trim_start_matches(INPUT));
    format!("{}{name}", if is_taken { INPUT } else { "" })
}

/// Results that become one file. Each has the input's columns and then those of the result. If the input has no column
/// `id`, one comes first with the task's file, or else with its index.
pub struct Part {
    schema: Schema,
    adds_id: bool,
    columns: Vec<(Column, Values)>,
    bytes: usize,
}

/// The cells of one column, as Parquet's writer takes them.
#[derive(Default)]
struct Values {
    /// 1 for each cell that has a value, else 0.
    levels: Vec<i16>,
    numbers: Vec<i64>,
    bytes: Vec<ByteArray>,
}

impl Part {
    /// An empty part for a job with these columns.
    pub fn new(schema: Schema) -> Part {
        let adds_id = !schema
            .columns
            .iter()
            .any(|column| column.name.eq_ignore_ascii_case("id"));
        let inputs = schema
            .columns
            .iter()
            .map(|input| column(&name_in_part(&input.name), input.kind()));
        let id = adds_id.then(|| column("id", Kind::Text));
        let all = id
            .into_iter()
            .chain(inputs)
            .chain(RESULT.map(|(name, kind)| column(name, kind)));
        let columns = all.map(|column| (column, Values::default())).collect();
        Part {
            schema,
            adds_id,
            columns,
            bytes: 0,
        }
    }

    /// About how much memory the part takes, in bytes.
    pub fn bytes(&self) -> usize {
        self.bytes
    }

    /// Adds a result.
    pub fn push(&mut self, outcome: Outcome<'_>) -> Result<(), RowError> {
        let inputs = self.schema.cells(outcome.row)?;
        let uri = Some(outcome.uri).filter(|uri| !uri.is_empty());
        let id = self
            .adds_id
            .then(|| Cell::text(uri.or(Some(&outcome.task.to_string()))));
        let texts = [outcome.output.ok(), outcome.output.err(), outcome.version, uri].map(Cell::text);
        let numbers = [outcome.job, outcome.task].map(|number| Cell::Number(number.cast_signed()));
        let cells = id.into_iter().chain(inputs).chain(texts).chain(numbers);
        for ((_, values), cell) in self.columns.iter_mut().zip(cells) {
            values.levels.push((cell != Cell::Null).into());
            self.bytes += size_of::<i16>()
                + match cell {
                    Cell::Null => 0,
                    Cell::Number(number) => {
                        values.numbers.push(number);
                        size_of::<i64>()
                    }
                    Cell::Bytes(bytes) => {
                        let size = bytes.len() + size_of::<ByteArray>();
                        values.bytes.push(bytes.into());
                        size
                    }
                };
        }
        Ok(())
    }

    /// The file.
    pub fn finish(self) -> Result<Vec<u8>, ParquetError> {
        let fields = self.columns.iter().map(|(column, _)| field(column).map(Arc::new));
        let schema = Type::group_type_builder("results").with_fields(fields.collect::<Result<_, _>>()?);
        let properties = WriterProperties::builder()
            .set_compression(Compression::SNAPPY)
            .build();
        let mut file =
            SerializedFileWriter::new(Vec::new(), Arc::new(schema.build()?), Arc::new(properties))?;
        let mut group = file.next_row_group()?;
        for (column, values) in self.columns {
            let missing = || ParquetError::General(format!("the schema lacks {}", column.name));
            write(group.next_column()?.ok_or_else(missing)?, column.kind(), &values)?;
        }
        group.close()?;
        file.into_inner()
    }
}

fn field(column: &Column) -> Result<Type, ParquetError> {
    let (physical, logical) = match column.kind() {
        Kind::Text => (Physical::BYTE_ARRAY, Some(LogicalType::String)),
        Kind::Json => (Physical::BYTE_ARRAY, Some(LogicalType::Json)),
        Kind::Bytes => (Physical::BYTE_ARRAY, None),
        Kind::Boolean => (Physical::BOOLEAN, None),
        Kind::Integer => (Physical::INT64, None),
        Kind::Unsigned => (Physical::INT64, Some(LogicalType::integer(64, false))),
        Kind::Float => (Physical::DOUBLE, None),
        Kind::Date => (Physical::INT32, Some(LogicalType::Date)),
        Kind::LocalTime => (
            Physical::INT64,
            Some(LogicalType::timestamp(false, TimeUnit::MICROS)),
        ),
        Kind::Timestamp => (
            Physical::INT64,
            Some(LogicalType::timestamp(true, TimeUnit::MICROS)),
        ),
    };
    let field = Type::primitive_type_builder(&column.name, physical);
    field
        .with_repetition(Repetition::OPTIONAL)
        .with_logical_type(logical)
        .build()
}

fn write(mut column: SerializedColumnWriter<'_>, kind: Kind, values: &Values) -> Result<(), ParquetError> {
    let (levels, numbers) = (Some(&values.levels[..]), values.numbers.iter());
    match kind {
        Kind::Text | Kind::Json | Kind::Bytes => {
            column
                .typed::<ByteArrayType>()
                .write_batch(&values.bytes, levels, None)
        }
        Kind::Boolean => column.typed::<BoolType>().write_batch(
            &Vec::from_iter(numbers.map(|bit| *bit != 0)),
            levels,
            None,
        ),
        Kind::Date => column.typed::<Int32Type>().write_batch(
            &Vec::from_iter(numbers.map(|days| *days as i32)),
            levels,
            None,
        ),
        Kind::Float => {
            let floats = Vec::from_iter(numbers.map(|bits| f64::from_bits(bits.cast_unsigned())));
            column.typed::<DoubleType>().write_batch(&floats, levels, None)
        }
        Kind::Integer | Kind::Unsigned | Kind::LocalTime | Kind::Timestamp => column
            .typed::<Int64Type>()
            .write_batch(&values.numbers, levels, None),
    }?;
    column.close()
}
