//! The model knows no pushed versions, which have checks of their own. It only learns which jobs they open, refuse
//! and hold back.

use rebound_core::command::{Command, Entry, Open, Spec};
use rebound_core::event::Fact;
use rebound_core::reply::CommandError;
use rebound_core::state::{Applied, State};
use rebound_core::types::Index;

use super::{Model, bytes_of_job};

impl Model {
    /// Like [`Model::apply`], for a log with pushed versions. `state` has just applied the entry.
    pub fn follow(&mut self, index: Index, entry: &Entry, applied: &Applied, state: &State) {
        let command = match (&entry.command, &applied.reply) {
            (
                _,
                Err(CommandError::Invalid {
                    field: "spec.recogniser",
                    ..
                }),
            ) => Some(Command::Ping),
            // A version can be paused while a plan for its photos is on its way into the log.
            (Command::ApplyPlan(plan), _) => {
                let spec = |job| state.specs.get(state.jobs.get(job)?.1.spec);
                let mut plan = plan.clone();
                plan.assign
                    .retain(|piece| spec(piece.job).is_none_or(|spec| state.recognisers.gets_photos(spec)));
                Some(Command::ApplyPlan(plan))
            }
            _ => None,
        };
        let changed = command.map(|command| Entry {
            command,
            ..entry.clone()
        });
        self.apply(index, changed.as_ref().unwrap_or(entry));
        self.follow_bulk(entry, applied, state);
        let opened = applied
            .events
            .iter()
            .filter(|event| matches!(event.fact, Fact::JobOpened { .. }));
        for id in opened.filter_map(|event| event.job) {
            let Some((env, job)) = state.jobs.get(id) else {
                continue;
            };
            let is_trial = |spec: &&Spec| spec.pushed.is_some_and(|pushed| pushed.is_trial);
            if let Some(spec) = state.specs.get(job.spec).filter(is_trial) {
                let trial = Open {
                    name: job.name.clone(),
                    spec: spec.clone(),
                    photos: std::iter::once("sample:///").collect(),
                    close: true,
                    ..Open::default()
                };
                self.add_job(id, state.environment_name(env), &trial, bytes_of_job(&trial));
            }
        }
    }
}
