//! Starts the parts with which a server buys machines: the cloud, the market watcher, and Amazon's certificates.

use std::sync::Arc;
use std::time::Duration;

use rebound_core::plan::Home;
use rebound_ec2::driver::{Setup, VERSION};
use rebound_ec2::identity::Certificates;
use rebound_ec2::region::Region;
use rebound_pricer::error::FileError;
use rebound_pricer::file;

use super::error::StartError;
use crate::config::{Config, Driver};
use crate::drivers::cloud::ec2::Ec2;
use crate::drivers::cloud::local::Local;
use crate::drivers::cloud::{Cloud, NoCloud};
use crate::node::Clock;
use crate::tasks::market::{self, MarketWatcher, price_list};

/// Connects to the cloud that the configuration names.
pub(super) fn cloud(config: &Config, cluster: &str) -> Result<Arc<dyn Cloud>, StartError> {
    Ok(match (config.cloud.driver, config.cloud.socket()) {
        (Driver::Local, Some(address)) => Arc::new(Local::new(address)),
        (Driver::Ec2, local) => {
            let setup = Setup {
                cluster: config.cloud.cluster_tag(cluster),
                regions: config.cloud.region.clone(),
                address: local,
                version: VERSION.to_owned(),
                log_filter: config.logging.filter.clone(),
                log_json: config.logging.json,
            };
            Arc::new(Ec2::start(setup).map_err(StartError::Cloud)?)
        }
        _ => Arc::new(NoCloud),
    })
}

/// Loads Amazon's certificates for instance identity documents, which prove which machine an agent runs on. Returns
/// `None` if `cloud.identity` is not configured.
pub(super) fn certificates(config: &Config) -> Result<Option<Certificates>, StartError> {
    let Some(path) = &config.cloud.identity else {
        return Ok(None);
    };
    let text = file::bytes(path).map_err(StartError::Identity)?;
    let known = Certificates::parse(&text).map_err(|why| {
        let fix = "copy Amazon's certificates for instance identity documents into it";
        StartError::Identity(FileError::whole(&file::name(path), why, fix))
    })?;
    for why in &known.odd {
        tracing::warn!(path = %path.display(), why, "ignored a part of the file of Amazon's certificates");
    }
    Ok(Some(known))
}

/// Creates the market watcher, if there is a cloud to buy in.
pub(super) fn watch_market(
    config: &Config,
    cloud: &Arc<dyn Cloud>,
    clock: Clock,
) -> Result<Option<MarketWatcher>, StartError> {
    if config.cloud.driver == Driver::None {
        return Ok(None);
    }
    let mut files = market::load(&config.market, &config.cloud.region)?;
    let fetches = config.market.fetch_prices && config.cloud.driver == Driver::Ec2;
    for finding in market::check(&config.cloud.region, None, &files.on_demand) {
        if !fetches && let Err(why) = finding.says {
            tracing::error!(region = finding.region, why, "there are no on-demand prices");
        }
    }
    let regions = config
        .cloud
        .region
        .iter()
        .filter(|_| config.cloud.driver == Driver::Ec2);
    files.zones.all = regions.flat_map(Region::zones).collect();
    files.home = Home {
        region: config.cloud.store_region().to_owned(),
        zone_id: config.cloud.zone_id.clone(),
        serves_uploads: config.files.bucket.is_none(),
    };
    let every = Duration::from_millis(config.cloud.prices_every_ms);
    let listed = files.on_demand.clone();
    let mut watcher = MarketWatcher::new(cloud.clone(), clock, files, every)?;
    if fetches {
        tokio::spawn(price_list::keep_fresh(
            config.clone(),
            listed,
            watcher.on_demand(),
        ));
    }
    Ok(Some(watcher))
}
