//! How many photos will come: in a burst's next seconds, in a steady stream, from open visits, and in this quarter hour
//! of later weeks. Only the leader's memory has this. Start with [`Load`].

mod arrivals;
pub(crate) mod influx;
mod recent_load;
mod visit_pace;

use super::work_of;
use crate::event::{Event, Fact};
use crate::plan::fleet::{Fleet, Forecast};
use crate::policy::Foresight;
use crate::state::State;
use crate::state::work::visits::{ID_LABEL, label};
use crate::types::Time;
use arrivals::Arrivals;
use influx::Influx;
use recent_load::RecentLoad;
use visit_pace::VisitPace;

/// What this leader has seen of the load.
#[derive(Debug, Default)]
pub struct Load {
    /// Photos that have arrived in the current quarter hour.
    pub quarter: Arrivals,
    /// Photos that arrived in each minute of the last hour.
    arrived: RecentLoad,
    /// Photos that ended in each of these minutes.
    done: RecentLoad,
    bursts: Influx,
    visits: VisitPace,
}

impl Load {
    /// Counts the photos that arrive or end with this event.
    pub fn record(&mut self, event: &Event, state: &State) {
        let (Fact::TasksQueued { count, .. } | Fact::Recorded { count, .. }) = event.fact else {
            return;
        };
        let Some((job, spec)) = work_of(event, state) else {
            return;
        };
        if let Fact::Recorded { .. } = event.fact {
            return self.done.record(spec.name(), event.at, count);
        } else if state.held_until(job.spec).is_some() {
            return;
        }
        // A large table takes minutes to arrive, but is no stream that machines must keep up with.
        if !spec.is_bulk {
            self.arrived.record(spec.name(), event.at, count);
            self.bursts.record(job.spec, event.at, count);
        }
        if let (Some(env), Some(_)) = (state.specs.home(job.spec), label(&job.labels, ID_LABEL)) {
            self.visits.record(env, count);
        }
        if let Some(control) = state
            .control
            .stored()
            .filter(|control| control.policy.foresight != Foresight::Off)
        {
            let within = Time(event.at.0.saturating_add(control.policy.within));
            self.quarter
                .record(spec.name(), event.at, job.deadline.unwrap_or(within), count);
        }
    }

    /// Tells the buying policy what has ended lately, and what it must expect. It expects no stream of a recogniser
    /// that `is_stopped`.
    pub fn tell(&mut self, fleet: &mut Fleet, state: &State, now: Time, is_stopped: impl Fn(&str) -> bool) {
        let steady = self
            .arrived
            .steady(now)
            .into_iter()
            .filter(|(recogniser, _)| !is_stopped(recogniser));
        fleet
            .forecasts
            .extend(steady.map(|(recogniser, photos)| Forecast {
                recogniser,
                quarter: Forecast::NOW,
                rate: photos.saturating_mul(1_000_000) / 60,
            }));
        fleet.done = self.done.past_minutes(now);
        fleet.visits = self.visits.loads(state, now, fleet);
        fleet.urgency.soon = self.bursts.expected(now);
    }
}
