//! A simulated disk that never fails. It carries out the replica's write requests ([`Persist`]) in order, either at
//! once or when the test says so.

use std::collections::{BTreeMap, VecDeque};

use bytes::Bytes;
use rebound_core::replica::Persist;
use rebound_core::replica::Recovered;
use rebound_core::state::State;
use rebound_core::types::{Index, PersistId, ReplicaId, Term};

/// The contents of a server's disk, without kept records: replicas never read those.
#[derive(Clone, Default)]
pub struct Image {
    hard_state: Option<Bytes>,
    compacted: (Index, Term),
    log: BTreeMap<Index, Bytes>,
    state: BTreeMap<Vec<u8>, Vec<u8>>,
}

impl Image {
    /// Loads the state from its records on the disk.
    pub fn load_state(&self) -> State {
        let pairs = self
            .state
            .iter()
            .map(|(key, value)| (key.as_slice(), value.as_slice()));
        State::load(pairs).expect("records of our own are readable")
    }

    fn write(&mut self, order: &mut Persist, received: Option<Image>) {
        if let Some(at) = order.install {
            self.state = received.expect("an install follows a received snapshot").state;
            self.log.clear();
            self.compacted = at;
        }
        if let Some((first, _)) = order.entries.first() {
            self.log.split_off(first);
            self.log.extend(order.entries.drain(..));
        }
        if order.hard_state.is_some() {
            self.hard_state = order.hard_state.take();
        }
        for (key, value) in order.state.drain(..) {
            match value {
                Some(value) => self.state.insert(key, value),
                None => self.state.remove(&key),
            };
        }
        if let Some((index, term)) = order.compacted {
            self.log = self.log.split_off(&(index + 1));
            self.compacted = (index, term);
        }
    }
}

/// One server's disk.
#[derive(Default)]
pub struct Disk {
    /// If true, writes stay queued until [`Stage::write`](super::Stage::write) is called.
    pub slow: bool,
    /// The data that a reader of the disk would find.
    pub image: Image,
    /// A received snapshot that is not installed yet.
    pub received: Option<Image>,
    orders: VecDeque<Persist>,
}

/// A completed write: its id, if the replica waits for it, and the messages that may only be sent after the write.
pub type Written = (Option<PersistId>, Vec<(ReplicaId, Bytes)>);

impl Disk {
    /// Queues an order to write.
    pub fn order(&mut self, order: Persist) {
        self.orders.push_back(order);
    }

    /// Carries out the oldest queued write; `None` if there is none.
    pub fn write(&mut self) -> Option<Written> {
        let mut order = self.orders.pop_front()?;
        let received = order.install.and_then(|_| self.received.take());
        self.image.write(&mut order, received);
        Some((Some(order.id).filter(|id| id.0 != 0), order.sends_after))
    }

    /// Simulates a power failure: queued writes are lost.
    pub fn crash(&mut self) {
        self.orders.clear();
        self.received = None;
    }

    /// The data from which a server starts.
    pub fn recover(&self) -> Recovered {
        Recovered {
            hard_state: self.image.hard_state.clone(),
            compacted: self.image.compacted,
            entries: self.image.log.values().cloned().collect(),
            state: self.image.load_state(),
        }
    }
}
