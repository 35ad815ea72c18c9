//! Packs that recognition does not know yet. Somebody names them, and recognition learns from that as it does from a
//! rep's answer. Start with [`Reports::unknown_packs`].

use std::cmp::Reverse;
use std::collections::BTreeSet;

use rebound_core::query::ListReports;
use rebound_core::reply::{CommandError, RequestError};
use rebound_core::state::visits::VisitRef;
use rebound_core::types::{Caller, Time};
use rebound_proto::v1;
use rebound_shelf::geometry::Area;
use rebound_shelf::report::{PhotoShelf, Report};
use rebound_shelf::shelf::Facing;
use rebound_shelf::visit::Confirmed;

use super::learnt::{Crop, Learnt, NAMED};
use super::variety::Appearance;
use super::{Reports, missing};

/// How many revisions of reports one call looks at.
const REPORTS_MAX: u32 = 10;
/// Maximum number of packs that are listed of one report.
const OF_REPORT_MAX: usize = 50;

/// Identifies a pack: its photo's job and task, and its box.
pub type PackKey = (u64, u64, Area);

pub fn key(pack: &Confirmed) -> PackKey {
    (pack.job, pack.task, pack.area)
}

impl Reports {
    /// The unknown packs of the last reports before a time, without those that were learnt.
    pub async fn unknown_packs(
        &self,
        environment: &str,
        before: Time,
    ) -> Result<v1::UnknownPacksReply, RequestError> {
        let query = ListReports::Before {
            at: before,
            limit: REPORTS_MAX,
        };
        let (page, learnt) = tokio::try_join!(self.read(environment, query), self.all_learnt(environment))?;
        let named: BTreeSet<PackKey> = learnt.iter().map(|one| key(&one.pack)).collect();
        let mut packs = Vec::new();
        for written in &page.reports {
            if written.is_newest {
                let report = self.revision(environment, &written.visit, 0).await?.parse()?;
                packs.extend(unknown_in(&report, &named));
            }
        }
        let next = page.reports.last().filter(|_| page.more);
        Ok(v1::UnknownPacksReply {
            packs,
            next_us: next.map_or(0, |last| last.at.0),
        })
    }

    /// What it would teach that a facing in a visit's stored report is the product `sku`; `None`: that it is not in the
    /// catalogue.
    pub async fn lesson(
        &self,
        by: &Caller,
        place: v1::PackPlace,
        sku: Option<&str>,
    ) -> Result<Learnt, RequestError> {
        let invalid = |field, why: &str| CommandError::Invalid {
            field,
            why: why.to_owned(),
        };
        let sides =
            <[i32; 4]>::try_from(place.sides).map_err(|_| invalid("place.sides", "must be four numbers"))?;
        let (environment, job, task, area) = (&by.environment, place.job, place.task, Area::from(sides));
        let view = self.view(environment, VisitRef::Id(place.visit)).await?;
        let (visit, index) = (&view.row.id, self.index(environment, view.catalogue()).await?);
        if sku.is_some_and(|sku| index.catalogue().product(sku).is_none()) {
            return Err(invalid("sku", "is not a product of the catalogue").into());
        }
        let report = self.revision(environment, visit, 0).await?.parse()?;
        let photo = report.shelves.into_iter().find(|photo| {
            let mut facings = photo.shelf.iter().flat_map(|shelf| &shelf.facings);
            (photo.job, photo.task) == (job, task) && facings.any(|facing| facing.area == area)
        });
        let photo = photo.ok_or_else(|| missing(format!("such pack in the report of visit {visit}")))?;
        let pack = Confirmed {
            sku: sku.unwrap_or_default().to_owned(),
            job,
            task,
            uri: photo.uri,
            area,
        };
        let crop = Crop::Uncut(self.whole_uri(environment, &pack).await?);
        let appearance = Appearance::of(&self.seen(environment, job, task).await?, area);
        Ok(Learnt::new(by, view.now.0, visit, NAMED, pack, crop, appearance))
    }

    /// Learns these packs, and no longer what they were called before. Safe to repeat.
    pub async fn name_packs(&self, by: &Caller, new: &[Learnt]) -> Result<(), RequestError> {
        let _turn = self.answering.lock().await;
        let mut earlier = self.all_learnt(&by.environment).await?;
        earlier.retain(|one| {
            new.iter()
                .any(|new| key(&one.pack) == key(&new.pack) && one.id != new.id)
        });
        let earlier: Vec<String> = earlier.into_iter().map(|one| one.id).collect();
        self.add_learnt(by, new).await?;
        self.remove_learnt(by, &earlier).await
    }
}

/// The largest facings of a report that have no product and are not `named`. A pack on two photos counts once.
fn unknown_in(report: &Report, named: &BTreeSet<PackKey>) -> Vec<v1::UnknownPack> {
    let mut all = Vec::new();
    for photo in &report.shelves {
        let Some(shelf) = &photo.shelf else { continue };
        let unknown = shelf.facings.iter().filter(|facing| {
            facing.sku.is_none()
                && facing.duplicate_of.is_none()
                && !named.contains(&(photo.job, photo.task, facing.area))
        });
        all.extend(unknown.map(|facing| (photo, facing)));
    }
    all.sort_by_key(|(.., facing)| {
        let [left, top, right, bottom] = <[i32; 4]>::from(facing.area).map(i64::from);
        Reverse((right - left).saturating_mul(bottom - top))
    });
    let largest = all.into_iter().take(OF_REPORT_MAX);
    largest
        .map(|(photo, facing)| listed(report, photo, facing))
        .collect()
}

/// A facing as lists show it.
pub fn listed(report: &Report, photo: &PhotoShelf, facing: &Facing) -> v1::UnknownPack {
    let (width, height) = photo
        .shelf
        .as_ref()
        .map_or((0, 0), |shelf| (shelf.width, shelf.height));
    v1::UnknownPack {
        place: Some(v1::PackPlace {
            visit: report.visit.clone(),
            job: photo.job,
            task: photo.task,
            sides: <[i32; 4]>::from(facing.area).into(),
        }),
        store: report.store.store.clone(),
        date: report.day.to_string(),
        photo: photo.uri.clone(),
        width,
        height,
        brand: facing.brand.clone().unwrap_or_default(),
    }
}
