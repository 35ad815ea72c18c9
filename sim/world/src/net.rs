//! The simulated network. It can delay, lose and copy messages, hold them back on a path (clog the path), and cut
//! links. A link is checked when a message arrives, so a cut also loses messages that are already under way.

use std::collections::BTreeMap;

use rebound_core::types::MILLISECOND;
use rebound_sim::rng::Rng;

/// The number of a server or an agent in the network, or [`CLIENTS`].
pub type Node = u64;

/// The number of the first agent; servers have lower ones.
pub const FIRST_AGENT: Node = 100;
/// The number that all clients share in the network.
pub const CLIENTS: Node = 99;

/// Longest delay of messages in a network that counts as healthy, in µs; see [`Net::is_healthy`].
const MILD: u64 = 20 * MILLISECOND;

/// How bad the network is: what happens to messages.
#[derive(Clone, Copy, Debug, Default)]
pub struct Conditions {
    /// Share of messages that are lost, in ppm. It does not apply to streams between agents and servers.
    pub loss_ppm: u64,
    /// Share of messages between servers that are delivered twice, in ppm.
    pub copy_ppm: u64,
    /// Longest additional delay of a second copy, in µs.
    pub copy_late: u64,
    /// Shortest delay of a message, in µs.
    pub delay_min: u64,
    /// Longest delay of a message, in µs. Different delays change the order of messages.
    pub delay_max: u64,
}

impl Conditions {
    /// The weather of a calm local network.
    pub const CALM: Conditions = Conditions {
        loss_ppm: 0,
        copy_ppm: 0,
        copy_late: 0,
        delay_min: MILLISECOND / 5,
        delay_max: MILLISECOND,
    };
}

/// The delays of the copies of one message, in µs.
pub struct Delays {
    /// Delay of the original message; `None` if it is lost.
    pub first: Option<u64>,
    /// Delay of the message's duplicate; `None` if the network does not duplicate it.
    pub copy: Option<u64>,
}

/// The simulated network.
pub struct Net {
    /// How bad the network is now.
    pub conditions: Conditions,
    rng: Rng,
    /// The directed links `(from, to)` that are cut. Several cuts may cover one link, so the value counts the cuts that
    /// cover it now.
    cut: BTreeMap<(Node, Node), u32>,
    /// The links that each reason cut.
    reasons: BTreeMap<u64, Vec<(Node, Node)>>,
    next_reason: u64,
    /// Directed links that deliver nothing before this time, in µs.
    clogged: BTreeMap<(Node, Node), u64>,
}

impl Net {
    /// A network without cuts or clogged paths.
    pub fn new(conditions: Conditions, rng: Rng) -> Net {
        Net {
            conditions,
            rng,
            cut: BTreeMap::new(),
            reasons: BTreeMap::new(),
            next_reason: 1,
            clogged: BTreeMap::new(),
        }
    }

    /// Draws the delays of a message and of its second copy, if there is one.
    pub fn delays(&mut self) -> Delays {
        let Conditions {
            loss_ppm,
            copy_ppm,
            copy_late,
            ..
        } = self.conditions;
        let first = (!self.rng.chance(loss_ppm)).then(|| self.delay());
        let copy = (copy_ppm > 0 && self.rng.chance(copy_ppm)).then(|| self.delay() + self.late(copy_late));
        Delays { first, copy }
    }

    fn late(&mut self, max: u64) -> u64 {
        match max {
            0 => 0,
            _ => self.rng.scaled(1, max),
        }
    }

    /// Draws the delay of a message that is neither lost nor copied, in µs.
    pub fn delay(&mut self) -> u64 {
        self.rng
            .within(self.conditions.delay_min, self.conditions.delay_max)
    }

    /// The real arrival time of a message that is due at the time `at`, in µs. On a clogged path, the message arrives
    /// only once the path is free again.
    pub fn through(&self, from: Node, to: Node, at: u64) -> u64 {
        self.clogged.get(&(from, to)).map_or(at, |until| at.max(*until))
    }

    /// Clogs the path from one node to another: nothing arrives on it before `until`.
    pub fn clog(&mut self, from: Node, to: Node, until: u64) {
        self.clogged.insert((from, to), until);
    }

    /// True unless the link from `from` to `to` is cut.
    pub fn open(&self, from: Node, to: Node) -> bool {
        !self.cut.contains_key(&(from, to))
    }

    /// True unless the link between two nodes is cut in either direction.
    pub fn linked(&self, one: Node, other: Node) -> bool {
        self.open(one, other) && self.open(other, one)
    }

    /// True while the network is healthy: it has no cuts or clogged paths, loses nothing, and delays messages only
    /// briefly.
    pub fn is_healthy(&self, now: u64) -> bool {
        let mild = self.conditions.loss_ppm == 0 && self.conditions.delay_max <= MILD;
        mild && self.cut.is_empty() && self.clogged.values().all(|until| *until <= now)
    }

    /// Cuts directed links. Returns an id; pass it to [`Self::restore`] to undo this cut.
    pub fn cut(&mut self, links: Vec<(Node, Node)>) -> u64 {
        for link in &links {
            *self.cut.entry(*link).or_default() += 1;
        }
        self.reasons.insert(self.next_reason, links);
        self.next_reason += 1;
        self.next_reason - 1
    }

    /// Undoes the cut with this id. Its links work again, except those that another cut still covers.
    pub fn restore(&mut self, reason: u64) {
        for link in self.reasons.remove(&reason).unwrap_or_default() {
            if let Some(count) = self.cut.get_mut(&link) {
                *count -= 1;
                if *count == 0 {
                    self.cut.remove(&link);
                }
            }
        }
    }

    /// Restores all cut and clogged links.
    pub fn heal(&mut self) {
        self.cut.clear();
        self.reasons.clear();
        self.clogged.clear();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_link_is_whole_when_the_last_reason_is_gone() {
        let mut net = Net::new(Conditions::CALM, Rng::new(1));
        let one = net.cut(vec![(1, 2), (2, 1)]);
        let two = net.cut(vec![(1, 2)]);
        assert!(!net.open(1, 2) && !net.open(2, 1));
        net.restore(one);
        assert!(!net.open(1, 2) && net.open(2, 1));
        net.restore(two);
        assert!(net.linked(1, 2));
    }
}
