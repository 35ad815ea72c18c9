//! All that a cluster and its cloud account hold. Start with [`Inventory`]. Copies of past days are stored in this form.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

mod ansible;
mod diff;

pub use diff::{Change, Diff, FieldChange};

/// Hours in a month, as AWS counts.
pub const MONTH_HOURS: f64 = 730.0;

/// All that a cluster and its cloud account held at one moment.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, ToSchema)]
#[serde(default)]
pub struct Inventory {
    /// When it was taken, by the cluster's clock.
    pub at: String,
    /// The cluster's id, as in the tags of its resources.
    pub cluster: String,
    /// The AWS account; none if it has no machine, or the cluster has no account.
    pub account: Option<String>,
    /// The regions that were asked.
    pub regions: Vec<String>,
    /// What could not be listed. It is missing from `items`, and may exist.
    pub gaps: Vec<Gap>,
    /// The cluster's version and settings, and the log index of its buying policy.
    pub settings: BTreeMap<String, String>,
    /// How many hours of a week the whole cluster sleeps.
    pub asleep_hours: u32,
    /// Sorted by kind, region and id.
    pub items: Vec<Item>,
    /// The days (UTC) of which a copy is kept now, the oldest first.
    pub days: Vec<String>,
}

/// What an item is. A `machine` is one that is neither a server nor a worker of this cluster.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
#[schema(as = InventoryKind)]
pub enum Kind {
    Server,
    Worker,
    #[default]
    Machine,
    Volume,
    Image,
    Snapshot,
    Address,
    Bucket,
}

impl Kind {
    /// The kind's name in JSON.
    pub fn name(self) -> &'static str {
        match self {
            Kind::Server => "server",
            Kind::Worker => "worker",
            Kind::Machine => "machine",
            Kind::Volume => "volume",
            Kind::Image => "image",
            Kind::Snapshot => "snapshot",
            Kind::Address => "address",
            Kind::Bucket => "bucket",
        }
    }
}

/// One thing that runs or is stored.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, ToSchema)]
#[serde(default)]
#[schema(as = InventoryItem)]
pub struct Item {
    pub kind: Kind,
    pub region: Option<String>,
    /// AWS's id; `server-N` for a member of the cluster, and its name for a worker.
    pub id: String,
    pub name: Option<String>,
    pub state: Option<String>,
    /// Such as `cluster shelves-1a2b3c4d`, or the value of the tag `Owner`. None: nobody if `stray`, else unknown.
    pub owner: Option<String>,
    /// True if it belongs to nobody.
    pub stray: bool,
    /// The build of Rebound that it runs.
    pub build: Option<String>,
    /// Each as `name` or `name@digest`.
    pub recognisers: Vec<String>,
    /// Such as `type`, `image`, `address` and `gib`.
    pub settings: BTreeMap<String, String>,
    /// What it costs in 730 hours if it stays as it is; none: not known.
    pub usd_per_month: Option<f64>,
    /// True if the cost is by the prices of us-east-1, wherever the item is.
    pub estimated: bool,
    /// Of a server on demand: the cheapest size that it has in a week, if all its sizes have a price.
    pub smallest: Option<Size>,
    /// How it differs from the configuration, in sentences.
    pub drift: Vec<String>,
}

/// An instance type with its on-demand price.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, ToSchema)]
#[schema(as = InventorySize)]
pub struct Size {
    pub instance_type: String,
    pub usd_per_hour: f64,
}

/// Something that could not be listed.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, ToSchema)]
#[serde(default)]
#[schema(as = InventoryGap)]
pub struct Gap {
    /// None: the question was about the whole account.
    pub region: Option<String>,
    /// None: all that the region has; without a region, the list of regions.
    pub kind: Option<Kind>,
    /// True unless it is about a region that the cluster does not use.
    pub own: bool,
    /// What is missing and why, in a sentence.
    pub words: String,
}

impl Inventory {
    /// True if all items of this kind in this region were listed, so that one that is absent does not exist.
    pub fn is_complete(&self, kind: Kind, region: Option<&str>) -> bool {
        let kind = Some(kind.max(Kind::Machine));
        if kind == Some(Kind::Bucket) {
            return self.gaps.iter().all(|gap| gap.kind != kind);
        }
        let Some(region) = region else { return true };
        let is_asked = self.regions.iter().any(|asked| asked == region);
        let hides = |gap: &Gap| match &gap.region {
            Some(silent) => silent == region && (gap.kind.is_none() || gap.kind == kind),
            None => gap.kind.is_none() && !is_asked,
        };
        !self.gaps.iter().any(hides)
    }
}
