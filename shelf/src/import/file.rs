//! Turns the bytes of a file into tables, whatever program has saved it. Start with [`sheets`].

use encoding_rs::Encoding;
use rebound_memory::checkpoint;
use rebound_text::error::FileError;
use rebound_text::{Row, Table};

use super::workbook::{self, Rows};
use super::{File, Notes, encoding, noise};

/// A file, or one sheet of a workbook.
pub struct Sheet {
    /// The file's name, with the name of the sheet if the workbook has several.
    pub name: String,
    /// The file's name alone.
    pub file: String,
    /// The sheet's name alone; empty for a text file.
    pub tab: String,
    content: Content,
    pub notes: Notes,
}

enum Content {
    Text(String),
    Cells(Rows),
}

impl Sheet {
    /// Finds the table whose header `is_header` accepts.
    pub fn table<'a>(&'a self, is_header: impl Fn(&Row<'a>) -> bool) -> Option<Table<'a>> {
        match &self.content {
            Content::Text(text) => Table::find(&self.name, text, is_header)
                .map(|table| table.with_short_rows().with_free_rows(noise::is_footer)),
            Content::Cells(rows) => Table::in_rows(&self.name, rows, is_header),
        }
    }

    /// The text; `None` for sheets of workbooks.
    pub fn text(&self) -> Option<&str> {
        match &self.content {
            Content::Text(text) => Some(text),
            Content::Cells(_) => None,
        }
    }

    /// Each row with its line; empty for a text file.
    pub fn cells(&self) -> &[(u64, Vec<String>)] {
        match &self.content {
            Content::Text(_) => &[],
            Content::Cells(rows) => rows,
        }
    }

    /// The sheet's name if the workbook has several, and else the [`Sheet::stem`].
    pub fn short_name(&self) -> &str {
        if self.name == self.file {
            self.stem()
        } else {
            &self.tab
        }
    }

    /// The file's name without its folder and its ending.
    pub fn stem(&self) -> &str {
        let name = self.file.rsplit(['/', '\\']).next().unwrap_or_default();
        name.rsplit_once('.').map_or(name, |(stem, _)| stem)
    }
}

/// Reads all visible sheets of a file. A text file has one. `encoding` is for text that is not Unicode.
///
/// # Errors
///
/// If the file is neither text nor a workbook that can be read.
pub fn sheets(file: &File, encoding: Option<&'static Encoding>) -> Result<Vec<Sheet>, FileError> {
    let Some(grids) = workbook::read(&file.bytes) else {
        let (text, notes) = encoding::decode(file, encoding)?;
        return Ok(vec![Sheet {
            name: file.name.clone(),
            file: file.name.clone(),
            tab: String::new(),
            content: Content::Text(text),
            notes,
        }]);
    };
    let grids = grids.map_err(|error| {
        let problem = format!("is not a workbook that can be read ({error})");
        FileError::whole(&file.name, problem, "save it as XLSX or CSV, without a password")
    })?;
    let is_alone = grids.len() == 1;
    let sheets = grids.into_iter().inspect(|_| checkpoint()).map(|grid| Sheet {
        name: if is_alone {
            file.name.clone()
        } else {
            format!("{}[{}]", file.name, grid.name)
        },
        file: file.name.clone(),
        notes: grid.notes(),
        tab: grid.name,
        content: Content::Cells(grid.rows),
    });
    Ok(sheets.collect())
}
