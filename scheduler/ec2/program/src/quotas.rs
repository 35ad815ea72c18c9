//! Reads how many vCPUs the account may run in each class of machines and each market, and how many it runs, including
//! machines that do not belong to the cluster.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use aws_sdk_ec2::types::{Filter, InstanceLifecycleType};
use aws_sdk_servicequotas::Client;
use aws_sdk_servicequotas::error::ProvideErrorMetadata as _;
use rebound_aws::chain;
use rebound_core::plan::quota::{QuotaId, VcpuQuota, raise_command};
use rebound_core::types::Market;
use rebound_ec2::CLUSTER_TAG;
use tokio::time::timeout;

use crate::{Ec2, RegionClient, RequestFailure};

/// Time limit for the quotas of one region. A silent region must not hold up the others.
const READ_WITHIN: Duration = Duration::from_secs(20);

/// The account's vCPUs in use.
type Used = BTreeMap<QuotaId, u32>;

impl Ec2 {
    /// The quotas of all regions that could be read, and why the others could not.
    pub async fn read_quotas(&self) -> Vec<Result<VcpuQuota, String>> {
        let mut all = Vec::new();
        for own in self.regions.values() {
            let late = |_| {
                vec![Err(format!(
                    "{}: no answer within {READ_WITHIN:?}",
                    own.region.name
                ))]
            };
            all.extend(
                timeout(READ_WITHIN, own.read_quotas(&self.cluster))
                    .await
                    .unwrap_or_else(late),
            );
        }
        all
    }
}

impl RegionClient {
    async fn read_quotas(&self, cluster: &str) -> Vec<Result<VcpuQuota, String>> {
        let region = &self.region.name;
        let others = match self.used(Some(cluster)).await {
            Ok(others) => others,
            Err(failed) => return vec![Err(format!("{region}: {}", failed.why))],
        };
        let (client, mut all) = (Client::new(&self.config), Vec::new());
        // One after the other: Service Quotas takes few requests a second.
        for id in QuotaId::all(region) {
            let others = others.get(&id).copied().unwrap_or(0);
            match limit(&client, id.code()).await {
                Ok(limit) => all.push(Ok(VcpuQuota::new(id, limit, others))),
                // Not every region has every class.
                Err(Unknown::Untold(_)) => {}
                Err(Unknown::Failed(why)) => {
                    all.push(Err(format!("{region}: {why}")));
                    break;
                }
            }
        }
        all
    }

    /// Counts the vCPUs of the account's running and starting machines in this region, without those of a cluster.
    async fn used(&self, except: Option<&str>) -> Result<Used, RequestFailure> {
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
                let market = match one.instance_lifecycle() {
                    Some(InstanceLifecycleType::Spot) => Market::Spot,
                    _ => Market::OnDemand,
                };
                let is_ours = |cluster| {
                    one.tags()
                        .iter()
                        .any(|tag| (tag.key(), tag.value()) == (Some(CLUSTER_TAG), Some(cluster)))
                };
                let kind = one.instance_type().filter(|_| !except.is_some_and(is_ours));
                let Some(id) = kind.and_then(|kind| QuotaId::of(&self.region.name, market, kind.as_str()))
                else {
                    continue;
                };
                let cpu = one.cpu_options();
                let of = |count: Option<i32>| u32::try_from(count.unwrap_or(1)).unwrap_or(1);
                let vcpus = cpu.map_or(1, |cpu| of(cpu.core_count()) * of(cpu.threads_per_core()));
                *used.entry(id).or_default() += vcpus;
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
        let both = [Market::Spot, Market::OnDemand];
        let used = match self.used(None).await {
            Ok(used) => used,
            Err(failed) => return both.map(|market| (market, Err(failed.why.clone()))).into(),
        };
        let client = Client::new(&self.config);
        let mut all = Vec::new();
        for market in both {
            let mut quotas: Vec<Quota> = Vec::new();
            let ids = types
                .iter()
                .filter_map(|kind| QuotaId::of(&self.region.name, market, kind));
            let by_name: BTreeMap<_, _> = ids.map(|id| (id.class.name(), id)).collect();
            for (name, id) in by_name {
                quotas.push(Quota {
                    name,
                    code: id.code(),
                    used: used.get(&id).copied().unwrap_or(0),
                    limit: limit(&client, id.code()).await,
                });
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
    used: u32,
    /// Maximum number of vCPUs that may be in use, or why that is not known.
    limit: Result<u32, Unknown>,
}

/// Why a quota's value is not known.
enum Unknown {
    /// AWS's Service Quotas returned no value, or the request for the default value failed.
    Untold(String),
    /// The request for the account's own value failed.
    Failed(String),
}

/// The account's own value of a quota, or AWS's default value if the account has none of its own.
async fn limit(client: &Client, code: &str) -> Result<u32, Unknown> {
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
        |value| Ok(value as u32),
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
    let Some(known) = known.collect::<Option<Vec<(u32, &Quota)>>>() else {
        return Ok(parts);
    };
    // It is enough if the largest quota covers all vCPUs that the policy allows: the cluster can then buy all its
    // machines in that quota's class.
    let Some((limit, one)) = known.iter().max_by_key(|(limit, _)| *limit) else {
        return Ok(parts);
    };
    let ask = |wanted| format!("`{}`", raise_command(region, one.code, wanted));
    if *limit < vcpus {
        Err(format!(
            "{parts}: the policy allows {vcpus} vCPUs. Ask for more with {}, or lower the cap with `rebound scale set --vcpus {limit}`",
            ask(vcpus)
        ))
    } else if known.iter().all(|(limit, one)| one.used >= *limit) {
        Err(format!(
            "{parts}: all of it is in use. Ask for more with {}",
            ask(one.used.saturating_add(vcpus))
        ))
    } else {
        Ok(parts)
    }
}
