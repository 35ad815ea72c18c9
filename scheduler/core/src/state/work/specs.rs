//! Specs. Many jobs may share one, so each is stored only once in an environment.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::command::Spec;
use crate::limits::SPECS_MAX;
use crate::records::Added;
use crate::records::table::Table;
use crate::types::{EnvId, Index, SpecId};

/// A spec, and how many jobs use it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SharedSpec {
    /// The spec that the jobs share.
    pub spec: Spec,
    /// How many jobs use the spec.
    pub jobs: u64,
    /// The MiB that the jobs have asked for, while `spec` has more.
    #[serde(with = "Added::<18, 6>")]
    stated_mib: Option<u32>,
}

impl SharedSpec {
    /// The spec as its jobs have asked for it.
    fn stated(&self) -> Spec {
        let mut spec = self.spec.clone();
        spec.resources.memory_mib = self.stated_mib.unwrap_or(spec.resources.memory_mib);
        spec
    }

    /// Gives processes what their jobs have asked for, but at least `mib` MiB.
    fn raise_memory(&mut self, mib: u32) {
        let stated = self.stated_mib.unwrap_or(self.spec.resources.memory_mib);
        self.spec.resources.memory_mib = stated.max(mib);
        self.stated_mib = (mib > stated).then_some(stated);
    }
}

/// All specs of jobs.
pub struct Specs {
    pub(crate) table: Table<(EnvId, SpecId), SharedSpec>,
    /// By [`SharedSpec::stated`].
    by_spec: BTreeMap<(EnvId, Spec), SpecId>,
    homes: BTreeMap<SpecId, EnvId>,
}

impl Specs {
    pub(crate) fn new(number: u8) -> Self {
        Specs {
            table: Table::new(number),
            by_spec: BTreeMap::new(),
            homes: BTreeMap::new(),
        }
    }

    /// Finds or creates a spec, and increments the number of jobs that use it; `None` when there are too many specs.
    /// A new spec gets at least `mib` of memory.
    pub(crate) fn acquire(&mut self, env: EnvId, spec: &Spec, index: Index, mib: u32) -> Option<SpecId> {
        if let Some(id) = self.by_spec.get(&(env, spec.clone())) {
            self.table.get_mut(&(env, *id)).expect("indexed").jobs += 1;
            return Some(*id);
        }
        if self.table.len() >= SPECS_MAX {
            return None;
        }
        let id = SpecId(index);
        let mut shared = SharedSpec {
            spec: spec.clone(),
            jobs: 1,
            stated_mib: None,
        };
        shared.raise_memory(mib);
        self.table.insert((env, id), shared);
        self.by_spec.insert((env, spec.clone()), id);
        self.homes.insert(id, env);
        Some(id)
    }

    /// Decrements the number of jobs that use a spec. A spec without jobs is removed.
    pub(crate) fn release(&mut self, env: EnvId, id: SpecId) {
        let shared = self.table.get_mut(&(env, id)).expect("a job's spec");
        shared.jobs -= 1;
        if shared.jobs == 0 {
            let shared = self.table.remove(&(env, id)).expect("just there");
            self.by_spec.remove(&(env, shared.stated()));
            self.homes.remove(&id);
        }
    }

    /// Gives all specs of a recogniser what their jobs have asked for, but at least `mib` MiB.
    pub(crate) fn raise_memory(&mut self, env: EnvId, recogniser: &str, mib: u32) {
        let all = self.table.range((env, SpecId(0))..=(env, SpecId(u64::MAX)));
        let keys = all.filter(|(_, shared)| shared.spec.recogniser == recogniser);
        for key in Vec::from_iter(keys.map(|(key, _)| *key)) {
            self.table.get_mut(&key).expect("just found").raise_memory(mib);
        }
    }

    /// The memory that a spec's jobs have asked for, in MiB.
    pub(crate) fn stated_mib(&self, id: SpecId) -> u32 {
        let shared = self.home(id).and_then(|env| self.table.get(&(env, id)));
        shared.map_or(0, |shared| shared.stated().resources.memory_mib)
    }

    /// The id of a spec, if a job of the environment uses it.
    pub fn find(&self, env: EnvId, spec: &Spec) -> Option<SpecId> {
        self.by_spec.get(&(env, spec.clone())).copied()
    }

    /// The environment of a spec.
    pub fn home(&self, id: SpecId) -> Option<EnvId> {
        self.homes.get(&id).copied()
    }

    /// The spec with this id, if a job uses it.
    pub fn get(&self, id: SpecId) -> Option<&Spec> {
        let env = self.homes.get(&id)?;
        self.table.get(&(*env, id)).map(|shared| &shared.spec)
    }

    /// All specs that jobs use.
    pub fn iter(&self) -> impl Iterator<Item = &Spec> {
        self.table.iter().map(|(_, shared)| &shared.spec)
    }

    pub(crate) fn reindex(&mut self) {
        self.by_spec = self
            .table
            .iter()
            .map(|((env, id), shared)| ((*env, shared.stated()), *id))
            .collect();
        self.homes = self.table.iter().map(|((env, id), _)| (*id, *env)).collect();
    }

    pub(crate) fn check(&self) {
        self.table.check();
        assert_eq!(self.by_spec.len(), self.table.len());
        assert_eq!(self.homes.len(), self.table.len());
    }
}
