//! Each server tests its ways out, also while the cluster is idle: the file store, its disk, EC2 and the queues. It tells
//! the others what it finds. The leader hands over, lets photos wait and raises alarms by that. Start with
//! [`Outlets::watch`].

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use futures_util::FutureExt as _;
use futures_util::future::{BoxFuture, join_all};
use rebound_aws::Access;
use rebound_core::codec::health::{self_test_in, self_test_out};
use rebound_core::leader::{Outlet, SelfTest};
use rebound_core::replica::Input;
use rebound_service::backend::Node as _;
use rebound_service::backend::incidents::{self, Failure};
use rebound_sqs::queue::Queue;
use tokio::sync::mpsc::UnboundedSender;
use tokio::time::{sleep, timeout};

use crate::config::Config;
use crate::drivers::cloud::Cloud;
use crate::drivers::files::{Bucket, Folder};
use crate::drivers::peers::roster::Roster;
use crate::node::{Control, Handle};

/// The pause between two tests while all is well.
const EVERY: Duration = Duration::from_secs(60);
/// The pause while a way out of any server is broken, or calls of the file store fail.
const SOON: Duration = Duration::from_secs(10);
/// A way counts as broken if it fails again after this time.
const AGAIN: Duration = Duration::from_secs(2);
/// While all is well, only every tenth test writes: S3 charges 12 times as much for that.
const WRITES_EVERY: u64 = 10;
/// Time limit of one way's test.
const TEST_TIMEOUT: Duration = Duration::from_secs(10);
/// How often the tests of all servers are passed to the replica.
const LOOK_EVERY: Duration = Duration::from_millis(250);

/// The ways out of this server.
pub struct Outlets {
    pub config: Arc<Config>,
    pub roster: Arc<Roster>,
    pub folder: Arc<Folder>,
    pub cloud: Arc<dyn Cloud>,
    pub node: Handle,
}

impl Outlets {
    /// Tests until the node has ended.
    pub async fn watch(self, control: UnboundedSender<Control>) {
        tokio::select! {
            () = self.test_forever() => {}
            () = self.pass_on(control) => {}
        }
    }

    async fn pass_on(&self, control: UnboundedSender<Control>) {
        let (standing, mut told) = (self.node.watch(), BTreeMap::new());
        while standing.has_changed().is_ok() {
            let tests = self.roster.conditions().self_tests();
            for (&server, test) in tests
                .iter()
                .filter(|(server, test)| told.get(*server) != Some(*test))
            {
                let test = self_test_in(test);
                // Sending fails only when the node has ended.
                let _ = control.send(Input::Tested { server, test }.into());
            }
            told = tests;
            sleep(LOOK_EVERY).await;
        }
    }

    async fn test_forever(&self) {
        let rate = self.config.clock.map_or(1, |clock| clock.rate.max(1) as u32);
        let (bucket, mut queues) = (Bucket::of(&self.config, &self.folder), Vec::new());
        for queue in &self.config.queue {
            let (name, access) = (
                queue.url.rsplit('/').next().unwrap_or_default(),
                Access::or_local(queue.address),
            );
            queues.push((name, Queue::new(&queue.url, None, &queue.region, &access).await));
        }
        let (mut own, mut is_urgent) = (SelfTest::default(), true);
        loop {
            let writes = is_urgent || own.rounds % WRITES_EVERY == 0;
            let mut broken = self.test(bucket.as_ref(), &queues, writes).await;
            if broken.keys().any(|outlet| !own.broken.contains_key(outlet)) {
                sleep(AGAIN / rate).await;
                let again = self.test(bucket.as_ref(), &queues, true).await;
                broken.retain(|outlet, _| again.contains_key(outlet));
            }
            for outlet in own.broken.keys().filter(|outlet| !broken.contains_key(outlet)) {
                tracing::info!(?outlet, "a way out of this server works again");
                if matches!(outlet, Outlet::StoreReads | Outlet::StoreWrites) {
                    incidents::ended(Failure::FileStore);
                }
            }
            for (outlet, error) in broken
                .iter()
                .filter(|(outlet, _)| !own.broken.contains_key(outlet))
            {
                tracing::warn!(?outlet, error, "a way out of this server is broken");
            }
            (own.rounds, own.broken) = (own.rounds + 1, broken);
            self.roster
                .conditions()
                .set_self_test(self.roster.own(), self_test_out(&own));
            is_urgent = self.pause(rate).await;
        }
    }

    /// Waits for the next test. Returns true if something is amiss.
    async fn pause(&self, rate: u32) -> bool {
        let (begun, was_buying) = (Instant::now(), self.node.status().status.is_buying);
        loop {
            sleep(LOOK_EVERY).await;
            let tests = self.roster.conditions().self_tests();
            let is_urgent = tests.values().any(|test| !test.broken.is_empty())
                || incidents::last(Failure::FileStore) > Some(begun)
                || self.node.status().status.is_buying != was_buying;
            if begun.elapsed() >= if is_urgent { SOON } else { EVERY } / rate {
                return is_urgent;
            }
        }
    }

    /// Tests all ways at once, and returns those that fail.
    async fn test(
        &self,
        bucket: Option<&Bucket>,
        queues: &[(&str, Queue)],
        writes: bool,
    ) -> BTreeMap<Outlet, String> {
        let folder = self.folder.clone();
        let disk = tokio::task::spawn_blocking(move || folder.test_disk());
        let mut tests: Vec<(Outlet, BoxFuture<Result<(), String>>)> =
            vec![(Outlet::Disk, disk.map(|tested| tested.unwrap_or(Ok(()))).boxed())];
        if let Some(bucket) = bucket {
            tests.push((Outlet::StoreReads, bucket.test_reads().boxed()));
            tests.extend(writes.then(|| (Outlet::StoreWrites, bucket.test_writes().boxed())));
        }
        for region in self
            .config
            .cloud
            .region
            .iter()
            .filter(|_| self.node.status().status.is_buying)
        {
            tests.push((
                Outlet::Cloud(region.name.clone()),
                self.cloud.dry_run(&region.name),
            ));
        }
        for (name, queue) in queues {
            let described = queue.describe().map(|described| described.map(drop));
            tests.push((Outlet::Queue((*name).to_owned()), described.boxed()));
        }
        let mut limited = Vec::new();
        for (outlet, test) in tests {
            limited.push(async move {
                let who = if matches!(outlet, Outlet::StoreReads | Outlet::StoreWrites) {
                    "S3"
                } else {
                    "it"
                };
                let silence = || {
                    Err(format!(
                        "{who} gave no answer within {} s",
                        TEST_TIMEOUT.as_secs()
                    ))
                };
                let error = timeout(TEST_TIMEOUT, test)
                    .await
                    .unwrap_or_else(|_| silence())
                    .err()?;
                Some((outlet, error))
            });
        }
        join_all(limited).await.into_iter().flatten().collect()
    }
}
