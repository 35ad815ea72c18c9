//! Makes a task of each gap. Start with [`tasks`].

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::proposals::{Proposer, Reason};
use super::scene::Scene;
use super::{Region, Report};
use crate::shelf::{Gap, ItemRef, Tag};
use crate::visit::{Answer, Photo, Verdict, Visit};

/// Maximum number of such tasks in a report.
const GAPS_MAX: usize = 200;
const ID_START: &str = "gap:";

/// An empty place. The rep answers [`Verdict::Done`] if she has refilled it, [`Verdict::NotPossible`] if its product is
/// out of stock, and [`Verdict::Wrong`] if it is no gap. She may name any product: see [`Proposal::id`].
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct GapTask {
    /// Takes an answer that names no product.
    pub id: String,
    #[serde(flatten)]
    pub region: Region,
    /// Its price tag, on the same photo.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub tag: Option<Tag>,
    /// What may belong there, the likeliest first.
    pub proposals: Vec<Proposal>,
    /// True if it is probably a competitor's place. It is then a chance to win space, and [`Verdict::Done`] says that she
    /// has won it.
    #[serde(default)]
    pub competitor: bool,
    /// The task in the report's language.
    pub text: String,
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub answer: Option<Answer>,
}

/// A product that may belong into a gap.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Proposal {
    /// Takes an answer about this product. It is the gap's id, a colon and the SKU.
    pub id: String,
    pub sku: String,
    /// The strongest first.
    pub reasons: Vec<Reason>,
}

/// True if `id` is that of this gap, or of a product in it.
fn is_about(id: &str, gap: &str) -> bool {
    id.strip_prefix(gap)
        .is_some_and(|rest| rest.is_empty() || rest.starts_with(':'))
}

/// Splits the id of an answer to a gap into the gap's own id, and the SKU that it names.
pub(super) fn split_id(id: &str) -> Option<(&str, Option<&str>)> {
    let (place, sku) = id.strip_prefix(ID_START)?.split_once(':').unzip();
    Some((place.map_or(id, |place| &id[..ID_START.len() + place.len()]), sku))
}

impl GapTask {
    /// The SKU that the id of an answer to a gap names.
    pub fn sku_in(id: &str) -> Option<&str> {
        split_id(id)?.1
    }

    /// True if the rep still has to see to it. A chance to win space is no duty.
    pub fn is_undone(&self) -> bool {
        self.answer.is_none() && !self.competitor
    }

    /// The product of which the rep has said that it belongs here.
    pub fn confirmed(&self) -> Option<&str> {
        let answer = self
            .answer
            .as_ref()
            .filter(|answer| answer.verdict != Verdict::Wrong)?;
        GapTask::sku_in(&answer.action)
    }

    pub(super) fn asks(&self, id: &str) -> bool {
        is_about(id, &self.id)
    }

    pub(super) fn note(&mut self, answers: &[Answer]) {
        let latest = answers.iter().rfind(|answer| is_about(&answer.action, &self.id));
        self.answer = latest.map(Answer::shown).or(self.answer.take());
    }
}

impl Report {
    /// True if a gap that may be the customer's own has no answer yet.
    pub fn has_open_gaps(&self) -> bool {
        self.gaps.iter().any(GapTask::is_undone)
    }

    /// Writes each gap's sentence in the report's language.
    pub(super) fn word_gaps(&mut self) {
        let texts = self.language.texts();
        for at in 0..self.gaps.len() {
            let gap = &self.gaps[at];
            // A brand beside the gap says too little about which of its products belongs there.
            let likeliest = gap
                .proposals
                .first()
                .filter(|proposal| proposal.reasons != [Reason::Brand])
                .and_then(|proposal| self.product(&proposal.sku));
            self.gaps[at].text = (texts.gap)(likeliest.map(|product| &*product.name), gap.competitor);
        }
    }
}

/// One task for each gap, however many photos show it. Those that may be the customer's own come first.
pub fn tasks(scene: &Scene, proposer: &Proposer, photos: &[&Photo], visit: &Visit) -> Vec<GapTask> {
    let mut gaps: BTreeMap<ItemRef, Vec<(u32, &Gap)>> = BTreeMap::new();
    for (photo, shelf) in (0..)
        .zip(scene.shelves)
        .filter(|(photo, _)| visit.scene_of(photos[*photo as usize]).is_shelf())
    {
        for (index, gap) in (0..).zip(shelf.iter().flat_map(|shelf| &shelf.gaps)) {
            gaps.entry(gap.duplicate_of.unwrap_or(ItemRef { photo, index }))
                .or_default()
                .push((photo, gap));
        }
    }
    let task = |views: &Vec<(u32, &Gap)>| {
        // The first photo gives the id, so that an answer stays when more photos come.
        let keys = views.iter().map(|(photo, gap)| {
            (
                photos[*photo as usize].job,
                photos[*photo as usize].task,
                gap.area,
            )
        });
        let (job, task, area) = keys.min()?;
        let id = format!("{ID_START}{job}.{task}.{}.{}", area.left, area.top);
        let &(photo, gap) = views
            .iter()
            .max_by_key(|(_, gap)| (gap.tag.is_some(), gap.duplicate_of.is_none()))?;
        let tag = gap
            .tag
            .and_then(|tag| scene.shelves[photo as usize].as_ref()?.tags.get(tag as usize));
        let proposals = proposer
            .propose(views, tag)
            .into_iter()
            .map(|(sku, reasons)| Proposal {
                id: format!("{id}:{sku}"),
                sku: sku.to_owned(),
                reasons,
            });
        let proposals = Vec::from_iter(proposals);
        let mut task = GapTask {
            competitor: proposer.is_competitors(views, proposals.first().map(|likeliest| &*likeliest.sku)),
            proposals,
            id,
            region: Region {
                photo,
                area: gap.area,
            },
            tag: tag.map(|tag| Tag {
                sku: None,
                ..tag.clone()
            }),
            text: String::new(),
            answer: None,
        };
        task.note(&visit.answers);
        Some(task)
    };
    gaps.retain(|_, views| {
        !views
            .iter()
            .all(|(photo, gap)| is_above_packs(scene, *photo, gap))
    });
    let mut tasks = Vec::from_iter(gaps.values().take(GAPS_MAX).filter_map(task));
    tasks.sort_by_key(|task| {
        let product = task
            .proposals
            .first()
            .and_then(|proposal| scene.catalogue.product(&proposal.sku));
        (
            task.answer.is_some(),
            task.competitor,
            product.is_none_or(|product| !product.own),
            task.tag.is_none(),
        )
    });
    tasks
}

/// True if a third of a gap's floor runs through packs. It is then only the air above low goods.
fn is_above_packs(scene: &Scene, photo: u32, gap: &Gap) -> bool {
    let packs = scene.shelves[photo as usize]
        .iter()
        .flat_map(|shelf| &shelf.facings)
        .map(|facing| facing.area);
    let below =
        packs.filter(|pack| pack.top < gap.area.bottom && gap.area.bottom < pack.bottom - pack.height() / 4);
    3.0 * below.map(|pack| pack.shared(gap.area)[0].max(0.0)).sum::<f64>() > f64::from(gap.area.width())
}
