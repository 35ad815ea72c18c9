//! Compares the displays and the promotional material on the photos with what the store has agreed to set up. Start with
//! [`Search::check`].

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use crate::catalogue::{Catalogue, DisplayRule};
use crate::language::Texts;
use crate::seen::Object;
use crate::shelf::{Display, Shelf};
use crate::visit::{Answer, Photo, Verdict};

use super::rules::Rules;
use super::{PhotoRequest, Region, Report, Retake, Subject};

/// The displays of a brand, or one promotional material: how many were agreed, and how many are on the photos.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct DisplayCheck {
    /// The brand's name. If it is empty, this entry covers all brands that have no agreement of their own.
    pub brand: String,
    /// True if the brand is the customer's own, or she has agreed these displays.
    #[serde(default)]
    pub own: bool,
    /// The name and the kind of promotional material, and the SHA-256 of its picture. All are empty for other displays.
    #[serde(skip_serializing_if = "String::is_empty", default)]
    pub material: String,
    #[serde(skip_serializing_if = "String::is_empty", default)]
    pub kind: String,
    #[serde(skip_serializing_if = "String::is_empty", default)]
    pub picture: String,
    pub agreed: u32,
    pub found: u32,
    /// How many of `found` are certainly different displays. The others may be the same ones on other photos.
    pub certain: u32,
    /// How many more the rep says are there.
    #[serde(default)]
    pub on_word: u32,
    /// Where the found ones are.
    #[serde(default)]
    pub places: Vec<Region>,
    /// Why the displays found could not be checked against the agreed number; `None` if they were checked.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub why_not_checked: Option<WhyNoDisplays>,
}

impl DisplayCheck {
    fn new<'a>(brand: &str, found: impl Iterator<Item = &'a (u32, &'a Display)> + Clone) -> DisplayCheck {
        let places = Vec::from_iter(found.clone().map(|&(photo, display)| Region {
            photo,
            area: display.area,
        }));
        DisplayCheck {
            brand: brand.to_owned(),
            found: places.len() as u32,
            certain: found
                .filter(|(_, display)| display.maybe_duplicate_of.is_none())
                .count() as u32,
            places,
            why_not_checked: Some(WhyNoDisplays::NoneAgreed),
            ..DisplayCheck::default()
        }
    }

    /// The name of the material, or else that of the brand.
    pub fn name(&self) -> &str {
        if self.material.is_empty() {
            &self.brand
        } else {
            &self.material
        }
    }

    /// How many of the agreed ones are neither there nor missing.
    pub fn open(&self) -> u32 {
        self.why_not_checked.map_or(0, |_| {
            self.agreed
                .saturating_sub(self.found)
                .saturating_sub(self.on_word)
        })
    }

    /// True if the count of agreed displays may be too high, because two photos may show the same display.
    pub fn is_doubtful(&self) -> bool {
        self.why_not_checked.is_none() && self.certain < self.found.min(self.agreed)
    }
}

/// Why displays were not checked.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum WhyNoDisplays {
    /// Photos are still missing.
    PhotosMissing,
    /// A display may be on a photo that failed or is not good enough.
    RetakeNeeded,
    /// No photo of the scene `display` shows it, and no detector has looked for it on the others.
    NotSought,
    /// A display whose brand was not read may be the one that is missing.
    BrandNotRead,
    /// Displays were found, but none were agreed.
    NoneAgreed,
}

impl Report {
    /// Each agreement, and each other brand or material that was seen. No display counts twice.
    pub fn all_displays(&self) -> impl Iterator<Item = &DisplayCheck> {
        let agreed = self
            .displays
            .iter()
            .filter(|check| check.agreed > 0 || self.promotions.is_empty());
        agreed.chain(&self.promotions)
    }
}

/// What the photos of a visit say about displays.
pub struct Search<'a> {
    /// Each display with its photo, without duplicates.
    shown: Vec<(u32, &'a Display)>,
    /// Why the photos may hide some.
    hidden: Option<WhyNoDisplays>,
    has_detector: bool,
}

impl<'a> Search<'a> {
    /// `shelves` holds what was read on `photos`.
    pub fn new(
        photos: &[&Photo],
        shelves: &'a [Option<Shelf>],
        retakes: &[Retake],
        complete: bool,
    ) -> Search<'a> {
        let all = (0..).zip(shelves).flat_map(|(photo, shelf)| {
            shelf
                .iter()
                .flat_map(|shelf| &shelf.displays)
                .map(move |display| (photo, display))
        });
        let needs_retake = retakes
            .iter()
            .any(Retake::may_hide)
            .then_some(WhyNoDisplays::RetakeNeeded);
        Search {
            shown: all
                .filter(|(_, display)| display.duplicate_of.is_none())
                .collect(),
            hidden: if complete {
                needs_retake
            } else {
                Some(WhyNoDisplays::PhotosMissing)
            },
            has_detector: has_detector(photos),
        }
    }

    /// Returns [`Report::displays`] and [`Report::promotions`]. Adds a request for each agreement that the photos leave
    /// open.
    pub fn check(
        &self,
        rules: &Rules,
        catalogue: &Catalogue,
        (answers, texts): (&[Answer], &Texts),
        requests: &mut Vec<PhotoRequest>,
    ) -> (Vec<DisplayCheck>, Vec<DisplayCheck>) {
        let (mut displays, mut promotions) = (Vec::new(), Vec::new());
        for rule in rules.displays.values() {
            let mut check = self.agreed(rule, rules, catalogue);
            if check.open() > 0 {
                let subject = Subject::Display {
                    brand: rule.brand.clone(),
                    material: rule.material.clone(),
                };
                let request = PhotoRequest::new(subject, answers, texts);
                match request.verdict() {
                    Some(Verdict::NotPossible) => check.why_not_checked = None,
                    Some(Verdict::Done) => check.on_word = check.open(),
                    _ => {}
                }
                requests.push(request);
            }
            if rule.material.is_empty() {
                &mut displays
            } else {
                &mut promotions
            }
            .push(check);
        }
        let mut others = self.shown.clone();
        others.retain(|(_, display)| rules.display_rule(display).is_none());
        if displays.is_empty() && !others.is_empty() {
            displays.push(DisplayCheck::new("", others.iter()));
        }
        others.sort_by_key(|(_, display)| (&display.material, &display.brand));
        for same in others.chunk_by(|(_, a), (_, b)| (&a.material, &a.brand) == (&b.material, &b.brand)) {
            let Display { brand, material, .. } = same[0].1;
            let is_own = |brand: &String| {
                catalogue
                    .products
                    .iter()
                    .any(|product| product.own && product.brand == *brand)
            };
            promotions.push(DisplayCheck {
                own: brand.as_ref().is_some_and(is_own),
                material: material.clone().unwrap_or_default(),
                ..DisplayCheck::new(brand.as_deref().unwrap_or_default(), same.iter())
            });
        }
        (displays, promotions)
    }

    fn agreed(&self, rule: &DisplayRule, rules: &Rules, catalogue: &Catalogue) -> DisplayCheck {
        let found = self
            .shown
            .iter()
            .filter(|(_, display)| rules.display_rule(display) == Some(rule));
        let check = DisplayCheck::new(&rule.brand, found);
        let has_unknown = self
            .shown
            .iter()
            .any(|(_, display)| display.brand.is_none() && display.material.is_none());
        let why = if check.found >= rule.displays {
            None
        } else if rule.material.is_empty() && !rule.brand.is_empty() && has_unknown {
            Some(WhyNoDisplays::BrandNotRead)
        } else {
            (!self.has_detector || !rule.material.is_empty()).then_some(WhyNoDisplays::NotSought)
        };
        let pictures = catalogue.material_pictures.get(&rule.picture_key());
        DisplayCheck {
            own: true,
            material: rule.material.clone(),
            kind: rule.kind.clone(),
            picture: pictures.and_then(|all| all.first()).cloned().unwrap_or_default(),
            agreed: rule.displays,
            why_not_checked: self.hidden.or(why),
            ..check
        }
    }
}

/// True if a detector that can find any display has processed every photo that was read. All photos of a job go through
/// one recogniser. So a display on one photo proves that the whole job had such a detector.
fn has_detector(photos: &[&Photo]) -> bool {
    let is_display = |object: &Object| object.class == Object::DISPLAY && object.material.is_none();
    let read = || photos.iter().filter_map(|photo| Some((photo.job, photo.seen()?)));
    let able = read().filter(|(_, seen)| seen.finds_displays || seen.objects.iter().any(is_display));
    let jobs = BTreeSet::from_iter(able.map(|(job, _)| job));
    !jobs.is_empty() && read().all(|(job, _)| jobs.contains(&job))
}
