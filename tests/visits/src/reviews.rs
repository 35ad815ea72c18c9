//! Draws, crops and answers of the review, while leaders die and photos go.

use std::io::Cursor;

use rebound_core::types::SECOND;
use rebound_insight::Answer;
use rebound_proto::v1;
use rebound_shelf_service::insight::Insight;
use rebound_shelf_service::shelf::Shelf;
use rebound_shelf_service::uploads::Uploads;
use serde_json::{Value, json};

use crate::app::{App, call};
use crate::cluster::{Cluster, Setup};
use crate::shop::TENANTS;
use crate::world::{DAY, HOUR, MINUTE, pass, simulate, wait};

const TODAY: &str = "2027-01-15";
/// More steps than a draw and its answer take.
const STEPS_MAX: u8 = 120;

impl App<'_> {
    /// A visit to a store of its own, with one pack on a real PNG.
    async fn photograph_pack(&self, number: u8) {
        let (visit, mut png) = (number.to_string(), Cursor::new(Vec::new()));
        let photo = image::GrayImage::from_pixel(40, 40, image::Luma([2 * number]));
        photo.write_to(&mut png, image::ImageFormat::Png).unwrap();
        // A day takes few batches.
        self.open(
            &visit,
            100 + u32::from(number),
            &format!("2027-01-{:02}", 1 + number % 14),
        )
        .await;
        self.upload(&visit, "1", "", &png.into_inner().into())
            .await
            .unwrap();
        self.close(&visit).await;
        self.finished(&visit).await;
        wait(5 * SECOND).await;
    }

    /// The id and the crop of each facing in the queue.
    async fn open_draws(&self, draw: bool) -> Vec<[String; 2]> {
        let reply = call!(
            self,
            Insight.next_draws,
            NextDrawsRequest {
                day: TODAY,
                draw: draw
            }
        )
        .unwrap();
        let queue: Value = serde_json::from_slice(&reply.json).unwrap();
        let mut facings = Vec::new();
        for one in queue["draws"].as_array().unwrap() {
            let [id, crop] = [&one["id"], &one["crops"][0]].map(|text| text.as_str().unwrap().to_owned());
            if one["subject"] == "facing" {
                facings.push([id, crop]);
            } else {
                self.answer_draw(&id, "absent").await;
            }
        }
        facings
    }

    async fn answer_draw(&self, id: &str, verdict: &str) {
        call!(
            self,
            Insight.answer_draw,
            AnswerDrawRequest {
                id: id,
                verdict: verdict.to_owned()
            }
        )
        .unwrap();
    }

    async fn reviewed(&self) -> u64 {
        let query = json!({"period": "month", "to": TODAY}).to_string();
        let reply = call!(
            self,
            Insight.view,
            InsightViewRequest {
                view: "accuracy",
                query: query.as_str()
            }
        );
        let answer: Answer = serde_json::from_slice(&reply.unwrap().json).unwrap();
        answer.rows[0].figures["accuracy"].of
    }
}

#[test]
fn a_pack_is_drawn_and_answered_once_although_its_leader_dies_after_each_step() {
    simulate(1, async {
        let cluster = Cluster::start(Setup::THREE).await;
        let app = App::office(&cluster, TENANTS[0]);
        app.move_in().await;
        for steps in 1..STEPS_MAX {
            app.photograph_pack(steps).await;
            let leader = cluster.machines.leader().unwrap().process;
            leader.state().steps_left = Some(steps.into());
            let draws = app.open_draws(true).await;
            assert_eq!(draws.len(), 1);
            app.answer_draw(&draws[0][0], "not-a-pack").await;
            leader.state().steps_left = None;
            cluster.revive();
            wait(5 * SECOND).await;
            assert_eq!(app.reviewed().await, u64::from(steps));
            if !leader.state().is_dead {
                return;
            }
        }
        panic!("a review takes too many steps");
    });
}

#[test]
fn crops_outlive_their_photos_until_they_expire_or_somebody_deletes_them() {
    simulate(1, async {
        let cluster = Cluster::start(Setup::ONE).await;
        let app = App::office(&cluster, TENANTS[0]);
        app.move_in().await;
        for number in [14, 28, 42] {
            app.photograph_pack(number).await;
        }
        wait(11 * MINUTE).await;
        pass(8 * DAY).await;
        assert_eq!(app.photo("14", "1").await, None);
        let draws = app.open_draws(false).await;
        for [id, _] in &draws {
            app.answer_draw(id, "not-a-pack").await;
        }
        let kept = async || {
            let mut crops = 0;
            for [_, crop] in &draws {
                crops += u32::from(app.file(crop).await.is_some());
            }
            (crops, app.reviewed().await)
        };
        assert_eq!(kept().await, (3, 3));
        call!(app, Uploads.delete, DeleteUploadsRequest { visit: "14" }).unwrap();
        call!(app, Shelf.delete_visit, DeleteVisitRequest { visit: "28" }).unwrap();
        pass(2 * HOUR).await;
        assert_eq!(kept().await, (1, 2));
        pass(26 * DAY).await;
        assert_eq!(kept().await, (0, 2));
    });
}
