use std::sync::Arc;
use std::time::{Duration, SystemTime};

use rebound_tls::{Certificate, Name, Refusal};

use super::*;

fn client(environment: &str, role: Role) -> Who {
    Who::Client {
        environment: environment.into(),
        role,
        name: "ada".into(),
    }
}

fn everybody() -> Vec<(&'static str, Principal)> {
    vec![
        ("local", Principal::Local),
        ("stranger", Principal::Stranger),
        ("server", Principal::Holder(Who::Server(2))),
        ("worker", Principal::Holder(Who::Worker("i-1".into()))),
        ("reader", Principal::Holder(client("north", Role::Reader))),
        ("submitter", Principal::Holder(client("north", Role::Submitter))),
        ("operator", Principal::Holder(client("north", Role::Operator))),
        ("admin", Principal::Holder(client("north", Role::Admin))),
    ]
}

fn naming(environment: Option<&str>) -> HeaderMap {
    let mut headers = HeaderMap::new();
    if let Some(environment) = environment {
        headers.insert(ENVIRONMENT_KEY, environment.parse().unwrap());
    }
    headers
}

/// Checks for each rule which callers it admits, both in the caller's own environment and in another one.
#[test]
fn each_rule_takes_whom_it_names_and_nobody_else() {
    let own: &[(Rule, &[&str])] = &[
        (
            Rule::Anyone,
            &[
                "local",
                "stranger",
                "server",
                "worker",
                "reader",
                "submitter",
                "operator",
                "admin",
            ],
        ),
        (
            READ,
            &["local", "server", "reader", "submitter", "operator", "admin"],
        ),
        (SUBMIT, &["local", "server", "submitter", "operator", "admin"]),
        (Rule::Cluster, &["local", "server", "admin"]),
        (Rule::Worker, &["local", "server", "worker"]),
        (Rule::Server, &["local", "server"]),
    ];
    for (rule, takes) in own {
        for (name, principal) in everybody() {
            let allowed = allow(*rule, &principal, &naming(None)).is_ok();
            assert_eq!(allowed, takes.contains(&name), "{rule:?} for {name}");
            let allowed = allow(*rule, &principal, &naming(Some("north"))).is_ok();
            assert_eq!(
                allowed,
                takes.contains(&name),
                "{rule:?} for {name}, who names its own environment"
            );
            let may_name_others =
                !["reader", "submitter", "operator"].contains(&name) || *rule == Rule::Anyone;
            let allowed = allow(*rule, &principal, &naming(Some("south"))).is_ok();
            assert_eq!(
                allowed,
                takes.contains(&name) && may_name_others,
                "{rule:?} for {name} in another environment"
            );
        }
    }
}

/// Lists the permitted calls of each role below admin. The lists are not derived from `RULES`, so that they catch a
/// wrong rule for a single call.
#[test]
fn each_role_has_its_calls() {
    let readers = [
        "Access/WhoAmI",
        "Files/Galleries",
        "Files/Get",
        "Files/Missing",
        "Fleet/Costs",
        "Jobs/Get",
        "Jobs/List",
        "Jobs/Results",
        "Jobs/Task",
        "Jobs/Watch",
        "Operator/Environments",
        "Operator/Ping",
        "Operator/Workers",
        "Shelf/Catalogues",
        "Shelf/Pictures",
        "Shelf/ReadCatalogue",
        "Shelf/Report",
        "Shelf/Visits",
        "Shelf/Webhook",
    ];
    let submitters = [
        "Files/Put",
        "Jobs/Append",
        "Jobs/Cancel",
        "Jobs/Close",
        "Jobs/Open",
        "Shelf/Answer",
    ];
    let operators = [
        "Shelf/RemovePictures",
        "Shelf/SetWebhook",
        "Shelf/TestWebhook",
        "Shelf/WriteCatalogue",
    ];
    let may = |role, path: &str| {
        let rule = rule(path).expect("it is in the list");
        let ada = Principal::Holder(client("north", role));
        rule != Rule::Anyone && allow(rule, &ada, &naming(None)).is_ok()
    };
    let calls = |role| -> Vec<&str> {
        let mut calls: Vec<&str> = RULES
            .iter()
            .map(|(path, _)| *path)
            .filter(|path| may(role, path))
            .collect();
        calls.sort_unstable();
        calls
            .iter()
            .map(|path| path.trim_start_matches("/rebound.v1."))
            .collect()
    };
    let sorted = |parts: &[&[&'static str]]| {
        let mut all = parts.concat();
        all.sort_unstable();
        all
    };
    assert_eq!(calls(Role::Reader), readers);
    assert_eq!(calls(Role::Submitter), sorted(&[&readers, &submitters]));
    assert_eq!(
        calls(Role::Operator),
        sorted(&[&readers, &submitters, &operators])
    );
}

#[test]
fn a_refusal_says_what_is_missing_and_not_which_environments_exist() {
    let ada = Principal::Holder(client("north", Role::Reader));
    let says = |rule, principal: &Principal, environment| {
        allow(rule, principal, &naming(environment))
            .unwrap_err()
            .message()
            .to_owned()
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

fn certificate(who: Who, until: SystemTime) -> Proof {
    Proof::Certificate(Box::new(Certificate {
        name: Name {
            cluster: "c-1".into(),
            who,
        },
        serial: 0,
        from: SystemTime::UNIX_EPOCH,
        until,
    }))
}

fn remote(address: &str, proof: Proof) -> Remote {
    Remote {
        address: address.parse().ok(),
        proof: Arc::new(proof),
        stranger: None,
    }
}

#[test]
fn who_needs_credentials_depends_on_the_mode_and_the_machine() {
    let (here, there) = ("127.0.0.1:5000", "10.0.0.7:5000");
    let who = |mode, address, proof| {
        let gate = Gate::new(mode, Known::default());
        gate.principal(&remote(address, proof), &HeaderMap::new())
    };
    assert_eq!(who(TlsMode::Off, here, Proof::Plain).unwrap(), Principal::Local);
    assert_eq!(
        who(TlsMode::Optional, here, Proof::Plain).unwrap(),
        Principal::Local
    );
    assert_eq!(
        who(TlsMode::Optional, here, Proof::Anonymous).unwrap(),
        Principal::Local
    );
    assert_eq!(
        who(TlsMode::Optional, there, Proof::Anonymous).unwrap(),
        Principal::Stranger
    );
    assert_eq!(
        who(TlsMode::Required, here, Proof::Anonymous).unwrap(),
        Principal::Stranger
    );
    for (mode, address) in [(TlsMode::Optional, there), (TlsMode::Required, here)] {
        let refused = who(mode, address, Proof::Plain).unwrap_err();
        assert_eq!(refused.code(), Code::Unauthenticated);
        assert!(refused.message().contains("speaks TLS only"), "{refused}");
    }
}

#[test]
fn a_certificate_counts_until_it_expires_also_on_an_open_connection() {
    let gate = Gate::new(TlsMode::Optional, Known::default());
    let who = |until| {
        let proof = certificate(Who::Server(2), until);
        gate.principal(&remote("127.0.0.1:1", proof), &HeaderMap::new())
    };
    let minute = Duration::from_secs(60);
    assert_eq!(
        who(SystemTime::now() + minute).unwrap(),
        Principal::Holder(Who::Server(2))
    );
    let refused = who(SystemTime::now() - minute).unwrap_err();
    assert!(
        refused.message().contains("the certificate expired on"),
        "{refused}"
    );
    let refused = gate.principal(
        &remote("127.0.0.1:1", Proof::Refused(Refusal::OtherAuthority)),
        &HeaderMap::new(),
    );
    assert_eq!(
        refused.unwrap_err().code(),
        Code::Unauthenticated,
        "also on this machine"
    );
}

#[test]
fn handlers_see_what_the_caller_has_proved_and_not_what_it_says() {
    let said = |who: &Who, environment| {
        let mut headers = naming(environment);
        headers.insert(ACTOR_KEY, "somebody else".parse().unwrap());
        name(who, &mut headers);
        let text = |key| headers.get(key).map(|value| value.to_str().unwrap().to_owned());
        (
            text(ENVIRONMENT_KEY).unwrap_or_default(),
            text(ACTOR_KEY).unwrap_or_default(),
        )
    };
    let own = ("north".to_owned(), "ada".to_owned());
    assert_eq!(said(&client("north", Role::Reader), None), own);
    assert_eq!(said(&client("north", Role::Operator), Some("south")), own);
    assert_eq!(said(&client("north", Role::Admin), None), own);
    assert_eq!(said(&client("north", Role::Admin), Some("south")).0, "south");
    assert_eq!(said(&Who::Worker("i-1".into()), None).1, "i-1");
}
