//! Corrections: who may overrule whom, what they teach, and when they are stored, also while leaders die.

use rebound_core::limits::{ANSWERS_QUIET, REPORT_LASTS};
use rebound_core::types::SECOND;
use rebound_proto::v1;
use rebound_service::{ApiError, ErrorCode};
use rebound_shelf::look::Look;
use rebound_shelf::report::Report;
use rebound_shelf_service::shelf::Shelf;
use rebound_shelf_service::uploads::Uploads;
use rebound_tls::Role;
use serde_json::json;

use crate::app::{App, call, on};
use crate::cluster::{Cluster, Setup};
use crate::shop::{self, TENANTS};
use crate::world::{DAY, MINUTE, pass, simulate, wait};

/// More steps than a correction and its undo take.
const STEPS_MAX: usize = 300;

/// A visit to a store of its own, as one person works on it.
struct Visit<'a> {
    app: &'a App<'a>,
    id: String,
}

impl<'a> Visit<'a> {
    /// Its photo shows the products 0 and 1, and a pack of 2 that may be 3.
    async fn new(app: &'a App<'a>, number: u32) -> Visit<'a> {
        let all = [
            (100, 0x00, json!([{"sku": "0", "score": 0.99}])),
            (300, 0x0f, json!([{"sku": "1", "score": 0.99}])),
            (
                500,
                0x33,
                json!([{"sku": "2", "score": 0.6}, {"sku": "3", "score": 0.3}]),
            ),
        ];
        let packs = all.map(|(left, bits, candidates)| {
            let (sides, look) = ([left, 100, left + 190, 400], Look::new(1, [bits; 64]));
            json!({"class": "product", "confidence": 0.9, "box": sides, "candidates": candidates, "look": look})
        });
        let id = number.to_string();
        app.open(&id, 100 + number, "").await;
        app.upload(&id, "1", "", &shop::photo_of(packs.into(), &id))
            .await
            .unwrap();
        app.close(&id).await;
        app.finished(&id).await;
        Visit { app, id }
    }

    async fn pack(&self, at: usize) -> v1::VisitPack {
        let listed = call!(self.app, Shelf.visit_packs, VisitPacksRequest { visit: &self.id });
        listed.unwrap().packs.remove(at)
    }

    /// Names a pack. Without one, denies the product.
    async fn correct(&self, pack: Option<usize>, sku: &str) -> Result<String, ApiError> {
        let (label, places) = match pack {
            Some(at) => ("product", Vec::from_iter(self.pack(at).await.place)),
            None => ("not-here", Vec::new()),
        };
        let made = call!(
            self.app,
            Shelf.correct,
            CorrectRequest {
                visit: &self.id,
                label: label,
                sku: sku,
                places: places.clone()
            }
        );
        Ok(made?.id)
    }

    async fn undo(&self, id: &str) {
        call!(
            self.app,
            Shelf.undo_correction,
            CorrectionRequest {
                visit: &self.id,
                id: id
            }
        )
        .unwrap();
    }

    async fn yes(&self, question: &str, place: u32) -> Result<v1::AnswerReply, ApiError> {
        call!(
            self.app,
            Shelf.answer,
            AnswerRequest {
                visit: &self.id,
                action: question,
                verdict: "yes",
                place: place
            }
        )
    }

    async fn report(&self) -> Report {
        self.app.report(&self.id, 0).await.unwrap()
    }
}

async fn learnt(office: &App<'_>) -> Vec<String> {
    let all = call!(office, Shelf.pictures, PicturesRequest {}).unwrap().learnt;
    all.into_iter().map(|one| one.id).collect()
}

/// The ids of an author's corrections on head office's page.
async fn listed(office: &App<'_>, author: &App<'_>) -> Vec<String> {
    let all = call!(
        office,
        Shelf.corrections,
        CorrectionsRequest {
            author: author.call.caller().actor
        }
    );
    all.unwrap().corrections.into_iter().map(|one| one.id).collect()
}

/// Tells of one visit, as its rep and as head office have it.
fn story(tell: impl AsyncFnOnce(&Visit, &Visit)) {
    simulate(1, async {
        let cluster = Cluster::start(Setup::ONE).await;
        let office = App::office(&cluster, TENANTS[0]);
        let rep = App::new(&cluster, TENANTS[0], Role::Rep, "rep");
        office.move_in().await;
        let hers = Visit::new(&rep, 0).await;
        let theirs = Visit {
            app: &office,
            id: hers.id.clone(),
        };
        Box::pin(tell(&hers, &theirs)).await;
    });
}

#[test]
fn a_rep_neither_overrules_head_office_nor_brings_back_its_removed_picture() {
    story(async |rep, office| {
        office.correct(None, "0").await.unwrap();
        office.correct(Some(1), "4").await.unwrap();
        let refusals = [
            rep.yes("here:0", 0).await.unwrap_err(),
            rep.correct(Some(1), "5").await.unwrap_err(),
        ];
        assert_eq!(refusals.map(|why| why.code), [ErrorCode::PermissionDenied; 2]);
        let ids = learnt(office.app).await;
        assert_eq!(ids.len(), 1);
        call!(
            office.app,
            Shelf.remove_pictures,
            RemovePicturesRequest { ids: ids.clone() }
        )
        .unwrap();
        rep.correct(Some(0), "5").await.unwrap();
        assert!(learnt(office.app).await.is_empty());
    });
}

#[test]
fn head_office_corrects_what_a_denial_has_taught_all() {
    story(async |rep, office| {
        office.correct(None, "0").await.unwrap();
        let next = Visit::new(office.app, 1).await;
        assert_eq!(next.pack(0).await.sku, "");
        next.correct(Some(0), "0").await.unwrap();
        assert_eq!(Visit::new(rep.app, 2).await.pack(0).await.sku, "0");
    });
}

#[test]
fn a_denial_is_listed_and_undone_after_its_authors_list_and_its_visit_are_gone() {
    story(async |rep, office| {
        let id = rep.correct(None, "0").await.unwrap();
        call!(
            office.app,
            Shelf.approve_correction,
            CorrectionRequest {
                visit: &rep.id,
                id: &id
            }
        )
        .unwrap();
        pass(REPORT_LASTS - DAY).await;
        Visit::new(office.app, 1).await.correct(None, "1").await.unwrap();
        pass(2 * DAY).await;
        assert_eq!(listed(office.app, rep.app).await, [id.as_str()]);
        office.undo(&id).await;
        assert_eq!(Visit::new(rep.app, 2).await.pack(0).await.sku, "0");
    });
}

#[test]
fn a_reps_yes_teaches_only_her_own_visits_until_it_is_approved() {
    story(async |rep, office| {
        rep.yes("here:3", 1).await.unwrap();
        assert!(learnt(office.app).await.is_empty());
        assert_eq!(Visit::new(rep.app, 1).await.pack(2).await.sku, "3");
        assert_ne!(Visit::new(office.app, 2).await.pack(2).await.sku, "3");
        let id = listed(office.app, rep.app).await.remove(0);
        call!(
            office.app,
            Shelf.approve_correction,
            CorrectionRequest {
                visit: &rep.id,
                id: &id
            }
        )
        .unwrap();
        assert_eq!(learnt(office.app).await.len(), 1);
        rep.yes("here:3", 0).await.unwrap();
        assert!(learnt(office.app).await.is_empty());
        assert!(listed(office.app, rep.app).await.is_empty());
    });
}

#[test]
fn corrections_show_at_once_and_share_one_revision_within_a_minute() {
    story(async |rep, _| {
        for sku in ["4", "5", "6"] {
            rep.correct(Some(0), sku).await.unwrap();
            let report = rep.report().await;
            let pack = &report.shelves[0].shelf.as_ref().unwrap().facings[0];
            assert_eq!((report.revision, pack.sku.as_deref()), (1, Some(sku)));
            wait(20 * SECOND).await;
        }
        for later in [20 * SECOND, ANSWERS_QUIET + MINUTE] {
            wait(later).await;
            assert_eq!(rep.report().await.revision, 2);
        }
    });
}

#[test]
fn an_undo_restores_an_answer_and_its_picture_although_the_leader_dies_after_each_step() {
    simulate(1, async {
        let cluster = Cluster::start(Setup::THREE).await;
        let app = App::office(&cluster, TENANTS[0]);
        app.move_in().await;
        let visit = Visit::new(&app, 0).await;
        let picture = visit.yes("here:3", 1).await.unwrap().learnt;
        for steps in 1..=STEPS_MAX {
            let leader = cluster.machines.leader().unwrap().process;
            leader.state().steps_left = Some(steps);
            let id = visit.correct(Some(2), "4").await.unwrap();
            let pictures = learnt(&app).await;
            assert!(pictures.len() == 1 && pictures[0] != picture);
            assert_eq!(listed(&app, &app).await, [id.as_str()]);
            visit.undo(&id).await;
            leader.state().steps_left = None;
            cluster.revive();
            wait(5 * SECOND).await;
            assert_eq!(visit.pack(2).await.sku, "3");
            assert_eq!(learnt(&app).await, [picture.as_str()]);
            assert!(listed(&app, &app).await.is_empty());
            if !leader.state().is_dead {
                return;
            }
        }
        panic!("a correction and its undo take too many steps");
    });
}

#[test]
fn the_next_leader_finishes_a_correction_that_nobody_repeats() {
    simulate(1, async {
        let cluster = Cluster::start(Setup::THREE).await;
        let app = App::office(&cluster, TENANTS[0]);
        app.move_in().await;
        let (visit, mut finished) = (Visit::new(&app, 0).await, 0);
        let request = v1::CorrectRequest {
            visit: visit.id.clone(),
            label: "product".into(),
            sku: "4".into(),
            places: Vec::from_iter(visit.pack(2).await.place),
            ..Default::default()
        };
        for steps in 1..=STEPS_MAX {
            let leader = cluster.machines.leader().unwrap();
            leader.process.state().steps_left = Some(steps);
            if on(Some(leader), async |shelf| {
                Shelf(shelf).correct(&app.call, request.clone()).await
            })
            .await
            .is_ok()
            {
                break;
            }
            cluster.revive();
            wait(30 * SECOND).await;
            let (ids, pictures) = (listed(&app, &app).await, learnt(&app).await);
            assert_eq!(
                [pictures.len(), (visit.pack(2).await.sku == "4").into()],
                [ids.len(); 2],
                "after {steps} steps"
            );
            for id in ids {
                visit.undo(&id).await;
                finished += 1;
            }
        }
        assert!(finished >= 3, "only {finished} calls were cut off half-way");
    });
}

#[test]
fn a_report_doubts_a_price_that_other_stores_do_not_have() {
    story(async |_, office| {
        let doubted = async |store: u32, price: &str| {
            let pack = json!({"class": "product", "confidence": 0.9, "box": [100, 100, 290, 400], "candidates": [{"sku": "0", "score": 0.99}]});
            let tag = json!({"class": "price-tag", "confidence": 0.9, "box": [120, 405, 260, 450], "tag_price": price});
            let (app, id) = (office.app, store.to_string());
            app.open(&id, store, "").await;
            app.upload(&id, "1", "", &shop::photo_of(vec![pack, tag], &id))
                .await
                .unwrap();
            app.close(&id).await;
            app.finished(&id).await;
            app.report(&id, 0).await.unwrap().prices.is_empty()
        };
        for (store, price) in [(1, "36.90"), (2, "34.90"), (3, "6.90")] {
            assert!(!doubted(store, price).await);
        }
        pass(DAY).await;
        wait(MINUTE).await;
        assert!(doubted(4, "6.90").await && !doubted(5, "39.90").await);
    });
}

#[test]
fn deleting_a_photo_or_a_visit_takes_back_what_it_has_taught() {
    for is_whole_visit in [false, true] {
        story(async |rep, office| {
            let other = Visit::new(office.app, 1).await;
            let kept = (
                vec![other.correct(Some(1), "5").await.unwrap()],
                learnt(office.app).await,
            );
            office.correct(Some(2), "4").await.unwrap();
            rep.correct(Some(0), "6").await.unwrap();
            assert_eq!(
                (
                    learnt(office.app).await.len(),
                    Visit::new(rep.app, 2).await.pack(0).await.sku
                ),
                (2, "6".into())
            );
            if is_whole_visit {
                call!(
                    office.app,
                    Shelf.delete_visit,
                    DeleteVisitRequest { visit: &rep.id }
                )
                .unwrap();
            } else {
                call!(
                    office.app,
                    Uploads.delete,
                    DeleteUploadsRequest {
                        visit: &rep.id,
                        photo: "1".to_owned()
                    }
                )
                .unwrap();
                assert_eq!(office.pack(2).await.sku, "4");
            }
            assert_eq!(
                (listed(office.app, office.app).await, learnt(office.app).await),
                kept
            );
            assert_eq!(Visit::new(rep.app, 3).await.pack(0).await.sku, "0");
        });
    }
}
