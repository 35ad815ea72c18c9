//! The same shelf gives the same figures, however it is photographed. The real recogniser reads rendered shelves, and the
//! catalogue has only one of their brands.

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;

use rand::SeedableRng;
use rand::rngs::SmallRng;
use rand::seq::SliceRandom;
use rebound_needs::Need;
use rebound_photos::fonts::Fonts;
use rebound_photos::shelves::{self, Set, results};
use rebound_photos::visit::aisle::{Aisle, Way};
use rebound_photos::visit::assortment::Assortment;
use rebound_photos::visit::pack_shot;
use rebound_shelf::catalogue::Catalogue;
use rebound_shelf::read::Index;
use rebound_shelf::report::{Basis, Report};
use rebound_shelf::seen::Recognised;
use rebound_shelf::visit::{Outcome, Photo, Visit};
use rebound_tests::cluster::command;
use rebound_tests::{Deadline, recogniser, run};
use serde_json::json;

/// How far a count may be from the truth, as a fraction of it, and how far a share may be.
const COUNT_OFF_MAX: f64 = 0.08;
const SHARE_OFF_MAX: f64 = 0.03;

/// The name of each way, its columns and rows of photos, their overlap, and the camera's tilt.
const WAYS: [(&str, u8, u8, f32, f32); 4] = [
    ("wide", 3, 1, 0.3, 0.02),
    ("upright", 6, 1, 0.45, 0.02),
    ("close", 4, 2, 0.4, 0.02),
    ("slanted", 4, 1, 0.4, 0.07),
];

/// Photographs the aisle in all ways into `dir`, and has the recogniser read that with the catalogue there.
fn photos(aisle: &mut Aisle, dir: &Path) -> Vec<Photo> {
    let mut truth = BTreeMap::new();
    for (name, columns, rows, overlap, tilt) in WAYS {
        for (at, jpeg) in aisle
            .photograph(Way {
                columns,
                rows,
                overlap,
                tilt,
            })
            .unwrap()
            .iter()
            .enumerate()
        {
            let file = format!("{name}-{at}.jpg");
            fs::write(dir.join(&file), jpeg).unwrap();
            let (width, height) = image::image_dimensions(dir.join(&file)).unwrap();
            truth.insert(file, json!({"width": width, "height": height, "objects": []}));
        }
    }
    fs::write(dir.join("truth.json"), json!(truth).to_string()).unwrap();
    let mut score = command("rebound", dir);
    score.args(
        "photos score-shelves . --recogniser shelf --catalogue products.csv --save results --recognisers"
            .split(' '),
    );
    let done = run(score.arg(recogniser::shipped()), Deadline::seconds(600));
    assert_eq!(done.code, Some(0), "{done:?}");
    let saved = results::read(&dir.join("results"), &Set::open(dir, None).unwrap()).unwrap();
    Vec::from_iter((0..).zip(saved).map(|(task, (uri, saved))| {
        let outcome = Outcome::Seen(Recognised::parse(saved.result.to_string().as_bytes()).unwrap());
        Photo {
            job: 1,
            task,
            uri,
            outcome,
        }
    }))
}

/// Writes a catalogue of one brand into `dir`.
fn catalogue(brand: &str, assortment: &Assortment, fonts: &Fonts, dir: &Path) -> Index {
    let mut table = "sku,name,brand,category,picture\n".to_owned();
    for product in assortment
        .products
        .iter()
        .filter(|product| product.brand.name == brand)
    {
        table += &format!("{0},{1},{brand},Food,{0}.png\n", product.sku, product.name());
        fs::write(
            dir.join(format!("{}.png", product.sku)),
            pack_shot::png(product, fonts).unwrap(),
        )
        .unwrap();
    }
    fs::write(dir.join("products.csv"), table).unwrap();
    let (mut catalogue, _) = Catalogue::default().with(shelves::import(&[dir.join("products.csv")]).unwrap());
    catalogue
        .pictures_mut()
        .for_each(|(sku, pictures)| pictures.push(sku.clone()));
    Index::new(catalogue)
}

/// What is wrong with the figures of this seed's shelf. Two of three seeds have twin bays.
fn faults(seed: u64, sold_percent: u32) -> Vec<String> {
    if !recogniser::runtime_is_here()
        || !Need::MODELS.met(recogniser::shipped().join("shelf/rec.onnx").exists())
    {
        return Vec::new();
    }
    let (fonts, dir) = (Fonts::load().unwrap(), tempfile::tempdir().unwrap());
    let assortment = Assortment::new(seed, &fonts);
    let mut aisle = Aisle::new(
        seed,
        [None, Some(2), Some(1)][seed as usize % 3],
        sold_percent,
        &assortment,
        &fonts,
    );
    let brands = Vec::from_iter(aisle.facings.iter().map(|product| product.brand.name));
    let facings_of = |brand: &&str| brands.iter().filter(|other| *other == brand).count();
    let ours = brands.iter().copied().max_by_key(facings_of).unwrap();
    let index = catalogue(ours, &assortment, &fonts, dir.path());
    let all = photos(&mut aisle, dir.path());
    let mut rng = SmallRng::seed_from_u64(seed);
    let mut report = |names: &str, is_shuffled: bool, last: Option<&Report>| {
        let mut photos = all.clone();
        photos.retain(|photo| names.split(' ').any(|name| photo.uri.starts_with(name)));
        if is_shuffled {
            photos.shuffle(&mut rng);
        }
        (0..)
            .zip(&mut photos)
            .for_each(|(at, photo)| (photo.task, photo.uri) = (at, at.to_string()));
        let known_sections = last.map(Report::known_sections).unwrap_or_default();
        let visit = Visit {
            photos,
            closed: true,
            known_sections,
            ..Visit::default()
        };
        Report::of(
            &visit,
            Basis {
                index: &index,
                version: 1,
                language: Default::default(),
                revision: 1,
            },
        )
    };
    let (first, mut faults) = (report("wide", false, None), Vec::new());
    let (count, share) = (
        brands.len() as f64,
        facings_of(&ours) as f64 / brands.len() as f64,
    );
    let mut walks_off = 0;
    let ways = [
        "wide",
        "upright",
        "close",
        "slanted",
        "wide close-2",
        "wide upright close slanted",
    ];
    for (way, is_shuffled) in ways.into_iter().flat_map(|way| [(way, false), (way, true)]) {
        let found = report(way, is_shuffled, Some(&first));
        let facings = found.shares[0].facings;
        let line = format!(
            "seed {seed}, {way}, shuffled {is_shuffled}: {facings:?} against {share:.3} of {count}; {:?}",
            found.requests
        );
        println!("{line}");
        let is_off = (f64::from(facings.of) / count - 1.0).abs() > COUNT_OFF_MAX
            || (facings.share - share).abs() > SHARE_OFF_MAX;
        // No content tells identical twins apart. A report that has them wrong must say that it is in doubt.
        let is_excused = aisle.has_identical_twins && found.shares[0].uncertain;
        walks_off += usize::from(is_off && !is_shuffled && !way.contains(' '));
        faults.extend(((is_off || found.is_spot_check()) && !is_excused).then_some(line));
    }
    if walks_off > 1 {
        faults.push(format!(
            "seed {seed}: the order of the photos has not helped on {walks_off} of 4 walks"
        ));
    }
    if !report(
        "upright-0 upright-1 upright-2",
        !aisle.has_identical_twins,
        Some(&first),
    )
    .is_spot_check()
    {
        faults.push(format!("seed {seed}: half of the shelf is taken for the whole"));
    }
    faults
}

#[test]
fn a_shelf_with_twin_bays_has_the_same_figures_on_any_photos() {
    assert_eq!(faults(1, 12), [""; 0]);
}

#[test]
#[ignore = "takes a minute or more: make test-long"]
fn more_shelves_have_the_same_figures_on_any_photos() {
    assert_eq!(
        Vec::from_iter((2..=12).flat_map(|seed| faults(seed, 12))),
        [""; 0]
    );
}

#[test]
#[ignore = "takes a minute or more: make test-long"]
fn full_twin_bays_stay_two_or_make_the_shares_uncertain() {
    assert_eq!([13, 14, 16, 17].map(|seed| faults(seed, 0)).concat(), [""; 0]);
}
