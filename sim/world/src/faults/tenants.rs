//! The environments of a simulated cluster: their names, weights and quotas.

use std::fmt;

use rebound_core::command::SetQuota;
use rebound_core::state::Quota;
use rebound_sim::rng::Rng;

/// Names of environments. A simulation with fewer environments uses the first names.
const NAMES: [&str; 3] = ["default", "east", "west"];
/// The smallest quotas that are drawn. They still allow a job of 40 photos, and some work for each worker.
const LEAST: Quota = Quota {
    weight: 1,
    waiting: 80,
    jobs: 4,
    assigned: 10,
};

/// One environment of the simulated cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Tenant {
    /// The environment's name, as in its clients' credentials.
    pub name: &'static str,
    /// The quotas that the operator wants for the environment. A quota of 0 stands for the default in the settings.
    pub quota: Quota,
}

impl Tenant {
    /// Draws one to three environments.
    pub fn draw_all(rng: &mut Rng) -> Vec<Tenant> {
        let count = *rng.pick(&[1, 2, 2, 3, 3]).expect("not empty");
        let tenant = |name| Tenant {
            name,
            quota: draw(rng),
        };
        NAMES[..count].iter().copied().map(tenant).collect()
    }

    /// Draws the environment's quotas anew.
    pub fn changes(&mut self, rng: &mut Rng) {
        self.quota = draw(rng);
    }

    /// The operator's command that gives the environment these quotas.
    pub fn set_quota(&self) -> SetQuota {
        SetQuota {
            name: self.name.to_owned(),
            weight: Some(self.quota.weight),
            max_waiting: Some(self.quota.waiting),
            max_jobs: Some(self.quota.jobs),
            max_assigned: Some(self.quota.assigned),
            ..SetQuota::default()
        }
    }
}

fn draw(rng: &mut Rng) -> Quota {
    let mut one = |among: &[u64]| *rng.pick(among).expect("not empty");
    Quota {
        weight: one(&[1, 1, 2, 10, 1_000]) as u32,
        waiting: one(&[0, 0, LEAST.waiting, 200]),
        jobs: one(&[0, 0, LEAST.jobs, 15]),
        assigned: one(&[0, 0, LEAST.assigned, 25]),
    }
}

impl fmt::Display for Tenant {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Quota {
            weight,
            waiting,
            jobs,
            assigned,
        } = self.quota;
        let or = |quota: u64| {
            if quota == 0 {
                "-".to_owned()
            } else {
                quota.to_string()
            }
        };
        write!(
            f,
            "{} of weight {weight}: {} waiting, {} jobs, {} given",
            self.name,
            or(waiting),
            or(jobs),
            or(assigned)
        )
    }
}
