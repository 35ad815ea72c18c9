//! The key figures of a visit. Start with [`Figures::new`].

use super::scene::Scene;
use super::stock::Stock;
use super::{DisplayCheck, Figures, PlanogramCheck, PriceCheck, Ratio, Report, Share, prices, shares};

impl Ratio {
    pub(super) fn new(count: u32, of: u32) -> Ratio {
        let share = rounded(f64::from(count) / f64::from(of.max(1)));
        Ratio { count, of, share }
    }

    /// `None` if `of` is 0.
    fn some(count: u32, of: u32) -> Option<Ratio> {
        (of > 0).then(|| Ratio::new(count, of))
    }
}

/// Rounds a share to four decimals.
pub fn rounded(share: f64) -> f64 {
    (share * 1e4).round() / 1e4
}

impl Figures {
    pub(super) fn new(
        stock: &Stock,
        prices: &[PriceCheck],
        planograms: &[PlanogramCheck],
        shares: &[Share],
        displays: &[DisplayCheck],
        scene: &Scene,
    ) -> Figures {
        let checked = stock.seen + stock.missing;
        // Nearly all absent products are among the open questions, so a score without them would flatter the store.
        let is_settled = stock.open.is_empty() && stock.unrecognised() <= checked;
        // The few products that could be checked do not stand for a list of which most could not.
        let checked = if stock.unrecognised() <= checked {
            checked
        } else {
            0
        };
        let [right, wrong] =
            [true, false].map(|ok| count(prices.iter().filter(|price| price.ok == Some(ok))));
        let tags = || prices::tags(scene.shelves).filter(|(_, tag)| tag.duplicate_of.is_none());
        let places = planograms.iter().map(|check| check.right_position);
        let (in_place, planned) = places.fold((0u32, 0u32), |(count, of), ratio| {
            (count.saturating_add(ratio.count), of.saturating_add(ratio.of))
        });
        let checked_displays = displays.iter().filter(|check| check.why_not_checked.is_none());
        let (found, agreed) = checked_displays.fold((0u32, 0u32), |(count, of), check| {
            let found = check.found.min(check.agreed);
            (count.saturating_add(found), of.saturating_add(check.agreed))
        });
        let targets = shares::targets_reached(shares, &scene.catalogue.targets);
        let mut figures = Figures {
            availability: Ratio::some(stock.seen, checked),
            out_of_stock: Ratio::some(stock.missing, checked),
            price_compliance: Ratio::some(right, right + wrong),
            prices_read: Ratio::some(
                count(tags().filter(|(_, tag)| tag.price.is_some())),
                count(tags()),
            ),
            planogram_compliance: Ratio::some(in_place, planned),
            share_targets: targets.map(|(reached, _)| reached),
            displays: Ratio::some(found, agreed),
            ..Figures::default()
        };
        let parts = [
            figures.availability,
            figures.price_compliance,
            figures.planogram_compliance,
            figures.displays,
        ];
        let scores = parts.into_iter().flatten().map(|ratio| ratio.share);
        let scores: Vec<f64> = scores.chain(targets.map(|(_, score)| score)).collect();
        if is_settled && scene.recognition.poor.is_empty() && !scores.is_empty() {
            figures.perfect_store = Some(rounded(scores.iter().sum::<f64>() / scores.len() as f64));
        }
        figures
    }
}

impl Report {
    /// How many questions and requests for another photo have no answer.
    pub fn unanswered(&self) -> u32 {
        let questions = self.questions.iter().map(|one| &one.answer);
        count(
            questions
                .chain(self.retakes.iter().map(|one| &one.answer))
                .chain(self.requests.iter().map(|request| &request.answer))
                .filter(|answer| answer.is_none()),
        )
    }
}

fn count(items: impl Iterator) -> u32 {
    u32::try_from(items.count()).unwrap_or(u32::MAX)
}
