//! The holders that a server's settings and its cluster's members name.

use std::collections::BTreeMap;
use std::io;
use std::sync::{Arc, Mutex, PoisonError};

use rebound_core::state::Role;
use rebound_core::types::ReplicaId;
use rebound_proto::v1;
use rebound_service::backend::{ApiError, FileError, Name, Spool};
use tokio::sync::watch;
use tonic::Status;

use super::bucket::Bucket;
use super::folder::Folder;
use super::holder::{Holder, Holders};
use super::peer::Peer;
use super::verified::Verified;
use crate::config::Config;
use crate::drivers::peers::roster::Roster;
use crate::drivers::status::from_status;

/// How many servers must have a file before it counts as stored, unless the cluster has only one.
const COPIES: usize = 2;
/// Time limit for the leader's answer to a worker's question that this server passes on.
const PASS_ON_TIMEOUT: std::time::Duration = std::time::Duration::from_secs(20);

/// A bucket, or else the folders of all members.
pub struct ConfiguredHolders {
    /// This server's folder. With a bucket it has only files that are on their way.
    pub folder: Arc<Folder>,
    /// This server's own copies.
    pub own: Arc<dyn Holder>,
    /// If set, files are there and not in folders.
    bucket: Option<Arc<dyn Holder>>,
    roster: Arc<Roster>,
    peers: Mutex<BTreeMap<ReplicaId, Arc<Peer>>>,
}

impl ConfiguredHolders {
    /// Opens this server's folder. Blocks while it counts the files.
    pub fn open(config: &Config, roster: Arc<Roster>) -> io::Result<ConfiguredHolders> {
        let folder = Arc::new(Folder::open(&config.data_dir, &config.files)?);
        Ok(ConfiguredHolders {
            bucket: Bucket::of(config, &folder).map(Verified::of),
            own: Verified::of(folder.clone()),
            folder,
            roster,
            peers: Mutex::default(),
        })
    }

    /// The cluster's other members.
    fn peers(&self) -> BTreeMap<ReplicaId, Arc<Peer>> {
        let (roster, members) = (&self.roster, self.roster.members());
        let mut peers = self.peers.lock().unwrap_or_else(PoisonError::into_inner);
        peers.retain(|id, _| members.contains_key(id));
        for id in members.into_keys().filter(|id| *id != roster.own()) {
            peers
                .entry(id)
                .or_insert_with(|| Arc::new(Peer::new(id, roster.clone())));
        }
        peers.clone()
    }
}

#[tonic::async_trait]
impl Holders for ConfiguredHolders {
    fn all(&self) -> Vec<Arc<dyn Holder>> {
        if let Some(bucket) = &self.bucket {
            return vec![bucket.clone()];
        }
        let peers = self.peers().into_values().map(|peer| peer as Arc<dyn Holder>);
        std::iter::once(self.own.clone()).chain(peers).collect()
    }

    /// A server that is still joining does not raise it.
    fn copies_needed(&self) -> usize {
        let members = self.roster.members();
        let voters = members
            .values()
            .filter(|member| member.role != Role::Learner)
            .count();
        if self.bucket.is_some() {
            1
        } else {
            voters.clamp(1, COPIES)
        }
    }

    fn is_bucket(&self) -> bool {
        self.bucket.is_some()
    }

    fn watch(&self) -> watch::Receiver<u64> {
        self.roster.watch()
    }

    fn has_room_for_clients(&self, name: &Name) -> Result<(), FileError> {
        self.folder.has_room_for_clients(name)
    }

    async fn spool(&self, name: &Name) -> Result<Box<dyn Spool>, FileError> {
        Ok(Box::new(self.folder.spool(name)?))
    }

    async fn ask_leader(
        &self,
        leader: ReplicaId,
        request: v1::GalleryRequest,
    ) -> Result<v1::GalleryReply, ApiError> {
        let peer = self.peers().remove(&leader);
        let peer =
            peer.ok_or_else(|| from_status(Status::unavailable("the leader's address is not known here")))?;
        let passed = v1::PassedGalleryRequest {
            hello: Some(self.roster.hello(leader)),
            request: Some(request),
        };
        peer.call(
            PASS_ON_TIMEOUT,
            |mut client| async move { client.ask(passed).await },
        )
        .await
        .map_err(from_status)
    }
}
