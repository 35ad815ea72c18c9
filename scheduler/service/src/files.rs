//! What the calls that send or get files have in common.

use rebound_proto::v1;
use rebound_tls::Who;

use crate::backend::Parts;
use crate::context::{CallContext, Principal};
use crate::error::{ApiError, ErrorCode};

/// A file that a client or a worker sends.
pub struct Upload {
    /// The sha256 of the content.
    pub digest: String,
    /// The photos that a worker holds. They say to which environment the file belongs.
    pub claim: Option<v1::Claim>,
    pub content: Parts,
}

/// The claim, if it names the worker that the caller's certificate names.
pub fn proven<'a>(call: &CallContext, claim: Option<&'a v1::Claim>) -> Result<&'a v1::Claim, ApiError> {
    let claim = claim.ok_or_else(|| ApiError::new(ErrorCode::InvalidArgument, "claim: must be set"))?;
    match call.principal() {
        Principal::Holder(Who::Worker(machine)) if *machine != claim.worker => {
            Err(ApiError::denied(format!(
                "claim: this is the certificate of machine {machine:?}, not of {:?}",
                claim.worker
            )))
        }
        _ => Ok(claim),
    }
}
