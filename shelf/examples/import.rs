//! Prints what customers' files say, as JSON, and how the files were understood:
//! `cargo run --release -p rebound-shelf --example import products.csv stores.xlsx`.

use std::process::ExitCode;
use std::time::Instant;

use rebound_shelf::catalogue::Catalogue;
use rebound_shelf::import::{self, File, Options};
use rebound_shelf::pack::{pack, unpack};

fn main() -> ExitCode {
    let mut files = Vec::new();
    for name in std::env::args().skip(1) {
        match std::fs::read(&name) {
            Ok(bytes) => files.push(File { name, bytes }),
            Err(error) => {
                eprintln!("{name}: {error}");
                return ExitCode::FAILURE;
            }
        }
    }
    let start = Instant::now();
    let import = match import::read_into(&Catalogue::default(), &files, Options::default()) {
        Ok(import) => import,
        Err(errors) => {
            errors.iter().for_each(|error| eprintln!("{error}"));
            return ExitCode::FAILURE;
        }
    };
    import
        .bad_rows
        .errors
        .iter()
        .for_each(|error| eprintln!("skipped: {error}"));
    for table in &import.tables {
        eprintln!(
            "{}: {} rows of {}",
            table.table,
            table.rows,
            table.kind.map_or("notes", |kind| kind.name())
        );
        for column in &table.columns {
            eprintln!(
                "  {} -> {}",
                column.column,
                column.field.map_or("ignored", |field| field.name())
            );
        }
        table.remarks.iter().for_each(|remark| eprintln!("  {remark}"));
    }
    let (catalogue, warnings) = Catalogue::default().with(import);
    let read = start.elapsed();
    warnings.iter().for_each(|warning| eprintln!("{warning}"));
    let start = Instant::now();
    let packed = pack(&catalogue);
    let packing = start.elapsed();
    let start = Instant::now();
    if unpack(&packed).ok().as_ref() != Some(&catalogue) {
        eprintln!("the catalogue is not the same after packing");
        return ExitCode::FAILURE;
    }
    let unpacking = start.elapsed();
    eprintln!(
        "read in {read:.1?}; packed into {} bytes in {packing:.1?}, unpacked in {unpacking:.1?}",
        packed.len()
    );
    match serde_json::to_string_pretty(&catalogue) {
        Ok(json) => println!("{json}"),
        Err(error) => eprintln!("{error}"),
    }
    ExitCode::SUCCESS
}
