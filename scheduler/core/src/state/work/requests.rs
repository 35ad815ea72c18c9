//! Commands of clients: open a job, append photos, close and cancel it.

use std::borrow::Cow;
use std::time::Duration;

use super::jobs::{AppendRecord, Job, Phase, bytes_of, bytes_of_job};
use super::keys::{Hash, hash};
use super::visits::{TODAY_LABEL, VISIT_LABEL, label};
use crate::command::{Deadline, Inherit, Open, Spec};
use crate::event::Fact;
use crate::limits::{APPENDS_PER_JOB_MAX, BULK_APPENDS_MAX, BULK_TASKS_MAX, SPECS_MAX, TASKS_PER_JOB_MAX};
use crate::records::key::photos_key;
use crate::records::photos::Photos;
use crate::records::table::encode;
use crate::reply::{CommandError, Reply};
use crate::state::{Context, State};
use crate::types::{EnvId, JobId, Time};
use crate::validate::well_formed_photos;
use crate::version::VISITS;

impl State {
    pub(crate) fn open(&mut self, context: &mut Context, open: &Open) -> Result<Reply, CommandError> {
        well_formed_photos(&open.photos)?;
        let env = self.environment(context)?;
        if let Some((job, asked)) = self.known_key(context, env, open) {
            let digests = [self.key_digest(open), open_digest(open, &open.labels)];
            let same = digests.map(Hash::from).contains(&asked) && self.check_same_photos(env, job, open);
            return self.opened_before(env, job, same);
        }
        if let Some(job) = self.known_photo(env, open)? {
            return self.opened_before(env, job, true);
        }
        self.open_new(context, env, open, None)
    }

    /// Opens a job that no earlier request has opened. Without a `spec`, it gets the one that `open` asks for.
    pub(super) fn open_new(
        &mut self,
        context: &mut Context,
        env: EnvId,
        open: &Open,
        spec: Option<Spec>,
    ) -> Result<Reply, CommandError> {
        let settings = &self.meta().settings;
        let (open_for, jobs_max) = (settings.open_for, settings.jobs_max);
        let total = open.bulk.as_ref().map_or(0, |bulk| bulk.total);
        let tasks_max = self.tasks_max(total > 0);
        if self.jobs.len() as u64 + self.past.sum(|past| past.jobs) >= jobs_max {
            return Err(CommandError::TooMany {
                field: "jobs",
                limit: jobs_max,
                what: "jobs in a cluster",
            });
        }
        if open.photos.len().max(total) > tasks_max {
            return Err(CommandError::TooMany {
                field: "photos",
                limit: tasks_max,
                what: "photos in a job",
            });
        }
        if open.close && open.photos.is_empty() {
            return Err(CommandError::Invalid {
                field: "photos",
                why: "a job has at least one photo".into(),
            });
        }
        if total > 0 && (open.photos.len() > total || open.close && open.photos.len() < total) {
            return Err(CommandError::WrongTotal {
                have: open.photos.len(),
                said: total,
            });
        }
        let visit = self.visit_for(env, &open.labels, context.at)?;
        let of_visit = visit.as_ref().map(|id| {
            self.visit(env, id)
                .map(|visit| visit.version.clone())
                .unwrap_or_default()
        });
        let mut spec = spec.map_or_else(
            || self.spec_of(env, open, of_visit.as_deref()),
            |spec| Ok(Cow::Owned(spec)),
        )?;
        self.check_job_quota(env)?;
        self.check_photo_quota(env, open.photos.len().max(total))?;
        let bytes = bytes_of_job(open);
        self.check_cluster_limits(open.photos.len(), bytes + bytes_of(&open.photos))?;
        if !open.key.is_empty() {
            self.check_key_quota(context, env)?;
        }
        let too_many = CommandError::TooMany {
            field: "spec",
            limit: SPECS_MAX as u64,
            what: "different specs",
        };
        let held_until = self.holds_until(env);
        if held_until.is_some() {
            spec.to_mut().held_until = held_until;
        }
        let version =
            (spec.pushed.is_some() && !open.spec.recogniser.contains('@')).then(|| spec.recogniser.clone());
        let mib = self.learnt_memory(env, &spec.recogniser).mib;
        let spec = self
            .specs
            .acquire(env, &spec, context.index, mib)
            .ok_or(too_many)?;
        let id = JobId(context.id);
        let (priority, deadline) = self.visit_terms(env).resolve(open);
        let job = Job {
            spec,
            name: open.name.clone(),
            labels: open.labels.clone(),
            actor: context.by.actor.clone(),
            trace: context.trace,
            priority,
            deadline: deadline.after_hold(context.at, held_until),
            deadline_in: match deadline {
                // A job that states its total is one submission, and has one deadline.
                Deadline::In(us) if !open.close && total == 0 => Some(us),
                _ => None,
            },
            late_to: 0,
            behind: Vec::new(),
            phase: Phase::Open,
            tasks: 0,
            fresh: 0,
            assigned: 0,
            succeeded: 0,
            failed: 0,
            dropped: 0,
            late: 0,
            cost: 0,
            appends: 0,
            opened: context.at,
            close_at: Time(context.at.0.saturating_add(open_for)),
            ended: None,
            changed: context.id,
            kept: 0,
            bytes: 0,
        };
        self.jobs.insert(env, id, job);
        self.jobs.add_live_bytes(env, id, bytes);
        if let Some(terms) = &open.bulk {
            self.bulk.insert(env, id, (**terms).clone());
        }
        self.environments.count_job(env, true);
        self.join_visit(context, env, id, visit);
        if let Some(version) = version {
            self.keep_visit_version(env, id, version);
        }
        self.record_photo(context, env, id, open);
        self.record_retry(env, id, open);
        context.emit(
            env,
            Some(id),
            Fact::JobOpened {
                name: open.name.clone(),
            },
        );
        if !open.key.is_empty() {
            let digest = self.key_digest(open);
            self.keys.insert(env, &open.key, id, digest);
        }
        if !open.photos.is_empty() {
            self.add_photos(context, env, id, &open.photos);
        }
        if open.close {
            self.close_now(context, env, id, false);
        }
        self.requeue(env, id);
        let job = self.jobs.get_in(env, id).expect("just made");
        let (phase, next_offset) = (job.phase, job.tasks);
        Ok(Reply::Opened {
            job: id,
            phase,
            next_offset,
            trace: context.trace,
            repeated: false,
        })
    }

    /// The digest that is kept with a request's idempotency key. It leaves out the date on the client's clock: a retry
    /// after midnight is still the same request.
    fn key_digest(&self, open: &Open) -> u128 {
        if self.version() < VISITS || label(&open.labels, VISIT_LABEL).is_none() {
            return open_digest(open, &open.labels);
        }
        let labels = open.labels.iter().filter(|(key, _)| key != TODAY_LABEL);
        open_digest(open, &labels.cloned().collect::<Vec<_>>())
    }

    /// Looks up the request's idempotency key. Returns the job that was opened with it and the digest of that first
    /// request, or `None` if the key is unknown. Removes an expired key, so that it can be used again.
    fn known_key(&mut self, context: &Context, env: EnvId, open: &Open) -> Option<(JobId, Hash)> {
        if open.key.is_empty() {
            return None;
        }
        let (job, asked) = self.keys.get(env, &open.key)?;
        if self.key_has_expired(env, job, context.at) {
            self.keys.remove(env, job);
            return None;
        }
        Some((job, asked))
    }

    /// Checks that the environment has room for one more idempotency key. At the limit, removes the oldest key if it
    /// has expired. If there is still no room, the rejection says when the oldest key expires.
    fn check_key_quota(&mut self, context: &Context, env: EnvId) -> Result<(), CommandError> {
        let limit = self.meta().settings.keys_max;
        if self.keys.count(env) < limit {
            return Ok(());
        }
        let oldest = self.keys.oldest_of(env).expect("a limit is at least one");
        let until = self.key_until(env, oldest);
        if until <= context.at {
            self.keys.remove(env, oldest);
        }
        match self.keys.count(env) {
            have if have < limit => Ok(()),
            have => Err(CommandError::Quota {
                field: "idempotency_key",
                what: "keys remembered",
                have,
                more: 1,
                limit,
                retry_at: Some(until.max(context.at)),
                retry_after: Duration::from_micros(until.0.saturating_sub(context.at.0)),
            }),
        }
    }

    /// Checks that a repeated request to open a job has the same photos as the job's first append. A request without
    /// photos always passes. So does a request that also closes the job, because [`open_digest`] covers its photos.
    fn check_same_photos(&self, env: EnvId, job: JobId, open: &Open) -> bool {
        let note = self.jobs.appends.get(&(env, job, 0));
        let same = |note: &AppendRecord| {
            note.count == open.photos.len() && note.digest == photos_digest(&open.photos)
        };
        open.close || open.photos.is_empty() || note.is_none_or(same)
    }

    fn opened_before(&self, env: EnvId, job: JobId, same: bool) -> Result<Reply, CommandError> {
        if !same {
            return Err(CommandError::Conflict {
                what: "idempotency_key",
            });
        }
        let record = self
            .jobs
            .get_in(env, job)
            .expect("a key's job is kept as long as the key");
        Ok(Reply::Opened {
            job,
            phase: record.phase,
            next_offset: record.tasks,
            trace: record.trace,
            repeated: true,
        })
    }

    pub(crate) fn append(
        &mut self,
        context: &mut Context,
        id: JobId,
        offset: u64,
        photos: &Photos,
    ) -> Result<Reply, CommandError> {
        well_formed_photos(photos)?;
        let env = self.own_job(context, id)?;
        let total = self.bulk.total(env, id);
        let tasks_max = total.unwrap_or(self.tasks_max(false));
        let job = self.jobs.get_in(env, id).expect("just found");
        if offset < job.tasks {
            return self.appended_before(env, id, offset, photos);
        }
        if job.phase != Phase::Open {
            return Err(CommandError::NotOpen {
                job: id,
                phase: job.phase,
            });
        }
        if offset > job.tasks {
            return Err(CommandError::Gap { expected: job.tasks });
        }
        if photos.is_empty() {
            return Ok(Reply::Appended {
                next_offset: job.tasks,
            });
        }
        if job.tasks + photos.len() > tasks_max {
            return Err(CommandError::TooMany {
                field: "photos",
                limit: tasks_max,
                what: "photos in a job",
            });
        }
        let appends_max = total.map_or(APPENDS_PER_JOB_MAX, |_| BULK_APPENDS_MAX);
        if job.appends >= appends_max {
            let limit = u64::from(appends_max);
            return Err(CommandError::TooMany {
                field: "photos",
                limit,
                what: "appends to a job; send larger ones",
            });
        }
        self.check_photo_quota(env, photos.len())?;
        self.check_cluster_limits(photos.len(), bytes_of(photos))?;
        self.add_photos(context, env, id, photos);
        if total.is_some() {
            let until = Time(context.at.0.saturating_add(self.meta().settings.open_for));
            self.jobs.keep_open(env, id, until);
        }
        self.requeue(env, id);
        Ok(Reply::Appended {
            next_offset: offset + photos.len(),
        })
    }

    fn appended_before(
        &self,
        env: EnvId,
        id: JobId,
        offset: u64,
        photos: &Photos,
    ) -> Result<Reply, CommandError> {
        let note = self.jobs.appends.get(&(env, id, offset));
        match note {
            Some(note) if note.count == photos.len() && note.digest == photos_digest(photos) => {
                Ok(Reply::Appended {
                    next_offset: offset + note.count,
                })
            }
            _ => Err(CommandError::Conflict { what: "offset" }),
        }
    }

    fn add_photos(&mut self, context: &mut Context, env: EnvId, id: JobId, photos: &Photos) {
        let count = photos.len();
        let keeps_arrival = self.version() >= crate::version::WEB;
        self.jobs.add_live_bytes(env, id, bytes_of(photos));
        let job = self.jobs.get_mut(env, id).expect("just found");
        let first = job.tasks;
        let (key, value) = (photos_key(env, id, first), encode(photos));
        job.keep(&key, &value);
        job.tasks += count;
        job.appends += 1;
        if let Some(us) = job.deadline_in {
            let held_until = self.specs.get(job.spec).and_then(|spec| spec.held_until);
            job.deadline = Deadline::In(us).after_hold(context.at, held_until);
        }
        let due = job.deadline;
        job.changed = context.id;
        context.kept.push((key, value));
        let note = AppendRecord {
            count,
            digest: photos_digest(photos),
            due,
            arrived: (keeps_arrival && context.at != job.opened).then_some(context.at),
        };
        self.jobs.insert_append(env, id, first, note);
        self.environments.record_submit(env, context.at);
        let mut counts = self.environments.counts_mut(env);
        counts.submitted += count;
        counts.waiting += count;
        drop(counts);
        context.emit(env, Some(id), Fact::TasksQueued { first, count });
    }

    pub(crate) fn close(
        &mut self,
        context: &mut Context,
        id: JobId,
        total: u64,
        partial: bool,
    ) -> Result<Reply, CommandError> {
        let env = self.own_job(context, id)?;
        let job = self.jobs.get_in(env, id).expect("just found");
        if job.tasks != total {
            return Err(CommandError::WrongTotal {
                have: job.tasks,
                said: total,
            });
        }
        if let Some(said) = self.bulk.total(env, id).filter(|said| *said != total) {
            return Err(CommandError::WrongTotal { have: total, said });
        }
        match job.phase {
            Phase::Open => self.close_now(context, env, id, false),
            Phase::Closed | Phase::Done => {}
            Phase::Cancelled => {
                return Err(CommandError::NotOpen {
                    job: id,
                    phase: job.phase,
                });
            }
        }
        self.visit_job_confirmed(context, env, id, partial);
        Ok(Reply::Job { job: id })
    }

    pub(crate) fn close_expired(&mut self, context: &mut Context, id: JobId) -> Result<Reply, CommandError> {
        let Some((env, job)) = self.jobs.get(id) else {
            return Err(CommandError::NotFound {
                what: "job",
                id: id.0,
            });
        };
        if job.phase == Phase::Open && job.close_at <= context.at {
            // A job that lacks tasks must not look complete.
            if self.bulk.total(env, id).is_some_and(|total| job.tasks < total) {
                self.cancel_now(context, env, id);
            } else {
                self.close_now(context, env, id, true);
            }
        }
        Ok(Reply::Done)
    }

    fn close_now(&mut self, context: &mut Context, env: EnvId, id: JobId, by_itself: bool) {
        let job = self.jobs.get_mut(env, id).expect("just found");
        job.phase = Phase::Closed;
        job.changed = context.id;
        context.emit(env, Some(id), Fact::JobClosed { by_itself });
        self.visit_job_closed(env, id, by_itself);
        self.finish_if_ended(context, env, id);
        self.requeue(env, id);
    }

    /// Marks a job as done if it is closed and all its tasks have ended.
    pub(crate) fn finish_if_ended(&mut self, context: &mut Context, env: EnvId, id: JobId) {
        let job = self.jobs.get_mut(env, id).expect("just found");
        if job.phase == Phase::Closed && job.succeeded + job.failed == job.tasks {
            job.phase = Phase::Done;
            job.ended = Some(context.at);
            let (succeeded, failed) = (job.succeeded, job.failed);
            self.environments.count_job(env, false);
            self.jobs.remove_live_bytes(env, id);
            context.emit(env, Some(id), Fact::JobDone { succeeded, failed });
            self.bulk.job_ended(env, id);
            self.visit_job_ended(env, id);
        }
    }

    pub(crate) fn cancel(&mut self, context: &mut Context, id: JobId) -> Result<Reply, CommandError> {
        let env = self.own_job(context, id)?;
        if self.jobs.get_in(env, id).is_some_and(|job| job.phase.is_live()) {
            self.cancel_now(context, env, id);
        }
        Ok(Reply::Job { job: id })
    }

    /// Cancels a live job.
    pub(super) fn cancel_now(&mut self, context: &mut Context, env: EnvId, id: JobId) {
        let tasks = self.jobs.get_in(env, id).expect("a live job").tasks;
        for (key, _) in self.runs.of_job(env, id) {
            self.runs.remove(key);
        }
        self.retries.cancel(env, id);
        self.jobs.leave_backlog(env, id, 0..tasks);
        let job = self.jobs.get_mut(env, id).expect("just found");
        let (waiting, given) = (job.waiting(), job.assigned);
        job.phase = Phase::Cancelled;
        job.assigned = 0;
        job.ended = Some(context.at);
        job.changed = context.id;
        self.environments.count_job(env, false);
        self.jobs.remove_live_bytes(env, id);
        let mut counts = self.environments.counts_mut(env);
        counts.waiting -= waiting;
        counts.assigned -= given;
        counts.cancelled += waiting + given;
        drop(counts);
        self.requeue(env, id);
        self.bulk.job_ended(env, id);
        self.visit_job_ended(env, id);
        self.judge_trial(context, env, id, None);
        context.emit(
            env,
            Some(id),
            Fact::JobCancelled {
                unended: waiting + given,
            },
        );
    }

    /// The most tasks that a job may have. One that states its total may have more than the setting's highest value.
    pub(crate) fn tasks_max(&self, states_total: bool) -> u64 {
        match self.meta().settings.tasks_per_job_max {
            TASKS_PER_JOB_MAX if states_total => BULK_TASKS_MAX,
            set => set,
        }
    }
}

/// The digest of an append's photos, with which a repeated append is compared.
fn photos_digest(photos: &Photos) -> u128 {
    hash(&[photos.packed()])
}

/// The digest of a request to open a job, computed from its canonical form without the idempotency key. The photos are
/// included only if the request also closes the job, because then it contains all of the job's photos.
fn open_digest(open: &Open, labels: &[(String, String)]) -> u128 {
    // The same request inherits only after an upgrade, and must still count as repeated then.
    let inherit = Inherit::default();
    if open.inherit != inherit {
        return open_digest(
            &Open {
                inherit,
                ..open.clone()
            },
            labels,
        );
    }
    let Open {
        name,
        labels: _,
        priority,
        deadline,
        spec,
        photos,
        close,
        ..
    } = open;
    let mut head = encode(&(name, labels, priority, deadline, spec, close));
    // Fields that later versions added count too, and leave the digest as it was while they are not set.
    head.extend(crate::records::added::trailer(open));
    let body = if *close { photos.packed() } else { &[] };
    hash(&[&head, body])
}
