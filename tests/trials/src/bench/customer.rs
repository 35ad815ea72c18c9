//! Writes months of a customer's visits into a data directory: through `apply` and the store, but without raft, syncs or
//! files. Start with [`write`].

use std::error::Error;
use std::path::Path;

use bytes::Bytes;
use rand::rngs::SmallRng;
use rand::{RngExt as _, SeedableRng as _};
use rebound_core::command::*;
use rebound_core::limits::{ANSWERS_LAST, BUNDLING, REPORT_LASTS, RETENTION, RETIRE_AFTER, VISIT_IDLE};
use rebound_core::records::{Row, Rows};
use rebound_core::replica::Persist;
use rebound_core::replica::snapshot::first_entry;
use rebound_core::reply::Reply;
use rebound_core::state::State;
use rebound_core::state::past::Lookup;
use rebound_core::state::uploads::{NewPhoto, PHOTO_LABEL, UploadCommand, UploadId, UploadedFile};
use rebound_core::state::visits::*;
use rebound_core::types::*;
use rebound_core::version::PAST_VISITS;
use rebound_scheduler::config::StoreConfig;
use rebound_scheduler::drivers::store::Store;
use rebound_scheduler::drivers::store::photos::Reader;

type Result<T> = std::result::Result<T, Box<dyn Error + Send + Sync>>;

const DAY: u64 = 24 * 3600 * SECOND;
/// Visits are written in batches of this many. The leader's duties follow each.
const BATCH: u64 = 100;
/// The content of each result and document. Servers keep none of it in memory.
const CONTENT: &[u8] = b"{}";

/// The size of a history that ends now.
#[derive(Clone, Copy, Debug)]
pub struct Customer {
    pub visits_a_day: u64,
    pub days: u64,
    pub photos: u64,
    pub cluster_version: u16,
}

impl Customer {
    /// Each rep makes ten visits a day.
    pub fn rep(&self, visit: u64) -> String {
        format!("rep-{}", visit % self.visits_a_day.div_ceil(10))
    }

    /// A visit whose photos have expired by now gets only one. It leaves the same records, and is written sooner.
    fn photos_of(&self, visit: u64) -> u64 {
        let age = (self.days - 1 - visit / self.visits_a_day) * DAY;
        if age > RETENTION { 1 } else { self.photos }
    }

    /// Each store is visited once a week.
    pub fn store(&self, visit: u64) -> String {
        format!("S{}", visit % (7 * self.visits_a_day))
    }
}

struct Log {
    state: State,
    store: Store,
    order: Persist,
    at: Time,
    rng: SmallRng,
    /// The last lookup that found no expired visit.
    swept: Option<Lookup>,
}

/// Replaces the data of a cluster's only server, which must be stopped.
pub fn write(dir: &Path, cluster: &str, customer: Customer) -> Result<()> {
    let (identity, config) = (
        Store::identity_in(dir)?.ok_or("the server has no data")?,
        StoreConfig::default(),
    );
    std::fs::remove_dir_all(dir)?;
    Store::init(dir, &identity, &config)?;
    let wall = || Time(jiff::Timestamp::now().as_microsecond() as u64);
    let began = wall().0 - customer.days * DAY;
    let mut log = Log {
        state: State::new(),
        store: Store::open(dir, cluster, identity.server, &config, false)?,
        order: Persist::default(),
        at: Time(began),
        rng: SmallRng::seed_from_u64(1),
        swept: None,
    };
    let (cluster, cluster_version, founders) = (
        ClusterId(identity.cluster),
        customer.cluster_version,
        identity.founders,
    );
    log.apply(Command::Begin {
        cluster,
        cluster_version,
        settings: Default::default(),
        founders,
    })?;
    log.apply(Command::Upload(UploadCommand::Configure {
        quota_bytes: Some(u64::MAX),
        retention: None,
    }))?;
    let worker = log.join()?;
    for number in 0..customer.days * customer.visits_a_day {
        log.at = Time(began + number * (DAY / customer.visits_a_day));
        log.visit(&customer, number, worker)?;
        if number % BATCH == 0 {
            log.duties()?;
        }
    }
    log.apply(Command::WorkerLeft { worker })?;
    log.at = wall();
    log.duties()?;
    // The reports are empty, so head office must not read them.
    log.document("facts/progress".into(), 0, log.state.last_id().to_string().into())?;
    log.order.hard_state = Some(first_entry(log.state.applied(), 1, &log.entry(Command::Ping)).1);
    log.order.compacted = Some((log.state.applied(), 1));
    log.persist();
    Ok(log.store.flush()?)
}

impl Log {
    fn entry(&mut self, command: Command) -> Entry {
        let by = Caller {
            environment: "default".into(),
            actor: "bench".into(),
            from: String::new(),
        };
        Entry {
            version: self.state.version(),
            at: self.at,
            by,
            trace: TraceId(self.rng.random()),
            command,
        }
    }

    fn apply(&mut self, command: Command) -> Result<Reply> {
        let entry = self.entry(command);
        let applied = self.state.apply(self.state.applied() + 1, 1, Some(&entry));
        self.order.kept.extend(applied.kept);
        self.order.kept_gone.extend(applied.kept_gone);
        Ok(applied.reply?)
    }

    fn persist(&mut self) {
        (self.order.state, self.order.bundles) = (self.state.take_changes(), self.state.bundle(BUNDLING));
        self.state.close_bundles(0);
        self.store.write(&std::mem::take(&mut self.order), None);
    }

    fn join(&mut self) -> Result<WorkerId> {
        let join = Join {
            name: "bench".into(),
            nonce: 1,
            slots: 1,
            resources: Resources::default(),
            pool: Pool::default(),
            recognisers: vec![Recogniser {
                name: "noop".into(),
                digest: Vec::new(),
                concurrency: 0,
                resources: Default::default(),
                inputs: None,
            }],
            version: String::new(),
            up: 0,
            platform: None,
        };
        match self.apply(Command::WorkerJoined(Box::new(join)))? {
            Reply::Joined { worker } => Ok(worker),
            other => Err(format!("a worker cannot join: {other:?}").into()),
        }
    }

    /// Writes a document's next revision, and returns its number.
    fn document(&mut self, name: String, lasts: u64, content: Bytes) -> Result<u64> {
        let after = self
            .state
            .documents
            .newest(EnvId(1), &name)
            .map_or(0, |(number, _)| number);
        // Without findings in its note, a list would read the report.
        let note = if name.starts_with(REPORT) {
            r#"{"catalogue":1,"answers":1,"findings":[[17,0,3,0],0.85]}"#
        } else {
            ""
        };
        let finish = Some(Finish {
            note: note.to_owned(),
            basis: self.state.last_id(),
            lasts,
            ..Finish::default()
        });
        self.apply(Command::Document(Box::new(Part {
            name,
            after,
            upload: 0,
            number: 0,
            content,
            finish,
        })))?;
        Ok(after + 1)
    }

    /// An id that sorts by time, like those of the rep's page.
    fn new_id(&mut self) -> String {
        format!("{:x}-{:08x}", self.at.0, self.rng.random::<u32>())
    }

    /// A visit with its photos, a report, the rep's answers and a second report.
    fn visit(&mut self, customer: &Customer, number: u64, worker: WorkerId) -> Result<()> {
        let (id, store, rep) = (self.new_id(), customer.store(number), customer.rep(number));
        let open = OpenVisit {
            id: id.clone(),
            name: id.clone(),
            store,
            rep,
            idle: VISIT_IDLE,
            ..OpenVisit::default()
        };
        self.apply(Command::Visit(Box::new(VisitCommand::Open(open))))?;
        (0..customer.photos_of(number)).try_for_each(|_| self.photo(&id, worker))?;
        self.apply(Command::Visit(Box::new(VisitCommand::Close { id: id.clone() })))?;
        self.document(format!("{REPORT}{id}"), REPORT_LASTS, CONTENT.into())?;
        self.document(format!("{ANSWERS}{id}"), ANSWERS_LAST, CONTENT.into())?;
        let revision = self.document(format!("{REPORT}{id}"), REPORT_LASTS, CONTENT.into())?;
        let date = self.state.visit(EnvId(1), &id).ok_or("a visit is gone")?.date;
        let summary = Summary {
            revision,
            store: String::new(),
            date,
            score: Some(9_000),
            archived: false,
        };
        self.apply(Command::Visit(Box::new(VisitCommand::Summarise { id, summary })))
            .map(drop)
    }

    fn photo(&mut self, visit: &str, worker: WorkerId) -> Result<()> {
        let id = self.new_id();
        let file = UploadedFile {
            id: UploadId {
                at: self.at,
                nonce: self.rng.random(),
                bytes: 600_000,
            },
            digest: self.rng.random(),
        };
        let labels = [(VISIT_LABEL, visit), (ID_LABEL, visit), (PHOTO_LABEL, &id)];
        let open = Open {
            name: id.clone(),
            labels: labels.map(|(key, value)| (key.into(), value.into())).into(),
            spec: Spec {
                recogniser: "noop".into(),
                ..Spec::default()
            },
            photos: [format!("upload:///{visit}/{id}")].into_iter().collect(),
            close: true,
            photo: Some(Box::new(NewPhoto {
                id,
                replaces: String::new(),
                fingerprint: self.rng.random(),
                file: Some(file),
            })),
            ..Open::default()
        };
        self.apply(Command::Open(Box::new(open)))?;
        let (job, reason) = (
            JobId(self.state.last_id()),
            AssignReason::FreeSlot {
                rank: 0,
                candidates: 1,
            },
        );
        self.apply(Command::ApplyPlan(Plan {
            assign: vec![Assign {
                worker,
                job,
                first: 0,
                count: 1,
                reason,
            }],
            ..Plan::default()
        }))?;
        let rows = Rows::one(Row {
            started: self.at,
            ended: self.at,
            output: CONTENT,
        });
        let results = vec![TaskResults {
            job,
            first: 0,
            fence: Fence(self.state.applied()),
            cause: None,
            rows,
            logs: Vec::new(),
            is_excused: false,
            steps: Vec::new(),
            version: None,
        }];
        self.apply(Command::RecordResults { worker, results }).map(drop)
    }

    /// Lets expire and retires what a leader would.
    fn duties(&mut self) -> Result<()> {
        let reader = Reader::new(self.store.disk().clone(), 0);
        loop {
            while let Some(expire) = self.state.expire_command(self.at) {
                self.apply(expire)?;
            }
            self.persist();
            let Some(lookup) = self.state.expiry_lookup(self.at) else {
                break;
            };
            let lookup = lookup.after(self.swept.as_ref());
            let Some(recall) = self.state.recall_command(reader.look_up(&lookup)) else {
                self.swept = Some(lookup);
                break;
            };
            self.apply(recall)?;
        }
        let mut cursor = (self.state.version() >= PAST_VISITS).then(VisitKey::default);
        while cursor.is_some() {
            if let Some(retire) = self.state.retire_command(self.at, RETIRE_AFTER, &mut cursor) {
                self.apply(retire)?;
            }
        }
        Ok(())
    }
}
