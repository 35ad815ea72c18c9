//! Compares shelves with what the customer wants. Start with [`Findings::new`].

use std::collections::BTreeMap;

use crate::catalogue;
use crate::shelf::{Place, Shelf};
use crate::visit::{Photo, Visit};

use super::actions::{actions, corrections};
use super::coverage::Coverage;
use super::layout::Layout;
use super::moves::moves;
use super::planogram::Fit;
use super::rules::Rules;
use super::scene::Scene;
use super::unknown::Unknown;
use super::{
    Action, Basis, DisplayCheck, Figures, NotChecked, Overlap, PlanogramCheck, PriceCheck, Retake, Share,
    Store, displays, prices, shares, stock,
};

/// The parts of a report that follow from what is on the shelves.
pub struct Findings {
    pub store: Store,
    pub actions: Vec<Action>,
    pub figures: Figures,
    pub shares: Vec<Share>,
    pub prices: Vec<PriceCheck>,
    pub planograms: Vec<PlanogramCheck>,
    pub displays: Vec<DisplayCheck>,
    pub not_checked: Vec<NotChecked>,
}

impl Findings {
    /// Compares a visit's shelves with the catalogue. `shelves` holds what was recognised on `photos`. `complete` is
    /// false while some photos are not processed yet, or more photos may arrive.
    pub fn new(
        visit: &Visit,
        photos: &[&Photo],
        basis: Basis<'_>,
        shelves: &[Option<Shelf>],
        overlaps: &[Overlap],
        retakes: &[Retake],
        complete: bool,
    ) -> Findings {
        let catalogue = basis.index.catalogue();
        let unlisted = catalogue::Store {
            store: visit.store.clone(),
            ..catalogue::Store::default()
        };
        let store = catalogue.store(&visit.store).unwrap_or(&unlisted);

        let layout = Layout::new(shelves);
        let planograms = store
            .planograms
            .iter()
            .filter_map(|name| catalogue.planogram(name));
        let fits: Vec<Fit> = planograms
            .filter_map(|plan| Fit::new(plan, &layout, catalogue))
            .collect();
        let in_place: BTreeMap<Place, &str> = fits.iter().flat_map(|fit| fit.in_place(&layout)).collect();
        let scene = Scene::new(shelves, catalogue, &in_place, layout);
        let rules = Rules::new(catalogue, store, visit.day, scene.by_sku.keys().copied());

        let unknown = Unknown::all(&scene);
        let coverage = Coverage::new(&scene, &rules, &fits, complete, retakes);
        let stock = stock::check(&scene, &rules, &fits, &coverage, &unknown);
        let moves = moves(&fits, &in_place, &scene, &unknown);
        let prices = prices::checks(&scene, &rules, &moves);
        let planograms: Vec<_> = fits.iter().map(|fit| fit.check(&scene)).collect();
        let shares = shares::shares(&scene, &catalogue.targets, overlaps);
        let displays = displays::checks(photos, shelves, &rules, retakes, complete);
        let figures = Figures::new(&stock, &prices, &planograms, &shares, &displays, &scene);

        let mut drafts = stock.drafts;
        drafts.extend(corrections(&prices));
        if complete {
            drafts.extend(moves);
        }
        Findings {
            store: Store {
                store: store.store.clone(),
                name: store.name.clone(),
                chain: store.chain.clone(),
                channel: store.channel.clone(),
            },
            actions: actions(drafts, catalogue, &rules, &visit.answers, basis.language.texts()),
            figures,
            shares,
            prices,
            planograms,
            displays,
            not_checked: stock.not_checked,
        }
    }
}
