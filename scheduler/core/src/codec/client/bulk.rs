//! Messages about bulk jobs, and about letting a job go on.

use rebound_proto::v1;

use super::invalid;
use crate::command::{Deadline, Spec};
use crate::limits::{ROW_BYTES_MAX, URI_BYTES_MAX};
use crate::place::destination;
use crate::reply::CommandError;
use crate::state::ResumeJob;
use crate::state::bulk::{Bulk, BulkTerms};
use crate::types::{JobId, MicroUsd, Time};

pub(super) fn terms(wire: v1::Bulk) -> Result<BulkTerms, CommandError> {
    Ok(BulkTerms {
        total: wire.total,
        columns: wire
            .columns
            .into_iter()
            .map(|column| (column.name, column.kind))
            .collect(),
        destination: match &*wire.destination {
            "" => String::new(),
            text => destination(text).map_err(|why| invalid("spec.destination", &why))?,
        },
        max_cost: MicroUsd(wire.max_micro_usd),
    })
}

/// The value of [`Spec::row_bytes`]. It is rounded up, so that similar jobs share a spec.
pub(super) fn row_bytes(wire: &v1::Bulk) -> u32 {
    let bytes = match wire.row_bytes as usize {
        _ if wire.columns.is_empty() => 0,
        0 => ROW_BYTES_MAX,
        stated => stated.clamp(URI_BYTES_MAX, ROW_BYTES_MAX).next_power_of_two(),
    };
    bytes as u32
}

/// The protobuf messages of a job's columns.
pub fn columns_out(terms: &BulkTerms) -> Vec<v1::Column> {
    let column = |(name, kind): &(String, i32)| v1::Column {
        name: name.clone(),
        kind: *kind,
    };
    terms.columns.iter().map(column).collect()
}

pub(super) fn terms_out(terms: &BulkTerms, spec: &Spec) -> v1::Bulk {
    v1::Bulk {
        total: 0,
        columns: columns_out(terms),
        row_bytes: spec.row_bytes,
        destination: terms.destination.clone(),
        max_micro_usd: terms.max_cost.0,
    }
}

pub(super) fn delivery(bulk: &Bulk) -> Option<v1::JobDelivery> {
    (!bulk.terms.destination.is_empty()).then(|| v1::JobDelivery {
        rows: bulk.rows,
        parts: bulk.parts,
        complete: bulk.is_settled,
        error: String::new(),
    })
}

/// Converts a request to let a job go on.
pub fn resume(wire: v1::ResumeRequest) -> ResumeJob {
    ResumeJob {
        job: JobId(wire.job),
        recogniser: wire.recogniser,
        deadline: match wire.deadline {
            None => Deadline::None,
            Some(v1::resume_request::Deadline::DeadlineInUs(us)) => Deadline::In(us),
            Some(v1::resume_request::Deadline::DeadlineAtUs(us)) => Deadline::At(Time(us)),
        },
        max_cost: wire.max_micro_usd.map(MicroUsd),
    }
}
