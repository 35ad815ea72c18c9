//! The calls of reviewers. Their answers change no name. They calibrate the confidence of names in later visits.

use std::collections::BTreeSet;
use std::sync::Arc;

use rebound_insight::review::{Draw, DrawId, Queue, Verdict};
use rebound_insight::{Period, Query, Scan, View};
use rebound_proto::v1;
use rebound_service::{ApiError, CallContext, ErrorCode};

use super::turn;
use crate::experience::note_review;
use crate::facts::{BATCHES_MAX, CUT_AT_ONCE, first_reviewable, refusal};
use crate::service::ShelfService;
use crate::shelf::date;

/// Most draws of one reply. Each reply reads the whole period.
const DRAWS_MAX: usize = 100;

pub(super) async fn next_draws(
    service: &ShelfService,
    call: &CallContext,
    request: v1::NextDrawsRequest,
) -> Result<v1::NextDrawsReply, ApiError> {
    let (facts, environment) = (&service.facts, call.environment());
    if !facts.has_samples().await? {
        let why = "the review needs cluster version 13; finish the upgrade with `rebound operator upgrade finalize`";
        return Err(ApiError::invalid("cluster", why));
    }
    let period = match request.period.as_str() {
        "" | "month" => Period::Month,
        "week" => Period::Week,
        _ => return Err(ApiError::invalid("period", "must be week or month")),
    };
    let today = facts.today().await?;
    let (day, first) = (
        date("day", &request.day)?.unwrap_or(today),
        first_reviewable(today),
    );
    let query = Query {
        period: Some(period),
        from: Some(day),
        ..Query::default()
    };
    let scan = Scan::new(View::Accuracy, query, day).map_err(refusal)?;
    let mut days = facts.days(environment).await?.split_off(&first);
    if request.draw
        && let Some(span) = scan.periods(&days).pop()
    {
        for (step, day) in span.steps() {
            if day.has_changed_since_draw() {
                facts
                    .draw(&service.reports, environment, step.date, BATCHES_MAX / 2)
                    .await?;
            }
        }
        days = facts.days(environment).await?.split_off(&first);
    }
    let mut open = Vec::<DrawId>::new();
    if let Some(span) = scan.periods(&days).pop() {
        let turn = Arc::new(turn(facts, environment).await?);
        let census = facts.census(environment, &span, &turn, |_| true).await?;
        open = match request.category.as_str() {
            "" => census.open(),
            category => census.of_category(category).open(),
        };
    }
    let (next, mut draws) = (&open[..open.len().min(DRAWS_MAX)], Vec::<Draw>::new());
    let head = &next[..next.len().min(CUT_AT_ONCE)];
    let dates = BTreeSet::from_iter(next.iter().map(|id| id.day));
    for date in dates {
        let mut day = days.remove(&date).unwrap_or_default();
        if day.sample.as_ref().is_some_and(|listed| listed.has_uncut) {
            while facts.cut(environment, date, Some(head)).await? {}
            day = facts.day(environment, date).await?;
        }
        let sample = facts.sample(environment, date, &day).await?;
        draws.extend(
            sample
                .draws
                .into_iter()
                .filter(|draw| next.contains(&draw.id) && !draw.is_lost),
        );
    }
    draws.sort_by_key(|draw| next.iter().position(|id| *id == draw.id));
    let left = open.len() - next.len() + draws.len();
    draws.truncate(draws.iter().take_while(|draw| !draw.is_uncut()).count());
    let index = service.catalogues.newest_index(environment).await?;
    let queue = Queue::new(&draws, left, index.catalogue());
    let json = serde_json::to_vec(&queue).map_err(|why| ApiError::unavailable(&why.to_string()))?;
    Ok(v1::NextDrawsReply { json: json.into() })
}

pub(super) async fn answer_draw(
    service: &ShelfService,
    call: &CallContext,
    request: v1::AnswerDrawRequest,
) -> Result<v1::AnswerDrawReply, ApiError> {
    let (facts, environment) = (&service.facts, call.environment());
    let unknown = || {
        ApiError::new(
            ErrorCode::NotFound,
            "there is no such draw; its visit may be deleted",
        )
    };
    let id = DrawId::parse(&request.id).ok_or_else(unknown)?;
    let verdict = request.verdict.as_deref().map(str::parse::<Verdict>).transpose();
    let verdict = verdict.map_err(|why| ApiError::invalid("verdict", why.to_string()))?;
    let index = service.catalogues.newest_index(environment).await?;
    let (name, by, now) = (
        [request.sku.as_str(), request.brand.as_str()],
        call.actor(),
        service.host.wall_us(),
    );
    let _writing = facts.writing.lock(environment).await;
    let edit = facts.edit_sample(environment, id.day, |sample, _| -> Result<Draw, ApiError> {
        let draw = sample
            .draws
            .iter_mut()
            .find(|draw| draw.id == id)
            .ok_or_else(unknown)?;
        match verdict {
            Some(verdict) => draw
                .answer(verdict, name, index.catalogue(), by, now)
                .map_err(refusal)?,
            None => draw.undo(),
        }
        Ok(draw.clone())
    });
    let draw = edit.await??;
    note_review(
        &service.documents,
        environment,
        &draw,
        service.node.status().status.now.0,
    )
    .await?;
    service.audit(call, "Insight/AnswerDraw", "");
    Ok(v1::AnswerDrawReply {})
}
