//! If the caps allow only a few machines, buys large ones: small machines would reach the cap and do less work.

use std::cmp::Reverse;

use super::NotChosen;
use super::offers::{Other, Row};
use super::pick::{Room, alone};
use super::spread::{Near, Want};
use crate::limits::MACHINES_MAX;
use crate::types::{EnvId, MicroUsd};

/// Removes from `rows` the pools whose machines are too small. A size is too small if the caps allow too few such
/// machines for the work, while larger machines would do all of the work, or more of it at about the same cost. Returns
/// the best pool that was removed, so that the explanation of the purchase can name it.
pub(super) fn leave_small(rows: &mut Vec<Row>, want: Want, env: EnvId, room: &Room) -> Option<Other> {
    let whole = want.whole();
    let done = |row: &Row| {
        let does = want.done_by(row);
        let machines = whole
            .checked_div(does)?
            .saturating_add(1)
            .min(MACHINES_MAX as u128) as u32;
        let (fits, _) = room.fit(env, alone(row, machines));
        Some((u128::from(fits.count) * does).min(whole))
    };
    let plenty = |row: &&Row| !row.committed && !row.is_limited();
    let first = rows.iter().filter(plenty).find(|row| want.done_by(row) > 0)?;
    let by_first = done(first)?;
    // Until a machine with a new image version has joined, only a few machines may be bought. That limit ends soon, so
    // keep the small sizes.
    if by_first >= whole || room.is_trial() {
        return None;
    }
    let larger = rows
        .iter()
        .filter(plenty)
        .filter(|row| row.quote.vcpus > first.quote.vcpus);
    let better = larger.filter_map(|row| Some((done(row)?, Reverse(row.quote.vcpus), row)));
    let better =
        better.filter(|(done, _, row)| *done >= whole || (*done > by_first && Near::ANY.allows(first, row)));
    let (_, Reverse(least), _) = better.max_by_key(|(done, vcpus, _)| (*done, *vcpus))?;
    let small = (first.pool.clone(), MicroUsd(first.total), NotChosen::TooSmall);
    rows.retain(|row| row.committed || row.quote.vcpus >= least);
    Some(small)
}
