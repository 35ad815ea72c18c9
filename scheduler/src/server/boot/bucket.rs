//! What the servers of a cluster share in S3: the cluster's record, and the invitations for workers and the first admin.

use std::collections::BTreeMap;
use std::path::Path;

use rebound_aws::Access;
use rebound_aws::s3::Buckets;
use rebound_tls::{Authority, Credentials, Invitation, Name, Who, write_private};
use serde::{Deserialize, Serialize};
use tokio::io::AsyncReadExt as _;

use super::Failure;
use super::disk::{DiskRecord, create_private};
use crate::config::{Config, parse_bucket};
use crate::drivers::credentials::signed_by;

/// The key of the [`ClusterRecord`], after the prefix.
const CLUSTER: &str = "cluster.json";
/// Largest record that is read, in bytes.
const RECORD_BYTES_MAX: u64 = 1 << 20;
/// The files of a credentials folder that are the same on all servers.
const AUTHORITY_FILES: [&str; 3] = ["ca.pem", "issuer.key", "issuer.pem"];

/// The place in S3 that `[boot]` names.
pub(super) struct BootBucket {
    s3: Buckets,
    bucket: String,
    prefix: String,
}

/// Proves that a cluster exists, and lets a new server enter it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct ClusterRecord {
    /// The cluster's id.
    pub id: String,
    /// The names of all restores that have led to this cluster.
    pub restores: Vec<String>,
    pub authority: SharedAuthority,
}

/// A cluster's certificate authority, with its private key.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct SharedAuthority {
    /// The cluster that certificates name. After a restore that is the old one.
    named: String,
    /// The text of each of [`AUTHORITY_FILES`].
    files: BTreeMap<String, String>,
}

/// Leaves the files out, so that the key gets into no log.
impl std::fmt::Debug for SharedAuthority {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "authority of {}", self.named)
    }
}

impl ClusterRecord {
    /// The record of the cluster that a data directory and its credentials `folder` belong to.
    pub fn of(own: &DiskRecord, folder: &Path) -> Result<ClusterRecord, Failure> {
        let certificate = Credentials::load(folder)?.own()?;
        let mut authority = SharedAuthority {
            named: certificate.ok_or("this server has no certificate")?.name.cluster,
            files: BTreeMap::new(),
        };
        for name in AUTHORITY_FILES {
            let path = folder.join(name);
            let text = std::fs::read_to_string(&path).map_err(|why| format!("{}: {why}", path.display()))?;
            authority.files.insert(name.to_owned(), text);
        }
        Ok(ClusterRecord {
            id: own.cluster.clone(),
            restores: own.restores.clone(),
            authority,
        })
    }
}

impl SharedAuthority {
    /// Writes the authority into a credentials folder, with a new key and certificate for this server.
    pub fn install(&self, server: u64, folder: &Path) -> Result<(), Failure> {
        create_private(folder)?;
        for name in AUTHORITY_FILES {
            let text = self.files.get(name).ok_or(format!("{CLUSTER} lacks {name}"))?;
            write_private(&folder.join(name), text)?;
        }
        let authority = Authority::read(folder)?.ok_or("the authority was not written")?;
        let name = Name {
            cluster: self.named.clone(),
            who: Who::Server(server),
        };
        let mut credentials = signed_by(&authority, &name)?;
        credentials.authorities = Credentials::load(folder)?.authorities;
        Ok(credentials.save(folder)?)
    }
}

impl BootBucket {
    /// `None` if the configuration has no `[boot]`.
    pub fn of(config: &Config) -> Option<BootBucket> {
        let (bucket, prefix) = parse_bucket(&config.boot.as_ref()?.bucket)?;
        let s3 = Buckets::new(config.cloud.home(), Access::or_local(config.cloud.socket()));
        Some(BootBucket { s3, bucket, prefix })
    }

    /// The cluster's record; `None` if S3 says that there is none.
    pub async fn cluster(&self) -> Result<Option<ClusterRecord>, Failure> {
        let found = self.s3.download(&self.bucket, &self.key(CLUSTER)).await;
        let Some(content) = found.map_err(self.about(CLUSTER))? else {
            return Ok(None);
        };
        let mut bytes = Vec::new();
        let read = content.take(RECORD_BYTES_MAX).read_to_end(&mut bytes).await;
        read.map_err(self.about(CLUSTER))?;
        serde_json::from_slice(&bytes)
            .map(Some)
            .map_err(self.about(CLUSTER))
    }

    /// Writes the cluster's record. Fails if there is one: S3 lets only one of several writers succeed.
    pub async fn create_cluster(&self, record: &ClusterRecord) -> Result<(), Failure> {
        let bytes = serde_json::to_vec_pretty(record)?;
        let earlier = self.s3.put_once(&self.bucket, &self.key(CLUSTER), &bytes).await;
        match earlier.map_err(self.about(CLUSTER))? {
            Some(_) => Err(self.about(CLUSTER)("another server has just written it")),
            None => Ok(()),
        }
    }

    /// Writes the cluster's record over the one that is there.
    pub async fn replace_cluster(&self, record: &ClusterRecord) -> Result<(), Failure> {
        self.replace(CLUSTER, &serde_json::to_vec_pretty(record)?).await
    }

    /// Writes an invitation under this name.
    pub async fn invite(&self, name: &str, invitation: &Invitation) -> Result<(), Failure> {
        self.replace(name, format!("{invitation}\n").as_bytes()).await
    }

    /// The address of the cluster's record, for messages.
    pub fn cluster_url(&self) -> String {
        self.url(CLUSTER)
    }

    async fn replace(&self, name: &str, bytes: &[u8]) -> Result<(), Failure> {
        let written = self.s3.replace(&self.bucket, &self.key(name), bytes).await;
        written.map_err(self.about(name))
    }

    fn key(&self, name: &str) -> String {
        format!("{}{name}", self.prefix)
    }

    fn url(&self, name: &str) -> String {
        format!("s3://{}/{}", self.bucket, self.key(name))
    }

    /// Puts an object's address before an error.
    fn about<E: std::fmt::Display>(&self, name: &str) -> impl FnOnce(E) -> Failure + use<E> {
        let url = self.url(name);
        move |why| format!("{url}: {why}").into()
    }
}
