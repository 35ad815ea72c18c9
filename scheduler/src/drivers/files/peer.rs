//! Copies of files in another server's folder.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use futures_util::stream::once;
use futures_util::{FutureExt as _, StreamExt as _, TryStreamExt as _};
use rebound_core::limits::FRAME_BYTES_MAX;
use rebound_core::types::ReplicaId;
use rebound_progress::Progress;
use rebound_proto::v1;
use rebound_proto::v1::copies_client::CopiesClient;
use rebound_service::backend::{FileError, Name, Parts};
use tokio::sync::Semaphore;
use tonic::transport::Channel;
use tonic::{Code, Response, Status};

use super::holder::{COPY_TIMEOUT, Holder};
use super::parts;
use crate::drivers::peers;
use crate::drivers::peers::roster::Roster;

/// Time limit of a call to another server that moves no file.
const CALL_TIMEOUT: Duration = Duration::from_secs(5);
/// Maximum number of files on their way to one other server. Further ones are refused, so that a server that hangs ties
/// up little.
const COPIES_MAX: usize = 64;

type Client = CopiesClient<Channel>;

/// Another server, with a connection for files. It is apart from raft's, so that no file delays raft's messages.
pub(super) struct Peer {
    id: ReplicaId,
    roster: Arc<Roster>,
    /// The connection, and the address that it leads to.
    channel: Mutex<Option<(String, Channel)>>,
    copies: Semaphore,
}

impl Peer {
    pub fn new(id: ReplicaId, roster: Arc<Roster>) -> Peer {
        Peer {
            id,
            roster,
            channel: Mutex::default(),
            copies: Semaphore::new(COPIES_MAX),
        }
    }

    /// Makes one call, on a new connection if need be.
    pub async fn call<A, Sent>(&self, limit: Duration, send: impl FnOnce(Client) -> Sent) -> Result<A, Status>
    where
        Sent: Future<Output = Result<Response<A>, Status>>,
    {
        self.transfer(limit, &Progress::default(), send).await
    }

    /// Like [`Peer::call`], but the limit begins anew with each progress.
    async fn transfer<A, Sent>(
        &self,
        limit: Duration,
        progress: &Progress,
        send: impl FnOnce(Client) -> Sent,
    ) -> Result<A, Status>
    where
        Sent: Future<Output = Result<Response<A>, Status>>,
    {
        let lock = || self.channel.lock().unwrap_or_else(PoisonError::into_inner);
        let address = self.roster.peer_address(self.id).unwrap_or_default();
        let known = lock().clone().filter(|(known, _)| *known == address);
        let call = async {
            let channel = match known {
                Some((_, channel)) => channel,
                None => {
                    let connecting = peers::connect_to(&address, self.id, self.roster.security());
                    let channel = connecting.await.map_err(Status::unavailable)?;
                    *lock() = Some((address, channel.clone()));
                    channel
                }
            };
            send(CopiesClient::new(channel).max_decoding_message_size(FRAME_BYTES_MAX)).await
        };
        let silent = |_| Err(Status::unavailable(format!("no answer within {limit:?}")));
        let answer = progress.watch(limit, call).await.unwrap_or_else(silent);
        // The other server judges a connection by the certificate of its handshake, which may have expired since.
        if answer
            .as_ref()
            .is_err_and(|status| status.code() == Code::Unauthenticated)
        {
            *lock() = None;
        }
        answer.map(Response::into_inner)
    }

    /// A request about files that all belong to one environment.
    fn request(&self, names: &[Name]) -> v1::CopyRequest {
        v1::CopyRequest {
            hello: Some(self.roster.hello(self.id)),
            environment: names
                .first()
                .map(|name| name.environment.clone())
                .unwrap_or_default(),
            digests: names.iter().map(Name::key).collect(),
            ..Default::default()
        }
    }

    /// Turns this server's refusal into an error.
    fn failed(&self) -> impl Fn(Status) -> FileError + use<> {
        let id = self.id;
        move |status| {
            let why = format!("server {id}: {}", status.message());
            match status.code() {
                Code::ResourceExhausted => FileError::Full(why),
                _ => FileError::Unavailable(why),
            }
        }
    }
}

#[tonic::async_trait]
impl Holder for Peer {
    async fn put(&self, name: &Name, parts: Parts) -> Result<(), FileError> {
        let busy = |_| self.failed()(Status::unavailable("too many files are on their way"));
        let _permit = self.copies.try_acquire().map_err(busy)?;
        let head = self.request(std::slice::from_ref(name));
        // If a part cannot be read, the stream ends early. The other server then refuses the file for its digest.
        let content = parts.take_while(|part| std::future::ready(part.is_ok()));
        let progress = Progress::default();
        let taken = progress.clone();
        let content = content.inspect_ok(move |part| taken.moved(part.len()));
        let content = content.map(|part| v1::CopyRequest {
            content: part.unwrap_or_default(),
            ..Default::default()
        });
        let messages = once(std::future::ready(head)).chain(content).boxed();
        let send = |mut client: Client| async move { client.put(messages).boxed().await };
        self.transfer(COPY_TIMEOUT, &progress, send)
            .await
            .map_err(self.failed())?;
        Ok(())
    }

    async fn get(&self, name: &Name) -> Result<Option<Parts>, FileError> {
        let request = self.request(std::slice::from_ref(name));
        let send = |mut client: Client| async move { client.get(request).await };
        let parts = match self.call(CALL_TIMEOUT, send).await {
            Err(status) if status.code() == Code::NotFound => return Ok(None),
            parts => parts.map_err(self.failed())?,
        };
        let parts = parts.map_ok(|part| part.content).map_err(self.failed());
        Ok(Some(parts::verified(name.digest, parts.boxed())))
    }

    async fn missing(&self, names: Vec<Name>) -> Result<Vec<Name>, FileError> {
        let request = self.request(&names);
        let environment = request.environment.clone();
        let send = |mut client: Client| async move { client.missing(request).await };
        let reply = self.call(CALL_TIMEOUT, send).await.map_err(self.failed())?;
        Name::of_keys(&environment, &reply.digests)
    }

    async fn delete(&self, names: Vec<Name>) -> Result<(), FileError> {
        let request = self.request(&names);
        let send = |mut client: Client| async move { client.delete(request).await };
        self.call(CALL_TIMEOUT, send).await.map_err(self.failed())?;
        Ok(())
    }

    async fn list(&self, shard: Option<u32>) -> Result<Vec<Name>, FileError> {
        let request = v1::CopyRequest {
            shard,
            ..self.request(&[])
        };
        let send = |mut client: Client| async move { client.list(request).await };
        let mut lists = self.call(COPY_TIMEOUT, send).await.map_err(self.failed())?;
        let mut names = Vec::new();
        while let Some(list) = lists.message().await.map_err(self.failed())? {
            names.extend(Name::of_keys(&list.environment, &list.digests)?);
        }
        Ok(names)
    }
}

impl fmt::Display for Peer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "server {}", self.id)
    }
}

/// The files in a list as the wire has them, at most `max` in a message.
pub(crate) fn lists(names: Vec<Name>, max: usize) -> Vec<v1::CopyList> {
    let mut all: BTreeMap<String, Vec<String>> = BTreeMap::new();
    for name in names {
        let key = name.key();
        all.entry(name.environment).or_default().push(key);
    }
    let lists = all.iter().flat_map(|(environment, digests)| {
        digests.chunks(max).map(|digests| v1::CopyList {
            environment: environment.clone(),
            digests: digests.to_vec(),
        })
    });
    lists.collect()
}
