//! The model knows no pushed versions, which have checks of their own. It only learns which jobs they open and refuse.

use rebound_core::command::{Command, Entry, Open, Spec};
use rebound_core::event::Fact;
use rebound_core::reply::CommandError;
use rebound_core::state::{Applied, State};
use rebound_core::types::Index;

use super::{Model, bytes_of_job};

impl Model {
    /// Like [`Model::apply`], for a log with pushed versions. `state` has just applied the entry.
    pub fn follow(&mut self, index: Index, entry: &Entry, applied: &Applied, state: &State) {
        match &applied.reply {
            Err(CommandError::Invalid {
                field: "spec.recogniser",
                ..
            }) => {
                let command = Command::Ping;
                self.apply(
                    index,
                    &Entry {
                        command,
                        ..entry.clone()
                    },
                );
            }
            _ => self.apply(index, entry),
        }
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
