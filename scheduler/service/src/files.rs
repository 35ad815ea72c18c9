//! The calls with which clients and workers put and get files, and the books on which files are in use.

use std::collections::BTreeMap;
use std::ops::Deref;
use std::sync::Arc;

use rebound_core::limits::ENVIRONMENTS_MAX;
use rebound_memory::Cache;
use rebound_proto::v1;

use crate::application::Application;
use crate::authz::{READ, READ_REPORT, Rule, SUBMIT};
use crate::backend::{DIGESTS_MAX, Digest, FileError, Name, Parts};
use crate::calls;
use crate::context::CallContext;
use crate::error::ApiError;
use crate::service::Service;

mod answers;
mod claims;
mod fates;
mod upload;
mod usage;

pub use claims::{proven, run_owner, unclaimed};
pub use upload::{Upload, content};

/// The environment of the file store that holds the pushed versions of recognisers. No tenant lives in it.
pub const VERSIONS: &str = "_recognisers";

/// The files of one server's scheduler and application. It dereferences to the [`Service`].
pub struct FileService {
    service: Arc<Service>,
    application: Arc<dyn Application>,
    /// The files with the answers of each environment's ended jobs, by job and number of results.
    answer_files: Cache<BTreeMap<(u64, u64), Vec<Digest>>>,
}

impl FileService {
    pub fn new(service: Arc<Service>, application: Arc<dyn Application>) -> FileService {
        FileService {
            service,
            application,
            answer_files: Cache::new(ENVIRONMENTS_MAX),
        }
    }
}

impl Deref for FileService {
    type Target = Service;

    fn deref(&self) -> &Service {
        &self.service
    }
}

calls! {
    /// The calls of clients about files.
    Files(FileService);
    "Files/Put", SUBMIT => put(Upload) -> v1::PutFileReply;
    "Files/Get", READ_REPORT => get(v1::GetFileRequest) -> Parts;
    "Files/Missing", READ => missing(v1::MissingFilesRequest) -> v1::MissingFilesReply;
}

calls! {
    /// The calls of workers about the files of the environment for which they work, such as large answers.
    WorkerFiles(FileService);
    "Galleries/Put", Rule::Worker => put_claimed(Upload) -> v1::PutFileReply;
    "Galleries/Get", Rule::Worker => get_claimed(v1::GetFileRequest) -> Parts;
}

async fn put(service: &Service, call: &CallContext, request: Upload) -> Result<v1::PutFileReply, ApiError> {
    put_into(service, call.environment(), request).await
}

/// Stores a client's file.
pub(crate) async fn put_into(
    service: &Service,
    environment: &str,
    request: Upload,
) -> Result<v1::PutFileReply, ApiError> {
    // The leader must learn which files are about to be used, because it deletes the unused ones.
    service.must_lead()?;
    let name = Name::new(environment, request.digest.parse()?)?;
    service.files.put_for_client(&name, request.content).await?;
    Ok(v1::PutFileReply {})
}

async fn get(
    service: &FileService,
    call: &CallContext,
    request: v1::GetFileRequest,
) -> Result<Parts, ApiError> {
    let name = Name::new(call.environment(), request.digest.parse()?)?;
    if !call.sees_all_visits() {
        service.application.check_shared_file(call, name.digest).await?;
    }
    Ok(service.files.get(&name).await?)
}

async fn missing(
    service: &Service,
    call: &CallContext,
    request: v1::MissingFilesRequest,
) -> Result<v1::MissingFilesReply, ApiError> {
    missing_in(service, call.environment(), request).await
}

/// Tells a client which files it must send.
pub(crate) async fn missing_in(
    service: &Service,
    environment: &str,
    request: v1::MissingFilesRequest,
) -> Result<v1::MissingFilesReply, ApiError> {
    service.must_lead()?;
    if request.digests.len() > DIGESTS_MAX {
        return Err(FileError::Invalid(format!("digests: must be at most {DIGESTS_MAX}")).into());
    }
    let digests = service
        .files
        .unsafe_or_missing(environment, &request.digests)
        .await?;
    Ok(v1::MissingFilesReply { digests })
}

async fn put_claimed(
    service: &FileService,
    call: &CallContext,
    request: Upload,
) -> Result<v1::PutFileReply, ApiError> {
    let name = claimed(service, call, request.claim.as_ref(), &request.digest).await?;
    service.files.put(&name, request.content).await?;
    Ok(v1::PutFileReply {})
}

async fn get_claimed(
    service: &FileService,
    call: &CallContext,
    request: v1::GetFileRequest,
) -> Result<Parts, ApiError> {
    let name = claimed(service, call, request.claim.as_ref(), &request.digest).await?;
    Ok(service.files.get(&name).await?)
}

/// The file with this digest in the environment whose files the calling worker may use.
async fn claimed(
    service: &FileService,
    call: &CallContext,
    claim: Option<&v1::Claim>,
    digest: &str,
) -> Result<Name, ApiError> {
    let claim = proven(call, claim)?;
    let environment = match service.application.leased_environment(claim) {
        Some(environment) => environment,
        None => run_owner(&service.node, &service.documents, claim)
            .await
            .map_err(unclaimed)?,
    };
    Ok(Name::new(&environment, digest.parse()?)?)
}
