//! Requests about users and secrets.

use rebound_core::command::Command;
use rebound_core::limits::TICK;
use rebound_core::query::{AccessView, GetAccess};
use rebound_core::replica::{Answer, Request};
use rebound_core::reply::{Reply, RequestError};
use rebound_core::state::access::{Holder, Purpose, Role, Secret, Subject};
use rebound_core::version::ACCESS;

use crate::limits::{ask, stage};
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
        },
        Command::Enrol {
            hash: Some(HASH),
            subject: None,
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
    let mut stage = Stage::new(3, |config| config.build.versions.newest = ACCESS);
    assert!(stage.elect());
    stage.advance(TICK);
    let done = change(&mut stage, set("ada")).expect("it is allowed");
    assert!(
        matches!(
            done,
            Answer::Applied {
                reply: Reply::Done,
                ..
            }
        ),
        "{done:?}"
    );
    let ada = Subject::user("default", "ada");
    let secret = Command::SecretAdd {
        hash: HASH,
        purpose: Purpose::Login(ada.clone()),
        lasts: 1_000_000,
        uses: 1,
    };
    change(&mut stage, secret).expect("it is allowed");

    let before = applied(&stage);
    assert!(why(change(&mut stage, set(""))).starts_with("name: "));
    let guess = Command::Enrol {
        hash: Some([8; 32]),
        subject: None,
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
