//! Turns findings into actions for the rep, the most important first. Start with [`actions`].

use crate::catalogue::Catalogue;
use crate::geometry::Area;
use crate::language::Texts;
use crate::shelf::ItemRef;
use crate::visit::{Answer, Verdict};

use super::rules::Rules;
use super::scene::Scene;
use super::{Action, GapTask, PriceCheck, Region, Task, products};

/// An action without its text and priority.
pub struct Draft {
    pub task: Task,
    pub sku: String,
    /// The photo, and the place on it.
    pub spot: Option<(u32, Area)>,
    /// Where the pack of a move goes.
    pub to: Option<Region>,
}

impl Draft {
    /// An action for a facing.
    pub fn at(place: ItemRef, task: Task, sku: &str, scene: &Scene) -> Draft {
        let area = scene.pack(place).map(|pack| pack.facing.area);
        Draft {
            task,
            sku: sku.to_owned(),
            spot: area.map(|area| (place.photo, area)),
            to: None,
        }
    }

    /// True if it already tells the rep what to put into this gap.
    pub fn fills(&self, gap: &GapTask) -> bool {
        let is_likeliest = gap
            .proposals
            .first()
            .is_some_and(|proposal| proposal.sku == self.sku);
        matches!(self.task, Task::Refill | Task::MoreFacings { .. })
            && (is_likeliest || self.spot == Some((gap.region.photo, gap.region.area)))
    }

    /// The action's id. It depends only on the problem, not on photos, so that answers stay with the action when more
    /// photos arrive. The SKU may contain any character, so it comes last.
    fn id(&self) -> String {
        let sku = &self.sku;
        match &self.task {
            // `Refill` and `ItemRef` share an id. A new photo may show the product's empty place, so that `ItemRef`
            // becomes `Refill`, and the rep's answer must stay with the action.
            Task::Refill | Task::Place => missing_id(sku),
            Task::MoreFacings { .. } => format!("facings:{sku}"),
            Task::Move {
                bay, shelf, position, ..
            } => format!("move:{bay}.{shelf}.{position}:{sku}"),
            Task::CorrectPrice { seen, .. } => format!("price:{seen}:{sku}"),
        }
    }

    /// The rank of the task by lost sales; 0 is the most urgent. A missing product costs more sales than one that is
    /// hard to find.
    fn urgency(&self) -> u32 {
        match self.task {
            Task::Refill => 0,
            Task::Place => 1,
            Task::MoreFacings { .. } => 2,
            Task::Move { .. } => 3,
            Task::CorrectPrice { .. } => 4,
        }
    }
}

/// What the rep has answered to an action or a retake. The latest answer counts.
pub fn answer_to(id: &str, answers: &[Answer]) -> Option<Answer> {
    answers
        .iter()
        .rfind(|answer| answer.action == id)
        .map(Answer::shown)
}

/// The id of the action for a missing product.
pub fn missing_id(sku: &str) -> String {
    format!("missing:{sku}")
}

/// Writes the actions for all drafts, and sorts them by these keys in turn: the rep's answer (open actions first, those
/// called wrong last), the product's must-stock priority, the customer's own products before others, and the task
/// (missing products before wrong places and prices).
pub fn actions(
    drafts: Vec<Draft>,
    catalogue: &Catalogue,
    rules: &Rules,
    answers: &[Answer],
    gaps: &[GapTask],
    texts: &Texts,
) -> Vec<Action> {
    let write = |draft: Draft| {
        let product = catalogue.product(&draft.sku);
        let name = product.map_or(draft.sku.as_str(), products::name);
        let id = draft.id();
        let gap = gaps
            .iter()
            .find(|gap| draft.task == Task::Refill && gap.confirmed() == Some(&draft.sku));
        let answer = answer_to(&id, answers).or_else(|| gap?.answer.clone());
        let verdict = answer_rank(answer.as_ref());
        let is_other = product.is_none_or(|product| !product.own);
        let rank = (
            verdict,
            must_stock_rank(&draft.sku, rules),
            is_other,
            draft.urgency(),
        );
        let action = Action {
            id,
            priority: 0,
            text: (texts.action)(name, &draft.task),
            name: name.to_owned(),
            task: draft.task,
            sku: draft.sku,
            photo: draft.spot.map(|(photo, _)| photo),
            area: draft.spot.map(|(_, area)| area),
            to: draft.to,
            answer,
        };
        (rank, action)
    };
    let mut ranked: Vec<_> = drafts.into_iter().map(write).collect();
    ranked.sort_by(|(rank, one), (other_rank, other)| {
        (rank, &one.name, &one.id).cmp(&(other_rank, &other.name, &other.id))
    });
    // One wrong price on several tags is one action.
    ranked.dedup_by(|(_, action), (_, other)| action.id == other.id);
    let actions = (1..).zip(ranked);
    actions
        .map(|(priority, (_, action))| Action { priority, ..action })
        .collect()
}

/// An action's first sort key: open actions come first, and those that the rep has called wrong last.
pub fn answer_rank(answer: Option<&Answer>) -> u32 {
    match answer.map(|answer| answer.verdict) {
        None => 0,
        Some(Verdict::NotPossible | Verdict::No) => 1,
        Some(Verdict::Done | Verdict::Yes) => 2,
        Some(Verdict::Wrong) => 3,
    }
}

/// A product's sort key: must-stock products by priority, then must-stock products without one, then all others.
pub fn must_stock_rank(sku: &str, rules: &Rules) -> u32 {
    match rules.must_stock.get(sku).map(|rule| rule.priority) {
        Some(0) => u32::MAX - 1,
        Some(priority) => priority,
        None => u32::MAX,
    }
}

/// An action for each wrong price.
pub fn corrections(checks: &[PriceCheck]) -> impl Iterator<Item = Draft> {
    let wrong = checks.iter().filter(|check| check.ok == Some(false));
    wrong.filter_map(|check| {
        Some(Draft {
            task: Task::CorrectPrice {
                seen: check.seen,
                cents_unread: check.cents_unread,
                agreed: check.agreed?,
            },
            sku: check.sku.clone(),
            spot: Some((check.photo, check.area)),
            to: None,
        })
    })
}
