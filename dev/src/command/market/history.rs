//! Reads from the cluster's log why it bought and released machines. Covers each launch with the figures that justified
//! it, each move between spot and on-demand, and each release.

use std::collections::BTreeMap;
use std::path::Path;

use rebound_console::exit::Failure;
use rebound_console::output::{duration, time};
use rebound_core::codec::fleet::{describe_need, describe_release};
use rebound_core::command::Command;
use rebound_core::plan::{Buy, PriceFlip, Release};
use rebound_core::replica::{decode_entry, parse_log_entry};
use rebound_core::state::Machine;
use rebound_core::state::MachineObservation;
use rebound_core::state::State;
use rebound_core::types::{InstanceId, Pool, SECOND, Time, WorkerId};
use rebound_pricer::pool::text;
use rebound_scheduler::drivers::store::offline::OfflineStore;
use serde::Serialize;

/// One decision of the cluster about machines.
#[derive(Clone, Debug, Serialize)]
pub struct Decision {
    /// When the cluster decided, by its own clock, in µs since 1970.
    pub at_us: u64,
    /// The kind of decision: `launch`, `rebound` (from spot to on-demand), `back_to_spot` or `let_go`.
    pub what: &'static str,
    /// The machine or pool that the decision is about; for a launch, the first of its pools.
    pub of: String,
    /// The reason for the decision, including the figures that it was based on.
    pub because: String,
}

/// What a server's log and state say about machines.
pub struct MachineHistory {
    /// All decisions about machines, in the order of the log.
    pub decisions: Vec<Decision>,
    /// When the spot price of each pool became too high for the policy (true), or acceptable again (false).
    pub flips: Vec<(Time, Pool, bool)>,
    /// All machines in the cluster's state, by id.
    pub machines: BTreeMap<InstanceId, Machine>,
    /// For each launch whose outcome is in the cluster's state: the time from the launch's commit until the cluster
    /// knew its machines, in µs by the cluster's clock.
    pub settled_in: Vec<u64>,
    /// How many launches the cluster decided.
    pub launches: u64,
    /// The interruption notices that the cluster recorded, one for each machine.
    pub notices: Vec<Notice>,
}

/// An interruption notice to a machine, and what became of the machine's work.
#[derive(Clone, Debug)]
pub struct Notice {
    machine: InstanceId,
    worker: Option<WorkerId>,
    /// When the cluster recorded the notice.
    pub at: Time,
    /// When the machine's agent left the cluster after handing back all its tasks; none if it did not leave, or if the
    /// machine had no agent.
    pub left: Option<Time>,
    /// Whether the agent was lost before it could leave.
    pub lost: bool,
}

/// Reads the decisions about machines from the data directory of a stopped server.
pub fn read(dir: &Path) -> Result<MachineHistory, Failure> {
    let failed = |error: &dyn std::fmt::Display| Failure::failed(format!("{}: {error}", dir.display()));
    let store = OfflineStore::open(dir).map_err(|error| failed(&error))?;
    let state: State = store.state().map_err(|error| failed(&error))?;
    let mut history = MachineHistory {
        decisions: Vec::new(),
        flips: Vec::new(),
        machines: state
            .machines
            .iter()
            .map(|(id, one)| (id.clone(), one.clone()))
            .collect(),
        settled_in: Vec::new(),
        launches: 0,
        notices: Vec::new(),
    };
    for entry in store.log_entries() {
        let (_, bytes) = entry.map_err(|error| failed(&error))?;
        let (_, _, data) = parse_log_entry(&bytes).map_err(|error| failed(&error))?;
        let Some(entry) = decode_entry(&data).map_err(|error| failed(&error))? else {
            continue;
        };
        match entry.command {
            Command::Scale(scale) => history.scaled(entry.at, &scale.buy, &scale.release, &scale.overpriced),
            Command::MachinesObserved(seen) => seen.iter().for_each(|one| history.seen(entry.at, one)),
            Command::WorkerLeft { worker } => history.of_worker(worker, |one| one.left = Some(entry.at)),
            Command::WorkerLost { worker } => history.of_worker(worker, |one| one.lost = one.left.is_none()),
            _ => {}
        }
    }
    for (_, launch) in state.launches.iter() {
        if let Some((at, _)) = &launch.settled {
            history.settled_in.push(at.0.saturating_sub(launch.at.0));
        }
    }
    Ok(history)
}

impl MachineHistory {
    fn seen(&mut self, at: Time, seen: &MachineObservation) {
        let MachineObservation::Noticed { machine, .. } = seen else {
            return;
        };
        if self.notices.iter().any(|one| one.machine == *machine) {
            return;
        }
        let known = self.machines.get(machine).and_then(|one| one.joined);
        self.notices.push(Notice {
            machine: machine.clone(),
            worker: known.map(|(worker, _)| worker),
            at,
            left: None,
            lost: false,
        });
    }

    fn of_worker(&mut self, worker: WorkerId, change: impl Fn(&mut Notice)) {
        let of_it = self.notices.iter_mut().find(|one| one.worker == Some(worker));
        of_it.into_iter().for_each(change);
    }

    fn scaled(&mut self, at: Time, buys: &[Buy], let_go: &[Release], dear: &[PriceFlip]) {
        self.launches += buys.len() as u64;
        self.decisions.extend(buys.iter().map(|buy| launched(at, buy)));
        self.decisions.extend(let_go.iter().map(|one| went(at, one)));
        for flip in dear {
            self.flips.push((at, flip.pool.clone(), flip.overpriced));
            let (what, because) = if flip.overpriced {
                (
                    "rebound",
                    "spot is at or above the threshold: on-demand from now on",
                )
            } else {
                ("back_to_spot", "spot is below the threshold again")
            };
            self.decisions.push(Decision {
                at_us: at.0,
                what,
                of: text(&flip.pool),
                because: format!(
                    "{because}: ${} an hour, on demand ${}",
                    flip.price.price_text(),
                    flip.on_demand.price_text()
                ),
            });
        }
    }
}

fn launched(at: Time, buy: &Buy) -> Decision {
    let reason = &buy.reason;
    let instead = reason
        .instead_of
        .as_ref()
        .map_or_else(String::new, |(pool, total, why)| {
            format!(
                "; not {} at ${} a thousand: {why:?}",
                text(pool),
                total.price_text()
            )
        });
    let capped = reason
        .capped
        .map_or_else(String::new, |cap| format!("; capped by {cap:?}"));
    let due = match reason.ahead {
        Some(_) => String::new(),
        None => format!(", due {}", time(reason.due.0 / SECOND * SECOND)),
    };
    let first = buy.wanted.choices.first();
    Decision {
        at_us: at.0,
        what: "launch",
        of: first.map_or_else(String::new, |choice| text(&buy.wanted.pool(choice))),
        because: format!(
            "{} of {} machines, {} running or starting: {}{due}; a new machine takes {} to be ready; ${} a thousand photos{instead}{capped}",
            buy.wanted.count,
            reason.machines,
            reason.have,
            describe_need(reason),
            duration(reason.ready_in),
            reason.chosen.price_text(),
        ),
    }
}

fn went(at: Time, one: &Release) -> Decision {
    Decision {
        at_us: at.0,
        what: "let_go",
        of: one.machine.0.clone(),
        because: describe_release(one.why, one.grounds),
    }
}
