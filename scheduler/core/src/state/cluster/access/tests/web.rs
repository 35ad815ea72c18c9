//! Links, the signing key, and what others than admins may change.

use super::*;
use crate::limits::{ENVIRONMENT_SECRETS_MAX, USER_SECRETS_MAX, USER_SIGN_OUTS_MAX};
use crate::state::cluster::shares::for_tenants;
use crate::version::{SIGN_OUT, WEB};

/// A cluster with the rep `ada`. Its entries come from `root` of the environment `default`.
fn log() -> Log {
    let mut log = Log::new();
    log.apply(Command::FinalizeUpgrade { to: WEB }).unwrap();
    log.user("ada", Role::Rep);
    log
}

fn link(user: Subject, role: Role) -> Purpose {
    let bounds = Bounds::default();
    Purpose::Link(Box::new(Link { user, role, bounds }))
}

fn sign_in(log: &mut Log, secret: u8) -> Answer {
    log.apply(Command::SignIn { hash: [secret; 32] })
}

fn delegated(command: Command) -> Command {
    let command = Box::new(command);
    Command::Delegated { command }
}

fn set(environment: &str, name: &str, role: Role) -> Command {
    let (environment, name) = (environment.into(), name.into());
    delegated(Command::UserSet {
        environment,
        name,
        role,
    })
}

fn secret(number: usize, purpose: Purpose) -> Command {
    let mut hash = [0; 32];
    hash[..8].copy_from_slice(&(number as u64).to_be_bytes());
    delegated(Command::SecretAdd {
        hash,
        purpose,
        lasts: DAY,
        uses: 1,
        authority: String::new(),
    })
}

#[test]
fn a_link_works_once_and_only_as_a_link() {
    let mut log = log();
    log.add(1, link(ada(), Role::Rep), MINUTE, 1).unwrap();
    assert!(why(log.redeem(1, None)).contains("gives no certificate"));
    assert_eq!(sign_in(&mut log, 1), Ok(Reply::Done));
    assert!(sign_in(&mut log, 1).is_err());

    log.add(2, Purpose::Login(ada()), MINUTE, 1).unwrap();
    log.add(3, Purpose::Bearer(ada()), MINUTE, 1).unwrap();
    assert!(sign_in(&mut log, 2).is_err() && sign_in(&mut log, 3).is_err());

    log.add(4, link(ada(), Role::Rep), MINUTE, 1).unwrap();
    log.now.0 += MINUTE;
    assert!(sign_in(&mut log, 4).is_err(), "it has expired");
}

#[test]
fn a_session_that_has_signed_out_never_comes_back() {
    let mut log = log();
    log.apply(Command::FinalizeUpgrade { to: SIGN_OUT }).unwrap();
    let mut sign_out = |at| {
        log.apply(Command::SignOut {
            user: ada(),
            session: Time(at),
        })
        .unwrap();
        let sign_outs = log.state.access.sign_outs.get(&ada()).unwrap();
        [1, 2, 3, 1_000].map(|at| sign_outs.has_ended(Time(at)))
    };
    // Repeats do not fill the list.
    for at in [2, 2].into_iter().chain((10..).take(USER_SIGN_OUTS_MAX - 2)) {
        assert_eq!(sign_out(at), [false, true, false, false]);
    }
    assert_eq!(sign_out(2_000), [true, true, false, false], "the list is full");
    assert_eq!(
        sign_out(2_001),
        [true, true, true, false],
        "session 2 has left it"
    );
    assert_eq!(sign_out(1), [true, true, true, false]);
}

#[test]
fn links_and_invitations_do_not_give_a_later_role() {
    let mut log = log();
    log.add(1, link(ada(), Role::Rep), MINUTE, 1).unwrap();
    log.add(2, Purpose::Login(ada()), MINUTE, 1).unwrap();
    log.user("ada", Role::Admin);
    assert!(sign_in(&mut log, 1).is_err());
    assert!(why(log.redeem(2, None)).contains("another role"));
    assert!(log.add(3, link(ada(), Role::Rep), MINUTE, 1).is_err());
}

#[test]
fn the_first_signing_key_stays_and_is_never_shown() {
    let mut log = log();
    for byte in [77, 88] {
        let key = SigningKey([byte; 32]);
        log.apply(Command::SetSigningKey { key }).unwrap();
    }
    assert_eq!(log.state.meta().signing_key, Some(SigningKey([77; 32])));
    assert!(!format!("{:?}", log.state.meta()).contains("77, 77"));
}

#[test]
fn a_tenant_changes_no_admin_monitor_or_other_environment() {
    let mut log = log();
    log.user("grace", Role::Admin);
    log.user("root", Role::Monitor);
    let [grace, root] = ["grace", "root"].map(|name| Subject::user("default", name));
    let (environment, name) = ("default".into(), "grace".into());
    for command in [
        set("default", "bob", Role::Admin),
        set("default", "bob", Role::Monitor),
        set("north", "bob", Role::Rep),
        set("default", "grace", Role::Rep),
        delegated(Command::UserRevoke { environment, name }),
        secret(1, Purpose::Bearer(grace.clone())),
        secret(1, link(grace, Role::Admin)),
        secret(1, Purpose::Bearer(root.clone())),
        secret(1, Purpose::Workers),
        delegated(Command::Thaw),
    ] {
        assert!(
            why(log.apply(command.clone())).contains("only an admin"),
            "{command:?}"
        );
    }
    log.apply(set("default", "bob", Role::Operator)).unwrap();
    log.apply(secret(1, link(root, Role::Monitor)))
        .expect("it is the caller's own");
}

#[test]
fn a_tenant_has_a_quota_of_secrets() {
    let mut log = log();
    let is_over_quota = |answer: Answer| matches!(answer, Err(CommandError::Quota { .. }));
    for number in 0..ENVIRONMENT_SECRETS_MAX {
        let name = format!("user {}", number / USER_SECRETS_MAX);
        let token = Purpose::Bearer(Subject::user("default", &name));
        log.apply_only(set("default", &name, Role::Rep)).unwrap();
        log.apply_only(secret(number, token.clone())).unwrap();
        if number + 1 == USER_SECRETS_MAX {
            assert!(is_over_quota(log.apply(secret(usize::MAX, token))));
        }
    }
    assert!(is_over_quota(
        log.apply(secret(usize::MAX, Purpose::Bearer(ada())))
    ));
    log.add(9, Purpose::Bearer(ada()), DAY, 1).expect("an admin may");
}

#[test]
fn the_last_users_and_secrets_are_kept_for_another_tenant() {
    let mut log = log();
    log.add(1, Purpose::Bearer(ada()), DAY, 1).unwrap();
    let (access, bo) = (&mut log.state.access, Subject::user("south", "bo"));
    let holder = access.holder(&ada()).unwrap().clone();
    let token = access.secret(&[1; 32]).unwrap().clone();
    access.holders.insert(bo.clone(), holder.clone());
    for number in access.holders.len()..for_tenants(HOLDERS_MAX) / 100 * 95 {
        let name = number.to_string();
        access
            .holders
            .insert(Subject::user("default", &name), holder.clone());
    }
    for number in access.secrets.len()..for_tenants(SECRETS_MAX) / 100 * 95 {
        let mut hash = [0; 32];
        hash[..8].copy_from_slice(&(number as u64).to_be_bytes());
        access.secrets.insert(hash, token.clone());
    }
    for (environment, command, passes) in [
        ("default", set("default", "new", Role::Rep), false),
        ("default", set("default", "ada", Role::Rep), true),
        ("south", set("south", "new", Role::Rep), true),
        ("default", secret(SECRETS_MAX, Purpose::Bearer(ada())), false),
        ("default", secret(1, Purpose::Bearer(ada())), true),
        ("south", secret(SECRETS_MAX, Purpose::Bearer(bo)), true),
    ] {
        assert_eq!(
            log.state.check_shares(environment, &command).is_ok(),
            passes,
            "{command:?}"
        );
    }
}
