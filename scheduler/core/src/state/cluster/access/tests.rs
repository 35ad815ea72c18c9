use std::assert_matches;

use super::*;
use crate::command::{Command, Entry};
use crate::event::Fact;
use crate::limits::{
    HOLDERS_MAX, MACHINES_GONE_KEPT, SECRET_LASTS_MAX, SECRETS_MAX, SIGHTINGS_PER_ENTRY_MAX,
};
use crate::reply::{CommandError, Reply};
use crate::state::State;
use crate::state::fleet::buying::Started;
use crate::state::fleet::observations::MachineObservation;
use crate::types::{Caller, LaunchId, Pool, SECOND, TraceId};
use crate::version::{ACCESS, RESUME};

mod people;
mod web;

const MINUTE: u64 = 60 * SECOND;
const DAY: u64 = 24 * 60 * MINUTE;

/// A cluster's log. After each entry, the state's records are checked, and a state loaded from them must be equal.
struct Log {
    state: State,
    now: Time,
}

type Answer = Result<Reply, CommandError>;

impl Log {
    fn new() -> Log {
        let mut log = Log {
            state: State::new(),
            now: Time(1_000 * DAY),
        };
        log.apply(Command::FinalizeUpgrade { to: ACCESS }).unwrap();
        log
    }

    fn apply(&mut self, command: Command) -> Answer {
        let reply = self.apply_only(command);
        self.state.take_changes();
        self.state.check();
        let mut records = Vec::new();
        self.state.dump(|key, value| records.push((key, value)));
        let loaded = State::load(records.into_iter()).unwrap();
        loaded.check();
        assert_eq!(loaded.digest(), self.state.digest());
        reply
    }

    /// Applies a command without checking the state's invariants, which is slow for thousands of records.
    fn apply_only(&mut self, command: Command) -> Answer {
        self.now.0 += 1;
        let entry = Entry {
            version: command.since(),
            at: self.now,
            by: Caller {
                environment: "default".into(),
                actor: "root".into(),
                from: String::new(),
            },
            trace: TraceId::default(),
            command,
        };
        let applied = self.state.apply(self.state.applied() + 1, 1, Some(&entry));
        let told = applied.events.iter().map(|event| &event.fact);
        let enrolled = told.filter(|fact| matches!(fact, Fact::Enrolled { .. })).count();
        let is_enrolled = matches!(applied.reply, Ok(Reply::Enrolled { .. }));
        assert_eq!(enrolled, usize::from(is_enrolled));
        applied.reply
    }

    fn user(&mut self, name: &str, role: Role) {
        let (environment, name) = ("default".into(), name.into());
        let set = Command::UserSet {
            environment,
            name,
            role,
        };
        assert_eq!(self.apply(set), Ok(Reply::Done));
    }

    fn revoke(&mut self, environment: &str, name: &str) -> Answer {
        self.apply(Command::UserRevoke {
            environment: environment.into(),
            name: name.into(),
        })
    }

    fn add(&mut self, secret: u8, purpose: Purpose, lasts: u64, uses: u32) -> Answer {
        self.apply(Command::SecretAdd {
            hash: [secret; 32],
            purpose,
            lasts,
            uses,
            authority: String::new(),
        })
    }

    fn redeem(&mut self, secret: u8, subject: Option<Subject>) -> Answer {
        self.apply(Command::Enrol {
            hash: Some([secret; 32]),
            subject,
            until: None,
        })
    }

    fn renew(&mut self, subject: &Subject) -> Answer {
        self.apply(Command::Enrol {
            hash: None,
            subject: Some(subject.clone()),
            until: None,
        })
    }

    /// Lets time pass, and then deletes what has expired, as a leader does.
    fn wait(&mut self, us: u64) {
        self.now.0 += us;
        while let Some(expire) = self.state.expire_command(self.now) {
            self.apply(expire).unwrap();
        }
    }

    /// Whether a certificate counts.
    fn takes(&self, subject: &Subject, serial: Index) -> bool {
        let holder = self.state.access().holder(subject);
        holder.is_some_and(|holder| !holder.revoked && serial >= holder.since)
    }
}

fn ada() -> Subject {
    Subject::user("default", "ada")
}

fn worker(machine: &str) -> Subject {
    Subject::Worker {
        machine: machine.into(),
    }
}

/// The serial number of a certificate that was ordered for this subject.
fn serial(answer: Answer, expected: &Subject) -> Index {
    match answer {
        Ok(Reply::Enrolled { serial, subject, .. }) if subject == *expected => serial,
        other => panic!("no certificate for {expected}: {other:?}"),
    }
}

fn why(answer: Answer) -> String {
    answer.expect_err("it must be refused").to_string()
}

#[test]
fn a_login_code_gives_one_certificate() {
    let mut log = Log::new();
    log.user("ada", Role::Operator);
    log.add(1, Purpose::Login(ada()), 10 * MINUTE, 1).unwrap();
    let first = log.redeem(1, None);
    let (index, role) = (log.state.applied(), Some(Role::Operator));
    let expected = Reply::Enrolled {
        serial: index,
        subject: ada(),
        role,
    };
    assert_eq!(first, Ok(expected));
    assert!(log.takes(&ada(), index));
    assert_eq!(log.state.access().secret(&[1; 32]), None, "it is deleted");
    let again = why(log.redeem(1, None));
    let never = why(log.redeem(2, None));
    assert_eq!(again, never, "guesses learn nothing");
    assert!(again.contains("`rebound user add`"), "{again}");
}

#[test]
fn a_code_that_has_expired_gives_nothing() {
    let mut log = Log::new();
    log.user("ada", Role::Reader);
    log.add(1, Purpose::Login(ada()), 10 * MINUTE, 2).unwrap();
    serial(log.redeem(1, Some(ada())), &ada());
    log.now.0 += 10 * MINUTE;
    let never = why(log.redeem(2, None));
    assert_eq!(why(log.redeem(1, None)), never, "before it is deleted");
    log.wait(0);
    assert_eq!(log.state.access().secrets().count(), 0, "the leader deletes it");
    assert_eq!(why(log.redeem(1, None)), never);
}

#[test]
fn a_code_is_for_nobody_else() {
    let mut log = Log::new();
    log.user("ada", Role::Reader);
    log.user("bob", Role::Admin);
    let bob = Subject::user("default", "bob");
    log.add(1, Purpose::Login(ada()), MINUTE, 1).unwrap();
    assert!(why(log.redeem(1, Some(bob.clone()))).contains("for user ada"));
    // A valid secret must not be added again for another user.
    let twice = log.add(1, Purpose::Login(bob.clone()), MINUTE, 1);
    assert_eq!(twice, Err(CommandError::Conflict { what: "hash" }));
    serial(log.redeem(1, None), &ada());
    log.add(1, Purpose::Login(bob.clone()), MINUTE, 1).unwrap();
    serial(log.redeem(1, None), &bob);
}

#[test]
fn a_revoked_user_has_no_certificate_and_no_secret() {
    let mut log = Log::new();
    log.user("ada", Role::Admin);
    log.user("bob", Role::Reader);
    let bob = Subject::user("default", "bob");
    let laptop = serial(log.renew(&ada()), &ada());
    let other_laptop = serial(log.renew(&ada()), &ada());
    assert!(log.takes(&ada(), laptop) && log.takes(&ada(), other_laptop));
    log.add(1, Purpose::Login(ada()), MINUTE, 1).unwrap();
    log.add(2, Purpose::Bearer(ada()), DAY, 0).unwrap();
    log.add(3, Purpose::Bearer(bob), DAY, 0).unwrap();
    log.add(4, Purpose::Workers, DAY, 9).unwrap();

    log.revoke("default", "ada").unwrap();
    assert!(!log.takes(&ada(), laptop) && !log.takes(&ada(), other_laptop));
    let left: Vec<u8> = log.state.access().secrets().map(|(hash, _)| hash[0]).collect();
    assert_eq!(left, [3, 4]);
    for refused in [
        log.renew(&ada()),
        log.add(5, Purpose::Login(ada()), MINUTE, 1),
        log.add(5, Purpose::Bearer(ada()), MINUTE, 1),
    ] {
        assert!(why(refused).contains("is revoked"));
    }
    let changed = log.state.access().changed();
    log.revoke("default", "ada").unwrap();
    assert_eq!(log.state.access().changed(), changed, "it was so already");

    log.user("ada", Role::Admin);
    assert!(!log.takes(&ada(), other_laptop), "an old certificate stays void");
    let new = serial(log.renew(&ada()), &ada());
    assert!(log.takes(&ada(), new));
}

#[test]
fn a_certificate_with_an_old_role_does_not_count() {
    let mut log = Log::new();
    log.user("ada", Role::Admin);
    let admin = serial(log.renew(&ada()), &ada());
    log.user("ada", Role::Admin);
    assert!(log.takes(&ada(), admin), "nothing has changed");
    log.user("ada", Role::Reader);
    assert!(!log.takes(&ada(), admin));
    let holder = log.state.access().holder(&ada()).cloned();
    let expected = Holder {
        person: Person::default(),
        role: Some(Role::Reader),
        since: log.state.applied(),
        revoked: false,
        made: log.now,
        by: "root".into(),
        until: None,
    };
    assert_eq!(holder, Some(expected));
}

#[test]
fn users_of_two_environments_are_two_users() {
    let mut log = Log::new();
    log.user("ada", Role::Admin);
    let serial = serial(log.renew(&ada()), &ada());
    let other = Subject::user("night", "ada");
    let unknown = CommandError::NoSuchUser { user: other.clone() };
    assert_eq!(log.renew(&other), Err(unknown.clone()));
    assert_eq!(log.revoke("night", "ada"), Err(unknown.clone()));
    assert_eq!(log.add(1, Purpose::Login(other.clone()), MINUTE, 1), Err(unknown));
    let set = Command::UserSet {
        environment: "night".into(),
        name: "ada".into(),
        role: Role::Reader,
    };
    log.apply(set).unwrap();
    assert_eq!(
        log.state.environments.find("night"),
        None,
        "no environment is created"
    );
    log.revoke("night", "ada").unwrap();
    assert!(log.takes(&ada(), serial) && !log.takes(&other, Index::MAX));
}

#[test]
fn a_worker_that_joins_again_voids_its_old_certificate() {
    let mut log = Log::new();
    log.add(1, Purpose::Workers, DAY, 2).unwrap();
    let one = worker("w1");
    let first = serial(log.redeem(1, Some(one.clone())), &one);
    let other = serial(log.renew(&worker("w2")), &worker("w2"));
    let second = serial(log.redeem(1, Some(one.clone())), &one);
    assert!(!log.takes(&one, first) && log.takes(&one, second));
    assert!(log.takes(&worker("w2"), other), "each machine has its own");
    let renewed = serial(log.renew(&one), &one);
    assert!(
        log.takes(&one, second) && log.takes(&one, renewed),
        "the answer may be lost"
    );
    assert!(!log.takes(&one, first));
    let used_up = why(log.redeem(1, Some(one.clone())));
    assert_eq!(used_up, why(log.redeem(2, Some(one.clone()))));
    assert!(log.takes(&one, second));
    log.add(1, Purpose::Workers, DAY, 1).unwrap();
    assert!(why(log.redeem(1, None)).contains("name the machine"));
    assert!(why(log.redeem(1, Some(ada()))).contains("name the machine"));
    serial(log.redeem(1, Some(one.clone())), &one);
}

#[test]
fn a_token_for_calls_is_not_redeemed_and_its_last_use_is_known() {
    let mut log = Log::new();
    log.user("ada", Role::Submitter);
    log.add(1, Purpose::Bearer(ada()), DAY, 0).unwrap();
    assert!(why(log.redeem(1, None)).contains("with each call"));
    let hash = [1; 32];
    for _ in 0..2 {
        log.apply(Command::SecretUsed { hash }).unwrap();
        let secret = log.state.access().secret(&hash).cloned().expect("it stays");
        assert_eq!(secret.used, Some(log.now));
        assert!(secret.is_valid(log.now));
    }
    log.add(2, Purpose::Login(ada()), DAY, 1).unwrap();
    for hash in [[2; 32], [3; 32]] {
        let changed = log.state.access().changed();
        log.apply(Command::SecretUsed { hash }).unwrap();
        assert_eq!(
            log.state.access().changed(),
            changed,
            "it is not a token for calls"
        );
    }
}

#[test]
fn workers_without_a_new_certificate_are_forgotten_after_a_week() {
    let mut log = Log::new();
    log.user("ada", Role::Reader);
    for name in ["w1", "w2"] {
        log.renew(&worker(name)).unwrap();
    }
    log.wait(6 * DAY);
    let renewed = serial(log.renew(&worker("w2")), &worker("w2"));
    log.wait(DAY);
    let known: Vec<Subject> = log.state.access().holders().map(|(one, _)| one.clone()).collect();
    assert_eq!(known, [ada(), worker("w2")]);
    assert!(log.takes(&worker("w2"), renewed));
    log.wait(6 * DAY);
    assert_eq!(log.state.access().holders().count(), 1, "users stay");
}

/// The cluster remembers the last [`MACHINES_GONE_KEPT`] machines that have ended.
#[test]
fn a_bought_machines_worker_is_forgotten_with_the_machine() {
    let mut log = Log::new();
    let name = |n: usize| format!("i-{n}");
    for n in [0, 1] {
        log.renew(&worker(&name(n))).unwrap();
    }
    let bought_and_ended = |log: &mut Log, machines: std::ops::Range<usize>| {
        let at = log.now;
        let sightings = machines.flat_map(|n| {
            let id = InstanceId(name(n));
            let started = Started {
                id: id.clone(),
                zone_id: "use1-az1".into(),
                instance_type: "c7g.large".into(),
            };
            let (launch, pool, machine) = (LaunchId(1), Pool::default(), id);
            let known = MachineObservation::Unknown {
                launch,
                pool,
                started,
            };
            let reclaimed = false;
            [
                known,
                MachineObservation::Gone {
                    machine,
                    at,
                    reclaimed,
                },
            ]
        });
        log.apply(Command::MachinesObserved(sightings.collect())).unwrap();
    };
    let each = SIGHTINGS_PER_ENTRY_MAX / 2;
    for first in (0..MACHINES_GONE_KEPT).step_by(each) {
        bought_and_ended(&mut log, first..first + each);
    }
    assert_eq!(log.state.access().holders().count(), 2);
    bought_and_ended(&mut log, MACHINES_GONE_KEPT..MACHINES_GONE_KEPT + 1);
    assert_eq!(log.state.machines.get(&InstanceId(name(0))), None);
    let left: Vec<Subject> = log.state.access().holders().map(|(one, _)| one.clone()).collect();
    assert_eq!(left, [worker(&name(1))]);
    let refused = why(log.renew(&worker(&name(1))));
    assert!(refused.contains("this machine has ended"), "{refused}");
    let vouched = log.state.check_machine_enrolment("i-of-somebody-else");
    assert!(
        vouched.is_err(),
        "no other cluster's machine joins without a token"
    );
}

/// One entry deletes a bounded number of records.
#[test]
fn what_expires_at_once_goes_in_pieces() {
    let mut log = Log::new();
    let rows = log.state.meta().settings.expire_rows as usize;
    for n in 0..rows + 1 {
        let subject = Some(worker(&format!("w{n}")));
        log.apply_only(Command::Enrol {
            hash: None,
            subject,
            until: None,
        })
        .unwrap();
    }
    log.now.0 += WORKER_KNOWN_FOR;
    let expire = log.state.expire_command(log.now).expect("all have expired");
    log.apply(expire).unwrap();
    assert_eq!(log.state.access().holders().count(), 1);
    log.wait(0);
    assert_eq!(log.state.access().holders().count(), 0);
}

#[test]
fn there_is_a_most_of_users_workers_and_secrets() {
    let mut log = Log::new();
    let enrol = |n: usize| Command::Enrol {
        hash: None,
        subject: Some(worker(&format!("w{n}"))),
        until: None,
    };
    for n in 0..HOLDERS_MAX {
        log.apply_only(enrol(n)).unwrap();
    }
    let full = log.apply_only(enrol(HOLDERS_MAX));
    assert_matches!(full, Err(CommandError::TooMany { limit: 100_000, .. }));
    log.apply_only(enrol(0)).expect("known workers still renew");

    let add = |n: usize| {
        let mut hash = [0; 32];
        hash[..8].copy_from_slice(&n.to_be_bytes());
        Command::SecretAdd {
            hash,
            purpose: Purpose::Workers,
            lasts: DAY,
            uses: 1,
            authority: String::new(),
        }
    };
    for n in 0..SECRETS_MAX {
        log.apply_only(add(n)).unwrap();
    }
    let full = log.apply_only(add(SECRETS_MAX));
    assert_matches!(full, Err(CommandError::TooMany { limit: 10_000, .. }));
    log.apply(add(0)).expect("a known one is renewed");
}

/// Names become parts of keys on disk, where a zero byte ends a string. So `apply` rejects invalid names even if the
/// leader has accepted them.
#[test]
fn bad_names_and_secrets_are_refused() {
    let mut log = Log::new();
    log.user("ada", Role::Reader);
    let long = "x".repeat(65);
    for name in ["", "a\0b", "a\nb", &long] {
        let set = |environment: &str, name: &str| Command::UserSet {
            environment: environment.into(),
            name: name.into(),
            role: Role::Reader,
        };
        log.apply(set("default", name)).unwrap_err();
        log.apply(set(name, "ada")).unwrap_err();
        log.renew(&worker(name)).unwrap_err();
    }
    let lasts = |log: &mut Log, us| log.add(1, Purpose::Workers, us, 1);
    assert!(why(lasts(&mut log, 0)).starts_with("lasts: "));
    assert!(why(lasts(&mut log, SECRET_LASTS_MAX + 1)).contains("at most 365 days"));
    lasts(&mut log, SECRET_LASTS_MAX).unwrap();
    assert!(why(log.add(2, Purpose::Workers, DAY, 0)).starts_with("uses: "));
    assert!(why(log.add(2, Purpose::Login(worker("w1")), DAY, 1)).starts_with("purpose: "));
    let nobody = log.apply(Command::Enrol {
        hash: None,
        subject: None,
        until: None,
    });
    assert!(why(nobody).starts_with("subject: "));
}

#[test]
fn each_change_is_seen_and_nothing_else() {
    let mut log = Log::new();
    log.user("ada", Role::Reader);
    let changed = |log: &Log| log.state.access().changed();
    assert_eq!(changed(&log), log.state.applied());
    let before = changed(&log);
    log.apply(Command::Ping).unwrap();
    log.renew(&ada()).unwrap();
    assert_eq!(
        changed(&log),
        before,
        "a user's new certificate changes no record"
    );
    log.renew(&worker("w1")).unwrap();
    assert_eq!(changed(&log), log.state.applied());
    log.add(1, Purpose::Login(ada()), MINUTE, 2).unwrap();
    log.redeem(1, None).unwrap();
    assert_eq!(changed(&log), log.state.applied());
    log.wait(MINUTE);
    assert_eq!(changed(&log), log.state.applied(), "what expires is a change");
}

#[test]
#[should_panic(expected = "an entry of version 2 at 2")]
fn no_entry_about_users_is_applied_before_its_version() {
    let mut state = State::new();
    let entry = |version, command| Entry {
        version,
        at: Time(1),
        by: Caller::default(),
        trace: TraceId::default(),
        command,
    };
    state.apply(1, 1, Some(&entry(1, Command::FinalizeUpgrade { to: RESUME })));
    let hash = [1; 32];
    state.apply(2, 1, Some(&entry(RESUME, Command::SecretUsed { hash })));
}

#[test]
fn a_revoked_worker_is_never_forgotten() {
    let mut log = Log::new();
    let to = crate::version::REVOCATION;
    log.apply(Command::FinalizeUpgrade { to }).unwrap();
    log.add(1, Purpose::Workers, 90 * DAY, 9).unwrap();
    let old = serial(log.redeem(1, Some(worker("w1"))), &worker("w1"));
    let what = Revocation::Worker("w1".into());
    log.apply(Command::Revoke { what }).unwrap();
    log.wait(30 * DAY);
    assert!(why(log.redeem(1, Some(worker("w1")))).contains("was revoked"));
    let holder = log.state.access().holder(&worker("w1"));
    assert!(holder.is_some_and(|holder| holder.revoked || old < holder.since));
}
