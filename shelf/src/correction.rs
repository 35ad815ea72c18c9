//! What people say about the packs of a visit without being asked. Start with [`Correction`].

use serde::{Deserialize, Serialize};

use crate::geometry::Area;
use crate::look::Look;
use crate::visit::{Answer, Confirmed, Photo, Verdict};

/// Two boxes show the same pack if each covers this fraction of the other.
const SAME_BOX: f64 = 0.6;

/// Says what some packs are. Of several corrections of a pack, the last counts.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Correction {
    pub id: String,
    pub visit: String,
    /// Who made it, and when, in µs since 1970.
    pub by: String,
    pub at_us: u64,
    /// Who lets it teach all visits. Until then it teaches only those of its author.
    pub approved_by: Option<String>,
    pub label: Label,
    /// Empty unless the label [has a product](Label::has_product).
    pub sku: String,
    /// True if recognition has missed the packs.
    pub adds: bool,
    /// How many packs it names.
    pub packs: u32,
    /// Each of them on each photo that shows it.
    pub places: Vec<Place>,
    /// A few varied ones, from which recognition learns.
    pub samples: Vec<Sample>,
    /// True if it stands for a rep's `yes` with a place. It only teaches: the answer names the pack.
    #[serde(default)]
    pub is_answer: bool,
    /// The answers that an undo puts back.
    #[serde(default)]
    pub overruled: Vec<Overruled>,
}

/// An answer that a correction has withdrawn.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Overruled {
    pub answer: Answer,
    /// The author of its learnt picture, if it had one.
    pub taught_by: Option<String>,
}

/// What a correction calls its packs.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Label {
    #[default]
    Product,
    NotInCatalogue,
    NotAPack,
    /// The product is not here, so the packs that had its name are something else.
    NotHere,
    /// The packs are goods of another category, which count in no figure.
    OtherCategory,
}

/// A box on a photo. It has no index, so a report that is computed again cannot change its meaning.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Place {
    pub job: u64,
    pub task: u64,
    #[serde(rename = "box")]
    pub area: Area,
}

/// A corrected pack as recognition saw it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Sample {
    pub place: Place,
    /// The photo's URI without its query, and its width and height in pixels.
    pub uri: String,
    pub size: [u32; 2],
    /// What recognition called it.
    pub sku: Option<String>,
    pub brand: Option<String>,
    pub look: Option<Look>,
    /// 100 for a whole and large pack.
    pub quality: u8,
}

impl Label {
    /// The name that JSON has.
    pub fn name(self) -> &'static str {
        [
            "product",
            "not-in-catalogue",
            "not-a-pack",
            "not-here",
            "other-category",
        ][self as usize]
    }

    pub fn named(name: &str) -> Option<Label> {
        let all = [
            Label::Product,
            Label::NotInCatalogue,
            Label::NotAPack,
            Label::NotHere,
            Label::OtherCategory,
        ];
        all.into_iter().find(|label| label.name() == name)
    }

    /// True if its packs leave the report.
    pub fn removes(self) -> bool {
        matches!(self, Label::NotAPack | Label::OtherCategory)
    }

    pub fn has_product(self) -> bool {
        matches!(self, Label::Product | Label::NotHere)
    }
}

impl Place {
    /// The index of its photo; `None` if the visit no longer has that.
    pub(crate) fn photo(self, photos: &[&Photo]) -> Option<u32> {
        let at = photos
            .iter()
            .position(|photo| (photo.job, photo.task) == (self.job, self.task))?;
        Some(at as u32)
    }

    /// The item on this photo whose box shows the same pack, or the best of several. A box that was estimated from
    /// words may move a little with another catalogue.
    pub fn find<T>(self, items: impl Iterator<Item = (T, Area)>) -> Option<T> {
        let fits =
            items.map(|(item, area)| (item, area.covered_by(self.area).min(self.area.covered_by(area))));
        let best = fits
            .filter(|(_, fit)| *fit >= SAME_BOX)
            .max_by(|a, b| a.1.total_cmp(&b.1));
        best.map(|(item, _)| item)
    }
}

impl Confirmed {
    pub fn place(&self) -> Place {
        Place {
            job: self.job,
            task: self.task,
            area: self.area,
        }
    }
}

impl Correction {
    pub fn denies(&self, sku: &str) -> bool {
        self.label == Label::NotHere && self.sku == sku
    }

    /// True if the answer came with it, and goes with it.
    pub fn includes(&self, answer: &Answer) -> bool {
        answer.subject() == Some(self.sku.as_str())
            && (self.is_answer || (self.label == Label::NotHere && answer.verdict == Verdict::No))
    }

    /// True if the two cannot both be right.
    pub fn contradicts(&self, other: &Correction) -> bool {
        if self.label == Label::NotHere || other.label == Label::NotHere {
            return self.label != other.label && self.sku == other.sku;
        }
        (self.label, &self.sku) != (other.label, &other.sku)
            && self.places.iter().any(|place| other.places.contains(place))
    }

    /// True if an earlier answer cannot stand beside this correction.
    pub fn overrules(&self, answer: &Answer) -> bool {
        if answer.subject() == Some(self.sku.as_str()) {
            return self.label == Label::NotHere || answer.verdict == Verdict::No;
        }
        answer
            .confirmed
            .as_ref()
            .is_some_and(|pack| self.places.contains(&pack.place()))
    }

    /// What it still teaches beside `all` corrections and the answers of its visit. A lesson has no places. Only an
    /// approved correction takes a sample from an approved one.
    #[must_use]
    pub fn lesson(&self, all: &[Correction], answers: &[Answer]) -> Correction {
        let mut lesson = Correction {
            places: Vec::new(),
            overruled: Vec::new(),
            ..self.clone()
        };
        lesson.samples.retain(|sample| {
            let mut confirmed = answers.iter().filter_map(|one| one.confirmed.as_ref());
            if self.is_answer {
                let last = confirmed.rfind(|pack| self.places.contains(&pack.place()));
                return last.is_some_and(|pack| pack.sku == self.sku);
            }
            let peers = all
                .iter()
                .filter(|one| one.approved_by.is_some() || self.approved_by.is_none());
            last_about(peers, sample.place).is_some_and(|last| last.id == self.id)
                && (self.label == Label::NotHere
                    || confirmed.all(|pack| pack.place() != sample.place || pack.sku == self.sku))
        });
        lesson
    }
}

/// The correction that counts for the pack at this place.
pub(crate) fn last_about<'a>(
    mut all: impl DoubleEndedIterator<Item = &'a Correction>,
    place: Place,
) -> Option<&'a Correction> {
    all.rfind(|one| !one.is_answer && one.places.contains(&place))
}
