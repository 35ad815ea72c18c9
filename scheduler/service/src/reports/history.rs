//! What a report knows from before its visit: which products were taught, and what the store had last time. Both only
//! weigh doubts, so a report is made without them if they cannot be read.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, PoisonError};

use rebound_core::query::{GetVisitBefore, VisitView};
use rebound_core::reply::RequestError;

use super::Reports;

/// For how many environments the taught products are kept in memory.
const ENVIRONMENTS_MAX: usize = 64;

/// The SKU of each learnt picture that recognition uses, and when it was taught, in µs since 1970.
type Lessons = Arc<[(String, u64)]>;

/// The lessons of each environment, with their [`Reports::pictures_version`]. Clones share them.
#[derive(Clone, Default)]
pub struct Taught(Arc<Mutex<BTreeMap<String, (u64, Lessons)>>>);

impl Taught {
    /// The products that had a learnt picture when the visit's first photo came. A later one says nothing about it.
    pub async fn before(&self, reports: &Reports, environment: &str, view: &VisitView) -> BTreeSet<String> {
        let lessons = self.lessons(reports, environment).await.unwrap_or_else(|why| {
            tracing::warn!(environment, %why, "a report is made without the list of learnt pictures");
            Lessons::default()
        });
        let begun = view.jobs.first().map_or(0, |job| job.job.opened.0);
        let earlier = lessons.iter().filter(|(_, at)| *at < begun);
        earlier.map(|(sku, _)| sku.clone()).collect()
    }

    async fn lessons(&self, reports: &Reports, environment: &str) -> Result<Lessons, RequestError> {
        let cache = || self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let version = reports.pictures_version(environment).await?;
        if let Some((_, lessons)) = cache().get(environment).filter(|(known, _)| *known == version) {
            return Ok(lessons.clone());
        }
        let all = reports.learnt(environment).await?.into_iter();
        let used =
            all.filter(|(one, problem)| problem.is_none() && one.is_stored() && !one.pack.sku.is_empty());
        let lessons: Lessons = used.map(|(one, _)| (one.pack.sku, one.at_us)).collect();
        let mut cache = cache();
        if cache.len() >= ENVIRONMENTS_MAX {
            cache.pop_first();
        }
        cache.insert(environment.to_owned(), (version, lessons.clone()));
        Ok(lessons)
    }
}

/// What the store had and lacked at the visit before this one.
pub async fn last_range(reports: &Reports, environment: &str, view: &VisitView) -> BTreeMap<String, bool> {
    let read = async {
        let id = view.row.id.clone();
        let Some(last) = reports.read(environment, GetVisitBefore { id }).await? else {
            return Ok(BTreeMap::new());
        };
        let stored = reports.revision(environment, &last, 0).await?;
        reports
            .on_thread(move || stored.parse().map(|report| report.range()))
            .await?
    };
    read.await.unwrap_or_else(|why: RequestError| {
        tracing::warn!(environment, visit = view.row.id, %why, "a report is made without the store's last visit");
        BTreeMap::new()
    })
}
