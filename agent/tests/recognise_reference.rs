//! Compares the classifier with its Python reference, on the same photos and with the same ONNX Runtime.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::process::Command;

use crate::support::recogniser::{Child, recogniser, runtime_is_here};
use rebound_agent_protocol::frame::Outcome;
use rebound_needs::Need;

/// How many of the [`PHOTOS`] must get the same top label from the classifier and its Python reference.
const SAME_LABELS: usize = 191;

/// Number of real photos in the shared test data.
const PHOTOS: usize = 193;

/// Least share of photos with the correct top label; the Python reference reaches .684.
const LEAST_ACCURACY: f64 = 0.67;

/// The Python installation that `deploy/setup.sh python` made, if any.
fn python() -> Option<PathBuf> {
    let cache = std::env::var_os("XDG_CACHE_HOME").map(PathBuf::from);
    let cache = cache.or_else(|| Some(PathBuf::from(std::env::var_os("HOME")?).join(".cache")))?;
    let python = cache.join("rebound/python/bin/python");
    let works = Command::new(&python)
        .args(["-c", "import onnxruntime, PIL, numpy"])
        .output();
    works
        .is_ok_and(|output| output.status.success())
        .then_some(python)
}

/// The Python reference's top label for each photo.
fn by_python(python: &Path, photos: &Path) -> BTreeMap<String, String> {
    let script = rebound_needs::root().join("tests/reference/grocery81.py");
    let output = Command::new(python).arg(script).arg(photos).output().unwrap();
    assert!(
        output.status.success(),
        "{}",
        String::from_utf8_lossy(&output.stderr)
    );
    let lines = String::from_utf8(output.stdout).unwrap();
    let line = |line: &str| {
        let said: serde_json::Value = serde_json::from_str(line).unwrap();
        (
            said["photo"].as_str().unwrap().to_string(),
            said["label"].as_str().unwrap().to_string(),
        )
    };
    lines.lines().map(line).collect()
}

#[test]
fn the_top_label_is_the_references() {
    let Some(photos) = rebound_needs::data("photos/grocery-store") else {
        return;
    };
    let Some(python) = Need::PYTHON.found(python()).filter(|_| runtime_is_here()) else {
        return;
    };
    let expected = by_python(&python, &photos);
    assert_eq!(expected.len(), PHOTOS);
    let truth = std::fs::read_to_string(photos.join("labels.csv")).unwrap();
    let truth: BTreeMap<&str, &str> = truth
        .lines()
        .skip(1)
        .filter_map(|line| {
            let mut fields = line.split(',');
            Some((fields.next()?, fields.next()?))
        })
        .collect();
    let mut child = Child::ready(&recogniser("grocery81"), 1);
    let (mut same, mut right) = (0, 0);
    for (photo, label) in &expected {
        let Outcome::Ok(value) = child.ask(&photos.join(photo)) else {
            panic!("{photo} failed")
        };
        let found = value["top"][0]["label"].as_str().unwrap();
        same += usize::from(found == label);
        right += usize::from(truth.get(photo.as_str()) == Some(&found));
        if found != label {
            eprintln!("{photo}: {found} here, {label} by the reference");
        }
    }
    let accuracy = right as f64 / expected.len() as f64;
    eprintln!("same top label on {same} of {PHOTOS} photos; accuracy {accuracy:.3}");
    assert!(
        same >= SAME_LABELS,
        "same top label on only {same} of {PHOTOS} photos"
    );
    assert!(accuracy >= LEAST_ACCURACY, "accuracy {accuracy:.3}");
}
