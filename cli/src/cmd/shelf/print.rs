//! A shelf report for the terminal. Start with [`report`].

use std::collections::BTreeMap;

use rebound_console::output::{Align, Out, Table, clean, counted};
use rebound_shelf::report::{Bound, DisplayCheck, Figures, Language, Region, Report, Retake, WhyNoPrice};
use rebound_shelf::visit::Answer;

/// Prints a report: warnings, photos to take again, what to do, questions, the key figures, and notes on what is
/// uncertain.
pub fn report(out: &mut Out, report: &Report) -> std::io::Result<()> {
    for warning in &report.warnings {
        out.line(&clean(&warning.text))?;
    }
    for notice in report.language.texts().notices(report) {
        out.line(&clean(&notice))?;
    }
    out.line(&head(report))?;
    if !report.retakes.is_empty() {
        out.line("")?;
        out.table(&mut retakes(report))?;
    }
    if !report.requests.is_empty() {
        let mut table = Table::new(&["PHOTOS TO ADD", "ANSWER", "ID"].map(|title| (title, Align::Left)));
        for request in &report.requests {
            table.row([&request.text, answered(request.answer.as_ref()), &request.id]);
        }
        out.line("")?;
        out.table(&mut table)?;
    }
    if !report.actions.is_empty() {
        out.line("")?;
        out.table(&mut actions(report))?;
    } else if (report.complete || report.is_partial()) && !report.has_open_gaps() {
        let texts = report.language.texts();
        out.line("")?;
        out.line(if report.all_checked {
            texts.no_actions
        } else {
            texts.not_all_checked
        })?;
    }
    if !report.gaps.is_empty() {
        out.line("")?;
        out.table(&mut gaps(report))?;
    }
    if !report.questions.is_empty() {
        out.line("")?;
        out.table(&mut questions(report))?;
    }
    let stock = report.stock();
    if report.figures != Figures::default() || stock.total > 0 {
        out.line("")?;
        if stock.total > 0 {
            out.line(&format!(
                "Must-stock products: {}.",
                Language::English.texts().stock(stock)
            ))?;
        }
        out.table(&mut figures(report))?;
    }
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
        revision if report.newer_answers => format!("revision {revision} with newer answers"),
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
        let place = action.photo.zip(action.area);
        table.row([
            &action.priority.to_string(),
            &action.text,
            &file(report, action.photo),
            &shelf(report, place.map(|(photo, area)| Region { photo, area })),
            answered(action.answer.as_ref()),
            &action.id,
        ]);
    }
    table
}

/// The questions, each with the likeliest of its places.
fn gaps(report: &Report) -> Table {
    let mut table = Table::new(
        &["GAPS TO REFILL", "TAG", "PHOTO", "SHELF", "ANSWER", "ID"].map(|title| (title, Align::Left)),
    );
    for gap in &report.gaps {
        let likeliest = gap
            .proposals
            .iter()
            .find(|proposal| gap.confirmed().is_none_or(|sku| sku == proposal.sku));
        let product = likeliest.and_then(|proposal| report.product(&proposal.sku));
        let price = gap.tag.as_ref().and_then(|tag| tag.reading());
        table.row([
            &product.map_or_else(|| gap.text.clone(), |product| format!("Perhaps {}", product.name)),
            &price.map_or_else(|| "-".to_owned(), |price| price.to_string()),
            &file(report, Some(gap.region.photo)),
            &shelf(report, Some(gap.region)),
            answered(gap.answer.as_ref()),
            likeliest.map_or(&gap.id, |proposal| &proposal.id),
        ]);
    }
    table
}

fn questions(report: &Report) -> Table {
    let mut table = Table::new(&[
        ("QUESTIONS", Align::Left),
        ("PLACES", Align::Right),
        ("PHOTO", Align::Left),
        ("SHELF", Align::Left),
        ("ANSWER", Align::Left),
        ("ID", Align::Left),
    ]);
    for question in &report.questions {
        let first = question.places.first().copied();
        table.row([
            &question.text,
            &question.places.len().to_string(),
            &file(report, first.map(|place| place.photo)),
            &shelf(report, first),
            answered(question.answer.as_ref()),
            &question.id,
        ]);
    }
    table
}

/// The name of a photo's file.
fn file(report: &Report, photo: Option<u32>) -> String {
    let photo = photo.and_then(|photo| report.shelves.get(photo as usize));
    photo.map_or("-".to_owned(), |photo| photo.file().into_owned())
}

/// The shelf row of a place, such as `2 of 4`. Rows are counted from the top of its photo.
fn shelf(report: &Report, region: Option<Region>) -> String {
    let place = || {
        let photo = report.shelves.get(region?.photo as usize)?;
        photo.shelf.as_ref()?.row_at(region?.area)
    };
    place().map_or("-".to_owned(), |(row, rows)| format!("{} of {rows}", row + 1))
}

/// The rep's answer, spelt as `rebound visit answer` accepts it.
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
    let (stock, bounds) = (report.stock().bound(), report.bounds());
    let lacking = stock.map(|stock| Bound {
        count: stock.of.saturating_sub(stock.count),
        on_word: 0,
        ..stock
    });
    for (name, limit, bound) in [
        ("on-shelf availability", "least", stock),
        ("out of stock", "most", lacking),
        ("prices as agreed", "least", bounds.price_compliance),
        ("prices read", "least", Bound::new(figures.prices_read, 0)),
        ("planogram", "least", bounds.planogram_compliance),
        ("share targets reached", "least", bounds.share_targets),
        ("displays", "least", bounds.displays),
    ] {
        let Some(bound) = bound else { continue };
        let name = if bound.open > 0 {
            &format!("{name}, at {limit}")
        } else {
            name
        };
        table.row([
            name,
            &bound.count.to_string(),
            &bound.of.to_string(),
            &percent(bound.share()),
        ]);
        if bound.on_word > 0 {
            table.row(["of these, on the rep's word", &bound.on_word.to_string(), "", ""]);
        }
    }
    if let Some([score, most]) = report.score_range() {
        if most > score {
            table.row(["perfect store, at least", "", "", &percent(score)]);
            table.row(["perfect store, at most", "", "", &percent(most)]);
        } else {
            table.row(["perfect store", "", "", &percent(score)]);
        }
        if let Some(lower) = figures.perfect_store_on_photos.filter(|lower| *lower < score) {
            table.row(["perfect store, by photos alone", "", "", &percent(lower)]);
        }
    }
    table
}

/// Sentences that say what in the report is uncertain or was not checked.
fn doubts(report: &Report) -> Vec<String> {
    let texts = Language::English.texts();
    let mut doubts = Vec::new();
    if report.all_displays().any(DisplayCheck::is_doubtful) {
        doubts.push(texts.displays_twice.to_owned());
    }
    if report.shares.iter().any(|share| share.uncertain) {
        doubts.push(texts.shares_uncertain.to_owned());
    }
    for check in report.all_displays() {
        if let Some(why) = check.why_not_checked {
            let brand = match check.name() {
                "" => String::new(),
                brand => format!(" of {}", clean(brand)),
            };
            let why = (texts.why_no_displays)(why);
            doubts.push(format!("Not checked: displays{brand}. {why}."));
        }
    }
    let mut reasons: BTreeMap<_, u64> = BTreeMap::new();
    for product in &report.not_checked {
        *reasons.entry(texts.reason(product)).or_default() += 1;
    }
    for (why, count) in reasons {
        let products = counted(count, "must-stock product");
        doubts.push(format!("Not checked: {products}. {why}."));
    }
    let open = report
        .questions
        .iter()
        .filter(|question| question.answer.is_none())
        .count();
    if open > 0 {
        let questions = counted(open as u64, "open question");
        doubts.push(format!(
            "The score is not settled: {questions}. `rebound visit answer` takes yes or no."
        ));
    }
    for planogram in &report.planograms_not_checked {
        doubts.push(format!(
            "Not checked: planogram {}. {}.",
            clean(planogram),
            texts.why_no_planogram
        ));
    }
    let mut prices: BTreeMap<_, u64> = BTreeMap::new();
    for price in &report.prices_not_checked {
        let why = (texts.why_no_price)(price.why);
        match price.seen {
            Some(seen) if price.why == WhyNoPrice::FarFromAgreed => doubts.push(clean(&format!(
                "Not checked: the price of {} {}, {} and not {}. {why}.",
                price.sku,
                price.name,
                texts.reading(seen, price.cents_unread),
                price.agreed
            ))),
            _ => *prices.entry(why).or_default() += 1,
        }
    }
    for (why, count) in &prices {
        doubts.push(format!("Not checked: {}. {why}.", counted(*count, "price")));
    }
    if !report.not_checked.is_empty() || !prices.is_empty() {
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
