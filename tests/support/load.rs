//! Submits jobs in the background while a test does something else to the cluster.

use std::path::Path;
use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, Ordering};

use serde_json::Value;

use crate::cluster::{TIMEOUT_S, command};
use crate::{Deadline, run};

/// The URI of a photo of [`submit_all`]. Both numbers count from 0.
pub fn uri(job: usize, photo: usize) -> String {
    format!("file:///visit/{job}/{photo}.jpg")
}

/// Submits jobs one after another until `stop` is set; `photos` is the number of photos in each. The cluster must
/// acknowledge each job within `timeout`. Adds the jobs' ids to `acknowledged`.
pub fn submit_all(
    dir: &Path,
    addresses: &str,
    stop: &AtomicBool,
    acknowledged: &Mutex<Vec<u64>>,
    photos: usize,
    timeout: &str,
) {
    for number in 0.. {
        if stop.load(Ordering::Relaxed) {
            return;
        }
        let mut submit = command("rebound", dir);
        submit.env("REBOUND_SERVERS", addresses);
        submit.args([
            "submit",
            "--recogniser",
            "noop",
            "-o",
            "json",
            "--timeout",
            timeout,
        ]);
        submit.args((0..photos).map(|photo| uri(number, photo)));
        let done = run(&mut submit, Deadline::seconds(2 * TIMEOUT_S));
        assert_eq!(done.code, Some(0), "job {number} was not acknowledged: {done:?}");
        let answer: Value = serde_json::from_str(&done.stdout).expect("JSON was asked for");
        let job = answer[0]["job"].as_u64().expect("a job has an id");
        acknowledged.lock().expect("nobody panics with it").push(job);
    }
}

/// Sets a background loop's stop flag when it is dropped, so that the loop stops even if the test panics.
pub struct StopOnDrop<'a>(pub &'a AtomicBool);

impl Drop for StopOnDrop<'_> {
    fn drop(&mut self) {
        self.0.store(true, Ordering::Relaxed);
    }
}
