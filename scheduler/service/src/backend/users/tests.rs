//! Tests of which certificates, tokens and sessions a server accepts.

use rebound_core::command::{Command, Entry};
use rebound_core::state::Founder;
use rebound_core::types::{Caller, ClusterId, TraceId};
use rebound_core::version::ACCESS;
use rebound_tls::Name;

use super::*;

#[test]
fn an_expired_certificate_is_refused() {
    let valid_until = |until| Certificate {
        name: Name {
            cluster: "c-1".into(),
            who: Who::Server(2),
        },
        serial: 0,
        from: UNIX_EPOCH,
        until,
    };
    let (users, minute) = (Users::default(), Duration::from_secs(60));
    assert_eq!(users.admits(&valid_until(SystemTime::now() + minute)), Ok(()));
    let refused = users
        .admits(&valid_until(SystemTime::now() - minute))
        .unwrap_err();
    assert!(refused.contains("expired"), "{refused}");
}

/// Applies a command to `state`, and shows the result to `users`.
fn apply(state: &mut State, users: &Users, command: Command) {
    let index = state.applied() + 1;
    let entry = Entry {
        version: command.since(),
        at: Time(crate::backend::wall_us().max(state.now().0 + 1)),
        by: Caller::default(),
        trace: TraceId::default(),
        command,
    };
    state.apply(index, 1, Some(&entry)).reply.expect("it is applied");
    users.update(state);
}

#[test]
fn a_token_ends_with_its_users_role() {
    let (mut state, users) = (State::new(), Users::default());
    let set = |role| Command::UserSet {
        environment: "north".into(),
        name: "ada".into(),
        role,
    };
    let token = Command::SecretAdd {
        hash: hash("secret"),
        purpose: Purpose::Bearer(Subject::user("north", "ada")),
        lasts: 3_600_000_000,
        uses: 1,
        authority: String::new(),
    };
    let upgrade = Command::FinalizeUpgrade { to: ACCESS };
    for command in [upgrade, set(CoreRole::Reader), token, set(CoreRole::Reader)] {
        apply(&mut state, &users, command);
    }
    assert!(users.bearer("secret", |_| {}).is_ok());
    apply(&mut state, &users, set(CoreRole::Admin));
    assert_eq!(
        users.bearer("secret", |_| {}),
        Err(ApiError::unauthenticated(NO_TOKEN))
    );
}

#[test]
fn a_session_ends_with_its_time_its_token_and_its_user() {
    use rebound_core::state::access::{Bounds, Revocation};

    let (mut state, users) = (State::new(), Users::default());
    let set = |role| Command::UserSet {
        environment: "north".into(),
        name: "ada".into(),
        role,
    };
    let token = Command::SecretAdd {
        hash: hash("secret"),
        purpose: Purpose::Bearer(Subject::user("north", "ada")),
        lasts: 3_600_000_000,
        uses: 1,
        authority: String::new(),
    };
    let key = SigningKey([1; 32]);
    let upgrade = Command::FinalizeUpgrade {
        to: rebound_core::version::WEB,
    };
    for command in [upgrade, set(CoreRole::Rep), token, Command::SetSigningKey { key }] {
        apply(&mut state, &users, command);
    }
    let (since, later) = (state.now(), Time(state.now().0 + 3_600_000_000));
    let session = |token, until| {
        let ticket = Ticket {
            environment: "north".into(),
            name: "ada".into(),
            since,
            bounds: Bounds { token, until },
            expires: later,
            grants: Grant::Session(CoreRole::Rep),
        };
        ticket.expiring(later).sign(key)
    };
    let all = [
        session(None, None),
        session(Some(hash("secret")), None),
        session(None, Some(Time(1))),
    ];
    let valid = || {
        all.each_ref()
            .map(|session| users.bearer(session, |_| {}).is_ok())
    };
    assert_eq!(valid(), [true, true, false]);
    let what = Revocation::Secret(hash("secret"));
    apply(&mut state, &users, Command::Revoke { what });
    assert_eq!(valid(), [true, false, false]);
    for role in [CoreRole::Reader, CoreRole::Rep] {
        apply(&mut state, &users, set(role));
        assert_eq!(valid(), [false; 3], "{role:?}");
    }
}

#[test]
fn a_server_that_lags_does_not_end_a_new_session() {
    let (mut state, leader, follower) = (State::new(), Users::default(), Users::default());
    let set = |role| Command::UserSet {
        environment: "north".into(),
        name: "ada".into(),
        role,
    };
    let (to, key) = (rebound_core::version::WEB, SigningKey([1; 32]));
    apply(&mut state, &follower, Command::FinalizeUpgrade { to });
    apply(&mut state, &follower, Command::SetSigningKey { key });
    apply(&mut state, &leader, set(CoreRole::Rep));
    let session = Ticket {
        environment: "north".into(),
        name: "ada".into(),
        since: state.now(),
        bounds: Default::default(),
        expires: Time(state.now().0 + 3_600_000_000),
        grants: Grant::Session(CoreRole::Rep),
    }
    .sign(key);
    let refusal = || follower.bearer(&session, |_| {}).err();
    assert_eq!(refusal(), Some(RequestError::NotLeader { leader: None }.into()));
    follower.update(&state);
    assert_eq!(refusal(), None);
    apply(&mut state, &follower, set(CoreRole::Reader));
    assert_eq!(refusal(), Some(ApiError::unauthenticated(NO_TICKET)));
}

#[test]
fn a_token_lasts_for_real_time_while_a_market_is_played() {
    let (at, shows, hour) = (Time(crate::backend::wall_us()), Time(1_000), 3_600_000_000);
    let users = Users::new(Some(PlayedClock { rate: 100, at, shows }));
    let secret = Secret {
        purpose: Purpose::Workers,
        expires: Time(shows.0 + 100 * hour),
        left: 1,
        used: None,
        made: shows,
        by: String::new(),
        authority: String::new(),
    };
    assert_eq!(users.in_real_time(secret).expires, Time(at.0 + hour));
}

#[test]
fn a_removed_server_is_refused() {
    let (mut state, users) = (State::new(), Users::default());
    let begin = Command::Begin {
        cluster: ClusterId("c-1".into()),
        cluster_version: ACCESS,
        settings: Box::default(),
        founders: vec![Founder::named(ReplicaId(1))],
    };
    let (new, replaces) = (Founder::named(ReplicaId(2)), None);
    apply(&mut state, &users, begin);
    apply(&mut state, &users, Command::MemberAdd { new, replaces });
    assert_eq!(users.check_member(2), Ok(()));
    apply(&mut state, &users, Command::MemberRemove { server: ReplicaId(2) });
    let accepted = [1, 2, 3].map(|id| users.check_member(id).is_ok());
    assert_eq!(accepted, [true, false, true], "server 3 may be new");
    let certificate = Certificate {
        name: Name {
            cluster: "c-1".into(),
            who: Who::Server(2),
        },
        serial: 0,
        from: UNIX_EPOCH,
        until: SystemTime::now() + Duration::from_secs(3600),
    };
    let ended = futures_util::FutureExt::now_or_never(users.await_invalid(&certificate));
    assert_eq!(ended.as_deref(), Some("server 2 was removed from the cluster"));
}

/// After a restart, a server has its state from disk. It may then catch up by snapshots, without any entry.
#[test]
fn a_server_that_starts_again_knows_who_was_revoked() {
    let mut state = State::new();
    let (environment, name) = ("north".to_owned(), "ada".to_owned());
    let commands = [
        Command::FinalizeUpgrade { to: ACCESS },
        Command::UserSet {
            environment: environment.clone(),
            name: name.clone(),
            role: CoreRole::Reader,
        },
        Command::UserRevoke {
            environment: environment.clone(),
            name: name.clone(),
        },
    ];
    let known = Users::default();
    for (index, command) in (1..).zip(commands) {
        let entry = Entry {
            version: command.since(),
            at: Time(index),
            by: Caller::default(),
            trace: TraceId::default(),
            command,
        };
        state.apply(index, 1, Some(&entry)).reply.expect("it is applied");
        state.take_changes();
        let mut records = Vec::new();
        state.dump(|key, value| records.push((key, value)));
        known.update(&State::load(records.into_iter()).expect("it is whole"));
    }
    let certificate = Certificate {
        name: Name {
            cluster: "c-1".into(),
            who: Who::Client {
                environment,
                role: Role::Reader,
                name,
            },
        },
        serial: 2,
        from: UNIX_EPOCH,
        until: SystemTime::now() + Duration::from_secs(60),
    };
    assert!(known.admits(&certificate).unwrap_err().contains("revoked"));
}
