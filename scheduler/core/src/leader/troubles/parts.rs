//! Names the parts that the health model takes for broken, each with its last error and what to do. Start with
//! [`Leader::broken_parts`].

use super::Trouble;
use crate::command::ShortageCause;
use crate::event::Cause;
use crate::leader::{Awaited, Leader, Outlet};
use crate::plan::fleet::MINUTE;
use crate::state::State;
use crate::types::{MILLISECOND, SECOND, SpecId, Time, counted, duration};

/// `check` names a blockage after 15 s. One sick worker among others causes shorter ones. Late photos raise an alarm
/// anyway, so their blockage is named at once: a new leader does not know its age.
const NAMED_AFTER: u64 = 15 * SECOND;
/// A blockage is critical after a minute, unless other jobs of its spec go on.
const CRITICAL_AFTER: u64 = MINUTE;

impl Leader {
    pub(super) fn broken_parts(&self, state: &State, now: Time) -> Vec<Trouble> {
        let mut all = self.broken_outlets();
        all.extend(self.blockages(state, now));
        all.extend(
            self.crawl(state)
                .filter(|_| !self.health.servers.lacks(&Outlet::StoreReads)),
        );
        all.extend(self.old_prices(state, now));
        all
    }

    /// Old spot prices only cost money, unless nothing can be bought on demand either.
    fn old_prices(&self, state: &State, now: Time) -> Option<Trouble> {
        let control = state.control.stored()?;
        let is_old = control.policy.is_stale(self.market.heard, now);
        (is_old && control.policy.spot && control.shortage?.0.why == ShortageCause::AllClosed).then(|| Trouble {
            name: "spot prices are too old",
            detail: "no spot is bought after the policy's `stale_after`; see `rebound market prices` and the leader's log".into(),
            is_critical: false,
        })
    }

    fn broken_outlets(&self) -> Vec<Trouble> {
        let broken = self.health.servers.broken();
        let servers_of = |outlet| broken.get(&outlet).map(|(servers, _)| servers);
        let fails_whole = servers_of(Outlet::StoreReads) == servers_of(Outlet::StoreWrites);
        let named = broken
            .iter()
            .filter(|(outlet, _)| !(fails_whole && ***outlet == Outlet::StoreWrites));
        let troubles = named.map(|(outlet, (servers, error))| {
            let (name, remedy) = match outlet {
                Outlet::StoreReads => (
                    "the file store fails",
                    "stored photos wait for it. Check the store, and the servers' keys and network",
                ),
                Outlet::StoreWrites => (
                    "the file store takes no uploads",
                    "check its room, and the servers' right to write there",
                ),
                Outlet::Disk => (
                    "a disk takes no uploads",
                    "make room on it, or replace the server",
                ),
                Outlet::Cloud(_) => (
                    "EC2 would launch nothing",
                    "check the servers' keys and network, and run `rebound cloud check`",
                ),
                Outlet::Queue(_) => (
                    "a queue cannot be read",
                    "check its URL, and the servers' keys and rights",
                ),
            };
            let place = match outlet {
                Outlet::Cloud(name) | Outlet::Queue(name) => format!("{name}, "),
                _ => String::new(),
            };
            let ids = Vec::from_iter(servers.iter().map(ToString::to_string)).join(", ");
            let noun = if servers.len() == 1 { "server" } else { "servers" };
            Trouble {
                name,
                detail: format!("{place}on {noun} {ids}: {error}; {remedy}"),
                // A cluster that cannot buy is critical once its photos stand still.
                is_critical: self.health.servers.lacks(outlet) && !matches!(outlet, Outlet::Cloud(_)),
            }
        });
        troubles.collect()
    }

    fn blockages(&self, state: &State, now: Time) -> impl Iterator<Item = Trouble> {
        self.health
            .failed
            .blockages
            .iter()
            .filter_map(move |(spec, cause, blockage)| {
                let (age, photos) = (now.0.saturating_sub(blockage.since.0), blockage.photos(state));
                let recogniser = &state
                    .specs
                    .get(spec)
                    .filter(|_| photos > 0 && (age >= NAMED_AFTER || blockage.is_late(state, now)))?
                    .recogniser;
                let (name, remedy) = match cause {
                    Some(Cause::Store) => ("photos wait for the file store", "they go on when it is back"),
                    Some(Cause::Source) => (
                        "photos wait for their source",
                        "check that bucket or server, or cancel the jobs",
                    ),
                    Some(Cause::Denied) => (
                        "S3 refuses photos",
                        "check that they exist and that workers may read the bucket, or cancel the jobs",
                    ),
                    None => ("photos wait through an outage", "the new leader tests it again"),
                    Some(_) => ("workers cannot get ready", "see `rebound worker logs`"),
                };
                let (photos, age_text, words) = (counted(photos, "photo"), duration(age), &blockage.words);
                Some(Trouble {
                    name,
                    detail: format!("{photos} for {recogniser} since {age_text}: {words}; {remedy}"),
                    is_critical: age >= CRITICAL_AFTER && !blockage.others_go_on,
                })
            })
    }

    /// The download that has crawled longest.
    fn crawl(&self, state: &State) -> Option<Trouble> {
        let trouble = |detail| {
            Some(Trouble {
                name: "a download crawls",
                detail,
                is_critical: false,
            })
        };
        let all = self
            .cursors
            .iter()
            .filter_map(|(worker, cursors)| Some((worker, cursors.crawl?)));
        let Some((worker, (spec, photo))) = all.max_by_key(|(_, (_, photo))| photo.fetching_ms()) else {
            // One download has just ended, and the next is still young.
            let crawls = |spec: &SpecId| self.health.readers.worth_buying_for(*spec).is_some();
            let recogniser = &state
                .specs
                .get(state.jobs.unended_specs().find(crawls)?)?
                .recogniser;
            return trouble(format!(
                "those for {recogniser} have done so on every machine so far; check the bucket"
            ));
        };
        let what = match photo.awaited {
            Awaited::Version(percent) => {
                format!("{}, and has {percent} %", state.specs.get(spec)?.recogniser)
            }
            _ => format!("a photo of job {}", photo.job),
        };
        let (name, waited) = (
            &state.workers.get(*worker)?.join.name,
            u64::from(photo.fetching_ms()) * MILLISECOND,
        );
        trouble(format!(
            "{name} has waited {} for {what}; check its network, and the bucket",
            duration(waited)
        ))
    }
}
