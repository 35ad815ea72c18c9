//! The format of a file of facts. Start with [`Builder`].
//!
//! A file is [`MAGIC`] and then, in postcard, a list of named blocks. Each block is compressed by itself, so a reader
//! unpacks only what it needs. The block `words` is the file's dictionary. `TABLE` says how many rows each visit has in
//! a table, and `TABLE.COLUMN` is a column. Both are lists of whole numbers.

use std::collections::HashMap;

use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::InsightError;
use crate::tables::{Cell, FIRST_WORDS, Kind, Table};

/// The first bytes of a file. The last one is the version of the format.
const MAGIC: &[u8] = b"RBFACTS\x01";
/// zstd's level: a file is written several times, as it is merged.
const LEVEL: i32 = 3;

/// A finished file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct File {
    /// How many visits it has.
    pub visits: usize,
    /// Its content.
    pub bytes: Vec<u8>,
}

/// Collects visits of one day for a file.
pub struct Builder {
    words: Vec<String>,
    codes: HashMap<String, u64>,
    /// By table and column.
    columns: [Vec<Vec<u64>>; Table::ALL.len()],
    /// By table and visit, how many rows there are.
    counts: [Vec<u64>; Table::ALL.len()],
}

impl Default for Builder {
    fn default() -> Builder {
        let words = FIRST_WORDS.map(str::to_owned).to_vec();
        Builder {
            codes: words.iter().cloned().zip(0..).collect(),
            words,
            columns: Table::ALL.map(|table| vec![Vec::new(); table.columns().len()]),
            counts: Default::default(),
        }
    }
}

impl Builder {
    /// How many visits were added.
    pub fn visits(&self) -> usize {
        self.counts[Table::Visits as usize].len()
    }

    fn code(&mut self, word: &str) -> u64 {
        if let Some(code) = self.codes.get(word) {
            return *code;
        }
        let code = self.words.len() as u64;
        self.words.push(word.to_owned());
        self.codes.insert(word.to_owned(), code);
        code
    }

    /// Adds a row. One of [`Table::Visits`] begins a visit, to which the following rows belong.
    pub(crate) fn row(&mut self, table: Table, cells: &[Cell<'_>]) {
        assert_eq!(cells.len(), table.columns().len(), "a row of {table:?}");
        if table == Table::Visits {
            self.counts.iter_mut().for_each(|counts| counts.push(0));
        }
        if let Some(count) = self.counts[table as usize].last_mut() {
            *count += 1;
        }
        for (at, cell) in cells.iter().enumerate() {
            let number = match *cell {
                Cell::Text(word) => self.code(word),
                Cell::Number(number) => number,
            };
            self.columns[table as usize][at].push(number);
        }
    }

    /// Adds these visits of another file.
    pub(crate) fn copy(&mut self, from: &Reader<'_>, visits: &[usize]) -> Result<(), InsightError> {
        let mut codes = vec![None; from.words.len()];
        for table in Table::ALL {
            let counts = visits.iter().map(|visit| from.rows(table, *visit).len() as u64);
            self.counts[table as usize].extend(counts);
            for (at, (name, kind)) in table.columns().iter().enumerate() {
                let column = from.column(table, name)?;
                for row in visits.iter().flat_map(|visit| from.rows(table, *visit)) {
                    let mut number = column[row];
                    if *kind == Kind::Text {
                        number = *codes[number as usize].get_or_insert_with(|| self.code(from.word(number)));
                    }
                    self.columns[table as usize][at].push(number);
                }
            }
        }
        Ok(())
    }

    /// Makes the file.
    pub fn finish(self) -> Result<File, InsightError> {
        let mut blocks = vec![("words".to_owned(), pack(&self.words)?)];
        for table in Table::ALL {
            blocks.push((table.name().to_owned(), pack(&self.counts[table as usize])?));
            for ((name, _), column) in table.columns().iter().zip(&self.columns[table as usize]) {
                blocks.push((format!("{}.{name}", table.name()), pack(column)?));
            }
        }
        Ok(File {
            visits: self.visits(),
            bytes: postcard::to_extend(&blocks, MAGIC.to_vec()).map_err(InsightError::unwritable)?,
        })
    }
}

fn pack(value: &impl Serialize) -> Result<Vec<u8>, InsightError> {
    let bytes = postcard::to_allocvec(value).map_err(InsightError::unwritable)?;
    zstd::bulk::compress(&bytes, LEVEL).map_err(InsightError::unwritable)
}

fn decompress(block: Option<&&[u8]>) -> Result<Vec<u8>, InsightError> {
    let block = block.ok_or_else(|| InsightError::unreadable("a block is missing"))?;
    zstd::decode_all(*block).map_err(InsightError::unreadable)
}

fn unpack<T: DeserializeOwned>(block: Option<&&[u8]>) -> Result<T, InsightError> {
    postcard::from_bytes(&decompress(block)?).map_err(InsightError::unreadable)
}

/// Like [`unpack`] for a list of numbers, where views spend much of their time. In most columns each takes one byte.
fn unpack_numbers(block: Option<&&[u8]>) -> Result<Vec<u64>, InsightError> {
    let bytes = decompress(block)?;
    let (length, rest) = postcard::take_from_bytes::<usize>(&bytes).map_err(InsightError::unreadable)?;
    if rest.len() == length {
        return Ok(rest.iter().copied().map(u64::from).collect());
    }
    // Seven bits a byte, the lowest first. The last byte of a number has its top bit clear.
    let (mut numbers, mut number, mut shift) = (Vec::with_capacity(length.min(rest.len())), 0, 0u32);
    for byte in rest {
        number |= u64::from(byte & 0x7f).wrapping_shl(shift);
        shift = shift.wrapping_add(7);
        if *byte < 0x80 {
            numbers.push(number);
            (number, shift) = (0, 0);
        }
    }
    Ok(numbers)
}

/// An open file.
pub(crate) struct Reader<'a> {
    blocks: HashMap<&'a str, &'a [u8]>,
    pub words: Vec<String>,
    /// By table, the first row of each visit, and then the number of rows.
    starts: Vec<Vec<usize>>,
}

impl<'a> Reader<'a> {
    pub fn open(bytes: &'a [u8]) -> Result<Reader<'a>, InsightError> {
        let bytes = bytes.strip_prefix(MAGIC);
        let bytes = bytes.ok_or_else(|| InsightError::unreadable("this version does not know its format"))?;
        let blocks: Vec<(&str, &[u8])> = postcard::from_bytes(bytes).map_err(InsightError::unreadable)?;
        let blocks: HashMap<_, _> = blocks.into_iter().collect();
        let mut starts: Vec<Vec<usize>> = Vec::new();
        for table in Table::ALL {
            let counts: Vec<u32> = unpack(blocks.get(table.name()))?;
            let ends = counts.iter().scan(0, |end, count| {
                *end += *count as usize;
                Some(*end)
            });
            starts.push(std::iter::once(0).chain(ends).collect());
        }
        let visits = &starts[Table::Visits as usize];
        if starts.iter().any(|table| table.len() != visits.len())
            || !visits.iter().copied().eq(0..visits.len())
        {
            return Err(InsightError::unreadable("its tables have different visits"));
        }
        let words = unpack(blocks.get("words"))?;
        Ok(Reader {
            blocks,
            words,
            starts,
        })
    }

    pub fn word(&self, code: u64) -> &str {
        &self.words[code as usize]
    }

    /// Where a visit's rows are in a table's columns.
    pub fn rows(&self, table: Table, visit: usize) -> std::ops::Range<usize> {
        let starts = &self.starts[table as usize];
        starts[visit]..starts[visit + 1]
    }

    /// Unpacks a column. One that the file lacks is empty in each row.
    pub fn column(&self, table: Table, name: &str) -> Result<Vec<u64>, InsightError> {
        let rows = self.starts[table as usize].last().copied().unwrap_or(0);
        let column: Vec<u64> = match self.blocks.get(format!("{}.{name}", table.name()).as_str()) {
            None => return Ok(vec![0; rows]),
            block => unpack_numbers(block)?,
        };
        let is_text = table.columns().contains(&(name, Kind::Text));
        if column.len() != rows || (is_text && column.iter().any(|code| *code >= self.words.len() as u64)) {
            return Err(InsightError::unreadable(format!("its column {name} is damaged")));
        }
        Ok(column)
    }
}
