//! What can be read from a replica. Each read is a type that implements [`Query`], and that type fixes the type of the
//! answer. To add a read, add such a type to the file of its topic: nothing else lists them.
//!
//! Jobs, documents and visits are those of the caller's environment. Some records are only on disk. A query for them
//! answers with a `Fetch…`, which tells the replica's caller what to read there once it has written the same output's
//! `persist`.

use std::any::Any;
use std::fmt::Debug;
use std::time::Duration;

use crate::leader::Leader;
use crate::plan::market::MarketView;
use crate::reply::CommandError;
use crate::state::State;
use crate::state::past::{Found, Lookup};
use crate::types::{EnvId, Index, Time};

mod access;
mod backups;
mod balance;
mod bulk;
mod cluster;
mod costs;
mod documents;
mod facts;
mod fleet;
mod generation_flaws;
mod jobs;
mod map;
mod overview;
mod pools;
mod quotes;
mod recognisers;
mod rolls;
mod tasks;
mod uploads;
mod visit_lists;
mod visits;
mod vitals;
mod workers;

pub use crate::leader::WorkerStatus;
pub use access::*;
pub use backups::*;
pub use balance::*;
pub use bulk::*;
pub use cluster::*;
pub use costs::*;
pub use documents::*;
pub use facts::*;
pub use fleet::*;
pub use jobs::*;
pub use map::*;
pub use overview::*;
pub use pools::*;
pub use quotes::*;
pub use recognisers::*;
pub use rolls::*;
pub use tasks::*;
pub use uploads::*;
pub use visit_lists::*;
pub use visits::*;
pub use vitals::*;
pub use workers::*;

/// A read. It changes nothing, and its work must be bounded: the replica does nothing else meanwhile.
pub trait Query: Debug + Send + Sync + 'static {
    /// The answer.
    type Output: Debug + Send + 'static;

    /// The past visits that [`Query::run`] must see. Without them, it sees neither their jobs nor their documents.
    /// `None` if the answer depends on no visit, no document of a visit and no ended job.
    fn lookup(&self, cx: &Context<'_>) -> Option<Lookup>;

    /// Computes the answer.
    fn run(&self, cx: &Context<'_>) -> Result<Self::Output, CommandError>;
}

/// All that a query can see.
#[derive(Clone, Copy)]
pub struct Context<'a> {
    /// The name of the caller's environment.
    pub(crate) environment: &'a str,
    /// The replicated state, as far as this server has applied the log.
    pub(crate) state: &'a State,
    /// The jobs and files that [`Query::lookup`] has found. Its visits are in the state.
    pub(crate) past: &'a Found,
    /// What only a leader knows; `None` on other servers.
    pub(crate) leader: Option<&'a Leader>,
    /// What raft knows of the servers; `None` in a stale read.
    pub(crate) replication: Option<&'a dyn Replication>,
    /// The cluster's time, as far as this server knows it.
    pub(crate) now: Time,
    /// Like `now`, but on a follower it also runs between log entries.
    pub(crate) estimated_now: Time,
    /// The prices that this server has heard, whether or not it leads.
    pub(crate) market: &'a MarketView,
    /// µs since the replica started.
    pub(crate) elapsed: u64,
    /// Speed of the cluster's clock, as a multiple of the monotonic clock's.
    pub(crate) clock_rate: u64,
}

impl Context<'_> {
    /// The id of the caller's environment; `None` if nothing was ever written in it.
    pub(crate) fn env(&self) -> Option<EnvId> {
        self.state.environments.find(self.environment)
    }

    /// Likewise, if it has past visits.
    fn env_with_past(&self) -> Option<EnvId> {
        self.env().filter(|env| self.state.past.of(*env).is_some())
    }
}

/// How fresh the answer to a stale read is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Freshness {
    /// The answer includes the entries up to this index.
    pub index: Index,
    /// The answer may lack the changes of this much time; `None` if the server does not know how far it is behind.
    pub age: Option<Duration>,
}

/// A [`Query`] of any type, on its way to the replica.
#[derive(Debug)]
pub struct AnyQuery(Box<dyn ErasedQuery>);

impl AnyQuery {
    /// Hides the query's type.
    pub fn new(query: impl Query) -> AnyQuery {
        AnyQuery(Box::new(query))
    }

    /// The query, if it is a `Q`.
    pub fn get<Q: Query>(&self) -> Option<&Q> {
        (&*self.0 as &dyn Any).downcast_ref()
    }

    pub(crate) fn lookup(&self, cx: &Context<'_>) -> Option<Lookup> {
        self.0.lookup_erased(cx)
    }

    pub(crate) fn run(&self, cx: &Context<'_>) -> Result<AnyOutput, CommandError> {
        self.0.run_erased(cx)
    }
}

/// The output of an [`AnyQuery`], on its way back.
#[derive(Debug)]
pub struct AnyOutput(Box<dyn ErasedOutput>);

impl AnyOutput {
    /// The output, if it is a `T`.
    pub fn get<T: 'static>(&self) -> Option<&T> {
        (&*self.0 as &dyn Any).downcast_ref()
    }

    /// Takes the output, if it is a `T`.
    pub fn take<T: 'static>(self) -> Option<T> {
        (self.0 as Box<dyn Any>).downcast().ok().map(|output| *output)
    }
}

trait ErasedQuery: Any + Debug + Send + Sync {
    fn lookup_erased(&self, cx: &Context<'_>) -> Option<Lookup>;
    fn run_erased(&self, cx: &Context<'_>) -> Result<AnyOutput, CommandError>;
}

impl<Q: Query> ErasedQuery for Q {
    fn lookup_erased(&self, cx: &Context<'_>) -> Option<Lookup> {
        self.lookup(cx)
    }

    fn run_erased(&self, cx: &Context<'_>) -> Result<AnyOutput, CommandError> {
        Ok(AnyOutput(Box::new(self.run(cx)?)))
    }
}

trait ErasedOutput: Any + Debug + Send {}

impl<T: Any + Debug + Send> ErasedOutput for T {}

/// The size of a page: what the caller asked for, but at most `max`. 0 means `max`.
fn page_size(asked: u32, max: u32) -> u32 {
    if asked == 0 { max } else { asked.min(max) }
}
