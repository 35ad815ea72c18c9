//! Something outside a server that holds objects, and has bad spells: a folder, a bucket, a receiver.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::{Mutex, MutexGuard};

use bytes::Bytes;
use rebound_core::types::{MILLISECOND, SECOND};

use crate::process::Process;
use crate::world::{chance, draw, note, now, wait};

pub type Objects = BTreeMap<String, Bytes>;

#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Trouble {
    Refuses,
    /// A call has its effect, and fails.
    LosesReplies,
    Hangs,
    IsSlow,
    /// What it holds is whole, but a read changes a bit.
    Garbles,
}

#[derive(Default)]
pub struct Device {
    objects: Mutex<Objects>,
    /// The trouble, the share of calls that meet it in percent, and its end.
    spell: Mutex<Option<(Trouble, u64, u64)>>,
    /// Which of the next calls it refuses. The very next one is 0.
    pub refuses: Mutex<Range<usize>>,
    /// True if it refuses the call of the next test restore.
    pub refuses_test: Mutex<bool>,
    /// The object that it lists, and lets nobody read.
    pub withheld: Mutex<Option<String>>,
}

impl Device {
    pub fn objects(&self) -> MutexGuard<'_, Objects> {
        self.objects.lock().unwrap()
    }

    /// Fails for the object that is withheld.
    pub fn gives(&self, path: &str) -> Result<(), String> {
        if self.withheld.lock().unwrap().as_deref() == Some(path) {
            return Err("access is denied".to_owned());
        }
        Ok(())
    }

    /// The objects that can be read.
    pub fn readable(&self) -> Objects {
        let mut all = self.objects().clone();
        all.retain(|path, _| self.gives(path).is_ok());
        all
    }

    pub fn suffer(&self, trouble: Trouble, percent: u64, time: u64) {
        *self.spell.lock().unwrap() = Some((trouble, percent, now() + time));
    }

    /// The trouble that a call meets now.
    pub fn trouble(&self) -> Option<Trouble> {
        let mut calls = self.refuses.lock().unwrap();
        let is_due = calls.contains(&0);
        *calls = calls.start.saturating_sub(1)..calls.end.saturating_sub(1);
        if is_due {
            return Some(Trouble::Refuses);
        }
        let (trouble, percent, until) = (*self.spell.lock().unwrap())?;
        (now() < until && chance(percent)).then_some(trouble)
    }

    /// Makes a call with a time limit.
    pub async fn call<T>(
        &self,
        by: &Process,
        limit: u64,
        effect: impl FnOnce(&mut Objects) -> T,
    ) -> Result<T, String> {
        let trouble = self.trouble();
        wait(match trouble {
            Some(Trouble::Hangs) => limit,
            Some(Trouble::IsSlow) => draw(0..4 * SECOND),
            _ => MILLISECOND,
        })
        .await;
        by.runs().await;
        let failure = match trouble {
            Some(Trouble::Refuses) => "a call is refused",
            Some(Trouble::Hangs) => "a call hangs",
            Some(Trouble::LosesReplies) => {
                effect(&mut self.objects());
                "a reply is lost"
            }
            _ => return Ok(effect(&mut self.objects())),
        };
        note(failure, "");
        Err(failure.to_owned())
    }

    /// Content as a read gives it.
    pub fn as_read(&self, content: Bytes) -> Bytes {
        if self.trouble() != Some(Trouble::Garbles) {
            return content;
        }
        note("a read is garbled", "");
        damaged(&content)
    }
}

/// The same content with one changed bit.
pub fn damaged(content: &[u8]) -> Bytes {
    let mut content = content.to_vec();
    let at = draw(0..content.len() as u64);
    content[at as usize] ^= 1;
    content.into()
}

pub fn keys(objects: &Objects, prefix: &str) -> Vec<String> {
    let from_there = objects.range(prefix.to_owned()..).map(|(key, _)| key);
    from_there
        .take_while(|key| key.starts_with(prefix))
        .cloned()
        .collect()
}
