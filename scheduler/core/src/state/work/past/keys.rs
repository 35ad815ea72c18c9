//! The keys of past records. Visits in memory are listed by the same keys, so both are in one order.

use std::ops::Range;

use crate::records::key::Key;
use crate::state::number::PAST_RECORDS;

/// The kinds of past records, each with the fields of its key. Behind them, every key has the visit's *number*: the id of
/// its newest report. All kinds but the first two are indexes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(u8)]
pub(crate) enum Kind {
    /// The visit's record and those of its documents.
    Head = 1,
    /// Its jobs and photos.
    Work = 2,
    /// Environment, an empty text, id.
    Id = 3,
    /// Environment, rep, id.
    IdOfRep = 4,
    /// Environment, store, id.
    IdOfStore = 5,
    /// Like the last three, with the date and the time of the opening before the id.
    Date = 6,
    DateOfRep = 7,
    DateOfStore = 8,
    /// Environment, name, store, id. Only if the id is not the name.
    Name = 9,
    /// Environment, name, date, store. Only while the visit takes photos.
    NameAndDate = 10,
    /// Likewise, with the date of the last job.
    NameAndLastJob = 11,
    /// Environment, time of a report's revision.
    Report = 12,
    /// Environment, id. Only if the receiver never took the newest report.
    Unsent = 13,
    /// Job.
    Job = 14,
    /// Environment, job.
    JobOfEnv = 15,
    /// Environment, cost, job.
    Cost = 16,
    /// Upload. The value says whether its file is kept.
    File = 17,
    /// The first end of a job.
    JobEnd = 18,
    /// The first expiry of a document.
    DocumentEnd = 19,
    /// Environment, arrival of the oldest kept photo.
    PhotoAdded = 20,
    /// Environment, hash of a photo, an empty text, id.
    Photo = 21,
}

/// A key, or its beginning.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct PastKey(pub(super) Vec<u8>);

impl Kind {
    /// The key of this kind with these first fields.
    pub(crate) fn key(self, fields: impl Key) -> PastKey {
        let mut bytes = Vec::with_capacity(64);
        bytes.extend([PAST_RECORDS, self as u8]);
        PastKey(bytes).with(fields)
    }
}

impl PastKey {
    pub(crate) fn with(mut self, fields: impl Key) -> PastKey {
        fields.put(&mut self.0);
        self
    }

    /// Adds a text, which may be unchecked input.
    pub(crate) fn text(self, text: &str) -> PastKey {
        self.text_from(text).with(0u8)
    }

    /// Adds the beginning of a text.
    pub(crate) fn text_from(mut self, text: &str) -> PastKey {
        self.0.extend_from_slice(text.as_bytes());
        self
    }

    /// The text with which the key ends, behind another text.
    pub(crate) fn last_text(&self) -> &str {
        let text = self.0.rsplit(|byte| *byte == 0).nth(1);
        text.and_then(|text| str::from_utf8(text).ok())
            .unwrap_or_default()
    }

    /// The first key behind all that begin with this one.
    pub(crate) fn end(mut self) -> PastKey {
        while self.0.pop_if(|last| *last == u8::MAX).is_some() {}
        *self.0.last_mut().expect("a key has its kind") += 1;
        self
    }

    /// All keys that begin with this one.
    pub(crate) fn all(self) -> Range<PastKey> {
        self.clone()..self.end()
    }
}
