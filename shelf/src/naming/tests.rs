//! Names the packs of made-up shelves.

use jiff::civil::date;

use crate::catalogue::{Catalogue, Period, Place, Planogram, PriceRule, Product, Scope, Store};
use crate::price::Price;
use crate::read::tests::Rng;
use crate::read::{self, Index};
use crate::seen::{Match, Object, Recognised, Word};
use crate::shelf::{Facing, Shelf};
use crate::teaching::TaughtCrop;
use crate::teaching::variety::tests::appearance;
use crate::visit::{Outcome, Photo, Visit};

/// Drinks of two brands, and soaps. `plum` has no picture, and the two colas have one design. The planogram has `lime`
/// beside `tonic`. Three soaps have a height.
fn catalogue() -> Catalogue {
    let product = |sku: &str, brand: &str, name: &str, size: &str, category: &str| Product {
        sku: sku.into(),
        brand: brand.into(),
        name: format!("{brand} {name}"),
        size: size.into(),
        category: category.into(),
        family: if category == "soaps" { sku } else { "" }.into(),
        pictures: Vec::from_iter((sku != "plum").then(|| "ab12".into())),
        gtin: if sku == "lime" { "4006381333931" } else { "" }.into(),
        ..Product::default()
    };
    let drinks = ["lemon", "lime", "plum"].map(|sku| product(sku, "Korvin", sku, "", "drinks"));
    let mut products = drinks.to_vec();
    products.push(product("tonic", "Veldra", "Tonic", "", "drinks"));
    products.push(product("cola-l", "Veldra", "Cola", "1,5 l", "drinks"));
    products.push(product("cola-s", "Veldra", "Cola", "0,5 l", "drinks"));
    products.extend((0..27).map(|at| product(&format!("soap{at}"), "Drumel", "Soap", "", "soaps")));
    products.extend(
        [("can", 115), ("tin", 115), ("jar", 60)].map(|(sku, height_mm)| Product {
            height_mm,
            ..product(sku, "Drumel", "Soap", "", "soaps")
        }),
    );
    products.sort();
    let price = |(sku, price): (&str, u32)| PriceRule {
        scope: Scope::AllStores,
        sku: sku.into(),
        price: Price(price),
        tolerance: Price(0),
        currency: String::new(),
        period: Period::default(),
    };
    let place = |(position, sku): (u32, &str)| Place {
        bay: 1,
        shelf: 1,
        position,
        sku: sku.into(),
        facings: 1,
    };
    Catalogue {
        products,
        prices: [("lemon", 199), ("lime", 249)].map(price).into(),
        planograms: vec![Planogram {
            name: "drinks".into(),
            places: [(1, "tonic"), (2, "lime")].map(place).into(),
        }],
        stores: vec![Store {
            store: "planned".into(),
            planograms: vec!["drinks".into()],
            ..Store::default()
        }],
        ..Catalogue::default()
    }
}

/// A photo of rows of packs. A pack is written as its clues: `lime=60` is a candidate with its score in percent, `#1`
/// its group, `^140` its height, `_2,49` a word on a tag below it, and anything else a word on the pack. `gap` is a
/// gap.
fn photo(rows: &[&[&str]]) -> Recognised {
    let mut recognised = Recognised {
        gallery: Some("ab12".into()),
        ..Recognised::default()
    };
    let object = |class: &str, area: [i32; 4]| Object {
        class: class.into(),
        confidence: 0.8,
        area: area.into(),
        ..Object::default()
    };
    for (row, packs) in (1..).zip(rows) {
        for (at, clues) in (0..).zip(*packs) {
            let (left, floor) = (100 * at + 50, 300 * row);
            let mut pack = object(Object::PRODUCT, [left, floor - 200, left + 95, floor]);
            let mut word = |text: &str, top: i32| {
                let corners = [[10, 0], [80, 0], [80, 20], [10, 20]].map(|[x, y]| [left + x, top + y]);
                let (text, confidence) = (text.into(), 0.9);
                recognised.words.push(Word {
                    text,
                    confidence,
                    corners,
                });
            };
            for clue in clues.split_whitespace() {
                match (clue.split_once('='), clue.split_at(1)) {
                    (Some((sku, percent)), _) => pack.candidates.push(Match {
                        sku: sku.into(),
                        score: percent.parse::<f64>().unwrap() / 100.0,
                    }),
                    (_, ("#", group)) => pack.group = group.parse().ok(),
                    (_, ("^", height)) => pack.area.top = floor - height.parse::<i32>().unwrap(),
                    (_, ("_", text)) => word(text, floor + 10),
                    _ if clue == "gap" => pack.class = Object::GAP.into(),
                    _ => word(clue, floor - 100),
                }
            }
            recognised.objects.push(pack);
            if clues.contains('_') {
                recognised
                    .objects
                    .push(object(Object::TAG, [left + 5, floor + 2, left + 85, floor + 40]));
            }
        }
    }
    recognised.photo = Some(crate::seen::Photo {
        width: 100 * rows[0].len() as u32 + 100,
        height: 300 * rows.len() as u32 + 100,
        ..Default::default()
    });
    recognised
}

fn visit(store: &str, photos: Vec<Recognised>) -> Vec<Shelf> {
    visit_with(Visit::default(), store, photos)
}

fn visit_with(known: Visit, store: &str, photos: Vec<Recognised>) -> Vec<Shelf> {
    let photo = |(task, seen)| Photo {
        job: 1,
        task,
        uri: format!("file:///{task}.jpg"),
        outcome: Outcome::Seen(seen),
    };
    let visit = Visit {
        id: "visit".into(),
        store: store.into(),
        day: date(2027, 1, 4),
        photos: (0..).zip(photos).map(photo).collect(),
        closed: true,
        answers: Vec::new(),
        ..known
    };
    let photos: Vec<&Photo> = visit.photos.iter().collect();
    let (shelves, _) = read::visit(&visit, &photos, &Index::new(catalogue()).taught(&visit));
    shelves.into_iter().flatten().collect()
}

fn row(packs: &[&str]) -> Shelf {
    visit("", vec![photo(&[packs])]).remove(0)
}

/// The product of each pack if it is likelier than not, or else its brand.
fn names(shelf: &Shelf) -> String {
    let names = shelf
        .facings
        .iter()
        .map(|it| likely(it).or(it.brand.as_deref()).unwrap_or("?"));
    names.collect::<Vec<_>>().join(" ")
}

fn likely(facing: &Facing) -> Option<&str> {
    facing
        .candidates
        .first()
        .filter(|best| best.percent > 50)
        .map(|best| best.sku.as_str())
}

/// A pack whose picture leaves open which of two products it is.
const OPEN: &str = "lemon=46 lime=42";

fn open(clues: &str) -> String {
    format!("{OPEN} {clues}")
}

#[test]
fn a_pack_gets_its_product_or_else_its_family_or_else_its_brand() {
    let said = |pack| {
        let facing = row(&[pack]).facings.remove(0);
        [facing.sku, facing.family, facing.brand].map(|name| name.is_some())
    };
    assert_eq!(said("lemon=90 lime=5"), [true, false, true]);
    assert_eq!(said("cola-l=55 cola-s=40"), [false, true, true]);
    assert_eq!(said("lemon=60 lime=20"), [false, false, true]);
    assert_eq!(said("lemon=45 tonic=40"), [false; 3]);
    assert_eq!(names(&row(&["lemon=60 lime=20"])), "lemon");
    assert_eq!(names(&row(&[OPEN])), "Korvin");
    assert_eq!(names(&row(&["", "withdrawn=95"])), "? ?");
    let unknown = row(&["lime=4 lemon=10"]);
    let candidates = unknown.facings[0].candidates.iter().map(|it| it.sku.as_str());
    assert_eq!(names(&unknown), "?");
    assert!(candidates.eq(["lemon", "lime"]));
}

#[test]
fn a_pack_that_is_a_little_like_its_neighbours_brand_counts_for_it_without_a_name() {
    let shelf = row(&[
        "tonic=8", "lemon=97", "lime=8", "lime=8", "", "lemon=97", "lime=1",
    ]);
    let counted = shelf.facings.iter().map(|it| it.counted_brand().is_some());
    assert_eq!(
        Vec::from_iter(counted),
        [false, true, true, false, false, true, false]
    );
    assert_eq!(shelf.facings[2].brand, None);
}

#[test]
fn words_decide_between_candidates_also_for_equal_packs() {
    assert_eq!(names(&row(&[&open("LIME")])), "lime");
    assert_eq!(names(&row(&[&open("#1"), &open("#1 LIME")])), "lime lime");
    assert_eq!(names(&row(&["lemon=60 VELDRA"])), "Veldra");
    assert_eq!(
        names(&row(&["lemon=20 KORVIN"])),
        "Korvin",
        "the brand has unlisted products too"
    );
}

#[test]
fn a_product_without_a_picture_is_named_by_its_words() {
    assert_eq!(
        names(&row(&["lemon=55 KORVIN PLUM #1", "lemon=55 #1"])),
        "plum plum"
    );
    assert_eq!(names(&row(&["_KORVIN _PLUM"])), "plum");
}

#[test]
fn the_tag_decides_an_open_pack_and_never_a_clear_one() {
    for tag in ["_2,49", "_LIME", "_4006381333931"] {
        assert_eq!(names(&row(&[&open(tag)])), "lime", "{tag}");
    }
    assert_eq!(names(&row(&["lemon=97 lime=1 _KORVIN _LIME _2,49"])), "lemon");
}

#[test]
fn equal_packs_share_a_name_but_repeat_their_mistakes() {
    assert_eq!(
        names(&row(&["lime=80 #1", &open("#1"), "lime=80 #1"])),
        "lime lime lime"
    );
    assert_eq!(names(&row(&["lime=95", OPEN, "lime=95"])), "lime lime lime");
    let many = row(&["lemon=55 #1"; 12]);
    assert!(
        many.facings
            .iter()
            .all(|it| (55..80).contains(&it.candidates[0].percent)),
        "{many:?}"
    );
    assert_eq!(names(&row(&["lemon=20 #1"; 6])), "? ? ? ? ? ?");
}

#[test]
fn the_height_tells_two_sizes_of_one_design_apart() {
    let [large, small] = ["^200", "^140"].map(|height| format!("cola-l=45 cola-s=45 #1 {height}"));
    assert_eq!(names(&row(&[&large, &large, &small])), "cola-l cola-l cola-s");
    assert_eq!(names(&row(&[&large, &large])), "Veldra Veldra");
}

#[test]
fn a_height_that_does_not_fit_the_catalogue_takes_the_name_and_leaves_the_brand() {
    let beside_cans = |pack| row(&["can=95", "can=95", "can=95", pack]).facings.remove(3);
    assert_eq!(likely(&beside_cans("jar=48 tin=40")), Some("tin"));
    let (fits, too_high) = (beside_cans("tin=80"), beside_cans("jar=80"));
    assert_eq!((fits.sku.as_deref(), too_high.sku), (Some("tin"), None));
    assert_eq!(too_high.brand.as_deref(), Some("Drumel"));
    assert_eq!(too_high.likeliest_brand, fits.likeliest_brand);
}

#[test]
fn a_product_of_the_photos_category_is_likelier() {
    let shelf = row(&[
        "tonic=95",
        "tonic=95",
        "cola-l=95",
        "cola-l=95",
        "soap1=48 lemon=40",
    ]);
    assert_eq!(likely(&shelf.facings[4]), Some("lemon"));
}

#[test]
fn the_planogram_decides_an_open_pack_and_never_a_clear_one() {
    let planned = |pack| names(&visit("planned", vec![photo(&[&["tonic=95", pack]])])[0]);
    assert_eq!(planned(OPEN), "tonic lime");
    assert_eq!(planned("lemon=80 lime=15"), "tonic lemon");
}

#[test]
fn an_overlapping_photo_is_a_second_view_despite_unknown_and_wrong_packs() {
    let soaps: Vec<String> = (0..12).map(|at| format!("soap{at}=90")).collect();
    let soaps: Vec<&str> = soaps.iter().map(String::as_str).collect();
    let first = photo(&[
        &soaps[..6],
        &soaps[6..],
        &["", "", "tonic=90", OPEN, "", "cola-l=60"],
    ]);
    let second = photo(&[
        &soaps[1..6],
        &soaps[7..],
        &["", "tonic=90", "lime=90", "", "cola-s=60"],
    ]);
    let shelves = visit("", vec![first, second]);
    assert_eq!(likely(&shelves[0].facings[15]), Some("lime"));
    let facings = shelves.iter().flat_map(|shelf| &shelf.facings);
    assert_eq!(facings.filter(|it| it.duplicate_of.is_none()).count(), 18);
}

#[test]
fn a_tag_is_for_the_pack_above_it_and_its_equals() {
    let tags = |packs: &[&str]| -> Vec<Option<u32>> { row(packs).facings.iter().map(|it| it.tag).collect() };
    let packs = ["lemon=90 _1,99", "", "lemon=90", "tonic=90", "#1", "#1 _3,49"];
    assert_eq!(tags(&packs), [Some(0), None, Some(0), None, Some(1), Some(1)]);
    let sold_out = row(&["lemon=90", "gap _2,49", "tonic=90 _3,49"]);
    assert_eq!((sold_out.facings[0].tag, sold_out.gaps[0].tag), (None, Some(0)));
}

#[test]
fn one_other_digit_in_a_faint_print_is_no_price() {
    let price = |text: &str, height: i32| {
        let mut seen = photo(&[&[&format!("lemon=90 _{text}")]]);
        for corner in &mut seen.words[0].corners[2..] {
            corner[1] += height - 20;
        }
        visit("", vec![seen])[0].tags[0].price.map(|price| price.0)
    };
    assert_eq!(
        [
            price("1,90", 12),
            price("1,90", 25),
            price("1,99", 12),
            price("2,49", 12)
        ],
        [None, Some(190), Some(199), Some(249)]
    );
}

#[test]
fn any_scores_give_sorted_probabilities_in_any_order_of_the_boxes() {
    let clues = [
        "lemon=60",
        "lime=35",
        "lime=1e300",
        "tonic=-5",
        "cola-l=NaN",
        "cola-s=50",
        "cola-l=100",
        "soap1=0",
        "#1",
        "#2",
        "^0",
        "^-50",
        "^120",
        "KORVIN",
        "PLUM",
        "_2,49",
        "_VELDRA",
        "gap",
    ];
    let mut rng = Rng(1);
    for round in 0..100 {
        let mut pack = |_| [0; 3].map(|_| clues[rng.below(clues.len())]).join(" ");
        let packs: Vec<String> = (0..12).map(&mut pack).collect();
        let packs: Vec<&str> = packs.iter().map(String::as_str).collect();
        let mut seen = photo(&[&packs[..6], &packs[6..]]);
        let shelves = visit("planned", vec![seen.clone()]);
        for facing in &shelves[0].facings {
            let percents: Vec<u32> = facing.candidates.iter().map(|it| it.percent.into()).collect();
            assert!(percents.is_sorted_by(|a, b| a >= b), "{facing:?}");
            assert!(
                percents.iter().sum::<u32>() <= 100 + percents.len() as u32 / 2,
                "{facing:?}"
            );
            assert!(
                facing.sku.is_none() || (70..100).contains(&facing.confidence),
                "{facing:?}"
            );
        }
        seen.objects.reverse();
        seen.words.reverse();
        assert_eq!(visit("planned", vec![seen]), shelves, "round {round}");
    }
}

#[test]
fn taught_crops_tell_a_family_and_its_sizes() {
    let crop = |(sku, design, height): (&str, usize, i32)| TaughtCrop {
        place: crate::correction::Place {
            area: [0, 0, 50, height].into(),
            ..Default::default()
        },
        sku: sku.into(),
        appearance: appearance(design, 0, 100),
    };
    let taught = |packs: &[&str]| {
        let crops = [("lemon", 1, 100), ("lime", 1, 65), ("tonic", 2, 100)]
            .map(crop)
            .into();
        visit_with(
            Visit {
                crops,
                ..Visit::default()
            },
            "",
            vec![photo(&[packs])],
        )
        .remove(0)
    };
    assert!(row(&[OPEN]).facings[0].family.is_none() && taught(&[OPEN]).facings[0].family.is_some());
    assert_eq!(names(&taught(&["tonic=99", &open("^130")])), "tonic lime");
    assert_eq!(names(&taught(&["tonic=99", OPEN])), "tonic lemon");
}

#[test]
fn the_tag_of_a_gap_names_its_product() {
    assert_eq!(
        row(&["lemon=99", "gap _4006381333931"]).tags[0].sku.as_deref(),
        Some("lime")
    );
}

#[test]
fn a_price_far_from_that_in_other_stores_is_doubted_unless_all_are() {
    let doubted = |packs: &[&str]| {
        let usual_prices = std::sync::Arc::new(
            ["tonic", "soap1"]
                .map(|sku| (sku.into(), vec![Price(249)]))
                .into(),
        );
        let shelf = visit_with(
            Visit {
                usual_prices,
                ..Visit::default()
            },
            "",
            vec![photo(&[packs])],
        )
        .remove(0);
        Vec::from_iter(shelf.tags.iter().filter_map(|tag| tag.doubted))
    };
    assert_eq!(doubted(&["tonic=99 _12,49", "soap1=99 _2,99"]), [Price(1249)]);
    assert_eq!(doubted(&["tonic=99 _24,90", "soap1=99 _29,90"]), []);
}

#[test]
fn among_few_pictures_a_fair_match_gives_no_brand_unless_names_were_compared() {
    let brands = |pictured: &[&str], packs: &[&str]| {
        let mut catalogue = catalogue();
        for product in &mut catalogue.products {
            product.pictures.retain(|_| pictured.contains(&&*product.sku));
        }
        let mut visit = Visit::default();
        visit.photos.push(Photo {
            job: 1,
            task: 0,
            uri: "file:///0.jpg".into(),
            outcome: Outcome::Seen(photo(&[packs])),
        });
        let (shelves, _) = read::visit(&visit, &[&visit.photos[0]], &Index::new(catalogue));
        shelves
            .into_iter()
            .flatten()
            .flat_map(|shelf| shelf.facings)
            .next()
            .unwrap()
            .brand
    };
    let all = ["lemon", "lime", "tonic", "cola-l", "cola-s"];
    assert!(brands(&all, &["tonic=55"]).is_some());
    assert!(brands(&["tonic"], &["tonic=55"]).is_none());
    assert!(brands(&["tonic"], &["tonic=95"]).is_some());
    assert!(brands(&["tonic"], &["tonic=55", "", "plum=60"]).is_some());
}
