//! Says why a job that was just submitted cannot start: its environment sleeps, or no connected worker can run it,
//! perhaps because the recogniser's name is misspelt.

use std::collections::BTreeSet;

use rebound_api::jobs::is_ended;
use rebound_client::{Client, Submitted};
use rebound_console::output::clean;
use rebound_dev::photos::score::edit_distance;
use rebound_proto::v1::Worker;

/// Why a submitted job cannot start now.
pub struct Unplaceable {
    /// Whether a connected worker is known to have any version of the recogniser that the job names.
    pub is_offered: bool,
    /// The recogniser that the user may have meant, if the one that the job asks for seems to be misspelt.
    pub nearest: Option<String>,
    /// The note for the user.
    pub note: String,
}

/// Finds out why no worker can run the submitted jobs. None if each job has a worker that can run it, or has ended: a
/// repeated submit may return an ended job.
pub async fn diagnose(client: &Client, recogniser: &str, submitted: &[Submitted]) -> Option<Unplaceable> {
    let first = submitted
        .iter()
        .find(|one| !one.placeable && !is_ended(one.state))?;
    let job = client.get(first.job).await.unwrap_or_default();
    // Workers fetch a pushed version, so their list says nothing about it.
    let label = job.spec.as_ref().map_or("", |spec| &spec.recogniser);
    let is_pushed = match label.split_once('@') {
        Some((name, _)) => client
            .versions(name)
            .await
            .is_ok_and(|all| all.iter().any(|version| version.recogniser == label)),
        None => false,
    };
    if is_pushed && job.held_until_us == 0 {
        let why = Some(&*job.waiting_for)
            .filter(|why| !why.is_empty())
            .unwrap_or("no worker can run it yet");
        return Some(Unplaceable {
            is_offered: true,
            nearest: None,
            note: format!("Accepted for {}, but {}.", clean(label), clean(why)),
        });
    }
    if job.held_until_us > 0 {
        return Some(Unplaceable {
            is_offered: true,
            nearest: None,
            note: format!(
                "Accepted, but {}. The photos wait until then.",
                clean(&job.waiting_for)
            ),
        });
    }
    // The jobs are already accepted, so the command must not fail if the workers cannot be listed. It then just cannot
    // say why the jobs do not start.
    let reply = client.workers_reply().await.unwrap_or_default();
    // If the user is allowed to see only some workers, ignore the list: a hidden worker might have the recogniser.
    let workers = if reply.partial { Vec::new() } else { reply.workers };
    let versions = client.versions("").await.unwrap_or_default();
    let pushed = versions
        .iter()
        .filter_map(|version| version.recogniser.split('@').next());
    Some(explain(recogniser, &workers, pushed.map(str::to_owned)))
}

fn explain(recogniser: &str, workers: &[Worker], pushed: impl IntoIterator<Item = String>) -> Unplaceable {
    let name = recogniser.split('@').next().unwrap_or(recogniser);
    let is_there = |worker: &&Worker| matches!(worker.state.as_str(), "active" | "draining");
    let names = |worker: &'_ Worker| {
        worker
            .recognisers
            .iter()
            .map(|one| one.name.clone())
            .collect::<Vec<_>>()
    };
    let now: BTreeSet<String> = workers.iter().filter(is_there).flat_map(names).collect();
    let lately: BTreeSet<String> = workers.iter().flat_map(names).chain(pushed).collect();
    if now.is_empty() || now.contains(name) {
        let note =
            "Accepted, but no worker that could run it is there now; `rebound worker list` shows who is.";
        return Unplaceable {
            is_offered: now.contains(name),
            nearest: None,
            note: note.into(),
        };
    }
    let nearest = if lately.contains(name) {
        None
    } else {
        nearest(name, &lately)
    };
    let shown = clean(name);
    let note = match &nearest {
        Some(nearest) => format!(
            "Accepted, but no worker offers the recogniser {shown} now. Did you mean {}? `rebound job cancel` takes the \
             job back.",
            clean(nearest)
        ),
        None => format!(
            "Accepted, but no worker offers the recogniser {shown} now; `rebound worker list` shows what they offer."
        ),
    };
    Unplaceable {
        is_offered: false,
        nearest,
        note,
    }
}

/// The known name with the smallest edit distance to `name`. `None` if that distance is more than half the length of
/// `name`.
fn nearest(name: &str, known: &BTreeSet<String>) -> Option<String> {
    let far = |other: &&String| edit_distance(name, other);
    let nearest = known.iter().min_by_key(far)?;
    (2 * far(&nearest) <= name.chars().count()).then(|| nearest.clone())
}

#[cfg(test)]
mod tests {
    use rebound_proto::v1::RecogniserRef;

    use super::*;

    fn worker(state: &str, names: &[&str]) -> Worker {
        let recogniser = |name: &&str| RecogniserRef {
            name: (*name).into(),
            digest: Vec::new().into(),
            concurrency: 0,
            resources: None,
            inputs: None,
        };
        Worker {
            state: state.into(),
            recognisers: names.iter().map(recogniser).collect(),
            ..Worker::default()
        }
    }

    #[test]
    fn a_misspelt_name_is_told_with_the_one_that_was_meant() {
        let workers = [
            worker("active", &["noop", "shelf-text"]),
            worker("lost", &["grocery81"]),
        ];
        let meant = |name| {
            let lack = explain(name, &workers, ["mine".to_owned()]);
            (lack.is_offered, lack.nearest)
        };
        assert_eq!(meant("shelf-txet"), (false, Some("shelf-text".into())));
        assert_eq!(meant("grocery18@12345678"), (false, Some("grocery81".into())));
        assert_eq!(meant("mien"), (false, Some("mine".into())));
        assert_eq!(meant("barcodes"), (false, None), "nothing is near");
        assert_eq!(
            meant("grocery81"),
            (false, None),
            "it is right, and its worker is gone"
        );
        assert_eq!(
            meant("noop@12345678"),
            (true, None),
            "only this version is missing"
        );
    }

    #[test]
    fn without_workers_no_name_is_called_wrong() {
        let lack = explain("shelf-txet", &[], []);
        assert!(lack.note.contains("no worker that could run it"), "{}", lack.note);
        assert_eq!(lack.nearest, None);
    }
}
