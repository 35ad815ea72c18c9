use std::time::Duration;

use super::*;
use bytes::Bytes;

use crate::command::{AuditedCall, Finish, Join, Open, Part, SetQuota, Spec};
use crate::policy::BuyingPolicy;
use crate::records::photos::Photos;
use crate::records::table::decode;
use crate::state::access::{Purpose, Role, Subject};
use crate::state::{Founder, Phase, Setting};
use crate::types::{EnvId, JobId, Market, Pool, ReplicaId, Resources, TraceId, WorkerId};

/// A cluster's log, and the audit records that are on disk.
struct Log {
    state: State,
    at: Time,
    disk: Vec<AuditRecord>,
    from: String,
}

impl Log {
    fn new() -> Log {
        let mut log = Log {
            state: State::new(),
            at: Time(100 * DAY),
            disk: Vec::new(),
            from: "10.0.0.7".into(),
        };
        log.apply("root", Command::FinalizeUpgrade { to: AUDIT }).unwrap();
        assert!(log.disk.is_empty(), "the entry is of an older version");
        log
    }

    fn apply(&mut self, actor: &str, command: Command) -> Result<Reply, CommandError> {
        self.at.0 += SECOND;
        let entry = Entry {
            version: self.state.version(),
            at: self.at,
            by: Caller {
                environment: "north".into(),
                actor: actor.into(),
                from: self.from.clone(),
            },
            trace: TraceId::default(),
            command,
        };
        let applied = self.state.apply(self.state.applied() + 1, 1, Some(&entry));
        let kept = applied
            .kept
            .iter()
            .filter(|(key, _)| key.starts_with(&audit_key(0)[..13]));
        self.disk
            .extend(kept.map(|(_, value)| decode::<AuditRecord>(value).unwrap()));
        for (from, to) in applied.kept_gone {
            self.disk
                .retain(|one| audit_key(one.number) < from || audit_key(one.number) >= to);
        }
        self.state.take_changes();
        self.state.check();
        self.is_whole();
        applied.reply
    }

    /// Asserts that the records on disk are those that the state counts, and that their hashes form one chain.
    fn is_whole(&self) {
        let span = self.state.audit().span();
        let (mut number, mut last, mut sum) = (span.first, span.before, Digest::default());
        for one in &self.disk {
            assert_eq!((one.number, one.hash), (number, one.link(&last)));
            sum.add(record_hash(&audit_key(number), &encode(one)));
            (number, last) = (number + 1, one.hash);
        }
        assert_eq!((number, last), (span.next, span.last));
        assert!(sum == self.state.kept_digest());
    }
}

fn user(name: &str) -> Command {
    Command::UserSet {
        environment: "north".into(),
        name: name.into(),
        role: Role::Operator,
    }
}

#[test]
fn changes_and_refusals_are_recorded_with_who_and_from_where() {
    let mut log = Log::new();
    log.apply("ada", user("ben")).unwrap();
    log.apply("ada", Command::Cancel { job: JobId(9) }).unwrap_err();
    log.apply("ada", Command::Ping).unwrap();
    let turned = AuditedCall {
        environment: "south".into(),
        actor: "eve".into(),
        from: "10.0.0.9".into(),
        call: "Jobs/Cancel".into(),
        why: "no\nway".into(),
        times: 3,
    };
    log.apply("server 2", Command::AuditCalls(vec![turned])).unwrap();
    let said: Vec<[&str; 6]> = log
        .disk
        .iter()
        .map(|one| {
            [
                &one.environment,
                &one.actor,
                &one.from,
                &one.action,
                &one.what,
                &one.refused,
            ]
            .map(|text| &**text)
        })
        .collect();
    let set = "user ben of environment north as operator";
    assert_eq!(
        said,
        [
            ["north", "ada", "10.0.0.7", "user.set", set, ""],
            ["north", "ada", "10.0.0.7", "job.cancel", "job 9", "not found"],
            [
                "south",
                "eve",
                "10.0.0.9",
                "refused",
                "Jobs/Cancel (3 times)",
                "no way"
            ],
        ]
    );
    assert_eq!(log.disk[0].index, 2);
}

#[test]
fn records_go_when_their_days_are_over() {
    let mut log = Log::new();
    let allot = |weight| {
        let change = SetQuota {
            name: "north".into(),
            weight: Some(weight),
            ..SetQuota::default()
        };
        Command::Environment(Box::new(change))
    };
    for turn in 1..=5 {
        log.apply("ada", allot(turn)).unwrap();
        log.at.0 += 15 * DAY;
    }
    assert_eq!(log.disk.len(), 5);
    assert!(log.apply("ada", Command::AuditFor { days: 29 }).is_err());
    log.apply("ada", Command::AuditFor { days: 30 }).unwrap();
    let kept: Vec<u64> = log.disk.iter().map(|one| one.number).collect();
    assert_eq!(kept, [4, 5, 6, 7], "from 30 days before today on");
    log.at.0 += 100 * DAY;
    log.apply("ada", allot(7)).unwrap();
    assert_eq!(log.disk.len(), 1);
    assert_eq!(log.state.audit().span().keep, 30);
}

/// Servers of different builds must write the same audit texts, so a text may change only with a new cluster version.
/// This test covers most commands, not all.
#[test]
fn each_command_has_its_words() {
    let state = State::new();
    let (job, server) = (JobId(7), ReplicaId(2));
    let (environment, name) = ("north".to_owned(), "ada".to_owned());
    let ada = Subject::user("north", "ada");
    let pool = Pool {
        region: "r".into(),
        zone_id: "z".into(),
        instance_type: "t".into(),
        market: Market::OnDemand,
    };
    let secret = |purpose| Command::SecretAdd {
        hash: [0; 32],
        purpose,
        lasts: 1,
        uses: 1,
        authority: String::new(),
    };
    let all = [
        (Command::Cancel { job }, "job.cancel: job 7"),
        (
            Command::Close {
                job,
                total: 3,
                partial: false,
            },
            "job.close: job 7, photos: 3",
        ),
        (
            Command::WorkerDrain { worker: WorkerId(5) },
            "worker.drain: worker 5",
        ),
        (
            Command::Settings(vec![(Setting::Lease, 9)]),
            "settings.set: lease = 9",
        ),
        (
            Command::AcceptClock { wall: Time(1) },
            "clock.accept: the leader's time",
        ),
        (
            Command::MemberMet {
                server,
                incarnation: 1,
            },
            "server.join: server 2",
        ),
        (Command::MemberRemove { server }, "server.remove: server 2"),
        (
            Command::MemberMove {
                server,
                peer: "a:1".into(),
                client: "a:2".into(),
            },
            "server.move: server 2 to a:1",
        ),
        (
            Command::FinalizeUpgrade { to: 4 },
            "cluster.upgrade: to version 4",
        ),
        (Command::Shadow { policy: None }, "policy.try: no policy"),
        (
            Command::Freeze { why: None },
            "launches.unfreeze: launches and releases",
        ),
        (
            Command::Freeze {
                why: Some("dear".into()),
            },
            "launches.freeze: launches and releases: dear",
        ),
        (Command::Thaw, "launches.thaw: the brake on launches"),
        (
            Command::Ban {
                pool: pool.clone(),
                until: Some(Time(1)),
                why: "bad".into(),
            },
            "pool.ban: t@z/on-demand: bad",
        ),
        (
            Command::Ban {
                pool,
                until: None,
                why: String::new(),
            },
            "pool.allow: t@z/on-demand",
        ),
        (
            Command::UserRevoke { environment, name },
            "user.revoke: user ada of environment north",
        ),
        (secret(Purpose::Workers), "invitation.add: workers"),
        (
            secret(Purpose::Login(ada.clone())),
            "invitation.add: user ada of environment north",
        ),
        (
            secret(Purpose::Bearer(ada.clone())),
            "token.add: user ada of environment north",
        ),
        (
            Command::Enrol {
                hash: None,
                subject: Some(ada),
                until: None,
            },
            "certificate.renew: user ada of environment north",
        ),
        (Command::AuditFor { days: 90 }, "audit.keep: 90 days"),
    ];
    for (command, words) in all {
        let (action, what) = words::of(&state, &command, &Ok(Reply::Done)).expect("it has words");
        assert_eq!(format!("{action}: {what}"), words);
    }
    assert_eq!(words::of(&state, &Command::Ping, &Ok(Reply::Done)), None);
}

/// The audit texts of more commands, including those whose text depends on the command's reply.
#[test]
fn jobs_machines_users_and_documents_have_their_words() {
    let open = Open {
        name: "monday".into(),
        spec: Spec::default(),
        close: true,
        ..Open::default()
    };
    let open = Command::Open(Box::new(open));
    let opened = |repeated| Reply::Opened {
        job: JobId(7),
        phase: Phase::Open,
        next_offset: 0,
        trace: TraceId::default(),
        repeated,
    };
    let join = Join {
        name: "i-1".into(),
        nonce: 1,
        slots: 1,
        resources: Resources::default(),
        pool: Pool::default(),
        recognisers: Vec::new(),
        version: String::new(),
        up: 0,
        platform: None,
    };
    let quota = SetQuota {
        name: "north".into(),
        weight: Some(2),
        max_waiting: Some(3),
        max_jobs: Some(4),
        max_assigned: Some(5),
        ..SetQuota::default()
    };
    let server = Founder {
        id: ReplicaId(2),
        peer: "a:1".into(),
        ..Founder::default()
    };
    let user = |role| Command::UserSet {
        environment: "north".into(),
        name: "ada".into(),
        role,
    };
    let login = Command::Enrol {
        hash: Some([0; 32]),
        subject: None,
        until: None,
    };
    let enrolled = Reply::Enrolled {
        subject: Subject::Worker {
            machine: "i-1".into(),
        },
        serial: 1,
        role: None,
    };
    let catalogue = Part {
        name: "catalogue".into(),
        after: 3,
        upload: 0,
        number: 0,
        content: Bytes::new(),
        finish: Some(Finish::default()),
    };
    let photos = Photos::default();
    let append = Command::Append {
        job: JobId(7),
        offset: 3,
        photos,
    };
    let policy = Box::<BuyingPolicy>::default;
    let steer = Command::SetPolicy {
        policy: policy(),
        check: None,
    };
    let done = || Reply::Done;
    let all = [
        (&open, opened(false), "job.open: job 7, \"monday\", photos: 0"),
        (&append, done(), "job.append: job 7, photos: 0, from number 3 on"),
        (
            &Command::WorkerJoined(Box::new(join)),
            done(),
            "worker.join: worker i-1",
        ),
        (
            &Command::WorkerResume { worker: WorkerId(5) },
            done(),
            "worker.resume: worker 5",
        ),
        (
            &Command::Environment(Box::new(quota)),
            done(),
            "environment.set: environment north: weight 2, waiting photos 3, jobs 4, photos with workers 5",
        ),
        (
            &Command::MemberAdd {
                new: server,
                replaces: None,
            },
            done(),
            "server.add: server 2 at a:1",
        ),
        (&steer, done(), "policy.set: the buying policy"),
        (
            &Command::Shadow {
                policy: Some(policy()),
            },
            done(),
            "policy.try: a policy, without buying",
        ),
        (
            &user(Role::Reader),
            done(),
            "user.set: user ada of environment north as reader",
        ),
        (
            &user(Role::Submitter),
            done(),
            "user.set: user ada of environment north as submitter",
        ),
        (
            &user(Role::Operator),
            done(),
            "user.set: user ada of environment north as operator",
        ),
        (
            &user(Role::Admin),
            done(),
            "user.set: user ada of environment north as admin",
        ),
        (&login, enrolled, "login: worker i-1"),
        (&login, done(), "login: unknown"),
        (
            &Command::Document(Box::new(catalogue)),
            done(),
            "document.write: catalogue, revision 4",
        ),
    ];
    for (command, reply, words) in all {
        let (action, what) = words::of(&State::new(), command, &Ok(reply)).expect("it has words");
        assert_eq!(format!("{action}: {what}"), words);
    }
    assert_eq!(words::of(&State::new(), &open, &Ok(opened(true))), None);
}

#[test]
fn each_refusal_has_its_words() {
    let (job, what, field) = (JobId(7), "job", "photos");
    let all = [
        (CommandError::NotFound { what, id: 7 }, "not found"),
        (CommandError::Missing { what: what.into() }, "not found"),
        (
            CommandError::NoSuchUser {
                user: Subject::user("north", "ada"),
            },
            "not found",
        ),
        (CommandError::Conflict { what }, "differs from an earlier request"),
        (
            CommandError::Changed { field, what },
            "differs from an earlier request",
        ),
        (CommandError::NameTaken, "differs from an earlier request"),
        (CommandError::Gap { expected: 1 }, "earlier photos are missing"),
        (
            CommandError::NotOpen {
                job,
                phase: Phase::Open,
            },
            "the job takes no more photos",
        ),
        (
            CommandError::WrongTotal { have: 1, said: 2 },
            "the job has another number of photos",
        ),
        (
            CommandError::TooMany {
                field,
                limit: 1,
                what,
            },
            "a limit is reached",
        ),
        (
            CommandError::Quota {
                field,
                what,
                have: 1,
                more: 1,
                limit: 1,
                retry_at: None,
                retry_after: Duration::ZERO,
            },
            "a limit of the environment is reached",
        ),
        (
            CommandError::Full {
                field,
                what,
                have: 1,
                more: 1,
                limit: 1,
                retry_after: Duration::ZERO,
            },
            "the cluster is full",
        ),
        (
            CommandError::Invalid {
                field,
                why: String::new(),
            },
            "not valid",
        ),
        (
            CommandError::ResultTooLarge {
                task: 1,
                bytes: 2,
                limit: 1,
            },
            "too large",
        ),
        (CommandError::AlreadyBegun, "the cluster has begun already"),
    ];
    for (rejected, words) in all {
        assert_eq!(words::refusal(&rejected), words);
    }
}

#[test]
fn an_admin_in_another_environment_is_recorded_under_its_own() {
    let mut log = Log::new();
    log.from = "10.0.0.7 south".into();
    log.apply("ada", Command::Cancel { job: JobId(9) }).unwrap_err();
    let one = &log.disk[0];
    assert_eq!((&*one.environment, &*one.from), ("south", "10.0.0.7"));
    assert_eq!(one.what, "in environment north: job 9");
}

#[test]
fn the_address_is_in_the_log() {
    let entry = |version, from: &str| Entry {
        version,
        at: Time(7),
        by: Caller {
            environment: "north".into(),
            actor: "ada".into(),
            from: from.into(),
        },
        trace: TraceId::default(),
        command: Command::Ping,
    };
    let again = |entry: &Entry| {
        let bytes = crate::replica::encode_entry(entry);
        crate::replica::decode_entry(&bytes).unwrap().unwrap()
    };
    assert_eq!(again(&entry(AUDIT, "::1")), entry(AUDIT, "::1"));
    assert_eq!(
        again(&entry(AUDIT - 1, "::1")),
        entry(AUDIT - 1, ""),
        "older builds read it"
    );
    let mut cut = crate::replica::encode_entry(&entry(AUDIT, "::1"));
    cut.pop();
    assert!(crate::replica::decode_entry(&cut).is_err());
    assert_eq!(audit_key(1)[..8], JobId::default().0.to_be_bytes());
    assert_eq!(EnvId::default().0, 0);
}

#[test]
fn documents_and_restores_have_their_words() {
    let mut log = Log::new();
    let begin = Command::Begin {
        cluster: crate::types::ClusterId("c-1".into()),
        cluster_version: crate::version::AUDIT_DETAILS,
        settings: Box::default(),
        founders: vec![Founder::named(ReplicaId(1))],
    };
    log.apply("root", begin).unwrap();
    for (name, note) in [
        ("webhook", "reports are sent to hooks.example"),
        ("answers/v1", ""),
    ] {
        let part = Part {
            name: name.into(),
            after: 0,
            upload: 0,
            number: 0,
            content: Bytes::from_static(b"[]"),
            finish: Some(Finish {
                note: note.into(),
                ..Finish::default()
            }),
        };
        let said = words::of(&log.state, &Command::Document(Box::new(part)), &Ok(Reply::Done));
        let expected = match name {
            "webhook" => "webhook, revision 1: reports are sent to hooks.example",
            _ => "answers/v1, revision 1: an answer to an action of visit v1",
        };
        assert_eq!(said, Some(("document.write", expected.to_owned())));
    }
    let restore = Command::Restore {
        cluster: crate::types::ClusterId("c-2".into()),
        founders: vec![Founder::named(ReplicaId(1))],
    };
    log.apply("restore", restore).unwrap();
    let last = log.disk.last().expect("it has a record");
    assert_eq!(last.action, "cluster.restore");
    assert_eq!(last.what, "a backup that ends here is restored as cluster c-2");
}
