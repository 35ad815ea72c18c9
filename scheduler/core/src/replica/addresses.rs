//! Stores the new addresses of servers that have all moved at once. They find each other by
//! [`Config::new_addresses`](super::Config::new_addresses), and the leader then writes one `MemberMove` after the other.

use super::Replica;
use crate::command::Command;
use crate::state::{Founder, State};
use crate::version::MOVE;

impl Replica {
    /// The next change of a member's addresses, unless this leader has proposed it already.
    pub(super) fn address_to_store(&mut self) -> Option<Command> {
        let next = next_move(&self.state, &self.config.new_addresses)?;
        let leader = self.leader.as_mut()?;
        if self.state.version() < MOVE || leader.moving.as_ref() == Some(&next) {
            return None;
        }
        leader.moving = Some(next.clone());
        Some(Command::MemberMove {
            server: next.id,
            peer: next.peer,
            client: next.client,
        })
    }

    /// Forgets the new addresses once the state has them all, so that they do not undo an operator's later change.
    pub(super) fn forget_stored_addresses(&mut self) {
        if self.state.has_addresses(&self.config.new_addresses) {
            self.config.new_addresses.clear();
        }
    }
}

impl State {
    /// True if each of these servers has its addresses in the state, or is no member.
    pub fn has_addresses(&self, servers: &[Founder]) -> bool {
        servers.iter().all(|server| !self.must_move(server))
    }

    fn must_move(&self, to: &Founder) -> bool {
        let member = self.members.get(to.id);
        member.is_some_and(|member| (&member.peer, &member.client) != (&to.peer, &to.client))
    }
}

/// The next step towards the `wanted` addresses. No two members may have one address. So if servers have swapped
/// theirs, one first gets a placeholder.
fn next_move(state: &State, wanted: &[Founder]) -> Option<Founder> {
    let moving = || wanted.iter().filter(|to| state.must_move(to));
    let free = moving().find(|to| state.may_move(to).is_ok()).cloned();
    let mut placeholders = moving().map(|to| Founder::named(to.id));
    free.or_else(|| placeholders.find(|to| state.must_move(to)))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::command::Entry;
    use crate::types::{Caller, ClusterId, ReplicaId, Time, TraceId};

    fn apply(state: &mut State, command: Command) {
        let entry = Entry {
            version: state.version(),
            at: Time(1),
            by: Caller::default(),
            trace: TraceId::default(),
            command,
        };
        state.apply(state.applied() + 1, 1, Some(&entry)).reply.unwrap();
    }

    fn at_hosts(hosts: [&str; 3]) -> Vec<Founder> {
        let server = |(id, host)| Founder {
            id: ReplicaId(id),
            peer: format!("{host}:7411"),
            client: format!("{host}:7401"),
            incarnation: 0,
        };
        (1..).zip(hosts).map(server).collect()
    }

    #[test]
    fn servers_get_their_new_addresses_even_if_they_have_swapped_them() {
        for (hosts, steps) in [
            (["x", "y", "z"], 3),
            (["b", "c", "d"], 3),
            (["b", "a", "c"], 3),
            (["b", "c", "a"], 4),
        ] {
            let mut state = State::new();
            let begin = Command::Begin {
                cluster: ClusterId("shelves".into()),
                cluster_version: MOVE,
                settings: Box::default(),
                founders: at_hosts(["a", "b", "c"]),
            };
            apply(&mut state, begin);
            let wanted = at_hosts(hosts);
            for _ in 0..steps {
                let Founder { id, peer, client, .. } = next_move(&state, &wanted).unwrap();
                apply(
                    &mut state,
                    Command::MemberMove {
                        server: id,
                        peer,
                        client,
                    },
                );
            }
            assert!(state.has_addresses(&wanted), "{hosts:?}");
            assert_eq!(next_move(&state, &wanted), None);
        }
    }
}
