//! Compares the displays on the photos with the displays that the store has agreed to set up. Start with [`checks`].

use std::collections::BTreeSet;

use crate::shelf::{Display, Shelf};
use crate::visit::{Outcome, Photo};

use super::rules::Rules;
use super::{DisplayCheck, Retake, WhyNoDisplays};

/// For each brand, compares the number of displays found with the number that the store has agreed to set up. `shelves`
/// holds what was read on `photos`. The result is empty if no displays were agreed and none were found.
pub fn checks(
    photos: &[&Photo],
    shelves: &[Option<Shelf>],
    rules: &Rules<'_>,
    retakes: &[Retake],
    complete: bool,
) -> Vec<DisplayCheck> {
    let shown = shelves.iter().flatten().flat_map(|shelf| &shelf.displays);
    let shown: Vec<&Display> = shown.filter(|display| display.duplicate_of.is_none()).collect();
    let check = |brand: &str, agreed: u32, found: &[&Display]| DisplayCheck {
        brand: brand.to_owned(),
        agreed,
        found: found.len() as u32,
        certain: found
            .iter()
            .filter(|display| display.maybe_duplicate_of.is_none())
            .count() as u32,
        why_not_checked: None,
    };
    if rules.displays.is_empty() {
        let found = DisplayCheck {
            why_not_checked: Some(WhyNoDisplays::NoneAgreed),
            ..check("", 0, &shown)
        };
        return Some(found).filter(|found| found.found > 0).into_iter().collect();
    }
    let why = if !complete {
        Some(WhyNoDisplays::PhotosMissing)
    } else if retakes.iter().any(Retake::may_hide) {
        Some(WhyNoDisplays::RetakeNeeded)
    } else if !were_sought(photos, shelves) {
        Some(WhyNoDisplays::NotSought)
    } else {
        None
    };
    let has_unknown = shown.iter().any(|display| display.brand.is_none());
    let checks = rules.displays.iter().map(|(brand, rule)| {
        let is_meant = |display: &&&Display| match (display.brand.as_deref(), *brand) {
            (Some(shown), "") => !rules.displays.contains_key(shown),
            (None, "") => true,
            (shown, brand) => shown == Some(brand),
        };
        let found: Vec<&Display> = shown.iter().filter(is_meant).copied().collect();
        let check = check(brand, rule.displays, &found);
        // A display whose brand was not read may be one that seems to be missing.
        let may_be = !brand.is_empty() && has_unknown && check.found < check.agreed;
        DisplayCheck {
            why_not_checked: why.or(may_be.then_some(WhyNoDisplays::BrandNotRead)),
            ..check
        }
    });
    checks.collect()
}

/// True if a detector that can find displays has processed every photo that was read. All photos of a job go through
/// one recogniser. So a display on one photo proves that the whole job had such a detector.
fn were_sought(photos: &[&Photo], shelves: &[Option<Shelf>]) -> bool {
    let knows = |(photo, shelf): &(&&Photo, &Option<Shelf>)| {
        let has_display = shelf.as_ref().is_some_and(|shelf| !shelf.displays.is_empty());
        has_display || matches!(&photo.outcome, Outcome::Seen(seen) if seen.finds_displays)
    };
    let read = || photos.iter().zip(shelves).filter(|(_, shelf)| shelf.is_some());
    let jobs: BTreeSet<u64> = read().filter(knows).map(|(photo, _)| photo.job).collect();
    !jobs.is_empty() && read().all(|(photo, _)| jobs.contains(&photo.job))
}
