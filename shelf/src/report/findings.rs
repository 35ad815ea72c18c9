//! Compares shelves with what the customer wants. Start with [`Report::compare`].

use std::collections::BTreeMap;

use crate::catalogue::{self, Catalogue};
use crate::shelf::{ItemRef, Shelf};
use crate::visit::{Outcome, Photo, Visit};

use super::actions::{actions, corrections};
use super::corrections::{apply, recall};
use super::coverage::Coverage;
use super::layout::Layout;
use super::likeness::Likeness;
use super::moves::moves;
use super::packs::{self, ListedPack};
use super::panorama::Panoramas;
use super::planogram::{Fit, is_upside_down};
use super::proposals::Proposer;
use super::recognition::Recognition;
use super::rules::Rules;
use super::scene::Scene;
use super::stock::Check;
use super::unknown::Unknown;
use super::{
    Basis, FORMAT, Figures, Overlap, PhotoShelf, Photos, Problem, Report, Sections, Store, Warning,
    calibration, close_ups, displays, gaps, prices, products, questions, retakes, shares, stands, warnings,
};

impl Report {
    /// Builds the report by comparing the shelves on the visit's distinct photos with the customer's catalogue. Fills `list`
    /// with its packs.
    pub(super) fn compare(
        visit: &Visit,
        photos: &[&Photo],
        mut shelves: Vec<Option<Shelf>>,
        overlaps: Vec<Overlap>,
        basis: Basis<'_>,
        list: Option<&mut Vec<ListedPack>>,
    ) -> Report {
        let (catalogue, texts) = (basis.index.catalogue(), basis.language.texts());
        let counts = Photos::new(photos, visit.photos.len());
        let is_unusable = |(_, photo): &(u32, &&Photo)| matches!(photo.outcome, Outcome::Unusable(_));
        let unusable = Vec::from_iter((0..).zip(photos).filter(is_unusable).map(|(at, _)| at));
        let complete = visit.closed && !visit.partial && counts.waiting == 0;
        // What a photo without a usable result shows is not known, so nothing may be called missing.
        let is_all_read = complete && unusable.is_empty();
        let store = store(&visit.store, catalogue);

        let listed = Rules::new(catalogue, &store, visit.day, std::iter::empty());
        Likeness::weigh(photos, &mut shelves, basis.index, &listed, &visit.last);
        calibration::allow_for_lookalikes(photos, &mut shelves, basis.index, visit);
        close_ups::trim(photos, &mut shelves, visit);
        let recognition = Recognition::new(photos, &shelves, visit);
        recognition.withhold(&mut shelves);
        let mut warnings = warnings::warnings(&shelves, &recognition, catalogue, &store, &listed, texts);
        if !unusable.is_empty() {
            warnings.insert(
                0,
                Warning::new(Problem::UnusableResults { photos: unusable }, texts),
            );
        }
        if visit.partial {
            warnings.insert(0, Warning::new(Problem::Partial, texts));
        }
        let list = list.map(|list| (list, shelves.clone()));
        calibration::follow_review(&mut shelves, &visit.reviewed);
        recall(&visit.lessons, photos, &mut shelves, basis.index);
        // An answer names a place by its number, so corrections must not change the places of a revision.
        let uncorrected = (!visit.corrections.is_empty()).then(|| Likeness::new(&shelves, basis.index));
        apply(&visit.corrections, photos, &mut shelves, basis.index);
        let likeness = Likeness::new(&shelves, basis.index);
        questions::apply(visit, photos, &mut shelves, basis.index);
        let retakes = retakes::retakes(photos, &shelves, &overlaps, visit, texts);

        let panoramas = Panoramas::new(photos, &shelves, visit);
        stands::add(&mut shelves, &panoramas);
        let layout = Layout::new(&shelves);
        let planograms = store
            .planograms
            .iter()
            .filter_map(|name| catalogue.planogram(name));
        let (upside_down, planograms): (Vec<_>, Vec<_>) =
            planograms.partition(|plan| is_upside_down(plan, &layout, catalogue));
        for planogram in upside_down.iter().map(|plan| plan.name.clone()) {
            warnings.push(Warning::new(Problem::UpsideDown { planogram }, texts));
        }
        let fits = planograms
            .into_iter()
            .filter_map(|plan| Fit::new(plan, &layout, catalogue));
        let fits: Vec<Fit> = fits.collect();
        let in_place: BTreeMap<ItemRef, &str> = fits.iter().flat_map(|fit| fit.in_place(&layout)).collect();
        let scene = Scene::new(&shelves, &recognition, catalogue, &in_place, layout, &panoramas);
        let rules = Rules::new(catalogue, &store, visit.day, scene.by_sku.keys().copied());

        let (sections, mut requests) = Sections::new(&scene, photos, &overlaps, visit, texts);
        let unknown = Unknown::all(&scene, &rules);
        let mut gaps = gaps::tasks(
            &scene,
            &Proposer::new(&scene, &rules, &store, visit),
            photos,
            visit,
        );
        let check = Check {
            gaps: &gaps,
            scene: &scene,
            rules: &rules,
            fits: &fits,
            coverage: &Coverage::new(&scene, &rules, &fits, is_all_read, &retakes, &sections),
            unknown: &unknown,
            likeness: &likeness,
            photos,
            visit,
        };
        let stock = check.stock();
        let mut moves = moves(&fits, &in_place, &scene, &unknown);
        moves.retain(|one| {
            one.spot
                .is_none_or(|(at, _)| visit.scene_of(photos[at as usize]).is_shelf())
        });
        let (prices, prices_not_checked) = prices::checks(&scene, photos, &rules, &moves);
        let planograms: Vec<_> = fits.iter().map(|fit| fit.check(&scene)).collect();
        let is_compared = |name: &&String| planograms.iter().any(|check| check.planogram == **name);
        let on_shelves = scene
            .counted()
            .filter(|pack| visit.scene_of(photos[pack.at.photo as usize]).is_shelf());
        let mut shares = shares::shares(&scene, on_shelves, &overlaps);
        // A part of a shelf neither reaches nor misses a target.
        shares
            .iter_mut()
            .filter(|share| sections.is_part(&share.category))
            .for_each(|share| share.target = None);
        if let Some((list, recognised)) = list {
            *list = packs::list(&scene, &recognised, photos, visit, &sections, &shares);
        }
        let search = displays::Search::new(photos, &shelves, &retakes, complete);
        let (displays, promotions) = search.check(&rules, catalogue, (&visit.answers, texts), &mut requests);
        let all_displays = [&displays[..], &promotions].concat();
        let mut figures = Figures::new(&stock, &prices, &planograms, &shares, &all_displays, &scene);
        let is_unknown = |one: &Warning| matches!(one.problem, Problem::UnknownStore { .. });
        let is_whole = complete && !sections.has_part() && !warnings.iter().any(is_unknown);
        if !is_whole {
            figures.perfect_store = None;
        }

        let must_stock = Some(stock.counts(rules.must_stock.len()));
        let mut drafts = stock.drafts;
        drafts.extend(corrections(&prices));
        if complete {
            drafts.extend(moves);
        }
        drafts.retain(|draft| !stock.open.contains(draft.sku.as_str()));
        gaps.retain(|gap| gap.answer.is_some() || !drafts.iter().any(|draft| draft.fills(gap)));
        let mut report = Report {
            format: FORMAT,
            language: basis.language,
            warnings,
            visit: visit.id.clone(),
            name: visit.name.clone(),
            rep: visit.rep.clone(),
            store: Store::new(&store),
            day: visit.day,
            revision: basis.revision,
            newer_answers: false,
            catalogue: basis.version,
            recognisers: visit.recognisers.clone(),
            complete,
            all_checked: false,
            photos: counts,
            actions: actions(drafts, catalogue, &rules, &visit.answers, &gaps, texts),
            gaps,
            questions: questions::questions(
                &stock.asked,
                uncorrected.as_ref().unwrap_or(&likeness),
                basis.index,
                &rules,
                &visit.answers,
                texts,
            ),
            retakes,
            requests,
            earlier_answers: Vec::new(),
            promotions,
            panoramas: Vec::new(),
            figures,
            shares,
            prices,
            planograms_not_checked: store
                .planograms
                .iter()
                .filter(|name| !is_compared(name))
                .cloned()
                .collect(),
            planograms,
            displays,
            must_stock,
            not_checked: stock.not_checked,
            prices_not_checked,
            overlaps,
            products: Vec::new(),
            assortment: Vec::new(),
            sales_region: String::new(),
            checked_as: None,
            sections,
            shelves: photos
                .iter()
                .zip(shelves)
                .map(|(photo, shelf)| PhotoShelf::new(photo, visit, shelf))
                .collect(),
        };
        report.panoramas = panoramas.all;
        report.keep_earlier(&visit.answers);
        report.products = products::mentioned(&report, catalogue);
        report.word_gaps();
        report.add_assortment(basis.index, true);
        report.must_stock = Some(report.stock());
        report.add_bounds(catalogue, &store, is_whole && recognition.poor.is_empty());
        report.all_checked = report.has_checked_all();
        report
    }
}

/// The visit's store. One that the catalogue lacks has only its number.
pub fn store(number: &str, catalogue: &Catalogue) -> catalogue::Store {
    let listed = catalogue.store(number).cloned();
    listed.unwrap_or_else(|| catalogue::Store {
        store: number.to_owned(),
        ..catalogue::Store::default()
    })
}

impl Store {
    pub(super) fn new(store: &catalogue::Store) -> Store {
        Store {
            store: store.store.clone(),
            name: store.name.clone(),
            chain: store.chain.clone(),
            channel: store.channel.clone(),
        }
    }
}
