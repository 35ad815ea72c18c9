//! A simulated cloud that behaves like EC2: it has idempotency tokens, rate limits, pools that run out, and machines
//! that are taken back. It learns of the cluster only from the cluster's calls. Most of its faults come in *spells*:
//! periods of a certain trouble, which [`SimCloud::inject`] starts.

use std::collections::BTreeMap;

use rebound_core::cloud::{CloudCall, CloudOutcome, Labels, ListedMachine};
use rebound_core::plan::quota::QuotaId;
use rebound_core::state::Started;
use rebound_core::state::{Choice, ClosureReason, LaunchSpec};
use rebound_core::types::*;
use xxhash_rust::xxh3::xxh3_64;

use crate::rng::Rng;

mod outages;
mod stop_start;

pub use outages::CloudFault;
use outages::{LaunchResponse, Outages};

/// Normal behaviour of the simulated cloud.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Behaviour {
    /// Longest delay until a new machine appears in answers to list calls, in µs.
    pub lag: u64,
    /// Maximum number of machines that a pool has at once, unless [`SimCloud::capacities`] has another number for it.
    pub capacity: u32,
    /// The value of each of the account's quotas, in vCPUs: one for each region, market and class of types.
    pub quota: u32,
    /// True: a launch gets its first pool, and the next when that runs out. False: it gets an even mix, which
    /// EC2 may give too.
    pub fills_in_order: bool,
}

/// Rate limits of the account's calls: burst size, and calls per second after that. These are EC2's defaults:
/// <https://docs.aws.amazon.com/ec2/latest/devguide/ec2-api-throttling.html>.
const CREATE_FLEET: (u64, u64) = (50, 5);
const START: (u64, u64) = (5, 2);
const TERMINATE: (u64, u64) = (100, 5);
const DESCRIBE: (u64, u64) = (100, 20);
/// Rate limit for launched machines: burst size, and machines per second after that. It is independent of the number of
/// calls.
const MACHINES: (u64, u64) = (1_000, 2);
/// Name of the counter for calls beyond the account's rate limit. Starts of stopped machines do not count.
pub const BEYOND: &str = "calls beyond the account's rate";
/// Error code if an idempotency token was used before with another request.
pub const MISMATCH: &str = "IdempotentParameterMismatch";
/// How long ended machines stay in lists, in µs.
const SHOWN: u64 = 3_600 * SECOND;

/// A token bucket, which applies a rate limit.
#[derive(Clone, Copy, Debug)]
struct TokenBucket {
    burst: u64,
    per_second: u64,
    /// Number of tokens in the bucket, in millionths of a token.
    left: u64,
    at: u64,
}

impl TokenBucket {
    fn new((burst, per_second): (u64, u64)) -> TokenBucket {
        TokenBucket {
            burst,
            per_second,
            left: burst * 1_000_000,
            at: 0,
        }
    }

    /// Takes `tokens` tokens from the bucket, or none if too few are left.
    fn spend(&mut self, now: u64, tokens: u64) -> bool {
        self.left = (self.left + now.saturating_sub(self.at) * self.per_second).min(self.burst * 1_000_000);
        self.at = now.max(self.at);
        let has = self.left >= tokens * 1_000_000;
        if has {
            self.left -= tokens * 1_000_000;
        }
        has
    }

    /// Empties the bucket, as if others in the account had launched many machines.
    fn empty(&mut self, now: u64) {
        (self.left, self.at) = (0, now.max(self.at));
    }
}

/// A machine of the simulated cloud. Its times are simulated, in µs.
#[derive(Clone, Debug)]
pub struct Instance {
    /// The machine's pool.
    pub pool: Pool,
    /// Number of the machine's vCPUs.
    pub vcpus: u32,
    /// The launch named in the machine's tag.
    pub launch: LaunchId,
    /// When the machine was created.
    pub began: u64,
    /// The time from which answers to list calls include the machine.
    pub shown: u64,
    /// The time from which the machine runs; updated at each restart.
    pub runs: u64,
    /// Since when the machine is stopped; `None` if it is not.
    pub stopped: Option<u64>,
    /// Start and end of each period in which the machine ran until it was stopped.
    pub ran: Vec<(u64, u64)>,
    /// When the machine ended, and whether the cloud took it back.
    pub ended: Option<(u64, bool)>,
}

impl Instance {
    /// True until the machine has ended.
    pub fn is_live(&self) -> bool {
        self.ended.is_none()
    }

    /// True while the machine runs or is starting. It then counts for quotas.
    pub fn is_on(&self) -> bool {
        self.is_live() && self.stopped.is_none()
    }
}

/// What the cloud remembers for an idempotency token: a hash of the request, and the machines that it started. A retry
/// gets the same machines, but not the reasons why others could not start.
struct TokenRecord {
    request: u64,
    started: Vec<Started>,
}

/// The scope of a token: the region, the zone if the request names only one, and the token itself. The same token in
/// another zone belongs to another request: <https://docs.aws.amazon.com/ec2/latest/devguide/ec2-api-idempotency.html>.
type Scope = (String, Option<String>, String);

fn scope(wanted: &LaunchSpec, token: &str) -> Scope {
    let mut zones = wanted.choices.iter().map(|choice| &choice.zone_id);
    let zone = zones.next().filter(|first| zones.all(|zone| zone == *first));
    (wanted.region.clone(), zone.cloned(), token.to_owned())
}

/// A simulated cloud; see the module. Its times are simulated, in µs.
pub struct SimCloud {
    /// The cloud's normal behaviour.
    pub behaviour: Behaviour,
    /// All live machines, and ended ones until [`SimCloud::archive_ended`] moves them to `past`.
    pub instances: BTreeMap<InstanceId, Instance>,
    /// Ended machines that no list shows any more; [`SimCloud::archive_ended`] moves them here.
    pub past: BTreeMap<InstanceId, Instance>,
    forgot: u64,
    /// Pools that cannot start machines, and until when.
    pub dry: BTreeMap<Pool, u64>,
    /// Zones whose network has no free address, and until when.
    pub full: BTreeMap<String, u64>,
    /// Current spot prices. A machine does not start if its price limit is below its pool's price. In a pool without an
    /// entry here, any limit is accepted.
    pub prices: BTreeMap<Pool, MicroUsd>,
    /// Capacities of pools that differ from [`Behaviour::capacity`].
    pub capacities: BTreeMap<Pool, u32>,
    /// Cost of a stopped machine, which pays only for its volume, in millionths of USD an hour.
    pub volume: MicroUsd,
    /// Counters of calls and their outcomes.
    pub calls: BTreeMap<&'static str, u64>,
    tokens: BTreeMap<Scope, TokenRecord>,
    /// Ended machines that lists still show as running, and until when.
    lingers: BTreeMap<InstanceId, u64>,
    outages: Outages,
    fleets: TokenBucket,
    starts: TokenBucket,
    endings: TokenBucket,
    lists: TokenBucket,
    machines: TokenBucket,
    rng: Rng,
    next: u64,
}

impl SimCloud {
    /// Creates a cloud without machines.
    pub fn new(behaviour: Behaviour, rng: Rng) -> SimCloud {
        SimCloud {
            behaviour,
            instances: BTreeMap::new(),
            past: BTreeMap::new(),
            forgot: 0,
            dry: BTreeMap::new(),
            full: BTreeMap::new(),
            prices: BTreeMap::new(),
            capacities: BTreeMap::new(),
            volume: MicroUsd(0),
            calls: BTreeMap::new(),
            tokens: BTreeMap::new(),
            lingers: BTreeMap::new(),
            outages: Outages::new(&rng),
            fleets: TokenBucket::new(CREATE_FLEET),
            starts: TokenBucket::new(START),
            endings: TokenBucket::new(TERMINATE),
            lists: TokenBucket::new(DESCRIBE),
            machines: TokenBucket::new(MACHINES),
            rng,
            next: 0,
        }
    }

    /// Starts a spell: a period in which the cloud misbehaves in one way. It lasts until `until`, and affects each call
    /// or machine with a probability of `ppm` in a million. [`CloudFault::Dry`] and [`CloudFault::StaleList`] ignore
    /// `ppm`.
    pub fn inject(&mut self, kind: CloudFault, until: u64, ppm: u64) {
        self.outages.inject(kind, until, ppm);
    }

    /// Simulates that other users of the account start many machines. For a moment, this uses up the rate limit for
    /// launched machines.
    pub fn is_busy(&mut self, now: u64) {
        self.machines.empty(now);
    }

    /// Whether a spell of this kind of trouble is active.
    pub fn has(&self, kind: CloudFault, now: u64) -> bool {
        self.outages.has(kind, now)
    }

    /// Ends all trouble: spells, empty pools, zones without free addresses, and high spot prices.
    pub fn heal(&mut self) {
        self.outages.end();
        self.dry.clear();
        self.full.clear();
        self.prices.clear();
    }

    /// Decides at random whether a call or machine is affected by this kind of trouble. Never true without a spell of
    /// it.
    pub fn is_affected(&mut self, kind: CloudFault, now: u64) -> bool {
        self.outages.strikes(kind, now)
    }

    fn count(&mut self, what: &'static str) {
        *self.calls.entry(what).or_default() += 1;
    }

    /// Draws the network latency of a call or its answer, in µs.
    pub fn latency(&mut self) -> u64 {
        self.rng.scaled(20 * MILLISECOND, 3 * SECOND)
    }

    /// Executes a call. `wall` converts simulated time into the time that the cloud's clock shows.
    pub fn call(&mut self, now: u64, call: &CloudCall, wall: impl Fn(u64) -> Time) -> CloudOutcome {
        let (name, bucket) = match call {
            CloudCall::Launch { .. } => ("launches called", &mut self.fleets),
            CloudCall::Terminate { .. } => ("terminations called", &mut self.endings),
            CloudCall::Stop { .. } => ("stops called", &mut self.endings),
            CloudCall::Start { .. } => ("starts called", &mut self.starts),
            CloudCall::List { .. } => ("lists called", &mut self.lists),
        };
        let takes = bucket.spend(now, 1);
        self.count(name);
        // The cluster must stay within the account's rate limit, so count each call that exceeds it. Starts of stopped
        // machines are exempt: a new leader may repeat such calls after the previous leader has used up the limit.
        if !takes && !matches!(call, CloudCall::Start { .. }) {
            self.count(BEYOND);
        }
        let many = match call {
            CloudCall::Launch { wanted, .. } => !self.machines.spend(now, u64::from(wanted.count)),
            _ => false,
        };
        if many {
            self.count("launches throttled for their machines");
        }
        if !takes || many || self.is_affected(CloudFault::Throttle, now) {
            self.count("calls throttled");
            if matches!(call, CloudCall::Launch { .. }) {
                self.count("launches throttled");
            }
            return CloudOutcome::Retry { after: SECOND };
        }
        match call {
            CloudCall::Launch {
                launch,
                token,
                wanted,
                labels,
                ..
            } => self.launch(now, *launch, token, (wanted, labels)),
            CloudCall::Terminate { machines, .. } => self.terminate(now, machines),
            CloudCall::Stop { machines, .. } => self.stop(now, machines),
            CloudCall::Start { machine, .. } => self.start_again(now, machine),
            CloudCall::List { region, .. } => CloudOutcome::Listed(self.list(now, region, wall)),
        }
    }

    fn launch(
        &mut self,
        now: u64,
        launch: LaunchId,
        token: &str,
        (wanted, labels): (&LaunchSpec, &Labels),
    ) -> CloudOutcome {
        // Tags are part of the request, so other tags make it another request.
        let request = xxh3_64(format!("{launch} {wanted:?} {labels:?}").as_bytes());
        let key = scope(wanted, token);
        if let Some(before) = self.tokens.get(&key) {
            if before.request != request {
                return CloudOutcome::Refused { why: MISMATCH.into() };
            }
            let started = before.started.clone();
            self.count("launches answered by their token");
            return CloudOutcome::Launched {
                started,
                lacked: Vec::new(),
            };
        }
        let (started, lacked) = self.fleet(now, launch, wanted);
        self.tokens.insert(
            key,
            TokenRecord {
                request,
                started: started.clone(),
            },
        );
        CloudOutcome::Launched { started, lacked }
    }

    /// Starts the machines that are available, and gives the reasons for missing ones. During a spell of
    /// [`CloudFault::Dry`], fewer machines may start, and reasons may be missing.
    fn fleet(
        &mut self,
        now: u64,
        launch: LaunchId,
        wanted: &LaunchSpec,
    ) -> (Vec<Started>, Vec<(String, String, ClosureReason)>) {
        let manner = self.outages.launch_response(now, wanted.count);
        let count = match manner {
            LaunchResponse::Empty => 0,
            LaunchResponse::Half => wanted.count.div_ceil(2),
            LaunchResponse::Plain | LaunchResponse::Elsewhere => wanted.count,
        };
        let (mut started, mut lacked) = (Vec::new(), Vec::new());
        let elsewhere = manner == LaunchResponse::Elsewhere && wanted.choices.len() > 1;
        let in_order = self.behaviour.fills_in_order;
        let firsts = wanted.choices.iter().take(if in_order { 1 } else { usize::MAX });
        for (at, choice) in firsts.cycle().take(count as usize).enumerate() {
            let mut one = if elsewhere && at == 0 {
                Err(ClosureReason::Capacity)
            } else {
                self.start(now, launch, wanted, choice)
            };
            if let Err(lack) = one {
                let mut note = |choice: &Choice, lack| {
                    let why = (choice.zone_id.clone(), choice.instance_type.clone(), lack);
                    if !lacked.contains(&why) {
                        lacked.push(why);
                    }
                };
                note(choice, lack);
                // Try the launch's other pools also if the zone has no free address, or if the fault
                // `LaunchResponse::Elsewhere` is injected.
                if in_order || elsewhere || lack == ClosureReason::Addresses {
                    let mut others = wanted.choices.iter().filter(|other| *other != choice);
                    let start = |other| {
                        let started = self.start(now, launch, wanted, other);
                        started
                            .inspect_err(|lack| {
                                if in_order {
                                    note(other, *lack)
                                }
                            })
                            .ok()
                    };
                    one = others.find_map(start).ok_or(lack);
                }
            }
            started.extend(one);
        }
        let all = started.len() as u32 == wanted.count;
        self.count(match (all, started.is_empty(), lacked.is_empty()) {
            (true, _, true) => "launches filled",
            (true, _, false) => "launches filled with errors",
            (false, true, _) => "launches empty",
            (false, false, _) => "launches filled in part",
        });
        if !all && lacked.is_empty() {
            self.count("launches short without a word");
        }
        (started, lacked)
    }

    fn start(
        &mut self,
        now: u64,
        launch: LaunchId,
        wanted: &LaunchSpec,
        choice: &Choice,
    ) -> Result<Started, ClosureReason> {
        let pool = wanted.pool(choice);
        if self.full.get(&choice.zone_id).is_some_and(|until| now < *until) {
            return Err(ClosureReason::Addresses);
        }
        if self.exceeds_quota(&pool, choice.vcpus) {
            return Err(ClosureReason::Quota);
        }
        let there = self.on().filter(|(_, one)| one.pool == pool).count() as u32;
        let room = self
            .capacities
            .get(&pool)
            .copied()
            .unwrap_or(self.behaviour.capacity);
        let too_dear = self.prices.get(&pool).is_some_and(|price| *price > choice.bound);
        if too_dear || there >= room || self.dry.get(&pool).is_some_and(|until| now < *until) {
            return Err(ClosureReason::Capacity);
        }
        self.next += 1;
        let id = InstanceId(format!("i-{:017x}", self.next));
        let lag = now + self.rng.within(0, self.behaviour.lag);
        let instance = Instance {
            pool,
            vcpus: choice.vcpus,
            launch,
            began: now,
            shown: self.outages.delay(CloudFault::StaleList, now).max(lag),
            runs: now + self.rng.within(2 * SECOND, 20 * SECOND),
            stopped: None,
            ran: Vec::new(),
            ended: None,
        };
        self.instances.insert(id.clone(), instance);
        Ok(Started {
            id,
            zone_id: choice.zone_id.clone(),
            instance_type: choice.instance_type.clone(),
        })
    }

    /// True if the pool's quota has no room for this many more vCPUs.
    fn exceeds_quota(&self, pool: &Pool, vcpus: u32) -> bool {
        let quota = QuotaId::of(&pool.region, pool.market, &pool.instance_type);
        let same = self
            .on()
            .filter(|(_, one)| quota.as_ref().is_none_or(|quota| quota.covers(&one.pool)));
        same.map(|(_, one)| one.vcpus).sum::<u32>() + vcpus > self.behaviour.quota
    }

    fn terminate(&mut self, now: u64, machines: &[InstanceId]) -> CloudOutcome {
        // Like EC2, fail the whole call if one of the machines is unknown.
        let known = |id: &InstanceId| self.instances.get(id).is_some_and(|one| one.shown <= now);
        if !machines.iter().all(known) {
            return CloudOutcome::Retry { after: 5 * SECOND };
        }
        machines.iter().for_each(|id| self.end(now, id, false));
        CloudOutcome::Terminating
    }

    fn list(&mut self, now: u64, region: &str, wall: impl Fn(u64) -> Time) -> Vec<ListedMachine> {
        let mut found = Vec::new();
        let (mut lacks, mut lingers) = (false, false);
        for (id, one) in &self.instances {
            let old = one.ended.is_some_and(|(at, _)| at + SHOWN < now);
            if one.pool.region != region || one.shown > now || old {
                lacks |= one.is_live() && one.shown > now;
                continue;
            }
            let seen = self.lingers.get(id).is_none_or(|until| *until <= now);
            lingers |= one.ended.is_some() && !seen;
            let started = Started {
                id: id.clone(),
                zone_id: one.pool.zone_id.clone(),
                instance_type: one.pool.instance_type.clone(),
            };
            found.push(ListedMachine {
                started,
                pool: one.pool.clone(),
                launch: one.launch,
                reason: String::new(),
                running: (one.runs <= now && one.stopped.is_none()).then(|| wall(one.runs)),
                stopped: one.stopped.map(&wall),
                ended: one
                    .ended
                    .filter(|_| seen)
                    .map(|(at, reclaimed)| (wall(at), reclaimed)),
            });
        }
        let stale = self.outages.has(CloudFault::StaleList, now);
        if lacks && stale {
            self.count("lists without new machines");
        }
        if lingers {
            self.count("lists with ended machines");
        }
        found
    }

    fn end(&mut self, now: u64, id: &InstanceId, reclaimed: bool) {
        let Some(one) = self.instances.get_mut(id).filter(|one| one.is_live()) else {
            return;
        };
        one.ended = Some((now, reclaimed));
        if self.outages.has(CloudFault::StaleList, now) {
            let until = self.outages.delay(CloudFault::StaleList, now);
            self.lingers.insert(id.clone(), until);
        }
    }

    /// Ends a machine because the cloud takes it back.
    pub fn reclaim(&mut self, now: u64, id: &InstanceId) {
        self.end(now, id, true);
    }

    /// Ends a machine because it failed or shut itself down.
    pub fn fail_machine(&mut self, now: u64, id: &InstanceId) {
        self.end(now, id, false);
    }

    /// Once an hour, moves ended machines that list calls no longer return to `past`. This keeps launches fast: each
    /// scans all of `instances`, and a simulation of months has thousands of ended machines.
    pub fn archive_ended(&mut self, now: u64) {
        if now < self.forgot + SHOWN {
            return;
        }
        self.forgot = now;
        let old = |one: &Instance| one.ended.is_some_and(|(at, _)| at + SHOWN < now);
        self.past.extend(self.instances.extract_if(.., |_, one| old(one)));
    }

    /// All machines that ever existed.
    pub fn all_machines(&self) -> impl Iterator<Item = (&InstanceId, &Instance)> {
        self.past.iter().chain(&self.instances)
    }

    /// Machines that run or are starting.
    pub fn on(&self) -> impl Iterator<Item = (&InstanceId, &Instance)> {
        self.instances.iter().filter(|(_, one)| one.is_on())
    }

    /// Machines that have not ended, including stopped ones.
    pub fn live(&self) -> impl Iterator<Item = (&InstanceId, &Instance)> {
        self.instances.iter().filter(|(_, one)| one.is_live())
    }
}

#[cfg(test)]
mod tests;
