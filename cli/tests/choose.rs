//! Tests choosing jobs by name, label and state, running failed photos again, misspelt recogniser names, and cancelling
//! a worker's drain. The fake server ignores the filters of `List` requests, as servers of an earlier version do, so
//! `rebound` must filter the answers itself.

use rebound_proto::v1::{JobState, Label, RecogniserRef, Worker};
use serde_json::Value;

use crate::support::{Fake, Fault, photos};

fn ids(answer: &Value) -> Vec<u64> {
    let jobs = answer.as_array().expect("an array").iter();
    jobs.filter_map(|job| job["job"].as_u64()).collect()
}

/// Adds jobs 1 to 6. Jobs 1, 3 and 5 have the label `customer=acme`; jobs 5 and 6 have not ended.
fn six_jobs(fake: &Fake) {
    let mut world = fake.world();
    for id in 1..=6 {
        let name = if id < 4 { "north" } else { "south" };
        world.done_job(id, name, "noop", &photos(2));
        let job = &mut world.jobs.get_mut(&id).expect("just made").job;
        let spec = job.spec.as_mut().expect("a spec");
        let customer = if id % 2 == 1 { "acme" } else { "other" };
        let label = |key: &str, value: &str| Label {
            key: key.into(),
            value: value.into(),
        };
        spec.labels = vec![label("customer", customer), label("wave", "a")];
        if id > 4 {
            job.state = JobState::Closed.into();
            job.succeeded = 1;
        }
    }
}

#[test]
fn jobs_are_listed_by_name_label_and_state() {
    let fake = Fake::start();
    six_jobs(&fake);
    let listed = |args: &[&str]| ids(&fake.run(&[&["-o", "json", "job", "list"], args].concat()).json());
    assert_eq!(listed(&["--name", "north"]), [3, 2, 1]);
    assert_eq!(
        listed(&["--label", "customer=acme", "--label", "wave=a"]),
        [5, 3, 1]
    );
    assert_eq!(listed(&["--label", "wave=b"]), [0; 0]);
    assert_eq!(listed(&["--state", "closed", "--state", "open"]), [6, 5]);
    assert_eq!(
        listed(&["--state", "done", "--name", "south", "--label", "customer=other"]),
        [4]
    );
    assert_eq!(listed(&["--label", "customer=acme", "--limit", "2"]), [5, 3]);
    for bad in [["--label", "customer"], ["--label", "=acme"], ["--state", "lost"]] {
        let ran = fake.run(&[&["job", "list"], &bad[..]].concat());
        assert_eq!(ran.code, 2, "{ran:?}");
    }
}

#[test]
fn chosen_jobs_are_counted_and_cancelled_only_after_a_yes() {
    let fake = Fake::start();
    six_jobs(&fake);
    let cancel = ["job", "cancel", "--label", "wave=a"];
    let asked = fake.run(&cancel);
    assert_eq!(asked.code, 2, "nobody can answer: {asked:?}");
    assert!(
        asked.stderr.contains("Cancel 2 jobs with 2 photos to do?") && asked.stderr.contains("--yes"),
        "{asked:?}"
    );
    assert_eq!(fake.world().count("cancel"), 0);
    let done = fake.run(&[&["-o", "json"], &cancel[..], &["--name", "south", "--yes"]].concat());
    assert_eq!((done.code, ids(&done.json())), (0, vec![6, 5]), "{done:?}");
    let none = fake.run(&[&cancel[..], &["--yes"]].concat());
    assert_eq!((none.code, none.stdout.as_str()), (0, ""), "{none:?}");
    assert!(none.stderr.contains("No job"), "{none:?}");
    let wrong: [&[&str]; 4] = [
        &["job", "cancel"],
        &["job", "cancel", "--yes"],
        &["job", "cancel", "5", "--name", "south"],
        &["job", "cancel", "--state", "done", "--yes"],
    ];
    for args in wrong {
        assert_eq!(fake.run(args).code, 2, "{args:?}");
    }
    assert_eq!(fake.world().count("cancel"), 2);
}

#[test]
fn failed_photos_are_run_again_in_one_new_job_however_often_one_asks() {
    let fake = Fake::start();
    let uris = ["good1", "bad1", "good2", "bad2"].map(|name| format!("file:///p/{name}.jpg"));
    fake.world().done_job(5, "visit", "grocery81", &uris);
    fake.world().done_job(6, "fine", "noop", &photos(2));
    // The fake server opens the job but answers that the outcome is unknown, so the client retries.
    fake.trouble("open", [Fault::DoAndForget]);
    let first = fake.run(&["-o", "json", "job", "retry", "5"]);
    assert_eq!(first.code, 0, "{first:?}");
    let retry = ids(&first.json())[0];
    let again = fake.run(&["-o", "json", "job", "retry", "5", "--failed"]).json();
    assert_eq!((ids(&again), &again[0]["repeated"]), (vec![retry], &true.into()));
    {
        let world = fake.world();
        assert_eq!(world.jobs.len(), 3, "one new job");
        let made = &world.jobs[&retry];
        assert_eq!(made.photos, ["file:///p/bad1.jpg", "file:///p/bad2.jpg"]);
        let spec = made.job.spec.as_ref().expect("a spec");
        assert_eq!(
            (spec.name.as_str(), spec.recogniser.as_str()),
            ("visit", "grocery81")
        );
        let link = Label {
            key: "retry-of".into(),
            value: "5".into(),
        };
        assert_eq!(spec.labels, [link]);
    }
    let old = fake.run(&["-o", "json", "job", "show", "5"]).json();
    assert_eq!(old["retries"], serde_json::json!([retry]));
    let refused = fake.run(&["job", "retry", "6"]);
    assert_eq!(refused.code, 1, "{refused:?}");
    assert!(refused.stderr.contains("no failed photos"), "{refused:?}");
    let open = fake.run(&["job", "retry", &retry.to_string()]);
    assert!(
        open.code == 1 && open.stderr.contains("has not ended"),
        "{open:?}"
    );
    assert_eq!(fake.run(&["job", "retry", "99"]).code, 4);
}

fn worker(id: u64, name: &str, state: &str, recogniser: &str) -> Worker {
    Worker {
        id,
        name: name.into(),
        state: state.into(),
        recognisers: vec![RecogniserRef {
            name: recogniser.into(),
            digest: vec![0xab; 32].into(),
            concurrency: 0,
            resources: None,
            inputs: None,
        }],
        ..Worker::default()
    }
}

#[test]
fn a_misspelt_recogniser_is_accepted_with_the_name_that_was_meant() {
    let fake = Fake::start();
    fake.world().unplaceable = true;
    fake.world().workers = vec![worker(1, "w1", "active", "shelf-text")];
    let submit = ["submit", "file:///a.jpg", "--label", "wave=b", "--recogniser"];
    let ran = fake.run(&[&submit[..], &["shelf-tetx"]].concat());
    assert_eq!(ran.code, 3, "{ran:?}");
    assert!(ran.stderr.contains("Did you mean shelf-text?"), "{ran:?}");
    let json = fake
        .run(&[&["-o", "json"], &submit[..], &["shelf-tetx"]].concat())
        .json();
    let said = |field: &str| json[0][field].clone();
    assert_eq!(said("recogniser_offered"), false);
    assert_eq!(said("nearest_recogniser"), "shelf-text");
    let right = fake
        .run(&[&["-o", "json"], &submit[..], &["shelf-text"]].concat())
        .json();
    assert_eq!(
        right[0]["recogniser_offered"], true,
        "the worker is only too small"
    );
    let labels = fake
        .run(&["-o", "json", "job", "list", "--label", "wave=b"])
        .json();
    assert_eq!(ids(&labels).len(), 3);
}

#[test]
fn a_drain_is_taken_back_until_the_worker_has_ended() {
    let fake = Fake::start();
    fake.world().workers = vec![
        worker(1, "w1", "draining", "noop"),
        worker(2, "w2", "left", "noop"),
    ];
    let ran = fake.run(&["-o", "json", "worker", "resume", "w1"]);
    assert_eq!((ran.code, &ran.json()["draining"]), (0, &false.into()), "{ran:?}");
    assert_eq!(fake.world().workers[0].state, "active");
    let gone = fake.run(&["worker", "resume", "w2"]);
    assert_eq!(gone.code, 4, "{gone:?}");
    assert!(gone.stderr.contains("start its agent again"), "{gone:?}");
    assert_eq!(fake.run(&["worker", "resume", "w3"]).code, 4);
}

#[test]
fn failed_photos_of_many_jobs_are_chosen_by_name_and_retried_once() {
    let fake = Fake::start();
    for (id, name, photo) in [
        (5, "visit", "bad"),
        (6, "visit", "good"),
        (7, "other", "bad"),
        (8, "visit", "bad"),
    ] {
        fake.world()
            .done_job(id, name, "noop", &[format!("file:///p/{photo}{id}.jpg")]);
    }
    let retry = |more: &[&str]| {
        let done = fake.run(&[&["-o", "json", "job", "retry", "--name", "visit"], more].concat());
        assert_eq!(done.code, 0, "{done:?}");
        Vec::from_iter(
            ids(&done.json())
                .iter()
                .flat_map(|id| fake.world().jobs[id].photos.clone()),
        )
    };
    assert_eq!(retry(&["--cause", "store"]), [""; 0]);
    assert_eq!(retry(&["--since", "1h"]), [""; 0]);
    assert_eq!(retry(&[]), ["file:///p/bad5.jpg", "file:///p/bad8.jpg"]);
    assert_eq!(retry(&[]), [""; 0]);
    assert_eq!(fake.run(&["job", "retry"]).code, 2);
    assert!(
        fake.run(&["job", "retry", "--cause", "s3"])
            .stderr
            .contains("there are")
    );
}

#[test]
fn neither_a_retry_by_cause_nor_a_refused_job_keeps_other_photos_back() {
    let fake = Fake::start();
    let photos = ["file:///bad.jpg", "file:///bad-slow.jpg"].map(String::from);
    fake.world().done_job(5, "visit", "removed", &photos);
    fake.world().done_job(6, "visit", "noop", &photos);
    let retry = |more: &[&str]| {
        let done = fake.run(&[&["-o", "json", "job", "retry", "--name", "visit"], more].concat());
        assert!(
            done.code != 0 && done.stderr.contains("Job 5 cannot be retried"),
            "{done:?}"
        );
        Vec::from_iter(
            ids(&done.json())
                .iter()
                .flat_map(|id| fake.world().jobs[id].photos.clone()),
        )
    };
    assert_eq!(retry(&["--cause", "timeout"]), photos[1..]);
    assert_eq!(retry(&[]), photos[..1]);
    assert_eq!(retry(&[]), [""; 0]);
}
