//! The map's tables of jobs, workers and pools: search, sorting and pages.

use std::cmp::Ordering;
use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use rebound_api::map::{JobRow, PoolRow, Table, WorkerRow, pool_id};
use rebound_api::text::{clean, time};
use rebound_core::query::{JobView, ListMachines, ListWorkers, SearchJobs, job_state};
use rebound_core::state::{Job, SessionState};
use rebound_core::types::{Pool, Time};
use rebound_proto::v1::MapTableRequest;
use serde::Serialize;

use super::sample::{dollars, market};
use super::{Audience, Latest, json, page_size, view};
use crate::backend::{Node, NodeError};
use crate::error::ApiError;

/// Longest text to search for, in bytes.
const SEARCH_BYTES_MAX: usize = 256;

type Order<Row> = fn(&Row, &Row) -> Ordering;
/// The columns by which a table can be sorted. The first is the default.
type Columns<Row> = &'static [(&'static str, Order<Row>)];

const JOBS: Columns<Job> = &[
    ("id", |_, _| Ordering::Equal),
    ("name", |a, b| a.name.cmp(&b.name)),
    ("state", |a, b| job_state(a).cmp(job_state(b))),
    ("photos", |a, b| a.tasks.cmp(&b.tasks)),
    ("waiting", |a, b| a.waiting().cmp(&b.waiting())),
    ("running", |a, b| a.assigned.cmp(&b.assigned)),
    ("failed", |a, b| a.failed.cmp(&b.failed)),
    ("late", |a, b| a.late.cmp(&b.late)),
    ("usd", |a, b| a.cost.cmp(&b.cost)),
    ("opened_at", |a, b| a.opened.cmp(&b.opened)),
    ("deadline_at", |a, b| {
        let never = Time(u64::MAX);
        a.deadline.unwrap_or(never).cmp(&b.deadline.unwrap_or(never))
    }),
];
const WORKERS: Columns<WorkerRow> = &[
    ("id", |a, b| a.id.cmp(&b.id)),
    ("state", |a, b| a.state.cmp(&b.state)),
    ("pool", |a, b| a.pool.cmp(&b.pool)),
    ("region", |a, b| a.region.cmp(&b.region)),
    ("market", |a, b| a.market.cmp(&b.market)),
    ("slots", |a, b| a.slots.cmp(&b.slots)),
    ("running", |a, b| a.running.cmp(&b.running)),
    ("price", |a, b| money(a.price, b.price)),
    ("usd", |a, b| money(a.usd, b.usd)),
    ("since", |a, b| a.since.cmp(&b.since)),
];
const POOLS: Columns<PoolRow> = &[
    ("id", |a, b| a.id.cmp(&b.id)),
    ("state", |a, b| a.state.cmp(&b.state)),
    ("region", |a, b| a.region.cmp(&b.region)),
    ("zone", |a, b| a.zone.cmp(&b.zone)),
    ("instance_type", |a, b| a.instance_type.cmp(&b.instance_type)),
    ("market", |a, b| a.market.cmp(&b.market)),
    ("machines", |a, b| a.machines.cmp(&b.machines)),
    ("usd_per_hour", |a, b| a.usd_per_hour.total_cmp(&b.usd_per_hour)),
    ("price", |a, b| money(a.price, b.price)),
    ("on_demand_price", |a, b| {
        money(a.on_demand_price, b.on_demand_price)
    }),
];

const JOB_STATES: &str = "live open running waiting done cancelled";
const WORKER_STATES: &str = "live pending booting serving draining noticed stopping stopped starting ending ended reclaimed left lost";
const POOL_STATES: &str = "open avoided overpriced closed banned";

fn money(a: Option<f64>, b: Option<f64>) -> Ordering {
    a.unwrap_or(-1.0).total_cmp(&b.unwrap_or(-1.0))
}

/// Checks a request against a table's columns and states, and returns the order that it asks for.
fn check<Row>(
    request: &MapTableRequest,
    columns: Columns<Row>,
    states: &str,
) -> Result<Order<Row>, ApiError> {
    if request.search.len() > SEARCH_BYTES_MAX {
        let why = format!("must be at most {SEARCH_BYTES_MAX} bytes");
        return Err(ApiError::invalid("search", why));
    }
    if !request.state.is_empty() && states.split(' ').all(|state| state != request.state) {
        return Err(ApiError::invalid("state", format!("must be one of: {states}")));
    }
    let found = (columns.iter()).find(|(name, _)| request.sort.is_empty() || *name == request.sort);
    found.map(|(_, order)| *order).ok_or_else(|| {
        let names: Vec<&str> = columns.iter().map(|(name, _)| *name).collect();
        ApiError::invalid("sort", format!("must be one of: {}", names.join(" ")))
    })
}

/// The page that a request asks for, as JSON.
pub(super) async fn page(
    node: &Arc<dyn Node>,
    latest: Arc<Latest>,
    audience: &Audience,
    request: &MapTableRequest,
) -> Result<Bytes, ApiError> {
    let (limit, text) = (page_size(request.limit)?, request.search.trim().to_lowercase());
    let has_text = |own: &str| own.to_lowercase().contains(&text);
    let has_state = |state: &str| match request.state.as_str() {
        "" => true,
        "live" => !["ended", "reclaimed", "left", "lost"].contains(&state),
        wanted => wanted == state,
    };
    match request.table.as_str() {
        "jobs" => {
            let query = SearchJobs {
                order: check(request, JOBS, JOB_STATES)?,
                own: audience.is_some(),
                text: request.search.trim().to_owned(),
                state: request.state.clone(),
                descending: request.descending,
                offset: request.offset as usize,
                limit,
            };
            let found = view(node, audience, query).await?;
            Ok(json(&Table {
                rows: found.jobs.iter().map(job_row).collect(),
                total: found.total,
                complete: found.is_complete,
            }))
        }
        "workers" => {
            let order = check(request, WORKERS, WORKER_STATES)?;
            let mut rows = workers(node, audience).await?;
            rows.retain(|row| {
                has_state(&row.state) && (has_text(&row.id) || row.pool.as_deref().is_some_and(has_text))
            });
            Ok(cut(rows, order, request, limit))
        }
        "pools" => {
            let order = check(request, POOLS, POOL_STATES)?;
            let mut rows = pools(&latest, audience);
            rows.retain(|row| has_state(&row.state) && has_text(&row.id));
            Ok(cut(rows, order, request, limit))
        }
        _ => Err(ApiError::invalid("table", "must be jobs, workers or pools")),
    }
}

fn cut<Row: Serialize>(
    mut rows: Vec<Row>,
    order: Order<Row>,
    request: &MapTableRequest,
    limit: usize,
) -> Bytes {
    rows.sort_by(order);
    if request.descending {
        rows.reverse();
    }
    json(&Table {
        total: rows.len(),
        rows: rows
            .into_iter()
            .skip(request.offset as usize)
            .take(limit)
            .collect(),
        complete: true,
    })
}

fn job_row(view: &JobView) -> JobRow {
    let job = &view.job;
    JobRow {
        id: view.id.to_string(),
        name: clean(&job.name),
        environment: view.environment.clone(),
        recogniser: view.spec.name().to_owned(),
        state: job_state(job).to_owned(),
        photos: job.tasks,
        waiting: job.waiting(),
        running: job.assigned,
        failed: job.failed,
        late: job.late,
        usd: dollars(job.cost),
        opened_at: time(job.opened.0),
        deadline_at: job.deadline.map(|at| time(at.0)),
    }
}

/// All pools that an audience may see.
pub(super) fn pools(latest: &Latest, audience: &Audience) -> Vec<PoolRow> {
    match audience {
        None => latest.pools.clone(),
        Some(_) => latest.sample.frame(audience).pools,
    }
}

/// One row for each name: the newest session of a worker, joined with the bought machine of that name.
async fn workers(node: &Arc<dyn Node>, audience: &Audience) -> Result<Vec<WorkerRow>, NodeError> {
    let own = audience.is_some();
    let located = |id: &str, pool: &Pool| WorkerRow {
        id: clean(id),
        pool: market(pool).map(|_| clean(&pool_id(pool))),
        region: clean(&pool.region),
        market: market(pool),
        ..WorkerRow::default()
    };
    let mut rows: BTreeMap<String, WorkerRow> = BTreeMap::new();
    for one in view(node, audience, ListWorkers { own }).await? {
        let state = match one.worker.state {
            SessionState::Active => "serving",
            SessionState::Draining => "draining",
            SessionState::Left => "left",
            SessionState::Lost => "lost",
        };
        let join = one.worker.join;
        let row = WorkerRow {
            state: state.to_owned(),
            slots: join.slots,
            running: one.assigned,
            since: time(one.worker.joined.0),
            ..located(&join.name, &join.pool)
        };
        rows.insert(join.name, row);
    }
    for (id, machine, state) in view(node, audience, ListMachines { own }).await? {
        let worker = rows.remove(&id.0).unwrap_or_default();
        let row = WorkerRow {
            state: state.to_owned(),
            slots: worker.slots,
            running: worker.running,
            price: Some(machine.price.dollars()),
            usd: Some(dollars(machine.paid)),
            since: time(machine.wanted.0),
            ..located(&id.0, &machine.pool)
        };
        rows.insert(id.0, row);
    }
    Ok(rows.into_values().collect())
}
