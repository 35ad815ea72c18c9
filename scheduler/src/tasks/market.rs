//! Watches spot prices and tells the replica what each pool costs. [`MarketWatcher::run`] asks the cloud for prices and
//! keeps the pricer's ranking of pools up to date.

use std::sync::Arc;
use std::time::Duration;

use rebound_alarms::Reminder;
use rebound_core::replica::Input;
use rebound_core::state::hour_of;
use rebound_core::types::{SECOND, Time};
use rebound_pricer::experience::Experience;
use rebound_pricer::health::Health;
use rebound_pricer::on_demand::OnDemand;
use rebound_pricer::tracker::{MarketSetup, MarketTracker, RECENT_WINDOW};
use tokio::sync::{mpsc, watch};
use tokio::time::{MissedTickBehavior, interval};

use crate::drivers::cloud::Cloud;
use crate::node::{Clock, Control};
use crate::telemetry;

pub mod files;
pub mod price_list;
mod quotas;

pub use files::{FilesError, check, load};

/// How long after a server's start to wait for a region's first spot prices, in µs. If none have come by then, the
/// cluster may buy the region's on-demand machines.
const SILENT_MAX: u64 = 2 * 60 * SECOND;

/// Watches the market of machines: asks the cloud for spot prices, and tells the replica what each pool costs.
pub struct MarketWatcher {
    cloud: Arc<dyn Cloud>,
    clock: Clock,
    every: Duration,
    tracker: MarketTracker,
    /// New lists of on-demand prices.
    on_demand: watch::Receiver<OnDemand>,
    heard: Time,
    billed: u64,
    /// Whether the spot prices were considered reliable at the last check.
    believed: bool,
    /// Repeats the warning after spot prices have stopped being reliable.
    unreliable: Option<Reminder>,
}

impl MarketWatcher {
    /// Creates a watcher that asks the cloud for spot prices at the interval `every`.
    ///
    /// # Errors
    ///
    /// When a table that is built into the program is damaged.
    pub fn new(
        cloud: Arc<dyn Cloud>,
        clock: Clock,
        mut known: MarketSetup,
        every: Duration,
    ) -> Result<MarketWatcher, FilesError> {
        known.zones.from = Time(clock.now().wall.0.saturating_add(SILENT_MAX));
        Ok(MarketWatcher {
            cloud,
            clock,
            every,
            on_demand: watch::channel(OnDemand::default()).1,
            tracker: MarketTracker::new(known).map_err(FilesError::File)?,
            heard: Time(0),
            billed: 0,
            believed: false,
            unreliable: None,
        })
    }

    /// Takes lists of on-demand prices, each of which replaces the one before.
    pub fn on_demand(&mut self) -> watch::Sender<OnDemand> {
        let (lists, taken) = watch::channel(OnDemand::default());
        self.on_demand = taken;
        lists
    }

    /// Keeps the replica informed of prices, until the replica's task has ended.
    pub async fn run(
        mut self,
        mut experience: watch::Receiver<Experience>,
        tell: mpsc::UnboundedSender<Control>,
    ) {
        let mut quotas = quotas::watch(self.cloud.clone()).await;
        let mut ticks = interval(self.every);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        let mut fails = Reminder::default();
        loop {
            tokio::select! {
                _ = ticks.tick() => {
                    self.poll_prices(&mut fails).await;
                    self.poll_bill(&tell).await;
                }
                Ok(()) = quotas.changed() => {}
                changed = experience.changed() => if changed.is_err() { return },
                Ok(()) = self.on_demand.changed() => {
                    self.tracker.set_on_demand(self.on_demand.borrow_and_update().clone());
                }
            }
            let now = self.clock.now().wall;
            self.log_health(now);
            let learnt = experience.borrow_and_update().clone();
            self.tracker.ingest_experience(&learnt, now);
            let mut market = self.tracker.market(now);
            market.quotas.clone_from(&quotas.borrow_and_update());
            if tell.send(Input::Market(Arc::new(market)).into()).is_err() {
                return;
            }
        }
    }

    /// Logs when spot prices stop or start being reliable.
    fn log_health(&mut self, now: Time) {
        let health = self.tracker.health(now);
        telemetry::prices_believed(health == Health::Live);
        match self.changes(health) {
            Some(true) => {
                self.unreliable = None;
                tracing::info!("spot prices are reliable");
            }
            Some(false) => self.unreliable = Some(Reminder::default()),
            None => {}
        }
        if self.unreliable.as_mut().is_some_and(Reminder::is_due) {
            tracing::warn!(
                %health,
                since_us = self.tracker.trusted_until(now).0,
                "spot prices are unreliable: nothing is bought on spot once they are older than the policy's stale_after"
            );
        }
    }

    /// Detects a change in the reliability of spot prices since the last call. Returns whether they are reliable now,
    /// or `None` if nothing changed.
    fn changes(&mut self, health: Health) -> Option<bool> {
        let is = health == Health::Live;
        (std::mem::replace(&mut self.believed, is) != is).then_some(is)
    }

    /// Fetches the cloud's bill once in each clock hour. If that fails, the next call of this function tries again.
    async fn poll_bill(&mut self, tell: &mpsc::UnboundedSender<Control>) {
        let hour = hour_of(self.clock.now().wall);
        if hour == self.billed {
            return;
        }
        match self.cloud.bill().await {
            Ok(hours) => {
                self.billed = hour;
                if !hours.is_empty() {
                    let _ = tell.send(Input::Billed(hours).into());
                }
            }
            Err(why) => tracing::debug!(why, "the cloud sent no bill"),
        }
    }

    async fn poll_prices(&mut self, fails: &mut Reminder) {
        // Ask for no prices older than `RECENT_WINDOW`: the pricer does not use them.
        let lately = Time(self.clock.now().wall.0.saturating_sub(RECENT_WINDOW));
        let told = self.cloud.prices(self.heard.max(lately)).await;
        let now = self.clock.now().wall;
        match told {
            Ok(told) => {
                self.heard = told.iter().map(|one| one.at).max().unwrap_or(self.heard);
                let intake = self.tracker.ingest(&told, now);
                if let Some((at, why)) = intake.refused.first() {
                    let pool = told.get(*at).map(|one| rebound_pricer::pool::text(&one.pool));
                    tracing::warn!(count = intake.refused.len(), pool, %why, "ignored implausible spot prices");
                }
                if fails.end() {
                    tracing::info!("spot prices are received again");
                }
            }
            Err(why) if fails.is_due() => {
                tracing::warn!(
                    why,
                    "no spot prices received: using the last good ones for a while, then on-demand prices"
                );
            }
            Err(_) => {}
        }
    }
}

#[cfg(test)]
mod tests;
