//! The state as records: changes for the disk, the digest, and loading from records.

use super::{Meta, NEWER, State, number};
use crate::records::table::{Change, Corrupt, Digest, Settles, Table};
use crate::types::{EnvId, JobId};
use crate::version::NEXT;

impl State {
    /// Updates the digests and returns the records that changed since the last call, to be written to disk.
    pub fn take_changes(&mut self) -> Vec<Change> {
        let mut changes = Vec::new();
        self.tables()
            .into_iter()
            .for_each(|table| table.settle(&mut changes));
        changes
    }

    /// Drops the changes that [`State::take_changes`] would return, without updating the digests. For uses that have no
    /// disk and never ask for the digest.
    pub fn discard_changes(&mut self) {
        self.tables().into_iter().for_each(Settles::pass_over);
    }

    fn tables(&mut self) -> [&mut dyn Settles; 44] {
        [
            // First, since it keeps the changes from before a loan.
            &mut self.past,
            &mut self.meta,
            &mut self.environments.table,
            &mut self.specs.table,
            &mut self.keys.table,
            &mut self.jobs.table,
            &mut self.jobs.pages,
            &mut self.jobs.appends,
            &mut self.runs.table,
            &mut self.retries.table,
            &mut self.workers.table,
            &mut self.remains,
            &mut self.members.table,
            &mut self.builds,
            &mut self.outages.table,
            &mut self.launches.table,
            &mut self.machines.table,
            &mut self.pools.table,
            &mut self.spend.table,
            &mut self.control.table,
            &mut self.profile.table,
            &mut self.measures.table,
            &mut self.decisions.table,
            &mut self.policies.table,
            &mut self.generations.table,
            &mut self.rolls.table,
            &mut self.rolls.load,
            &mut self.access.holders,
            &mut self.access.secrets,
            &mut self.access.sign_outs,
            &mut self.audit.days,
            &mut self.documents.table,
            &mut self.documents.uploads,
            &mut self.ids_from,
            &mut self.visits.table,
            &mut self.uploads.photos,
            &mut self.uploads.settings,
            &mut self.places,
            &mut self.recognisers.versions,
            &mut self.recognisers.contents,
            &mut self.recognisers.choices,
            &mut self.recognisers.installed,
            &mut self.answer_jobs,
            &mut self.bulk.table,
        ]
    }

    /// The digest of the whole state. It covers the kept records too, because each job, document and day of the audit
    /// log stores the sum of its kept records' hashes. Call [`State::take_changes`] first.
    pub fn digest(&self) -> Digest {
        let tables = [
            self.meta.digest(),
            self.environments.table.digest(),
            self.specs.table.digest(),
            self.keys.table.digest(),
            self.jobs.table.digest(),
            self.jobs.pages.digest(),
            self.jobs.appends.digest(),
            self.runs.table.digest(),
            self.retries.table.digest(),
            self.workers.table.digest(),
            self.remains.digest(),
            self.members.table.digest(),
            self.builds.digest(),
            self.outages.table.digest(),
            self.launches.table.digest(),
            self.machines.table.digest(),
            self.pools.table.digest(),
            self.spend.table.digest(),
            self.control.table.digest(),
            self.profile.table.digest(),
            self.measures.table.digest(),
            self.decisions.table.digest(),
            self.policies.table.digest(),
            self.generations.table.digest(),
            self.rolls.table.digest(),
            self.rolls.load.digest(),
            self.access.holders.digest(),
            self.access.secrets.digest(),
            self.access.sign_outs.digest(),
            self.audit.days.digest(),
            self.documents.table.digest(),
            self.documents.uploads.digest(),
            self.ids_from.digest(),
            self.visits.table.digest(),
            self.uploads.photos.digest(),
            self.uploads.settings.digest(),
            self.places.digest(),
            self.recognisers.versions.digest(),
            self.recognisers.contents.digest(),
            self.recognisers.choices.digest(),
            self.recognisers.installed.digest(),
            self.answer_jobs.digest(),
            self.bulk.table.digest(),
            self.past.tallies.digest(),
        ];
        let mut sum = Digest::default();
        tables.iter().for_each(|digest| sum.add(digest.0));
        sum
    }

    /// Builds the state from its records, on disk or in a snapshot, in any order.
    pub fn load<R: AsRef<[u8]>>(pairs: impl Iterator<Item = (R, R)>) -> Result<State, Corrupt> {
        State::load_and_bundle(pairs, drop)
    }

    /// A state without any record.
    pub(super) fn unloaded() -> State {
        let mut state = State::new();
        // `State::new` inserts an empty meta record and marks it as changed. Start with an empty table instead: loaded
        // records must not count as changes.
        state.meta = Table::new(number::META);
        state
    }

    /// Builds the indexes, once all records are loaded.
    pub(super) fn loaded(self) -> State {
        let mut state = self;
        if state.meta.is_empty() {
            state.meta.insert((), Meta::default());
        }
        state.environments.reindex();
        state.specs.reindex();
        state.keys.reindex();
        let notes = state.jobs.table.take_notes();
        state.jobs.reindex(&notes);
        state.bulk.reindex();
        state.runs.reindex();
        state.retries.reindex();
        state.workers.reindex();
        state.launches.reindex();
        state.machines.reindex();
        state.access.reindex(state.applied());
        state.documents.reindex();
        state.uploads.reindex();
        state.end_backoffs(state.now());
        let jobs: Vec<(EnvId, JobId)> = state.jobs.live().map(|(env, id, _)| (env, id)).collect();
        for (env, job) in jobs {
            state.requeue(env, job);
        }
        state.reindex_visits(&notes);
        state
    }

    pub(super) fn load_record(&mut self, key: &[u8], value: &[u8]) -> Result<(), Corrupt> {
        let Some((&table, key)) = key.split_first() else {
            return Err(Corrupt {
                table: 0,
                key: Vec::new(),
                why: "empty key",
            });
        };
        let corrupt = |why| Corrupt {
            table,
            key: key.to_vec(),
            why,
        };
        match table {
            number::META => {
                self.meta.load(key, value)?;
                if self.meta().version > NEXT {
                    Err(corrupt(NEWER))
                } else {
                    Ok(())
                }
            }
            number::ENVIRONMENTS => self.environments.table.load(key, value),
            number::SPECS => self.specs.table.load(key, value),
            number::KEYS => self.keys.table.load(key, value),
            number::JOBS => self.jobs.table.load(key, value),
            number::PAGES => self.jobs.pages.load(key, value),
            number::APPENDS => self.jobs.appends.load(key, value),
            number::RUNS => self.runs.table.load(key, value),
            number::RETRIES => self.retries.table.load(key, value),
            number::WORKERS => self.workers.table.load(key, value),
            number::REMAINS => self.remains.load(key, value),
            number::MEMBERS => self.members.table.load(key, value),
            number::OUTAGES => self.outages.table.load(key, value),
            number::BUILDS => self.builds.load(key, value),
            number::LAUNCHES => self.launches.table.load(key, value),
            number::MACHINES => self.machines.table.load(key, value),
            number::POOLS => self.pools.table.load(key, value),
            number::SPEND => self.spend.table.load(key, value),
            number::CONTROL => self.control.table.load(key, value),
            number::PROFILE => self.profile.table.load(key, value),
            number::MEASURES => self.measures.table.load(key, value),
            number::DECISIONS => self.decisions.table.load(key, value),
            number::POLICIES => self.policies.table.load(key, value),
            number::GENERATIONS => self.generations.table.load(key, value),
            number::ROLLS => self.rolls.table.load(key, value),
            number::SERVER_LOAD => self.rolls.load.load(key, value),
            number::HOLDERS => self.access.holders.load(key, value),
            number::SECRETS => self.access.secrets.load(key, value),
            number::SIGN_OUTS => self.access.sign_outs.load(key, value),
            number::AUDIT => self.audit.days.load(key, value),
            number::DOCUMENTS => self.documents.table.load(key, value),
            number::UPLOADS => self.documents.uploads.load(key, value),
            number::IDS => self.ids_from.load(key, value),
            number::VISITS => self.visits.table.load(key, value),
            number::VISIT_PHOTOS => self.uploads.photos.load(key, value),
            number::UPLOAD_SETTINGS => self.uploads.settings.load(key, value),
            number::PAST => self.past.tallies.load(key, value),
            number::PLACES => self.places.load(key, value),
            number::VERSIONS => self.recognisers.versions.load(key, value),
            number::VERSION_CONTENTS => self.recognisers.contents.load(key, value),
            number::CHOICES => self.recognisers.choices.load(key, value),
            number::INSTALLED => self.recognisers.installed.load(key, value),
            number::ANSWER_JOBS => self.answer_jobs.load(key, value),
            number::BULK => self.bulk.table.load(key, value),
            _ => Err(corrupt("unknown table")),
        }
    }

    /// Passes the records in memory to `each` as they are on disk: key and value. Call [`State::take_changes`] first.
    pub fn dump(&self, mut each: impl FnMut(Vec<u8>, Vec<u8>)) {
        self.meta.dump(&mut each);
        self.environments.table.dump(&mut each);
        self.specs.table.dump(&mut each);
        self.keys.table.dump(&mut each);
        self.jobs.table.dump(&mut each);
        self.jobs.pages.dump(&mut each);
        self.jobs.appends.dump(&mut each);
        self.runs.table.dump(&mut each);
        self.retries.table.dump(&mut each);
        self.workers.table.dump(&mut each);
        self.remains.dump(&mut each);
        self.members.table.dump(&mut each);
        self.builds.dump(&mut each);
        self.launches.table.dump(&mut each);
        self.machines.table.dump(&mut each);
        self.pools.table.dump(&mut each);
        self.spend.table.dump(&mut each);
        self.control.table.dump(&mut each);
        self.profile.table.dump(&mut each);
        self.measures.table.dump(&mut each);
        self.decisions.table.dump(&mut each);
        self.policies.table.dump(&mut each);
        self.generations.table.dump(&mut each);
        self.rolls.table.dump(&mut each);
        self.rolls.load.dump(&mut each);
        self.access.holders.dump(&mut each);
        self.access.secrets.dump(&mut each);
        self.access.sign_outs.dump(&mut each);
        self.audit.days.dump(&mut each);
        self.documents.table.dump(&mut each);
        self.documents.uploads.dump(&mut each);
        self.ids_from.dump(&mut each);
        self.visits.table.dump(&mut each);
        self.outages.table.dump(&mut each);
        self.places.dump(&mut each);
        self.past.tallies.dump(&mut each);
        self.uploads.photos.dump(&mut each);
        self.uploads.settings.dump(&mut each);
        self.recognisers.versions.dump(&mut each);
        self.recognisers.contents.dump(&mut each);
        self.recognisers.choices.dump(&mut each);
        self.recognisers.installed.dump(&mut each);
        self.answer_jobs.dump(&mut each);
        self.bulk.table.dump(&mut each);
    }
}
