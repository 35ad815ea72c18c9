//! Checks that the published schema matches the reports: each field and value in the schema occurs in some report, and
//! the other way round. Start with the test.

use std::collections::BTreeSet;

use serde_json::Value;

use super::store::{Visited, catalogue};
use crate::look::Look;
use crate::price::Price;
use crate::report::bays::Design;
use crate::report::{
    Cause, DisplayCheck, Language, Listing, NotChecked, Overlap, PhotoRequest, Presence, PriceNotChecked,
    Problem, Report, Section, Subject, Warning, WhyNoDisplays, WhyNoPrice, WhyNotChecked,
};
use crate::shelf::{Display, Fault, ItemRef};
use crate::visit::{Answer, Outcome, SceneKind, Verdict};

/// Compares values with a schema, and notes which of its parts they use. Knows the keywords that the published schema
/// has.
struct Checker {
    schema: Value,
    /// JSON pointers to the schema's properties and `enum` values that have occurred in the checked values.
    used: BTreeSet<String>,
}

impl Checker {
    fn check(&mut self, value: &Value, at: &str) {
        let rules = self
            .schema
            .pointer(at)
            .and_then(Value::as_object)
            .expect(at)
            .clone();
        for (keyword, rule) in &rules {
            let list = || rule.as_array().expect(at);
            let length = || value.as_array().expect(at).len() as u64;
            let fits = match keyword.as_str() {
                "$ref" => {
                    self.check(value, rule.as_str().expect(at).trim_start_matches('#'));
                    true
                }
                "type" => match rule.as_str() {
                    Some(kind) => is(value, kind),
                    None => list().iter().any(|kind| is(value, kind.as_str().expect(at))),
                },
                "const" => value == rule,
                "enum" => {
                    self.used.insert(format!("{at}/enum/{value}"));
                    list().contains(value)
                }
                "minimum" => value
                    .as_f64()
                    .is_none_or(|number| number >= rule.as_f64().expect(at)),
                "maximum" => value
                    .as_f64()
                    .is_none_or(|number| number <= rule.as_f64().expect(at)),
                "minItems" => length() >= rule.as_u64().expect(at),
                "maxItems" => length() <= rule.as_u64().expect(at),
                "items" => {
                    let items = value.as_array().expect(at);
                    items
                        .iter()
                        .for_each(|item| self.check(item, &format!("{at}/items")));
                    true
                }
                "required" => list()
                    .iter()
                    .all(|name| value.get(name.as_str().expect(at)).is_some()),
                "properties" => {
                    for (name, value) in value.as_object().expect(at) {
                        let property = format!("{at}/properties/{name}");
                        assert!(rule.get(name).is_some(), "the schema does not name {property}");
                        self.check(value, &property);
                        self.used.insert(property);
                    }
                    true
                }
                // The schema uses `oneOf` only for values that may be null.
                "oneOf" => {
                    if !value.is_null() {
                        self.check(value, &format!("{at}/oneOf/0"));
                    }
                    list().len() == 2 && list()[1]["type"] == "null"
                }
                "$schema" | "$defs" | "title" | "description" | "format" => true,
                _ => panic!("{at}: the checker does not know {keyword}"),
            };
            assert!(fits, "{value} at {at} breaks {keyword}: {rule}");
        }
    }
}

fn is(value: &Value, kind: &str) -> bool {
    match kind {
        "null" => value.is_null(),
        "boolean" => value.is_boolean(),
        "integer" => value.is_u64() || value.is_i64(),
        "number" => value.is_number(),
        "string" => value.is_string(),
        "array" => value.is_array(),
        "object" => value.is_object(),
        _ => panic!("no type of JSON: {kind}"),
    }
}

/// Adds to `names` a JSON pointer for each property and each `enum` value in `schema`. `at` points to `schema` itself.
fn named(schema: &Value, at: &str, names: &mut BTreeSet<String>) {
    for (keyword, rule) in schema.as_object().into_iter().flatten() {
        let at = format!("{at}/{keyword}");
        match (keyword.as_str(), rule) {
            ("enum", Value::Array(values)) => {
                names.extend(values.iter().map(|value| format!("{at}/{value}")))
            }
            ("properties" | "$defs", Value::Object(schemas)) => {
                for (name, schema) in schemas {
                    let at = format!("{at}/{name}");
                    named(schema, &at, names);
                    if keyword == "properties" {
                        names.insert(at);
                    }
                }
            }
            ("items", schema) => named(schema, &at, names),
            _ => {}
        }
    }
}

/// A report that has everything that a report can have.
fn everything() -> Report {
    let catalogue = catalogue()
        .must_stock(&[("oat", 3, 2), ("nut", 1, 1), ("bran", 1, 1), ("mint", 1, 1)])
        .prices(&[("nut", 249), ("corn", 149)])
        .targets(&[("cereals", "Holmara", 400, 3)])
        .planned("oat*2 nut*2 corn\nrice*2 wheat*2");
    let photo = "oat*2=199 _*2=249 corn=179 wheat*2=99 ? ?Greniva\nrice*2=?";
    let mut visited = Visited::new(catalogue, &[photo, "oat*2=199 _*2=249 corn=179"]);
    visited.add(Outcome::Failed("no JPEG".into()), None);
    let place = Some(ItemRef { photo: 0, index: 0 });
    let second = visited.shelves[1].as_mut().expect("it was read");
    second
        .facings
        .iter_mut()
        .for_each(|facing| facing.duplicate_of = place);
    second.tags.iter_mut().for_each(|tag| tag.duplicate_of = place);
    second.gaps.iter_mut().for_each(|gap| gap.duplicate_of = place);
    second.displays = vec![Display {
        brand: Some("Holmara".into()),
        material: Some("Summer".into()),
        area: second.facings[0].area,
        duplicate_of: place,
        maybe_duplicate_of: place,
    }];
    visited.overlaps = vec![Overlap {
        photos: [0, 1],
        merged: true,
        ambiguous: true,
        duplicates: 3,
    }];
    visited.answer("retake:s3://photos/002.jpg", Verdict::Done);
    visited.answer("missing:nut", Verdict::NotPossible);
    visited.answer("missing:bran", Verdict::Wrong);
    visited.answer("facings:mint", Verdict::Done);

    let mut report = visited.report();
    report.shelves[0].id = Some("1".into());
    report.recognisers = vec!["mine@3fa9c2d1".into()];
    let whys = [
        WhyNotChecked::PhotosMissing,
        WhyNotChecked::RetakeNeeded,
        WhyNotChecked::CategoryNotPhotographed,
        WhyNotChecked::NotRecognised,
        WhyNotChecked::UnknownProduct,
    ];
    let mint = |why, cause| NotChecked {
        sku: "mint".into(),
        name: "MINT".into(),
        why,
        cause,
    };
    report.not_checked = whys.map(|why| mint(why, None)).into();
    let causes = [
        Cause::TooFewRecognised,
        Cause::NoPicture,
        Cause::NoCategory,
        Cause::TooManyQuestions,
    ];
    report
        .not_checked
        .extend(causes.map(|cause| mint(WhyNotChecked::NotRecognised, Some(cause))));
    let problems = [
        Problem::TooFewRecognised {
            photos: vec![0],
            named: 1,
            found: 9,
        },
        Problem::NoProducts,
        Problem::UnknownStore { store: "21".into() },
        Problem::NoRules,
        Problem::Partial,
        Problem::LatePhotos,
        Problem::UnusableResults { photos: vec![2] },
        Problem::UpsideDown {
            planogram: "Plan".into(),
        },
    ];
    report.warnings = problems
        .map(|problem| Warning {
            problem,
            text: "Mind.".into(),
        })
        .into();
    let whys = [
        WhyNoPrice::FarFromAgreed,
        WhyNoPrice::OtherProduct,
        WhyNoPrice::NotRead,
    ];
    let region = report
        .actions
        .iter()
        .find_map(|action| action.to)
        .expect("wheat is moved");
    let price = |why| PriceNotChecked {
        sku: "oat".into(),
        name: "OAT".into(),
        agreed: Price(199),
        seen: None,
        cents_unread: true,
        why,
        region,
    };
    report.prices_not_checked = whys.map(price).into();
    report.sales_region = "North".into();
    report.checked_as = Some("8".into());
    (report.prices[0].offer, report.prices[0].cents_unread) = (true, true);
    for action in &mut report.actions {
        if let crate::report::Task::CorrectPrice { cents_unread, .. } = &mut action.task {
            *cents_unread = true;
        }
    }
    report.gaps = vec![gap()];
    report.shelves[0].scene = Some(SceneKind::Other);
    let section = |scene| Section {
        scene,
        visit: "sunday".into(),
        previous: "friday".into(),
        part: Some(Default::default()),
        facings: [("oat".into(), 2)].into(),
        shares: report.shares.clone(),
        ..report.sections.photographed[0].clone()
    };
    report.sections.left_out = SceneKind::NAMED.map(section).into();
    report.sections.left_out[0].bays[0].designs.push(Design {
        look: Look::new(1, [0; 64]),
        facings: 2,
    });
    let first = report.shelves[0].shelf.as_mut().expect("it was read");
    (first.left_out, first.facings[0].counted_for) = (vec![region.area], Some("Dorn".into()));
    let subjects = [
        Subject::Shelf {
            scene: SceneKind::Main,
            category: "tea".into(),
            seen: 4,
            bays: 6,
            brands: Vec::new(),
        },
        Subject::Display {
            brand: "Dorn".into(),
            material: String::new(),
        },
    ];
    visited.answer("display:Dorn", Verdict::Done);
    report.requests = subjects
        .map(|subject| PhotoRequest::new(subject, &visited.visit.answers, report.language.texts()))
        .into();
    let statuses = [
        Presence::Present,
        Presence::Missing,
        Presence::NotChecked,
        Presence::NotSeen,
    ];
    report.assortment = statuses
        .map(|status| Listing {
            status,
            ..report.assortment[0].clone()
        })
        .into();
    report.planograms_not_checked = vec!["Tea".into()];
    let whys = [
        WhyNoDisplays::PhotosMissing,
        WhyNoDisplays::RetakeNeeded,
        WhyNoDisplays::NotSought,
        WhyNoDisplays::BrandNotRead,
        WhyNoDisplays::NoneAgreed,
    ];
    let displays = |why| DisplayCheck {
        brand: "Holmara".into(),
        agreed: 2,
        found: 1,
        certain: 1,
        on_word: 1,
        own: true,
        material: "Summer".into(),
        kind: "poster".into(),
        picture: "ab".into(),
        places: vec![region],
        why_not_checked: Some(why),
    };
    report.displays = whys.map(displays).into();
    report.figures.displays = report.figures.availability;
    report.retakes[0].faults = vec![
        Fault::Blurred,
        Fault::Dark,
        Fault::Glare,
        Fault::Cropped,
        Fault::NoShelf,
        Fault::Unreadable,
    ];
    report
}

fn gap() -> crate::report::GapTask {
    use crate::report::Reason::*;
    let mut gap = Visited::new(catalogue(), &["oat _=199 oat"])
        .report()
        .gaps
        .remove(0);
    let tag = gap.tag.as_mut().expect("it has one");
    (tag.whole, tag.doubted, gap.answer) = (Some(1), tag.price, Some(Answer::not_here("oat")));
    gap.proposals[0].reasons = vec![Tag, Around, Planogram, LastVisit, Price, Neighbour, Brand];
    gap
}

/// A report with answered questions, as programs read it.
fn answered() -> Report {
    let catalogue = catalogue().must_stock(&[("bran", 1, 0), ("nut", 1, 0)]);
    let mut visited = Visited::pictured(catalogue, &["oat*3 rice ~corn:70~nut:5"]);
    let yes = Answer::checked("here:nut", Verdict::Yes, Some(1), Some(&visited.report()));
    visited.visit.answers.push(yes.expect("the question has a place"));
    visited.answer("here:bran", Verdict::No);
    let mut report = visited.report();
    (report.questions[0].later, report.questions[0].asked_as) = (true, Some("Bran".into()));
    let json = serde_json::to_string(&report).expect("reports can be written");
    serde_json::from_str(&json).expect("reports can be read")
}

#[test]
fn the_assortment_agrees_with_the_findings() {
    let report = answered();
    let status = |sku| {
        report
            .assortment
            .iter()
            .find(|one| one.sku == sku)
            .map(|one| (one.status, one.must_stock))
    };
    assert_eq!(status("nut"), Some((Presence::Present, true)));
    assert_eq!(status("bran"), Some((Presence::Missing, true)));
    assert_eq!(status("oat"), Some((Presence::Present, false)));
}

#[test]
fn the_published_schema_names_what_reports_have_and_nothing_else() {
    let path = "../docs/shelf-report.schema.json";
    let text = std::fs::read_to_string(path).expect("the schema is there");
    let schema: Value = serde_json::from_str(&text).expect("the schema is JSON");
    let mut names = BTreeSet::new();
    named(&schema, "", &mut names);

    let mut checker = Checker {
        schema,
        used: BTreeSet::new(),
    };
    let everything = everything();
    let mut german = everything.clone();
    german.translate(Language::German);
    assert!(!german.actions.is_empty());
    assert!(
        german
            .actions
            .iter()
            .zip(&everything.actions)
            .all(|(a, b)| a.text != b.text)
    );
    let nothing = Visited::new(Default::default(), &[]).report();
    // JSON lacks the candidates, so compare this report as it is stored.
    let sized = serde_json::to_value(super::names::report(&[(200, &[("oat", 0.99)])], &[])).unwrap();
    let sized = serde_json::from_value(sized).unwrap();
    for report in [everything, german, nothing, answered(), sized] {
        let json = serde_json::to_string(&report).expect("reports can be written");
        assert_eq!(
            serde_json::from_str::<Report>(&json).expect("reports can be read"),
            report
        );
        checker.check(&serde_json::from_str(&json).expect("it is JSON"), "");
    }
    let unused: Vec<_> = names.difference(&checker.used).collect();
    assert!(unused.is_empty(), "no report has {unused:?}");
}
