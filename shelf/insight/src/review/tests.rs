//! Invented shelves go through the real facts, draws, queue and views.

use std::collections::BTreeMap;

use jiff::civil::{Date, date};
use rebound_shelf::catalogue::{Catalogue, Product};
use rebound_shelf::correction::Place;
use rebound_shelf::report::{ListedPack, PackName, Presence, Ratio, Report, Share, ShareKind};
use rebound_shelf::shelf::ItemRef;
use rebound_shelf::visit::SceneKind;
use serde_json::json;
use xxhash_rust::xxh3::xxh3_64;

use super::*;
use crate::{Answer, Builder, Day, DayFiles, Days, Figure, Scan, View};

/// Each brand has one product with the same name.
const BRANDS: [&str; 4] = ["a", "b", "c", "d"];
const NO_PACK: usize = BRANDS.len();

struct Visit {
    day: Date,
    store: usize,
    /// What each pack is, and what it was called.
    packs: Vec<[usize; 2]>,
}

struct World {
    /// The stores take turns in these.
    categories: &'static [&'static str],
    /// An index is the visit's id.
    visits: Vec<Visit>,
    blank: Report,
    catalogue: Catalogue,
    days: BTreeMap<Date, (Vec<Vec<u8>>, Frame, Sample)>,
}

impl World {
    fn new() -> World {
        let mut blank = crate::tests::report("", "", 1, &[]);
        blank["shelves"][0]["uri"] = json!("upload:///photo");
        let product = |name: &str| Product {
            sku: name.into(),
            brand: name.into(),
            category: "Tea".into(),
            ..Product::default()
        };
        World {
            categories: &["Tea"],
            visits: Vec::new(),
            blank: serde_json::from_value(blank).unwrap(),
            catalogue: Catalogue {
                products: BRANDS.map(product).into(),
                ..Catalogue::default()
            },
            days: BTreeMap::new(),
        }
    }

    fn report(&self, id: usize) -> Report {
        let (visit, mut report) = (&self.visits[id], self.blank.clone());
        (report.visit, report.store.store) = (id.to_string(), visit.store.to_string());
        report
            .shares
            .extend(BRANDS.into_iter().enumerate().map(|(at, brand)| Share {
                category: self.categories[id % self.categories.len()].into(),
                kind: ShareKind::Brand,
                name: brand.into(),
                facings: Ratio {
                    count: visit.packs.iter().filter(|pack| pack[1] == at).count() as u32,
                    of: visit.packs.len() as u32,
                    share: 0.0,
                },
                doubtful: 0,
                linear: None,
                target: None,
                uncertain: false,
            }));
        report
    }

    fn packs(&self, id: usize) -> Vec<ListedPack> {
        let packs = self.visits[id].packs.iter().zip(0..).map(|(pack, task)| {
            let brand = Some(BRANDS[pack[1]].to_owned());
            let name = PackName {
                sku: brand.clone(),
                brand,
                confidence: 90,
            };
            ListedPack {
                photo: 0,
                place: Place {
                    task,
                    ..Place::default()
                },
                row: 0,
                counted_as: ItemRef { photo: 0, index: 0 },
                is_counted: true,
                in_shares: true,
                category: self.categories[id % self.categories.len()].into(),
                scene: SceneKind::Main,
                recognised: Some(name.clone()),
                name,
                is_doubtful: false,
                candidates: Vec::new(),
                group: None,
                correction: None,
            }
        });
        packs.collect()
    }

    /// Writes the facts of a day's visits, and draws a batch.
    fn draw(&mut self, day: Date, seed: u64) {
        let (mut builder, (mut files, mut frame, mut sample)) =
            (Builder::default(), self.days.remove(&day).unwrap_or_default());
        for id in (0..self.visits.len()).filter(|id| self.visits[*id].day == day) {
            builder.add_report(&self.report(id));
        }
        files.push(builder.finish().unwrap().bytes);
        let batch = Batch::new(
            day,
            &Day::open(&files).unwrap(),
            &mut frame,
            files.len() as u32 - 1,
            seed,
        )
        .unwrap();
        for visit in batch.visits() {
            let id = visit.parse().unwrap();
            sample
                .draws
                .extend(batch.draws(&self.report(id), &self.packs(id), &self.catalogue, "upload:"));
        }
        self.days.insert(day, (files, frame, sample));
    }

    fn census(&self) -> Census {
        let mut census = Census::default();
        for (files, _, sample) in self.days.values().rev() {
            census.add(&Day::open(files).unwrap(), sample).unwrap();
        }
        census
    }

    /// Tells the truth about these places of the queue.
    fn review(&mut self, places: std::ops::Range<usize>) {
        let open = self.census().open();
        for id in &open[places] {
            let draws = &mut self.days.get_mut(&id.day).unwrap().2.draws;
            let draw = draws.iter_mut().find(|draw| draw.id == *id).unwrap();
            let (verdict, sku) = match self.visits[draw.visit.parse::<usize>().unwrap()].packs
                [draw.crops[0].task as usize][0]
            {
                NO_PACK => (Verdict::NotAPack, ""),
                brand => (Verdict::Product, BRANDS[brand]),
            };
            draw.answer(verdict, [sku, ""], &self.catalogue, "reviewer", 0)
                .unwrap();
        }
    }

    /// A view of the first brand.
    fn ask(&self, view: View) -> Answer {
        self.ask_of(view, None)
    }

    fn ask_of(&self, view: View, category: Option<&str>) -> Answer {
        let query =
            serde_json::from_value(json!({"period": "month", "brand": "a", "category": category})).unwrap();
        let mut scan = Scan::new(view, query, november(30)).unwrap();
        let days = Days::from_iter(self.days.keys().map(|day| (*day, DayFiles::default())));
        for (step, _) in scan.spans(&days).iter().flat_map(|span| span.steps()) {
            scan.add(step, &Day::open(&self.days[&step.date].0).unwrap())
                .unwrap();
        }
        let month = scan.periods(&days).remove(0);
        scan.add_tally(&month, self.census().tally());
        scan.finish(false)
    }

    fn share(&self) -> (f64, Estimate) {
        let Figure { value, review, .. } = self.ask(View::Share).rows[0].figures["share"];
        (value, review.unwrap())
    }

    /// Visits further stores with equal shelves.
    fn visit(&mut self, day: i8, stores: usize, packs: &[[usize; 2]]) {
        for _ in 0..stores {
            self.visits.push(Visit {
                day: november(day),
                store: self.visits.len(),
                packs: packs.to_vec(),
            });
        }
    }
}

fn november(day: i8) -> Date {
    date(2026, 11, day)
}

#[test]
fn the_interval_holds_the_true_share_in_nine_of_ten_reviews() {
    let (mut held, mut sums) = (0, [0.0f64; 4]);
    for seed in 0..200u64 {
        let (mut world, mut state) = (World::new(), seed);
        let mut dice = |sides: u64| {
            state = xxh3_64(&state.to_le_bytes());
            (state % sides) as usize
        };
        // The days differ in size, and the last one has half of the first one's stores again.
        for (day, stores) in [(2, 0..300), (10, 700..900), (20, 150..650)] {
            for store in stores {
                let blur = dice(201);
                let packs = (0..10 + dice(21)).map(|_| {
                    let truth = if dice(100) < 3 { NO_PACK } else { dice(4) };
                    if truth != NO_PACK && dice(10_000) >= [10, 30, 40, 45][truth] * blur {
                        [truth, truth]
                    } else if truth > 0 && dice(100) < 75 {
                        [truth, 0]
                    } else {
                        [truth, truth % 3 + 1]
                    }
                });
                world.visits.push(Visit {
                    day: november(day),
                    store,
                    packs: packs.collect(),
                });
            }
            world.draw(november(day), seed);
        }
        world.review(0..300);
        let latest = BTreeMap::from_iter(world.visits.iter().map(|visit| (visit.store, &visit.packs)));
        let count = |test: fn([usize; 2]) -> bool| {
            latest
                .values()
                .copied()
                .flatten()
                .filter(|pack| test(**pack))
                .count() as f64
        };
        let truth = count(|pack| pack[0] == 0) / count(|pack| pack[0] != NO_PACK);
        let wrong = count(|pack| pack[0] != pack[1]) / count(|_| true);
        let (plain, estimate) = world.share();
        assert_eq!(estimate.answers, 300);
        let [value, low, high] = [estimate.value, estimate.low, estimate.high].map(Option::unwrap);
        held += u32::from((low..=high).contains(&truth));
        for (sum, one) in sums
            .iter_mut()
            .zip([wrong, plain - truth, value - truth, high - low])
        {
            *sum += 100.0 * one / 200.0;
        }
    }
    let [wrong, favour, bias, width] = sums;
    println!(
        "held in {held} of 200; in points: width {width:.1}, wrong {wrong:.1}, favour {favour:.1}, bias {bias:.2}"
    );
    assert!((32.0..35.0).contains(&wrong) && (19.0..21.0).contains(&favour));
    assert!((170..=190).contains(&held) && bias.abs() < 0.6 && width < 10.0);
}

/// `ppi_mean_ci` of ppi-python gives 0.3 ± 0.083872 for these errors, with `lam=1` and `alpha=0.1`.
#[test]
fn with_one_pack_in_each_visit_it_is_prediction_powered_inference() {
    let mut world = World::new();
    for (stores, pack) in [(5, [0, 1]), (25, [0, 0]), (25, [1, 0]), (45, [1, 1])] {
        world.visit(2, stores, &[pack]);
    }
    world.draw(november(2), 1);
    world.review(0..100);
    let (plain, estimate) = world.share();
    assert_eq!((plain, estimate.value), (0.5, Some(0.3)));
    // Ours has 99 degrees of freedom, and allows for three unseen errors.
    let margin = (0.083_872f64 / 1.644_854 * 1.660_391 / 0.99f64.sqrt()).hypot(0.03);
    assert!((estimate.high.unwrap() - 0.3 - margin).abs() < 1e-5);
}

#[test]
fn chosen_answers_do_not_count_and_a_flawless_sample_leaves_doubt() {
    let mut world = World::new();
    world.visit(2, 10, &[[0, 0]; 10]);
    world.draw(november(2), 1);
    world.review(10..30);
    assert_eq!(world.share().1.status, Status::Unchecked);
    world.review(0..9);
    assert_eq!(world.share().1.status, Status::TooFewAnswers);
    world.review(0..1);
    let Estimate {
        low, high, coverage, ..
    } = world.share().1;
    assert_eq!([low, high, coverage], [0.9, 1.0, 1.0].map(Some));

    // Later visits get a batch of their own, which comes first until it has caught up.
    world.visit(2, 30, &[[1, 0]; 10]);
    world.draw(november(2), 1);
    let Estimate { status, coverage, .. } = world.share().1;
    assert_eq!((status, coverage), (Status::TooFewAnswers, Some(0.25)));
    world.review(0..10);
    assert_eq!(world.share().1.value, Some(0.25));
}

#[test]
fn an_error_counts_once_after_a_correction_or_a_later_visit() {
    let mut world = World::new();
    world.visit(2, 20, &[[0, 0], [1, 0], [1, 1], [2, 2], [NO_PACK, 3]]);
    world.draw(november(2), 1);
    world.review(0..100);
    let values = |world: &World| (world.share().0, world.share().1.value.unwrap());
    assert_eq!(values(&world), (0.4, 0.25));
    let accuracy = world.ask(View::Accuracy);
    assert_eq!(
        accuracy.rows[0].figures["accuracy"].review.unwrap().value,
        Some(0.5)
    );
    let worst = &accuracy.mistakes.as_ref().unwrap()[0];
    assert_eq!(
        (&*worst.product, worst.claimed, worst.help),
        ("a", 20, Help::Picture)
    );

    for id in 0..20 {
        world.visits[id].packs[1] = [1, 1];
        world.visits[id].packs.pop();
        let (report, packs) = (world.report(id), world.packs(id));
        let sample = &mut world.days.get_mut(&november(2)).unwrap().2;
        sample.follow(&report, &packs, &world.catalogue);
        assert_eq!(decode::<Sample>(&encode(&*sample).unwrap()).unwrap(), *sample);
    }
    world.draw(november(2), 2);
    assert_eq!(values(&world), (0.25, 0.25));
    assert_eq!(world.ask(View::Accuracy), accuracy);

    world.visits.push(Visit {
        day: november(9),
        store: 0,
        packs: vec![[0, 0]],
    });
    world.draw(november(9), 3);
    assert_eq!(world.share().1.answers, 76);
}

#[test]
fn many_small_batches_weigh_as_much_as_their_visits() {
    let mut world = World::new();
    for day in 1..=30 {
        world.visit(day, 1, &[[0, 0]; 24]);
        world.draw(november(day), 1);
        for _ in 0..3 {
            world.visit(day, 1, &[[1, 0]; 2]);
            world.draw(november(day), 1);
        }
    }
    world.review(0..150);
    let Estimate { value, coverage, .. } = world.share().1;
    assert!((0.73..0.87).contains(&value.unwrap()) && coverage.unwrap() > 0.9);
}

#[test]
fn a_brand_that_is_overlooked_has_a_low_recall() {
    let mut world = World::new();
    world.visit(2, 20, &[[0, 0], [0, 1], [0, 1], [0, 2]]);
    world.draw(november(2), 1);
    world.review(0..80);
    let figures = &world.ask(View::Accuracy).rows[0].figures;
    for (name, value) in [("brand_accuracy", 1.0), ("brand_recall", 0.25)] {
        assert_eq!(
            (figures[name].value, figures[name].review.unwrap().value),
            (value, Some(value))
        );
    }
}

#[test]
fn findings_without_a_clear_answer_do_not_raise_availability() {
    let mut world = World::new();
    let listing = json!({"sku": "a", "name": "", "brand": "a", "category": "Tea", "own": true,
        "must_stock": true, "status": "present", "facings": 1, "currency": ""});
    world
        .blank
        .assortment
        .push(serde_json::from_value(listing).unwrap());
    world.visit(2, 40, &[[0, 0]]);
    // These rest on the rep's word.
    world.visit(2, 10, &[[1, 1]]);
    world.draw(november(2), 1);
    for draw in &mut world.days.get_mut(&november(2)).unwrap().2.draws {
        let (verdict, sku) = match draw.visit.parse::<usize>().unwrap() {
            _ if draw.subject == sample::Subject::Facing => continue,
            0..12 => (Verdict::Product, "a"),
            12..24 => (Verdict::Absent, ""),
            24..32 => (Verdict::CannotTell, ""),
            _ => {
                draw.is_lost = !draw.crops.is_empty();
                continue;
            }
        };
        draw.answer(verdict, [sku, ""], &world.catalogue, "reviewer", 0)
            .unwrap();
    }
    let value =
        |world: &World, view: View, name: &str| world.ask(view).rows[0].figures[name].review.unwrap().value;
    assert_eq!(value(&world, View::Availability, "availability"), Some(0.6));
    assert_eq!(value(&world, View::Availability, "out_of_stock"), Some(0.4));
    assert_eq!(value(&world, View::Distribution, "distribution"), None);

    // A later visit leaves the first finding open.
    world.blank.assortment[0].status = Presence::NotChecked;
    world.visit(9, 1, &[[1, 1]]);
    world.visits[50].store = 0;
    world.draw(november(9), 1);
    assert_eq!(value(&world, View::Availability, "availability"), None);
    assert!(value(&world, View::Availability, "availability_at_least").unwrap() < 0.6);
}

#[test]
fn a_draw_has_the_stored_name_although_its_lesson_is_undone() {
    let mut world = World::new();
    world.visit(2, 1, &[[1, 1]; 2]);
    let [computed, stored] = ["b", "a"].map(|name| {
        let facing =
            json!({"sku": name, "brand": name, "confidence": 90, "row": 0, "box": Place::default().area});
        let shelf = json!({"width": 0, "height": 0, "rows": 1, "facings": [facing], "tags": [], "gaps": [],
            "displays": [], "faults": []});
        let mut report = world.report(0);
        report.shelves[0].job = 0;
        report.shelves[0].shelf = serde_json::from_value(shelf).unwrap();
        report
    });
    let mut packs = world.packs(0);
    restore_names(&mut packs, &computed, &stored);
    let names = Vec::from_iter(
        packs
            .iter()
            .map(|pack| [pack.name.sku.as_deref(), pack.name.brand.as_deref()]),
    );
    assert_eq!(names, [[Some("a"); 2]]);
}

#[test]
fn a_category_that_is_reviewed_alone_speaks_only_for_itself() {
    let mut world = World {
        categories: &["Tea", "Jam", "Jam", "Jam"],
        catalogue: Catalogue::default(),
        ..World::new()
    };
    world.visit(2, 40, &[[0, 0]; 3]);
    world.draw(november(2), 1);
    let open = world.census().of_category("Tea").open();
    assert_eq!(open.len(), 30);
    let draws = &mut world.days.get_mut(&november(2)).unwrap().2.draws;
    for draw in draws.iter_mut().filter(|draw| open[..25].contains(&draw.id)) {
        draw.answer(Verdict::Product, ["a", ""], &world.catalogue, "reviewer", 0)
            .unwrap();
        assert_eq!(draw.checked_name(), Some((90, true)));
    }
    let figure = world.ask_of(View::Accuracy, Some("Tea")).rows[0].figures["names_right"];
    assert_eq!(
        (
            figure.of,
            figure.review.unwrap().value,
            figure.review.unwrap().coverage
        ),
        (25, Some(1.0), Some(1.0))
    );
    assert_eq!(world.share().1.value, None);
}
