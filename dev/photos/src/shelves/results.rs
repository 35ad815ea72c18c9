//! Files of recorded results: JSON, one line a photo. Start with [`read`] and [`write`].

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use rebound_shelf::teaching::TaughtCrop;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::{Set, ShelvesError};

/// Results by photo, named as in the truth.
pub type Results = BTreeMap<String, Recorded>;

/// What a recogniser made of one photo. The other names of the fields are those of `rebound job results`.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Recorded {
    /// The photo's path as in the truth, or a longer path or a URI that ends with it.
    #[serde(alias = "uri")]
    pub photo: String,
    /// `null`: the recogniser failed.
    #[serde(alias = "output", default)]
    pub result: Value,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub processor_ms: Option<f64>,
    /// The products of which the gallery had a crop.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub taught: BTreeSet<String>,
    /// The crops that a played person has taught.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub crops: Vec<TaughtCrop>,
}

/// Reads the results for the photos of `set`, and skips all others. Of several for one photo, the last counts.
pub fn read(path: &Path, set: &Set) -> Result<Results, ShelvesError> {
    let bytes = super::read(path)?;
    let mut results = Results::new();
    for recorded in serde_json::Deserializer::from_slice(&bytes).into_iter::<Recorded>() {
        let recorded = recorded.map_err(|source| ShelvesError::Result {
            path: path.to_owned(),
            source,
        })?;
        let whole = percent_encoding::percent_decode_str(&recorded.photo).decode_utf8_lossy();
        let ends = whole.match_indices('/').map(|(at, _)| &whole[at + 1..]);
        let is_listed = |name: &&str| set.boxes.contains_key(*name);
        let photo = std::iter::once(&*recorded.photo).chain(ends).find(is_listed);
        if let Some(photo) = photo.map(str::to_owned) {
            results.insert(photo, recorded);
        }
    }
    Ok(results)
}

/// Writes results so that [`read`] reads them.
pub fn write(path: &Path, results: &Results) -> Result<(), ShelvesError> {
    let lines = results
        .values()
        .map(|one| serde_json::to_string(one).map(|line| line + "\n"));
    let text = lines.collect::<Result<String, _>>().map_err(std::io::Error::from);
    text.and_then(|text| std::fs::write(path, text))
        .map_err(|source| ShelvesError::Write {
            path: path.to_owned(),
            source,
        })
}
