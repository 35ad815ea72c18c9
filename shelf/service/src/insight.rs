//! The calls of head office: views of all finished visits. `rebound-insight` computes them. The module `facts` knows
//! where their rows are, and keeps them up to date.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use rebound_insight::invent::Market;
use rebound_insight::{Day, Query, Scan, View};
use rebound_proto::v1;
use rebound_service::authz::{ADMIN, OPERATE, READ};
use rebound_service::documents::unless_damaged;
use rebound_service::{ApiError, CallContext, calls};
use tokio::sync::OwnedSemaphorePermit;

use crate::facts::{BATCHES_MAX, Facts, refusal};
use crate::service::ShelfService;
use crate::shelf::{date, search, store_page, stores_matching};

mod review;

use review::{answer_draw, next_draws};

/// How long a view waits for its turn.
const TURN_WAIT_MAX: Duration = Duration::from_secs(45);
/// Longest answer, in bytes. It must fit into one message.
const ANSWER_BYTES_MAX: usize = 7 * 1024 * 1024;

/// Most days in which stores without a visit are looked for.
const UNVISITED_DAYS_MAX: i32 = 366;

calls! {
    /// The calls of head office.
    Insight(ShelfService);
    "Insight/View", READ => view(v1::InsightViewRequest) -> v1::InsightViewReply;
    "Insight/Days", READ => days(v1::InsightDaysRequest) -> v1::InsightDaysReply;
    "Insight/Unvisited", READ => unvisited(v1::UnvisitedRequest) -> v1::UnvisitedReply;
    "Insight/NextDraws", OPERATE => next_draws(v1::NextDrawsRequest) -> v1::NextDrawsReply;
    "Insight/AnswerDraw", OPERATE => answer_draw(v1::AnswerDrawRequest) -> v1::AnswerDrawReply;
    "Insight/Rebuild", OPERATE => rebuild(v1::RebuildInsightRequest) -> v1::RebuildInsightReply;
    "Insight/Invent", ADMIN => invent(v1::InventVisitsRequest) -> v1::InventVisitsReply;
}

pub(crate) async fn turn(facts: &Facts, environment: &str) -> Result<OwnedSemaphorePermit, ApiError> {
    let turn = tokio::time::timeout(TURN_WAIT_MAX, facts.turns.take(environment, 1)).await;
    turn.map_err(|_| ApiError::overloaded("views that are being computed"))
}

async fn view(
    service: &ShelfService,
    call: &CallContext,
    request: v1::InsightViewRequest,
) -> Result<v1::InsightViewReply, ApiError> {
    let (facts, environment) = (&service.facts, call.environment());
    let view = request
        .view
        .parse::<View>()
        .map_err(|why| ApiError::invalid("view", why.to_string()))?;
    let mut query = match request.query.as_str() {
        "" => Query::default(),
        json => serde_json::from_str(json).map_err(|why| ApiError::invalid("query", why.to_string()))?,
    };
    let today = facts.today().await?;
    let people = service.people(environment);
    if let Some(rep) = &mut query.rep {
        *rep = people.handle(rep);
        if people.is_forgotten(rep) {
            people.show(rep);
        }
    }
    if let Some(store) = &mut query.store {
        *store = service.catalogues.store_number(environment, store).await?;
    }
    let mut days = facts.days(environment).await?;
    // A phone with a wrong date must not move the default range into the future.
    let tomorrow = today.tomorrow().unwrap_or(today);
    let newest = days
        .range(..=tomorrow)
        .rfind(|(_, day)| day.all().iter().any(|file| file.visits > 0))
        .map_or(today, |(date, _)| *date);
    let scan = Scan::new(view, query, newest).map_err(refusal)?;
    days.retain(|date, _| scan.days().contains(date));
    let invented = days.values().any(|day| !day.invented.is_empty());

    // The blocking work shares the turn, so it is held until that ends, even if the caller has left.
    let turn = Arc::new(turn(facts, environment).await?);
    let mut scan = facts.scan(environment, scan, &days, today, &turn).await?;
    if view.is_reviewed() && days.values().any(|day| day.has_answers()) {
        for span in scan.periods(&days) {
            if span.has_answers() {
                scan.add_tally(&span, facts.tally(environment, &span, &turn).await?);
            }
        }
    }
    let json = facts.compute(move || {
        let _turn = turn;
        let mut answer = scan.finish(invented);
        let rows = answer.rows.iter_mut().chain(&mut answer.changes);
        rows.filter_map(|row| row.key.get_mut("rep"))
            .for_each(|rep| people.show(rep));
        Ok(serde_json::to_vec(&answer))
    });
    let json = json
        .await?
        .map_err(|why| ApiError::unavailable(&why.to_string()))?;
    if json.len() > ANSWER_BYTES_MAX {
        return Err(ApiError::invalid(
            "limit",
            "the answer is too long; ask for fewer rows at once",
        ));
    }
    Ok(v1::InsightViewReply { json: json.into() })
}

async fn unvisited(
    service: &ShelfService,
    call: &CallContext,
    request: v1::UnvisitedRequest,
) -> Result<v1::UnvisitedReply, ApiError> {
    let (facts, environment) = (&service.facts, call.environment());
    let today = facts.today().await?;
    let to = date("to", &request.to)?.unwrap_or(today);
    let from = date("from", &request.from)?.unwrap_or(to.first_of_month());
    if !(0..UNVISITED_DAYS_MAX).contains(&(to - from).get_days()) {
        return Err(ApiError::invalid(
            "from",
            format!("the range must have 1 to {UNVISITED_DAYS_MAX} days"),
        ));
    }
    let (_turn, mut visited) = (turn(facts, environment).await?, BTreeSet::new());
    for (date, day) in facts.days(environment).await?.range(from..=to) {
        let files = facts.fetch(environment, *date, &day.files).await?;
        visited.extend(facts.compute(move || Day::open(&files)?.stores()).await?);
    }
    let people = service.people(environment);
    search(
        service,
        call,
        request.stores.unwrap_or_default(),
        move |catalogue, request| {
            let mut stores = Vec::from_iter(stores_matching(catalogue, request, &people));
            let of = stores.len() as u32;
            stores.retain(|one| !visited.contains(&one.store));
            v1::UnvisitedReply {
                of,
                unvisited: stores.len() as u32,
                page: Some(store_page(stores.into_iter(), request, &people)),
            }
        },
    )
    .await
}

async fn days(
    service: &ShelfService,
    call: &CallContext,
    _: v1::InsightDaysRequest,
) -> Result<v1::InsightDaysReply, ApiError> {
    let (facts, environment) = (&service.facts, call.environment());
    facts.today().await?;
    // Nobody can export a day with a lost file, so that holds up no other day.
    crate::facts::unless_lost(facts.forget_people(environment).await)?;
    let people = service.people(environment);
    let names = people
        .renamed()
        .into_iter()
        .filter(|(handle, _)| !people.is_forgotten(handle));
    // In this order, the days have every report that is not counted as waiting.
    let backlog = facts.backlog(environment).await?;
    let waiting = (backlog.reports.len() + backlog.deleted.values().flatten().count()) as u64;
    let days = facts
        .days(environment)
        .await?
        .into_iter()
        .map(|(date, day)| v1::InsightDay {
            day: date.to_string(),
            bytes: day.all().iter().map(|file| file.bytes).sum(),
            files: day.all().into_iter().map(|file| file.digest).collect(),
            invented: !day.invented.is_empty(),
            sample: day.sample.map(|listed| listed.digest).unwrap_or_default(),
        });
    Ok(v1::InsightDaysReply {
        environment: environment.to_owned(),
        days: days.collect(),
        names: names
            .map(|(handle, name)| v1::PersonName { handle, name })
            .collect(),
        waiting,
    })
}

async fn rebuild(
    service: &ShelfService,
    call: &CallContext,
    _: v1::RebuildInsightRequest,
) -> Result<v1::RebuildInsightReply, ApiError> {
    let (facts, environment) = (&service.facts, call.environment());
    facts.today().await?;
    let _writing = facts.writing.lock(environment).await;
    // The progress goes back first, so that a rebuild that is cut off leaves no gap.
    unless_damaged(facts.set_progress(environment, 0).await)?;
    service.revisions.note_stored(environment);
    let mut lost_days = facts.replace_damaged(environment).await?;
    for (date, mut day) in facts.days(environment).await? {
        let mut digests: Vec<_> = day.all().into_iter().map(|file| file.digest).collect();
        if let Some(listed) = day.sample.clone() {
            digests.extend(listed.frame.into_iter().chain([listed.digest]));
        }
        let lost = service.files.missing(environment, &digests).await?;
        // What follows cannot be undone, so look again.
        let lost = service.files.missing(environment, &lost).await?;
        if !lost.is_empty() {
            tracing::error!(environment, %date, files = lost.len(), "files of facts are lost");
            day.files.retain(|file| !lost.contains(&file.digest));
            day.invented.retain(|file| !lost.contains(&file.digest));
            day.sample.take_if(|listed| lost.contains(&listed.digest));
            // Without its frame, a further batch would draw from the same visits again.
            if let Some(listed) = &mut day.sample
                && listed.frame.as_ref().is_some_and(|frame| lost.contains(frame))
            {
                (listed.frame, listed.batches) = (None, BATCHES_MAX);
            }
            facts.set_days(environment, [(date, day)].into()).await?;
            lost_days.push(date.to_string());
        }
    }
    service.audit(call, "Insight/Rebuild", "");
    let reports = facts.backlog(environment).await?.reports.len() as u64;
    Ok(v1::RebuildInsightReply { reports, lost_days })
}

async fn invent(
    service: &ShelfService,
    call: &CallContext,
    request: v1::InventVisitsRequest,
) -> Result<v1::InventVisitsReply, ApiError> {
    let (facts, environment) = (&service.facts, call.environment());
    let market =
        Arc::new(Market::new(request.stores, request.months, facts.today().await?).map_err(refusal)?);
    let _writing = facts.writing.lock(environment).await;
    let mut days = facts.days(environment).await?;
    if request.stores > 0
        && days
            .values()
            .any(|day| day.files.iter().any(|file| file.visits > 0))
    {
        let why = "this environment has real visits; invent visits in another one";
        return Err(ApiError::invalid("environment", why));
    }
    days.values_mut().for_each(|day| day.invented.clear());
    let mut visits = 0;
    for date in market.days() {
        let market = market.clone();
        for file in facts.compute(move || market.files(date)).await? {
            visits += file.visits as u64;
            let stored = facts.put(environment, file).await?;
            days.entry(date).or_default().invented.push(stored);
        }
    }
    facts.set_days(environment, days).await?;
    service.audit(call, "Insight/Invent", "");
    Ok(v1::InventVisitsReply { visits })
}
