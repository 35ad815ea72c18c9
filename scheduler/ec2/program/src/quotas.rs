//! Reads how many vCPUs the account may run in each class of machines and each market, and how many it runs, including
//! machines that do not belong to the cluster.
//!
//! Source: "EC2 On-Demand Instance limits" and "Spot Instance quotas" in the EC2 user guide. No API maps instance types
//! to quotas.

use std::collections::{BTreeMap, BTreeSet};

use aws_sdk_ec2::types::{Filter, InstanceLifecycleType};
use aws_sdk_servicequotas::Client;
use aws_sdk_servicequotas::error::ProvideErrorMetadata as _;
use rebound_aws::chain;
use rebound_core::types::Market;

use crate::{RegionClient, RequestFailure};

/// A class of instance types that share a quota: its name, and the codes of its on-demand and spot quotas.
struct Class {
    name: &'static str,
    on_demand: &'static str,
    spot: &'static str,
}

const STANDARD: Class = Class {
    name: "standard",
    on_demand: "L-1216C47A",
    spot: "L-34B43A08",
};
const GRAPHICS: Class = Class {
    name: "G and VT",
    on_demand: "L-DB2E81BA",
    spot: "L-3819A6DF",
};
const PARALLEL: Class = Class {
    name: "P",
    on_demand: "L-417A185B",
    spot: "L-7212CCBC",
};
/// P5 shares its on-demand quota with the other P types, but has a spot quota of its own.
const PARALLEL_5: Class = Class {
    name: "P5",
    on_demand: "L-417A185B",
    spot: "L-C4BD4855",
};

impl Class {
    /// The code of the class's quota in a market.
    fn code(&self, market: Market) -> &'static str {
        match market {
            Market::Spot => self.spot,
            Market::OnDemand | Market::None => self.on_demand,
        }
    }
}

/// The quota class of an instance type; `None` for types of classes that are not listed above.
fn class(instance_type: &str) -> Option<&'static Class> {
    let letters = instance_type
        .split(|c: char| !c.is_ascii_alphabetic())
        .next()
        .unwrap_or_default();
    match letters {
        "dl" | "hpc" | "inf" | "mac" | "trn" => None,
        "vt" => Some(&GRAPHICS),
        _ if instance_type.starts_with("p5") => Some(&PARALLEL_5),
        _ => match letters.chars().next()? {
            'a' | 'c' | 'd' | 'h' | 'i' | 'm' | 'r' | 't' | 'z' => Some(&STANDARD),
            'g' => Some(&GRAPHICS),
            'p' => Some(&PARALLEL),
            _ => None,
        },
    }
}

/// The account's vCPUs in use, by the code of their quota.
type Used = BTreeMap<&'static str, u64>;

impl RegionClient {
    /// Counts the vCPUs of all running and starting machines of the account in this region.
    async fn used(&self) -> Result<Used, RequestFailure> {
        let states = Filter::builder()
            .name("instance-state-name")
            .values("pending")
            .values("running");
        let asked = self.client.describe_instances().filters(states.build());
        let mut pages = asked.into_paginator().send();
        let mut used = Used::new();
        while let Some(page) = pages.next().await {
            let page = page.map_err(|error| RequestFailure::of(&error))?;
            let sets = page.reservations().iter();
            for one in sets.flat_map(|set| set.instances()) {
                let Some(class) = one.instance_type().and_then(|kind| class(kind.as_str())) else {
                    continue;
                };
                let market = match one.instance_lifecycle() {
                    Some(InstanceLifecycleType::Spot) => Market::Spot,
                    _ => Market::OnDemand,
                };
                let cpu = one.cpu_options();
                let of = |count: Option<i32>| u64::try_from(count.unwrap_or(1)).unwrap_or(1);
                let vcpus = cpu.map_or(1, |cpu| of(cpu.core_count()) * of(cpu.threads_per_core()));
                *used.entry(class.code(market)).or_default() += vcpus;
            }
        }
        Ok(used)
    }

    /// Describes, for each market, the vCPU quotas that apply to these instance types. `vcpus` is the most that the
    /// policy allows. A market's result is an error if its largest quota is below `vcpus`, if all its quotas are used
    /// up, or if the vCPUs in use or the account's own quotas cannot be read.
    pub(crate) async fn quotas(
        &self,
        types: &BTreeSet<String>,
        vcpus: u32,
    ) -> Vec<(Market, Result<String, String>)> {
        let classes = types.iter().filter_map(|kind| class(kind));
        let classes: BTreeMap<&str, &Class> = classes.map(|class| (class.name, class)).collect();
        let both = [Market::Spot, Market::OnDemand];
        let used = match self.used().await {
            Ok(used) => used,
            Err(failed) => return both.map(|market| (market, Err(failed.why.clone()))).into(),
        };
        let client = Client::new(&self.config);
        let mut all = Vec::new();
        for market in both {
            let mut quotas: Vec<Quota> = Vec::new();
            for class in classes.values() {
                let code = class.code(market);
                if quotas.iter().all(|one| one.code != code) {
                    quotas.push(Quota {
                        name: class.name,
                        code,
                        used: used.get(code).copied().unwrap_or(0),
                        limit: limit(&client, code).await,
                    });
                }
            }
            all.push((market, compare(&quotas, &self.region.name, vcpus)));
        }
        all
    }
}

/// A quota of the account.
struct Quota {
    /// The name of the class of instance types that share this quota.
    name: &'static str,
    /// The quota's code in Service Quotas.
    code: &'static str,
    /// vCPUs in use.
    used: u64,
    /// Maximum number of vCPUs that may be in use, or why that is not known.
    limit: Result<u64, Unknown>,
}

/// Why a quota's value is not known.
enum Unknown {
    /// AWS's Service Quotas returned no value, or the request for the default value failed.
    Untold(String),
    /// The request for the account's own value failed.
    Failed(String),
}

/// The account's own value of a quota, or AWS's default value if the account has none of its own.
async fn limit(client: &Client, code: &str) -> Result<u64, Unknown> {
    let asked = client.get_service_quota().service_code("ec2").quota_code(code);
    let told = match asked.send().await {
        Ok(answer) => answer.quota,
        Err(error) if error.code() == Some("NoSuchResourceException") => {
            let asked = client.get_aws_default_service_quota();
            let answer = asked.service_code("ec2").quota_code(code).send().await;
            let failed = |error| {
                Unknown::Untold(format!(
                    "servicequotas:GetAWSDefaultServiceQuota: {}",
                    chain(&error)
                ))
            };
            answer.map_err(failed)?.quota
        }
        Err(error) => {
            let why = format!("servicequotas:GetServiceQuota: {}", chain(&error));
            return Err(Unknown::Failed(why));
        }
    };
    let value = told.and_then(|quota| quota.value());
    value.map_or_else(
        || Err(Unknown::Untold("no value".to_owned())),
        |value| Ok(value as u64),
    )
}

/// Compares quotas of one market with the most vCPUs that the policy allows.
fn compare(quotas: &[Quota], region: &str, vcpus: u32) -> Result<String, String> {
    let mut parts = Vec::new();
    for Quota {
        name,
        code,
        used,
        limit,
    } in quotas
    {
        match limit {
            Ok(limit) => parts.push(format!("{name}: {used} of {limit} vCPUs used ({code})")),
            Err(Unknown::Untold(why)) => parts.push(format!("{name}: not told ({code}, {why})")),
            Err(Unknown::Failed(why)) => return Err(why.clone()),
        }
    }
    let parts = parts.join("; ");
    let known = quotas.iter().map(|one| Some((*one.limit.as_ref().ok()?, one)));
    let Some(known) = known.collect::<Option<Vec<(u64, &Quota)>>>() else {
        return Ok(parts);
    };
    // It is enough if the largest quota covers all vCPUs that the policy allows: the cluster can then buy all its
    // machines in that quota's class.
    let Some((limit, one)) = known.iter().max_by_key(|(limit, _)| *limit) else {
        return Ok(parts);
    };
    let ask = |wanted: u64| {
        format!(
            "`aws service-quotas request-service-quota-increase --region {region} --service-code ec2 --quota-code {} --desired-value {wanted}`",
            one.code
        )
    };
    let wanted = u64::from(vcpus);
    if *limit < wanted {
        Err(format!(
            "{parts}: the policy allows {vcpus} vCPUs. Ask for more with {}, or lower the cap with `rebound scale set --vcpus {limit}`",
            ask(wanted)
        ))
    } else if known.iter().all(|(limit, one)| one.used >= *limit) {
        Err(format!(
            "{parts}: all of it is in use. Ask for more with {}",
            ask(one.used.saturating_add(wanted))
        ))
    } else {
        Ok(parts)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn types_are_of_the_class_that_their_letters_say() {
        let name = |kind| class(kind).map(|class| class.name);
        for (kind, is) in [
            ("c5.large", Some("standard")),
            ("im4gn.large", Some("standard")),
            ("t3.micro", Some("standard")),
            ("g4dn.xlarge", Some("G and VT")),
            ("vt1.3xlarge", Some("G and VT")),
            ("p3.2xlarge", Some("P")),
            ("p5.48xlarge", Some("P5")),
            ("p5en.48xlarge", Some("P5")),
            ("inf1.xlarge", None),
            ("dl1.24xlarge", None),
            ("x1e.xlarge", None),
            ("u-6tb1.metal", None),
            ("", None),
        ] {
            assert_eq!(name(kind), is, "{kind}");
        }
    }
}
