//! The operator's rare requests: settings, addresses, the audit log, the clock, brakes, bans and places of photos.

use rebound_core::command::{AuditedCall, SetQuota};
use rebound_core::limits::{AUDIT_DAYS_MAX, AUDIT_DAYS_MIN, EXPIRE_ROWS_MAX};
use rebound_core::place::Place;
use rebound_core::replica::Request;
use rebound_core::state::{Founder, Setting};
use rebound_core::types::{Pool, ReplicaId, SECOND, Time};
use rebound_core::write::{AuditCalls, AuditFor, Ban, Thaw, Write};
use rebound_sim::rng::Rng;

use super::World;
use super::buying::pools;
use crate::faults::FaultKind;
use crate::hosts::Clocks;

/// Each time the operator acts: the chance of a chore, in ppm.
const CHORE_PPM: u64 = 60_000;

impl World {
    pub(super) fn do_chore(&mut self, rng: &mut Rng) {
        let Some(state) = self.newest_state().filter(|_| rng.chance(CHORE_PPM)) else {
            return;
        };
        let lag = Clocks::default()
            .now(self.now)
            .wall
            .0
            .saturating_sub(state.now().0);
        let request = match rng.within(0, 8) {
            // The checks take the other settings as fixed.
            0 => Request::Settings(vec![(Setting::ExpireRows, rng.scaled(1, EXPIRE_ROWS_MAX as u64))]),
            1 => Request::MoveMember(Founder {
                client: format!("moved-{}:client", rng.within(1, 3)),
                ..Founder::named(ReplicaId(rng.within(1, self.count_servers())))
            }),
            2 => {
                let days = rng.within(AUDIT_DAYS_MIN.into(), AUDIT_DAYS_MAX.into()) as u32;
                AuditFor { days }.into_request()
            }
            3 => {
                let calls = vec![AuditedCall {
                    call: "Jobs/Cancel".into(),
                    why: "no credentials".into(),
                    times: rng.within(1, 5) as u32,
                    ..AuditedCall::default()
                }];
                AuditCalls { calls }.into_request()
            }
            // A long step would end keys and waits on which clients and agents still count.
            4 if lag < SECOND && self.faults.of(FaultKind::Clock).is_none() => Request::AcceptClock,
            5 if self.buying.is_some() => Thaw.into_request(),
            6 | 7 if self.buying.is_some() => {
                let all: Vec<Pool> = pools().collect();
                let until = Time(state.now().0 + rng.within(1, 60) * SECOND);
                let ban = Ban {
                    pool: rng.pick(&all).expect("not empty").clone(),
                    until: rng.chance(750_000).then_some(until),
                    why: "its machines are slow".into(),
                };
                ban.into_request()
            }
            8 => change_place(rng).into_request(),
            _ => return,
        };
        self.operator_request(request);
    }
}

/// Adds or removes a place of one of two environments that have no jobs. Some of the places overlap.
fn change_place(rng: &mut Rng) -> SetQuota {
    let uri = rng
        .pick(&["s3://archive/", "s3://archive/north/", "s3://archive/south/"])
        .expect("not empty");
    let places = vec![Place::parse(uri).expect("a valid place")];
    let (add_places, remove_places) = if rng.chance(750_000) {
        (places, Vec::new())
    } else {
        (Vec::new(), places)
    };
    SetQuota {
        name: format!("archive-{}", rng.within(1, 2)),
        add_places,
        remove_places,
        ..SetQuota::default()
    }
}
