//! What reps do on a working day, and what they are told. Start with [`work`].
//!
//! Each rep has her own store and her own dice, and all answer only after all have photographed. So faults change when
//! things happen, but not what a report should say.

use std::cell::RefCell;
use std::collections::BTreeMap;

use bytes::Bytes;
use futures_util::future::join_all;
use rand::rngs::SmallRng;
use rand::{RngExt as _, SeedableRng as _};
use rebound_core::types::SECOND;
use rebound_proto::v1;
use rebound_service::ErrorCode;
use rebound_shelf_service::shelf::Shelf;
use rebound_shelf_service::uploads::Uploads;
use rebound_tls::Role;

use crate::app::{App, call};
use crate::backups;
use crate::cluster::Cluster;
use crate::shop::{self, STORES, TENANTS};
use crate::world::{note, wait};

/// The acknowledged photos, by tenant, visit and id.
pub type Ledger = BTreeMap<(&'static str, String, String), Photo>;

#[derive(Clone)]
pub struct Photo {
    pub content: Bytes,
    /// What the cluster has answered to its upload.
    pub told: v1::VisitPhoto,
    /// The time that the backups claimed when the answer came.
    pub claimed_us: u64,
    /// Its visit has a report, so no worker needs it.
    pub is_read: bool,
    /// The rep has asked for its deletion.
    pub is_deleted: bool,
}

pub async fn work(cluster: &Cluster, ledger: &RefCell<Ledger>, date: &str, dice: &mut SmallRng) {
    let mut reps = Vec::new();
    for tenant in TENANTS {
        if dice.random_bool(0.3) {
            App::office(cluster, tenant).import().await;
        }
        // Only a submitter's `yes` gives a learnt picture at once.
        let role = |store| if store == 0 { Role::Submitter } else { Role::Rep };
        reps.extend((0..STORES).map(|store| Rep {
            app: App::new(cluster, tenant, role(store), &format!("rep-{store}")),
            ledger,
            store,
            visit: format!("{date}-{store}"),
            closes: dice.random_bool(0.85),
            dice: SmallRng::from_rng(dice),
        }));
    }
    join_all(reps.iter_mut().map(|rep| rep.photograph(date))).await;
    join_all(reps.iter_mut().filter(|rep| rep.closes).map(Rep::answer)).await;
}

struct Rep<'a> {
    app: App<'a>,
    ledger: &'a RefCell<Ledger>,
    store: u32,
    visit: String,
    /// If she forgets, the visit times out.
    closes: bool,
    dice: SmallRng,
}

impl Rep<'_> {
    async fn photograph(&mut self, date: &str) {
        self.app.open(&self.visit, self.store, date).await;
        for number in 0..self.dice.random_range(1..4) {
            let id = number.to_string();
            let content = self.take(&id, "").await;
            match self.dice.random_range(0..8) {
                0 => {
                    note("a rep repeats", &id);
                    let again = self.app.upload(&self.visit, &id, "", &content).await;
                    assert!(again.unwrap().repeated, "W1: a repeated photo counts as new");
                }
                1 => {
                    let other = shop::photo(self.app.tenant, &mut self.dice);
                    let refused = self.app.upload(&self.visit, &id, "", &other).await.err();
                    let code = refused.map(|error| error.code);
                    assert_eq!(code, Some(ErrorCode::Aborted), "W1: two photos have one id");
                }
                2 => {
                    note("a rep replaces", &id);
                    self.take(&format!("{id}-again"), &id).await;
                }
                3 => self.delete(&id).await,
                4 => drop(self.app.report(&self.visit, 0).await.unwrap()),
                _ => {}
            }
        }
        if self.closes {
            self.app.close(&self.visit).await;
            self.app.finished(&self.visit).await;
            for ((tenant, visit, _), photo) in self.ledger.borrow_mut().iter_mut() {
                photo.is_read |= *tenant == self.app.tenant && *visit == self.visit;
            }
        }
    }

    async fn take(&mut self, id: &str, replaces: &str) -> Bytes {
        wait(self.dice.random_range(0..8 * SECOND)).await;
        let (cluster, content) = (self.app.cluster, shop::photo(self.app.tenant, &mut self.dice));
        let (app, visit, is_in_parts) = (&self.app, self.visit.as_str(), self.dice.random_bool(0.4));
        let upload = async || {
            if !is_in_parts {
                return app.upload(visit, id, replaces, &content).await.unwrap().photo;
            }
            app.upload_in_parts(visit, id, replaces, &content).await.unwrap();
            let listed = call!(app, Uploads.list, ListUploadsRequest { visit: visit }).unwrap();
            listed.photos.into_iter().find(|photo| photo.id == id)
        };
        // An impatient phone sends it twice at once.
        let replies = join_all((0..1 + u8::from(self.dice.random_bool(0.15))).map(|_| upload())).await;
        let mut told = Vec::from_iter(
            replies
                .into_iter()
                .map(|photo| photo.expect("W1: an acknowledged photo is missing")),
        );
        assert!(
            told.iter().all(|one| one.job == told[0].job),
            "W1: a photo has two jobs"
        );
        let is_safe = cluster.copies(&content) >= cluster.holders().len().min(2);
        assert!(is_safe, "W1: an acknowledged photo lacks a copy");
        let photo = Photo {
            content: content.clone(),
            told: told.remove(0),
            claimed_us: backups::head(&cluster.backups.objects()).map_or(0, |head| head.as_of.0),
            is_read: false,
            is_deleted: false,
        };
        self.ledger.borrow_mut().insert(self.key(id), photo);
        content
    }

    async fn delete(&self, id: &str) {
        note("an operator deletes", id);
        self.ledger
            .borrow_mut()
            .get_mut(&self.key(id))
            .unwrap()
            .is_deleted = true;
        // Once her visit is complete, a rep may not do it herself.
        let operator = App::new(self.app.cluster, self.app.tenant, Role::Operator, "office");
        call!(
            operator,
            Uploads.delete,
            DeleteUploadsRequest {
                visit: &self.visit,
                photo: id.to_owned()
            }
        )
        .unwrap();
    }

    async fn answer(&mut self) {
        let report = self.app.report(&self.visit, 1).await.unwrap();
        let mut answers = Vec::from_iter(report.actions.first().map(|action| (&action.id, "done", 0)));
        for question in report.questions.iter().take(2) {
            answers.push(if self.dice.random_bool(0.6) {
                (&question.id, "yes", u32::from(!question.places.is_empty()))
            } else {
                (&question.id, "no", 0)
            });
        }
        for (id, verdict, place) in answers {
            wait(self.dice.random_range(0..5 * SECOND)).await;
            note(
                if place > 0 {
                    "a rep teaches"
                } else {
                    "a rep answers"
                },
                id,
            );
            let crop =
                (place > 0).then(|| shop::picture(&format!("{} {} {id}", self.app.tenant, self.visit)));
            let crop = crop.unwrap_or_default();
            call!(
                self.app,
                Shelf.answer,
                AnswerRequest {
                    visit: &self.visit,
                    action: id,
                    verdict: verdict,
                    place: place,
                    revision: 1_u64,
                    crop: crop.clone()
                }
            )
            .unwrap();
        }
        if self.dice.random_bool(0.2) {
            self.delete("0").await;
        }
    }

    fn key(&self, id: &str) -> (&'static str, String, String) {
        (self.app.tenant, self.visit.clone(), id.to_owned())
    }
}
