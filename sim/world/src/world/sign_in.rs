//! People make links and sign in and out, a tenant manages its users, and an admin revokes secrets and workers.

use rebound_core::command::Command;
use rebound_core::replica::Request;
use rebound_core::state::access::{
    Bounds, Link, PersonChange, Purpose, Revocation, Role, SigningKey, Subject,
};
use rebound_core::types::Time;
use rebound_sim::rng::Rng;

use super::World;
use super::access::{ENVIRONMENTS, LASTS, NAMES};

/// Each time the operator acts: the chance of one of these requests, in ppm.
const ASKS_PPM: u64 = 600_000;
const ROLES: [Role; 4] = [Role::Reader, Role::Rep, Role::Monitor, Role::Admin];

impl World {
    /// Sends a random request about the users, machines and secrets of [`World::change_access`]. Many must be refused.
    pub(super) fn use_links(&mut self, rng: &mut Rng) {
        let Some(state) = self.newest_state().filter(|_| rng.chance(ASKS_PPM)) else {
            return;
        };
        let environment = ENVIRONMENTS[rng.within(0, 1) as usize].to_owned();
        let name = format!("user {}", rng.within(1, NAMES));
        let role = *rng.pick(&ROLES).expect("not empty");
        // Only links have the second hash. They share the first with other secrets.
        let hash = [rng.within(NAMES, NAMES + 1) as u8; 32];
        let delegated = |command| Command::Delegated {
            command: Box::new(command),
        };
        // Only every second run changes people, so that the others keep their share of the rarer requests.
        let changes_people = self.seed.is_multiple_of(2);
        let command = match rng.within(0, if changes_people { 20 } else { 16 }) {
            0..=3 => {
                let user = Subject::user(&environment, &name);
                let own = state.access().holder(&user).and_then(|holder| holder.role);
                let link = Link {
                    user,
                    role: own.filter(|_| rng.chance(800_000)).unwrap_or(role),
                    bounds: Bounds::default(),
                };
                let add = Command::SecretAdd {
                    hash,
                    purpose: Purpose::Link(Box::new(link)),
                    lasts: rng.within(LASTS.0, LASTS.1),
                    uses: 1,
                    authority: String::new(),
                };
                if rng.chance(300_000) { delegated(add) } else { add }
            }
            4..=6 => Command::SignIn { hash },
            7..=9 => delegated(Command::UserSet {
                environment,
                name,
                role,
            }),
            10 => delegated(Command::UserRevoke { environment, name }),
            11 => Command::SetSigningKey {
                key: SigningKey([rng.any() as u8; 32]),
            },
            12 => Command::Revoke {
                what: Revocation::Secret(hash),
            },
            13..=15 => Command::SignOut {
                user: Subject::user(&environment, &name),
                session: Time(rng.within(1, NAMES)),
            },
            16..=19 if changes_people => {
                let user = Subject::user(&environment, &format!("person {}", rng.within(1, 3)));
                let name = format!("name {}", rng.within(1, 2));
                let change = match rng.within(0, 5) {
                    0..=2 => PersonChange::Add {
                        name,
                        role: Role::Rep,
                        account: None,
                    },
                    3..=4 => PersonChange::Rename(name),
                    _ => PersonChange::Forget,
                };
                Command::Person {
                    user,
                    change: Box::new(change),
                }
            }
            _ => Command::Revoke {
                what: Revocation::Worker(format!("machine {}", rng.within(1, NAMES))),
            },
        };
        self.operator_request(Request::command(command).expect("a client's command"));
    }
}
