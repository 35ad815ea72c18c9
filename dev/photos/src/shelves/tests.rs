use std::collections::BTreeMap;

use rebound_shelf::catalogue::Product;
use rebound_shelf::report::Question;
use serde_json::{Value, json};

use super::figures::{Kind, Readings, Verdicts};
use super::*;

/// The products `1` to `9`. All but the last have a picture.
fn catalogue() -> Catalogue {
    let product = |number: u32| Product {
        sku: number.to_string(),
        name: format!("Product {number}"),
        pictures: (number < 9)
            .then(|| format!("{number:064}"))
            .into_iter()
            .collect(),
        ..Product::default()
    };
    Catalogue {
        products: (1..=9).map(product).collect(),
        ..Catalogue::default()
    }
}

/// The box of the pack at this place in a row.
fn place(at: i32) -> Value {
    json!([20 + at * 100, 100, 116 + at * 100, 300])
}

fn set(folder: &Path, labels: Value) -> Set {
    std::fs::write(folder.join(boxes::FILE), json!({"a b.png": labels}).to_string()).expect("writes");
    Set::open(folder, None).expect("a truth")
}

fn recorded(set: &Set, lines: &str) -> Result<Results, ShelvesError> {
    let path = set.path("results.jsonl");
    std::fs::write(&path, lines).expect("writes");
    results::read(&path, set)
}

#[test]
fn boxes_names_and_prices_are_counted_and_the_mistakes_shown() {
    let folder = tempfile::tempdir().expect("a folder");
    let pack = |at, sku: Value| json!({"class": "product", "box": place(at), "sku": sku});
    let tag =
        |left: i32, price| json!({"class": "price-tag", "box": [left, 305, left + 80, 345], "price": price});
    let objects = json!([
        pack(0, json!("1")), pack(1, json!("2")), pack(2, json!("3")), pack(3, Value::Null), pack(4, json!("4")),
        {"class": "product", "box": place(5)}, {"box": [615.5, 90, 720, 310], "ignore": true},
        tag(30, "1.99"), tag(130, "2,49"), tag(230, "0.99"),
    ]);
    let set = set(
        folder.path(),
        json!({"width": 900, "height": 400, "objects": objects}),
    );
    let found = |at, class| json!({"class": class, "confidence": 0.95, "box": place(at)});
    let found_tag =
        |left: i32| json!({"class": "price-tag", "confidence": 0.9, "box": [left, 305, left + 80, 345]});
    let word = |left: i32, text| {
        let right = left + 60;
        json!({"text": text, "confidence": 0.99, "box": [[left, 312], [right, 312], [right, 340], [left, 340]]})
    };
    // As a customer's detector gives them. The pack at place 4 is missed, and there is none at place 7.
    let objects = [
        found(0, "1"),
        found(1, "5"),
        found(2, "product"),
        found(3, "6"),
        found(5, "7"),
        found(6, "8"),
        found(7, "9"),
        found_tag(30),
        found_tag(130),
        found_tag(230),
    ];
    let result =
        json!({"kind": "objects", "objects": objects, "words": [word(40, "1.99"), word(140, "2.99")]});
    let line = json!({"uri": "file:///else/where/a%20b.png", "output": result, "processor_ms": 1500});
    let results = recorded(&set, &format!("{line}\n{}", json!({"photo": "other.png"}))).expect("results");
    let score = set.score(catalogue(), &results, 1).expect("scores");

    let packs = score.packs.expect("the truth has packs");
    assert_eq!((packs.expected, packs.reported, packs.right), (6, 6, 5));
    assert_eq!((score.gaps, score.processor_seconds), (None, Some(1.5)));
    let readings = |[labelled, right, wrong, unread, not_found]: [u64; 5]| Readings {
        labelled,
        right,
        wrong,
        unread,
        not_found,
    };
    assert_eq!(score.names, readings([4, 1, 1, 1, 1]));
    assert_eq!(score.names_without_picture, readings([1, 0, 1, 0, 0]));
    assert_eq!(score.prices, readings([3, 1, 1, 1, 0]));
    assert!(
        score
            .rows()
            .contains(&("names of confidence 90 to 96 %: right".to_owned(), 1, 3))
    );
    assert_eq!(
        score.absent.listed, 0,
        "one pack is not labelled, so it may be any product"
    );
    let kinds: Vec<Kind> = score.mistakes.iter().map(|mistake| mistake.kind).collect();
    use Kind::*;
    assert_eq!(
        kinds,
        [
            WrongName, WrongName, WrongPrice, FalseFind, NotFound, NoName, NoPrice
        ]
    );

    image::RgbImage::new(900, 400)
        .save(set.path("a b.png"))
        .expect("writes");
    let path = folder.path().join("sheet.png");
    sheet::write(&path, &set, &score.mistakes, 6, &BTreeMap::new()).expect("draws");
    let sheet = image::open(&path).expect("a picture").into_rgb8();
    assert!(
        sheet.pixels().any(|pixel| pixel.0 == [255, 0, 200]),
        "boxes are marked"
    );

    results::write(&path, &results).expect("writes");
    assert_eq!(results::read(&path, &set).expect("reads"), results);
}

#[test]
fn lists_have_the_photos_products_and_three_that_are_surely_absent() {
    let folder = tempfile::tempdir().expect("a folder");
    let objects = json!([
        {"class": "product", "box": place(0), "sku": "1"},
        {"class": "product", "box": place(1)},
        {"class": "product", "box": place(2), "sku": "3", "ignore": true},
    ]);
    let labels =
        json!({"width": 900, "height": 400, "objects": objects, "present": ["2", "9"], "maybe": ["4"]});
    let set = set(folder.path(), labels);
    let list = |seed| {
        lists::draw(&set.boxes, &catalogue(), seed)
            .remove("a b.png")
            .expect("a list")
    };
    let drawn: BTreeSet<String> = (0..20).flat_map(|seed| list(seed).absent).collect();
    assert_eq!(Vec::from_iter(drawn), ["5", "6", "7", "8"]);
    let list = list(1);
    assert_eq!((list.present.join(" "), list.absent.len()), ("1 2".to_owned(), 3));

    let recorded =
        serde_json::from_value(json!({"photo": "a b.png", "result": {}})).expect("a line of results");
    let mut report = report("a b.png", &recorded, &Index::new(catalogue()));
    let claim =
        |sku: &String| json!({"id": sku, "priority": 1, "task": "place", "sku": sku, "name": "", "text": ""});
    report.actions =
        serde_json::from_value(json!([claim(&list.present[0]), claim(&list.absent[0])])).expect("actions");
    let question = json!({"id": "", "sku": list.absent[1], "name": "", "text": "", "places": []});
    report.questions = vec![serde_json::from_value::<Question>(question).expect("a question")];
    let mut score = ShelfScore::default();
    score.add_list("a b.png", &set.boxes["a b.png"], &list, &report);
    let verdicts = |listed, asked| Verdicts {
        listed,
        claimed: 1,
        asked,
        not_checked: 0,
    };
    assert_eq!((score.present, score.absent), (verdicts(2, 0), verdicts(3, 1)));
    assert_eq!(
        (score.mistakes[0].kind, &*score.mistakes[0].truth),
        (Kind::FalseClaim, "1")
    );
}

#[test]
fn gaps_are_scored_without_a_catalogue() {
    let folder = tempfile::tempdir().expect("a folder");
    let gap = json!({"class": "gap", "confidence": 0.9, "box": place(1)});
    let set = set(
        folder.path(),
        json!({"width": 2000, "height": 1000, "objects": [{"class": "gap", "box": place(1)}]}),
    );
    let pack = |at| json!({"class": "product", "confidence": 0.9, "box": place(at)});
    let objects = [pack(0), gap, pack(2), pack(3), pack(4), pack(5), pack(6)];
    let line = json!({"photo": "a b.png", "result": {"kind": "objects", "objects": objects}});
    let results = recorded(&set, &line.to_string()).expect("is read");
    let score = set.score(Catalogue::default(), &results, 1).expect("scores");
    assert_eq!(score.gaps.and_then(|gaps| gaps.recall), Some(1.0));
}

#[test]
fn a_failed_photo_finds_nothing_and_bad_files_are_named() {
    let folder = tempfile::tempdir().expect("a folder");
    let set = set(
        folder.path(),
        json!({"width": 9, "height": 9, "objects": [{"class": "gap", "box": place(0)}]}),
    );
    let scored = |lines: &str| set.score(catalogue(), &recorded(&set, lines)?, 1);
    let score = scored(r#"{"photo": "a b.png", "result": null}"#).expect("scores");
    assert_eq!(
        (score.failed, score.gaps.and_then(|gaps| gaps.recall)),
        (1, Some(0.0))
    );
    let refused = |lines| scored(lines).expect_err("is refused").to_string();
    assert!(refused(r#"{"photo": "b.png"}"#).contains("no result is for a photo"));
    assert!(refused("{\"photo\": \"b.png\"}\n{}").contains("at line 2"));
    for (object, part) in [
        (json!({"box": [5, 5, 1, 9]}), "[left, top, right, bottom]"),
        (
            json!({"box": place(0), "price": "cheap"}),
            "\"cheap\" is not a price",
        ),
    ] {
        let truth = json!({"a.png": {"width": 9, "height": 9, "objects": [object]}});
        std::fs::write(folder.path().join(boxes::FILE), truth.to_string()).expect("writes");
        let said = Set::open(folder.path(), None)
            .err()
            .expect("is refused")
            .to_string();
        assert!(said.contains(part), "{said}");
    }
}
