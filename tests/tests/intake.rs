//! Photos that are announced through a queue. Messages come twice and in any order, a visit may be announced as
//! complete before its photos arrive, and the leader is killed midway. Each photo must be in one job and have one
//! result.

use std::collections::BTreeSet;

use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};
use rebound_tests::cluster::Options;
use rebound_tests::moto::{Account, python};
use rebound_tests::queue::Queue;
use rebound_tests::{Cluster, Deadline, wait_until};
use serde_json::json;

const VISITS: usize = 40;
const PHOTOS: usize = 25;

fn put(key: &str) -> String {
    let object = json!({"key": key, "size": 1, "eTag": "0a1b"});
    let record =
        json!({"eventName": "ObjectCreated:Put", "s3": {"bucket": {"name": "shelf"}, "object": object}});
    json!({"Records": [record]}).to_string()
}

/// A cluster with a worker, whose servers read the queue `photos`.
fn reading(queue: &Queue) -> Cluster {
    reading_at(
        &queue.url("photos"),
        &queue.url("dead"),
        &queue.address.to_string(),
    )
}

fn reading_at(url: &str, dead: &str, address: &str) -> Cluster {
    let server_toml = format!(
        "[[queue]]\nurl = \"{url}\"\ndead = \"{dead}\"\nregion = \"eu-west-1\"\nrecogniser = \"noop\"\nmarker = \"complete\"\nidle_s = 300\naddress = \"{address}\"\n"
    );
    let options = Options {
        server_toml,
        ..Options::default()
    };
    let mut cluster = Cluster::start_with(&options);
    cluster.start_agent("a", 4, None, &[]);
    cluster
}

/// Checks that there is one job per visit, and that each photo is in only one job, once.
#[track_caller]
fn each_is_there_once(cluster: &Cluster, visits: usize, photos_each: usize) {
    let jobs = cluster.json(0, &["job", "list", "--limit", "1000"]);
    let jobs: Vec<u64> = jobs
        .as_array()
        .expect("a list")
        .iter()
        .filter_map(|job| job["job"].as_u64())
        .collect();
    assert_eq!(jobs.len(), visits, "one job a visit");
    let mut photos = BTreeSet::new();
    for job in jobs {
        let done = cluster.wait_job(0, job);
        assert_eq!(done["succeeded"], photos_each, "{done}");
        for result in cluster.results(job) {
            assert!(
                photos.insert(result["uri"].to_string()),
                "{result} is there twice"
            );
        }
    }
    assert_eq!(photos.len(), visits * photos_each);
}

#[test]
fn each_photo_of_a_queue_is_recognised_once_though_the_leader_dies() {
    let queue = Queue::start();
    let mut cluster = reading(&queue);
    let leader = cluster.leader();
    let mut all = 0;
    let mut send = |body: &str| {
        queue.send("photos", body);
        all += 1;
    };
    send(&json!({"Service": "Amazon S3", "Event": "s3:TestEvent"}).to_string());
    send("\u{1}\u{2} noise");
    for visit in 0..VISITS {
        send(&put(&format!("visits/{visit}/complete.{PHOTOS}")));
    }
    // Spread the photos of each visit over the whole sequence of messages, and send every twentieth photo twice.
    for photo in 0..PHOTOS {
        for visit in 0..VISITS {
            let body = put(&format!("visits/{visit}/shelf+{photo}.jpg"));
            send(&body);
            if (photo * VISITS + visit).is_multiple_of(20) {
                send(&body);
            }
        }
    }
    cluster.wait_until(
        || queue.bodies("photos").len() < all * 2 / 3,
        "a third of the messages to go",
    );
    cluster.kill_server(leader);
    assert!(!queue.bodies("photos").is_empty(), "the leader died too late");
    cluster.wait_until(|| queue.bodies("photos").is_empty(), "all messages to go");
    // A server copies an unreadable message to the queue `dead` before it deletes the message from `photos`. So the
    // killed leader and the new one may both have copied it.
    let dead = queue.bodies("dead");
    assert!(
        !dead.is_empty() && dead.iter().all(|body| body == "\u{1}\u{2} noise"),
        "{dead:?}"
    );
    cluster.restart_server(leader);

    each_is_there_once(&cluster, VISITS, PHOTOS);
    println!("{} messages were taken {} times", all, queue.taken());
    let leader = cluster.leader();
    cluster.stop_server(leader);
    let log = cluster.server_log(leader);
    let begun = log.matches("reads the queue").count();
    assert!(
        begun <= 3,
        "it began {begun} times: it goes on though it was stopped"
    );
    cluster.restart_server(leader);
    cluster.finish();
}

/// Number of messages to send, not counting repeated ones.
const MESSAGES: usize = 100_000;
/// Number of messages about each visit: one says that the visit is complete, each of the others announces a photo.
const MESSAGES_A_VISIT: usize = 200;

/// The messages to send. For each visit, the first message says that the visit is complete, and the others announce its
/// photos. One photo in twenty is announced twice, and one in ten is moved to a random place among the next thousand
/// messages.
fn messages() -> Vec<String> {
    let mut rng = StdRng::seed_from_u64(1);
    let mut all: Vec<(usize, String)> = Vec::new();
    for at in 0..MESSAGES {
        let (visit, photo) = (at / MESSAGES_A_VISIT, at % MESSAGES_A_VISIT);
        let name = match photo {
            0 => format!("complete.{}", MESSAGES_A_VISIT - 1),
            photo => format!("{photo}.jpg"),
        };
        let body = put(&format!("visits/{visit}/{name}"));
        if photo > 0 && rng.random_ratio(1, 20) {
            all.push((at + rng.random_range(0..1_000), body.clone()));
        }
        let moved = if photo > 0 && rng.random_ratio(1, 10) {
            rng.random_range(0..1_000)
        } else {
            0
        };
        all.push((at + moved, body));
    }
    all.sort_by_key(|(at, _)| *at);
    all.into_iter().map(|(_, body)| body).collect()
}

#[test]
#[ignore = "a hundred thousand messages take a minute: `make queue` runs it"]
fn a_hundred_thousand_messages_are_each_photo_once_though_the_leader_dies() {
    let queue = Queue::start();
    let mut cluster = reading(&queue);
    let messages = messages();
    messages.iter().for_each(|body| queue.send("photos", body));
    let long = Deadline::seconds(1_200);
    wait_until(
        || queue.len("photos") < messages.len() / 2,
        long,
        "half of the messages",
    );
    let leader = cluster.leader();
    cluster.kill_server(leader);
    wait_until(|| queue.len("photos") == 0, long, "all messages");
    cluster.restart_server(leader);

    each_is_there_once(&cluster, MESSAGES / MESSAGES_A_VISIT, MESSAGES_A_VISIT - 1);
    println!("{} messages were taken {} times", messages.len(), queue.taken());
    cluster.finish();
}

/// Longest time for reading the messages that are left in moto's queue once all have been sent, in seconds.
const READ_WITHIN_S: u64 = 600;

#[test]
#[ignore = "a hundred thousand messages take moto a quarter of an hour: `make queue` runs it"]
fn a_hundred_thousand_messages_of_moto_are_each_photo_once_though_the_leader_dies() {
    let Some(python) = python() else { return };
    let dir = tempfile::tempdir().expect("a folder");
    let mut account = Account::open(&python, dir.path());
    let of = |name: &str| account.has[name].as_str().expect("it is there").to_owned();
    let mut cluster = reading_at(&of("queue"), &of("notices"), &of("address"));
    let messages = messages();
    std::fs::write(dir.path().join("messages"), messages.join("\n")).expect("written");
    // Kill the leader while messages arrive.
    let half = json!({"messages": ["messages", messages.len() / 2]});
    assert_eq!(account.request(dir.path(), &half)["sends"], true);
    let leader = cluster.leader();
    cluster.kill_server(leader);
    let left = account.request(dir.path(), &json!({"read_within": READ_WITHIN_S}));
    assert_eq!(left["left"], 0, "messages are left");
    cluster.restart_server(leader);

    each_is_there_once(&cluster, MESSAGES / MESSAGES_A_VISIT, MESSAGES_A_VISIT - 1);
    println!("{} messages went through moto", messages.len());
    cluster.finish();
    account.close(dir.path());
}
