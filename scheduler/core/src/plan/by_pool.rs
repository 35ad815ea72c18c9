//! A map from pools to values, for the thousands of pools of a market.
//!
//! A pool is three texts, so comparing and copying pools would take most of a scaling round. Maps therefore share one
//! sorted list of pools, and hold their values by position.

use std::collections::BTreeMap;
use std::fmt;
use std::ops::Index;
use std::sync::Arc;

use serde::ser::SerializeMap as _;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use crate::types::Pool;

/// A value for some pools, in the order of the pools. It is stored like a `BTreeMap`.
#[derive(Clone)]
pub struct ByPool<V> {
    pools: Arc<[Pool]>,
    /// One entry for each of `pools`.
    values: Vec<Option<V>>,
}

impl<V> ByPool<V> {
    /// A map with the value that `value` gives for each position in `pools`. These must be sorted, and all different.
    pub fn over(pools: &Arc<[Pool]>, value: impl FnMut(usize) -> Option<V>) -> ByPool<V> {
        ByPool {
            pools: pools.clone(),
            values: (0..pools.len()).map(value).collect(),
        }
    }

    /// The pool at a position, if it has a value.
    pub fn at(&self, position: usize) -> Option<(&Pool, &V)> {
        Some((self.pools.get(position)?, self.values.get(position)?.as_ref()?))
    }

    /// The value of the pool that `other` has at a position. It needs no search if both share their pools.
    pub fn beside<W>(&self, other: &ByPool<W>, position: usize) -> Option<&V> {
        if Arc::ptr_eq(&self.pools, &other.pools) {
            self.values.get(position)?.as_ref()
        } else {
            self.get(other.pools.get(position)?)
        }
    }

    /// The pools that have a value, each with its position.
    pub fn numbered(&self) -> impl Iterator<Item = (usize, &Pool, &V)> + Clone {
        let all = self.pools.iter().zip(&self.values).enumerate();
        all.filter_map(|(position, (pool, value))| Some((position, pool, value.as_ref()?)))
    }

    /// The value of a pool.
    pub fn get(&self, pool: &Pool) -> Option<&V> {
        self.values[self.pools.binary_search(pool).ok()?].as_ref()
    }

    /// The value of a pool, to change it.
    pub fn get_mut(&mut self, pool: &Pool) -> Option<&mut V> {
        self.values[self.pools.binary_search(pool).ok()?].as_mut()
    }

    /// True if the pool has a value.
    pub fn contains_key(&self, pool: &Pool) -> bool {
        self.get(pool).is_some()
    }

    /// Sets the value of a pool. A new pool makes this map copy its list of pools.
    pub fn insert(&mut self, pool: Pool, value: V) {
        match self.pools.binary_search(&pool) {
            Ok(position) => self.values[position] = Some(value),
            Err(position) => {
                let mut pools = self.pools.to_vec();
                pools.insert(position, pool);
                self.pools = pools.into();
                self.values.insert(position, Some(value));
            }
        }
    }

    /// Keeps the values for which `keeps` is true.
    pub fn retain(&mut self, mut keeps: impl FnMut(&Pool, &mut V) -> bool) {
        for (pool, value) in self.pools.iter().zip(&mut self.values) {
            value.take_if(|value| !keeps(pool, value));
        }
    }

    /// The pools that have a value, with their values.
    pub fn iter(&self) -> impl Iterator<Item = (&Pool, &V)> + Clone {
        self.numbered().map(|(_, pool, value)| (pool, value))
    }

    /// Like [`ByPool::iter`], to change the values.
    pub fn iter_mut(&mut self) -> impl Iterator<Item = (&Pool, &mut V)> {
        let all = self.pools.iter().zip(&mut self.values);
        all.filter_map(|(pool, value)| Some((pool, value.as_mut()?)))
    }

    /// The pools that have a value.
    pub fn keys(&self) -> impl Iterator<Item = &Pool> + Clone {
        self.iter().map(|(pool, _)| pool)
    }

    /// All values.
    pub fn values(&self) -> impl Iterator<Item = &V> + Clone {
        self.values.iter().flatten()
    }

    /// All values, to change them.
    pub fn values_mut(&mut self) -> impl Iterator<Item = &mut V> {
        self.values.iter_mut().flatten()
    }

    /// Counts the values.
    pub fn len(&self) -> usize {
        self.values().count()
    }

    /// True if no pool has a value.
    pub fn is_empty(&self) -> bool {
        self.values().next().is_none()
    }
}

impl<V> Default for ByPool<V> {
    fn default() -> ByPool<V> {
        ByPool::from_iter([])
    }
}

impl<V> FromIterator<(Pool, V)> for ByPool<V> {
    fn from_iter<I: IntoIterator<Item = (Pool, V)>>(all: I) -> ByPool<V> {
        let sorted = BTreeMap::from_iter(all).into_iter();
        let (pools, values): (Vec<Pool>, _) = sorted.map(|(pool, value)| (pool, Some(value))).unzip();
        ByPool {
            pools: pools.into(),
            values,
        }
    }
}

impl<V> Index<&Pool> for ByPool<V> {
    type Output = V;

    fn index(&self, pool: &Pool) -> &V {
        self.get(pool).expect("the pool has a value")
    }
}

impl<V: PartialEq> PartialEq for ByPool<V> {
    fn eq(&self, other: &ByPool<V>) -> bool {
        if Arc::ptr_eq(&self.pools, &other.pools) {
            self.values == other.values
        } else {
            self.iter().eq(other.iter())
        }
    }
}

impl<V: Eq> Eq for ByPool<V> {}

impl<V: fmt::Debug> fmt::Debug for ByPool<V> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_map().entries(self.iter()).finish()
    }
}

impl<V: Serialize> Serialize for ByPool<V> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let mut map = serializer.serialize_map(Some(self.len()))?;
        for (pool, value) in self.iter() {
            map.serialize_entry(pool, value)?;
        }
        map.end()
    }
}

impl<'de, V: Deserialize<'de>> Deserialize<'de> for ByPool<V> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<ByPool<V>, D::Error> {
        BTreeMap::deserialize(deserializer).map(ByPool::from_iter)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn pool(kind: &str) -> Pool {
        Pool {
            instance_type: kind.to_owned(),
            ..Pool::default()
        }
    }

    #[test]
    fn it_is_stored_like_the_map_of_earlier_recordings() {
        let pools = ["a", "b", "c"].map(pool).into();
        let sparse = ByPool::over(&pools, |position| (position != 1).then_some(position));
        let bytes = postcard::to_vec(&BTreeMap::from([(pool("a"), 0usize), (pool("c"), 2)])).unwrap();
        assert_eq!(postcard::to_vec(&sparse).unwrap(), bytes);
        assert_eq!(postcard::from_bytes::<ByPool<usize>>(&bytes).unwrap(), sparse);
    }

    #[test]
    fn maps_agree_on_a_position_whether_or_not_they_share_their_pools() {
        let pools = ["b", "d"].map(pool).into();
        let names = ByPool::over(&pools, |position| Some(["b", "d"][position]));
        let mut other = names.clone();
        assert_eq!(other.beside(&names, 1), Some(&"d"));
        other.insert(pool("a"), "a");
        assert_eq!(other.beside(&names, 1), Some(&"d"));
        other.retain(|_, name| *name != "d");
        assert_eq!((other.beside(&names, 1), other.len()), (None, 2));
    }
}
