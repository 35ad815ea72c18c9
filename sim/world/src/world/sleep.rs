//! Sends a job at the moment at which its environment goes to sleep or wakes. Chance alone rarely hits that moment.

use rebound_core::command::{Command, Open};
use rebound_core::replica::{Persist, decode_entry, parse_log_entry};
use rebound_core::types::SECOND;
use rebound_core::write::Write;

use super::{Requester, SimEvent, World};

fn has_sleep(persist: &Persist) -> bool {
    persist.entries.iter().any(|(_, bytes)| {
        let (.., data) = parse_log_entry(bytes).expect("readable");
        let entry = decode_entry(&data).expect("readable");
        entry.is_some_and(|entry| matches!(entry.command, Command::Sleep(_)))
    })
}

impl World {
    /// If the leader writes a `Sleep`, sends it a job before that entry is applied.
    pub(super) fn watch_for_sleep(&mut self, server: u64, persist: &Persist) {
        let may_sleep = self.faults.features.night.is_some() && !self.calm;
        if may_sleep && self.leader() == Some(server) && has_sleep(persist) {
            self.schedule_at(self.now, SimEvent::BehindSleep { server });
        }
    }

    pub(super) fn submit_behind_sleep(&mut self, server: u64) {
        if let Some(night) = self.faults.features.night {
            let open = Open {
                spec: self.clients[0].open().spec,
                photos: std::iter::once("file:///sim/uploads/night.jpg").collect(),
                close: true,
                ..Open::default()
            };
            self.send_request(
                server,
                Requester::Rep(night.environment),
                0,
                SECOND,
                open.into_request(),
            );
        }
    }
}
