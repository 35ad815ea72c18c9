//! Keys of tables, encoded as bytes that sort in the same order as the keys.

use crate::types::{
    EntryId, EnvId, Index, InstanceId, JobId, LaunchId, Market, Pool, ReplicaId, SpecId, WorkerId,
};

/// A key of a table. Encoded keys sort in the same order as the keys, and different keys have different bytes.
pub trait Key: Ord + Clone {
    /// Appends the encoded key to `out`.
    fn put(&self, out: &mut Vec<u8>);
    /// Decodes the key at the front of `from`, and removes its bytes from `from`; `None` if there is no valid key.
    fn parse(from: &mut &[u8]) -> Option<Self>;
}

macro_rules! int_key {
    ($($int:ty),*) => {$(
        impl Key for $int {
            fn put(&self, out: &mut Vec<u8>) {
                out.extend_from_slice(&self.to_be_bytes());
            }
            fn parse(from: &mut &[u8]) -> Option<Self> {
                let (head, rest) = from.split_first_chunk()?;
                *from = rest;
                Some(<$int>::from_be_bytes(*head))
            }
        }
    )*};
}
int_key!(u8, u16, u32, u64, u128);

macro_rules! id_key {
    ($($id:ident),*) => {$(
        impl Key for $id {
            fn put(&self, out: &mut Vec<u8>) {
                self.0.put(out);
            }
            fn parse(from: &mut &[u8]) -> Option<Self> {
                Key::parse(from).map($id)
            }
        }
    )*};
}
id_key!(EnvId, JobId, SpecId, WorkerId, ReplicaId, LaunchId);

impl<const N: usize> Key for [u8; N] {
    fn put(&self, out: &mut Vec<u8>) {
        out.extend_from_slice(self);
    }
    fn parse(from: &mut &[u8]) -> Option<Self> {
        let (head, rest) = from.split_first_chunk()?;
        *from = rest;
        Some(*head)
    }
}

/// Text in a key must not contain a zero byte, because a zero byte marks the end of the text.
impl Key for String {
    fn put(&self, out: &mut Vec<u8>) {
        assert!(
            !self.as_bytes().contains(&0),
            "text in a key ends at its first zero byte"
        );
        out.extend_from_slice(self.as_bytes());
        out.push(0);
    }
    fn parse(from: &mut &[u8]) -> Option<Self> {
        let end = from.iter().position(|byte| *byte == 0)?;
        let text = String::from_utf8(from[..end].to_vec()).ok()?;
        *from = &from[end + 1..];
        Some(text)
    }
}

impl Key for InstanceId {
    fn put(&self, out: &mut Vec<u8>) {
        self.0.put(out);
    }
    fn parse(from: &mut &[u8]) -> Option<Self> {
        Key::parse(from).map(InstanceId)
    }
}

impl Key for Pool {
    fn put(&self, out: &mut Vec<u8>) {
        self.region.put(out);
        self.zone_id.put(out);
        self.instance_type.put(out);
        (self.market as u8).put(out);
    }
    fn parse(from: &mut &[u8]) -> Option<Self> {
        Some(Pool {
            region: Key::parse(from)?,
            zone_id: Key::parse(from)?,
            instance_type: Key::parse(from)?,
            market: match u8::parse(from)? {
                0 => Market::None,
                1 => Market::Spot,
                2 => Market::OnDemand,
                _ => return None,
            },
        })
    }
}

impl Key for () {
    fn put(&self, _: &mut Vec<u8>) {}
    fn parse(_: &mut &[u8]) -> Option<Self> {
        Some(())
    }
}

impl<A: Key, B: Key> Key for (A, B) {
    fn put(&self, out: &mut Vec<u8>) {
        self.0.put(out);
        self.1.put(out);
    }
    fn parse(from: &mut &[u8]) -> Option<Self> {
        Some((A::parse(from)?, B::parse(from)?))
    }
}

impl<A: Key, B: Key, C: Key> Key for (A, B, C) {
    fn put(&self, out: &mut Vec<u8>) {
        self.0.put(out);
        self.1.put(out);
        self.2.put(out);
    }
    fn parse(from: &mut &[u8]) -> Option<Self> {
        Some((A::parse(from)?, B::parse(from)?, C::parse(from)?))
    }
}

/// The kind of a kept record. Kept records are only on disk: they are written once, and `apply` never reads them.
///
/// Their keys begin with the job's id, then the environment and the kind. Job ids rise, so records of jobs that were
/// opened at about the same time lie close together, whatever their environment. A store that sorts its files by key
/// therefore has little to merge with older records. Also, all records of a job form one range.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[repr(u8)]
pub enum KeptTable {
    /// Photo lists, one record for each append. Key: (job, environment, 1, index of the first photo).
    Photos = 1,
    /// Final outcomes of consecutive tasks. Key: (job, environment, 2, first task).
    Results = 2,
    /// Attempts that did not end their task. Key: (job, environment, 3, task, index of the entry that ended the
    /// attempt).
    Attempts = 3,
    /// Audit records. Key: (0, 0, 4, number of the record). The zeros stand for job and environment: no job has the id
    /// 0.
    Audit = 4,
    /// Contents of documents. Key: (0, 0, 5, id of the revision, number of the part).
    Documents = 5,
    /// What recognisers printed. Key: (job, environment, 6, task, index of the entry that ended the attempt).
    Logs = 6,
}

/// Key of a part of a document's revision. `id` identifies the revision.
pub fn document_key(id: EntryId, part: u32) -> Vec<u8> {
    let mut key = kept_key(KeptTable::Documents, EnvId::default(), JobId::default(), id);
    part.put(&mut key);
    key
}

/// Key of the audit record with this number.
pub fn audit_key(number: u64) -> Vec<u8> {
    kept_key(KeptTable::Audit, EnvId::default(), JobId::default(), number)
}

/// Key of the photo list of an append, whose first photo has the index `first`.
pub fn photos_key(env: EnvId, job: JobId, first: u64) -> Vec<u8> {
    kept_key(KeptTable::Photos, env, job, first)
}

/// Key of a record of final outcomes, whose first task is `task`.
pub fn result_key(env: EnvId, job: JobId, task: u64) -> Vec<u8> {
    kept_key(KeptTable::Results, env, job, task)
}

/// Key of an attempt that did not end its task. `index` is the log index of the entry that ended the attempt.
pub fn attempt_key(env: EnvId, job: JobId, task: u64, index: Index) -> Vec<u8> {
    let mut key = kept_key(KeptTable::Attempts, env, job, task);
    index.put(&mut key);
    key
}

/// Key of an attempt's log. `index` is the log index of the entry that ended the attempt.
pub fn log_key(env: EnvId, job: JobId, task: u64, index: Index) -> Vec<u8> {
    let mut key = kept_key(KeptTable::Logs, env, job, task);
    index.put(&mut key);
    key
}

/// Bytes reserved for the key of a kept record: enough for the longest.
const KEPT_BYTES: usize = 32;

/// The prefix that the keys of all kept records of one kind and one job share.
pub fn kept_prefix(kept: KeptTable, env: EnvId, job: JobId) -> Vec<u8> {
    let mut key = Vec::with_capacity(KEPT_BYTES);
    (job, env, kept as u8).put(&mut key);
    key
}

/// The range of all kept records of the jobs `first` to `last`, of all environments: from a key (inclusive) to another
/// (exclusive).
pub fn kept_range(first: JobId, last: JobId) -> (Vec<u8>, Vec<u8>) {
    let of = |job: JobId| {
        let mut key = Vec::new();
        job.put(&mut key);
        key
    };
    (of(first), of(JobId(last.0 + 1)))
}

/// The task index in the key of a kept record. If the record covers several tasks, this is the first of them. `None` if
/// the key is malformed.
pub fn kept_task(key: &[u8]) -> Option<u64> {
    let mut rest = key;
    <(JobId, EnvId, (u8, u64))>::parse(&mut rest).map(|(_, _, (_, task))| task)
}

/// True if this is the key of a photo list.
pub fn is_photo_list(key: &[u8]) -> bool {
    let mut rest = key;
    let found = <(JobId, EnvId, (u8, u64))>::parse(&mut rest);
    found.is_some_and(|(_, _, (table, _))| table == KeptTable::Photos as u8)
}

/// The job that the key of a kept record names; `None` if the key is malformed.
pub fn kept_job(key: &[u8]) -> Option<JobId> {
    let mut rest = key;
    JobId::parse(&mut rest)
}

fn kept_key(kept: KeptTable, env: EnvId, job: JobId, task: u64) -> Vec<u8> {
    let mut key = kept_prefix(kept, env, job);
    task.put(&mut key);
    key
}
