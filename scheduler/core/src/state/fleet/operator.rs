//! Commands of operators about buying machines: change the policy, freeze, thaw (release a brake), ban a pool.

use super::control::Freeze;
use super::policies::PolicyRecord;
use crate::event::Fact;
use crate::policy::BuyingPolicy;
use crate::reply::{CommandError, Reply};
use crate::state::{Context, State};
use crate::types::{EnvId, Index, Pool, Time};

impl State {
    /// Puts a policy in force. With `check` this is a compare-and-swap: the command is rejected unless the current
    /// policy was set by the log entry at index `check`.
    pub(crate) fn set_policy(
        &mut self,
        context: &mut Context,
        policy: &BuyingPolicy,
        check: Option<Index>,
    ) -> Result<Reply, CommandError> {
        policy.check_numbers()?;
        let control = self.control.get();
        if check.is_some_and(|index| index != control.since) {
            return Err(CommandError::Changed {
                field: "check_index",
                what: "policy",
            });
        }
        let policy = &BuyingPolicy {
            template: self
                .generations
                .select(policy.template, control.policy.template)?,
            ..policy.clone()
        };
        if control.policy.billing != policy.billing {
            // Everything up to now is billed under the old terms, so book it first.
            self.pay_all(context.at);
        }
        let control = self.control.get_mut();
        if control.policy.template != policy.template {
            control.never_joined = 0;
        }
        control.policy = policy.clone();
        control.since = context.index;
        let record = PolicyRecord {
            at: context.at,
            by: context.by.actor.clone(),
            policy: policy.clone(),
        };
        self.policies.record(context.index, record);
        context.emit(
            EnvId::default(),
            None,
            Fact::PolicyChanged { since: context.index },
        );
        Ok(Reply::Done)
    }

    /// Sets a [`Freeze`]. During a freeze, the cluster launches no machines and does not try to save money by releasing
    /// any. `why` is the reason; `None` ends the freeze.
    pub(crate) fn freeze(
        &mut self,
        context: &mut Context,
        why: Option<&String>,
    ) -> Result<Reply, CommandError> {
        let (by, at) = (context.by.actor.clone(), context.at);
        let freeze = why.map(|why| Freeze {
            by,
            at,
            why: why.clone(),
        });
        self.control.get_mut().frozen = freeze;
        let why = why.cloned();
        context.emit(EnvId::default(), None, Fact::Frozen { why });
        Ok(Reply::Done)
    }

    /// Releases the brake that stops launches.
    pub(crate) fn thaw(&mut self, context: &mut Context) -> Result<Reply, CommandError> {
        let control = self.control.get_mut();
        control.brake = None;
        control.never_joined = 0;
        control.launches = (context.at, 0);
        control.thawed = Some(context.at);
        self.forget_memory(context);
        context.emit(EnvId::default(), None, Fact::Thawed);
        Ok(Reply::Done)
    }

    /// Bans launches in a pool until this time; `None` lifts the ban, and opens the pool if it is closed.
    pub(crate) fn ban(
        &mut self,
        context: &mut Context,
        pool: &Pool,
        until: Option<Time>,
        why: &str,
    ) -> Result<Reply, CommandError> {
        let record = self.pools.of(pool, context.at);
        record.banned = until.map(|until| (until, why.to_owned()));
        if until.is_none() {
            (record.refusals, record.closed_until) = (0, None);
        }
        let (pool, banned) = (pool.clone(), until.is_some());
        context.emit(EnvId::default(), None, Fact::PoolBanned { pool, banned });
        Ok(Reply::Done)
    }
}
