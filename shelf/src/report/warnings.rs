//! What a reader must know before she trusts the rest of a report. Start with [`warnings`].

use serde::{Deserialize, Serialize};

use crate::catalogue::{Catalogue, Scope, Store};
use crate::language::Texts;
use crate::shelf::Shelf;

use super::recognition::{Recognition, is_named};
use super::rules::Rules;

/// A reason why a report says less than it should.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Warning {
    #[serde(flatten)]
    pub problem: Problem,
    /// The whole warning, in the report's language.
    pub text: String,
}

/// What a warning is about.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "problem", rename_all = "kebab-case")]
pub enum Problem {
    /// Too few packs were recognised on these photos, which are indexes into
    /// [`Report::shelves`](super::Report::shelves). They give no shares or score. `named` of the `found` facings
    /// on them have a product or a brand.
    TooFewRecognised {
        photos: Vec<u32>,
        named: u32,
        found: u32,
    },
    /// The catalogue has no products.
    NoProducts,
    /// The catalogue tells stores apart, but does not have this one. Empty: the visit names no store.
    UnknownStore { store: String },
    /// No must-stock list, planogram, price or display is agreed for this store and day.
    NoRules,
    /// This planogram fits the photos only if its shelves count from the bottom. It was not used.
    UpsideDown { planogram: String },
    /// The visit has ended although photos may be lacking.
    Partial,
    /// Photos came when the results of the earlier ones were deleted. They are not in the report.
    LatePhotos,
    /// The recogniser's results for these photos have a wrong shape. The report calls nothing missing.
    UnusableResults { photos: Vec<u32> },
}

impl Warning {
    pub(super) fn new(problem: Problem, texts: &Texts) -> Warning {
        let text = (texts.warning)(&problem);
        Warning { problem, text }
    }
}

/// The warnings of a visit, the most important first.
pub fn warnings(
    shelves: &[Option<Shelf>],
    recognition: &Recognition,
    catalogue: &Catalogue,
    store: &Store,
    rules: &Rules,
    texts: &Texts,
) -> Vec<Warning> {
    let mut problems = Vec::new();
    if !recognition.poor.is_empty() {
        let poor = recognition
            .poor
            .iter()
            .flat_map(|photo| &shelves[*photo as usize]);
        let facings = poor.flat_map(|shelf| &shelf.facings);
        problems.push(Problem::TooFewRecognised {
            photos: recognition.poor.clone(),
            named: facings.clone().filter(|facing| is_named(facing)).count() as u32,
            found: facings.count() as u32,
        });
    }
    if catalogue.products.is_empty() {
        problems.push(Problem::NoProducts);
    } else if is_unknown_store(&store.store, catalogue) {
        let store = store.store.clone();
        problems.push(Problem::UnknownStore { store });
    } else if rules.are_none() && store.planograms.is_empty() {
        problems.push(Problem::NoRules);
    }
    problems
        .into_iter()
        .map(|problem| Warning::new(problem, texts))
        .collect()
}

/// True if the catalogue names stores, in its list of stores or in rules, and this one is not among them. A visit needs
/// no store if all rules are for all stores.
pub fn is_unknown_store(store: &str, catalogue: &Catalogue) -> bool {
    if catalogue.store(store).is_some() {
        return false;
    }
    let must_stock = catalogue.must_stock.iter().map(|rule| &rule.scope);
    let prices = catalogue.prices.iter().map(|rule| &rule.scope);
    let displays = catalogue.displays.iter().map(|rule| &rule.scope);
    let mut scopes = must_stock.chain(prices).chain(displays);
    let tells_apart = scopes.clone().any(|scope| *scope != Scope::AllStores)
        || catalogue
            .stores
            .iter()
            .any(|one| !store.is_empty() || !one.planograms.is_empty());
    tells_apart && !scopes.any(|scope| matches!(scope, Scope::Store(named) if named == store))
}
