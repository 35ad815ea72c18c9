//! What stays broken in the liveness mode, and how.

use std::fmt;

use rebound_core::cloud::CloudCall;
use rebound_core::types::{Market, Pool};
use rebound_pricer::throughput::family;
use rebound_sim::rng::Rng;

use super::case::Case;

/// The kind of part that breaks.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Scope {
    /// The first machine that boots or works after the break.
    Machine,
    Pool,
    Family,
    Zone,
    /// Spot or on-demand.
    Market,
    Region,
    /// A new image, which comes at the time of the break.
    Generation,
    ListCall,
    StartCall,
    StopCall,
    TerminateCall,
    /// The whole cloud.
    All,
    /// One way out of the server that leads at the break.
    Leader(Way),
    /// The same way out of all servers.
    Servers(Way),
    /// The file store, for servers and workers.
    Store,
    /// The bucket that has the photos.
    Bucket,
    /// The files of a pushed version.
    Version,
    /// The gallery that the photos need.
    Gallery,
    /// Each process of the recogniser.
    Process,
}

/// A way out of a server.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Way {
    /// Its credentials or its network for EC2.
    Cloud,
    /// Those for the file store.
    Store,
    Disk,
    Queue,
}

/// The parts beside the cloud's that a photo needs, each with what may be wrong with it.
pub const NEEDS: [(Scope, &[Symptom]); 16] = {
    use Symptom::*;
    [
        (Scope::Leader(Way::Cloud), &[Refuses, Hangs]),
        (Scope::Leader(Way::Store), &[Refuses, Hangs]),
        (Scope::Leader(Way::Disk), &[Refuses]),
        (Scope::Leader(Way::Queue), &[Refuses, Hangs]),
        (Scope::Servers(Way::Disk), &[Refuses]),
        (Scope::Servers(Way::Queue), &[Refuses, Hangs]),
        (Scope::Store, &[Refuses, Hangs, Trickles]),
        (Scope::Bucket, &[Refuses, Hangs, Trickles]),
        (Scope::Version, &[Refuses, Hangs, Trickles]),
        (Scope::Gallery, &[Refuses, Hangs]),
        (Scope::Process, &[Leaks, Wears]),
        (Scope::Process, &[Outgrows]),
        // `Noticed` stands twice, so that more seeds have it.
        (Scope::Market, &[Noticed, Noticed, Taken]),
        (Scope::Machine, &[Trickles]),
        (Scope::Machine, &[Cut, Unready]),
        (Scope::Zone, &[Trickles, Cut, Unready, Taken, Noticed]),
    ]
};

/// What is wrong with a part.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Symptom {
    /// Calls are refused.
    Refuses,
    /// Calls get no answer.
    Hangs,
    /// Launches find no capacity.
    Dry,
    /// New machines run and never join. Those that had joined fall silent.
    Mute,
    /// New machines end while they boot.
    Dies,
    /// Agents join without the recogniser.
    Lacks,
    /// Each photo fails.
    Fails,
    /// Each photo runs into its time limit.
    Freezes,
    /// Photos take ten times as long.
    Crawls,
    /// Spot machines are taken back while they boot, without notice.
    Taken,
    /// Spot machines get their notice while they boot, and go two minutes later.
    Noticed,
    /// A download takes twenty minutes.
    Trickles,
    /// The photos' source cannot be reached from there.
    Cut,
    /// The recogniser cannot be set up there.
    Unready,
    /// A process runs out of memory after some photos.
    Leaks,
    /// A process fails every photo after some photos.
    Wears,
    /// A process needs more memory than its job says.
    Outgrows,
}

impl Symptom {
    /// True if spot machines never get to work.
    pub fn ends_spot(self) -> bool {
        matches!(self, Symptom::Taken | Symptom::Noticed)
    }
}

/// One part that is broken.
#[derive(Clone, Debug)]
pub struct Breakage {
    pub scope: Scope,
    pub symptom: Symptom,
    /// A pool of the part.
    pool: Pool,
}

impl Breakage {
    /// Breaks a part of the `favourite` pool, and in one seed of five also a pool, family or zone elsewhere. So a zone and two
    /// families stay healthy, unless all breaks.
    pub fn draw_all(rng: &mut Rng, case: &Case, favourite: &Pool) -> Vec<Breakage> {
        use Symptom::*;
        const ALL: [Symptom; 9] = [Dry, Hangs, Refuses, Mute, Dies, Lacks, Fails, Freezes, Crawls];
        let mut scopes = vec![
            Scope::Machine,
            Scope::Pool,
            Scope::Family,
            Scope::Zone,
            Scope::Zone,
        ];
        scopes.extend(rng.pick(&[Scope::ListCall, Scope::TerminateCall, Scope::All]));
        for (scope, is_possible) in [
            (Scope::Region, case.regions > 1),
            (Scope::Region, case.regions > 1),
            (Scope::Market, case.policy.spot && case.policy.on_demand),
            (Scope::Generation, case.breaks_at > 0),
            (Scope::StartCall, case.policy.spares.is_some()),
            (Scope::StopCall, case.policy.spares.is_some()),
        ] {
            scopes.extend(is_possible.then_some(scope));
        }
        let scope = *rng.pick(&scopes).expect("not empty");
        let symptoms = match scope {
            Scope::Machine => &ALL[3..],
            Scope::Pool | Scope::Family | Scope::Zone | Scope::Region => &ALL[..],
            Scope::Market => &ALL[..3],
            Scope::Generation => &ALL[2..8],
            Scope::All => &ALL[..5],
            _ => &ALL[1..3],
        };
        let of_cloud = (scope, *rng.pick(symptoms).expect("not empty"));
        let (scope, symptom) = case.need.unwrap_or(of_cloud);
        let mut all = vec![Breakage {
            scope,
            symptom,
            pool: favourite.clone(),
        }];
        if !all[0].stops_all() && rng.chance(200_000) {
            let pools: Vec<&Pool> = case.prices.keys().collect();
            all.push(Breakage {
                scope: *rng
                    .pick(&[Scope::Pool, Scope::Family, Scope::Zone])
                    .expect("not empty"),
                // A photo has three attempts. Two parts that fail photos can use them up, and then it looks like a bad one.
                symptom: *rng.pick(&ALL[..6]).expect("not empty"),
                pool: (*rng.pick(&pools).expect("not empty")).clone(),
            });
        }
        all
    }

    /// True if no photo can be read until the part is repaired, after two hours.
    pub fn stops_all(&self) -> bool {
        use Scope::*;
        matches!(self.scope, All | Servers(_) | Store | Bucket | Version | Gallery)
    }

    /// True if all of this pool is broken.
    pub fn covers(&self, pool: &Pool) -> bool {
        match self.scope {
            Scope::Pool => *pool == self.pool,
            Scope::Family => family(&pool.instance_type) == family(&self.pool.instance_type),
            Scope::Zone => pool.zone_id == self.pool.zone_id,
            Scope::Market if self.symptom.ends_spot() => pool.market == Market::Spot,
            Scope::Market => pool.market == self.pool.market,
            Scope::Region => pool.region == self.pool.region,
            scope => scope == Scope::All,
        }
    }

    /// True if this call is broken, whichever pools it names.
    pub fn covers_call(&self, call: &CloudCall) -> bool {
        let (scope, region) = match call {
            CloudCall::Launch { .. } => return false,
            CloudCall::List { region, .. } => (Scope::ListCall, region),
            CloudCall::Start { region, .. } => (Scope::StartCall, region),
            CloudCall::Stop { region, .. } => (Scope::StopCall, region),
            CloudCall::Terminate { region, .. } => (Scope::TerminateCall, region),
        };
        let is_down =
            self.scope == Scope::Region && self.symptom == Symptom::Hangs && *region == self.pool.region;
        self.scope == scope || is_down
    }

    /// True if machines may run on, or seem to, although the cluster wants them gone.
    pub fn needs_person(&self) -> bool {
        matches!(
            (self.scope, self.symptom),
            (Scope::ListCall | Scope::StopCall | Scope::TerminateCall, _) | (Scope::Region, Symptom::Hangs)
        )
    }

    /// True if `check` must name the part although all photos are read.
    pub fn stays_named(&self) -> bool {
        self.needs_person() || matches!(self.scope, Scope::Leader(_))
    }

    /// The kind of part and its symptom.
    pub fn kind(&self) -> String {
        format!("{:?} {:?}", self.scope, self.symptom)
    }
}

impl fmt::Display for Breakage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Pool {
            zone_id,
            instance_type,
            market,
            ..
        } = &self.pool;
        write!(f, "{} (at {instance_type} in {zone_id}, {market:?})", self.kind())
    }
}
