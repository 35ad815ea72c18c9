//! Says how far each photo of a visit is, and whether it must be taken again. Start with [`of`].
//!
//! A photo is judged by itself, as soon as it is read. That needs no report, and is done once for each photo.

use std::collections::BTreeSet;

use rebound_core::query::{GetResults, GetVisitPhotos, PhotoView, TaskState, VisitView};
use rebound_core::state::uploads::{PHOTO_LABEL, Presence};
use rebound_core::state::visits::{SCENE_LABEL, label};
use rebound_core::types::JobId;
use rebound_proto::v1;
use rebound_proto::v1::visit_photo::State;
use rebound_service::backend::NodeError;
use rebound_service::documents::unless_damaged;
use rebound_service::{ApiError, CallContext};
use rebound_shelf::report::Language;
use rebound_shelf::seen::Recognised;
use rebound_shelf::shelf::Fault;
use rebound_shelf::visit::SceneKind;

use crate::service::ShelfService;
use crate::upload_memory::Verdict;

/// How many photos' faults a server remembers. It forgets the oldest photos first.
const CACHED_MAX: usize = 20_000;

/// The photos of a visit, or `only` the one with this id. An empty `language` means that of the catalogue. `view` must
/// be from this call.
pub(super) async fn of(
    service: &ShelfService,
    call: &CallContext,
    view: &VisitView,
    language: &str,
    only: Option<&str>,
) -> Result<Vec<v1::VisitPhoto>, ApiError> {
    let asked = Language::ALL.into_iter().find(|one| one.texts().code == language);
    if asked.is_none() && !language.is_empty() {
        let codes = Language::ALL.map(|one| one.texts().code).join(", ");
        return Err(ApiError::invalid("language", format!("must be one of {codes}")));
    }
    let (environment, visit) = (call.environment(), view.row.id.clone());
    let all = service.read_more(call, GetVisitPhotos { visit }).await?;
    let (replaced, mut photos) = (BTreeSet::from_iter(all.iter().filter_map(replaces)), Vec::new());
    for one in all
        .iter()
        .filter(|one| only.is_none_or(|id| id == one.photo.sent.id))
    {
        let (mut faults, mut error) = (Vec::new(), String::new());
        let state = match one.task {
            _ if one.photo.presence != Presence::Kept => State::Deleted,
            _ if replaced.contains(&one.photo.sent.id) => State::Replaced,
            None => State::Archived,
            Some(TaskState::Waiting) => State::Waiting,
            Some(TaskState::Assigned) => State::Reading,
            Some(_) => match verdict(service, environment, one.photo.reader(), view.catalogue()).await? {
                Ok(all) => {
                    let shows = SceneKind::named(&scene(view, &one.photo.sent.id)).unwrap_or_default();
                    faults.extend(all.into_iter().filter(|fault| shows.minds(*fault)));
                    if faults.is_empty() {
                        State::Good
                    } else {
                        State::Retake
                    }
                }
                Err((fault, why)) => {
                    (faults, error) = (Vec::from_iter(fault), why);
                    State::Failed
                }
            },
        };
        let language = match asked {
            None if !faults.is_empty() => {
                let index = unless_damaged(service.catalogues.index(environment, view.catalogue()).await)?;
                index.catalogue().language
            }
            _ => asked.unwrap_or_default(),
        };
        let reasons: Vec<_> = faults.iter().copied().map(language.texts().fault).collect();
        photos.push(v1::VisitPhoto {
            id: one.photo.sent.id.clone(),
            state: state.into(),
            job: one.photo.reader().0,
            added_at_us: one.photo.added.0,
            bytes: one.photo.file().map_or(0, |file| file.id.bytes.into()),
            expires_at_us: one.expires.map_or(0, |at| at.0),
            replaces: one.photo.sent.replaces.clone(),
            faults: faults.iter().filter_map(spelling).collect(),
            scene: scene(view, &one.photo.sent.id),
            reason: reasons.join(", "),
            error,
        });
    }
    Ok(photos)
}

/// The scene of the photo with this id; empty: none was named.
pub(super) fn scene(view: &VisitView, photo: &str) -> String {
    let mut all = view.jobs.iter().map(|job| &job.job.labels);
    let labels = all.find(|labels| label(labels, PHOTO_LABEL) == Some(photo));
    labels
        .and_then(|labels| label(labels, SCENE_LABEL))
        .unwrap_or_default()
        .to_owned()
}

/// The id of the photo whose place this one takes, or will when it is read.
fn replaces(later: &PhotoView) -> Option<&String> {
    let counts = later.photo.presence != Presence::Withdrawn
        && !matches!(later.task, Some(TaskState::Failed | TaskState::Cancelled));
    counts.then_some(&later.photo.sent.replaces)
}

/// A fault as reports spell it.
fn spelling(fault: &Fault) -> Option<String> {
    Some(serde_json::to_value(fault).ok()?.as_str()?.to_owned())
}

/// The verdict on the photo of a job that has ended.
async fn verdict(
    service: &ShelfService,
    environment: &str,
    job: JobId,
    catalogue: u64,
) -> Result<Verdict, NodeError> {
    if let Some(known) = service.fault_cache.lock().get(&(job, catalogue)) {
        return Ok(known.clone());
    }
    let verdict = judge(service, environment, job, catalogue).await?;
    let mut cache = service.fault_cache.lock();
    if cache.len() >= CACHED_MAX {
        cache.pop_first();
    }
    cache.insert((job, catalogue), verdict.clone());
    Ok(verdict)
}

/// Why the only photo of a job that has ended should be taken again, or else why it has no usable result.
async fn judge(
    service: &ShelfService,
    environment: &str,
    job: JobId,
    catalogue: u64,
) -> Result<Verdict, NodeError> {
    let query = GetResults {
        job,
        first: 0,
        limit: 1,
    };
    let Some((_, _, result)) = service.documents.load(environment, query).await?.results.pop() else {
        return Ok(Err((Some(Fault::Unreadable), "cancelled".to_owned())));
    };
    if result.cause.is_some() {
        return Ok(Err((
            Some(Fault::Unreadable),
            String::from_utf8_lossy(&result.output.plain()).into_owned(),
        )));
    }
    // Reps go on while the catalogue is damaged. Their photos are then judged as without one.
    let index = unless_damaged(service.catalogues.index(environment, catalogue).await)?;
    let read = move || -> Verdict {
        // A wrong shape is no fault of the photo.
        let seen = Recognised::parse(&result.output.plain()).map_err(|why| (None, why.to_string()))?;
        Ok(rebound_shelf::read::shelf(&seen, &index).faults)
    };
    Ok(service.threads.in_turn(environment, read).await?)
}
