//! What happens in the demo. Each step waits for the cluster's answer to the one before, so the story is the same on
//! a slow computer and on a fast one.

use std::path::PathBuf;
use std::time::Duration;

use rebound_api::decisions::EventView;
use rebound_client::{Client, file_uri, submit};
use rebound_console::context::Context;
use rebound_console::exit::Failure;
use rebound_core::codec::pool_in;
use rebound_core::types::{Market, MicroUsd, Pool, SECOND, Time};
use rebound_proto::v1;
use tokio::time::Instant;

use super::{ON_DEMAND, RECOGNISER, SPOT};
use crate::cloud::LocalCloud;
use crate::command::burst::{Acknowledged, submission};
use crate::command::visit::Visit;
use crate::command::{PHOTOS_PER_JOB, QUIET_WITHIN};
use crate::local::LocalCluster;

/// Photos that arrive at once.
pub const BURST: u64 = 60;
/// Until the rebound, more photos arrive whenever fewer than these are left.
const BACKLOG: u64 = 12;
/// The spot price after its rise, in percent of on-demand. The policy's threshold is 80.
const HIGH_PERCENT: u64 = 95;
const POLL_INTERVAL: Duration = Duration::from_millis(200);
/// A step that takes longer than this is stuck.
const STEP_WITHIN: Duration = Duration::from_secs(600);

/// The cluster at one moment.
struct Progress {
    /// Photos that have a result.
    done: u64,
    /// Photos that have none yet.
    left: u64,
    /// Machines that the cluster or the cloud still counts.
    machines: usize,
    /// The pool of each machine whose worker takes photos.
    serving: Vec<Pool>,
    /// Whether the cluster has found a spot price above its threshold.
    is_overpriced: bool,
}

impl Progress {
    fn serving_in(&self, market: Market) -> Option<&Pool> {
        self.serving.iter().find(|pool| pool.market == market)
    }
}

/// Plays the demo's steps, and prints the cluster's decisions between them.
pub struct Story<'a> {
    ctx: &'a mut Context,
    cluster: &'a mut LocalCluster,
    client: Client,
    cloud: &'a LocalCloud,
    photos: &'a [PathBuf],
    /// Each submitted job, with the URIs of its photos.
    jobs: Vec<(u64, Vec<String>)>,
    began: Time,
    /// The log index of the last decision that was printed.
    printed: u64,
}

impl<'a> Story<'a> {
    pub fn new(
        ctx: &'a mut Context,
        cluster: &'a mut LocalCluster,
        cloud: &'a LocalCloud,
        photos: &'a [PathBuf],
    ) -> Self {
        Story {
            ctx,
            client: cluster.client(),
            cluster,
            cloud,
            photos,
            jobs: Vec::new(),
            began: cloud.clock().now(),
            printed: 0,
        }
    }

    /// Returns all jobs with their results, when the last machine has ended.
    pub async fn play(mut self, visit: &Visit) -> Result<Vec<Acknowledged>, Failure> {
        self.announce(&format!(
            "There is no worker, and {BURST} shelf photos arrive. A machine costs ${} an hour as spot, ${} on demand.",
            SPOT.price_text(),
            ON_DEMAND.price_text()
        ));
        self.submit(BURST as usize).await?;
        self.until("spot machines to read photos", BACKLOG, |now| {
            now.done >= BURST / 4 && now.serving_in(Market::Spot).is_some()
        })
        .await?;

        self.announce(&format!(
            "The spot price rises to {HIGH_PERCENT} % of on-demand, which is above the policy's threshold."
        ));
        self.cloud
            .set_spot_price(MicroUsd(ON_DEMAND.0 * HIGH_PERCENT / 100));
        let now = self
            .until("the price to count as too high", BACKLOG, |now| now.is_overpriced)
            .await?;

        let pool = now.serving_in(Market::Spot);
        let pool =
            pool.ok_or_else(|| Failure::failed("no spot machine is left that the cloud could take back"))?;
        self.announce(&format!(
            "Spot runs dry in {}. The cloud takes back what runs there, with two minutes' notice.",
            pool.zone_id
        ));
        self.cloud.set_capacity(pool, 0);
        let now = self
            .until("an on-demand machine", BACKLOG, |now| {
                now.serving_in(Market::OnDemand).is_some()
            })
            .await?;

        self.announce(&format!(
            "Work has rebounded to on-demand. Now the leader is killed, with {} photos left.",
            now.left
        ));
        self.kill_leader().await?;

        self.announce("The last photos arrive.");
        let job = visit.submit(self.ctx, &self.client, RECOGNISER).await?;
        self.jobs.push((job, visit.uris()));
        let now = self.until("the last results", 0, |now| now.left == 0).await?;

        self.announce(&format!("All {} photos have their result.", now.done));
        self.until("the machines to end", 0, |now| now.machines == 0)
            .await?;
        self.announce("No machine is left, so no worker costs money until the next burst.");
        let mut acknowledged = Vec::new();
        for (job, photos) in &self.jobs {
            acknowledged.push(Acknowledged::read(&self.client, *job, photos).await?);
        }
        Ok(acknowledged)
    }

    async fn kill_leader(&mut self) -> Result<(), Failure> {
        let (victim, _) = self.cluster.leader(QUIET_WITHIN).await?;
        let killed = Instant::now();
        self.cluster.kill_server(victim);
        let (leader, _) = self.cluster.leader(QUIET_WITHIN).await?;
        let words = format!(
            "  server {} leads after {:.1} real seconds; server {} starts again",
            leader + 1,
            killed.elapsed().as_secs_f64(),
            victim + 1
        );
        self.print(self.cloud.clock().now(), &words);
        self.cluster.start_server(victim, false)
    }

    fn submitted(&self) -> usize {
        self.jobs.iter().map(|(_, photos)| photos.len()).sum()
    }

    /// Submits the next `count` photos as one job.
    async fn submit(&mut self, count: usize) -> Result<(), Failure> {
        let photos = self.photos.iter().cycle().skip(self.submitted()).take(count);
        let order = submission(
            self.jobs.len() + 1,
            RECOGNISER,
            photos.map(|path| file_uri(path)).collect(),
        );
        self.jobs
            .push((submit(&self.client, &order).await?.job, order.photos));
        Ok(())
    }

    /// Waits until `is_reached`. Meanwhile it submits more photos whenever fewer than `backlog` are left.
    async fn until(
        &mut self,
        what: &str,
        backlog: u64,
        is_reached: impl Fn(&Progress) -> bool,
    ) -> Result<Progress, Failure> {
        let deadline = Instant::now() + STEP_WITHIN;
        while Instant::now() < deadline {
            let progress = self.observe().await?;
            if is_reached(&progress) {
                return Ok(progress);
            }
            if progress.left < backlog {
                self.submit(PHOTOS_PER_JOB).await?;
            }
            self.cluster.check_alive()?;
            tokio::time::sleep(POLL_INTERVAL).await;
        }
        Err(Failure::timeout(format!(
            "waited {} s for {what}",
            STEP_WITHIN.as_secs()
        )))
    }

    /// Asks the cluster how far it is, and prints its new decisions. Fails if a photo has failed or a brake is on.
    async fn observe(&mut self) -> Result<Progress, Failure> {
        let mut done = 0;
        for (id, photos) in &self.jobs {
            let job = self.client.get(*id).await?;
            if job.failed > 0 {
                let results = Acknowledged::read(&self.client, *id, photos).await?.results;
                if let Some(result) = results
                    .iter()
                    .find(|result| result.outcome() != v1::Outcome::Succeeded)
                {
                    let why = String::from_utf8_lossy(&result.output);
                    return Err(Failure::failed(format!("{} cannot be read: {why}", result.uri)));
                }
            }
            done += job.succeeded;
        }
        let fleet = self.client.scale_status().await?;
        let decisions = self.client.decisions(0).await?.decisions;
        self.print_decisions(&decisions);
        if !fleet.brake.is_empty() {
            return Err(Failure::failed(format!(
                "the cluster stopped buying: {}",
                fleet.brake
            )));
        }
        let serving = fleet.machines.iter().filter(|machine| machine.state == "serving");
        Ok(Progress {
            done,
            left: self.submitted() as u64 - done,
            machines: fleet.machines.len().max(self.cloud.live().len()),
            serving: serving.map(|machine| pool_in(machine.pool.as_ref())).collect(),
            is_overpriced: decisions.iter().any(|decision| decision.what == "dear"),
        })
    }

    fn print_decisions(&mut self, newest_first: &[v1::Decision]) {
        let printed = self.printed;
        for decision in newest_first
            .iter()
            .rev()
            .filter(|decision| decision.index > printed)
        {
            self.printed = decision.index;
            let event = EventView::from(decision);
            let words = match event.what.as_str() {
                // Shortages come and go while machines are replaced, and the purchases say why.
                "policy" | "settled" | "short" | "not-short" => continue,
                // The reason is enough here, without its numbers.
                "let-go" => event.words.split(';').next().unwrap_or_default(),
                _ => &event.words,
            };
            self.print(Time(decision.at_us), &format!("  {}: {words}", event.title()));
        }
    }

    fn announce(&mut self, step: &str) {
        self.ctx.out.note("");
        self.print(self.cloud.clock().now(), step);
    }

    /// Prints a line behind its minute and second on the cloud's clock.
    fn print(&mut self, at: Time, words: &str) {
        let seconds = at.0.saturating_sub(self.began.0) / SECOND;
        self.ctx
            .out
            .note(&format!("{:>2}:{:02} {words}", seconds / 60, seconds % 60));
    }
}
