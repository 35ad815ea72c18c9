//! Applies the committed log to a new state at the end of a run. So checks see each entry with its answer and the state
//! after it, also if no caller got that answer. C2 says that the servers had the same. Start with [`Replay::apply`].

use rebound_core::command::{Command, Entry, Release, Scale};
use rebound_core::event::Fact;
use rebound_core::reply::Reply;
use rebound_core::state::past::{Loan, PastInMemory, PastVisit};
use rebound_core::state::{Applied, State};
use rebound_core::types::{Index, Term};
use rebound_sim::model::Model;

use super::parts::Parts;
use super::recognisers::Recognisers;
use super::rolls::Rolls;
use super::sleep::Sleeps;
use super::uploads::Uploads;
use crate::commands;
use crate::faults::features::Night;
use crate::world::Counters;

/// The state and the checks, at one index of the log.
#[derive(Default)]
pub struct Replay {
    /// The reference model.
    pub model: Model,
    state: State,
    past: PastInMemory,
    uploads: Uploads,
    sleeps: Sleeps,
    rolls: Rolls,
    recognisers: Recognisers,
    parts: Parts,
}

impl Replay {
    /// Applies, counts and checks the next entry. `night` is that of the seed. The error is a violation.
    pub fn apply(
        &mut self,
        (index, term): (Index, Term),
        entry: Option<&Entry>,
        night: Option<Night>,
        counters: &mut Counters,
    ) -> Result<(), String> {
        let applied = self.state.apply(index, term, entry);
        let Some(entry) = entry else { return Ok(()) };
        let mut count = |what: &'static str| *counters.entry(what).or_default() += 1;
        if applied.reply.is_ok() {
            count(commands::counter(&entry.command));
        }
        let plain = in_terms_of_model(&entry.command, &applied).map(|command| Entry {
            command,
            ..entry.clone()
        });
        self.model
            .follow(index, plain.as_ref().unwrap_or(entry), &applied, &self.state);
        let loan = (self.state.past.epoch() > 0)
            .then(|| self.lend_past())
            .transpose()?;
        let state = &self.state;
        for job in self.uploads.check(state, entry, &applied, &mut count)? {
            self.model.cancel(job);
        }
        self.sleeps.check(state, entry, &applied, night, &mut count)?;
        self.rolls.check(state, &entry.command, &applied)?;
        self.recognisers.check(state, entry, &applied, &mut count)?;
        self.parts.check(&self.model, entry, &applied, &mut count)?;
        if let Some(loan) = loan {
            self.state.end_loan(loan);
        }
        self.model
            .access_mismatch(&self.state)
            .map_or(Ok(()), |wrong| Err(format!("T2: {wrong}")))
    }

    /// Lets the checks see all past visits.
    fn lend_past(&mut self) -> Result<Loan, String> {
        let mut found = self.past.all(&mut self.state);
        for (env, id) in found.visits.iter().map(PastVisit::key) {
            if self.state.visit(*env, id).is_some() {
                return Err(format!("V6: a new visit has the id of the past visit {id}"));
            }
        }
        Ok(self.state.lend(&mut found))
    }
}

/// The model knows neither visits nor generations, which have checks of their own. For their commands, this returns one
/// that has the same effect on jobs and workers.
fn in_terms_of_model(command: &Command, applied: &Applied) -> Option<Command> {
    let made_job = matches!(applied.reply, Ok(Reply::Opened { repeated: false, .. }));
    match command {
        Command::Open(open) if open.photo.is_some() && !made_job => Some(Command::Ping),
        Command::Roll(_) => {
            let mut scale = Scale::default();
            for event in &applied.events {
                if let Fact::MachineLetGo {
                    ref machine,
                    why,
                    grounds,
                } = event.fact
                {
                    let machine = machine.clone();
                    scale.release.push(Release {
                        machine,
                        why,
                        grounds,
                    });
                }
            }
            Some(Command::Scale(Box::new(scale)))
        }
        _ => None,
    }
}
