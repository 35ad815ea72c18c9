//! What troubles, late photos and avoided parts do to the verdict.

use super::*;
use crate::codec::health::{avoided, explain_shortage};
use crate::command::ShortageCause;
use crate::leader::Trouble;
use crate::query::Vitals;
use crate::state::{Doubt, Doubts, Fault, Part};
use crate::types::{SpecId, Time};

fn verdict(vitals: &Vitals) -> Verdict {
    judge(&vitals_reply(vitals), &[], &[])
}

fn refusals() -> Doubts {
    let doubt = Doubt {
        fault: Fault::Refused,
        words: "UnauthorizedOperation: no".into(),
        tries: 2,
        since: Time(0),
        at: Time(0),
        counts_from: Time(0),
        retry: Time(60_000_000),
        template: 0,
        spec: SpecId::default(),
    };
    let parts = [
        Part::Family("c7g".into()),
        Part::Graviton,
        Part::Zone("eu-west-1".into(), "euw1-az1".into()),
        Part::Region("eu-west-1".into()),
    ];
    Doubts(parts.map(|part| (part, doubt.clone())).into())
}

#[test]
fn each_trouble_is_named_on_one_line_and_sets_the_state() {
    for (name, state) in [
        ("photos keep failing", State::Critical),
        ("photos stand still", State::Critical),
        ("machines do not end", State::Warning),
    ] {
        let troubles = vec![Trouble {
            name,
            is_critical: state == State::Critical,
            detail: "a|b\nc".into(),
        }];
        let verdict = verdict(&Vitals {
            troubles,
            ..Vitals::default()
        });
        assert_eq!(verdict.state, state, "{verdict}");
        assert!(
            verdict.to_string().contains(&format!("{name}: a b c; ")),
            "{verdict}"
        );
    }
}

#[test]
fn avoided_parts_alarm_nobody_but_explain_late_photos() {
    let mut vitals = Vitals {
        doubts: refusals(),
        ..Vitals::default()
    };
    assert_eq!(verdict(&vitals).state, State::Ok);
    vitals.overview.total.usage.late = 1;
    let Verdict { state, reasons, .. } = verdict(&vitals);
    assert_eq!((state, reasons.len()), (State::Warning, 4));
    assert_eq!(
        reasons[1],
        "region eu-west-1 is avoided: the cloud refused a launch (UnauthorizedOperation: no)"
    );
    vitals.overdue = Duration::from_secs(601);
    assert_eq!(verdict(&vitals).state, State::Critical);
}

#[test]
fn only_a_shortage_of_pools_names_the_clouds_error() {
    let names_error = |why, doubts| {
        let control = crate::state::Control {
            doubts,
            ..Default::default()
        };
        let words = explain_shortage(why, &control);
        words.contains("UnauthorizedOperation") && words.contains("uploads_may_leave")
    };
    assert!(names_error(ShortageCause::AllClosed, refusals()));
    assert!(!names_error(ShortageCause::Frozen, refusals()));
}

#[test]
fn a_zone_is_named_beside_its_region_only_if_it_fails_in_another_way() {
    let names_zone = |doubts: &Doubts| {
        avoided(doubts)
            .iter()
            .any(|avoided| avoided.part == "zone euw1-az1")
    };
    let mut doubts = refusals();
    assert!(!names_zone(&doubts));
    doubts.0.get_mut(&Part::Region("eu-west-1".into())).unwrap().fault = Fault::Dry;
    assert!(names_zone(&doubts));
}
