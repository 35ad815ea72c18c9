//! Which products recognition had been taught before a visit. A report weighs its doubts by that.

use std::sync::Arc;

use rebound_core::query::VisitView;
use rebound_memory::Cache;
use rebound_service::backend::NodeError;
use rebound_shelf::teaching::TaughtCrop;

use super::Pictures;

/// For how many environments the taught products are kept in memory.
pub const ENVIRONMENTS_MAX: usize = 64;

/// Each learnt picture that recognition uses, and when it was taught, in µs since 1970.
type Lessons = Vec<(TaughtCrop, u64)>;

/// The lessons of each environment, with their [`Pictures::version`].
pub type Taught = Cache<Lessons>;

impl Pictures {
    /// The crops that were taught when the visit's first photo came. A later one says nothing about it.
    pub async fn taught_before(
        &self,
        environment: &str,
        view: &VisitView,
    ) -> Result<Vec<TaughtCrop>, NodeError> {
        let lessons = self.lessons(environment).await?;
        let begun = view.begun_us();
        let earlier = lessons.iter().filter(|(_, at)| *at < begun);
        Ok(earlier.map(|(crop, _)| crop.clone()).collect())
    }

    async fn lessons(&self, environment: &str) -> Result<Arc<Lessons>, NodeError> {
        let version = self.version(environment).await?;
        if let Some(lessons) = self.taught.get(environment, version) {
            return Ok(lessons);
        }
        let all = self.learnt(environment).await?.into_iter();
        let used =
            all.filter(|(one, problem)| problem.is_none() && one.is_stored() && !one.pack.sku.is_empty());
        let lessons: Lessons = used
            .map(|(one, _)| {
                let at_us = one.at_us;
                (one.into_crop(), at_us)
            })
            .collect();
        let bytes: usize = lessons.iter().map(|one| size_of_val(one) + one.0.sku.len()).sum();
        Ok(self.taught.replace(environment, version, lessons, bytes))
    }
}
