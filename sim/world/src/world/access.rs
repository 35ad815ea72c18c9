//! An admin changes users and secrets, and people and machines get certificates.

use rebound_core::command::Command;
use rebound_core::replica::Request;
use rebound_core::state::access::{Purpose, Role, Subject};
use rebound_core::types::SECOND;

use super::World;

/// Each time the operator acts: the chance that somebody asks for a change of users or secrets or for a certificate, in
/// ppm.
const CHANGES_PPM: u64 = 600_000;
/// How many different names there are for users in each environment, for machines and for secrets. The number is small,
/// so that requests often concern the same user, machine or secret.
pub(super) const NAMES: u64 = 2;
/// Environments with users.
pub(super) const ENVIRONMENTS: [&str; 2] = ["default", "night"];
/// Shortest and longest time for which a secret is valid, in µs.
pub(super) const LASTS: (u64, u64) = (2 * SECOND, 60 * SECOND);

impl World {
    /// Now and then, somebody asks for a random change of users or secrets, or for a certificate. Many requests do not
    /// fit the present state and are refused.
    pub(super) fn change_access(&mut self) {
        let rng = &mut self.client_rng;
        if self.calm || !rng.chance(CHANGES_PPM) {
            return;
        }
        let environment = ENVIRONMENTS[rng.within(0, 1) as usize].to_owned();
        let name = format!("user {}", rng.within(1, NAMES));
        let machine = format!("machine {}", rng.within(1, NAMES));
        let hash = [rng.within(1, NAMES) as u8; 32];
        let user = Subject::user(&environment, &name);
        let command = match rng.within(0, 9) {
            0..=2 => Command::UserSet {
                environment,
                name,
                role: if rng.chance(500_000) {
                    Role::Reader
                } else {
                    Role::Admin
                },
            },
            3 => Command::UserRevoke { environment, name },
            4 | 5 => Command::SecretAdd {
                hash,
                purpose: match rng.within(0, 2) {
                    0 => Purpose::Login(user),
                    1 => Purpose::Bearer(user),
                    _ => Purpose::Workers,
                },
                lasts: rng.scaled(LASTS.0, LASTS.1),
                uses: rng.within(1, 2) as u32,
                authority: String::new(),
            },
            6 | 7 => Command::Enrol {
                hash: Some(hash),
                subject: rng.chance(500_000).then_some(Subject::Worker { machine }),
                until: None,
            },
            8 => Command::Enrol {
                hash: None,
                subject: Some(if rng.chance(500_000) {
                    user
                } else {
                    Subject::Worker { machine }
                }),
                until: None,
            },
            _ => Command::SecretUsed { hash },
        };
        self.operator_request(Request::command(command).expect("a client's command"));
    }
}
