//! Reads workbooks of Excel 2007 and later.

use std::io::{BufReader, Cursor};

use calamine::{Reader, Xlsx};
use quick_xml::events::Event;
use rebound_memory::{Checked, reserve};

use super::{Archive, Grid, Result, text, visible};

pub fn read(bytes: &[u8], archive: &mut Archive<'_>) -> Result<Vec<Grid>> {
    reserve_styles(archive)?;
    let mut workbook = Xlsx::new(Checked(Cursor::new(bytes)))?;
    let names: Vec<_> = visible(workbook.sheets_metadata()).collect();
    let mut grids = Vec::new();
    for (_, name) in names {
        let mut grid = Grid::new(&name);
        let mut reader = workbook.worksheet_cells_reader(&name)?;
        while let Some((cell, style)) = reader.next_cell_with_style_id()? {
            let style = reader.styles().get(style);
            let format = style.and_then(|style| style.number_format.as_ref());
            let format = format.map_or("", |format| &format.format_code);
            let text = text(cell.get_value().clone().into(), format);
            let font = style.and_then(|style| style.font.as_ref());
            if !text.is_empty() && font.is_some_and(|font| font.strikethrough) {
                grid.struck.get_or_insert(u64::from(cell.get_position().0) + 1);
            }
            grid.set(cell.get_position(), text);
        }
        drop(reader);
        for range in workbook.merge_cells_by_sheet_name(&name)? {
            grid.merge(range);
        }
        grids.push(grid);
    }
    if let Some(first) = grids.first_mut() {
        first.has_hidden_rows = has_hidden_rows(archive)?;
    }
    Ok(grids)
}

/// calamine copies a number format and a font's name into each style, and passes no checkpoint meanwhile.
fn reserve_styles(archive: &mut Archive<'_>) -> Result<()> {
    for at in 0..archive.len() {
        let entry = archive.by_index(at)?;
        if !entry.name_raw().to_ascii_lowercase().ends_with(b"styles.xml") {
            continue;
        }
        let mut xml = quick_xml::Reader::from_reader(BufReader::new(entry));
        xml.config_mut().check_end_names = false;
        let (mut buffer, mut styles, mut longest) = (Vec::new(), 0_usize, 0_usize);
        loop {
            match xml.read_event_into(&mut buffer) {
                Ok(Event::Start(tag) | Event::Empty(tag)) if tag.local_name().as_ref() == "xf" => styles += 1,
                // calamine says whether an error matters.
                Ok(Event::Eof) | Err(_) => break,
                Ok(_) => {}
            }
            longest = longest.max(buffer.len());
            reserve(2 * styles * longest);
            buffer.clear();
        }
    }
    Ok(())
}

/// True if any sheet hides a row, which calamine does not tell.
fn has_hidden_rows(archive: &mut Archive<'_>) -> Result<bool> {
    for at in 0..archive.len() {
        let entry = archive.by_index(at)?;
        if !entry.name_raw().starts_with(b"xl/worksheets/sheet") {
            continue;
        }
        let mut xml = quick_xml::Reader::from_reader(BufReader::new(entry));
        let mut buffer = Vec::new();
        loop {
            match xml.read_event_into(&mut buffer)? {
                Event::Start(tag) if tag.local_name().as_ref() == "row" => {
                    let hidden = tag.try_get_attribute("hidden")?;
                    if hidden.and_then(|hidden| hidden.as_bool()) == Some(true) {
                        return Ok(true);
                    }
                }
                Event::Eof => break,
                _ => {}
            }
            buffer.clear();
        }
    }
    Ok(false)
}
