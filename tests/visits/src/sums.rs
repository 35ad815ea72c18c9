//! Head office's stored sums. Of the invented periods, only December has enough visits to get some.

use rand::SeedableRng as _;
use rand::rngs::SmallRng;
use rebound_insight::Answer;
use rebound_proto::v1;
use rebound_shelf_service::insight::Insight;
use rebound_tls::Role;
use serde_json::json;

use crate::app::{App, call};
use crate::cluster::{Cluster, Setup};
use crate::device::Objects;
use crate::shop::{self, TENANTS};
use crate::world::{DAY, MINUTE, pass, simulate, wait};

/// How many must-stock products December has; `None` if the view fails. The period `all` never uses sums.
async fn december(app: &App<'_>, period: &str) -> Option<u64> {
    let query = json!({"period": period, "from": "2026-12-01", "to": "2026-12-31"}).to_string();
    let reply = call!(
        app,
        Insight.view,
        InsightViewRequest {
            view: "availability",
            query: query.as_str()
        }
    );
    let answer: Answer = serde_json::from_slice(&reply.ok()?.json).unwrap();
    Some(answer.rows[0].figures["checked"].of)
}

/// Asks while a file of December's facts is hidden, so that only sums can answer.
async fn from_sums(app: &App<'_>) -> Option<u64> {
    let days = call!(app, Insight.days, InsightDaysRequest {}).unwrap().days;
    let digest = &days.iter().find(|day| day.day == "2026-12-05").unwrap().files[0];
    let mut hidden = Objects::new();
    for holder in app.cluster.holders() {
        let mut objects = holder.objects();
        let path = objects
            .keys()
            .find(|path| path.contains(digest.as_str()))
            .cloned();
        hidden.extend(path.and_then(|path| objects.remove_entry(&path)));
    }
    assert_eq!(december(app, "all").await, None);
    let answer = december(app, "month").await;
    for holder in app.cluster.holders() {
        holder.objects().extend(hidden.clone());
    }
    answer
}

#[test]
fn sums_outlive_their_leader_and_are_made_again_when_lost_or_stale() {
    simulate(1, async {
        let cluster = Cluster::start(Setup::THREE).await;
        let app = App::office(&cluster, TENANTS[0]);
        app.move_in().await;
        // The leader's first look at all days must not make sums yet.
        wait(MINUTE).await;
        let admin = App::new(&cluster, app.tenant, Role::Admin, "admin");
        call!(
            admin,
            Insight.invent,
            InventVisitsRequest {
                stores: 500u32,
                months: 2u32
            }
        )
        .unwrap();
        let first = december(&app, "all").await.unwrap();
        let without_sums = Objects::from_iter(cluster.holders().iter().flat_map(|one| one.objects().clone()));
        wait(15 * MINUTE).await;

        // A day is enough for the sweep to delete what nothing names.
        pass(DAY).await;
        cluster.machines.leader().unwrap().process.kill();
        cluster.revive();
        wait(MINUTE).await;
        assert_eq!(from_sums(&app).await, Some(first));

        for holder in cluster.holders() {
            holder.objects().retain(|path, _| without_sums.contains_key(path));
        }
        assert_eq!(december(&app, "month").await, Some(first));
        wait(5 * MINUTE).await;
        assert_eq!(from_sums(&app).await, Some(first));

        let photo = shop::photo(app.tenant, &mut SmallRng::seed_from_u64(1));
        app.open("late", 0, "2026-12-30").await;
        app.upload("late", "1", "", &photo).await.unwrap();
        app.close("late").await;
        app.finished("late").await;
        wait(MINUTE).await;
        let second = december(&app, "all").await.unwrap();
        assert!(second > first);
        assert_eq!(december(&app, "month").await, Some(second));
        wait(15 * MINUTE).await;
        assert_eq!(from_sums(&app).await, Some(second));
    });
}
