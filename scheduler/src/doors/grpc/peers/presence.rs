//! Detects two processes that run as the same server. If a data directory is copied, both copies have the same id and
//! incarnation; only the random number that each process draws at its start (`boot`) distinguishes them.
//!
//! The process that connected first has the server id until a newer process takes it over. Each stream that the newer
//! process opens is a try to take it over. There are two cases:
//! - The old process has ended, and the newer one is the restarted server. It must get the id, even if old connections
//!   still seem open. It gets the id at once if the old process has no open stream. Otherwise it gets the id once it
//!   has tried several times in a row and the old process has sent no frame meanwhile.
//! - Both processes are alive. Then frames of the old one keep arriving between the tries, and the newer one is refused
//!   for good.
//!
//! The decision depends on whether the old process's frames arrive between the tries, never on the clock alone. The
//! reason is that this server may have been paused itself, and may then read old frames from its buffers.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use rebound_core::types::ReplicaId;

/// If a process tries several times within this time to take over a server id, that counts as one try.
pub const TRY_APART: Duration = Duration::from_millis(500);
/// If a process makes no attempt to take over a server id for this long, its earlier attempts no longer count.
const DOUBT_ENDS: Duration = Duration::from_secs(5);
/// A new process takes over a server id after this many attempts in a row during which the id's current holder sent no
/// frame. A live process sends two frames a second.
const SILENT_TRIES: u32 = 4;
/// Two processes with one server id are both proven alive after the newer one has made this many takeover attempts,
/// each preceded by new frames from the older one.
const PROOFS: u32 = 8;

/// Tracks which process currently holds each other server's id, and detects a second process with the same id.
#[derive(Default)]
pub struct Presence {
    claims: Mutex<BTreeMap<ReplicaId, Claim>>,
}

/// A process that claims to be a server of the cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Process {
    /// Random number that the process drew at its start. Builds that draw no number send 0; their processes are
    /// accepted without the check for a duplicate process.
    pub boot: u64,
    /// The process's address, for error messages.
    pub at: String,
}

/// The error for a process whose server id another process already uses.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "boot: another process runs as server {id}: this one is at {}, the other one at {}. Their data directory was copied; \
     two that vote under one id can lose what was acknowledged. Stop one of them for good and delete its directory; one \
     more server gets an id of its own with `rebound operator add` and starts with --join", newcomer.at, holder.at
)]
pub struct DuplicateServer {
    /// The server id that both processes use.
    pub id: ReplicaId,
    /// The process that was refused, because it came later.
    pub newcomer: Process,
    /// The process that already has this server id.
    pub holder: Process,
    /// True if both processes are proven to be alive, so the refusal is final.
    pub proven: bool,
    /// True for the first refusal of this newcomer, which is worth logging.
    pub first: bool,
}

struct Claim {
    holder: Process,
    streams: usize,
    challenge: Option<Challenge>,
}

/// The tries of another process to take over a server id.
struct Challenge {
    boot: u64,
    tried: Instant,
    silent: u32,
    proofs: u32,
    /// True if the process that has the id has sent a frame since the other process last tried.
    heard: bool,
}

impl Challenge {
    fn begin(boot: u64, now: Instant) -> Challenge {
        Challenge {
            boot,
            tried: now,
            silent: 1,
            proofs: 0,
            heard: false,
        }
    }

    fn again(&mut self, now: Instant) {
        if now.saturating_duration_since(self.tried) < TRY_APART {
            return;
        }
        self.tried = now;
        if std::mem::take(&mut self.heard) {
            (self.silent, self.proofs) = (1, self.proofs.saturating_add(1));
        } else {
            self.silent += 1;
        }
    }

    fn continues(&self, boot: u64, now: Instant) -> bool {
        self.boot == boot && now.saturating_duration_since(self.tried) < DOUBT_ENDS
    }
}

impl Presence {
    /// Registers a new stream of a process that claims to be server `id`.
    pub fn register(
        self: &Arc<Self>,
        id: ReplicaId,
        process: Process,
        now: Instant,
    ) -> Result<Registration, Box<DuplicateServer>> {
        let registration = Registration {
            presence: self.clone(),
            id,
            boot: process.boot,
        };
        if process.boot == 0 {
            return Ok(registration);
        }
        let mut seats = self.claims();
        let seat = seats.entry(id).or_insert_with(|| Claim {
            holder: process.clone(),
            streams: 0,
            challenge: None,
        });
        if seat.holder.boot == process.boot {
            seat.streams += 1;
            return Ok(registration);
        }
        if seat.streams > 0 {
            seat.refuses(id, &process, now)?;
            tracing::warn!(%id, from = %seat.holder.at, to = %process.at, "a silent process lost its server id to a newer process");
        }
        *seat = Claim {
            holder: process,
            streams: 1,
            challenge: None,
        };
        Ok(registration)
    }

    fn claims(&self) -> MutexGuard<'_, BTreeMap<ReplicaId, Claim>> {
        // No code that holds this lock can leave the data half changed, so a poisoned lock is safe to use.
        self.claims.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Claim {
    /// Decides whether a newer process may take over this server id: `Ok` if it may.
    fn refuses(
        &mut self,
        id: ReplicaId,
        newcomer: &Process,
        now: Instant,
    ) -> Result<(), Box<DuplicateServer>> {
        let mut first = false;
        match &mut self.challenge {
            Some(doubt) if doubt.continues(newcomer.boot, now) => doubt.again(now),
            doubt => {
                first = true;
                *doubt = Some(Challenge::begin(newcomer.boot, now));
            }
        }
        let (silent, proofs) = self.challenge.as_ref().map_or((0, 0), |d| (d.silent, d.proofs));
        if silent >= SILENT_TRIES {
            return Ok(());
        }
        Err(Box::new(DuplicateServer {
            id,
            newcomer: newcomer.clone(),
            holder: self.holder.clone(),
            proven: proofs >= PROOFS,
            first,
        }))
    }
}

/// A registered stream of a process; drop it when the stream ends.
pub struct Registration {
    presence: Arc<Presence>,
    id: ReplicaId,
    boot: u64,
}

impl Registration {
    /// Call this for each frame of the process. False if the process has lost its server id to another one: then close
    /// the stream.
    pub fn heard(&self) -> bool {
        if self.boot == 0 {
            return true;
        }
        let mut seats = self.presence.claims();
        let Some(seat) = seats
            .get_mut(&self.id)
            .filter(|seat| seat.holder.boot == self.boot)
        else {
            return false;
        };
        if let Some(doubt) = &mut seat.challenge {
            doubt.heard = true;
        }
        true
    }
}

impl Drop for Registration {
    fn drop(&mut self) {
        let mut seats = self.presence.claims();
        if let Some(seat) = seats.get_mut(&self.id)
            && seat.holder.boot == self.boot
        {
            seat.streams -= 1;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const ID: ReplicaId = ReplicaId(2);

    fn process(boot: u64) -> Process {
        Process {
            boot,
            at: format!("place {boot}"),
        }
    }

    struct Scene {
        presence: Arc<Presence>,
        now: Instant,
    }

    impl Scene {
        fn new() -> Scene {
            Scene {
                presence: Arc::default(),
                now: Instant::now(),
            }
        }

        fn come(&mut self, boot: u64) -> Result<Registration, Box<DuplicateServer>> {
            self.now += TRY_APART;
            self.presence.register(ID, process(boot), self.now)
        }
    }

    #[test]
    fn one_that_was_started_again_comes_in_at_once_when_its_old_streams_have_ended() {
        let mut scene = Scene::new();
        let old = (scene.come(1).unwrap(), scene.come(1).unwrap());
        drop(old.0);
        assert!(scene.come(2).is_err(), "one stream is left");
        drop(old.1);
        let new = scene.come(2).unwrap();
        assert!(new.heard());
    }

    #[test]
    fn what_is_left_of_a_process_gives_way_after_a_few_tries() {
        let mut scene = Scene::new();
        let old = scene.come(1).unwrap();
        for _ in 1..SILENT_TRIES {
            assert!(!scene.come(2).err().unwrap().proven);
        }
        let new = scene.come(2).unwrap();
        assert!(!old.heard(), "it lost its place");
        drop(old);
        assert!(new.heard());
        assert!(
            scene.come(3).is_err(),
            "the end of the old one was not the new one's"
        );
    }

    #[test]
    fn tries_all_at_once_after_a_pause_of_this_server_make_nobody_give_way() {
        let mut scene = Scene::new();
        let old = scene.come(1).unwrap();
        for _ in 0..10 * SILENT_TRIES {
            assert!(scene.presence.register(ID, process(2), scene.now).is_err());
        }
        assert!(old.heard());
    }

    #[test]
    fn two_that_both_speak_are_told_for_good_and_the_first_stays() {
        let mut scene = Scene::new();
        let old = scene.come(1).unwrap();
        let mut refusals = Vec::new();
        for _ in 0..=PROOFS {
            refusals.push(*scene.come(2).err().unwrap());
            assert!(old.heard());
        }
        let proven: Vec<bool> = refusals.iter().map(|twin| twin.proven).collect();
        assert_eq!(proven.iter().filter(|proven| **proven).count(), 1, "{proven:?}");
        assert_eq!(proven.last(), Some(&true));
        assert_eq!(refusals.iter().filter(|twin| twin.first).count(), 1);
        let said = refusals[0].to_string();
        for word in ["server 2", "place 1", "place 2", "operator add"] {
            assert!(said.contains(word), "{said}");
        }
    }

    #[test]
    fn words_that_waited_in_buffers_prove_nothing() {
        let mut scene = Scene::new();
        let old = scene.come(1).unwrap();
        assert!(scene.come(2).is_err());
        // This server was paused meanwhile, and only now reads what the old process sent before it ended.
        (0..100).for_each(|_| assert!(old.heard()));
        assert!(!scene.come(2).err().unwrap().proven);
        scene.now += DOUBT_ENDS;
        assert!(scene.come(2).err().unwrap().first, "it begins anew");
        drop(old);
        assert!(scene.come(2).is_ok());
    }

    #[test]
    fn builds_that_draw_no_number_come_and_go_as_before() {
        let mut scene = Scene::new();
        let old = scene.come(1).unwrap();
        let before = scene.come(0).unwrap();
        assert!(before.heard() && old.heard());
        drop(before);
        assert!(scene.come(2).is_err());
    }
}
