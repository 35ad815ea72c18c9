//! Pairs the boxes that were found with the true ones. Start with [`Pairs::of`].

use rebound_shelf::geometry::Area;

use crate::boxes::{Label, Labels};

/// Least intersection over union of a found and a true box that are the same thing.
const IOU_MIN: f64 = 0.5;
/// A find without a partner does not count if at least this fraction of it lies in an ignored region.
const IGNORED_MIN: f64 = 0.5;

/// The true and the found things of one class on one photo.
pub struct Pairs<'a> {
    /// Each true thing, with the index of the find that is the same thing.
    pub truth: Vec<(&'a Label, Option<usize>)>,
    /// The indexes of the finds that are no true thing, outside ignored regions.
    pub strangers: Vec<usize>,
}

impl<'a> Pairs<'a> {
    /// Pairs the boxes that overlap most first. Each box is in one pair at most.
    pub fn of(labels: &'a Labels, class: &str, found: &[Area]) -> Pairs<'a> {
        let (ignored, labelled): (Vec<&Label>, Vec<_>) =
            labels.objects.iter().partition(|label| label.ignore);
        let labelled = labelled.into_iter().filter(|label| label.class == class);
        let mut truth: Vec<(&Label, Option<usize>)> = labelled.map(|label| (label, None)).collect();
        let mut close = Vec::new();
        for (at, (label, _)) in truth.iter().enumerate() {
            for (find, area) in found.iter().enumerate() {
                let both = shared(label.area, *area);
                let iou = both / (size(label.area) + size(*area) - both);
                if iou >= IOU_MIN {
                    close.push((iou, at, find));
                }
            }
        }
        close.sort_by(|one, other| other.0.total_cmp(&one.0));
        let mut is_paired = vec![false; found.len()];
        for (_, at, find) in close {
            if truth[at].1.is_none() && !is_paired[find] {
                (truth[at].1, is_paired[find]) = (Some(find), true);
            }
        }
        let is_ignored = |area: Area| {
            let mut regions = ignored
                .iter()
                .filter(|region| region.class.is_empty() || region.class == class);
            regions.any(|region| shared(region.area, area) >= IGNORED_MIN * size(area).max(1.0))
        };
        let strangers = (0..found.len()).filter(|find| !is_paired[*find] && !is_ignored(found[*find]));
        Pairs {
            truth,
            strangers: strangers.collect(),
        }
    }
}

/// In square pixels.
pub fn size(area: Area) -> f64 {
    f64::from(area.width().max(0)) * f64::from(area.height().max(0))
}

fn shared(one: Area, other: Area) -> f64 {
    size(Area {
        left: one.left.max(other.left),
        top: one.top.max(other.top),
        right: one.right.min(other.right),
        bottom: one.bottom.min(other.bottom),
    })
}
