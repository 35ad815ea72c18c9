//! The cluster accepts what is exactly at a limit, and refuses what is one above it. These are the limits that users
//! can meet; limits of single calls are tested next to the server.

use std::fmt::Write as _;
use std::fs;

use rebound_tests::{Cluster, recogniser};

/// Maximum number of photos that a job may have.
const TASKS_PER_JOB: usize = 100_000;
/// Maximum number of photos in one append (a request that adds photos to a job). A larger job is sent in several
/// appends.
const PHOTOS_PER_APPEND: usize = 2_000;
/// Longest URI that a photo may have, in bytes.
const URI_BYTES: usize = 4_096;
/// Longest result that a recogniser may give, in bytes.
const RESULT_BYTES: usize = 64 * 1_024;
/// Longest idempotency key that a client may use, in bytes.
const KEY_BYTES: usize = 256;

/// Writes a file that lists this many photos. Returns the file's path.
fn list(cluster: &Cluster, photos: usize) -> String {
    let lines = (0..photos).fold(String::new(), |mut lines, at| {
        // Ignore the result: writing into a string does not fail.
        let _ = writeln!(lines, "file:///p/{at}.jpg");
        lines
    });
    let path = cluster.dir().join(format!("{photos}.txt"));
    fs::write(&path, lines).expect("a file can be written");
    path.display().to_string()
}

fn jobs(cluster: &Cluster) -> usize {
    cluster.json(0, &["job", "list"]).as_array().map_or(0, Vec::len)
}

/// The cluster has no worker until the end of the test, so that accepted jobs wait.
#[test]
fn one_submission_is_one_job_unless_it_asks_for_batches() {
    let cluster = Cluster::start();
    for photos in [PHOTOS_PER_APPEND, PHOTOS_PER_APPEND + 1, TASKS_PER_JOB] {
        let job = cluster
            .submit(3, &[&list(&cluster, photos), "--recogniser", "noop"])
            .to_string();
        let shown = cluster.json(0, &["job", "show", &job]);
        assert_eq!(
            (&shown["tasks"], &shown["state"]),
            (&photos.into(), &"closed".into()),
            "{shown}"
        );
        let last = cluster.json(0, &["task", "show", &job, &(photos - 1).to_string()]);
        assert_eq!(last["uri"], format!("file:///p/{}.jpg", photos - 1), "{last}");
        cluster.json(0, &["job", "cancel", &job]);
    }
    assert_eq!(jobs(&cluster), 3);
    let over = list(&cluster, TASKS_PER_JOB + 1);
    let whole = cluster.json(3, &["submit", &over, "--recogniser", "noop"]);
    assert_eq!(
        (&whole[0]["photos"], jobs(&cluster)),
        (&(TASKS_PER_JOB + 1).into(), 4),
        "{whole}"
    );
    cluster.json(0, &["job", "cancel", &whole[0]["job"].to_string()]);
    let batched = cluster.json(3, &["submit", &over, "--recogniser", "noop", "--batch", "100000"]);
    assert_eq!(
        (&batched[0]["photos"], &batched[1]["photos"]),
        (&TASKS_PER_JOB.into(), &1.into()),
        "{batched}"
    );
    for job in [&batched[0]["job"], &batched[1]["job"]] {
        cluster.json(0, &["job", "cancel", &job.to_string()]);
    }
    let mut cluster = cluster;
    cluster.start_agent("a", 4, None, &[]);
    cluster.finish();
}

#[test]
fn uris_keys_and_results_have_their_length_and_no_more() {
    let mut cluster = Cluster::start();
    let folder = cluster.dir().join("recognisers");
    // For a photo named `N.jpg`, this recogniser answers a JSON string of N bytes, including the quotes.
    let script =
        "n=${0##*/}; n=${n%.jpg}; printf '\"'; head -c $((n - 2)) /dev/zero | tr '\\0' x; printf '\"'";
    recogniser::script(&folder, "answers", script, "", "");
    cluster.start_agent("a", 2, Some(&folder), &[]);

    let uri = |bytes: usize| format!("{:x<bytes$}", "file:///p/");
    let job = cluster.submit(0, &[&uri(URI_BYTES), "--recogniser", "noop", "--wait"]);
    assert_eq!(cluster.results(job)[0]["uri"], uri(URI_BYTES));
    let done = cluster.rebound(&["submit", &uri(URI_BYTES + 1), "--recogniser", "noop"]);
    assert_eq!(done.code, Some(2), "{done:?}");
    assert!(
        done.stderr
            .contains("a URI of 4097 bytes; at most 4096 are allowed"),
        "{}",
        done.stderr
    );

    let with_key = |bytes: usize| {
        let key = "k".repeat(bytes);
        cluster.rebound(&[
            "submit",
            "file:///p/1.jpg",
            "--recogniser",
            "noop",
            "--idempotency-key",
            &key,
        ])
    };
    assert_eq!(with_key(KEY_BYTES).code, Some(0));
    let done = with_key(KEY_BYTES + 1);
    assert_eq!(done.code, Some(2), "{done:?}");
    assert!(
        done.stderr
            .contains("--idempotency-key: has 257 bytes; at most 256"),
        "{}",
        done.stderr
    );

    let photos = [RESULT_BYTES, RESULT_BYTES + 1].map(|bytes| {
        let path = cluster.dir().join(format!("{bytes}.jpg"));
        fs::write(&path, "a photo").expect("a file can be written");
        path.display().to_string()
    });
    let job = cluster.submit(9, &[&photos[0], &photos[1], "--recogniser", "answers", "--wait"]);
    let results = cluster.results(job);
    let answer = results[0]["output"].as_str().map(str::len);
    assert_eq!(
        (&results[0]["outcome"], answer),
        (&"succeeded".into(), Some(RESULT_BYTES - r#""""#.len())),
        "{:.200}",
        results[0]
    );
    assert_eq!(
        (&results[1]["outcome"], &results[1]["cause"]),
        (&"failed".into(), &"result_too_large".into())
    );
    cluster.finish();
}
