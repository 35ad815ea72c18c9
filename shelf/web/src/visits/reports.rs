//! The reports of visits, the feed of their revisions, and the rep's answers.

use axum::response::Response;
use http::HeaderMap;
use rebound_api::text::text_opt;
use rebound_core::limits::LIST_MAX;
use rebound_proto::v1;
use rebound_web::time::rfc3339;
use rebound_web::{Caller, Json, Paging, Path, Problem, Query, Routes, Wait, gzip_json};
use serde::{Deserialize, Serialize};
use utoipa::{IntoParams, ToSchema};
use utoipa_axum::routes;

use super::watch::{finished, through_outage};
use crate::language::Preferred;
use crate::{ShelfCaller as _, blocking};

pub(super) fn routes() -> Routes {
    Routes::new()
        .routes(routes!(get_report))
        .routes(routes!(list_reports))
        .routes(routes!(answer))
}

#[derive(Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
struct WhichReport {
    /// A stored revision, from 1. By default the current report, with all photos and answers so far.
    revision: Option<u32>,
}

/// Reads a visit's report, or waits for it.
///
/// `Prefer: wait` holds the request until the visit is closed and all its photos are read. A report from before then is
/// preliminary: its `revision` is 0, and it calls nothing missing.
#[utoipa::path(get, path = "/v1/visits/{id}/report", tag = "visits",
    params(("id" = String, Path), WhichReport, Preferred, Wait),
    responses((status = 200, description = "The report, also if it is still preliminary after the wait.",
        content_type = "application/json", body = ref("#/components/schemas/Report"))))]
async fn get_report(
    caller: Caller,
    Path(id): Path<String>,
    Query(which): Query<WhichReport>,
    language: Preferred,
    Wait(wait): Wait,
    headers: HeaderMap,
) -> Result<Response, Problem> {
    let revision = which.revision.map_or(0, u64::from);
    let read = || async {
        let request = v1::ReportRequest {
            visit: id.clone(),
            by_id: true,
            revision,
            language: language.code().to_owned(),
            ..Default::default()
        };
        Ok::<_, Problem>(caller.shelf().report(request).await?.into_inner().report)
    };
    let report = if wait.is_zero() || revision > 0 {
        read().await?
    } else if let Ok(waited) = tokio::time::timeout(wait, finished(&caller, &id)).await {
        waited?;
        through_outage(read).await?
    } else {
        read().await?
    };
    blocking(move || gzip_json(&headers, report)).await
}

/// A stored revision of a report.
#[derive(Serialize, ToSchema)]
struct FeedEntry {
    /// The visit's id.
    visit: String,
    revision: u64,
    /// When the revision was stored.
    #[schema(format = DateTime)]
    at: String,
}

/// A page of the feed.
#[derive(Serialize, ToSchema)]
struct FeedPage {
    reports: Vec<FeedEntry>,
    /// Keep it, and give it as `cursor` to get all that follows. It is valid on every server, and does not expire.
    cursor: String,
    /// True if more revisions follow already.
    more: bool,
}

/// Lists the stored revisions of reports, in the order in which they were written.
///
/// Without a cursor, the feed begins with the oldest report that is kept.
#[utoipa::path(get, path = "/v1/reports", tag = "visits", params(Paging),
    responses((status = 200, description = "The next revisions, if there are any.", body = FeedPage)))]
async fn list_reports(caller: Caller, Query(paging): Query<Paging>) -> Result<Json<FeedPage>, Problem> {
    let after_us = paging.number()?;
    let request = v1::ReportFeedRequest {
        timeout_us: 0,
        after_us,
        limit: paging.limit(LIST_MAX)?,
    };
    let page = caller.shelf().report_feed(request).await?.into_inner();
    let cursor = page.reports.last().map_or(after_us, |last| last.at_us);
    let reports = page.reports.into_iter().map(|one| FeedEntry {
        visit: one.visit,
        revision: one.revision,
        at: rfc3339(one.at_us),
    });
    Ok(Json(FeedPage {
        reports: reports.collect(),
        cursor: cursor.to_string(),
        more: page.more,
    }))
}

/// What a rep says.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct NewAnswer {
    /// For an action, a retake or a request: `done`, `not-possible` or `wrong`. For a question: `yes` or `no`.
    #[schema(pattern = "^(done|not-possible|wrong|yes|no)$")]
    verdict: String,
    /// A remark of at most 1000 bytes.
    note: Option<String>,
    /// With `yes`: which of the question's `places` shows the product, from 1. Recognition learns from it.
    place: Option<u32>,
    /// The `revision` of the report whose places the rep saw.
    revision: Option<u32>,
}

/// What became of an answer.
#[derive(Serialize, ToSchema)]
struct Answered {
    /// The id of the picture that recognition has learnt; null: the answer teaches nothing.
    learnt: Option<String>,
}

/// Answers an action, a retake, a request or a question of a report.
///
/// It replaces an earlier answer to the same thing. The current report has it at once.
#[utoipa::path(put, path = "/v1/visits/{id}/answers/{action}", tag = "visits", request_body = NewAnswer,
    params(("id" = String, Path), ("action" = String, Path, description = "Its `id` in the report, percent-encoded.")),
    responses((status = 200, description = "The answer is recorded.", body = Answered)))]
async fn answer(
    caller: Caller,
    Path((id, action)): Path<(String, String)>,
    Json(new): Json<NewAnswer>,
) -> Result<Json<Answered>, Problem> {
    let request = v1::AnswerRequest {
        visit: id,
        by_id: true,
        action,
        verdict: new.verdict,
        note: new.note.unwrap_or_default(),
        place: new.place.unwrap_or(0),
        revision: new.revision.map_or(0, u64::from),
        ..Default::default()
    };
    let learnt = text_opt(caller.shelf().answer(request).await?.into_inner().learnt);
    Ok(Json(Answered { learnt }))
}
