//! Adds deliberate problems to a fixture (shelving unit), such as a sold-out product or a wrong price. A correct report
//! tells the sales rep to fix them. Start with [`plant`].

use rebound_shelf::price::Price;
use rebound_shelf::report::Task;

use super::fixture::{Fixture, Stand};
use super::truth::Action;
use crate::rng::Rng;

/// Least and greatest number of problems to add to a fixture (shelving unit). A problem is skipped if no suitable place
/// is found for it.
const PROBLEMS: (u32, u32) = (2, 7);
/// How many times [`plant`] tries to add one deliberate problem, such as a wrong price, each time to a random product.
/// If all tries fail, it skips that problem.
const TRIES: u32 = 20;
/// Two chances in percent: that a competitor's product is sold out, and that a single pack of it is missing. Such gaps
/// cause no action in the customer's reports.
const EMPTY_PERCENT: (u32, u32) = (3, 4);
/// The possible differences between a wrong price and the agreed price, in coins. All exceed the price's tolerance.
const WRONG_BY: [i32; 8] = [-50, -30, -20, -10, 10, 20, 30, 100];

#[derive(Clone, Copy)]
enum Problem {
    /// A product is sold out. Its place is empty, and its price tag is there.
    SoldOut,
    /// A product is sold out, its neighbours stand in its place, and its price tag is gone.
    Delisted,
    /// A product has fewer facings than agreed. Its other places are empty, or its neighbours stand there.
    FewFacings,
    /// Two products on different shelves have swapped places, with or without their price tags.
    Swapped,
    /// A product stands on a wrong shelf, with its price tag.
    WrongShelf,
    WrongPrice,
}

const ALL: [Problem; 6] = [
    Problem::SoldOut,
    Problem::Delisted,
    Problem::FewFacings,
    Problem::Swapped,
    Problem::WrongShelf,
    Problem::WrongPrice,
];

/// The position of a `Stand` (a group of packs of one product): the index of its shelf in [`Fixture::shelves`], and its
/// own index on that shelf.
type Spot = (usize, usize);

/// Adds random problems to a fixture that still matches its planogram. Returns what a correct report tells the rep to
/// do.
pub fn plant(rng: &mut Rng, fixture: &mut Fixture) -> Vec<Action> {
    let mut actions = Vec::new();
    for _ in 0..rng.between(PROBLEMS.0, PROBLEMS.1) {
        let problem = rng.pick(&ALL).copied().unwrap_or(Problem::SoldOut);
        for _ in 0..TRIES {
            // Work on a copy of the fixture: an attempt to add the problem may fail after it has made changes.
            let mut changed = fixture.clone();
            if let Some(planted) = problem.plant(rng, &mut changed) {
                *fixture = changed;
                actions.extend(planted);
                break;
            }
        }
    }
    sell(rng, fixture);
    actions
}

/// Removes random packs of competitors' products, as if shoppers had bought them.
fn sell(rng: &mut Rng, fixture: &mut Fixture) {
    let stands = fixture.shelves.iter_mut().flat_map(|shelf| &mut shelf.stands);
    for stand in stands.filter(|stand| !stand.product.is_own && !stand.is_planted) {
        let is_sold_out = rng.chance(EMPTY_PERCENT.0);
        for place in &mut stand.places {
            *place = !is_sold_out && !rng.chance(EMPTY_PERCENT.1);
        }
    }
}

impl Problem {
    /// Tries to apply this problem to a random product. Returns the actions that the report should contain. Returns
    /// `None` if the product is a competitor's or has a problem already, or if this problem is not possible there.
    fn plant(self, rng: &mut Rng, fixture: &mut Fixture) -> Option<Vec<Action>> {
        let (at, index) = random_spot(rng, fixture)?;
        let (width, coin) = (fixture.bay_width, fixture.chain.coin as i32);
        let is_missing = matches!(self, Problem::SoldOut | Problem::Delisted);
        if is_missing && !fixture.miss(fixture.shelves[at].stands[index].planned.clone()) {
            return None;
        }
        let shelf = &mut fixture.shelves[at];
        let stand = &mut shelf.stands[index];
        if stand.is_planted || !stand.product.is_own {
            return None;
        }
        stand.is_planted = true;
        let product = stand.product;
        let task = match self {
            Problem::Swapped => return swap(rng, fixture, (at, index)),
            Problem::WrongShelf => return misplace(rng, fixture, (at, index)),
            Problem::SoldOut => {
                stand.places.fill(false);
                Task::Refill
            }
            Problem::Delisted => {
                shelf.stands.remove(index);
                Task::Place
            }
            Problem::FewFacings => {
                let want = stand.planned.facings;
                let have = rng.between(1, want - 1);
                if rng.chance(50) {
                    stand.places[have as usize..].fill(false);
                } else {
                    stand.places.truncate(have as usize);
                }
                // A product with a single facing cannot have fewer.
                (have < want).then_some(Task::MoreFacings { have, want })?
            }
            Problem::WrongPrice => {
                let agreed = stand.price;
                let seen = agreed.0.checked_add_signed(rng.pick(&WRONG_BY)? * coin)?;
                stand.price = Price(seen);
                stand.is_too_cheap = seen < agreed.0;
                // A price is above 0.
                (seen > 0).then_some(Task::CorrectPrice {
                    cents_unread: false,
                    seen: stand.price,
                    agreed,
                })?
            }
        };
        shelf
            .settle(width, index)
            .then(|| vec![Action::new(task, product)])
    }
}

fn random_spot(rng: &mut Rng, fixture: &Fixture) -> Option<Spot> {
    let at = rng.below(fixture.shelves.len() as u32) as usize;
    let stands = fixture.shelves.get(at)?.stands.len() as u32;
    (stands > 0).then(|| (at, rng.below(stands) as usize))
}

/// Picks a random spot to which the product at `from` can move. `None` if the picked spot is on the product's own row,
/// or on a row for products of another height.
fn elsewhere(rng: &mut Rng, fixture: &Fixture, from: Spot) -> Option<Spot> {
    let product = fixture.shelves[from.0].stands[from.1].product;
    let to = random_spot(rng, fixture)?;
    let row = fixture.shelves[to.0].row;
    (row != fixture.shelves[from.0].row && fixture.has_room(row, product)).then_some(to)
}

/// Moves a product with its price tag to another shelf.
fn misplace(rng: &mut Rng, fixture: &mut Fixture, from: Spot) -> Option<Vec<Action>> {
    let to = elsewhere(rng, fixture, from)?;
    let mut stand = fixture.shelves[from.0].stands.remove(from.1);
    stand.is_misplaced = true;
    let action = move_back(fixture, &stand);
    fixture.shelves[to.0].stands.insert(to.1, stand);
    settled(fixture, [from, to]).then(|| vec![action])
}

/// Lets two products swap places.
fn swap(rng: &mut Rng, fixture: &mut Fixture, one: Spot) -> Option<Vec<Action>> {
    let other = elsewhere(rng, fixture, one)?;
    let mut stands = [one, other].map(|(at, index)| fixture.shelves[at].stands[index].clone());
    if stands[1].is_planted {
        return None;
    }
    let actions = stands.each_ref().map(|stand| move_back(fixture, stand));
    // In half of the cases the two products swap places without their price tags, so each gets the other's price.
    if rng.chance(50) {
        let [one, other] = &mut stands;
        std::mem::swap(&mut one.price, &mut other.price);
    }
    for ((at, index), mut stand) in [other, one].into_iter().zip(stands) {
        stand.is_misplaced = true;
        stand.is_planted = true;
        fixture.shelves[at].stands[index] = stand;
    }
    settled(fixture, [one, other]).then(|| actions.into())
}

fn settled(fixture: &mut Fixture, changed: [Spot; 2]) -> bool {
    let width = fixture.bay_width;
    changed
        .into_iter()
        .all(|(at, index)| fixture.shelves[at].settle(width, index))
}

/// The action that tells the rep to move a product back to its planned place.
fn move_back(fixture: &Fixture, stand: &Stand) -> Action {
    let task = Task::Move {
        planogram: fixture.planogram.clone(),
        bay: stand.planned.bay,
        shelf: stand.planned.shelf,
        position: stand.planned.position,
    };
    Action::new(task, stand.product)
}
