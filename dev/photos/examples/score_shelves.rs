//! `rebound photos score-shelves --results` without the rest of `rebound`, which takes long to build after a change to
//! the reports. It takes the same options, but knows only the pictures in `--pictures` that are named `SKU.*`.
//!
//! `cargo run --release -p rebound-photos --example score_shelves -- DIR --results FILE`

use std::collections::BTreeMap;

use clap::Parser;
use rebound_photos::shelves::{self, Set, ShelvesArgs, results, sheet};
use rebound_shelf::catalogue::Catalogue;

#[derive(Parser)]
struct Cli {
    #[command(flatten)]
    args: ShelvesArgs,
}

fn main() -> Result<(), Box<dyn std::error::Error>> {
    let args = Cli::parse().args;
    let set = Set::open(&args.folder, args.truth.as_deref())?;
    let results = results::read(&args.results.ok_or("give --results")?, &set)?;
    let mut pictures = BTreeMap::new();
    for folder in &args.pictures {
        for entry in std::fs::read_dir(folder)? {
            let path = entry?.path();
            pictures.insert(
                path.file_stem()
                    .unwrap_or_default()
                    .to_string_lossy()
                    .into_owned(),
                path,
            );
        }
    }
    let (mut catalogue, _) = Catalogue::default().with(shelves::import(&args.catalogue)?);
    for product in &mut catalogue.products {
        // Reports ask only whether a product has a picture, so its path serves in place of its digest.
        product
            .pictures
            .extend(pictures.get(&product.sku).map(|path| path.display().to_string()));
    }
    let score = set.score(catalogue, &results, args.seed)?;
    for (what, count, of) in score.rows() {
        println!(
            "{what:42} {count:5} of {of:5} {:6.1} %",
            100.0 * count as f64 / of as f64
        );
    }
    println!(
        "{} photos, {} failed, {} without result",
        score.photos, score.failed, score.without_result
    );
    if let Some(path) = &args.sheet {
        sheet::write(path, &set, &score.mistakes, args.worst.into(), &pictures)?;
    }
    Ok(())
}
