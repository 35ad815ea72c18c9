//! A shelf report for the terminal. Start with [`report`].

use std::collections::BTreeMap;

use rebound_console::output::{Align, Out, Table, clean, counted};
use rebound_shelf::report::{Action, DisplayCheck, Language, Ratio, Report, Retake};
use rebound_shelf::visit::Answer;

/// Prints a report: photos to take again, what to do, the key figures, and notes on what is uncertain.
pub fn report(out: &mut Out, report: &Report) -> std::io::Result<()> {
    out.line(&head(report))?;
    if !report.retakes.is_empty() {
        out.line("")?;
        out.table(&mut retakes(report))?;
    }
    if !report.actions.is_empty() {
        out.line("")?;
        out.table(&mut actions(report))?;
    }
    out.line("")?;
    out.table(&mut figures(report))?;
    let doubts = doubts(report);
    if !doubts.is_empty() {
        out.line("")?;
    }
    doubts.iter().try_for_each(|doubt| out.line(doubt))
}

fn head(report: &Report) -> String {
    let photos = report.photos;
    let store = match (report.store.store.as_str(), report.store.name.as_str()) {
        ("", _) => String::new(),
        (store, "") => format!(" to {store}"),
        (store, name) => format!(" to {name} ({store})"),
    };
    let state = match report.revision {
        0 => "preliminary".to_owned(),
        revision => format!("revision {revision}"),
    };
    clean(&format!(
        "Visit {}{store} on {}, {state}: {} read, {} waiting, {} failed.",
        report.visit,
        report.day,
        counted(photos.read.into(), "photo"),
        photos.waiting,
        photos.failed
    ))
}

fn retakes(report: &Report) -> Table {
    let mut table = Table::new(&[
        ("PHOTOS TO TAKE AGAIN", Align::Left),
        ("FILE", Align::Left),
        ("ANSWER", Align::Left),
        ("ID", Align::Left),
    ]);
    for Retake {
        id,
        photo,
        text,
        answer,
        ..
    } in &report.retakes
    {
        table.row([text, &file(report, Some(*photo)), answered(answer.as_ref()), id]);
    }
    table
}

fn actions(report: &Report) -> Table {
    let mut table = Table::new(&[
        ("", Align::Right),
        ("TO DO", Align::Left),
        ("PHOTO", Align::Left),
        ("SHELF", Align::Left),
        ("ANSWER", Align::Left),
        ("ID", Align::Left),
    ]);
    for action in &report.actions {
        table.row([
            &action.priority.to_string(),
            &action.text,
            &file(report, action.photo),
            &shelf(report, action),
            answered(action.answer.as_ref()),
            &action.id,
        ]);
    }
    table
}

/// The name of a photo's file.
fn file(report: &Report, photo: Option<u32>) -> String {
    let photo = photo.and_then(|photo| report.shelves.get(photo as usize));
    photo.map_or("-".to_owned(), |photo| photo.file().into_owned())
}

/// The shelf row that an action concerns, such as `2 of 4`. Rows are counted from the top of the action's photo.
fn shelf(report: &Report, action: &Action) -> String {
    let place = || {
        let photo = report.shelves.get(action.photo? as usize)?;
        photo.shelf.as_ref()?.row_at(action.area?)
    };
    place().map_or("-".to_owned(), |(row, rows)| format!("{} of {rows}", row + 1))
}

/// The rep's answer to an action, spelt as `rebound visit answer` accepts it.
fn answered(answer: Option<&Answer>) -> &'static str {
    answer.map_or("", |answer| answer.verdict.name())
}

fn figures(report: &Report) -> Table {
    let figures = &report.figures;
    let mut table = Table::new(&[
        ("FIGURE", Align::Left),
        ("", Align::Right),
        ("OF", Align::Right),
        ("SHARE", Align::Right),
    ]);
    let percent = |share: f64| format!("{:.1} %", share * 100.0);
    for (name, ratio) in [
        ("on-shelf availability", figures.availability),
        ("out of stock", figures.out_of_stock),
        ("prices as agreed", figures.price_compliance),
        ("prices read", figures.prices_read),
        ("planogram", figures.planogram_compliance),
        ("share targets reached", figures.share_targets),
        ("displays", figures.displays),
    ] {
        if let Some(Ratio { count, of, share }) = ratio {
            table.row([name, &count.to_string(), &of.to_string(), &percent(share)]);
        }
    }
    if let Some(score) = figures.perfect_store {
        table.row(["perfect store", "", "", &percent(score)]);
    }
    table
}

/// Sentences that say what in the report is uncertain or was not checked.
fn doubts(report: &Report) -> Vec<String> {
    let texts = Language::English.texts();
    let mut doubts = Vec::new();
    if report.displays.iter().any(DisplayCheck::is_doubtful) {
        doubts.push(texts.displays_twice.to_owned());
    }
    if report.shares.iter().any(|share| share.uncertain) {
        doubts.push(texts.facings_twice.to_owned());
    }
    for check in &report.displays {
        if let Some(why) = check.why_not_checked {
            let brand = match check.brand.as_str() {
                "" => String::new(),
                brand => format!(" of {}", clean(brand)),
            };
            let why = (texts.why_no_displays)(why);
            doubts.push(format!("Not checked: displays{brand}. {why}."));
        }
    }
    let mut reasons: BTreeMap<_, u64> = BTreeMap::new();
    for product in &report.not_checked {
        *reasons.entry(product.why).or_default() += 1;
    }
    for (why, count) in reasons {
        let products = counted(count, "must-stock product");
        let why = (texts.why_not_checked)(why);
        doubts.push(format!("Not checked: {products}. {why}."));
    }
    if !report.not_checked.is_empty() {
        doubts.push("-o json names these products.".to_owned());
    }
    doubts
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn each_task_has_its_photo_shelf_and_answer() {
        let oat = json!({"box": [10, 10, 20, 30], "row": 1, "confidence": 90});
        let photo = json!({"job": 1, "task": 0, "uri": "file:///visits/Regal%20links.jpg", "shelf": {
            "width": 100, "height": 100, "rows": 4, "facings": [oat], "tags": [], "gaps": [], "displays": [],
            "faults": ["blurred"]}});
        let answer = json!({"action": "move:1.1.1:oat", "verdict": "not-possible"});
        let mut report: Report = serde_json::from_value(json!({
            "format": 1, "language": "en", "visit": "monday", "day": "2026-12-01", "revision": 0, "catalogue": 1,
            "store": {"store": "7", "name": "Corner\u{1b}[2J", "chain": "", "channel": ""}, "complete": false,
            "photos": {"total": 2, "read": 1, "waiting": 1, "failed": 0, "repeated": 0},
            "actions": [{"id": "move:1.1.1:oat", "priority": 1, "task": "move", "planogram": "A", "bay": 1,
                "shelf": 1, "position": 1, "sku": "oat", "name": "Oat", "photo": 0, "box": [10, 10, 20, 30],
                "text": "Move Oat.", "answer": answer}],
            "retakes": [{"id": "retake:1", "photo": 0, "faults": ["blurred"], "text": "Take photo 1 again: blurred."}],
            "figures": {}, "shares": [], "prices": [], "planograms": [], "overlaps": [], "shelves": [photo],
            "not_checked": [{"sku": "nut", "name": "Nut", "why": "photos-missing"}],
        }))
        .unwrap();
        assert_eq!(
            head(&report),
            "Visit monday to Corner (7) on 2026-12-01, preliminary: 1 photo read, 1 waiting, 0 failed."
        );
        let rows = |mut table: Table| -> Vec<String> {
            let text = table.render(false, None);
            let words = |line: &str| line.split_whitespace().collect::<Vec<_>>().join(" ");
            text.lines().skip(1).map(words).collect()
        };
        assert_eq!(
            rows(retakes(&report)),
            ["Take photo 1 again: blurred. Regal links.jpg retake:1"]
        );
        assert_eq!(
            rows(actions(&report)),
            ["1 Move Oat. Regal links.jpg 2 of 4 not-possible move:1.1.1:oat"]
        );
        assert_eq!(
            doubts(&report),
            [
                "Not checked: 1 must-stock product. Photos are still missing.",
                "-o json names these products."
            ]
        );
        report.actions[0].photo = None;
        assert_eq!(
            rows(actions(&report)),
            ["1 Move Oat. - - not-possible move:1.1.1:oat"]
        );
    }
}
