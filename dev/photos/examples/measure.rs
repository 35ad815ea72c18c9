//! Scores reports on invented visits. No photo is rendered or recognised, so each visit takes only milliseconds.
//!
//! `cargo run --release -p rebound-photos --example measure -- 1000 200` scores 200 visits, with seeds from 1000 on,
//! and prints the score as JSON. Add `perfect` to read each word without a mistake.
//!
//! With `DIR FILE` in place of `perfect`, it scores real results. `DIR` is what `photos render --visit` wrote with this
//! seed and count, and `FILE` what `photos score-shelves DIR --save` wrote.

use std::path::Path;

use rebound_photos::fonts::Fonts;
use rebound_photos::reader::Reader;
use rebound_photos::shelves::{Set, results};
use rebound_photos::visit::Visit;
use rebound_photos::visit::assortment::Assortment;
use rebound_photos::visit::score::VisitScore;
use rebound_shelf::read::Index;
use rebound_shelf::report::{Basis, Language, Report};
use rebound_shelf::seen::Recognised;
use rebound_shelf::visit::Outcome;

fn main() -> Result<(), Box<dyn std::error::Error>> {
    let args: Vec<String> = std::env::args().skip(1).collect();
    let (seed, count, reader, recorded) = match args.iter().map(String::as_str).collect::<Vec<_>>()[..] {
        [seed, count] => (seed, count, Reader::default(), None),
        [seed, count, "perfect"] => (seed, count, Reader::PERFECT, None),
        [seed, count, folder, file] => {
            let recorded = results::read(Path::new(file), &Set::open(Path::new(folder), None)?)?;
            (seed, count, Reader::PERFECT, Some(recorded))
        }
        _ => return Err("give the first seed and the number of visits".into()),
    };
    let (first, count): (u64, u32) = (seed.parse()?, count.parse()?);
    let fonts = Fonts::load()?;
    let mut score = VisitScore::default();
    for (seed, number) in (first..).zip(1..=count) {
        let (seed, number) = if recorded.is_some() {
            (first, number)
        } else {
            (seed, 1)
        };
        let assortment = Assortment::new(seed, &fonts);
        let visit = Visit::new(seed, number, (1600, 1200), &assortment, &fonts);
        let mut catalogue = assortment.catalogue([visit.rules.clone()]);
        let mut photos = visit.read(&reader);
        if let Some(recorded) = &recorded {
            for photo in &mut photos {
                let name = photo.uri.trim_start_matches("file:///");
                let one = recorded
                    .get(name)
                    .ok_or_else(|| format!("{name} has no result"))?;
                photo.outcome = Outcome::Seen(Recognised::parse(one.result.to_string().as_bytes())?);
            }
            for product in &mut catalogue.products {
                // Reports ask only whether a product has a picture.
                product.pictures.push(product.sku.clone());
            }
        }
        let submitted = rebound_shelf::visit::Visit {
            id: visit.truth.visit.clone(),
            store: visit.truth.store.clone(),
            day: "2026-03-02".parse()?,
            photos,
            closed: true,
            answers: Vec::new(),
            ..Default::default()
        };
        let basis = Basis {
            index: &Index::new(catalogue),
            version: 1,
            language: Language::default(),
            revision: 1,
        };
        score.add(&visit.truth, &Report::of(&submitted, basis));
    }
    serde_json::to_writer_pretty(std::io::stdout(), &score)?;
    Ok(())
}
