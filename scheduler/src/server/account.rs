//! Shows the cloud driver, S3, the price lists and the configuration to the service as its [`Account`].

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures_util::{StreamExt as _, stream};
use rebound_aws::Access;
use rebound_aws::s3::{self, Buckets};
use rebound_core::policy::{HOUR, Hours};
use rebound_core::types::{MicroUsd, Time};
use rebound_ec2::inventory::{Detail, Gap, Images, Kind, Listing, RESOURCES_MAX, Resource};
use rebound_pricer::on_demand::Listed;
use rebound_service::backend::{Account, Survey, wall_us};
use tokio::time::{Instant, timeout_at};

use crate::config::{Config, Driver};
use crate::drivers::cloud::Cloud;
use crate::tasks::market::price_list;

/// Time limit for the buckets and all their tags.
const BUCKETS_TIMEOUT: Duration = Duration::from_secs(30);
/// How many buckets are asked for their tags at once.
const TAGS_AT_ONCE: usize = 16;

pub(super) struct ThisAccount {
    config: Arc<Config>,
    cloud: Arc<dyn Cloud>,
    buckets: Buckets,
    tag: String,
}

impl ThisAccount {
    pub fn new(config: Arc<Config>, cloud: Arc<dyn Cloud>, cluster: &str) -> ThisAccount {
        ThisAccount {
            buckets: Buckets::new(config.cloud.home(), Access::or_local(config.cloud.socket())),
            tag: config.cloud.cluster_tag(cluster),
            config,
            cloud,
        }
    }

    async fn buckets(&self) -> Result<Vec<Resource>, String> {
        let deadline = Instant::now() + BUCKETS_TIMEOUT;
        let all = timeout_at(deadline, self.buckets.all(RESOURCES_MAX)).await;
        let all = all.map_err(|_| format!("no complete answer within {BUCKETS_TIMEOUT:?}"))?;
        let all = all.map_err(|error| error.to_string())?;
        let bucket = |(id, region): (String, Option<String>)| async move {
            let tags = timeout_at(deadline, self.buckets.tags(&id)).await;
            Resource {
                tags: tags.ok().and_then(Result::ok),
                id,
                region,
                state: String::new(),
                detail: Detail::Bucket,
            }
        };
        Ok(stream::iter(all)
            .map(bucket)
            .buffered(TAGS_AT_ONCE)
            .collect()
            .await)
    }

    async fn prices(&self, listing: &Listing) -> BTreeMap<(String, String), MicroUsd> {
        let config = self.config.clone();
        let loaded = tokio::task::spawn_blocking(move || price_list::current(&config)).await;
        let mut prices = BTreeMap::new();
        let Ok(Ok(lists)) = loaded else {
            tracing::warn!(
                "the files in market.files cannot be read any more, so the inventory lacks prices"
            );
            return prices;
        };
        for one in &listing.resources {
            let (Some(region), Detail::Machine(machine)) = (&one.region, &one.detail) else {
                continue;
            };
            for size in machine.sizes.iter().chain([&machine.instance_type]) {
                if let Some(Listed::Price(price)) = lists.get(region, size) {
                    prices.insert((region.clone(), size.clone()), *price);
                }
            }
        }
        prices
    }
}

/// How many of the next week's hours are asleep.
fn asleep_hours(hours: &Hours) -> u32 {
    let now = wall_us();
    let is_asleep = |hour: u64| hours.sleep_at(Time(now + hour * HOUR)).is_some();
    (0..7 * 24).map(|hour| u32::from(is_asleep(hour))).sum()
}

#[tonic::async_trait]
impl Account for ThisAccount {
    fn worker_disks(&self) -> Vec<u32> {
        let regions = self.config.cloud.region.iter();
        regions.map(|region| region.disk_gib.unwrap_or(0)).collect()
    }

    async fn survey(&self, newer: Images) -> Survey {
        let (config, tag) = (&*self.config, self.tag.clone());
        if config.cloud.driver != Driver::Ec2 {
            return Survey {
                tag,
                ..Survey::default()
            };
        }
        let mut images = Images::new();
        for region in &config.cloud.region {
            let before = region.before.iter().flat_map(|before| before.images.values());
            let newer = newer.get(&region.name).into_iter().flatten();
            let mut all: Vec<String> = region
                .images
                .values()
                .chain(region.gpu.iter().flat_map(|gpu| gpu.images.values()))
                .chain(before)
                .chain(newer)
                .cloned()
                .collect();
            all.sort();
            all.dedup();
            images.insert(region.name.clone(), all);
        }
        let (listing, buckets) = tokio::join!(self.cloud.inventory(images.clone()), self.buckets());
        let gap = |kind, why| Gap {
            region: None,
            kind,
            why,
        };
        let mut listing = listing.unwrap_or_else(|why| Listing {
            gaps: vec![gap(None, why)],
            ..Listing::default()
        });
        match buckets {
            Ok(buckets) => listing.resources.extend(buckets),
            Err(why) => listing.gaps.push(gap(Some(Kind::Bucket), why)),
        }
        let places = [&config.files.bucket, &config.reports.copy_to]
            .into_iter()
            .flatten();
        let backups = config
            .backups
            .place
            .iter()
            .filter(|place| place.endpoint.is_none());
        let places = places.chain(backups.map(|place| &place.url));
        let places = places.chain(config.boot.iter().map(|boot| &boot.bucket));
        let named = places.filter_map(|place| Some(s3::parse(place)?.0.to_owned()));
        let buckets = named.collect();
        Survey {
            prices: self.prices(&listing).await,
            asleep_hours: config
                .sleep
                .as_ref()
                .map_or(0, |sleep| asleep_hours(&sleep.hours())),
            buckets,
            listing,
            tag,
            images,
        }
    }
}
