//! Reads the prices on tags in the styles of real shops.

use super::boxes::{compared, object};
use super::*;
use crate::catalogue::{Period, PriceRule, Scope};

/// A line on a tag of 100 by 50 pixels: its text and its box.
type Line = (&'static str, [i32; 4]);

const LARGE: [i32; 4] = [40, 10, 95, 40];
const WHOLE: [i32; 4] = [50, 10, 70, 40];
const RAISED: [i32; 4] = [70, 10, 90, 26];
const SMALL: [i32; 4] = [2, 28, 34, 42];

/// The words of tags that stand 200 pixels apart.
fn words(tags: &[&[Line]]) -> Vec<Word> {
    let lines = (1..)
        .zip(tags)
        .flat_map(|(at, lines)| lines.iter().map(move |line| (200 * at, line)));
    let word = |(x, &(text, [left, top, right, bottom])): (i32, &Line)| Word {
        text: text.into(),
        confidence: 0.9,
        corners: [
            [x + left, top],
            [x + right, top],
            [x + right, bottom],
            [x + left, bottom],
        ],
    };
    lines.map(word).collect()
}

/// The prices of a shelf in a store whose price list has this price in this currency.
fn prices(recognised: &Recognised, list: Option<(u32, &str)>) -> String {
    let rule = |(price, currency): (u32, &str)| PriceRule {
        scope: Scope::AllStores,
        sku: "0".into(),
        price: Price(price),
        tolerance: Price(0),
        currency: currency.into(),
        period: Period::default(),
    };
    let index = Index::new(Catalogue {
        prices: Vec::from_iter(list.map(rule)),
        ..Catalogue::default()
    });
    let tags = shelf(recognised, &index).tags.into_iter();
    let prices = tags.map(|tag| tag.reading().map_or("-".into(), |price| price.to_string()));
    prices.collect::<Vec<String>>().join(" ")
}

/// The prices of tags that a detector has found.
fn boxed(tags: &[&[Line]], list: Option<(u32, &str)>) -> String {
    let boxes = (1..=tags.len() as i32).map(|at| object(Object::TAG, [200 * at, 0, 200 * at + 100, 50]));
    let pack = object(Object::PRODUCT, [200, -150, 300, 0]);
    prices(&compared(boxes.chain([pack]).collect(), words(tags)), list)
}

#[test]
fn the_price_is_the_largest_print_and_no_price_is_better_than_a_wrong_one() {
    let tags: [(&[Line], &str); 14] = [
        (&[("1", WHOLE), ("99", RAISED)], "1.99"),
        (&[("€12,", WHOLE), ("49", RAISED), ("5.31", SMALL)], "12.49"),
        (&[("199", LARGE), ("99", RAISED)], "1.99"),
        (&[("12,-", LARGE)], "12.00"),
        (&[("198円", LARGE), ("213.84", SMALL)], "198.00"),
        (&[("1,99", LARGE), ("2,49", SMALL)], "1.99"),
        (&[("-30%", LARGE), ("1,39", SMALL)], "1.39"),
        (&[("4006381333931", LARGE), ("500 g", SMALL)], "-"),
        // The cents were not read, or the price was misread. The unit price does not stand in.
        (&[("1", WHOLE), ("5.31", SMALL)], "-"),
        (&[("1°99", LARGE), ("5.31", SMALL)], "-"),
        (&[("5.31", SMALL), ("€/kg", [36, 28, 60, 42])], "-"),
        (&[("5.31", [2, 40, 20, 48])], "-"),
        (&[("1,99", LARGE), ("2,49", [0, 10, 39, 39])], "-"),
        (&[("2 for 5", LARGE), ("5.31", SMALL)], "-"),
    ];
    for (lines, wanted) in tags {
        assert_eq!(boxed(&[lines], Some((199, "EUR"))), wanted, "{lines:?}");
    }
    let large: &[Line] = &[("1,99", LARGE)];
    let old_price_alone: &[Line] = &[("2,49", SMALL)];
    assert_eq!(boxed(&[large, large, old_price_alone], None), "1.99 1.99 -");
}

#[test]
fn the_price_list_or_the_other_tags_say_what_bare_digits_mean() {
    let bare: &[Line] = &[("199", LARGE)];
    assert_eq!(boxed(&[bare], Some((249, ""))), "1.99");
    assert_eq!(boxed(&[bare], Some((24800, ""))), "199.00");
    assert_eq!(boxed(&[bare], Some((1000, "jpy"))), "199.00");
    assert_eq!(boxed(&[bare], None), "-");
    assert_eq!(boxed(&[bare; 3], None), "- - -", "the cents may be lost");
    assert_eq!(
        boxed(&[&[("369", LARGE)], &[("36", LARGE)]], Some((3290, "NOK"))),
        "- 36.??"
    );
    assert_eq!(
        boxed(&[&[("2 70", LARGE)]], Some((24800, ""))),
        "-",
        "a stray space"
    );
    assert_eq!(boxed(&[bare, &[("2", WHOLE), ("49", RAISED)]], None), "1.99 2.49");
    assert_eq!(
        boxed(
            &[bare, &[("¥248", LARGE)], &[("88円", LARGE), ("税込", SMALL)]],
            None
        ),
        "199.00 248.00 88.00"
    );
    assert_eq!(
        boxed(&[&[("99", LARGE)]], Some((249, ""))),
        "-",
        "the cents alone"
    );
}

#[test]
fn raised_cents_are_read_without_a_detector() {
    let loose = |tags: &[&[Line]]| {
        let words = words(tags);
        prices(
            &Recognised {
                words,
                ..Recognised::default()
            },
            Some((199, "EUR")),
        )
    };
    let glued: &[Line] = &[("479", LARGE)];
    let apart: &[Line] = &[("1", WHOLE), ("49", RAISED), ("5.31", SMALL)];
    assert_eq!(loose(&[glued, apart]), "4.79 1.49");
    assert_eq!(loose(&[apart, apart, &[("5.31", SMALL)]]), "1.49 1.49");
    assert_eq!(loose(&[glued, glued, glued]), "4.79 4.79 4.79");
}

#[test]
fn a_recognisers_price_is_stated_as_far_as_it_was_read_unless_it_is_far_from_the_others() {
    for (read, wanted) in [
        ("36.90 36.?? 36 ? 3x", "36.90 36.?? 36.?? - -"),
        ("36.90 29.90 3.90 41.50", "36.90 29.90 - 41.50"),
        ("36.90 19.90 3.90 81.50", "36.90 19.90 3.90 81.50"),
        ("198 98 1280", "198.00 98.00 1280.00"),
        ("36.90 4590 29.?? 12.90 3.?? 61.60", "36.90 - 29.?? 12.90 - 61.60"),
        ("1.99 2.49 1.49 14.99 19.99", "1.99 2.49 1.49 14.99 19.99"),
    ] {
        let tags = (1..).zip(read.split(' ')).map(|(at, price)| Object {
            tag_price: Some(price.into()),
            ..object(Object::TAG, [200 * at, 0, 200 * at + 100, 50])
        });
        assert_eq!(prices(&compared(tags.collect(), Vec::new()), None), wanted);
    }
}
