//! Pushed versions: their trials, what a name means, and what a job keeps.

use rebound_core::command::*;
use rebound_core::event::Cause;
use rebound_core::plan::{Assign, AssignReason, Need, Plan};
use rebound_core::records::{Row, RowsBuilder};
use rebound_core::reply::Reply;
use rebound_core::state::State;
use rebound_core::state::recognisers::{ALL, NewVersion, RecogniserCommand, Status, Version};
use rebound_core::state::visits::VISIT_LABEL;
use rebound_core::types::*;
use rebound_core::version::{PUSH, VERSION_SPEEDS};

use crate::harness::Run;

const MEMORY: Resources = Resources {
    milli_cpu: 0,
    memory_mib: 3_000,
    gpus: 0,
};

/// A cluster with one worker, which has the recogniser `own` installed. Versions of `mine` are named by one byte.
struct Story {
    run: Run,
    worker: WorkerId,
}

fn label(version: u8) -> String {
    format!("mine@{}", hex::encode([version; 4]))
}

impl Story {
    fn new() -> Story {
        let mut run = Run::new(|_| {});
        run.apply(Command::FinalizeUpgrade { to: PUSH });
        let own = Recogniser {
            name: "own".into(),
            digest: vec![7; 32],
            resources: MEMORY,
            concurrency: 1,
            inputs: None,
        };
        let joined = run.apply(Command::WorkerJoined(Box::new(Join {
            name: "laptop".into(),
            nonce: 1,
            slots: 4,
            resources: Resources {
                memory_mib: 4_000,
                ..MEMORY
            },
            pool: Pool::default(),
            recognisers: vec![own],
            version: "1".into(),
            up: 0,
            platform: Some(Platform::default()),
        })));
        let Some(Reply::Joined { worker }) = joined else {
            panic!("{joined:?}")
        };
        Story { run, worker }
    }

    fn is_taken(&mut self, command: RecogniserCommand) -> bool {
        self.run.apply(Command::Recogniser(Box::new(command))).is_some()
    }

    fn push(&mut self, version: u8, environment: &str) {
        assert!(self.is_taken(RecogniserCommand::Push(NewVersion {
            id: [version; 32],
            name: "mine".into(),
            environment: environment.into(),
            resources: MEMORY,
            ..NewVersion::default()
        })));
    }

    fn version(&self, version: u8) -> &Version {
        self.run.state.recognisers.get(&[version; 32]).unwrap()
    }

    fn end_trial(&mut self, version: u8, cause: Option<Cause>) {
        self.attempt(self.version(version).trial.1, 0, cause);
    }

    fn proven(&mut self, version: u8) {
        self.push(version, ALL);
        self.end_trial(version, None);
    }

    fn attempt(&mut self, job: JobId, first: u64, cause: Option<Cause>) {
        let (worker, at) = (self.worker, self.run.state.applied());
        let reason = AssignReason::FreeSlot {
            rank: 0,
            candidates: 1,
        };
        let assign = vec![Assign {
            worker,
            job,
            first,
            count: 1,
            reason,
        }];
        self.run.apply(Command::ApplyPlan(Plan {
            at,
            assign,
            ..Plan::default()
        }));
        let mut rows = RowsBuilder::default();
        rows.push(Row {
            started: self.run.at,
            ended: self.run.at,
            output: b"ImportError",
        });
        let results = vec![TaskResults {
            job,
            first,
            fence: Fence(self.run.state.applied()),
            cause,
            rows: rows.finish(),
            version: None,
            logs: Vec::new(),
            is_excused: false,
            steps: Vec::new(),
        }];
        self.run.apply(Command::RecordResults { worker, results });
    }

    /// Opens a job of three photos; `None` if it is refused.
    fn open(&mut self, recogniser: &str, visit: Option<&str>) -> Option<JobId> {
        let open = Open {
            spec: Spec {
                recogniser: recogniser.into(),
                ..Spec::default()
            },
            labels: Vec::from_iter(visit.map(|visit| (VISIT_LABEL.into(), visit.into()))),
            photos: (0..3).map(|at| format!("file:///{at}.jpg")).collect(),
            close: true,
            ..Open::default()
        };
        match self.run.apply(Command::Open(Box::new(open)))? {
            Reply::Opened { job, .. } => Some(job),
            other => panic!("{other:?}"),
        }
    }

    fn spec(&self, job: JobId) -> &Spec {
        let state = &self.run.state;
        state.specs.get(state.jobs.get(job).unwrap().1.spec).unwrap()
    }

    fn means(&mut self, visit: Option<&str>) -> String {
        let job = self.open("mine", visit).unwrap();
        self.spec(job).recogniser.clone()
    }

    fn gets_photos(&self, job: JobId) -> bool {
        self.run.state.recognisers.gets_photos(self.spec(job))
    }
}

#[test]
fn a_name_means_a_version_after_its_trial_and_jobs_and_visits_keep_theirs() {
    let mut story = Story::new();
    story.proven(1);
    let early = story.open("mine", Some("monday")).unwrap();
    story.push(2, ALL);
    assert_eq!(story.means(None), label(1));
    story.end_trial(2, None);
    assert_eq!(story.spec(early).recogniser, label(1));
    assert_eq!(
        [None, Some("monday"), Some("tuesday")].map(|visit| story.means(visit)),
        [2, 1, 2].map(label)
    );
    let recogniser = label(1);
    assert!(
        !story.is_taken(RecogniserCommand::Delete { recogniser }),
        "a live job uses it"
    );
}

#[test]
fn a_version_that_fails_its_trial_takes_no_jobs_and_changes_no_name() {
    let mut story = Story::new();
    story.proven(1);
    story.push(2, ALL);
    let waiting = story.open(&label(2), None).unwrap();
    story.end_trial(2, Some(Cause::Recogniser));
    assert_eq!(story.version(2).status, Status::Broken("ImportError".into()));
    assert_eq!(
        (story.gets_photos(waiting), story.open(&label(2), None)),
        (false, None)
    );
    let (recogniser, environment) = (label(2), ALL.into());
    assert!(!story.is_taken(RecogniserCommand::Use {
        recogniser,
        environment
    }));
    assert_eq!(story.means(None), label(1));
}

#[test]
fn a_slow_trial_does_not_undo_a_later_push() {
    let mut story = Story::new();
    story.push(1, ALL);
    story.proven(2);
    story.end_trial(1, None);
    assert_eq!(story.means(None), label(2));
}

#[test]
fn failures_in_a_row_pause_a_version_until_it_has_read_its_sample() {
    let mut story = Story::new();
    story.proven(1);
    let job = story.open("mine", None).unwrap();
    story.attempt(job, 0, Some(Cause::Recogniser));
    assert!(story.gets_photos(job));
    story.attempt(job, 1, Some(Cause::Recogniser));
    assert_eq!(
        (story.gets_photos(job), &story.version(1).status),
        (false, &Status::Paused)
    );
    story.end_trial(1, None);
    assert!(story.gets_photos(job));
    assert_eq!(story.run.state.jobs.get(job).unwrap().1.failed, 0);
}

#[test]
fn a_version_for_one_environment_means_nothing_in_another() {
    let mut story = Story::new();
    story.proven(1);
    story.push(2, "north");
    story.end_trial(2, None);
    assert_eq!((story.means(None), story.open(&label(2), None)), (label(1), None));
    story.run.environment = "north";
    assert_eq!(story.means(None), label(2));
}

#[test]
fn a_job_gets_the_resources_of_its_manifest() {
    let mut story = Story::new();
    story.proven(1);
    for recogniser in ["mine", "own"] {
        let job = story.open(recogniser, None).unwrap();
        assert_eq!(story.spec(job).resources, MEMORY, "{recogniser}");
    }
}

#[test]
fn each_version_has_its_own_speeds_and_the_one_for_all_stands_for_the_name() {
    let mut story = Story::new();
    story.proven(1);
    story.proven(2);
    let jobs = [1, 2].map(|version| story.open(&label(version), None).unwrap());
    let names = |story: &Story| {
        let state = &story.run.state;
        jobs.map(|job| {
            [State::measured_name, State::market_name].map(|name| name(state, story.spec(job)).to_owned())
        })
    };
    assert_eq!(names(&story), [["mine"; 2]; 2]);
    story
        .run
        .apply(Command::FinalizeUpgrade { to: VERSION_SPEEDS })
        .unwrap();
    assert_eq!(names(&story), [[label(1), label(1)], [label(2), "mine".into()]]);
    let needs = crate::expected::seen(&story.run).needs;
    assert_eq!(
        Vec::from_iter(needs.iter().map(Need::market_name)),
        [&label(1), "mine"]
    );
}

#[test]
fn a_later_push_brings_what_the_first_one_has_not_measured() {
    let mut story = Story::new();
    story
        .run
        .apply(Command::FinalizeUpgrade { to: VERSION_SPEEDS })
        .unwrap();
    story.proven(1);
    assert!(story.is_taken(RecogniserCommand::Push(NewVersion {
        id: [1; 32],
        name: "mine".into(),
        resources: Resources {
            memory_mib: 3_500,
            ..MEMORY
        },
        photo_us: 70_000,
        ..NewVersion::default()
    })));
    story.push(1, ALL);
    let version = story.version(1);
    assert_eq!((version.photo_us, version.resources.memory_mib), (70_000, 3_500));
}
