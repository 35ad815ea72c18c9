//! Faults of the network.

use rebound_core::types::*;

use super::{SimEvent, World};
use crate::faults::FaultKind;
use crate::net::{CLIENTS, FIRST_AGENT, Node};

/// When one leader after another is cut off (churn), each is cut off for at most this long, in µs. This is longer than
/// an election, so that another server can take over.
const CHURN_CUT: u64 = 2_500 * MILLISECOND;

impl World {
    fn cut_for(&mut self, links: Vec<(Node, Node)>, long: u64) {
        let reason = self.net.cut(links);
        self.schedule_after(long, SimEvent::RestoreLinks { reason });
    }

    fn others(&self, than: u64) -> Vec<u64> {
        let mut others = self.present();
        others.retain(|other| *other != than);
        others
    }

    fn agents_and_clients(&self) -> Vec<Node> {
        (0..self.agents.len() as u64)
            .map(|agent| FIRST_AGENT + agent)
            .chain([CLIENTS])
            .collect()
    }

    /// Clogs the path from one node to another: its messages arrive late and all at once.
    pub(super) fn clog(&mut self) {
        let kind = FaultKind::Clog;
        let (one, long) = (self.leader_or_any(kind), self.length(kind));
        let mut ends = self.others(one);
        ends.extend(
            self.agents_and_clients()
                .into_iter()
                .filter(|node| *node != CLIENTS),
        );
        let Some(other) = self.fault_rng(kind).pick(&ends).copied() else {
            return;
        };
        let (from, to) = if self.fault_rng(kind).chance(500_000) {
            (one, other)
        } else {
            (other, one)
        };
        self.count(kind.name());
        let until = self.now + long;
        self.net.clog(from, to, until);
    }

    /// Cuts servers off from each other, in both directions, and sometimes one of them also from some agents or from
    /// the clients.
    pub(super) fn partition(&mut self) {
        let kind = FaultKind::Partition;
        let (alone, long) = (self.leader_or_any(kind), self.length(kind));
        let others = self.others(alone);
        if others.is_empty() {
            return;
        }
        let mut pairs = Vec::new();
        match self.fault_rng(kind).within(0, 2) {
            0 => {
                self.count("isolated servers");
                pairs.extend(others.iter().map(|other| (alone, *other)));
            }
            1 => {
                // Each server reaches only its neighbours in a ring. With three servers, two are cut off from each
                // other, and both still reach the third.
                self.count("majority rings");
                let present = self.present();
                let all = present.len();
                let near = |a: usize, b: usize| (a + 1) % all == b % all || (b + 1) % all == a % all;
                let all_pairs = (0..all).flat_map(|a| (a + 1..all).map(move |b| (a, b)));
                let far = all_pairs.filter(|(a, b)| !near(*a, *b));
                match all {
                    3 => pairs.extend(others.first().map(|other| (alone, *other))),
                    _ => pairs.extend(far.map(|(a, b)| (present[a], present[b]))),
                }
            }
            _ => {
                self.count("splits");
                let mut with = vec![alone];
                with.extend(others.iter().take(others.len() / 2));
                let rest = others.iter().skip(others.len() / 2);
                pairs.extend(rest.flat_map(|other| with.iter().map(move |one| (*one, *other))));
            }
        }
        self.count(kind.name());
        if self.fault_rng(kind).chance(400_000) {
            let some = self.agents_and_clients();
            let some = some.into_iter().filter(|_| {
                self.fault_rng
                    .get_mut(&kind)
                    .is_some_and(|dice| dice.chance(500_000))
            });
            let some: Vec<_> = some.map(|node| (alone, node)).collect();
            pairs.extend(some);
        }
        let links = pairs.into_iter().flat_map(|(a, b)| [(a, b), (b, a)]).collect();
        self.cut_for(links, long);
    }

    /// Cuts links in one direction only. A server loses all messages that it sends to other servers, all that they send
    /// to it, or those that one of them sends to it.
    pub(super) fn one_way(&mut self) {
        let kind = FaultKind::OneWay;
        let (alone, long) = (self.leader_or_any(kind), self.length(kind));
        let others = self.others(alone);
        let Some(one) = self.fault_rng(kind).pick(&others).copied() else {
            return;
        };
        let links = match self.fault_rng(kind).within(0, 2) {
            0 => others.iter().map(|other| (alone, *other)).collect(),
            1 => others.iter().map(|other| (*other, alone)).collect(),
            _ => vec![(one, alone)],
        };
        self.count(kind.name());
        self.cut_for(links, long);
    }

    /// Cuts most agents off from the leader. They can still reach all other servers.
    pub(super) fn cut_agents(&mut self) {
        let kind = FaultKind::AgentsCut;
        let (Some(leader), long) = (self.leader(), self.length(kind)) else {
            return;
        };
        let mut links = Vec::new();
        for agent in 0..self.agents.len() as u64 {
            if self.fault_rng(kind).chance(700_000) {
                links.extend([(FIRST_AGENT + agent, leader), (leader, FIRST_AGENT + agent)]);
            }
        }
        if !links.is_empty() {
            self.count(kind.name());
            self.cut_for(links, long);
        }
    }

    /// Cuts the leader off from the other servers for a moment, again and again.
    pub(super) fn churn(&mut self, until: u64) {
        if self.calm || self.now >= until {
            return;
        }
        let kind = FaultKind::Churn;
        if let Some(leader) = self.leader().filter(|_| self.present().len() > 1) {
            self.count(kind.name());
            let long = self.fault_rng(kind).within(MILLISECOND * 700, CHURN_CUT);
            let links = self
                .others(leader)
                .into_iter()
                .flat_map(|other| [(leader, other), (other, leader)]);
            self.cut_for(links.collect(), long);
        }
        let wait = self.fault_rng(kind).within(SECOND, 5 * SECOND);
        self.schedule_after(wait, SimEvent::Churn { until });
    }

    /// Cuts a follower off from the other servers. If the leader compacts its log meanwhile, the follower needs a
    /// snapshot.
    pub(super) fn leave_behind(&mut self) {
        if self.isolate_follower(FaultKind::Lag, 0) {
            self.count(FaultKind::Lag.name());
        }
    }

    /// Cuts a random follower off from the other servers for at least `least` µs. False when there is no follower.
    pub(super) fn isolate_follower(&mut self, kind: FaultKind, least: u64) -> bool {
        let (leader, long) = (self.leader(), self.length(kind).max(least));
        let mut followers = self.present();
        followers.retain(|one| Some(*one) != leader);
        let Some(one) = self.fault_rng(kind).pick(&followers).copied() else {
            return false;
        };
        self.cut_off(one, long);
        true
    }

    /// Cuts a server off from all other servers, in both directions.
    pub(super) fn cut_off(&mut self, one: u64, long: u64) {
        let links = self
            .others(one)
            .into_iter()
            .flat_map(|other| [(one, other), (other, one)]);
        self.cut_for(links.collect(), long);
    }

    pub(super) fn break_a_stream(&mut self) {
        let agents = self.agents.len() as u64;
        let agent = self.fault_rng(FaultKind::StreamBreak).within(0, agents - 1) as usize;
        if let Some(stream) = self.agents[agent].stream {
            self.count(FaultKind::StreamBreak.name());
            self.broken(agent, stream);
        }
    }
}
