//! The calls that open, fill, close and list visits.

use futures_util::future::try_join_all;
use jiff::civil::Date;
use rebound_core::codec::client;
use rebound_core::command::Open;
use rebound_core::limits::{NAME_BYTES_MAX, VISIT_IDLE, VISITS_SCANNED_MAX};
use rebound_core::query::{GetVisitsWithPhotos, IsConfined, ListVisits, VisitRow, VisitView, WatchVisit};
use rebound_core::reply::CommandError;
use rebound_core::state::visits::{
    ID_LABEL, OpenVisit, REPLACES_LABEL, SCENE_LABEL, STORE_LABEL, VISIT_LABEL, VisitCommand, VisitRef,
    VisitState, parse_date,
};
use rebound_core::types::JobId;
use rebound_proto::v1;
use rebound_service::backend::People;
use rebound_service::documents::unless_damaged;
use rebound_service::jobs::{has_begun, open_job};
use rebound_service::{ApiError, CallContext, ErrorCode};
use rebound_shelf::catalogue::Catalogue;
use rebound_shelf::report::is_unknown_store;
use rebound_shelf::visit::{SceneKind, short_name};

use crate::reports::{FULL_SCORE, Findings};
use crate::service::ShelfService;

/// Most visits on a page with `same_photos`, and most that one visit names there.
const COMPARED_VISITS_MAX: usize = 50;
const SAME_PHOTOS_MAX: usize = 10;
/// For how many visits of a page the findings are computed, because the report's note lacks them or newer answers.
const FRESH_FINDINGS_MAX: usize = 16;

pub(super) async fn open_visit(
    service: &ShelfService,
    call: &CallContext,
    mut request: v1::OpenVisitRequest,
) -> Result<v1::VisitReply, ApiError> {
    request.rep = service.people(call.environment()).handle(&request.rep);
    if let Some(rep) = call.rep() {
        if !request.rep.is_empty() && request.rep != rep {
            return Err(ApiError::denied(
                "rep: a rep opens visits only under her own name",
            ));
        }
        if !request.recogniser.is_empty() {
            return Err(ApiError::denied(
                "recogniser: a rep's visits use the environment's",
            ));
        }
        if request.id.is_empty() {
            return Err(ApiError::invalid("id", "a rep must choose the visit's id"));
        }
    }
    let store = store_to_open(service, call, &request).await?;
    let open = OpenVisit {
        name: unless_empty(request.name).unwrap_or_else(|| request.id.clone()),
        id: request.id,
        store,
        rep: request.rep,
        recogniser: request.recogniser,
        date: date("date", &request.date)?.filter(|date| has_begun(service, *date)),
        idle: match request.close_after_us {
            0 => VISIT_IDLE,
            us => us,
        },
    };
    let opened = change(service, call, request.timeout_us, VisitCommand::Open(open)).await;
    // Another rep's visit gives the same conflict, whatever its store is.
    opened.map_err(|error| match error.code {
        ErrorCode::NotFound if call.rep().is_some() => CommandError::Conflict { what: "id" }.into(),
        _ => error,
    })
}

/// A rep's store as the catalogue spells it. A repeated call keeps the spelling that its visit already has.
///
/// Other callers keep theirs: their jobs find the visit by the label `store`, which must be equal.
async fn store_to_open(
    service: &ShelfService,
    call: &CallContext,
    request: &v1::OpenVisitRequest,
) -> Result<String, ApiError> {
    let (environment, given) = (call.environment(), &request.store);
    if call.rep().is_none() {
        return Ok(given.clone());
    }
    let listed = service.catalogues.store_number(environment, given).await?;
    if listed != *given {
        let visit = VisitRef::Id(request.id.clone());
        match service.visit(call, request.timeout_us, visit).await {
            Ok(view) if view.row.record.store == *given => return Ok(given.clone()),
            Err(error) if !matches!(error.code, ErrorCode::NotFound) => return Err(error),
            _ => {}
        }
    }
    Ok(listed)
}

pub(super) async fn add_photos(
    service: &ShelfService,
    call: &CallContext,
    request: v1::AddPhotosRequest,
) -> Result<v1::OpenReply, ApiError> {
    check_photos_of_rep(service, call, &request).await?;
    let visit = reference(request.visit.clone(), request.by_id);
    let view = service.visit(call, request.timeout_us, visit).await?;
    let opened = open_job(
        service,
        call,
        request.timeout_us,
        None,
        job_of_visit(&view, request)?,
    )
    .await?;
    Ok(client::opened(&opened))
}

/// Refuses a rep who chooses a spec, or who names photos by URI while her environment may name any URI.
pub(crate) async fn check_photos_of_rep(
    service: &ShelfService,
    call: &CallContext,
    request: &v1::AddPhotosRequest,
) -> Result<(), ApiError> {
    if call.rep().is_none() {
        return Ok(());
    }
    if request
        .spec
        .as_ref()
        .is_some_and(|spec| *spec != v1::JobSpec::default())
    {
        return Err(ApiError::denied(
            "spec: a rep's photos run with the environment's recogniser",
        ));
    }
    if !service.read(call, request.timeout_us, IsConfined).await? {
        return Err(ApiError::denied(
            "a rep may add photos by URL only from the environment's places, and it has none; upload the photo",
        ));
    }
    Ok(())
}

/// Checks the scene that a caller names for a photo; empty: none.
pub(crate) fn check_scene(scene: &str) -> Result<(), ApiError> {
    match SceneKind::named(scene) {
        None if !scene.is_empty() => Err(ApiError::invalid(
            "scene",
            "must be main, display, cooler or close-up",
        )),
        _ => Ok(()),
    }
}

/// The job that reads these photos of a visit.
pub(crate) fn job_of_visit(view: &VisitView, request: v1::AddPhotosRequest) -> Result<Open, ApiError> {
    check_scene(&request.scene)?;
    let VisitRow { id, record, .. } = view.row.clone();
    let mut spec = request.spec.unwrap_or_default();
    if spec.recogniser.is_empty() {
        spec.recogniser.clone_from(&view.recogniser);
    }
    let labels = [
        (VISIT_LABEL, record.name),
        (ID_LABEL, id),
        (STORE_LABEL, record.store),
        (SCENE_LABEL, request.scene),
        (REPLACES_LABEL, short_name(&request.replaces, NAME_BYTES_MAX)),
    ];
    for (key, value) in labels.into_iter().filter(|(_, value)| !value.is_empty()) {
        spec.labels.retain(|label| label.key != key);
        let key = key.to_owned();
        spec.labels.push(v1::Label { key, value });
    }
    let (open, _) = client::open(v1::OpenRequest {
        idempotency_key: request.idempotency_key,
        spec: Some(spec),
        photos: request.photos,
        close: true,
        ..Default::default()
    })?;
    Ok(open)
}

pub(super) async fn close_visit(
    service: &ShelfService,
    call: &CallContext,
    request: v1::CloseVisitRequest,
) -> Result<v1::VisitReply, ApiError> {
    let visit = reference(request.visit, request.by_id);
    let view = service.visit(call, request.timeout_us, visit).await?;
    // A visit loses photos only if its client deletes them, so the count still holds when it is closed.
    if view.photos() < request.photos && !view.row.record.archived {
        return Err(too_few_photos(view.photos(), request.photos));
    }
    let id = view.row.id;
    change(service, call, request.timeout_us, VisitCommand::Close { id }).await
}

fn too_few_photos(have: u64, sent: u64) -> ApiError {
    let message =
        format!("photos: the visit has {have} of {sent} photos; send the others, then close it again");
    ApiError::new(ErrorCode::Aborted, &message).with_details(v1::Refusal {
        kind: v1::refusal::Kind::Conflict.into(),
        field: "photos".to_owned(),
        message,
        ..Default::default()
    })
}

pub(super) async fn watch_visit(
    service: &ShelfService,
    call: &CallContext,
    request: v1::WatchVisitRequest,
) -> Result<v1::VisitReply, ApiError> {
    let (id, seen, timeout_us) = (request.visit, request.seen, request.timeout_us);
    let mut view = service.visit(call, timeout_us, VisitRef::Id(id.clone())).await?;
    if view.version == seen || (request.until_finished && !view.row.state.is_finished()) {
        let watch = WatchVisit {
            id: id.clone(),
            seen,
            until_finished: request.until_finished,
        };
        view = service.read(call, timeout_us, watch).await?;
        // Another rep may have taken the id of a visit that was deleted meanwhile.
        if !call.sees_visit(&id, &view.row.record) {
            return Err(VisitRef::Id(id).missing().into());
        }
    }
    reply(service, call, view).await
}

pub(super) async fn get_visit(
    service: &ShelfService,
    call: &CallContext,
    request: v1::GetVisitRequest,
) -> Result<v1::VisitReply, ApiError> {
    let visit = match request.job {
        0 => reference(request.visit, request.by_id),
        job => VisitRef::Job(JobId(job)),
    };
    describe(service, call, request.timeout_us, visit).await
}

pub(super) async fn visits(
    service: &ShelfService,
    call: &CallContext,
    mut request: v1::VisitsRequest,
) -> Result<v1::VisitsReply, ApiError> {
    let people = service.people(call.environment());
    request.rep = people.handle(&request.rep);
    let state = match v1::VisitState::try_from(request.state) {
        Ok(v1::VisitState::Unspecified) => None,
        Ok(v1::VisitState::Open) => Some(VisitState::Open),
        Ok(v1::VisitState::Working) => Some(VisitState::Working),
        Ok(v1::VisitState::Complete) => Some(VisitState::Complete),
        Ok(v1::VisitState::Partial) => Some(VisitState::Partial),
        Err(_) => {
            return Err(ApiError::invalid(
                "state",
                "is not a state that this server knows",
            ));
        }
    };
    if call
        .rep()
        .is_some_and(|rep| !request.rep.is_empty() && request.rep != rep)
    {
        return Ok(v1::VisitsReply::default());
    }
    let mut query = ListVisits {
        newest_first: request.newest_first,
        after: request.after,
        limit: request.limit,
        store: unless_empty(request.store),
        rep: call.rep().map(str::to_owned).or(unless_empty(request.rep)),
        state,
        from: date("from", &request.from)?,
        to: date("to", &request.to)?,
    };
    if request.same_photos {
        if call.rep().is_some() {
            return Err(ApiError::denied("same_photos: a rep sees only her own visits"));
        }
        query.limit = query.size().min(COMPARED_VISITS_MAX) as u32;
    }
    // Only the leader has names and newer answers. A list that may be stale does without them.
    let index = service
        .catalogues
        .newest_index(call.environment())
        .await
        .unwrap_or_default();
    // Programs and earlier builds may have stored visits under the given spelling. Those stay within reach.
    if let Some(given) = query.store.clone()
        && let listed = index.catalogue().store_number(&given)
        && listed != given
    {
        let mut first = query.clone();
        (first.after, first.limit) = (String::new(), 1);
        let page = service.view(call, request.timeout_us, first).await?;
        if page.visits.is_empty() {
            query.store = Some(listed.to_owned());
        }
    }
    // The core looks at few past visits at a time.
    let (size, mut scanned, mut rows) = (query.size(), 0, Vec::new());
    let next = loop {
        let page = service.view(call, request.timeout_us, query.clone()).await?;
        rows.extend(page.visits);
        scanned += page.scanned;
        let next = page.next.unwrap_or_default();
        if next.is_empty() || rows.len() == size || scanned >= VISITS_SCANNED_MAX {
            break next;
        }
        (query.after, query.limit) = (next, (size - rows.len()) as u32);
    };
    let mut fresh = 0..FRESH_FINDINGS_MAX;
    let visits = Vec::from_iter(rows.into_iter().map(|mut row| {
        let photos = GetVisitsWithPhotos(std::mem::take(&mut row.record.photo_hashes));
        let has_newer_answers = row.has_newer_answers;
        let mut visit = message(row, index.catalogue(), &people);
        let lacks_findings = visit.report > 0 && visit.findings.is_none();
        let is_fresh = (has_newer_answers || lacks_findings) && fresh.next().is_some();
        async move {
            let (reports, environment) = (&service.reports, call.environment());
            let findings = match (is_fresh, has_newer_answers) {
                (false, _) => None,
                (true, true) => reports.findings(environment, &visit.id).await.ok(),
                (true, false) => reports.stored_findings(environment, &visit.id).await,
            };
            if let Some(findings) = findings {
                visit.findings = Some(findings.into());
            }
            if request.same_photos && !photos.0.is_empty() {
                let all = service.view(call, request.timeout_us, photos).await?.into_iter();
                visit.same_photos = all.filter(|id| *id != visit.id).take(SAME_PHOTOS_MAX).collect();
            }
            Ok::<_, ApiError>(visit)
        }
    }));
    Ok(v1::VisitsReply {
        visits: try_join_all(visits).await?,
        next,
    })
}

/// The visit that the fields `visit` and `by_id` of a request name.
pub(super) fn reference(visit: String, by_id: bool) -> VisitRef {
    if by_id {
        VisitRef::Id(visit)
    } else {
        VisitRef::Name(visit)
    }
}

/// Runs a command on a visit, and answers with the visit after it.
pub(super) async fn change(
    service: &ShelfService,
    call: &CallContext,
    timeout_us: u64,
    command: VisitCommand,
) -> Result<v1::VisitReply, ApiError> {
    let id = service.write(call, timeout_us, command).await?;
    let reply = describe(service, call, timeout_us, VisitRef::Id(id)).await;
    reply.map_err(ApiError::after_write)
}

async fn describe(
    service: &ShelfService,
    call: &CallContext,
    timeout_us: u64,
    visit: VisitRef,
) -> Result<v1::VisitReply, ApiError> {
    let view = service.visit(call, timeout_us, visit).await?;
    reply(service, call, view).await
}

async fn reply(
    service: &ShelfService,
    call: &CallContext,
    view: VisitView,
) -> Result<v1::VisitReply, ApiError> {
    let index = service.catalogues.index(call.environment(), view.catalogue());
    // Reps can go on with their visits while the catalogue is damaged.
    let index = unless_damaged(index.await)?;
    let store = index.catalogue().store_number(&view.row.record.store);
    let store_name = index.catalogue().store(store).map(|one| one.name.clone());
    Ok(v1::VisitReply {
        unknown_store: is_unknown_store(store, index.catalogue()),
        version: view.version,
        photos: view.photos(),
        recogniser: view.recogniser,
        visit: Some(v1::Visit {
            store_name: store_name.unwrap_or_default(),
            ..message(view.row, index.catalogue(), &service.people(call.environment()))
        }),
    })
}

fn message(row: VisitRow, catalogue: &Catalogue, people: &People) -> v1::Visit {
    let state = match row.state {
        VisitState::Open => v1::VisitState::Open,
        VisitState::Working => v1::VisitState::Working,
        VisitState::Complete => v1::VisitState::Complete,
        VisitState::Partial => v1::VisitState::Partial,
    };
    v1::Visit {
        version: row.record.version.to_string(),
        store_name: catalogue
            .store(&row.record.store)
            .map(|one| one.name.clone())
            .unwrap_or_default(),
        findings: Findings::in_note(&row.report_note).map(Into::into),
        same_photos: Vec::new(),
        visit: row.address,
        id: row.id,
        state: state.into(),
        live_jobs: row.live_jobs,
        report: row.report,
        closes_at_us: row.closes_at.map_or(0, |at| at.0),
        held_until_us: row.held_until.map_or(0, |at| at.0),
        date: row.record.date.to_string(),
        score: row.record.score.map(|score| f64::from(score) / FULL_SCORE),
        name: row.record.name,
        store: row.record.store,
        rep: people.name(&row.record.rep).to_owned(),
        rep_id: people
            .holders()
            .get(&row.record.rep)
            .filter(|holder| !holder.person.is_forgotten)
            .map(|holder| holder.id())
            .unwrap_or_default(),
    }
}

fn unless_empty(text: String) -> Option<String> {
    Some(text).filter(|text| !text.is_empty())
}

pub(crate) fn date(field: &'static str, text: &str) -> Result<Option<Date>, ApiError> {
    if text.is_empty() {
        return Ok(None);
    }
    let date =
        parse_date(text).ok_or_else(|| ApiError::invalid(field, "must be a date such as 2026-12-28"))?;
    Ok(Some(date))
}
