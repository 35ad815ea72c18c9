//! The memory that recognisers turn out to need. `leader/health/memory.rs` learns it, and the state applies it to all
//! specs of the recogniser in the environment. Start with [`SetMemory`].

use serde::{Deserialize, Serialize};

use crate::event::Fact;
use crate::reply::{CommandError, Reply};
use crate::state::{Context, State};
use crate::types::{EnvId, Index, Resources};

/// An environment remembers the memory of 16 recognisers. It forgets the one that was changed longest ago.
const REMEMBERED_MAX: usize = 16;

/// How much memory the processes of a recogniser get, whatever their jobs ask for.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct LearntMemory {
    /// The least that they get now, in MiB.
    pub mib: u32,
    /// The MiB with which a photo was read that had lacked memory before. `mib` returns to this if more does not help.
    pub proven: u32,
    /// Index of the entry that set `mib`. Attempts with an earlier fence had another amount.
    pub since: Index,
}

/// Sets the [`LearntMemory`] of a recogniser. A `mib` of 0 forgets it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SetMemory {
    /// One tenant's photos must not make another's dearer.
    pub env: EnvId,
    /// As specs name it.
    pub recogniser: String,
    /// See [`LearntMemory::mib`].
    pub mib: u32,
    /// See [`LearntMemory::proven`].
    pub proven: u32,
}

impl State {
    /// What an environment has learnt of a recogniser, as specs name it; all 0 if nothing.
    pub fn learnt_memory(&self, env: EnvId, recogniser: &str) -> LearntMemory {
        let known = self
            .environments
            .get(env)
            .and_then(|env| env.memory.get(recogniser));
        known.copied().unwrap_or_default()
    }

    /// All that is learnt, with its environment and recogniser.
    pub(crate) fn learnt_memories(&self) -> impl Iterator<Item = (EnvId, &String, LearntMemory)> {
        self.environments.iter().flat_map(|(env, environment)| {
            let all = environment.memory.iter();
            all.map(move |(recogniser, learnt)| (env, recogniser, *learnt))
        })
    }

    /// What one process of the recogniser with this name needs in an environment, as far as that is known.
    pub fn usual_resources(&self, env: EnvId, name: &str) -> Resources {
        let mut usual = self.recognisers.usual_resources(name, self.environment_name(env));
        let label = self.version_label(env, name);
        let learnt = self.learnt_memory(env, if label.is_empty() { name } else { &label });
        usual.memory_mib = usual.memory_mib.max(learnt.mib);
        usual
    }

    pub(crate) fn set_memory(
        &mut self,
        context: &mut Context,
        change: &SetMemory,
    ) -> Result<Reply, CommandError> {
        let (env, mib, proven) = (change.env, change.mib, change.proven);
        let before = self.learnt_memory(env, &change.recogniser);
        let Some(environment) = self.environments.table.get_mut(&env) else {
            return Ok(Reply::Done);
        };
        let (known, recogniser) = (&mut environment.memory, change.recogniser.clone());
        let since = if mib == before.mib {
            before.since
        } else {
            context.index
        };
        match mib {
            0 => known.remove(&recogniser),
            _ => known.insert(recogniser.clone(), LearntMemory { mib, proven, since }),
        };
        let oldest = known.iter().min_by_key(|(_, learnt)| learnt.since);
        if let Some(oldest) = oldest
            .filter(|_| known.len() > REMEMBERED_MAX)
            .map(|(name, _)| name.clone())
        {
            known.remove(&oldest);
            self.specs.raise_memory(env, &oldest, 0);
        }
        if mib != before.mib {
            self.specs.raise_memory(env, &recogniser, mib);
            let holders = Vec::from_iter(self.runs.of_env(env).map(|(_, run)| run.worker));
            holders.into_iter().for_each(|worker| self.runs.touch(worker));
            context.emit(env, None, Fact::Memory { recogniser, mib });
        }
        Ok(Reply::Done)
    }

    /// Returns to what jobs ask for, in all environments.
    pub(crate) fn forget_memory(&mut self, context: &mut Context) {
        let forget = |(env, recogniser, _): (EnvId, &String, _)| SetMemory {
            env,
            recogniser: recogniser.clone(),
            mib: 0,
            proven: 0,
        };
        for change in Vec::from_iter(self.learnt_memories().map(forget)) {
            let _ = self.set_memory(context, &change);
        }
    }
}
