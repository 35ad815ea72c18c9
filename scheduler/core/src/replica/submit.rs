//! Handles requests to open a job: decides whether to accept the request
//! ([`Admission`](crate::leader::admission::Admission)), proposes it to the log, and estimates when the job's photos
//! will be done.

use rebound_proto::UploadUri;

use super::{Origin, Replica, Shed};
use crate::command::{Command, Inherit, Open};
use crate::leader::Outlook;
use crate::leader::admission::{Admission, AdmissionInputs};
use crate::leader::outlook::Basis;
use crate::replica::io::Output;
use crate::reply::{CommandError, Reply, RequestError};
use crate::state::uploads::names_own_upload;
use crate::state::visits::TODAY_LABEL;
use crate::state::visits::VISIT_LABEL;
use crate::types::{Caller, EnvId, JobId, RequestId, SpecId, TraceId};
use crate::validate;
use crate::version::{BLAME, HEALTH, VISITS};

impl Replica {
    /// Proposes a new job, or refuses it.
    pub(super) fn request_open(
        &mut self,
        request_id: RequestId,
        by: Caller,
        is_tenant: bool,
        trace: TraceId,
        mut open: Box<Open>,
        out: &mut Output,
    ) {
        // An older cluster compares all labels with those of the first submit, and this one changes with the hour.
        if self.state.version() < VISITS {
            open.labels.retain(|(key, _)| key != TODAY_LABEL);
        }
        if self.state.version() < HEALTH {
            open.inherit = Inherit::default();
        }
        let env = self.state.environments.find(&by.environment);
        // Only check whether the idempotency key is known. `apply` compares the content of this submit with that of the
        // first submit with this key.
        let is_known = |env| self.state.keys.get(env, &open.key).is_some();
        let known = !open.key.is_empty() && env.is_some_and(is_known);
        let mut max = self.config.limits.propose_bytes_waiting;
        let mut let_in = None;
        // Use the leader's clock. The state's clock shows the time stamp of the last entry, which may be minutes old on
        // an idle cluster.
        let now = self.clock_now();
        let is_of_visit = open.photo.is_some() || open.labels.iter().any(|(key, _)| key == VISIT_LABEL);
        // Validate a repeated submit as well: if its idempotency key expires before the entry is applied, the submit
        // opens a new job.
        if let Err(rejected) = self
            .check_version_of(&open)
            .and_then(|()| validate::open(&open, now, known))
            .and_then(|()| match &open.photo {
                // The server has made the URI of an uploaded file.
                Some(photo) if photo.file.is_some() => Ok(()),
                None if self.state.version() >= BLAME && names_own_upload(&open) => Ok(()),
                // A rep must not read the photos of another visit through her own.
                _ if is_of_visit && open.photos.iter().any(|uri| uri.starts_with(UploadUri::PREFIX)) => {
                    Err(CommandError::Invalid {
                        field: "photos.uri",
                        why: "a visit cannot have an uploaded photo again; upload it under another id"
                            .to_owned(),
                    })
                }
                _ => self.state.check_places(&by.environment, 0, &open.photos),
            })
        {
            return self.answer(request_id, Err(rejected.into()), out);
        }
        if known {
            max *= 2;
        } else {
            let basis = if is_tenant { Basis::Own } else { Basis::Share };
            match self
                .admission(|admission, now| admission.admit(now, (request_id, trace), env, &open, basis))
            {
                Some(Err((why, refused))) => {
                    self.refusals.record(self.now.mono, why);
                    return self.answer(request_id, Err(refused), out);
                }
                admitted => let_in = admitted.and_then(Result::ok),
            }
        }
        let queued = self.propose_within(
            max,
            Origin::Request(request_id),
            by,
            trace,
            Command::Open(open),
            out,
        );
        if let (true, Some(one), Some(leader)) = (queued, let_in, &mut self.leader) {
            leader.admission.record_admitted(request_id, one);
        }
    }

    /// Tells admission control that a submit was applied, or never will be. Returns the reply to send to the client. If
    /// the cluster is full, the reply also says when to retry.
    pub(super) fn submit_ended(
        &mut self,
        request_id: RequestId,
        reply: Result<Reply, RequestError>,
    ) -> Result<Reply, RequestError> {
        if matches!(reply, Err(RequestError::Rejected(CommandError::Full { .. }))) {
            self.refusals.record(self.now.mono, Shed::Full);
        }
        match &mut self.leader {
            Some(leader) => leader.admission.ended(self.now.mono, request_id, reply),
            None => reply,
        }
    }

    /// Updates the measurements from which [`Self::outlook`] makes its estimates for jobs of this spec.
    pub(super) fn refresh_outlooks(&mut self, env: EnvId, spec: SpecId) {
        self.admission(|admission, now| admission.refresh(now, env, spec));
    }

    /// Estimates when a live job will be done; `None` unless this server leads. Call [`Self::refresh_outlooks`] first.
    pub(super) fn outlook(&self, env: EnvId, id: JobId) -> Option<Outlook> {
        let leader = self.leader.as_ref()?;
        leader
            .admission
            .outlook(&self.state, leader.clock.peek(self.now), env, id)
    }

    /// If `reply` says that a job was opened, estimates when that job will be done; `None` for other replies.
    pub(super) fn outlook_of(&mut self, reply: &Reply) -> Option<Outlook> {
        let Reply::Opened { job: id, .. } = reply else {
            return None;
        };
        let (env, job) = self.state.jobs.get(*id)?;
        self.refresh_outlooks(env, job.spec);
        self.outlook(env, *id)
    }

    /// Calls `ask` with the leader's [`Admission`] and the inputs for its decisions: the state, the time and the load.
    /// `None` if this server does not lead.
    pub(super) fn admission<T>(
        &mut self,
        ask: impl FnOnce(&mut Admission, &AdmissionInputs) -> T,
    ) -> Option<T> {
        let leader = self.leader.as_mut()?;
        let max = self.config.limits.propose_bytes_waiting;
        let now = AdmissionInputs {
            state: &self.state,
            paces: &leader.paces,
            mono: self.now.mono,
            at: leader.clock.peek(self.now),
            busy: self.proposals.is_busy(self.elapsed, max),
        };
        Some(ask(&mut leader.admission, &now))
    }
}
