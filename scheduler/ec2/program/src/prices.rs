//! Reads spot prices from EC2: those that were in force at a given time, and all changes since.

use std::sync::PoisonError;

use aws_sdk_ec2::Client;
use aws_sdk_ec2::primitives::DateTime;
use aws_sdk_ec2::types::SpotPrice;
use rebound_aws::Access;
use rebound_core::types::{Market, Pool, Time};
use rebound_pricer::health::ReportedPrice;
use rebound_pricer::money::parse_micros;
use rebound_pricer::pool::{ZoneNames, is_zone_id, spot};
use tokio::sync::OnceCell;

use crate::errors::ErrorClass;
use crate::machines::micros;
use crate::{Ec2, RegionClient, RequestFailure};

/// The product whose spot prices are used; machines with other operating systems have different prices.
const PRODUCT: &str = "Linux/UNIX";
/// Maximum number of prices in one page of EC2's answer.
const PAGE: i32 = 1_000;
/// The name that some accounts see for [`PRODUCT`].
const PRODUCT_OF_VPC: &str = "Linux/UNIX (Amazon VPC)";
/// Maximum number of spot prices that one call reads from a region. If there are more, the call fails.
const PRICES_MAX: usize = 1_000_000;

/// The spot prices of one region.
pub struct History {
    client: Client,
    /// Maps this account's zone names to zone ids.
    zones: OnceCell<ZoneNames>,
}

impl Ec2 {
    /// Spot prices that changed after `since`, and the prices in force at `since`, oldest first. If a region does not
    /// answer, the next call asks it for the same period again.
    ///
    /// # Errors
    ///
    /// Fails only if no region answers. The error message names each region and why its request failed.
    pub async fn prices(&self, since: Time) -> Result<Vec<ReportedPrice>, String> {
        let (mut all, mut silent) = (Vec::new(), Vec::new());
        for (name, own) in &self.regions {
            match own.prices(since).await {
                // Drop prices of pools that the configuration does not allow: they cannot be bought.
                Ok(told) => all.extend(told.into_iter().filter(|told| self.supports(own, &told.pool))),
                Err(failed) => {
                    tracing::warn!(
                        region = name,
                        why = failed.why,
                        "a region returned no spot prices"
                    );
                    silent.push(format!("{name}: {}", failed.why));
                }
            }
        }
        if silent.len() == self.regions.len() {
            return Err(silent.join("; "));
        }
        all.sort_by_key(|told| told.at);
        Ok(all)
    }
}

impl RegionClient {
    /// Spot prices of this region since `since`, and for the periods in which earlier requests failed.
    async fn prices(&self, since: Time) -> Result<Vec<ReportedPrice>, RequestFailure> {
        let owed = || self.owed.lock().unwrap_or_else(PoisonError::into_inner);
        let since = owed().map_or(since, |owed| owed.min(since));
        *owed() = Some(since);
        let told = self.history.fetch_pages(since, None).await?;
        *owed() = None;
        Ok(told)
    }
}

impl History {
    /// Creates a client for the spot prices of a region.
    pub async fn new(region: &str, access: &Access) -> History {
        History::of(Client::new(&access.load_with_retries(region).await))
    }

    pub(super) fn of(client: Client) -> History {
        let zones = OnceCell::new();
        History { client, zones }
    }

    /// Prices that changed between two times, and the prices in force at the first of these times, oldest first.
    ///
    /// # Errors
    ///
    /// Returns a readable error message if the request to EC2 fails.
    pub async fn between(&self, since: Time, until: Time) -> Result<Vec<ReportedPrice>, String> {
        let told = self.fetch_pages(since, Some(until)).await;
        let mut told = told.map_err(|failed| failed.why)?;
        told.sort_by_key(|told| told.at);
        Ok(told)
    }

    /// Checks that this account may read spot prices at all.
    pub(super) async fn any(&self) -> Result<(), RequestFailure> {
        let request = self.client.describe_spot_price_history();
        let request = request.product_descriptions(PRODUCT).max_results(1);
        request.send().await.map_err(|error| RequestFailure::of(&error))?;
        Ok(())
    }

    /// Reads all pages of spot prices. EC2 includes the prices in force at `since`, so no change is lost between two
    /// calls.
    async fn fetch_pages(
        &self,
        since: Time,
        until: Option<Time>,
    ) -> Result<Vec<ReportedPrice>, RequestFailure> {
        let names = self.zones.get_or_try_init(|| self.zone_names()).await?;
        let date = |time: Time| DateTime::from_millis(i64::try_from(time.0 / 1_000).unwrap_or(i64::MAX));
        let region = self
            .client
            .config()
            .region()
            .map(ToString::to_string)
            .unwrap_or_default();
        let (mut all, mut next) = (Vec::new(), None);
        while all.len() < PRICES_MAX {
            let request = self.client.describe_spot_price_history();
            let request = request.start_time(date(since)).set_end_time(until.map(date));
            let request = request.product_descriptions(PRODUCT).max_results(PAGE);
            let page = request.set_next_token(next).send().await;
            let page = page.map_err(|error| RequestFailure::of(&error))?;
            all.extend(
                page.spot_price_history()
                    .iter()
                    .filter_map(|row| parse_price(row, &region, names)),
            );
            next = page
                .next_token()
                .filter(|next| !next.is_empty())
                .map(str::to_owned);
            if next.is_none() {
                return Ok(all);
            }
        }
        Err(RequestFailure {
            meaning: ErrorClass::Refused,
            why: format!("more than {PRICES_MAX} prices"),
        })
    }

    /// The names of the region's zones in this account, with their zone ids.
    pub(super) async fn zone_names(&self) -> Result<ZoneNames, RequestFailure> {
        let answer = self.client.describe_availability_zones().send().await;
        let answer = answer.map_err(|error| RequestFailure::of(&error))?;
        let mut names = ZoneNames::new();
        for zone in answer.availability_zones() {
            if let (Some(name), Some(id)) = (zone.zone_name(), zone.zone_id()) {
                names.insert(name.to_owned(), id.to_owned());
            }
        }
        if names.is_empty() {
            Err(RequestFailure {
                meaning: ErrorClass::Unknown,
                why: "the region has no zones".to_owned(),
            })
        } else {
            Ok(names)
        }
    }
}

/// Parses one spot price. `None` for another product, and for a row that cannot be read. A zone that was opened after
/// this program started has its name in place of its id.
fn parse_price(row: &SpotPrice, region: &str, names: &ZoneNames) -> Option<ReportedPrice> {
    let zone = row.availability_zone_id().or(row.availability_zone())?;
    let instance_type = row.instance_type()?.as_str();
    // The region that was asked may be newer than the pricer's table of regions.
    let in_new_region = || {
        let zone_id = names.get(zone).map_or(zone, String::as_str);
        is_zone_id(zone_id).then(|| Pool {
            region: region.to_owned(),
            zone_id: zone_id.to_owned(),
            instance_type: instance_type.to_owned(),
            market: Market::Spot,
        })
    };
    let pool = spot(instance_type, zone, names).ok().or_else(in_new_region)?;
    let is_other = row
        .product_description()
        .is_some_and(|product| ![PRODUCT, PRODUCT_OF_VPC].contains(&product.as_str()));
    (!is_other).then_some(ReportedPrice {
        pool,
        at: micros(row.timestamp()?)?,
        micros: parse_micros(row.spot_price()?).ok()?,
        line: 0,
    })
}
