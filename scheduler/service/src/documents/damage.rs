//! The alarms about documents that cannot be read. Each lasts until its revision is replaced or deleted.

use std::collections::BTreeSet;
use std::fmt::Display;
use std::sync::{Mutex, PoisonError};

use rebound_alarms::{Alarms, REPEAT_EVERY};

use super::DocumentStore;
use crate::backend::NodeError;

/// Environment, name and revision.
type Key = (String, String, u64);

/// The damaged revisions that this server has come across.
#[derive(Default)]
pub(super) struct Damage {
    known: Mutex<BTreeSet<Key>>,
    alarms: Alarms,
}

impl Damage {
    /// Returns the error for the caller.
    pub fn raise(&self, environment: &str, name: &str, revision: u64, why: &dyn Display) -> NodeError {
        let key = (environment.to_owned(), name.to_owned(), revision);
        let cause = format!("{} cannot be read: {why}", topic(&key));
        self.alarms.raise(&topic(&key), "a document is damaged", &cause);
        self.with(|known| known.insert(key));
        NodeError::Unreadable(cause)
    }

    fn with<T>(&self, change: impl FnOnce(&mut BTreeSet<Key>) -> T) -> T {
        let mut known = self.known.lock().unwrap_or_else(PoisonError::into_inner);
        let outcome = change(&mut known);
        metrics::gauge!("rebound_documents_damaged").set(known.len() as f64);
        outcome
    }
}

impl DocumentStore {
    /// A sentence for each revision whose alarm lasts.
    pub(crate) fn damaged(&self) -> Vec<String> {
        let sentence = |key: &Key| format!("{} is damaged", topic(key));
        self.damage.with(|known| known.iter().map(sentence).collect())
    }

    /// Repeats the alarms, and ends them. This server must lead.
    pub(crate) async fn watch_damage(&self) {
        let end_alarms = async {
            loop {
                for key in self.damage.with(|known| known.clone()) {
                    let newest = self.newest(&key.0, &key.1).await;
                    if newest.is_ok_and(|newest| newest != key.2) {
                        self.damage.with(|known| known.remove(&key));
                        self.damage.alarms.clear(&topic(&key));
                    }
                }
                tokio::time::sleep(REPEAT_EVERY).await;
            }
        };
        futures_util::future::join(end_alarms, self.damage.alarms.clone().repeat()).await;
    }
}

fn topic((environment, name, revision): &Key) -> String {
    format!("revision {revision} of {name} in environment {environment}")
}

/// Takes a damaged document for an empty one. Only for work that replaces it, or that claims nothing about it.
pub fn unless_damaged<T: Default>(read: Result<T, NodeError>) -> Result<T, NodeError> {
    match read {
        Err(NodeError::Unreadable(_)) => Ok(T::default()),
        other => other,
    }
}
