//! The services `Files`, for clients, and `Galleries`, for workers. [`crate::files`] and [`crate::galleries`] do the
//! work.

use bytes::Bytes;
use futures_util::stream::{BoxStream, once};
use futures_util::{Stream, StreamExt as _, TryStreamExt as _};
use rebound_core::reply::{Refused, Rejected};
use rebound_core::types::ReplicaId;
use rebound_proto::v1;
use rebound_proto::v1::files_server::{self, FilesServer};
use rebound_proto::v1::galleries_server::{self, GalleriesServer};
use rebound_tls::Who;
use tonic::service::Routes;
use tonic::service::interceptor::InterceptedService;
use tonic::{Extensions, Request, Response, Status, Streaming};

use super::agents::first_word;
use super::{AGENT_MESSAGE_BYTES_MAX, ANSWER_BYTES_MAX, Api, From, check_protocol};
use crate::entrance::Entrance;
use crate::files::{DIGESTS_MAX, FILE_BYTES_MAX, FileError, Files, Name, Parts};
use crate::galleries::{Galleries, GalleryError};
use crate::gate::{Gate, Principal};

type Answers<A> = Result<Response<A>, Status>;

/// The stream of a file's parts to its caller.
pub(crate) type FileParts = BoxStream<'static, Result<v1::FilePart, Status>>;

/// Maximum number of bytes in the unfinished uploads of all clients together. They wait on the disk, not in memory.
const UPLOAD_BYTES_COMING_MAX: u64 = 4 * FILE_BYTES_MAX;
/// Maximum number of galleries in a list.
const GALLERIES_LISTED: usize = 16;

/// Adds both services, with their limits.
pub(super) fn add(routes: Routes, api: &Api, entrance: &Entrance, gate: &Gate) -> Routes {
    let files = FilesServer::new(api.clone())
        .max_decoding_message_size(AGENT_MESSAGE_BYTES_MAX)
        .max_encoding_message_size(ANSWER_BYTES_MAX);
    let files = entrance.apart(UPLOAD_BYTES_COMING_MAX).guard(gate.guard(files));
    let galleries = GalleriesServer::new(api.clone()).max_decoding_message_size(AGENT_MESSAGE_BYTES_MAX);
    routes
        .add_service(InterceptedService::new(files, check_protocol))
        .add_service(gate.guard(galleries))
}

/// The content of an upload: that of its first message, then that of the others.
pub(crate) fn uploaded(
    first: Bytes,
    others: impl Stream<Item = Result<Bytes, Status>> + Send + 'static,
) -> Parts {
    let broke =
        |status: Status| FileError::Unavailable(format!("the upload broke off: {}", status.message()));
    once(std::future::ready(Ok(first)))
        .chain(others.map_err(broke))
        .boxed()
}

/// The name and the content of the file that a client or a worker puts.
fn incoming(
    environment: &str,
    first: v1::PutFileRequest,
    others: Streaming<v1::PutFileRequest>,
) -> Result<(Name, Parts), FileError> {
    let name = Name::new(environment, first.digest.parse()?)?;
    Ok((
        name,
        uploaded(first.content, others.map_ok(|message| message.content)),
    ))
}

/// The answer to a call that gets a file.
pub(crate) fn sent(parts: Parts) -> Response<FileParts> {
    Response::new(
        parts
            .map_ok(|content| v1::FilePart { content })
            .map_err(Status::from)
            .boxed(),
    )
}

impl Api {
    /// Makes the services answer calls about files and galleries.
    #[must_use]
    pub fn storing(self, files: Files, galleries: Galleries) -> Api {
        let files = Some((files, galleries));
        Api { files, ..self }
    }

    fn store(&self) -> Result<&(Files, Galleries), Status> {
        self.files
            .as_ref()
            .ok_or_else(|| Status::unimplemented("this server has no file store"))
    }

    pub(crate) fn files(&self) -> Result<&Files, Status> {
        Ok(&self.store()?.0)
    }

    pub(crate) fn galleries(&self) -> Result<&Galleries, Status> {
        Ok(&self.store()?.1)
    }

    fn leader(&self) -> Option<ReplicaId> {
        *self.handle.leader().borrow()
    }

    /// Refuses a call unless this server leads. The leader must learn which files are about to be used, because it
    /// deletes the unused ones.
    fn must_lead(&self) -> Result<(), Status> {
        let leader = self.leader();
        if leader != Some(self.roster.own()) {
            return Err(self.status(&Refused::NotLeader { leader }));
        }
        Ok(())
    }

    async fn get_file(&self, environment: &str, digest: &str) -> Answers<FileParts> {
        let name = Name::new(environment, digest.parse()?)?;
        Ok(sent(self.files()?.get(&name).await?))
    }

    /// The environment whose files the calling worker may use.
    async fn claimed(&self, extensions: &Extensions, claim: Option<&v1::Claim>) -> Result<String, Status> {
        let environment = self.galleries()?.environment(proven(extensions, claim)?).await;
        environment.map_err(|refused| self.unclaimed(&refused))
    }

    /// The status of a worker's refused call. "Not found" is kept for files.
    fn unclaimed(&self, refused: &Refused) -> Status {
        match refused {
            Refused::Rejected(Rejected::NotFound { .. }) => {
                Status::permission_denied("claim: this worker holds no such photos")
            }
            other => self.status(other),
        }
    }

    /// Answers a worker's question about a gallery. This server must lead.
    pub(crate) async fn answer_gallery(
        &self,
        request: v1::GalleryRequest,
    ) -> Result<v1::GalleryReply, Status> {
        self.must_lead()?;
        match self.galleries()?.ask(request).await {
            Ok(next) => Ok(v1::GalleryReply { next: Some(next) }),
            Err(GalleryError::Refused(refused)) => Err(self.unclaimed(&refused)),
            Err(GalleryError::File(error)) => Err(error.into()),
        }
    }
}

/// The claim, if it names the worker that the caller's certificate names.
fn proven<'a>(extensions: &Extensions, claim: Option<&'a v1::Claim>) -> Result<&'a v1::Claim, Status> {
    let claim = claim.ok_or_else(|| Status::invalid_argument("claim: must be set"))?;
    match extensions.get::<Principal>() {
        Some(Principal::Holder(Who::Worker(machine))) if *machine != claim.worker => {
            Err(Status::permission_denied(format!(
                "claim: this is the certificate of machine {machine:?}, not of {:?}",
                claim.worker
            )))
        }
        _ => Ok(claim),
    }
}

#[tonic::async_trait]
impl files_server::Files for Api {
    type GetStream = FileParts;

    async fn put(&self, request: Request<Streaming<v1::PutFileRequest>>) -> Answers<v1::PutFileReply> {
        self.must_lead()?;
        let from = From::of(&request);
        let mut messages = request.into_inner();
        let first = first_word(&mut messages).await?;
        let (name, parts) = incoming(&from.caller.environment, first, messages)?;
        self.files()?.put_for_client(&name, parts).await?;
        Ok(Response::new(v1::PutFileReply {}))
    }

    async fn get(&self, request: Request<v1::GetFileRequest>) -> Answers<FileParts> {
        let from = From::of(&request);
        self.get_file(&from.caller.environment, &request.into_inner().digest)
            .await
    }

    async fn missing(&self, request: Request<v1::MissingFilesRequest>) -> Answers<v1::MissingFilesReply> {
        self.must_lead()?;
        let from = From::of(&request);
        let digests = request.into_inner().digests;
        if digests.len() > DIGESTS_MAX {
            return Err(FileError::Invalid(format!("digests: must be at most {DIGESTS_MAX}")).into());
        }
        let digests = self
            .files()?
            .unsafe_or_missing(&from.caller.environment, &digests)
            .await?;
        Ok(Response::new(v1::MissingFilesReply { digests }))
    }

    async fn galleries(&self, request: Request<v1::GalleriesRequest>) -> Answers<v1::GalleriesReply> {
        let from = From::of(&request);
        let galleries = Api::galleries(self)?.list(&from.caller.environment).await;
        let mut galleries = galleries.map_err(|refused| self.status(&refused))?;
        galleries.truncate(GALLERIES_LISTED);
        Ok(Response::new(v1::GalleriesReply { galleries }))
    }
}

#[tonic::async_trait]
impl galleries_server::Galleries for Api {
    type GetStream = FileParts;

    async fn ask(&self, request: Request<v1::GalleryRequest>) -> Answers<v1::GalleryReply> {
        let (_, extensions, request) = request.into_parts();
        proven(&extensions, request.claim.as_ref())?;
        // An agent asks the server that has its stream. That is a follower if the agent cannot reach the leader.
        let reply = match self.leader().filter(|leader| *leader != self.roster.own()) {
            Some(leader) => self.files()?.ask_leader(leader, request).await,
            None => self.answer_gallery(request).await,
        };
        reply.map(Response::new)
    }

    async fn put(&self, request: Request<Streaming<v1::PutFileRequest>>) -> Answers<v1::PutFileReply> {
        let (_, extensions, mut messages) = request.into_parts();
        let first: v1::PutFileRequest = first_word(&mut messages).await?;
        let environment = self.claimed(&extensions, first.claim.as_ref()).await?;
        let (name, parts) = incoming(&environment, first, messages)?;
        self.files()?.put(&name, parts).await?;
        Ok(Response::new(v1::PutFileReply {}))
    }

    async fn get(&self, request: Request<v1::GetFileRequest>) -> Answers<FileParts> {
        let (_, extensions, request) = request.into_parts();
        let environment = self.claimed(&extensions, request.claim.as_ref()).await?;
        self.get_file(&environment, &request.digest).await
    }
}
