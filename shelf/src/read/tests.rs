//! Reads photos of made-up shelves and compares the result with what is on them.

mod boxes;
mod prices;
mod score;
mod shop;

use score::Score;
use shop::Truth;
pub use shop::{Noise, Rng, Shop};

use super::*;
use crate::catalogue::{Catalogue, Product};
use crate::geometry::Area;
use crate::price::Price;
use crate::seen::{Object, Photo, Word};
use crate::shelf::Facing;

/// What a good recogniser gets wrong on a photo that was taken almost from the front.
pub const USUAL: Noise = Noise {
    missed: 2,
    misread: 1,
    off: 2.0,
    roll: 0.03,
    turn: 0.06,
};

/// Builds an index from products written as `brand / name`. Their SKUs are 0, 1, and so on.
fn index(products: &[&str]) -> Index {
    let product = |(number, text): (usize, &&str)| {
        let (brand, name) = text.split_once(" / ").expect("a brand and a name");
        Product {
            sku: number.to_string(),
            brand: brand.into(),
            name: name.into(),
            ..Product::default()
        }
    };
    let products = products.iter().enumerate().map(product).collect();
    Index::new(Catalogue {
        products,
        ..Catalogue::default()
    })
}

/// A line of text around a point. Its letters are 12 pixels wide and 20 high.
fn word(text: &str, x: i32, y: i32) -> Word {
    let half = 6 * text.chars().count() as i32;
    let corners = [
        [x - half, y - 10],
        [x + half, y - 10],
        [x + half, y + 10],
        [x - half, y + 10],
    ];
    Word {
        text: text.into(),
        confidence: 0.9,
        corners,
    }
}

/// A line of text of half the size.
fn small(text: &str, x: i32, y: i32) -> Word {
    let large = word(text, x, y);
    let corners = large
        .corners
        .map(|[left, top]| [x.midpoint(left), y.midpoint(top)]);
    Word { corners, ..large }
}

/// The facings of a shelf, each with its row, its product or brand, and the price on its tag.
fn facings(shelf: &Shelf) -> Vec<String> {
    let facing = |facing: &Facing| {
        let name = facing
            .sku
            .as_ref()
            .or(facing.brand.as_ref())
            .map_or("?", String::as_str);
        let price = facing.tag.and_then(|tag| shelf.tags[tag as usize].price);
        format!(
            "{} {name} {}",
            facing.row,
            price.map_or("-".into(), |price| price.to_string())
        )
    };
    shelf.facings.iter().map(facing).collect()
}

#[test]
fn a_shelf_is_read_from_its_words() {
    let index = index(&[
        "Korvin / Korvin Lemon",
        "Korvin / Korvin Orange",
        "Veldra / Veldra Light",
        "Drumel / Drumel",
    ]);
    // The upper row has two packs of lemon, a free place above a tag, and a pack of orange. On the lower row, the brand
    // of the middle pack was not read, and the pack of an unknown brand has no tag.
    let words = vec![
        word("KORVIN", 100, 100),
        word("LEMON", 100, 140),
        word("KORVIN", 200, 100),
        word("LEMON", 200, 140),
        word("KORVIN", 400, 100),
        word("ORANGE", 400, 140),
        word("1,99", 150, 230),
        // The old price, in smaller print, and the unit price.
        small("2,29", 150, 250),
        small("1 l = 3,98", 160, 215),
        word("2,49", 300, 230),
        word("€ 1,89", 400, 230),
        word("VELDRA", 100, 350),
        word("LIGHT", 100, 390),
        word("LIGHT", 200, 390),
        word("VELDRA", 300, 350),
        word("LIGHT", 300, 390),
        word("ZORBAX", 400, 350),
        word("3.79", 200, 480),
    ];
    let shelf = shelf(
        &Recognised {
            words,
            ..Recognised::default()
        },
        &index,
    );
    let wanted = [
        "0 0 1.99", "0 0 1.99", "0 1 1.89", "1 2 3.79", "1 2 3.79", "1 2 3.79", "1 ? -",
    ];
    assert_eq!(facings(&shelf), wanted);
    assert_eq!((shelf.rows, shelf.tags.len(), shelf.gaps.len()), (2, 4, 1));
    let gap = &shelf.gaps[0];
    assert_eq!(
        shelf.tags[gap.tag.expect("has a tag") as usize].price,
        Some(Price(249))
    );
    assert!(
        (230..270).contains(&gap.area.left) && (330..370).contains(&gap.area.right),
        "{:?}",
        gap.area
    );
    assert!(
        shelf.facings[4].confidence < shelf.facings[3].confidence,
        "the brand was not read"
    );
}

#[test]
fn packs_that_the_sides_cut_off_are_kept_apart() {
    let index = index(&["Korvin / Korvin", "Veldra / Veldra"]);
    let photo = Photo {
        width: 400,
        height: 300,
        ..Photo::default()
    };
    let words = [("VELDRA", 30), ("KORVIN", 150), ("KORVIN", 250), ("VEL", 385)];
    let recognised = Recognised {
        words: words.map(|(text, x)| word(text, x, 100)).into(),
        photo: Some(photo),
        ..Recognised::default()
    };
    let shelf = shelf(&recognised, &index);
    assert_eq!(facings(&shelf), ["0 0 -", "0 0 -"]);
    let cut: Vec<_> = shelf
        .cut
        .facings
        .iter()
        .map(|part| (part.facing.sku.as_deref(), part.words.concat()))
        .collect();
    assert_eq!(cut, [(Some("1"), "veidra".to_owned()), (None, "vei".to_owned())]);
}

#[test]
fn what_a_detector_has_found_counts() {
    let index = index(&["Korvin / Korvin Lemon", "Veldra / Veldra Light"]);
    let object = |class: &str, area: [i32; 4]| Object {
        class: class.into(),
        confidence: 0.8,
        area: area.into(),
        ..Object::default()
    };
    let objects = vec![
        object("1", [0, 0, 90, 200]),
        object(Object::PRODUCT, [100, 0, 190, 200]),
        object(Object::PRODUCT, [200, 0, 290, 200]),
        object(Object::GAP, [300, 0, 390, 200]),
        object(Object::TAG, [110, 210, 180, 250]),
        object(Object::DISPLAY, [600, 0, 900, 900]),
        object("unheard-of", [400, 0, 490, 200]),
    ];
    let words = vec![
        word("KORVIN", 145, 50),
        word("LEMON", 145, 90),
        word("0,75", 145, 120),
        word("2,99", 145, 230),
        word("VELDRA", 750, 100),
        // The detector has missed this pack.
        word("VELDRA", 545, 50),
    ];
    let shelf = shelf(
        &Recognised {
            words,
            objects,
            ..Recognised::default()
        },
        &index,
    );
    assert_eq!(facings(&shelf), ["0 1 -", "0 0 2.99", "0 ? -", "0 ? -", "0 1 -"]);
    assert_eq!((shelf.gaps.len(), shelf.gaps[0].row), (1, 0));
    assert_eq!(
        shelf.displays,
        [Display {
            brand: Some("Veldra".into()),
            area: Area::from([600, 0, 900, 900]),
            ..Display::default()
        }]
    );
}

/// Reads 200 photos of one shop, and scores the results against the truth. Before a photo is read, the callback
/// `change` may add a detector's findings to it.
fn score(noise: Noise, change: impl Fn(&mut Recognised, &Truth, u64)) -> Score {
    let shop = Shop::new(1, 60);
    let index = Index::new(shop.catalogue.clone());
    let mut score = Score::default();
    for seed in 0..200 {
        let (mut seen, truth) = shop.photo(seed, noise);
        change(&mut seen, &truth, seed);
        score.add(&shelf(&seen, &index), &truth);
    }
    score
}

#[test]
fn most_of_a_shelf_is_read_from_its_words() {
    let angle = Noise {
        roll: 0.1,
        turn: 0.3,
        ..USUAL
    };
    let poor = Noise {
        missed: 10,
        misread: 5,
        ..USUAL
    };
    // The limits are lower for photos taken at an angle, because the photo's edges cut off some packs. More wrong
    // prices than wrong products are allowed; most of these prices were misread.
    for (noise, right, wrong, gaps) in [
        (USUAL, [99, 98, 95], [2, 2, 12], [65, 5]),
        (angle, [94, 93, 90], [2, 2, 12], [60, 5]),
        (poor, [95, 85, 70], [15, 15, 60], [55, 15]),
    ] {
        score(noise, |_, _, _| {}).check(right, wrong, gaps);
    }
}

#[test]
fn almost_everything_is_read_if_a_detector_finds_the_packs() {
    for (known, right) in [(0, [99, 97, 94]), (100, [99, 99, 95])] {
        let detect = |recognised: &mut Recognised, truth: &Truth, seed| {
            recognised.objects = truth.objects(seed, USUAL, known)
        };
        score(USUAL, detect).check(right, [1, 2, 12], [95, 1]);
    }
}

#[test]
fn the_order_of_words_and_objects_does_not_matter() {
    let shop = Shop::new(2, 60);
    let index = Index::new(shop.catalogue.clone());
    for seed in 0..50 {
        let (mut seen, truth) = shop.photo(seed, USUAL);
        if seed % 2 == 0 {
            seen.objects = truth.objects(seed, USUAL, 50);
        }
        let first = shelf(&seen, &index);
        seen.words.reverse();
        seen.objects.reverse();
        assert_eq!(shelf(&seen, &index), first, "seed {seed}");
    }
}

#[test]
fn anything_that_was_recorded_can_be_read() {
    let index = Index::new(Shop::new(3, 20).catalogue);
    let texts = [
        "1,99",
        "KORVIN",
        "",
        "0",
        "999999999999,99",
        "HOLMARA HOLMARA",
        "€",
        "\u{301}\u{fdfa}",
        "2 for 5",
    ];
    let classes = ["product", "price-tag", "gap", "display", "", "000000"];
    let mut rng = Rng(1);
    for round in 0..3000 {
        let mut side = || match round % 3 {
            0 => rng.below(usize::MAX) as i32,
            1 => rng.below(4) as i32,
            _ => rng.below(2000) as i32,
        };
        let corners: Vec<[[i32; 2]; 4]> = (0..12)
            .map(|_| std::array::from_fn(|_| [side(), side()]))
            .collect();
        let mut recognised = Recognised::default();
        for corners in corners {
            let (text, class) = (
                texts[rng.below(texts.len())].into(),
                classes[rng.below(classes.len())].into(),
            );
            let confidence = [f64::NAN, -1.0, 0.5, 1e300][rng.below(4)];
            if rng.chance(50) {
                recognised.words.push(Word {
                    text,
                    confidence,
                    corners,
                });
            } else {
                let area = Area {
                    left: corners[0][0],
                    top: corners[0][1],
                    right: corners[1][0],
                    bottom: corners[1][1],
                };
                recognised.objects.push(Object {
                    class,
                    confidence,
                    area,
                    ..Object::default()
                });
            }
        }
        let shelf = shelf(&recognised, &index);
        assert!(
            shelf
                .facings
                .iter()
                .all(|facing| facing.confidence <= 100 && facing.row < shelf.rows)
        );
    }
}
