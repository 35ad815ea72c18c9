//! What is checked for a bulk job before it reaches the log, and the call that quotes a job.

use std::time::Duration;

use rebound_core::codec::{client, inputs_out};
use rebound_core::command::Open;
use rebound_core::leader::SpeedBasis;
use rebound_core::plan::{Estimate, Fleet, NoEstimate, estimate};
use rebound_core::policy::{MINUTE_CHEAP, MINUTE_SOON};
use rebound_core::query::{GetBulk, GetQuote, MayWrite, QuoteView};
use rebound_core::records::Photos;
use rebound_core::reply::CommandError;
use rebound_core::state::bulk::BulkTerms;
use rebound_core::types::Time;
use rebound_core::write::Append;
use rebound_proto::{input, v1};
use rebound_tables::Schema;

use crate::backend::NodeError;
use crate::context::{CallContext, Scope};
use crate::error::ApiError;
use crate::service::Service;

/// The market prices a recogniser only once it is asked for. A quote looks so often, with this pause, whether it has.
const PRICED_WITHIN: (u32, Duration) = (25, Duration::from_millis(200));

fn invalid(field: &'static str, why: String) -> NodeError {
    CommandError::Invalid { field, why }.into()
}

pub(super) async fn check_open(
    service: &Service,
    call: &CallContext,
    timeout_us: u64,
    open: &Open,
) -> Result<(), NodeError> {
    let Some(terms) = &open.bulk else {
        return Ok(());
    };
    check_rows(service, terms, 0, &open.photos).await?;
    check_destination(service, call, timeout_us, &terms.destination).await
}

pub(super) async fn check_append(
    service: &Service,
    call: &CallContext,
    timeout_us: u64,
    append: &Append,
) -> Result<(), NodeError> {
    if append.photos.iter().all(|photo| input::split(photo).1.is_empty()) {
        return Ok(());
    }
    match service
        .read(
            call,
            timeout_us,
            GetBulk {
                job: append.job,
                rows: 0,
            },
        )
        .await
    {
        Ok(known) => check_rows(service, &known.bulk.terms, append.offset, &append.photos).await,
        // The leader says what is wrong with rows for a job that has no columns.
        Err(error) if error.rejection().is_some() => Ok(()),
        Err(error) => Err(error),
    }
}

/// Refuses rows that could not be written with the job's columns. `first` is the index of the first task.
async fn check_rows(
    service: &Service,
    terms: &BulkTerms,
    first: u64,
    photos: &Photos,
) -> Result<(), NodeError> {
    let schema =
        Schema::new(&client::columns_out(terms)).map_err(|why| invalid("spec.columns", why.to_string()))?;
    let photos = photos.clone();
    let check = move || {
        photos.iter().zip(first..).try_for_each(|(photo, task)| {
            let checked = schema.cells(input::split(photo).1);
            checked
                .map(drop)
                .map_err(|why| invalid("photos.row", format!("that of task {task} {why}")))
        })
    };
    service.compute(check).await?
}

/// Refuses a destination that the caller may not use, or that takes no files. The servers write with their own rights, so
/// only admins are free to choose.
pub(super) async fn check_destination(
    service: &Service,
    call: &CallContext,
    timeout_us: u64,
    destination: &str,
) -> Result<(), NodeError> {
    if destination.is_empty() {
        return Ok(());
    }
    let is_allowed = service
        .read(call, timeout_us, MayWrite(destination.to_owned()))
        .await?;
    if !is_allowed && call.scope() != Scope::All {
        let environment = call.environment();
        service.audit(
            call,
            "Jobs/Open",
            "a destination is in no place of the environment",
        );
        let why = format!(
            "environment {environment} may not write to {destination}; an admin allows that with `rebound operator \
             environment set {environment} --results PREFIX`"
        );
        return Err(invalid("spec.destination", why));
    }
    let checked = service.receivers.check_destination(destination).await;
    checked.map_err(|error| invalid("spec.destination", error.to_string()))
}

pub(super) async fn quote(
    service: &Service,
    call: &CallContext,
    request: v1::QuoteRequest,
) -> Result<v1::QuoteReply, ApiError> {
    let (timeout_us, spec) = (request.timeout_us, request.spec);
    let (open, _) = client::open(v1::OpenRequest {
        spec,
        ..Default::default()
    })?;
    let query = GetQuote {
        destination: open.bulk.map(|terms| terms.destination).unwrap_or_default(),
        spec: open.spec,
        deadline: open.deadline,
        tasks: request.tasks,
    };
    check_destination(service, call, timeout_us, &query.destination).await?;
    let mut looks = 1;
    loop {
        let view = service.read(call, timeout_us, query.clone()).await?;
        let (reply, error) = service.compute(move || reply(view)).await?;
        if error != Some(NoEstimate::Unpriced) || looks == PRICED_WITHIN.0 {
            return Ok(reply);
        }
        looks += 1;
        tokio::time::sleep(PRICED_WITHIN.1).await;
    }
}

fn reply(view: QuoteView) -> (v1::QuoteReply, Option<NoEstimate>) {
    let mut reply = v1::QuoteReply {
        inputs: inputs_out(&view.inputs),
        takes_bulk: view.takes_bulk,
        tasks_max: view.tasks_max,
        bytes_max: view.bytes_max,
        writers: view.writers.iter().map(|job| job.0).collect(),
        ..Default::default()
    };
    let Some((fleet, basis)) = view.fleet else {
        return (reply, None);
    };
    reply.set_basis(match basis {
        SpeedBasis::Guess => v1::SpeedBasis::Guess,
        SpeedBasis::Sample => v1::SpeedBasis::Sample,
        SpeedBasis::Measured => v1::SpeedBasis::Measured,
    });
    match plans(view.start, *fleet) {
        Ok(plans) => [reply.as_asked, reply.cheap, reply.soon] = plans.map(Some),
        Err(error) => {
            reply.why_not = error.to_string();
            return (reply, Some(error));
        }
    }
    (reply, None)
}

/// The plans with the job's own hurry, with the least, and with the most.
fn plans(start: Time, mut fleet: Fleet) -> Result<[v1::quote_reply::Plan; 3], NoEstimate> {
    let (spec, due) = (fleet.needs[0].spec, fleet.needs[0].due[0].0);
    let plan = |Estimate { cost, done, machines }| v1::quote_reply::Plan {
        cost_micro_usd: cost.0,
        done_us: done.0,
        machines,
        too_late: due.is_some_and(|due| due < done),
    };
    let as_asked = estimate(start, &fleet)?;
    let mut with = |minute| {
        fleet.urgency.asked.insert(spec, minute);
        estimate(start, &fleet)
    };
    Ok([as_asked, with(MINUTE_CHEAP)?, with(MINUTE_SOON)?].map(plan))
}
