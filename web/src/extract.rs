//! Parts of requests that several routes share.

use std::time::Duration;

use axum::extract::FromRequestParts;
use http::request::Parts;
use serde::Deserialize;
use utoipa::IntoParams;

use crate::Problem;
use crate::headers::items;

/// Longest wait that `Prefer: wait` gets.
const WAIT_MAX: Duration = Duration::from_secs(60);
/// Number of items in a page if the request names none.
const PAGE_DEFAULT: u32 = 100;

/// For how long the caller wants to wait for the final answer; zero without `Prefer: wait` (RFC 7240).
#[derive(Clone, Copy, Debug, IntoParams)]
#[into_params(names("Prefer"), parameter_in = Header)]
pub struct Wait(
    /// `wait=60` holds the request until the answer is final, for at most that many seconds. More than 60 count as 60.
    #[param(value_type = Option<String>, example = "wait=60")]
    pub Duration,
);

impl<S: Sync> FromRequestParts<S> for Wait {
    type Rejection = !;

    async fn from_request_parts(parts: &mut Parts, _: &S) -> Result<Wait, !> {
        // The RFC demands that a preference which is not understood is ignored.
        let seconds = items(&parts.headers, "prefer", ',').find_map(|item| {
            let (name, value) = item.split(';').next()?.split_once('=')?;
            let seconds = value.trim().trim_matches('"').parse::<u64>().ok();
            seconds.filter(|_| name.trim().eq_ignore_ascii_case("wait"))
        });
        Ok(Wait(Duration::from_secs(seconds.unwrap_or(0)).min(WAIT_MAX)))
    }
}

/// Which page of a list the caller wants.
#[derive(Clone, Debug, Default, Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
pub struct Paging {
    /// `next` of the page before; leave it out for the first page.
    pub cursor: Option<String>,
    /// Maximum number of items in the page; 100 by default.
    #[param(minimum = 1)]
    pub limit: Option<u32>,
}

impl Paging {
    /// The number in the cursor; 0 for the first page.
    pub fn number(&self) -> Result<u64, Problem> {
        let number = self.cursor.as_deref().map_or(Ok(0), str::parse);
        number.map_err(|_| Problem::invalid("cursor", "the cursor must be that of the page before"))
    }

    /// The size of the page. A larger wish than `max` gets `max`.
    pub fn limit(&self, max: u32) -> Result<u32, Problem> {
        match self.limit {
            Some(0) => Err(Problem::invalid("limit", "limit must be at least 1")),
            limit => Ok(limit.unwrap_or(PAGE_DEFAULT).min(max)),
        }
    }
}

/// Refuses a photo's URL unless it names another machine. A web caller must not reach the files of a worker, nor name
/// those of the file store.
pub fn check_photo_url(field: &str, url: &str) -> Result<(), Problem> {
    let schemes = ["https://", "http://", "s3://"];
    if schemes.iter().any(|scheme| url.starts_with(scheme)) {
        return Ok(());
    }
    let why = "a photo's URL must begin with https://, http:// or s3://";
    Err(Problem::invalid(field, why))
}
