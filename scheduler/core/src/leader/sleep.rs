//! Compares the hours with the state, and finds who must go to sleep or wake. Start with [`change`].

use std::collections::BTreeSet;

use crate::limits::{CLOSE_AHEAD, DRAIN_AHEAD, END_AHEAD, IN_USE_FOR, WAKE_AHEAD, WAKE_WITHIN};
use crate::plan::fleet::MINUTE;
use crate::policy::{BuyingPolicy, EnvRule, Foresight, Hours, Schedule};
use crate::state::{Closing, ClusterSleep, Sleep, SleepChange, State};
use crate::types::{MicroUsd, Time};

/// What must change at `now`; `None` if nothing. `cluster` are the hours of the servers. `spares` says what the spares
/// cost an hour, and is asked only when the last environment goes to sleep.
pub fn change(
    state: &State,
    cluster: Option<&Hours>,
    now: Time,
    spares: impl FnOnce() -> MicroUsd,
) -> Option<SleepChange> {
    let policy = state.control.stored().map(|control| &control.policy);
    let closing = cluster.and_then(|hours| closing(hours, now));
    let rules = policy.iter().flat_map(|policy| &policy.environments);
    let with_hours = rules
        .filter(|rule| rule.hours.is_some())
        .map(|rule| rule.name.as_str());
    let existing = state.environments.iter().map(|(_, one)| one.name.as_str());
    // Names that begin with `_` are the cluster's own.
    let names: BTreeSet<&str> = with_hours
        .chain(existing)
        .filter(|name| !name.starts_with('_'))
        .collect();

    let (mut environments, mut some_sleep, mut some_work) = (Vec::new(), closing.is_some(), false);
    for name in names {
        let rule = policy.and_then(|policy| policy.rule(name));
        let own = rule.and_then(|rule| sleep_by(rule, cluster, now));
        let sleep = match closing {
            None => own,
            Some((_, wakes)) => Some(Sleep {
                until: own
                    .filter(|own| own.holds)
                    .map_or(wakes, |own| own.until.max(wakes)),
                holds: true,
            }),
        };
        let record = state
            .environments
            .find(name)
            .and_then(|env| state.environments.get(env));
        let last_photo = record.and_then(|one| one.last_submit);
        let is_in_use = rule.is_some_and(|rule| rule.hours.is_some())
            || last_photo.is_some_and(|at| now.0.saturating_sub(at.0) < IN_USE_FOR);
        some_sleep |= sleep.is_some();
        some_work |= sleep.is_none() && is_in_use;
        if record.and_then(|one| one.sleep.now) != sleep {
            environments.push((name.to_owned(), sleep));
        }
    }

    let (before, closing) = (&state.meta().sleep, closing.map(|(stage, _)| stage));
    let all_asleep = (some_sleep && !some_work).then(|| before.all_asleep.unwrap_or_else(spares));
    // A launch that was under way may have brought another machine.
    let must_end = closing == Some(Closing::Ending) && !state.machines_to_end().is_empty();
    let is_same = environments.is_empty() && (all_asleep, closing) == (before.all_asleep, before.closing);
    (must_end || !is_same).then_some(SleepChange {
        environments,
        all_asleep,
        closing,
    })
}

/// An environment's sleep by its own hours. It lasts until the servers work too, so that their closing does not change
/// the time that waiting photos were promised. Such a change would let them through.
fn sleep_by(rule: &EnvRule, cluster: Option<&Hours>, now: Time) -> Option<Sleep> {
    let (_, wakes) = rule.hours.as_ref()?.sleep_at(now)?;
    (now.0.saturating_add(WAKE_AHEAD) < wakes.0).then(|| Sleep {
        until: cluster.map_or(wakes, |hours| first_work(hours, wakes)),
        holds: rule.waits,
    })
}

/// The first time from `at` on at which servers with these hours have booted.
fn first_work(hours: &Hours, at: Time) -> Time {
    let before = Time(at.0.saturating_sub(WAKE_WITHIN));
    let sleep = hours.sleep_at(at).or_else(|| hours.sleep_at(before));
    sleep.map_or(at, |(_, wakes)| Time(wakes.0.saturating_add(WAKE_WITHIN)))
}

/// How near the servers are to their end, and when the cluster works again; `None` if they are not near it.
fn closing(hours: &Hours, now: Time) -> Option<(Closing, Time)> {
    let soon = Time(now.0.saturating_add(CLOSE_AHEAD));
    let (ends, wakes) = hours
        .sleep_at(now)
        .filter(|(ends, _)| now.0 < ends.0 + CLOSE_AHEAD)
        .or_else(|| hours.sleep_at(soon).filter(|(ends, _)| now < *ends))?;
    let stage = match ends.0.saturating_sub(now.0) {
        left if left <= END_AHEAD => Closing::Ending,
        left if left <= DRAIN_AHEAD => Closing::Draining,
        _ => Closing::Holding,
    };
    Some((stage, Time(wakes.0.saturating_add(WAKE_WITHIN))))
}

/// Turns a policy into the one that holds at this stage of sleep, so that the planner need know nothing of sleep.
pub(super) fn apply_to(policy: &mut BuyingPolicy, sleep: &ClusterSleep) {
    for rule in &mut policy.environments {
        (rule.hours, rule.waits) = (None, false);
    }
    if sleep.all_asleep.is_some() {
        policy.spares = None;
        policy.schedules.iter_mut().for_each(|one| one.at_least = 0);
        if policy.foresight == Foresight::Act {
            policy.foresight = Foresight::Watch;
        }
    }
    if sleep.closing >= Some(Closing::Draining) {
        policy.schedules.push(Schedule {
            name: "the cluster goes to sleep".to_owned(),
            cron: "* * * * *".to_owned(),
            time_zone: "UTC".to_owned(),
            lasts: MINUTE,
            at_most: Some(0),
            ..Schedule::default()
        });
    }
}
