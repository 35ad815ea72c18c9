//! What reports know from other visits: each product's usual price, and how often names were right in the review.
//!
//! Both are small documents, so that a report reads no facts.

use std::collections::BTreeMap;
use std::sync::Arc;

use rebound_core::query::VisitView;
use rebound_insight::review::Draw;
use rebound_memory::Cache;
use rebound_service::backend::NodeError;
use rebound_service::documents::DocumentStore;
use rebound_shelf::price::Price;

use crate::notes::{change, read};

pub const PRICES: &str = "experience/prices";
const REVIEWED: &str = "experience/reviewed";
/// Only this many of the latest answers count, because teaching changes how often names are right.
const REVIEWED_MAX: usize = 500;

/// By SKU, one for each currency.
pub type UsualPrices = BTreeMap<String, Vec<Price>>;
/// For each answer: its draw, its time in µs since 1970, the name's confidence, and whether the name was right.
type Reviewed = Vec<(String, u64, (u8, bool))>;

/// The usual prices, and the reviewed names that were there when the visit's first photo came.
pub async fn before(
    documents: &DocumentStore,
    cache: &Cache<UsualPrices>,
    environment: &str,
    view: &VisitView,
) -> Result<(Arc<UsualPrices>, Vec<(u8, bool)>), NodeError> {
    let begun = view.begun_us();
    let (revision, reviewed) = tokio::try_join!(
        documents.newest(environment, PRICES),
        read::<Reviewed>(documents, environment, REVIEWED)
    )?;
    let prices = match cache.get(environment, revision) {
        Some(prices) => prices,
        None => {
            let prices: UsualPrices = read(documents, environment, PRICES).await?;
            let bytes = prices
                .keys()
                .map(|sku| sku.len() + 2 * size_of::<(String, Vec<Price>)>())
                .sum();
            cache.replace(environment, revision, prices, bytes)
        }
    };
    Ok((
        prices,
        reviewed
            .into_iter()
            .filter(|(_, at_us, _)| *at_us < begun)
            .map(|(.., name)| name)
            .collect(),
    ))
}

/// Notes a reviewer's answer, or that she has taken it back.
pub async fn note_review(
    documents: &DocumentStore,
    environment: &str,
    draw: &Draw,
    now_us: u64,
) -> Result<(), NodeError> {
    let id = draw.id.to_string();
    change(documents, environment, REVIEWED, |all: &mut Reviewed| {
        all.retain(|(other, ..)| *other != id);
        all.extend(draw.checked_name().map(|name| (id, now_us, name)));
        all.drain(..all.len().saturating_sub(REVIEWED_MAX));
    })
    .await
}
