//! Who may make which call.

use rebound_tls::{Role, Who};

use super::*;
use crate::authz::{OVERVIEW, READ, READ_REPORT, READ_VISIT, SIGNED_IN, SUBMIT, VISIT, WATCH, allow};
use crate::context::Principal;
use crate::context::tests::{ada, naming};

fn guest() -> Principal {
    let (environment, visit) = ("north".into(), "v1".into());
    Principal::Guest { environment, visit }
}

fn everybody() -> Vec<(&'static str, Principal)> {
    vec![
        ("local", Principal::Local),
        ("stranger", Principal::Stranger),
        ("server", Principal::Holder(Who::Server(2))),
        ("worker", Principal::Holder(Who::Worker("i-1".into()))),
        ("guest", guest()),
        ("rep", ada(Role::Rep)),
        ("monitor", ada(Role::Monitor)),
        ("reader", ada(Role::Reader)),
        ("submitter", ada(Role::Submitter)),
        ("operator", ada(Role::Operator)),
        ("admin", ada(Role::Admin)),
    ]
}

/// Checks for each rule which callers it admits, both in the caller's own environment and in another one.
#[test]
fn each_rule_takes_whom_it_names_and_nobody_else() {
    let own = [
        (
            Rule::Anyone,
            "stranger worker guest rep monitor reader submitter operator admin",
        ),
        (SIGNED_IN, "guest rep monitor reader submitter operator admin"),
        (READ_REPORT, "guest rep reader submitter operator admin"),
        (READ_VISIT, "rep reader submitter operator admin"),
        (VISIT, "rep submitter operator admin"),
        (OVERVIEW, "monitor reader submitter operator admin"),
        (READ, "reader submitter operator admin"),
        (SUBMIT, "submitter operator admin"),
        (WATCH, "monitor admin"),
        (Rule::Cluster, "admin"),
        (Rule::Worker, "worker"),
        (Rule::Server, ""),
    ];
    for (rule, takes) in &own {
        let takes: Vec<&str> = takes.split(' ').chain(["local", "server"]).collect();
        for (name, principal) in everybody() {
            let allowed = allow(*rule, &naming(&principal, None)).is_ok();
            assert_eq!(allowed, takes.contains(&name), "{rule:?} for {name}");
            let allowed = allow(*rule, &naming(&principal, Some("north"))).is_ok();
            assert_eq!(
                allowed,
                takes.contains(&name),
                "{rule:?} for {name}, who names its own environment"
            );
            let may_name_others =
                !["guest", "rep", "reader", "submitter", "operator"].contains(&name) || *rule == Rule::Anyone;
            let allowed = allow(*rule, &naming(&principal, Some("south"))).is_ok();
            assert_eq!(
                allowed,
                takes.contains(&name) && may_name_others,
                "{rule:?} for {name} in another environment"
            );
        }
    }
}

/// Lists the permitted calls of each role below admin. The lists are not derived from the tables, so that they catch a
/// wrong rule for a single call.
#[test]
fn each_role_has_its_calls() {
    let signed_in = ["Access/CreateLink", "Access/SignOut", "Access/WhoAmI"];
    let changing_visits = ["Access/ShareReport"];
    let overviews = [
        "Fleet/Costs",
        "Fleet/Daily",
        "Fleet/MapDecisions",
        "Fleet/MapFrame",
        "Fleet/MapSeries",
        "Fleet/MapStory",
        "Fleet/MapTable",
        "Operator/Environments",
        "Operator/Workers",
        "Recognisers/List",
    ];
    let monitors = [
        "Fleet/Decisions",
        "Fleet/Forecast",
        "Fleet/Inventory",
        "Fleet/Policies",
        "Fleet/Policy",
        "Fleet/Pools",
        "Fleet/Rolls",
        "Fleet/ScaleStatus",
        "Operator/Members",
        "Operator/Settings",
        "Operator/Status",
        "Operator/Vitals",
    ];
    let readers = [
        "Files/Missing",
        "Jobs/Get",
        "Jobs/List",
        "Jobs/Results",
        "Jobs/Task",
        "Jobs/Watch",
        "Operator/Ping",
    ];
    let submitters = [
        "Files/Put",
        "Jobs/Append",
        "Jobs/Cancel",
        "Jobs/Close",
        "Jobs/Open",
        "Jobs/Quote",
        "Jobs/Resume",
    ];
    let operators = [
        "Access/Holders",
        "Access/RevokeToken",
        "Access/RevokeUser",
        "Access/SetUser",
        "Access/RenameUser",
        "Access/ForgetUser",
        "Access/JoinUsers",
        "Access/Unmatched",
        "Access/SetProvider",
    ];
    let calls = |who: Principal| -> Vec<&str> {
        let may = |rule| rule != Rule::Anyone && allow(rule, &naming(&who, None)).is_ok();
        let all = rows()
            .map(|row| (row.name, row.rule))
            .chain(SERVED_BY_DOORS.iter().copied());
        let mut calls: Vec<&str> = all.filter(|(_, rule)| may(*rule)).map(|(name, _)| name).collect();
        calls.sort_unstable();
        calls
    };
    let sorted = |parts: &[&[&'static str]]| {
        let mut all = parts.concat();
        all.sort_unstable();
        all
    };
    let guest_may = sorted(&[&signed_in, &["Files/Get"]]);
    let reading_visits = ["Access/GetProvider"];
    let rep_may = sorted(&[&guest_may, &reading_visits, &changing_visits]);
    let reader_may = sorted(&[&guest_may, &reading_visits, &overviews, &readers]);
    let submitter_may = sorted(&[&reader_may, &changing_visits, &submitters]);
    assert_eq!(calls(guest()), guest_may);
    assert_eq!(calls(ada(Role::Rep)), rep_may);
    assert_eq!(calls(ada(Role::Reader)), reader_may);
    assert_eq!(calls(ada(Role::Submitter)), submitter_may);
    assert_eq!(calls(ada(Role::Operator)), sorted(&[&submitter_may, &operators]));
    assert_eq!(
        calls(ada(Role::Monitor)),
        sorted(&[&signed_in, &overviews, &monitors])
    );
}

#[test]
fn a_refusal_says_what_is_missing_and_not_which_environments_exist() {
    let ada = ada(Role::Reader);
    let says = |rule, principal: &Principal, environment| {
        allow(rule, &naming(principal, environment)).unwrap_err().message
    };
    assert_eq!(
        says(SUBMIT, &ada, None),
        "this needs the role submitter; yours is reader"
    );
    assert!(says(Rule::Cluster, &ada, None).contains("needs the role admin; yours is reader"));
    let (south, none) = (says(READ, &ada, Some("south")), says(READ, &ada, Some("no-such")));
    assert_eq!(south, none);
    assert!(says(READ, &Principal::Stranger, None).contains("rebound login"));
}
