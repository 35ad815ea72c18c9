//! Computes reports from results that `rebound photos score-shelves --save` has kept:
//! `cargo run --release -p rebound-shelf --example reports products.csv results.jsonl`.
//!
//! Each line of the input is a visit: a JSON list of photos' names. Each line of the output has its report, and the
//! seconds that this took. All products count as having a picture.

use std::collections::BTreeMap;
use std::error::Error;
use std::time::Instant;

use rebound_shelf::catalogue::Catalogue;
use rebound_shelf::import::{self, File};
use rebound_shelf::read::Index;
use rebound_shelf::report::{Basis, Language, Report};
use rebound_shelf::seen::Recognised;
use rebound_shelf::visit::{Outcome, Photo, Visit};
use serde_json::{Value, json};

fn main() -> Result<(), Box<dyn Error>> {
    let args = Vec::from_iter(std::env::args().skip(1));
    let [name, saved] =
        <[String; 2]>::try_from(args).map_err(|_| "name a catalogue and a file of results")?;
    let bytes = std::fs::read(&name)?;
    let import = import::read(&[File { name, bytes }]).map_err(|errors| errors[0].to_string())?;
    let (mut catalogue, _) = Catalogue::default().with(import);
    for product in &mut catalogue.products {
        product.pictures.push(product.sku.clone());
    }
    let (index, mut results) = (Index::new(catalogue), BTreeMap::new());
    for line in std::fs::read_to_string(saved)?.lines() {
        let saved: Value = serde_json::from_str(line)?;
        let name = saved["photo"].as_str().ok_or("a result names no photo")?;
        results.insert(
            name.to_owned(),
            Recognised::parse(saved["result"].to_string().as_bytes())?,
        );
    }
    for line in std::io::stdin().lines() {
        let mut visit = Visit {
            closed: true,
            ..Visit::default()
        };
        for (task, name) in (0..).zip(serde_json::from_str::<Vec<String>>(&line?)?) {
            let seen = results.get(&name).ok_or(format!("{name} has no result"))?;
            visit.photos.push(Photo {
                job: 1,
                task,
                uri: format!("file:///{task}"),
                outcome: Outcome::Seen(seen.clone()),
            });
        }
        let start = Instant::now();
        let report = Report::of(
            &visit,
            Basis {
                index: &index,
                version: 1,
                language: Language::default(),
                revision: 1,
            },
        );
        println!(
            "{}",
            json!({"seconds": start.elapsed().as_secs_f64(), "report": report})
        );
    }
    Ok(())
}
