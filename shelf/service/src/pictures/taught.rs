//! Which products recognition had been taught before a visit. A report weighs its doubts by that.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, PoisonError};

use rebound_core::query::VisitView;
use rebound_service::backend::NodeError;

use super::Pictures;

/// For how many environments the taught products are kept in memory.
const ENVIRONMENTS_MAX: usize = 64;

/// The SKU of each learnt picture that recognition uses, and when it was taught, in µs since 1970.
type Lessons = Arc<[(String, u64)]>;

/// The lessons of each environment, with their [`Pictures::version`].
pub type Taught = Arc<Mutex<BTreeMap<String, (u64, Lessons)>>>;

impl Pictures {
    /// The products that had a learnt picture when the visit's first photo came. A later one says nothing about it.
    pub async fn taught_before(
        &self,
        environment: &str,
        view: &VisitView,
    ) -> Result<BTreeSet<String>, NodeError> {
        let lessons = self.lessons(environment).await?;
        let begun = view.jobs.first().map_or(0, |job| job.job.opened.0);
        let earlier = lessons.iter().filter(|(_, at)| *at < begun);
        Ok(earlier.map(|(sku, _)| sku.clone()).collect())
    }

    async fn lessons(&self, environment: &str) -> Result<Lessons, NodeError> {
        let cache = || self.taught.lock().unwrap_or_else(PoisonError::into_inner);
        let version = self.version(environment).await?;
        if let Some((_, lessons)) = cache().get(environment).filter(|(known, _)| *known == version) {
            return Ok(lessons.clone());
        }
        let all = self.learnt(environment).await?.into_iter();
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
