//! What servers tell each other of themselves: alarms, the verdict, the test of their ways out, and digests of the
//! settings that must be equal.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use rebound_core::types::ReplicaId;
use rebound_proto::v1;
use rebound_proto::v1::alarm::Kind;

/// A server sends its condition when it changes, and else this often.
pub const REPEAT_EVERY: Duration = Duration::from_secs(10);
/// A condition counts for this long. Its server is then gone, or runs a build that sends none.
const COUNTS_FOR: Duration = Duration::from_secs(25);

/// The last condition of each server, with this server's own.
#[derive(Default)]
pub struct Conditions {
    servers: Mutex<BTreeMap<ReplicaId, (Instant, v1::ServerCondition)>>,
    is_rolling: AtomicBool,
}

impl Conditions {
    /// Says whether a roll is under way. It changes one server after the other, so their settings may differ.
    pub fn set_rolling(&self, is_rolling: bool) {
        self.is_rolling.store(is_rolling, Ordering::Relaxed);
    }

    /// Replaces a server's condition.
    pub fn record(&self, server: ReplicaId, condition: v1::ServerCondition) {
        self.current().insert(server, (Instant::now(), condition));
    }

    /// Replaces this server's own condition, but keeps its verdict and its test.
    pub fn renew(&self, own: ReplicaId, mut condition: v1::ServerCondition) {
        let mut all = self.current();
        if let Some((_, last)) = all.remove(&own) {
            (condition.verdict, condition.self_test) = (last.verdict, last.self_test);
        }
        all.insert(own, (Instant::now(), condition));
    }

    /// Replaces the verdict in this server's own condition.
    pub fn set_verdict(&self, own: ReplicaId, verdict: Option<v1::ClusterVerdict>) {
        if let Some((_, condition)) = self.current().get_mut(&own) {
            condition.verdict = verdict;
        }
    }

    /// Replaces the test in this server's own condition.
    pub fn set_self_test(&self, own: ReplicaId, test: v1::SelfTest) {
        let mut all = self.current();
        let (_, condition) = all
            .entry(own)
            .or_insert_with(|| (Instant::now(), Default::default()));
        condition.self_test = Some(test);
    }

    /// What the servers have found of their ways out.
    pub fn self_tests(&self) -> BTreeMap<ReplicaId, v1::SelfTest> {
        let all = self.current();
        let tests = all
            .iter()
            .filter_map(|(server, (_, condition))| Some((*server, condition.self_test.clone()?)));
        tests.collect()
    }

    /// A server's verdict on the cluster. Only a leader has one.
    pub fn verdict(&self, server: ReplicaId) -> Option<v1::ClusterVerdict> {
        self.current().get(&server)?.1.verdict.clone()
    }

    /// A server's condition, if it still counts.
    pub fn of(&self, server: ReplicaId) -> Option<v1::ServerCondition> {
        self.current().get(&server).map(|(_, one)| one.clone())
    }

    /// The alarms of all servers, and one for each setting that differs. The worst come first.
    pub fn alarms(&self) -> Vec<v1::Alarm> {
        let all = self.current();
        let mut alarms = Vec::new();
        let mut settings: BTreeMap<&str, BTreeMap<&str, Vec<String>>> = BTreeMap::new();
        for (server, (_, condition)) in all.iter() {
            alarms.extend_from_slice(&condition.alarms);
            for setting in &condition.settings {
                let values = settings.entry(&setting.name).or_default();
                values
                    .entry(&setting.digest)
                    .or_default()
                    .push(server.0.to_string());
            }
        }
        if self.is_rolling.load(Ordering::Relaxed) {
            settings.clear();
        }
        for (name, values) in settings.into_iter().filter(|(_, values)| values.len() > 1) {
            let mut groups: Vec<String> = values.values().map(|servers| servers.join(", ")).collect();
            groups.sort();
            let servers = groups.join(" against ");
            alarms.push(v1::Alarm {
                kind: Kind::Settings.into(),
                name: name.to_owned(),
                environment: String::new(),
                text: format!("{name} differs: servers {servers}"),
                servers,
            });
        }
        // Each server reports the limits of the state, but only one may have seen a refusal.
        let subject = |one: &v1::Alarm| (one.name.clone(), one.environment.clone(), one.servers.clone());
        alarms.sort_by_cached_key(|one| (subject(one), one.kind));
        alarms.dedup_by(|one, other| subject(one) == subject(other));
        alarms.sort_by_key(|one| one.kind);
        alarms
    }

    fn current(&self) -> MutexGuard<'_, BTreeMap<ReplicaId, (Instant, v1::ServerCondition)>> {
        let mut all = self.servers.lock().unwrap_or_else(PoisonError::into_inner);
        all.retain(|_, (at, _)| at.elapsed() < COUNTS_FOR);
        all
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_setting_that_an_older_server_does_not_know_is_compared_among_the_others() {
        let conditions = Conditions::default();
        let tell = |server, digest: Option<&str>| {
            let setting = digest.map(|digest| v1::SettingDigest {
                name: "sleep".into(),
                digest: digest.into(),
            });
            let (settings, alarms) = (Vec::from_iter(setting), Vec::new());
            conditions.record(
                ReplicaId(server),
                v1::ServerCondition {
                    settings,
                    alarms,
                    ..Default::default()
                },
            );
            Vec::from_iter(conditions.alarms().into_iter().map(|one| one.text))
        };
        assert!(tell(1, Some("b")).is_empty() && tell(2, None).is_empty());
        assert_eq!(tell(3, Some("a")), ["sleep differs: servers 1 against 3"]);
        conditions.set_rolling(true);
        assert!(tell(3, Some("a")).is_empty(), "a roll explains it");
        conditions.set_rolling(false);
        assert_eq!(tell(3, Some("a")).len(), 1);
        assert!(tell(3, Some("b")).is_empty());
    }
}
