//! Writes to a server's disk, which may fail, and reads photo lists from it.

use bytes::Bytes;
use rebound_core::codec::agent as codec;
use rebound_core::records::table::decode;
use rebound_core::records::{Joined, Photos};
use rebound_core::records::{kept_task, photos_key};
use rebound_core::replica::{Desired, DesiredRun};
use rebound_core::replica::{Input, Persist};
use rebound_core::types::*;
use rebound_proto::v1::server_message::Body;

use super::{SimEvent, World};
use crate::crash_points::CrashPoint;
use crate::disk::{Image, Location};
use crate::faults::FaultKind;

/// An installed snapshot takes this many times as long to sync as a few entries.
const INSTALL_SLOWER: u64 = 20;

impl World {
    /// Writes to a server's disk what its replica wants to persist. False when the server crashed meanwhile.
    pub(super) fn persist(&mut self, id: u64, epoch: u64, mut persist: Persist) -> bool {
        let installs = persist.install.is_some();
        let first = if installs {
            CrashPoint::SnapshotTaken
        } else {
            CrashPoint::BeforeWrite
        };
        let applied = !persist.state.is_empty() && !installs;
        if self.crash_if_armed(id, first)
            || applied && self.crash_if_armed(id, CrashPoint::AppliedUnwritten)
            || !self.disk_takes(id)
        {
            return false;
        }
        self.watch_for_sleep(id, &persist);
        let cuts = persist.compacted.is_some();
        let server = &mut self.servers[id as usize - 1];
        let received = persist
            .install
            .and_then(|(index, _)| server.received.remove(&index));
        let order = server.disk.write_first(&mut persist, received);
        if installs && self.crash_if_armed(id, CrashPoint::SnapshotWritten)
            || applied && self.crash_if_armed(id, CrashPoint::MidWrite)
        {
            return false;
        }
        self.server(id).disk.write_second(&mut persist);
        if cuts && self.crash_if_armed(id, CrashPoint::CutUnsynced)
            || self.crash_if_armed(id, CrashPoint::BeforeSync)
        {
            return false;
        }
        let done = self.disk_done(id, persist.sync, installs);
        if persist.id != PersistId(0) {
            let sends = std::mem::take(&mut persist.sends_after);
            let event = SimEvent::Synced {
                server: id,
                epoch,
                order,
                id: persist.id,
                installs,
                sends,
            };
            self.schedule_at(done, event);
        }
        true
    }

    /// Crashes the server if its disk fails or is full now: by invariant C3, a server stops after a failed write. False
    /// if it crashed.
    fn disk_takes(&mut self, id: u64) -> bool {
        let now = self.now;
        let server = self.server(id);
        let (broken, full) = (server.broken_until > now, server.full_until > now);
        if broken {
            self.count("write errors met");
        } else if full {
            self.count("full disks met");
        }
        if broken || full {
            let kind = if broken {
                FaultKind::WriteError
            } else {
                FaultKind::Full
            };
            self.crash(id, kind, SECOND);
        }
        !broken && !full
    }

    fn disk_done(&mut self, id: u64, sync: bool, installs: bool) -> u64 {
        let sync_max = if self.calm {
            MILLISECOND
        } else {
            self.faults.load.sync_max
        };
        let sync_max = if installs {
            INSTALL_SLOWER * sync_max
        } else {
            sync_max
        };
        let slow = self.server(id).slow_until > self.now;
        let took = match (sync, slow) {
            (false, _) => 20,
            (true, false) => self.sync_rng.within(300.min(sync_max), sync_max),
            (true, true) => {
                self.count("slow syncs");
                self.sync_rng.within(SECOND, 10 * SECOND)
            }
        };
        let now = self.now;
        let server = self.server(id);
        server.disk_free_at = server.disk_free_at.max(now) + took;
        server.disk_free_at
    }

    pub(super) fn synced(
        &mut self,
        server: u64,
        epoch: u64,
        order: u64,
        id: PersistId,
        installs: bool,
        sends: Vec<(ReplicaId, Bytes)>,
    ) {
        if self.server(server).epoch != epoch {
            return;
        }
        if self.server(server).unsyncable_until > self.now {
            self.count("sync errors met");
            return self.crash(server, FaultKind::WriteError, SECOND);
        }
        self.server(server).disk.synced(order);
        let point = if installs {
            CrashPoint::SnapshotSynced
        } else {
            CrashPoint::AfterSync
        };
        if self.crash_if_armed(server, point) || self.crash_mid_send(server, &sends, CrashPoint::MidPromises)
        {
            return;
        }
        self.send(server, sends);
        if !self.crash_if_armed(server, CrashPoint::BeforeTold) {
            self.input(server, epoch, Input::Persisted(id));
        }
    }

    /// Sends a worker its desired set, with the URIs of its photos. False when the disk could not be read; the server
    /// then stops.
    pub(super) fn desired(&mut self, server: u64, worker: WorkerId, desired: &Desired) -> bool {
        let Some((_, stream)) = self.streams.get(&(server, worker)).copied() else {
            return true;
        };
        let image = self.servers[server as usize - 1].disk.image();
        let reads_photos = |place: &Location| matches!(place, Location::Kept(_));
        if !desired.runs.is_empty() && image.is_damaged() && image.verify(reads_photos).is_err() {
            self.count("rot found by a read");
            self.crash(server, FaultKind::Rot, SECOND);
            self.shelve(server);
            return false;
        }
        let known = self.sent.entry(stream.number).or_default();
        let cluster = ClusterId("sim".into());
        let wire = codec::desired(&cluster, desired, |run| uris(image, run), known);
        self.send_to_worker(server, worker, Body::Desired(wire));
        true
    }
}

/// The URIs of the photos in a run, from the photo lists on disk.
fn uris(image: &Image, run: &DesiredRun) -> Joined {
    let mut found = Joined::default();
    let mut task = run.first;
    while task <= run.last {
        let (key, value) = image
            .at_or_before(&photos_key(run.env, run.job, task))
            .expect("its list is on disk");
        let first = kept_task(key).expect("a photo list's key");
        let photos: Photos = decode(value).expect("a photo list");
        let more = found.add(photos.slice(task - first, run.last - task + 1));
        assert!(more > 0, "photo {task} of job {} is in its list", run.job);
        task += more;
    }
    found
}
