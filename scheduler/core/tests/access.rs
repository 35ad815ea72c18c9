//! Requests about users and secrets.

use std::assert_matches;

use rebound_core::command::Command;
use rebound_core::limits::TICK;
use rebound_core::query::{AccessView, GetAccess};
use rebound_core::replica::{Answer, Request};
use rebound_core::reply::{Reply, RequestError};
use rebound_core::state::access::{Holder, Purpose, Revocation, Role, Secret, Subject};
use rebound_core::types::SECOND;
use rebound_core::version::{ACCESS, REVOCATION};

use crate::clock::switch_off;
use crate::limits::{ask, join, stage};
use crate::places::stage_at;
use crate::stage::Stage;

const HASH: [u8; 32] = [7; 32];

fn change(stage: &mut Stage, command: Command) -> Result<Answer, RequestError> {
    ask(stage, Request::command(command).expect("a client's command"))
}

fn why(answer: Result<Answer, RequestError>) -> String {
    answer.expect_err("it must be refused").to_string()
}

/// The last entry that the leader applied.
fn applied(stage: &Stage) -> u64 {
    let leader = stage.leader().expect("somebody leads");
    stage.replica(leader).expect("it runs").state().applied()
}

fn set(name: &str) -> Command {
    Command::UserSet {
        environment: "default".into(),
        name: name.into(),
        role: Role::Reader,
    }
}

#[test]
fn before_the_upgrade_there_are_no_users() {
    let mut stage = stage();
    let (environment, name) = ("default".into(), "ada".into());
    let commands = [
        set("ada"),
        Command::UserRevoke { environment, name },
        Command::SecretAdd {
            hash: HASH,
            purpose: Purpose::Workers,
            lasts: 1,
            uses: 1,
            authority: String::new(),
        },
        Command::Enrol {
            hash: Some(HASH),
            subject: None,
            until: None,
        },
        Command::SecretUsed { hash: HASH },
    ];
    for command in commands {
        assert_eq!(
            why(change(&mut stage, command)),
            "version: the cluster runs at version 1, and it knows users and secrets from version 3 on: `rebound \
             operator upgrade finalize` raises it when all servers have a build that knows it"
        );
    }
}

#[test]
fn what_users_ask_is_checked_before_it_is_written() {
    let mut stage = Stage::founded(3, |config| config.build.versions.newest = ACCESS);
    let done = change(&mut stage, set("ada")).expect("it is allowed");
    assert_matches!(
        done,
        Answer::Applied {
            reply: Reply::Done,
            ..
        }
    );
    let ada = Subject::user("default", "ada");
    let secret = Command::SecretAdd {
        hash: HASH,
        purpose: Purpose::Login(ada.clone()),
        lasts: 1_000_000,
        uses: 1,
        authority: String::new(),
    };
    change(&mut stage, secret).expect("it is allowed");

    let before = applied(&stage);
    assert!(why(change(&mut stage, set(""))).starts_with("name: "));
    let guess = Command::Enrol {
        hash: Some([8; 32]),
        subject: None,
        until: None,
    };
    assert!(why(change(&mut stage, guess)).starts_with("secret: "));
    assert_eq!(applied(&stage), before);

    let answer = ask(&mut stage, Request::read(GetAccess)).expect("it can be read");
    let AccessView { holders, secrets } = answer.into_output::<GetAccess>().unwrap();
    assert!(
        matches!(&holders[..], [(one, Holder { role: Some(Role::Reader), .. })] if *one == ada),
        "{holders:?}"
    );
    assert!(
        matches!(&secrets[..], [(HASH, Secret { left: 1, .. })]),
        "{secrets:?}"
    );
}

/// Makes an invitation that is valid for an hour.
fn invite(stage: &mut Stage, secret: u8, purpose: Purpose) {
    let add = Command::SecretAdd {
        hash: [secret; 32],
        purpose,
        lasts: 3_600 * SECOND,
        uses: 9,
        authority: String::new(),
    };
    change(stage, add).expect("it is allowed");
}

fn redeem(stage: &mut Stage, secret: u8, machine: Option<&str>) -> Result<Answer, RequestError> {
    let enrol = Command::Enrol {
        hash: Some([secret; 32]),
        subject: machine.map(|name| Subject::Worker { machine: name.into() }),
        until: None,
    };
    change(stage, enrol)
}

#[test]
fn invitations_expire_by_real_time_while_the_clusters_clock_lags() {
    for (version, days) in [(REVOCATION - 1, 40), (REVOCATION, 400)] {
        let mut stage = stage_at(version);
        invite(&mut stage, 1, Purpose::Workers);
        switch_off(&mut stage, days * 86_400, &[]);
        stage.advance(TICK);
        assert!(why(redeem(&mut stage, 1, Some("w"))).contains("it has expired"));

        invite(&mut stage, 2, Purpose::Workers);
        redeem(&mut stage, 2, Some("w")).expect("a new one works");
        switch_off(&mut stage, 3_700, &[]);
        stage.advance(TICK);
        assert!(why(redeem(&mut stage, 2, Some("w"))).contains("it has expired"));
    }
}

#[test]
fn an_invitation_ends_with_its_users_role() {
    let mut stage = stage_at(REVOCATION);
    change(&mut stage, set("ada")).unwrap();
    invite(&mut stage, 1, Purpose::Login(Subject::user("default", "ada")));
    change(&mut stage, set("ada")).unwrap();
    redeem(&mut stage, 1, None).expect("the role is the same");
    let raise = Command::UserSet {
        environment: "default".into(),
        name: "ada".into(),
        role: Role::Admin,
    };
    change(&mut stage, raise).unwrap();
    assert!(why(redeem(&mut stage, 1, None)).contains("another role"));
}

#[test]
fn a_second_machine_gets_no_certificate_while_its_namesake_runs() {
    let mut stage = stage_at(REVOCATION);
    stage.advance(10 * SECOND);
    invite(&mut stage, 1, Purpose::Workers);
    redeem(&mut stage, 1, Some("w")).unwrap();
    ask(&mut stage, join(|_| {})).expect("w joins");
    assert!(why(redeem(&mut stage, 1, Some("w"))).contains("another running worker has it"));
    redeem(&mut stage, 1, Some("other")).unwrap();
    stage.advance(5 * SECOND);
    redeem(&mut stage, 1, Some("w")).expect("the first one is silent");
}

#[test]
fn a_revoked_worker_stays_out_until_it_gets_a_new_invitation() {
    let mut stage = stage_at(REVOCATION);
    invite(&mut stage, 1, Purpose::Workers);
    redeem(&mut stage, 1, Some("w")).unwrap();
    ask(&mut stage, join(|_| {})).expect("w joins");
    let revoke = |name: &str| Command::Revoke {
        what: Revocation::Worker(name.into()),
    };
    assert_eq!(why(change(&mut stage, revoke("x"))), "there is no worker x");
    change(&mut stage, revoke("w")).unwrap();

    let leader = stage.leader().expect("somebody leads");
    let state = stage.replica(leader).expect("it runs").state();
    assert_eq!(state.workers.named("w"), None, "its session has ended");
    let renew = Command::Enrol {
        hash: None,
        subject: Some(Subject::Worker { machine: "w".into() }),
        until: None,
    };
    for refused in [
        ask(&mut stage, join(|_| {})),
        redeem(&mut stage, 1, Some("w")),
        change(&mut stage, renew),
    ] {
        assert!(why(refused).contains("worker w was revoked"));
    }

    invite(&mut stage, 2, Purpose::Workers);
    redeem(&mut stage, 2, Some("w")).unwrap();
    ask(&mut stage, join(|_| {})).expect("w joins again");
}

#[test]
fn a_revoked_invitation_gives_nothing() {
    let mut stage = stage_at(REVOCATION);
    invite(&mut stage, 1, Purpose::Workers);
    invite(&mut stage, 2, Purpose::Workers);
    let what = Revocation::Secret([1; 32]);
    change(&mut stage, Command::Revoke { what }).unwrap();
    assert!(why(redeem(&mut stage, 1, Some("w"))).starts_with("secret: "));
    redeem(&mut stage, 2, Some("w")).expect("the other one stays");
}
