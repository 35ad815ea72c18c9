//! EC2's quotas on the vCPUs of an account. Start with [`VcpuQuota`].
//!
//! Source: "EC2 On-Demand Instance limits" and "Spot Instance quotas" in the EC2 user guide. No API maps instance types
//! to quotas.

use serde::{Deserialize, Serialize};

use crate::state::fleet::launches::LaunchSpec;
use crate::types::{Market, Pool};

/// Instance types that share a quota. Types of other classes have hardware that no recogniser uses.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum QuotaClass {
    /// The families A, C, D, H, I, M, R, T and Z.
    Standard,
    /// The families G and VT.
    G,
    /// The families P.
    P,
    /// Only as spot: on demand, P5 counts as [`QuotaClass::P`].
    P5,
    /// The families X.
    X,
}

impl QuotaClass {
    /// The class of an instance type in a market.
    pub fn of(instance_type: &str, market: Market) -> Option<QuotaClass> {
        match instance_type.split(|c: char| !c.is_ascii_alphabetic()).next()? {
            "dl" | "hpc" | "inf" | "mac" | "trn" => None,
            "vt" => Some(Self::G),
            _ if market == Market::Spot && instance_type.starts_with("p5") => Some(Self::P5),
            letters => match letters.chars().next()? {
                'a' | 'c' | 'd' | 'h' | 'i' | 'm' | 'r' | 't' | 'z' => Some(Self::Standard),
                'g' => Some(Self::G),
                'p' => Some(Self::P),
                'x' => Some(Self::X),
                _ => None,
            },
        }
    }

    /// The class's name for people.
    pub fn name(self) -> &'static str {
        match self {
            Self::Standard => "standard",
            Self::G => "G and VT",
            Self::P => "P",
            Self::P5 => "P5",
            Self::X => "X",
        }
    }
}

/// Names one quota.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct QuotaId {
    /// Each region has quotas of its own.
    pub region: String,
    /// Spot or on demand.
    pub market: Market,
    /// The instance types that count.
    pub class: QuotaClass,
}

impl QuotaId {
    /// The quota against which such a machine counts.
    pub fn of(region: &str, market: Market, instance_type: &str) -> Option<QuotaId> {
        let (region, class) = (region.to_owned(), QuotaClass::of(instance_type, market)?);
        Some(QuotaId {
            region,
            market,
            class,
        })
    }

    /// All quotas of a region.
    pub fn all(region: &str) -> impl Iterator<Item = QuotaId> {
        use QuotaClass::*;
        let spot = [Standard, G, P, P5, X].map(|class| (Market::Spot, class));
        let on_demand = [Standard, G, P, X].map(|class| (Market::OnDemand, class));
        spot.into_iter().chain(on_demand).map(|(market, class)| QuotaId {
            region: region.to_owned(),
            market,
            class,
        })
    }

    /// The quota's code in AWS Service Quotas.
    pub fn code(&self) -> &'static str {
        let (spot, on_demand) = match self.class {
            QuotaClass::Standard => ("L-34B43A08", "L-1216C47A"),
            QuotaClass::G => ("L-3819A6DF", "L-DB2E81BA"),
            QuotaClass::P => ("L-7212CCBC", "L-417A185B"),
            QuotaClass::P5 => ("L-C4BD4855", "L-417A185B"),
            QuotaClass::X => ("L-E3A00192", "L-7295265B"),
        };
        if self.market == Market::Spot {
            spot
        } else {
            on_demand
        }
    }

    /// True if the pool's machines count against this quota.
    pub fn covers(&self, pool: &Pool) -> bool {
        self.counts(&pool.region, pool.market, &pool.instance_type)
    }

    /// The most vCPUs that `machines` of a launch can take of this quota.
    pub fn taken_by(&self, launch: &LaunchSpec, machines: u32) -> u32 {
        let own = launch
            .choices
            .iter()
            .filter(|one| self.counts(&launch.region, launch.market, &one.instance_type));
        own.map(|one| one.vcpus.saturating_mul(machines))
            .max()
            .unwrap_or(0)
    }

    fn counts(&self, region: &str, market: Market, instance_type: &str) -> bool {
        market == self.market
            && region == self.region
            && QuotaClass::of(instance_type, market) == Some(self.class)
    }
}

/// A quota, and how much of it the cluster uses. All numbers are vCPUs.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct VcpuQuota {
    /// Which quota this is.
    pub id: QuotaId,
    /// What the account's other machines use.
    pub others: u32,
    /// What is left for the cluster's machines.
    pub allowed: u32,
    /// What the cluster's machines and open launches use. The leader fills it in.
    pub used: u32,
    /// True if `allowed` is an upper bound that follows from a refused launch.
    pub refused: bool,
}

impl VcpuQuota {
    /// A quota with the value `limit`, of which machines outside the cluster use `others`.
    pub fn new(id: QuotaId, limit: u32, others: u32) -> VcpuQuota {
        VcpuQuota {
            id,
            others,
            allowed: limit.saturating_sub(others),
            used: 0,
            refused: false,
        }
    }

    /// What further machines may use.
    pub fn free(&self) -> u32 {
        self.allowed.saturating_sub(self.used)
    }
}

/// The command that asks AWS to raise the quota with this code to `vcpus`.
pub fn raise_command(region: &str, code: &str, vcpus: u32) -> String {
    format!(
        "aws service-quotas request-service-quota-increase --region {region} --service-code ec2 --quota-code {code} --desired-value {vcpus}"
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn types_are_of_the_class_that_their_letters_say() {
        use QuotaClass::*;
        for (kinds, class) in [
            ("c5.large im4gn.large t3.micro", Some(Standard)),
            ("g4dn.xlarge vt1.3xlarge", Some(G)),
            ("p3.2xlarge", Some(P)),
            ("p5.48xlarge p5en.48xlarge", Some(P5)),
            ("x1e.xlarge", Some(X)),
            ("inf1.xlarge dl1.24xlarge u-6tb1.metal ", None),
        ] {
            for kind in kinds.split(' ') {
                assert_eq!(QuotaClass::of(kind, Market::Spot), class, "{kind}");
            }
        }
        assert_eq!(QuotaClass::of("p5.48xlarge", Market::OnDemand), Some(P));
    }
}
