//! Computes each product's usual price from head office's facts. Start with [`keep_prices`].

use std::sync::Arc;
use std::time::Duration;

use rebound_insight::{Period, Query, Scan, View};
use rebound_service::ApiError;
use rebound_shelf::price::Price;

use crate::experience::{PRICES, UsualPrices};
use crate::facts::refusal;
use crate::insight::turn;
use crate::notes::change;
use crate::service::ShelfService;

/// The leader computes usual prices this long after it has begun to lead, and then in this interval.
const PRICES_AFTER: Duration = Duration::from_secs(900);
const PRICES_EVERY: Duration = Duration::from_secs(86_400);
/// They are the medians of this time, for at most this many products, each from at least this many stores.
const PRICES_OF: Duration = Duration::from_secs(14 * 86_400);
const PRODUCTS_MAX: u32 = 10_000;
const STORES_LEAST: u64 = 3;

/// Keeps the usual prices up to date. This server must lead.
pub async fn keep_prices(service: &ShelfService) {
    tokio::time::sleep(PRICES_AFTER).await;
    loop {
        for environment in service
            .facts
            .environments()
            .await
            .ok()
            .flatten()
            .unwrap_or_default()
            .1
        {
            if let Err(why) = renew_prices(service, &environment).await {
                tracing::warn!(
                    environment,
                    why = why.message,
                    "usual prices were not renewed; it is tried again in a day"
                );
            }
        }
        tokio::time::sleep(PRICES_EVERY).await;
    }
}

async fn renew_prices(service: &ShelfService, environment: &str) -> Result<(), ApiError> {
    let (facts, today) = (&service.facts, service.facts.today().await?);
    let query = Query {
        period: Some(Period::All),
        from: Some(today.saturating_sub(PRICES_OF)),
        to: Some(today),
        by: Some("product".to_owned()),
        limit: Some(PRODUCTS_MAX),
        ..Query::default()
    };
    let (scan, mut days) = (
        Scan::new(View::Prices, query, today).map_err(refusal)?,
        facts.days(environment).await?,
    );
    days.retain(|date, day| scan.days().contains(date) && day.invented.is_empty());
    let turn = Arc::new(turn(facts, environment).await?);
    let scan = facts.scan(environment, scan, &days, today, &turn).await?;
    let mut prices = UsualPrices::new();
    for row in facts.compute(move || Ok(scan.finish(false))).await?.rows {
        if let Some(median) = row
            .figures
            .get("median")
            .filter(|median| median.of >= STORES_LEAST)
        {
            prices
                .entry(row.key["product"].clone())
                .or_default()
                .extend(Price::from_number(median.value));
        }
    }
    Ok(change(&service.documents, environment, PRICES, |usual| *usual = prices).await?)
}
