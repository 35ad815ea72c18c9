//! Which products recognition had been taught before a visit. A report weighs its doubts by that.

use std::collections::BTreeSet;
use std::sync::Arc;

use rebound_core::query::VisitView;
use rebound_memory::Cache;
use rebound_service::backend::NodeError;

use super::Pictures;

/// For how many environments the taught products are kept in memory.
pub const ENVIRONMENTS_MAX: usize = 64;

/// The SKU of each learnt picture that recognition uses, and when it was taught, in µs since 1970.
type Lessons = Vec<(String, u64)>;

/// The lessons of each environment, with their [`Pictures::version`].
pub type Taught = Cache<Lessons>;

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

    async fn lessons(&self, environment: &str) -> Result<Arc<Lessons>, NodeError> {
        let version = self.version(environment).await?;
        if let Some(lessons) = self.taught.get(environment, version) {
            return Ok(lessons);
        }
        let all = self.learnt(environment).await?.into_iter();
        let used =
            all.filter(|(one, problem)| problem.is_none() && one.is_stored() && !one.pack.sku.is_empty());
        let lessons: Lessons = used.map(|(one, _)| (one.pack.sku, one.at_us)).collect();
        let bytes: usize = lessons.iter().map(|one| size_of_val(one) + one.0.len()).sum();
        Ok(self.taught.replace(environment, version, lessons, bytes))
    }
}
