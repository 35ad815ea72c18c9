//! Reads how many vCPUs the account may run in each class of machines and each market, and how many it runs, including
//! machines that do not belong to the cluster.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use aws_sdk_ec2::types::InstanceLifecycleType;
use aws_sdk_servicequotas::Client;
use aws_sdk_servicequotas::error::ProvideErrorMetadata;
use rebound_aws::chain;
use rebound_core::plan::quota::{QuotaClass, QuotaId, VcpuQuota, raise_command};
use rebound_core::types::Market;
use rebound_ec2::CLUSTER_TAG;
use rebound_ec2::roll::SERVERS_TAG;
use tokio::time::{sleep, timeout};

use crate::roll::{filter, tag};
use crate::{Ec2, RegionClient, RequestFailure};

/// Time limit for the quotas of one region. A silent region must not hold up the others.
const READ_WITHIN: Duration = Duration::from_secs(20);
/// The pause after a throttled request. Service Quotas takes five a second from all servers together.
const THROTTLED_PAUSE: Duration = Duration::from_secs(1);
/// How often a throttled request is repeated.
const REPEATS: u32 = 6;
/// Most machines in one page of a list.
const PAGE: i32 = 1_000;

/// vCPUs, by the quota that they count against.
type Vcpus = BTreeMap<QuotaId, u32>;

/// The account's vCPUs in use.
#[derive(Default)]
struct Used {
    /// Those of the cluster's servers.
    servers: Vcpus,
    /// Those of machines outside the cluster.
    others: Vcpus,
}

impl Ec2 {
    /// The quotas of all regions that could be read, and why the others could not.
    pub async fn read_quotas(&self) -> Vec<Result<VcpuQuota, String>> {
        let mut all = Vec::new();
        for (region, own) in &self.regions {
            let read = timeout(READ_WITHIN, self.read_region(own, &mut all)).await;
            if let Err(why) = read.unwrap_or_else(|_| Err(format!("no answer within {READ_WITHIN:?}"))) {
                all.push(Err(format!("{region}: {why}")));
            }
        }
        all
    }

    /// Adds a region's quotas to `all`. The standard ones come first, so a later failure costs little.
    async fn read_region(
        &self,
        own: &RegionClient,
        all: &mut Vec<Result<VcpuQuota, String>>,
    ) -> Result<(), String> {
        let used = own.used(Some(&self.cluster)).await.map_err(|failed| failed.why)?;
        let mut reserved = Vcpus::new();
        if !used.servers.is_empty() {
            match self.reserved_for_servers(own).await {
                Ok(vcpus) => reserved = vcpus,
                Err(why) => all.push(Err(format!("{}: {why}", own.region.name))),
            }
        }
        let (client, mut ids) = (
            Client::new(&own.config),
            Vec::from_iter(QuotaId::all(&own.region.name)),
        );
        ids.sort_by_key(|id| id.class != QuotaClass::Standard);
        for id in ids {
            let of = |vcpus: &Vcpus| vcpus.get(&id).copied().unwrap_or(0);
            let others = of(&used.others) + of(&used.servers).max(of(&reserved));
            match limit(&client, id.code()).await {
                Ok(limit) => all.push(Ok(VcpuQuota::new(id, limit, others))),
                // Not every region has every class.
                Err(Unknown::Untold(_)) => {}
                Err(Unknown::Failed(why)) => return Err(why),
            }
        }
        Ok(())
    }

    /// What the servers need if each runs at its largest size. A server's old machine ends before its new one starts,
    /// and no worker may take its vCPUs meanwhile.
    async fn reserved_for_servers(&self, own: &RegionClient) -> Result<Vcpus, String> {
        let of_servers = filter(&format!("tag:{SERVERS_TAG}"), &[&self.cluster]);
        let mut reserved = Vcpus::new();
        for group in own.groups(of_servers).await? {
            let versions = group
                .templates
                .values()
                .flat_map(|template| [&template.default, &template.latest]);
            let sizes = versions.filter_map(|version| {
                let id = QuotaId::of(&own.region.name, Market::OnDemand, &version.instance_type)?;
                Some((self.catalogue.spec(&version.instance_type)?.vcpu, id))
            });
            if let Some((vcpus, id)) = sizes.max() {
                *reserved.entry(id).or_default() += vcpus;
            }
        }
        Ok(reserved)
    }
}

impl RegionClient {
    /// Counts the vCPUs of the account's running and starting machines in this region, without the workers of `cluster`.
    async fn used(&self, cluster: Option<&str>) -> Result<Used, RequestFailure> {
        let states = filter("instance-state-name", &["pending", "running"]);
        let asked = self.client.describe_instances().filters(states);
        let mut pages = asked.max_results(PAGE).into_paginator().send();
        let mut used = Used::default();
        while let Some(page) = pages.next().await {
            let page = page.map_err(|error| RequestFailure::of(&error))?;
            let sets = page.reservations().iter();
            for one in sets.flat_map(|set| set.instances()) {
                let market = match one.instance_lifecycle() {
                    Some(InstanceLifecycleType::Spot) => Market::Spot,
                    _ => Market::OnDemand,
                };
                let is_ours = |key| cluster.is_some() && tag(one.tags(), key) == cluster;
                let kind = one.instance_type().filter(|_| !is_ours(CLUSTER_TAG));
                let Some(id) = kind.and_then(|kind| QuotaId::of(&self.region.name, market, kind.as_str()))
                else {
                    continue;
                };
                let cpu = one.cpu_options();
                let of = |count: Option<i32>| u32::try_from(count.unwrap_or(1)).unwrap_or(1);
                let vcpus = cpu.map_or(1, |cpu| of(cpu.core_count()) * of(cpu.threads_per_core()));
                let sums = if is_ours(SERVERS_TAG) {
                    &mut used.servers
                } else {
                    &mut used.others
                };
                *sums.entry(id).or_default() += vcpus;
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
            Ok(used) => used.others,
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
    let told = match paced(|| asked.clone().send()).await {
        Ok(answer) => answer.quota,
        Err(error) if error.code() == Some("NoSuchResourceException") => {
            let asked = client.get_aws_default_service_quota();
            let asked = asked.service_code("ec2").quota_code(code);
            let answer = paced(|| asked.clone().send()).await;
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

/// Sends a request, and repeats it after a pause while Service Quotas throttles it.
async fn paced<T, E: ProvideErrorMetadata, Sent>(send: impl Fn() -> Sent) -> Result<T, E>
where
    Sent: Future<Output = Result<T, E>>,
{
    for _ in 0..REPEATS {
        match send().await {
            Err(error)
                if matches!(
                    error.code(),
                    Some("TooManyRequestsException" | "ThrottlingException")
                ) => {}
            answer => return answer,
        }
        sleep(THROTTLED_PAUSE).await;
    }
    send().await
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
