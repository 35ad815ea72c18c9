//! The operator pushes, chooses and deletes versions of one recogniser, and sends photos to them. Some versions never
//! work, and some stop working until the faults end.

use rebound_agent::machine::Failure;
use rebound_core::command::{Open, Spec};
use rebound_core::replica::Request;
use rebound_core::state::recognisers::{ALL, Contents, NewVersion, RecogniserCommand, Status};
use rebound_core::types::{Platform, SECOND};
use rebound_core::write::Write;
use rebound_proto::v1;
use rebound_sim::rng::Rng;

use super::{Requester, World};

const NAME: &str = "mine";
/// The versions are few, so that the same ones are pushed again, also after they were deleted.
const VERSIONS: u64 = 6;
/// The version that fails every photo, and its sample.
const NEVER_WORKS: u8 = 1;
/// The version that fails everything during half of each [`PERIOD`].
const COMES_AND_GOES: u8 = 2;
/// The version that reads its sample, and fails photos while the faults last.
const ONLY_ITS_SAMPLE: u8 = 3;
const PERIOD: u64 = 40 * SECOND;
/// Each time the operator acts: the chance that it does something with versions, in ppm.
const ACTS_PPM: u64 = 400_000;

fn push(number: u8, environment: &str, keeps_current: bool) -> Request {
    let new = NewVersion {
        id: [number; 32],
        name: NAME.into(),
        environment: environment.into(),
        concurrency: u32::from(number % 3) + 1,
        platform: Platform {
            arch: None,
            sandbox: true,
            disk_mib: 0,
            bulk: false,
        },
        bytes: 1 << 20,
        contents: Contents {
            parts: vec![[0; 32], [!number; 32]],
            secrets: [("KEY".into(), format!("secret {number}"))].into(),
        },
        keeps_current,
        photo_us: u64::from(number % 2) * SECOND,
        ..NewVersion::default()
    };
    RecogniserCommand::Push(new).into_request()
}

impl World {
    pub(super) fn push_versions(&mut self, rng: &mut Rng) {
        if !self.faults.features.pushes || !rng.chance(ACTS_PPM) {
            return;
        }
        let number = rng.within(1, VERSIONS) as u8;
        let pinned = format!("{NAME}@{}", format!("{number:02x}").repeat(4));
        let environment = if rng.chance(750_000) { ALL } else { "default" }.to_owned();
        let recogniser = if rng.chance(300_000) {
            NAME.to_owned()
        } else {
            pinned
        };
        let request = match rng.within(0, 9) {
            0..=2 => push(number, &environment, rng.chance(200_000)),
            3 => RecogniserCommand::Use {
                recogniser,
                environment,
            }
            .into_request(),
            4 => RecogniserCommand::Delete { recogniser }.into_request(),
            _ => return self.submit_to_version(recogniser, rng),
        };
        self.operator_request(request);
    }

    fn submit_to_version(&mut self, recogniser: String, rng: &mut Rng) {
        let batch = rng.any();
        let open = Open {
            spec: Spec {
                recogniser,
                parameters: if rng.chance(500_000) { r#"{"top":3}"# } else { "" }.into(),
                ..Spec::default()
            },
            photos: (0..rng.within(1, 6))
                .map(|photo| format!("file:///sim/{NAME}/{batch}/{photo}.jpg"))
                .collect(),
            close: true,
            ..Open::default()
        };
        if let Some(leader) = self.leader() {
            self.send_request(leader, Requester::Rep("default"), 0, SECOND, open.into_request());
        }
    }

    /// After the faults, the operator does what the manual says about photos that wait: push a version again, or else
    /// cancel its jobs.
    pub(super) fn mend_versions(&mut self) {
        let Some(state) = self.newest_state().filter(|_| self.faults.features.pushes) else {
            return;
        };
        let mend = |(_, job, record): (_, _, &rebound_core::state::Job)| {
            let spec = state.specs.get(record.spec).filter(|spec| spec.name() == NAME)?;
            let broken = |id| matches!(state.recognisers.get(id)?.status, Status::Broken(_)).then_some(id[0]);
            match spec.pushed.as_ref().map(|pushed| broken(&pushed.version)) {
                // The second was opened while the cluster knew no version at all.
                Some(Some(NEVER_WORKS)) | None => Some(Request::Cancel { job }),
                Some(number) => Some(push(number?, ALL, true)),
            }
        };
        let requests = Vec::from_iter(state.jobs.live().filter_map(mend));
        for request in requests {
            if let Some(leader) = self.leader() {
                self.send_request(leader, Requester::Rep("default"), 0, SECOND, request);
            }
        }
    }

    /// What a pushed version makes of a photo now; `None`: the same as any recogniser.
    pub(super) fn version_outcome(&self, spec: &v1::Spec) -> Option<Result<Vec<u8>, Failure>> {
        let is_out = !self.calm && self.now % PERIOD > PERIOD / 2;
        let failure = Err(Failure::new(v1::Cause::Recogniser, "ImportError"));
        match *spec.version.first().filter(|_| self.liveness.is_none())? {
            NEVER_WORKS => Some(failure),
            COMES_AND_GOES if is_out => Some(failure),
            ONLY_ITS_SAMPLE if !self.calm && !spec.trial => Some(failure),
            number if number % 2 == 0 => {
                Some(Ok(format!(r#"{{"answer_file":"{}"}}"#, "ab".repeat(32)).into()))
            }
            _ => None,
        }
    }
}
