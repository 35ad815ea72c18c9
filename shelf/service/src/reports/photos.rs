//! What reports need for photos that have the client's own ids.

use rebound_core::query::JobView;
use rebound_core::state::uploads::PHOTO_LABEL;
use rebound_core::state::visits::label;
use rebound_shelf::report::Report;
use rebound_shelf::visit::Visit;

/// The client's ids of a visit's photos, each with its job.
pub(super) struct PhotoIds(Vec<(u64, String)>);

impl PhotoIds {
    pub fn of(jobs: &[JobView]) -> PhotoIds {
        let id = |job: &JobView| Some((job.id.0, label(&job.job.labels, PHOTO_LABEL)?.to_owned()));
        PhotoIds(jobs.iter().filter_map(id).collect())
    }

    /// Reports find a replaced photo by its URI, so this turns each id that a replacement names into that.
    pub fn resolve(&self, visit: &mut Visit) {
        for (_, name) in &mut visit.replacements {
            let job = self.0.iter().find(|(_, id)| id == name).map(|(job, _)| *job);
            if let Some(photo) = visit.photos.iter().find(|photo| Some(photo.job) == job) {
                name.clone_from(&photo.uri);
            }
        }
    }

    /// Names the photos of a report by their ids.
    pub fn name(&self, report: &mut Report) {
        for photo in &mut report.shelves {
            photo.id = self
                .0
                .iter()
                .find(|(job, _)| *job == photo.job)
                .map(|(_, id)| id.clone());
        }
    }
}
