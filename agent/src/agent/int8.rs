//! Chooses between a recogniser's models and quantised ones, which compute with 8-bit integers. Start with [`choose`].
//!
//! The quantised models of the recogniser NAME form a second recogniser, its *twin*, in the folder `NAME-int8` beside
//! it. The agent offers the twin under NAME if the twin is faster on this machine and finds nearly the same words.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use rebound_agent_protocol::manifest::Manifest;
use serde_json::Value;
use tracing::{info, warn};

use crate::bench::photos::Photos;
use crate::config::Int8;
use crate::runner::{Runner, RunnerConfig};

/// Ending of a twin's name.
const ENDING: &str = "-int8";
/// Name of the sub-folder with test photos in a quantised recogniser's folder. The agent uses them to compare that
/// recogniser with the original one.
const PHOTOS: &str = "photos";
/// To be chosen, a quantised recogniser may take at most this percentage of the original recogniser's time.
const TIME_PERCENT: u32 = 90;
/// To be chosen, a quantised recogniser must agree with the original on at least this percentage of the words in the
/// test photos.
const EQUAL_PERCENT: usize = 98;
/// Linux's names for the 8-bit integer instructions that ONNX Runtime uses: VNNI and AMX on x86, dot products and
/// matrix products on Arm.
const INSTRUCTIONS: [&str; 5] = ["avx512_vnni", "avx_vnni", "amx_int8", "asimddp", "i8mm"];

/// Replaces each recogniser by its quantised variant (its twin), if `is_chosen` approves. Considers only the
/// recognisers in `wanted`, or all if that list is empty. The twin takes the original's name but keeps its own digest,
/// so a job that pins the digest of one variant never runs on the other.
pub(super) async fn choose(
    when: Int8,
    runner: &RunnerConfig,
    wanted: &[String],
    manifests: &mut BTreeMap<String, Manifest>,
) {
    let pairs: Vec<(Manifest, Manifest)> = manifests
        .values()
        .filter(|float| wanted.is_empty() || wanted.contains(&float.name))
        .filter_map(|float| {
            Some((
                float.clone(),
                manifests.get(&format!("{}{ENDING}", float.name))?.clone(),
            ))
        })
        .collect();
    for (float, mut twin) in pairs {
        if is_chosen(when, runner, &float, &twin).await {
            twin.name = float.name;
            manifests.insert(twin.name.clone(), twin);
        }
    }
}

/// Decides whether to use the quantised recogniser `twin` instead of the original, `float`. Logs the reason.
async fn is_chosen(when: Int8, runner: &RunnerConfig, float: &Manifest, twin: &Manifest) -> bool {
    let recogniser = &float.name;
    let info = std::fs::read_to_string("/proc/cpuinfo").unwrap_or_default();
    let unfit = match when {
        Int8::Never => Some("--int8 never"),
        Int8::Auto if runner.gpus > 0 => Some("the machine has a GPU"),
        Int8::Auto if !has_instructions(&info) => {
            Some("the processor has no instructions for 8-bit integers")
        }
        _ => None,
    };
    if let Some(why) = unfit {
        info!(recogniser, why, "the quantised models are not used");
        return false;
    }
    if when == Int8::Always {
        info!(recogniser, "the quantised models are used without a check");
        return true;
    }
    match compare(runner, float, twin).await {
        Ok(check) => {
            let chosen = check.passes(when);
            info!(
                recogniser,
                chosen = if chosen { &twin.name } else { &float.name },
                float_ms = check.float.as_millis() as u64,
                int8_ms = check.int8.as_millis() as u64,
                equal_words_percent = check.equal_percent(),
                "the quantised models were checked"
            );
            chosen
        }
        Err(why) => {
            warn!(
                recogniser,
                why, "the quantised models cannot be checked and are not used"
            );
            false
        }
    }
}

/// True if `/proc/cpuinfo` names instructions that make 8-bit integers fast.
fn has_instructions(cpuinfo: &str) -> bool {
    let names = cpuinfo
        .lines()
        .filter(|line| line.starts_with("flags") || line.starts_with("Features"));
    names
        .flat_map(str::split_whitespace)
        .any(|name| INSTRUCTIONS.contains(&name))
}

/// Comparison of a recogniser with its quantised variant (its twin) on the same photos: how long each took, and how
/// many words they agree on.
#[derive(Debug, Clone, Default)]
struct Check {
    /// Time that the original, floating-point recogniser took for all photos.
    float: Duration,
    /// Time that its twin took.
    int8: Duration,
    /// Number of words on all photos. Where the original and the quantised recogniser find different numbers of words
    /// on a photo, the higher number counts.
    words: usize,
    /// Number of words that the original and the quantised recogniser both found on the same photo.
    equal: usize,
}

impl Check {
    fn passes(&self, when: Int8) -> bool {
        let is_equal = self.words > 0 && self.equal * 100 >= self.words * EQUAL_PERCENT;
        let is_faster = self.int8 * 100 <= self.float * TIME_PERCENT;
        is_equal && (is_faster || when == Int8::Equal)
    }

    /// Percentage of the words that the original and the quantised recogniser both found. Rounded down, so that a value
    /// just below the threshold is not logged as reaching it.
    fn equal_percent(&self) -> usize {
        self.equal * 100 / self.words.max(1)
    }

    fn add_words(&mut self, mut float: Vec<String>, int8: &[String]) {
        self.words += float.len().max(int8.len());
        for word in int8 {
            if let Some(at) = float.iter().position(|other| other == word) {
                float.swap_remove(at);
                self.equal += 1;
            }
        }
    }
}

/// Runs the original recogniser (`float`) and the quantised one (`twin`) on the test photos in `twin`'s folder. They
/// take turns on each photo, so that other load on the machine slows down both alike.
async fn compare(runner: &RunnerConfig, float: &Manifest, twin: &Manifest) -> Result<Check, String> {
    let photos = Photos::open(Some(&twin.dir().join(PHOTOS)))?;
    let config = RunnerConfig {
        slots: 2,
        memory_mib: u32::MAX,
        ..runner.clone()
    };
    let (runner, failed) = Runner::probe(config, vec![float.clone(), twin.clone()]).await;
    if let Some((name, why)) = failed.first() {
        return Err(format!("{name}: {why}"));
    }
    let read = async |manifest: &Manifest, photo: &std::path::Path| {
        let read = runner.run(&manifest.name, 0, photo, Default::default()).await;
        read.map_err(|failure| format!("{}: {}", photo.display(), failure.message))
    };
    let mut check = Check::default();
    for photo in (0..photos.len()).map(|number| photos.get(number)) {
        let begun = Instant::now();
        let by_float = read(float, photo).await?;
        let between = Instant::now();
        let by_int8 = read(twin, photo).await?;
        check.float += between - begun;
        check.int8 += between.elapsed();
        check.add_words(words(&by_float), &words(&by_int8));
    }
    runner.end().await;
    match check.words {
        0 => Err("no words were found on the photos of the check".to_owned()),
        _ => Ok(check),
    }
}

/// Extracts the strings by which two results are compared: the recognised words, the classes of the detected objects,
/// and the most likely label.
fn words(result: &[u8]) -> Vec<String> {
    let result: Value = serde_json::from_slice(result).unwrap_or_default();
    let all = |list: &str, member: &'static str| {
        let entries = result[list].as_array().into_iter().flatten();
        entries.filter_map(move |entry| entry[member].as_str().map(str::to_owned))
    };
    let label = all("top", "label").take(1);
    all("words", "text")
        .chain(all("objects", "class"))
        .chain(label)
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_twin_must_save_a_tenth_of_the_time_and_read_98_of_100_words_alike() {
        let check = |int8_ms, equal| Check {
            float: Duration::from_millis(1000),
            int8: Duration::from_millis(int8_ms),
            words: 100,
            equal,
        };
        assert!(check(900, 98).passes(Int8::Auto));
        assert!(!check(901, 98).passes(Int8::Auto), "too slow");
        assert!(!check(900, 97).passes(Int8::Auto), "too many differences");
        assert!(!Check::default().passes(Int8::Auto), "nothing was compared");
        assert!(check(5000, 98).passes(Int8::Equal) && !check(1, 97).passes(Int8::Equal));
    }

    #[test]
    fn only_processors_with_instructions_for_8_bit_integers_count() {
        assert!(has_instructions(
            "model name\t: X\nflags\t\t: fpu avx2 avx512_vnni\n"
        ));
        assert!(has_instructions("Features\t: fp asimd asimddp\n"));
        assert!(!has_instructions(
            "model name\t: amx_int8\nflags\t\t: fpu avx2 avx512f\n"
        ));
        assert!(!has_instructions(""));
    }

    #[test]
    fn each_word_counts_as_often_as_both_found_it() {
        let mut check = Check::default();
        let read = |texts: &[&str]| {
            let words: Vec<Value> = texts
                .iter()
                .map(|text| serde_json::json!({ "text": text }))
                .collect();
            words_of(&serde_json::json!({ "kind": "words", "words": words }))
        };
        check.add_words(
            read(&["Oats", "Milk", "Milk"]),
            &read(&["Milk", "Oats", "Oats", "0ats"]),
        );
        assert_eq!((check.words, check.equal), (4, 2));
        let objects = serde_json::json!({ "objects": [{ "class": "gap" }], "words": [{ "text": "Rye" }] });
        assert_eq!(words_of(&objects), ["Rye", "gap"]);
        let labels = serde_json::json!({ "top": [{ "label": "apple" }, { "label": "pear" }] });
        assert_eq!(words_of(&labels), ["apple"]);
    }

    fn words_of(result: &Value) -> Vec<String> {
        words(result.to_string().as_bytes())
    }
}
