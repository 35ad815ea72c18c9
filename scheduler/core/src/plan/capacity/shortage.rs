//! Reports photos that will be late because nothing can be bought for them. The first report names the obstacle and the
//! earliest time at which another machine could be ready. Another report follows when the obstacle changes, or when
//! that time has passed and a later one is known. The last report says that the shortage is over.

use super::headroom::Headroom;
use super::launches::alone;
use super::offers::{offers_for, ready_in};
use super::{Capped, NotChosen, Shortage, ShortageCause, Shortfall, shortfall};
use crate::plan::fleet::{Fleet, Unit};
use crate::types::Time;

/// The next report about a shortage of machines: `None` if there is nothing new to say, `Some(None)` if the shortage is
/// over. `nothing` is true if the current plan neither buys nor starts a machine.
pub fn change(now: Time, fleet: &Fleet, shortfalls: &[Shortfall], nothing: bool) -> Option<Option<Shortage>> {
    let said = fleet.control.shortage.map(|(short, _)| short);
    let photos: Vec<&Shortfall> = shortfalls
        .iter()
        .filter(|shortfall| shortfall.count() > 0)
        .collect();
    if photos.is_empty() {
        // A machine that is only requested does not end the shortage if earlier requests in its pool failed: this one
        // may fail too.
        let asked = |unit: &&Unit| {
            let record = fleet.pools.get(&unit.pool);
            unit.machine.is_none() && unit.worker.is_none() && record.is_some_and(|one| one.refusals > 0)
        };
        return said
            .filter(|_| !fleet.units.iter().any(|unit| asked(&unit)))
            .map(|_| None);
    }
    let waits = fleet.control.frozen.is_none()
        && fleet.control.brake.is_none()
        && !shortfall::is_time(now, fleet, shortfalls);
    if !nothing || waits {
        return None;
    }
    let (why, not_before) = cause(now, fleet, &photos)?;
    // Each report may say when the next machine could be ready. Report the same obstacle again only if that time has
    // passed and a new one is known.
    let again = |said: Shortage| said.not_before.is_some_and(|before| before <= now) && not_before.is_some();
    if said.is_some_and(|said| said.why == why && !again(said)) {
        return None;
    }
    let due = photos
        .iter()
        .filter_map(|shortfall| shortfall.missing.first())
        .map(|(due, _)| *due);
    Some(Some(Shortage {
        why,
        missing: photos.iter().map(|shortfall| shortfall.count()).sum(),
        due: due.min().unwrap_or(now),
        not_before,
    }))
}

/// What prevents buying machines for photos that would be late (`shortfalls`), and the earliest time at which another
/// one could be ready.
fn cause(now: Time, fleet: &Fleet, shortfalls: &[&Shortfall]) -> Option<(ShortageCause, Option<Time>)> {
    if fleet.control.frozen.is_some() {
        return Some((ShortageCause::Frozen, None));
    }
    if fleet.control.brake.is_some() {
        return Some((ShortageCause::Braked, None));
    }
    let mut closed = None;
    for shortfall in shortfalls {
        match obstacle(now, fleet, shortfall)? {
            // The first machines of a new image are on their way, so machines are not lacking.
            (ShortageCause::Capped(Capped::Canary), _) => return None,
            capped @ (ShortageCause::Capped(_), _) => return Some(capped),
            all @ (ShortageCause::AllClosed, _) => closed = Some(all),
            other => closed = closed.or(Some(other)),
        }
    }
    closed
}

/// Like [`cause`], for the photos of one spec. `None` if a machine may be bought for them.
pub fn obstacle(now: Time, fleet: &Fleet, shortfall: &Shortfall) -> Option<(ShortageCause, Option<Time>)> {
    let need = fleet.needs.iter().find(|need| need.spec == shortfall.spec)?;
    // At a recogniser's first photos, the market does not yet say which pools can run it.
    fleet.market.speeds.get(need.market_name())?;
    let room = Headroom::new(now, fleet);
    let (offers, others) = offers_for(now, fleet, need.spec, &room.free);
    let any = |wanted: NotChosen| others.iter().any(|(.., why)| *why == wanted);
    let cause = match offers.first() {
        Some(offer) => ShortageCause::Capped(room.exceeded_cap(need.env, &alone(offer, 1))?),
        None if others.is_empty() => ShortageCause::NoPool,
        None if any(NotChosen::Closed) => ShortageCause::AllClosed,
        None if any(NotChosen::Quota) && !fleet.is_before_11 => ShortageCause::Capped(Capped::Quota),
        None if any(NotChosen::Schedule) => ShortageCause::Schedule,
        None => ShortageCause::AllClosed,
    };
    let closed = others
        .iter()
        .filter(|(.., why)| offers.is_empty() && *why == NotChosen::Closed);
    let ready = closed.filter_map(|(pool, ..)| {
        let opens = fleet.pools.get(pool)?.closed_until?.max(now);
        Some(Time(opens.0.saturating_add(ready_in(fleet, pool))))
    });
    Some((cause, ready.min()))
}
