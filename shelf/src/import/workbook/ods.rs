//! Reads workbooks of LibreOffice. calamine tells neither their merged cells nor their percentages, so this module
//! reads the XML itself.

use std::collections::BTreeSet;
use std::io::BufReader;

use calamine::Dimensions;
use quick_xml::XmlVersion;
use quick_xml::escape::resolve_xml_entity;
use quick_xml::events::{BytesStart, Event};

use super::{Archive, Grid, Result, format};

/// The file in the archive that has the cells.
pub const CONTENT: &str = "content.xml";

pub fn read(archive: &mut Archive<'_>) -> Result<Vec<Grid>> {
    let mut xml = quick_xml::Reader::from_reader(BufReader::new(archive.by_name(CONTENT)?));
    xml.config_mut().expand_empty_elements = true;
    let (mut parser, mut buffer, mut skipped) = (Parser::default(), Vec::new(), Vec::new());
    loop {
        match xml.read_event_into(&mut buffer)? {
            // Comments and drawings have text too, which is not the cell's.
            Event::Start(tag) if tag.name().0 == "office:annotation" || tag.name().0.starts_with("draw:") => {
                xml.read_to_end_into(tag.name(), &mut skipped)?;
            }
            Event::Start(tag) => parser.start(&tag)?,
            Event::End(tag) => parser.end(tag.name().0),
            Event::Text(text) => parser.cell.shown.push_str(&text.xml10_content()),
            Event::GeneralRef(entity) => {
                let shown = &mut parser.cell.shown;
                shown.extend(entity.resolve_char_ref()?);
                shown.extend(resolve_xml_entity(&entity));
            }
            Event::Eof => return Ok(parser.grids),
            _ => {}
        }
        buffer.clear();
    }
}

#[derive(Default)]
struct Parser {
    grids: Vec<Grid>,
    /// The name of the style that is being read, and those of the styles that hide a sheet.
    style: String,
    hiding: BTreeSet<String>,
    grid: Grid,
    is_hidden: bool,
    merged: Vec<Dimensions>,
    /// The present row and column, from 0.
    row: u32,
    column: u32,
    /// How many equal rows the present one stands for.
    rows: u32,
    cell: Cell,
}

#[derive(Default)]
struct Cell {
    /// How many equal cells this one stands for.
    columns: u32,
    kind: String,
    value: String,
    currency: String,
    shown: String,
}

impl Parser {
    fn start(&mut self, tag: &BytesStart<'_>) -> Result<()> {
        let get = |name: &str| -> Result<String> {
            let value = tag.try_get_attribute(name)?;
            let value = value.map(|value| value.normalized_value(XmlVersion::Implicit1_0));
            Ok(value.transpose()?.unwrap_or_default().into_owned())
        };
        let count = |name| get(name).map(|count| count.parse().unwrap_or(1_u32).max(1));
        match tag.name().0 {
            "style:style" => self.style = get("style:name")?,
            "style:table-properties" if get("table:display")? == "false" => {
                self.hiding.insert(self.style.clone());
            }
            "table:table" => {
                (self.grid, self.row) = (Grid::new(&get("table:name")?), 0);
                self.is_hidden = self.hiding.contains(&get("table:style-name")?);
            }
            "table:table-row" => {
                (self.rows, self.column) = (count("table:number-rows-repeated")?, 0);
                self.grid.has_hidden_rows |= matches!(&*get("table:visibility")?, "collapse" | "filter");
            }
            "table:table-cell" | "table:covered-table-cell" => {
                let start = (self.row, self.column);
                let end = (
                    self.row.saturating_add(count("table:number-rows-spanned")? - 1),
                    self.column
                        .saturating_add(count("table:number-columns-spanned")? - 1),
                );
                self.merged
                    .extend((start != end).then_some(Dimensions { start, end }));
                self.cell = Cell {
                    columns: count("table:number-columns-repeated")?,
                    kind: get("office:value-type")?,
                    value: get("office:value")? + &get("office:date-value")? + &get("office:boolean-value")?,
                    currency: get("office:currency")?,
                    shown: String::new(),
                };
            }
            "text:s" | "text:tab" => self.cell.shown.push(' '),
            "text:p" | "text:line-break" => self.cell.shown.push('\n'),
            _ => {}
        }
        Ok(())
    }

    fn end(&mut self, name: &str) {
        match name {
            "table:table-cell" | "table:covered-table-cell" => {
                let (text, right) = (self.cell.text(), self.column.saturating_add(self.cell.columns));
                if !text.is_empty() {
                    for row in self.row..self.row.saturating_add(self.rows) {
                        (self.column..right).for_each(|column| self.grid.set((row, column), text.clone()));
                    }
                }
                self.column = right;
            }
            "table:table-row" => self.row = self.row.saturating_add(self.rows),
            "table:table" => {
                let mut grid = std::mem::take(&mut self.grid);
                self.merged.drain(..).for_each(|range| grid.merge(range));
                self.grids.extend((!self.is_hidden).then_some(grid));
            }
            _ => {}
        }
    }
}

impl Cell {
    /// The shown text is rounded and depends on the locale. So a number counts by its value, unless its format adds
    /// leading zeros or letters.
    fn text(&self) -> String {
        let shown = self.shown.trim();
        let is_code = shown.starts_with('0') && !shown.contains(['.', ',']);
        let has_letters = shown.contains(|c: char| c.is_alphabetic() || c == '%') && !shown.contains("E+");
        match (self.kind.as_str(), self.value.parse::<f64>()) {
            ("date" | "boolean", _) => self.value.split('T').next().unwrap_or_default().to_owned(),
            ("percentage", Ok(number)) => format::number(number, "0%"),
            ("currency", Ok(number)) => format!("{} {}", format::plain(number), self.currency),
            ("float", Ok(number)) if !(has_letters || is_code && number.fract() == 0.0) => {
                format::number(number, "")
            }
            _ => shown.to_owned(),
        }
    }
}
