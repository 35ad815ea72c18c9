//! The whole bill of a running cluster, from what it has counted.

use rebound_core::policy::HOUR;
use rebound_core::query::Period;
use rebound_core::types::MicroUsd;
pub use rebound_pricer::bill::{Item, LEFT_OUT, Setup, sum};
use rebound_pricer::bill::{Usage, items};
use rebound_proto::v1::BillItem;

use crate::text::{clean, time};

/// The bill of a period that ends at `now_us`.
pub fn of(setup: &Setup, period: &Period, now_us: u64) -> Vec<Item> {
    let hours = |us: u64| us as f64 / HOUR as f64;
    let usage = Usage {
        hours: hours(period.lasts),
        awake_hours: hours(period.lasts.saturating_sub(period.slept)),
        workers_usd: period.cost as f64 / MicroUsd::PER_DOLLAR as f64,
        photos: period.photos as f64,
        uploads: period.uploaded.photos as f64,
        upload_gb: period.uploaded.bytes as f64 / 1e9,
        upload_gb_days: period.uploaded.kb_hours as f64 / 1e6 / 24.0,
    };
    let mut all = items(setup, &usage, ("EC2's prices while each machine ran", ""));
    all[0].date = time(now_us).chars().take("2026-12-31".len()).collect();
    all
}

/// An item as a message.
pub fn to_proto(item: Item) -> BillItem {
    BillItem {
        name: item.name,
        quantity: item.quantity,
        unit: item.unit,
        unit_usd: item.unit_usd,
        source: item.source,
        date: item.date,
        capped: item.capped,
    }
}

/// The item of a message.
pub fn from_proto(item: &BillItem) -> Item {
    Item {
        name: clean(&item.name),
        usd: item.quantity * item.unit_usd,
        quantity: item.quantity,
        unit: clean(&item.unit),
        unit_usd: item.unit_usd,
        source: clean(&item.source),
        date: clean(&item.date),
        capped: item.capped,
    }
}

/// How far to trust an item of a running cluster, and whether anything limits it.
pub fn standing(item: &Item) -> &'static str {
    if item.capped {
        "counted; the caps cover it"
    } else {
        "estimate; no cap covers it"
    }
}
