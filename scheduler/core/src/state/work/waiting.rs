//! Explains why a job waits. See [`State::waiting_for`].

use super::jobs::Job;
use super::recognisers::Status;
use crate::state::State;

impl State {
    /// Why no worker has a task of the job; empty if a worker has one, or if no task waits. With `for_tenant`, the reason
    /// ignores machines that were bought for other environments, because they would show that others have work.
    pub fn waiting_for(&self, job: &Job, for_tenant: bool) -> &'static str {
        if job.waiting() == 0 || job.assigned > 0 {
            return "";
        }
        if self.held_until(job.spec).is_some() {
            return "its environment sleeps";
        }
        let Some(spec) = self.specs.get(job.spec) else {
            return "";
        };
        let version = spec
            .pushed
            .and_then(|pushed| self.recognisers.get(&pushed.version));
        match version
            .filter(|_| !self.recognisers.gets_photos(spec))
            .map(|version| &version.status)
        {
            Some(Status::Broken(_)) => {
                return "its version has failed its trial; push it again, or rerun the job with another";
            }
            Some(_) => return "its version is on trial",
            None => {}
        }
        let mut workers = self
            .workers
            .iter_live()
            .filter(|(id, _)| !(for_tenant && self.is_bought_for_others(*id, job.spec)))
            .map(|(_, worker)| &worker.join)
            .peekable();
        if workers.peek().is_none() {
            let mut bought = self.recent_joins().filter(|(_, id, _)| *id == job.spec);
            return match bought.find(|(.., join)| !join.could_run(spec)) {
                None => "there is no worker",
                Some((.., join)) if !join.lacks_software(spec) => {
                    "there is no worker; a machine that was bought for it was too small"
                }
                Some((.., join)) if join.has_recogniser(spec) => {
                    "there is no worker; the image of a machine that was bought for it has no driver for its GPU"
                }
                Some(_) => "there is no worker; a machine that was bought for it lacked its recogniser",
            };
        }
        let mut with = workers.filter(|join| join.has_recogniser(spec)).peekable();
        if with.peek().is_none() && version.is_some() {
            return "no worker can run its version: it needs the architecture, a new agent, and for a program bubblewrap";
        }
        if with.peek().is_none() {
            return "no worker has its recogniser";
        }
        let mut large = with
            .filter(|join| join.resources.fit_count(&spec.resources) > 0)
            .peekable();
        if large.peek().is_none() {
            "no worker is large enough for its resources"
        } else if large.any(|join| self.is_in_region(join, job.spec)) {
            "all workers are busy, or its photos wait for another attempt"
        } else {
            "no worker is in a region to which its photos may go; see uploads_may_leave and regions in the policy"
        }
    }
}
