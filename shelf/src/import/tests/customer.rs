//! A customer with a few products and stores, whose further files the tests import.

use rust_xlsxwriter::{Format, Workbook};

use super::*;
use crate::catalogue::export;

pub const PRODUCTS: &str = "sku,gtin,name,brand,category\n\
    11,4006381333931,Kefir,Alm,Dairy\n\
    12,012345678905,Quark,Alm,Dairy\n\
    13,,Muesli,Korn,Cereals\n";
pub const STORES: &str = "store,name,chain,channel,region,cluster\n\
    007,Harbour,Acme,supermarket,North,Large\n\
    008,Station,Acme,kiosk,South,Small\n\
    009,Castle,Dorn,supermarket,North,Large\n";

pub fn customer() -> Catalogue {
    import(&[PRODUCTS, STORES]).0
}

/// What an import into the customer's catalogue did.
pub struct Imported {
    pub catalogue: Catalogue,
    /// All warnings, and all remarks, each in a line.
    pub warnings: String,
    pub remarks: String,
}

impl Imported {
    /// The rows of an exported list, without their empty cells, between bars.
    pub fn list(&self, name: &str) -> String {
        let files = export::files(&self.catalogue);
        let file = files
            .iter()
            .find(|file| file.name == format!("{name}.csv"))
            .unwrap();
        let mut reader = csv::Reader::from_reader(file.bytes.as_slice());
        let rows = reader.records().map(|row| {
            let row = row.unwrap();
            Vec::from_iter(row.iter().filter(|cell| !cell.is_empty())).join(" ")
        });
        rows.collect::<Vec<_>>().join(" | ")
    }
}

/// Imports files into a catalogue. The error has all errors and bad rows, each in a line.
pub fn try_import(old: &Catalogue, files: &[File], options: Options) -> Result<Imported, String> {
    let lines = |errors: &[FileError]| {
        errors
            .iter()
            .map(|error| format!("{error}\n"))
            .collect::<String>()
    };
    let import = read_into(old, files, options).map_err(|errors| lines(&errors))?;
    if import.bad_rows.count > 0 {
        return Err(lines(&import.bad_rows.errors));
    }
    let remarks: Vec<String> = import
        .tables
        .iter()
        .flat_map(|table| table.remarks.clone())
        .collect();
    let (catalogue, warnings) = old.with(import);
    Ok(Imported {
        catalogue,
        warnings: Vec::from_iter(warnings.iter().map(Warning::to_string)).join("\n"),
        remarks: remarks.join("\n"),
    })
}

#[track_caller]
pub fn add_with(bytes: impl Into<Vec<u8>>, options: Options) -> Imported {
    try_import(&customer(), &[file("a", bytes)], options).unwrap()
}

#[track_caller]
pub fn add(bytes: impl Into<Vec<u8>>) -> Imported {
    add_with(bytes, Options::default())
}

#[track_caller]
pub fn refusal(bytes: impl Into<Vec<u8>>) -> String {
    let result = try_import(&customer(), &[file("a", bytes)], Options::default());
    result.err().expect("the file is refused")
}

/// A workbook of named sheets, each written as lines with commas. `0.4@0%` is a number with a format, and `^` is merged
/// with the cell above it.
pub fn xlsx(sheets: &[(&str, &str)]) -> Vec<u8> {
    let mut workbook = Workbook::new();
    for (name, text) in sheets {
        let sheet = workbook.add_worksheet().set_name(*name).unwrap();
        let rows: Vec<Vec<&str>> = text.lines().map(|line| line.split(',').collect()).collect();
        for (row, cells) in (0..).zip(&rows) {
            for (column, cell) in (0..).zip(cells).filter(|(_, cell)| !["", "^"].contains(cell)) {
                let below = rows[row as usize + 1..].iter();
                let merged = below
                    .take_while(|cells| cells.get(usize::from(column)) == Some(&"^"))
                    .count();
                if merged > 0 {
                    sheet
                        .merge_range(row, column, row + merged as u32, column, "", &Format::new())
                        .unwrap();
                }
                match cell.split_once('@') {
                    Some((number, format)) => {
                        let format = Format::new().set_num_format(format);
                        sheet.write_number_with_format(row, column, number.parse::<f64>().unwrap(), &format)
                    }
                    None => sheet.write_string(row, column, *cell),
                }
                .unwrap();
            }
        }
    }
    workbook.save_to_buffer().unwrap()
}
