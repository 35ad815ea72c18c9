//! Ids, names and accounts.

use super::*;
use crate::version::PEOPLE;

fn log() -> Log {
    let mut log = Log::new();
    log.apply(Command::FinalizeUpgrade { to: PEOPLE }).unwrap();
    log.user("ada", Role::Rep);
    log
}

impl Log {
    fn change(&mut self, handle: &str, change: PersonChange) -> Answer {
        self.apply(Command::Person {
            user: Subject::user("default", handle),
            change: Box::new(change),
        })
    }

    fn ada(&self) -> Holder {
        self.state.access().holder(&ada()).unwrap().clone()
    }
}

fn account(subject: &str, after: Option<Time>, until: Option<Time>) -> PersonChange {
    let account = Some(Box::new(Account {
        subject: subject.into(),
        until,
        ..Account::default()
    }));
    PersonChange::Account {
        after,
        role: Role::Rep,
        account,
    }
}

#[test]
fn an_id_outlasts_roles_and_names_and_only_a_leaver_gives_up_her_name() {
    let mut log = log();
    let (id, name) = (log.ada().id(), "ä".repeat(32));
    log.user("ada", Role::Reader);
    log.change("ada", PersonChange::Rename(name.clone())).unwrap();
    let namesake = PersonChange::Add {
        name,
        role: Role::Rep,
        account: None,
    };
    assert!(why(log.change("other", namesake.clone())).contains("another person has it"));
    log.revoke("default", "ada").unwrap();
    log.change("other", namesake).unwrap();
    assert_eq!(
        (log.ada().id(), log.ada().person.name),
        (id, format!("{} (former 1)", "ä".repeat(26)))
    );
}

#[test]
fn nothing_brings_a_forgotten_person_back() {
    let mut log = log();
    log.change("ada", account("1", None, Some(Time(9)))).unwrap();
    log.change("ada", PersonChange::Forget).unwrap();
    let forgotten = log.ada();
    assert_eq!(
        (forgotten.name("ada"), &forgotten.person.account),
        ("(forgotten 1)", &None)
    );
    log.change("ada", PersonChange::Forget).unwrap();
    assert!(log.change("ada", PersonChange::Rename("ada".into())).is_err());
    assert!(log.change("ada", account("1", None, Some(Time(9)))).is_err());
    assert!(
        log.apply(Command::UserSet {
            environment: "default".into(),
            name: "ada".into(),
            role: Role::Rep
        })
        .is_err()
    );
    assert_eq!(log.ada(), forgotten);
}

#[test]
fn an_account_has_one_person_and_a_late_refusal_ends_no_newer_sign_in() {
    let mut log = log();
    log.user("other", Role::Rep);
    let sign_in = |log: &mut Log| {
        log.wait(1);
        log.change("ada", account("1", None, Some(Time(9)))).unwrap();
        log.ada().person.account.map(|account| account.written)
    };
    let (first, second, serial) = (sign_in(&mut log), sign_in(&mut log), log.ada().since);
    assert!(why(log.change("other", account("1", None, Some(Time(9))))).contains("another person"));
    assert!(why(log.change("ada", account("2", None, Some(Time(9))))).contains("another one"));
    assert!(log.change("ada", account("1", first, None)).is_err());
    assert_eq!(
        [8, 9].map(|wall| log.ada().is_confirmed(Time(wall))),
        [true, false]
    );
    log.change("ada", account("1", second, None)).unwrap();
    assert!(log.ada().has_left());
    sign_in(&mut log);
    assert!(!log.ada().has_left() && !log.takes(&ada(), serial));
}
