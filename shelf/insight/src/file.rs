//! The format of a file of facts. Start with [`Builder`].
//!
//! A file is [`MAGIC`] and then, in postcard, a list of named blocks. Each block is compressed by itself, so a reader
//! unpacks only what it needs. The block `words` is the file's dictionary. `TABLE` says how many rows each visit has in
//! a table, and `TABLE.COLUMN` is a column. Both are lists of whole numbers.

use std::cell::RefCell;
use std::collections::{BTreeMap, HashMap};

use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::InsightError;
use crate::tables::{Cell, FIRST_WORDS, Kind, Table};

/// The first bytes of a file. The last one is the version of the format.
const MAGIC: &[u8] = b"RBFACTS\x01";
/// zstd's level: a file is written several times, as it is merged.
const LEVEL: i32 = 3;
/// Longest block that gets its memory on the word of its header. That saves a copy.
const AT_ONCE_BYTES_MAX: u64 = 64 << 20;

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

    /// Adds a row. One of [`Table::Visits`] begins a visit, to which the following rows belong. Columns beyond
    /// the cells are empty.
    pub(crate) fn row(&mut self, table: Table, cells: &[Cell<'_>]) {
        assert!(cells.len() <= table.columns().len(), "a row of {table:?}");
        if table == Table::Visits {
            self.counts.iter_mut().for_each(|counts| counts.push(0));
        }
        if let Some(count) = self.counts[table as usize].last_mut() {
            *count += 1;
        }
        for at in 0..table.columns().len() {
            let number = match cells.get(at).copied().unwrap_or(Cell::Number(0)) {
                Cell::Text(word) => self.code(word),
                Cell::Number(number) => number,
            };
            self.columns[table as usize][at].push(number);
        }
    }

    /// Adds these visits of another file. A rep who is among the keys of `names` gets that name.
    pub(crate) fn copy(
        &mut self,
        from: &Reader<'_>,
        visits: &[usize],
        names: &BTreeMap<String, String>,
    ) -> Result<(), InsightError> {
        let mut codes = vec![None; from.words().len()];
        for table in Table::ALL {
            let counts = visits.iter().map(|visit| from.rows(table, *visit).len() as u64);
            self.counts[table as usize].extend(counts);
            for (at, (name, kind)) in table.columns().iter().enumerate() {
                let (column, is_rep) = (from.column(table, name)?, *name == "rep");
                for row in visits.iter().flat_map(|visit| from.rows(table, *visit)) {
                    let mut number = column[row];
                    if is_rep && let Some(name) = names.get(from.word(number)) {
                        number = self.code(name);
                    } else if *kind == Kind::Text {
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
        let mut blocks = vec![("words".to_owned(), encode_block(&self.words)?)];
        for table in Table::ALL {
            blocks.push((
                table.name().to_owned(),
                encode_block(&self.counts[table as usize])?,
            ));
            for ((name, _), column) in table.columns().iter().zip(&self.columns[table as usize]) {
                blocks.push((format!("{}.{name}", table.name()), encode_block(column)?));
            }
        }
        let mut bytes = MAGIC.to_vec();
        postcard::to_extend(&blocks, &mut bytes).map_err(InsightError::unwritable)?;
        Ok(File {
            visits: self.visits(),
            bytes,
        })
    }
}

pub(crate) fn encode_block(value: &impl Serialize) -> Result<Vec<u8>, InsightError> {
    let bytes = postcard::to_vec(value).map_err(InsightError::unwritable)?;
    zstd::bulk::compress(&bytes, LEVEL).map_err(InsightError::unwritable)
}

thread_local! {
    /// Making one takes longer than decompressing a small block.
    static ZSTD: RefCell<zstd::bulk::Decompressor<'static>> = RefCell::default();
}

fn decompress(block: Option<&&[u8]>) -> Result<Vec<u8>, InsightError> {
    let block = block.ok_or_else(|| InsightError::unreadable("a block is missing"))?;
    match zstd::zstd_safe::get_frame_content_size(block) {
        Ok(Some(bytes @ ..=AT_ONCE_BYTES_MAX)) => {
            ZSTD.with_borrow_mut(|zstd| zstd.decompress(block, bytes as usize))
        }
        _ => zstd::decode_all(*block),
    }
    .map_err(InsightError::unreadable)
}

pub(crate) fn decode_block<T: DeserializeOwned>(block: Option<&&[u8]>) -> Result<T, InsightError> {
    postcard::from_bytes(&decompress(block)?).map_err(InsightError::unreadable)
}

/// A column as postcard wrote it: seven bits a byte, the lowest first. The last byte of a number has its top bit clear.
pub(crate) struct Column {
    pub bytes: Vec<u8>,
    pub rows: usize,
}

impl Column {
    /// Converts the number of each row. Views spend much of their time here.
    #[inline]
    pub fn map<T: Clone + Default>(&self, mut convert: impl FnMut(usize, u64) -> T) -> Vec<T> {
        let mut bytes = self.bytes.iter().copied().map(u64::from);
        let mut all = vec![T::default(); self.rows];
        for (row, cell) in all.iter_mut().enumerate() {
            let mut number = bytes.next().unwrap_or(0);
            if number >= 0x80 {
                let (mut byte, mut shift) = (bytes.next().unwrap_or(0), 7u32);
                number = number & 0x7f | (byte & 0x7f) << 7;
                while byte >= 0x80 {
                    (byte, shift) = (bytes.next().unwrap_or(0), shift.wrapping_add(7));
                    number |= (byte & 0x7f).wrapping_shl(shift);
                }
            }
            *cell = convert(row, number);
        }
        all
    }
}

/// How many numbers end in these bytes. Counting in a byte lets the processor take many at once.
fn count_numbers(bytes: &[u8]) -> usize {
    let count = |chunk: &[u8]| {
        chunk
            .iter()
            .fold(0u8, |sum, byte| sum.wrapping_add(u8::from(*byte < 0x80)))
    };
    bytes.chunks(128).map(count).map(usize::from).sum()
}

pub(crate) fn damaged(column: &str) -> InsightError {
    InsightError::unreadable(format!("its column {column} is damaged"))
}

/// An open file.
pub(crate) struct Reader<'a> {
    blocks: HashMap<&'a str, &'a [u8]>,
    /// All words in a row, and where each one is.
    text: String,
    words: Vec<std::ops::Range<usize>>,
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
            let counts: Vec<u32> = match (table, blocks.get(table.name())) {
                // Earlier builds did not write this table.
                (Table::Answers, None) => vec![0; starts[Table::Visits as usize].len() - 1],
                (_, block) => decode_block(block)?,
            };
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
        let bytes = decompress(blocks.get("words"))?;
        let words: Vec<&str> = postcard::from_bytes(&bytes).map_err(InsightError::unreadable)?;
        let mut text = String::with_capacity(bytes.len());
        let place = |word: &str| {
            text.push_str(word);
            text.len() - word.len()..text.len()
        };
        let words = words.into_iter().map(place).collect();
        Ok(Reader {
            blocks,
            text,
            words,
            starts,
        })
    }

    pub fn word(&self, code: u64) -> &str {
        &self.text[self.words[code as usize].clone()]
    }

    pub fn words(&self) -> impl ExactSizeIterator<Item = &str> {
        self.words.iter().map(|place| &self.text[place.clone()])
    }

    /// Where a visit's rows are in a table's columns.
    pub fn rows(&self, table: Table, visit: usize) -> std::ops::Range<usize> {
        let starts = &self.starts[table as usize];
        starts[visit]..starts[visit + 1]
    }

    /// Decompresses a column. One that the file lacks is empty in each row.
    pub fn encoded(&self, table: Table, name: &str) -> Result<Column, InsightError> {
        let rows = self.starts[table as usize].last().copied().unwrap_or(0);
        let mut bytes = match self.blocks.get(format!("{}.{name}", table.name()).as_str()) {
            None => {
                return Ok(Column {
                    bytes: vec![0; rows],
                    rows,
                });
            }
            block => decompress(block)?,
        };
        let (_, numbers) = postcard::take_from_bytes::<usize>(&bytes).map_err(InsightError::unreadable)?;
        if count_numbers(numbers) != rows {
            return Err(damaged(name));
        }
        bytes.drain(..bytes.len() - numbers.len());
        Ok(Column { bytes, rows })
    }

    /// The numbers of a column.
    pub fn column(&self, table: Table, name: &str) -> Result<Vec<u64>, InsightError> {
        let column = self.encoded(table, name)?.map(|_, number| number);
        let is_text = table.columns().contains(&(name, Kind::Text));
        if is_text && column.iter().any(|code| *code >= self.words.len() as u64) {
            return Err(damaged(name));
        }
        Ok(column)
    }
}
