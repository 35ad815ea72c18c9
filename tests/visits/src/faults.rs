//! What goes wrong. Start with [`Storm::blow`].

use std::cell::RefCell;
use std::collections::BTreeSet;

use rebound_core::types::SECOND;
use rebound_scheduler::drivers::backups::{HEAD, KEY};
use rebound_service::backend::{Digest, Name};

use crate::cluster::Cluster;
use crate::device::{Device, Objects, Trouble, damaged};
use crate::reps::Ledger;
use crate::world::{DAY, HOUR, chance, draw, note, now, pick, wait};

#[derive(Clone, Copy, Debug)]
enum Fault {
    Kill,
    KillAll,
    KillAfterSteps,
    CutOff,
    Freeze,
    ClockStep,
    Overload,
    FilesFail,
    BackupsFail,
    ReceiverFails,
    HarmCopy,
    HarmAllCopies,
    HarmPiece,
}

/// The backups at a moment at which all servers could have been lost.
pub struct Disaster {
    pub at: u64,
    pub place: Objects,
    pub ledger: Ledger,
    /// A piece was lost or damaged, perhaps too lately for the cluster to mend that.
    pub is_harmed: bool,
    /// The files that the store had when that storm began. The backups have had time to copy them.
    pub stored: BTreeSet<Digest>,
    /// The paths of the reports that had reached their bucket.
    pub delivered: BTreeSet<String>,
}

#[derive(Default)]
pub struct Storm {
    /// Each seed has only some kinds, so that the rare ones get their turn.
    kinds: Vec<Fault>,
    /// The files of which the store has lost all copies.
    pub ruined: BTreeSet<Digest>,
    /// The files that the backups lacked at that time, or whose piece was harmed.
    pub unsaved: BTreeSet<Digest>,
    has_harmed_backups: bool,
    /// Among the harmed pieces is the head, or one with state.
    pub has_harmed_state: bool,
    stored: BTreeSet<Digest>,
    /// One of the moments after a fault, each with the same chance.
    pub disaster: Option<Disaster>,
    count: u64,
}

impl Storm {
    pub fn draw() -> Storm {
        use Fault::*;
        let mut kinds = vec![
            Kill,
            KillAll,
            CutOff,
            Freeze,
            ClockStep,
            Overload,
            FilesFail,
            BackupsFail,
            ReceiverFails,
            HarmCopy,
            HarmAllCopies,
            HarmPiece,
        ];
        kinds.retain(|_| chance(60));
        kinds.push(KillAfterSteps);
        Storm {
            kinds,
            ..Storm::default()
        }
    }

    /// Strikes every few seconds until `work` is done. Spells may last beyond that.
    pub async fn blow(
        &mut self,
        cluster: &Cluster,
        ledger: &RefCell<Ledger>,
        work: impl Future<Output = ()>,
    ) {
        wait(5 * SECOND).await;
        self.stored = cluster.holders()[0]
            .objects()
            .values()
            .map(|content| Digest::of(content))
            .collect();
        let strikes = async {
            loop {
                wait(draw(0..6 * SECOND)).await;
                if chance(60) {
                    cluster.revive();
                }
                self.strike(cluster, &ledger.borrow());
            }
        };
        tokio::select! {
            biased;
            () = work => {}
            () = strikes => {}
        }
        cluster.revive();
        for server in cluster.machines.running() {
            let mut state = server.process.state();
            (state.steps_left, state.clock_ahead) = (None, 0);
        }
    }

    fn strike(&mut self, cluster: &Cluster, ledger: &Ledger) -> Option<()> {
        let (fault, leader) = (*pick(&self.kinds)?, cluster.machines.leader()?);
        let server = if chance(60) {
            leader.clone()
        } else {
            pick(cluster.machines.running())?
        };
        let spell = |device: &Device, longest| {
            use Trouble::*;
            let trouble = pick([Refuses, LosesReplies, Hangs, IsSlow, Garbles]).unwrap();
            device.suffer(trouble, pick([10, 40, 100]).unwrap(), draw(0..longest));
        };
        note("a fault strikes", format_args!("{fault:?} {}", server.id));
        match fault {
            Fault::Kill => server.process.kill(),
            Fault::KillAll => cluster.machines.running().for_each(|one| one.process.kill()),
            Fault::KillAfterSteps => leader.process.state().steps_left = Some(draw(1..150) as usize),
            Fault::CutOff => server.process.state().cut_off_until = now() + draw(0..20 * SECOND),
            Fault::Freeze => server.process.state().frozen_until = now() + draw(0..20 * SECOND),
            Fault::ClockStep => {
                let most = pick([SECOND, HOUR, 30 * DAY])?;
                server.process.state().clock_ahead = draw(0..2 * most) as i64 - most as i64;
            }
            Fault::Overload if chance(50) => leader.node.queue.suffer(Trouble::LosesReplies, 5, 60 * SECOND),
            Fault::Overload => spell(&leader.node.queue, 15 * SECOND),
            Fault::FilesFail => spell(pick(cluster.holders())?, 20 * SECOND),
            Fault::BackupsFail => spell(&cluster.backups, 60 * SECOND),
            Fault::ReceiverFails => spell(
                pick([&cluster.webhooks, &cluster.report_bucket])?,
                pick([30 * SECOND, 12 * HOUR])?,
            ),
            Fault::HarmCopy => {
                let holder = pick(cluster.holders())?;
                let (path, content) = pick(holder.objects().clone())?;
                let is_whole = |one: &&Device| one.objects().get(&path) == Some(&content);
                if cluster.holders().into_iter().filter(is_whole).count() == 3 {
                    harm(holder, &path, "one copy is harmed");
                }
            }
            Fault::HarmAllCopies => self.ruin(cluster, ledger)?,
            Fault::HarmPiece => {
                // Only an admin can mend a place without its key, or without both its head and its identity.
                let is_fair = |path: &&String| *path != KEY && !path.contains("/identity-");
                let path = pick(cluster.backups.objects().keys().filter(is_fair))?.clone();
                harm(&cluster.backups, &path, "a piece is harmed");
                self.unsaved
                    .extend(path.rsplit(['/', '-']).next()?.parse::<Digest>());
                self.has_harmed_backups = true;
                self.has_harmed_state |= [HEAD, "/log/", "/full/"].iter().any(|part| path.contains(part));
            }
        }
        self.count += 1;
        if draw(0..self.count) == 0 {
            self.disaster = Some(self.disaster_now(cluster, ledger));
        }
        Some(())
    }

    /// Spares the photos that are not read yet: their loss would rightly change a report.
    fn ruin(&mut self, cluster: &Cluster, ledger: &Ledger) -> Option<()> {
        let (path, content) = pick(cluster.holders()[0].objects().clone())?;
        let name = Name::at(&path)?;
        if name.upload.is_some() {
            ledger
                .values()
                .find(|photo| photo.is_read && photo.content == content)?;
        }
        for holder in cluster.holders() {
            harm(holder, &path, "all copies are harmed");
        }
        self.ruined.insert(name.digest);
        if !cluster
            .backups
            .objects()
            .keys()
            .any(|piece| piece.ends_with(&path))
        {
            self.unsaved.insert(name.digest);
        }
        Some(())
    }

    pub fn disaster_now(&self, cluster: &Cluster, ledger: &Ledger) -> Disaster {
        Disaster {
            delivered: cluster.report_bucket.objects().keys().cloned().collect(),
            at: now(),
            place: cluster.backups.objects().clone(),
            ledger: ledger.clone(),
            is_harmed: self.has_harmed_backups,
            stored: self.stored.clone(),
        }
    }
}

/// Loses an object, or damages it.
pub fn harm(device: &Device, path: &str, event: &'static str) {
    let mut all = device.objects();
    let kept = all.remove(path).filter(|_| chance(50));
    note(
        event,
        format_args!("{path} is {}", if kept.is_some() { "damaged" } else { "lost" }),
    );
    all.extend(kept.map(|content| (path.to_owned(), damaged(&content))));
}
