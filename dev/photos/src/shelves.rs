//! `rebound photos score-shelves`: compares what reports make of a recogniser's results with the [boxes](crate::boxes)
//! on the photos. Each photo counts as a visit of its own. Start with [`Set::open`] and [`Set::score`].

pub mod figures;
pub mod levels;
mod lists;
mod pairs;
pub mod person;
pub mod results;
pub mod sheet;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::path::{Path, PathBuf};

use rebound_shelf::catalogue::Catalogue;
use rebound_shelf::geometry::Area;
use rebound_shelf::import::{self, File, Import};
use rebound_shelf::read::Index;
use rebound_shelf::report::{Basis, Language, Report};
use rebound_shelf::seen::Recognised;
use rebound_shelf::visit::{Outcome, Photo, Visit};

use crate::boxes::{self, Boxes};
use crate::rng::Rng;
use figures::ShelfScore;
use results::{Recorded, Results};

/// Score a recogniser on photos with a truth.json: packs, tags, gaps, names, prices, claims and questions.
#[derive(Clone, Debug, clap::Args)]
pub struct ShelvesArgs {
    /// The folder with truth.json; the photos are in it, or in its folder photos
    #[arg(value_name = "DIR")]
    pub folder: PathBuf,
    /// Run this recogniser on the photos
    #[arg(long, value_name = "NAME", required_unless_present = "results")]
    pub recogniser: Option<String>,
    /// The recognisers' folder; by default looked for beside the program and in the working tree
    #[arg(long, value_name = "DIR", env = "REBOUND_RECOGNISERS")]
    pub recognisers: Option<PathBuf>,
    /// Score recorded results instead: what --save or `job results -o jsonl` wrote
    #[arg(long, value_name = "FILE", conflicts_with_all = ["recogniser", "save"])]
    pub results: Option<PathBuf>,
    /// Write the recogniser's results into this file, one line a photo
    #[arg(long, value_name = "FILE")]
    pub save: Option<PathBuf>,
    /// Take the truth from this file, not from DIR/truth.json
    #[arg(long, value_name = "FILE")]
    pub truth: Option<PathBuf>,
    /// A customer's file as for `catalogue import`, such as the list of products; may be repeated
    #[arg(long, value_name = "FILE")]
    pub catalogue: Vec<PathBuf>,
    /// A folder of pictures that are named by SKU or barcode; may be repeated
    #[arg(long, value_name = "DIR", requires = "catalogue")]
    pub pictures: Vec<PathBuf>,
    /// Teach each product with up to N of its true boxes, never from the photo that is being scored; 0 to 5
    #[arg(long, value_name = "N", default_value_t = 0, requires = "catalogue", conflicts_with = "results", value_parser = clap::value_parser!(u8).range(0..=5))]
    pub teach: u8,
    /// Play a person who teaches with every second photo; score the others after 0, 50 and 200 answers, up to N
    #[arg(long, value_name = "N", requires = "catalogue", conflicts_with_all = ["results", "teach", "sheet"])]
    pub answers: Option<usize>,
    /// Random seed for the absent products on the must-stock lists, and for the boxes that teach
    #[arg(long, value_name = "N", default_value_t = crate::DEFAULT_SEED)]
    pub seed: u64,
    /// Write the worst mistakes as a contact sheet into this PNG file
    #[arg(long, value_name = "FILE")]
    pub sheet: Option<PathBuf>,
    /// How many mistakes the sheet shows, 1 to 200
    #[arg(long, value_name = "N", default_value_t = 30, value_parser = clap::value_parser!(u8).range(1..=200))]
    pub worst: u8,
}

/// Why no score could be computed.
#[derive(Debug, thiserror::Error)]
pub enum ShelvesError {
    #[error("{path} cannot be read: {source}")]
    Read { path: PathBuf, source: io::Error },
    #[error("{path} cannot be written: {source}")]
    Write { path: PathBuf, source: io::Error },
    #[error("{path} is not a truth of boxes: {source}; it maps each photo to its width, height and objects")]
    Truth {
        path: PathBuf,
        source: serde_json::Error,
    },
    #[error("{path} has something that is not a result: {source}; each line needs `photo` and `result`")]
    Result {
        path: PathBuf,
        source: serde_json::Error,
    },
    #[error("no result is for a photo that the truth lists; results name photos as the truth does")]
    NoResults,
    #[error("{0}")]
    Catalogue(String),
    #[error("{path}: {source}")]
    Picture {
        path: PathBuf,
        source: image::ImageError,
    },
    #[error("a built-in font is broken: {0}")]
    Font(#[from] ab_glyph::InvalidFont),
}

/// Photos with their truth.
pub struct Set {
    folder: PathBuf,
    pub boxes: Boxes,
}

impl Set {
    /// Reads the truth of the photos in `folder`: from the file `truth`, or else from the folder's `truth.json`.
    pub fn open(folder: &Path, truth: Option<&Path>) -> Result<Set, ShelvesError> {
        let path = truth.map_or_else(|| folder.join(boxes::FILE), Path::to_owned);
        let boxes = serde_json::from_slice(&read(&path)?);
        let photos = folder.join("photos");
        Ok(Set {
            folder: if photos.is_dir() {
                photos
            } else {
                folder.to_owned()
            },
            boxes: boxes.map_err(|source| ShelvesError::Truth { path, source })?,
        })
    }

    /// Every second photo, and the others.
    pub fn halves(&self) -> [Set; 2] {
        [0, 1].map(|first| Set {
            folder: self.folder.clone(),
            boxes: self.boxes.clone().into_iter().skip(first).step_by(2).collect(),
        })
    }

    /// The file of a photo that the truth lists.
    pub fn path(&self, photo: &str) -> PathBuf {
        self.folder.join(photo)
    }

    /// The true packs of each product, as photo and box, in an order that is drawn with `seed`.
    pub fn packs(&self, seed: u64) -> BTreeMap<&str, Vec<(&str, Area)>> {
        let mut all: BTreeMap<&str, Vec<_>> = BTreeMap::new();
        for (photo, labels) in &self.boxes {
            for label in labels.objects.iter().filter(|label| !label.ignore) {
                if let Some(Some(sku)) = &label.sku {
                    all.entry(sku).or_default().push((photo.as_str(), label.area));
                }
            }
        }
        let mut rng = Rng::of_photo(seed, 0);
        all.values_mut().for_each(|packs| rng.shuffle(packs));
        all
    }

    /// Makes a report of each photo that has a result, and compares it with the truth. The catalogue's stores and
    /// must-stock lists are replaced: each photo gets a list of its own, drawn with `seed`.
    pub fn score(
        &self,
        catalogue: Catalogue,
        results: &Results,
        seed: u64,
    ) -> Result<ShelfScore, ShelvesError> {
        let lists = lists::draw(&self.boxes, &catalogue, seed);
        let index = Index::new(lists::in_catalogue(&lists, catalogue));
        let objects = self.boxes.values().flat_map(|labels| &labels.objects);
        let classes: BTreeSet<&str> = objects.filter(|one| !one.ignore).map(|one| &*one.class).collect();
        let mut score = ShelfScore::new(&classes);
        for (photo, labels) in &self.boxes {
            let Some(recorded) = results.get(photo) else {
                score.without_result += 1;
                continue;
            };
            let report = report(photo, recorded, &index);
            score.add(photo, labels, &report, recorded.processor_ms, &index);
            if let Some(list) = lists.get(photo) {
                score.add_list(photo, labels, list, &report);
            }
        }
        if score.photos == 0 {
            return Err(ShelvesError::NoResults);
        }
        Ok(score.finished())
    }
}

/// The report of a visit that has this one photo, to a store of the photo's name.
fn report(photo: &str, recorded: &Recorded, index: &Index) -> Report {
    let outcome = Recognised::parse(recorded.result.to_string().as_bytes());
    let visit = Visit {
        id: photo.to_owned(),
        store: photo.to_owned(),
        photos: vec![Photo {
            job: 1,
            task: 0,
            uri: format!("file:///{photo}"),
            outcome: outcome.map_or_else(|error| Outcome::Unusable(error.to_string()), Outcome::Seen),
        }],
        closed: true,
        taught: recorded.taught.clone(),
        crops: recorded.crops.clone(),
        ..Default::default()
    };
    let basis = Basis {
        index,
        version: 1,
        language: Language::default(),
        revision: 1,
    };
    let mut report = Report::of(&visit, basis);
    // Without products no pack is recognised, so the report withholds its gaps. They can still be scored.
    if index.catalogue().products.is_empty() {
        let (shelves, _) = rebound_shelf::read::visit(&visit, &[&visit.photos[0]], index);
        for (photo, shelf) in report.shelves.iter_mut().zip(shelves) {
            photo.shelf = shelf;
        }
    }
    report
}

/// Reads a customer's files, as `rebound catalogue import` does.
pub fn import(paths: &[PathBuf]) -> Result<Import, ShelvesError> {
    if paths.is_empty() {
        return Ok(Import::default());
    }
    let file = |path: &PathBuf| {
        let name = path.display().to_string();
        read(path).map(|bytes| File { name, bytes })
    };
    let files: Vec<File> = paths.iter().map(file).collect::<Result<_, _>>()?;
    import::read(&files).map_err(|errors| {
        let errors: Vec<String> = errors.iter().map(ToString::to_string).collect();
        ShelvesError::Catalogue(errors.join("\n"))
    })
}

fn read(path: &Path) -> Result<Vec<u8>, ShelvesError> {
    std::fs::read(path).map_err(|source| ShelvesError::Read {
        path: path.to_owned(),
        source,
    })
}
