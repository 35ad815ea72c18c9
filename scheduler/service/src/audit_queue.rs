//! Notes that this server adds to the cluster's log. They record which tokens were used and, for the audit log, two
//! kinds of calls: those refused because of who the caller is, and those answered without a command in the log.
//!
//! [`AuditQueue`] collects them, and `run` sends them to the leader, with a pause of 2 seconds to 5 minutes in between.
//! Equal calls become one note, and one entry has at most [`AUDITED_CALLS_MAX`] different ones. So refused calls cannot
//! fill the log.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use rebound_core::command::{AuditedCall, Command};
use rebound_core::limits::AUDITED_CALLS_MAX;
use rebound_tls::Who;
use tokio::sync::Notify;

/// Shortest and longest pause after notes were sent to the leader. Notes that arrive during a pause are sent together.
/// The pause doubles each time while notes keep coming, for example because a revoked agent keeps retrying.
const PAUSES: (Duration, Duration) = (Duration::from_secs(2), Duration::from_secs(300));
/// Pause after notes could not be sent, for example because no server leads.
const RETRY_AFTER: Duration = Duration::from_secs(1);
/// The caller name of the overflow note. A log entry holds at most [`AUDITED_CALLS_MAX`] notes, including the overflow
/// note, which counts all calls that get no note of their own.
const OTHERS: &str = "other callers";

/// Notes that wait to be sent. Clones share them.
#[derive(Clone, Default)]
pub struct AuditQueue(Arc<Shared>);

#[derive(Default)]
struct Shared {
    waiting: Mutex<Pending>,
    news: Notify,
}

#[derive(Default)]
struct Pending {
    /// How often each of the noted calls was made. The field `times` is 0 in the keys, so that equal calls share one
    /// key.
    refused: BTreeMap<AuditedCall, u32>,
    /// Hashes of tokens that were used.
    used: BTreeSet<[u8; 32]>,
}

impl Pending {
    fn add(&mut self, mut call: AuditedCall) {
        let times = std::mem::take(&mut call.times);
        if self.refused.len() >= AUDITED_CALLS_MAX - 1 && !self.refused.contains_key(&call) {
            call = AuditedCall {
                actor: OTHERS.to_owned(),
                ..AuditedCall::default()
            };
        }
        let all = self.refused.entry(call).or_default();
        *all = all.saturating_add(times);
    }
}

impl AuditQueue {
    /// Notes a call that was refused, or one that this server answers without writing a command to the log.
    pub fn call(&self, call: AuditedCall) {
        self.waiting().add(AuditedCall { times: 1, ..call });
        self.0.news.notify_one();
    }

    /// Notes a call that was refused because of who the caller is, or could not prove to be.
    pub fn refused(&self, who: Option<&Who>, address: &str, call: &str, why: &str) {
        let (environment, actor) = match who {
            Some(Who::Client {
                environment, name, ..
            }) => (environment.clone(), name.clone()),
            Some(Who::Server(id)) => (String::new(), format!("server {id}")),
            Some(Who::Worker(machine)) => (String::new(), machine.clone()),
            None => Default::default(),
        };
        self.call(AuditedCall {
            environment,
            actor,
            from: address.to_owned(),
            call: call.to_owned(),
            why: why.to_owned(),
            times: 1,
        });
    }

    /// Notes that the token with this hash was used.
    pub fn used(&self, hash: [u8; 32]) {
        if self.waiting().used.insert(hash) {
            self.0.news.notify_one();
        }
    }

    /// Passes the notes to `send`, which writes one to the log, or returns false if it must be sent again. Never ends.
    pub(crate) async fn run<F: Future<Output = bool>>(&self, send: impl Fn(Command) -> F) {
        let mut pause = PAUSES.0;
        loop {
            if tokio::time::timeout(pause, self.0.news.notified()).await.is_err() {
                // No note has come for a while: return to the shortest pause.
                pause = PAUSES.0;
                self.0.news.notified().await;
            }
            let mut is_sent = true;
            for command in self.take() {
                if !send(command.clone()).await {
                    self.put_back(command);
                    is_sent = false;
                }
            }
            if !is_sent {
                self.0.news.notify_one();
                tokio::time::sleep(RETRY_AFTER).await;
                continue;
            }
            tokio::time::sleep(pause).await;
            pause = (pause * 2).min(PAUSES.1);
        }
    }

    fn waiting(&self) -> MutexGuard<'_, Pending> {
        self.0.waiting.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn take(&self) -> Vec<Command> {
        let Pending { refused, used } = std::mem::take(&mut *self.waiting());
        let refused = refused
            .into_iter()
            .map(|(call, times)| AuditedCall { times, ..call });
        let refused: Vec<AuditedCall> = refused.collect();
        let mut commands: Vec<Command> = used
            .into_iter()
            .map(|hash| Command::SecretUsed { hash })
            .collect();
        if !refused.is_empty() {
            commands.push(Command::AuditCalls(refused));
        }
        commands
    }

    /// Puts back a note that could not be sent.
    fn put_back(&self, command: Command) {
        let mut waiting = self.waiting();
        match command {
            Command::AuditCalls(calls) => calls.into_iter().for_each(|call| waiting.add(call)),
            Command::SecretUsed { hash } => drop(waiting.used.insert(hash)),
            _ => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn many_refused_calls_become_few_notes() {
        let notes = AuditQueue::default();
        let call = |from: usize| AuditedCall {
            from: format!("10.0.0.{from}"),
            call: "Jobs/Cancel".into(),
            why: "no".into(),
            ..AuditedCall::default()
        };
        for from in (0..100).chain([3, 3]) {
            notes.call(call(from));
        }
        let commands = notes.take();
        let [Command::AuditCalls(calls)] = &commands[..] else {
            panic!("{commands:?}");
        };
        assert_eq!(calls.len(), AUDITED_CALLS_MAX);
        assert_eq!(calls.iter().map(|call| call.times).sum::<u32>(), 102);
        let third = calls.iter().find(|one| one.from == "10.0.0.3").unwrap();
        assert_eq!(third.times, 3);
        let others = calls.iter().find(|one| one.actor == OTHERS).unwrap();
        assert_eq!(others.times as usize, 100 - (AUDITED_CALLS_MAX - 1));
        assert!(notes.take().is_empty());
        notes.put_back(commands[0].clone());
        assert_eq!(notes.take(), commands);
    }
}
