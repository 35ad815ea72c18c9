//! What a rep sees on the page, and what untrusted names cannot do to it.

use base64::prelude::*;
use maud::html;
use serde_json::{Value, json};
use sha2::{Digest, Sha256};

use super::*;
use crate::report::Report;

/// A report of one photo, in which every text that somebody else chose is `name`.
fn report(name: &str) -> Value {
    let third = json!({"count": 1, "of": 3, "share": 0.3333});
    let answer = json!({"action": name, "verdict": "not-possible", "note": name});
    let actions = json!([
        {"id": name, "priority": 1, "sku": name, "name": name, "text": name,
            "task": "correct-price", "seen": 2.99, "agreed": 12.49, "photo": 0, "box": [200, 320, 260, 340]},
        {"id": name, "priority": 2, "sku": name, "name": name, "text": name,
            "task": "place", "answer": answer},
    ]);
    let shelves = json!([{"job": 5, "task": 0, "uri": format!("s3://photos/{name}"), "failure": name, "shelf": {
        "width": 400, "height": 700, "rows": 2, "displays": [], "faults": ["blurred"], "gaps": [],
        "facings": [{"sku": name, "confidence": 90, "box": [200, 100, 260, 300], "row": 0, "tag": 0}],
        "tags": [{"price": 2.99, "box": [200, 320, 260, 340], "row": 0}],
    }}]);
    json!({
        "format": 1, "language": "en", "visit": name, "day": "2026-12-01",
        "revision": 2, "catalogue": 7, "complete": true,
        "store": {"store": name, "name": name, "chain": name, "channel": name},
        "photos": {"total": 1, "read": 1, "waiting": 0, "failed": 0, "repeated": 0},
        "actions": actions,
        "questions": [{"id": name, "sku": name, "name": name, "text": name,
            "places": [{"photo": 0, "box": [200, 100, 260, 300]}]}],
        "products": [{"sku": name, "name": name, "picture": "ab12"}],
        "prices_not_checked": [{"sku": name, "name": name, "agreed": 1.99, "seen": 19.9, "why": "far-from-agreed",
            "photo": 0, "box": [200, 320, 260, 340]}],
        "planograms_not_checked": [name],
        "retakes": [{"id": name, "photo": 0, "faults": ["blurred"], "text": "Take photo 1 again: blurred."}],
        "figures": {"availability": third, "out_of_stock": null, "price_compliance": null, "prices_read": null,
            "planogram_compliance": null, "share_targets": null, "displays": third, "perfect_store": 0.5},
        "shares": [
            {"category": name, "kind": "brand", "name": name, "facings": third, "linear": 0.25, "target": 0.4},
            {"category": name, "kind": "unknown", "name": "", "facings": third, "linear": null},
        ],
        "prices": [
            {"sku": name, "name": name, "photo": 0, "box": [100, 320, 160, 340],
                "seen": 1.99, "agreed": null, "ok": null},
            {"sku": name, "name": name, "photo": 0, "box": [200, 320, 260, 340],
                "seen": 2.99, "agreed": 12.49, "ok": false},
        ],
        "planograms": [{"planogram": name, "present": third, "right_shelf": third, "right_position": third,
            "shelves": [{"bay": 1, "shelf": 2, "right_position": third}]}],
        "displays": [
            {"brand": "", "agreed": 3, "found": 1, "certain": 0},
            {"brand": name, "agreed": 2, "found": 1, "certain": 1, "why_not_checked": "brand-not-read"},
        ],
        "not_checked": [{"sku": name, "name": name, "why": "category-not-photographed"}],
        "overlaps": [{"photos": [0, 0], "merged": false, "duplicates": 0}],
        "shelves": shelves,
    })
}

fn page(report: Value) -> String {
    render(&serde_json::from_value::<Report>(report).unwrap())
}

/// The page with a photo, whose bytes are `photo`, and a picture, whose bytes are `picture`.
fn page_with_images(report: Value) -> String {
    let images = Images {
        photos: [(0, b"photo".to_vec())].into(),
        pictures: [("ab12".to_owned(), b"picture".to_vec())].into(),
    };
    render_with(&serde_json::from_value::<Report>(report).unwrap(), &images)
}

/// The words of a page without its tags, as a rep reads them.
fn words(page: &str) -> String {
    let (_, body) = page.split_once("<body").unwrap();
    let (body, _) = body.split_once("<script>").unwrap();
    let pieces = body
        .split('<')
        .map(|piece| piece.split_once('>').map_or(piece, |(_, text)| text));
    pieces
        .filter(|text| !text.trim().is_empty())
        .collect::<Vec<_>>()
        .join("|")
}

#[test]
fn a_rep_reads_first_what_to_do_and_where() {
    let words = words(&page(report("Oat")));
    assert!(
        words.starts_with(
            "Shelf report, 1 December 2026|Oat|1 of 1 photos read · Version 2|\
             Photos to take again|Take photo 1 again: blurred.|Photo 1 |Oat|\
             To do|1. Correct the price of |Oat|: 12.49, not 2.99.|No. |Oat|Photo 1, shelf 1 of 2 from the top|\
             2. Put |Oat| on the shelf: it is missing.|Not possible: |Oat|No. |Oat|\
             Questions|The photos leave these open. Look at the shelf, and answer yes or no. \
             If a place shows the product, give its number too.|\
             No. |Oat|Is |Oat| here?|Place 1| Photo 1, shelf 1 of 2 from the top|\
             Key figures|On the shelf |1 found, 2 open, of 3|33–100%|Displays |2 of 5, 1 open|40–60%|\
             Perfect store |37–80%|\
             Some photos may show the same display, which is counted twice then.|"
        ),
        "{words}"
    );
}

#[test]
fn a_share_that_may_count_facings_twice_is_called_uncertain() {
    let warning = "Oat|Shares are uncertain: some photos may show the same facings";
    let mut report = report("Oat");
    assert!(!words(&page(report.clone())).contains(warning));
    report["shares"][0]["uncertain"] = json!(true);
    assert!(words(&page(report)).contains(warning));
}

#[test]
fn names_stay_text_whatever_they_contain() {
    let hostile = [
        "<script>alert(1)<script>",
        "\"><img src=x onerror=alert(1)>",
        "' onclick='alert(1)",
        "--><svg onload=alert(1)>]]>",
        "<style>*{display:none}",
        "&lt;b&gt; &amp; \u{fffc}",
    ];
    for name in hostile {
        let text = html! { (name) }.into_string();
        assert!(!text.contains(['<', '>', '"']), "{text}");
        assert_eq!(page(report(name)).replace(&text, "Oat"), page(report("Oat")));
        assert_eq!(
            page_with_images(report(name)).replace(&text, "Oat"),
            page_with_images(report("Oat"))
        );
    }
}

#[test]
fn photos_and_pictures_are_embedded_once_and_grey_boxes_stand_in_for_them() {
    let (with, without) = (page_with_images(report("Oat")), page(report("Oat")));
    for bytes in ["photo", "picture"] {
        let url = format!("data:image/jpeg;base64,{}", BASE64_STANDARD.encode(bytes));
        assert_eq!(with.matches(&url).count(), 1, "{bytes}");
    }
    assert_eq!(
        with.matches("href=\"#picture-ab12\"").count(),
        3,
        "two actions and a question"
    );
    assert!(
        with.contains("<span style=\"inset:14.3% 35.0% 57.1% 50.0%\"><bdi>Oat</bdi>"),
        "the name is on the pack"
    );
    assert!(
        with.contains("viewBox=\"97 67 266 266\""),
        "the question shows the pack enlarged"
    );
    assert!(!with.contains("class=\"facings\""));
    assert!(without.contains("class=\"facings\"") && !without.contains("#picture-"));
}

#[test]
fn a_move_marks_where_the_pack_goes() {
    let mut moved = report("Oat");
    moved["actions"] = json!([{"id": "move", "priority": 1, "sku": "Oat", "name": "Oat", "text": "", "task": "move",
        "planogram": "A", "bay": 1, "shelf": 2, "position": 1, "photo": 0, "box": [200, 100, 260, 300],
        "to": {"photo": 0, "box": [0, 350, 40, 700]}}]);
    let page = page_with_images(moved);
    assert!(words(&page).contains("It goes here.| Photo 1 |Oat|Now it is here.| Photo 1, shelf 1"));
    assert!(page.contains("<b style=\"inset:50.0% 90.0% 0.0% 0.0%\"><i>1</i>"));
}

#[test]
fn a_warning_comes_before_all_findings() {
    let mut poor = report("Oat");
    poor["warnings"] = json!([{"problem": "no-rules", "text": "Mind this."}]);
    assert!(words(&page(poor)).contains("Version 2|Mind this.|Photos to take again"));
}

#[test]
fn the_policy_allows_the_script_of_the_page() {
    let hash = BASE64_STANDARD.encode(Sha256::digest(SCRIPT));
    assert!(POLICY.contains(&format!("script-src 'sha256-{hash}'")), "{hash}");
}

#[test]
fn a_very_long_name_is_cut_everywhere() {
    let page = page(report(&"Grießbrei ".repeat(100_000)));
    assert!(!words(&page).contains(&"Grießbrei ".repeat(17)));
}

#[test]
fn a_report_without_photos_is_a_page_without_empty_sections() {
    let mut empty = report("Oat");
    for list in [
        "actions",
        "questions",
        "prices_not_checked",
        "planograms_not_checked",
        "retakes",
        "shares",
        "prices",
        "planograms",
        "displays",
        "not_checked",
        "overlaps",
        "shelves",
    ] {
        empty[list] = json!([]);
    }
    empty["figures"] = json!({});
    empty["photos"] = json!({"total": 0, "read": 0, "waiting": 0, "failed": 0, "repeated": 0});
    assert!(
        words(&page(empty.clone())).ends_with("|No task was found, but not everything could be checked.")
    );
    empty["all_checked"] = json!(true);
    let complete = words(&page(empty.clone()));
    assert!(
        complete.ends_with("|0 of 0 photos read · Version 2|To do|Nothing to do here."),
        "{complete}"
    );

    empty["complete"] = json!(false);
    empty["revision"] = json!(0);
    let preliminary = words(&page(empty));
    assert!(
        preliminary
            .ends_with("|Preliminary.| More will follow when all photos are read.|To do|Nothing to do yet."),
        "{preliminary}"
    );
}

#[test]
fn photos_have_the_names_that_the_rep_gave_them() {
    for (uri, name) in [
        ("file:///visits/M%C3%BCller%20links.jpg", "Müller links.jpg"),
        ("https://photos.example/50%25.jpg", "50%.jpg"),
        ("s3://visits/monday/50%25 off.jpg", "50%25 off.jpg"),
    ] {
        let mut report = report("Oat");
        report["shelves"][0]["uri"] = json!(uri);
        let words = words(&page(report));
        assert!(words.contains(&format!("Photo 1 |{name}|To do")), "{words}");
    }
}

#[test]
fn places_that_no_photo_has_are_left_out() {
    let mut odd = report("Oat");
    odd["actions"][0]["photo"] = json!(99);
    odd["shelves"][0]["shelf"]["width"] = json!(0);
    odd["shelves"][0]["shelf"]["tags"][0]["box"] = json!([i32::MIN, i32::MIN, i32::MAX, i32::MAX]);
    let page = page(odd);
    assert!(page.contains("viewBox=\"0 0 2147483647 2147483647\""));
    assert!(!page.contains("photo-99"));
}

#[test]
fn a_visit_with_twelve_full_photos_fits_into_300_kb() {
    let mut large = report("Holmara Crunchy Oat with Honey 500 g");
    let repeat = |list: &mut Value, times: usize| *list = vec![list[0].clone(); times].into();
    repeat(&mut large["shelves"][0]["shelf"]["facings"], 60);
    repeat(&mut large["shelves"][0]["shelf"]["tags"], 30);
    repeat(&mut large["shelves"], 12);
    repeat(&mut large["actions"], 120);
    repeat(&mut large["prices"], 360);
    repeat(&mut large["not_checked"], 300);
    let size = page(large).len();
    assert!(size < 300_000, "{size}");
}
