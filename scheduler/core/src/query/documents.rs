//! Reads of documents, such as catalogues and reports. Their content is on disk.

use std::ops::Range;

use super::{Context, Query, page_size};
use crate::command::Sent;
use crate::limits::LIST_MAX;
use crate::reply::CommandError;
use crate::state::past::{Kind, Lookup, Scan, Take};
use crate::state::visits::REPORT;
use crate::state::work::documents::Document;
use crate::types::EntryId;

/// The content of a document's revision.
#[derive(Clone, Debug)]
pub struct GetDocument {
    /// The document's name.
    pub name: String,
    /// The number of the revision; 0: the newest one.
    pub revision: u64,
    /// If set, only this part of the content.
    pub part: Option<u32>,
}

impl Query for GetDocument {
    type Output = FetchDocument;

    fn lookup(&self, cx: &Context<'_>) -> Option<Lookup> {
        Take::Heads.of(cx.state.scan_document(cx.env_with_past()?, &self.name))
    }

    fn run(&self, cx: &Context<'_>) -> Result<Self::Output, CommandError> {
        let (documents, name) = (&cx.state.documents, self.name.as_str());
        let found = cx.env().and_then(|env| match self.revision {
            0 => documents.newest(env, name),
            asked => documents
                .revisions(env, name)
                .find(|(number, _)| *number == asked),
        });
        let (revision, document) = found.ok_or_else(|| missing(name, self.revision))?;
        let parts = match self.part {
            None => 0..document.parts,
            Some(part) if part < document.parts => part..part + 1,
            Some(part) => return Err(missing(&format!("part {part} of {name}"), revision)),
        };
        Ok(FetchDocument {
            revision,
            document: Box::new(document.clone()),
            parts,
        })
    }
}

/// The parts of an incomplete revision that have arrived.
#[derive(Clone, Debug)]
pub struct GetUpload {
    /// The document's name.
    pub name: String,
    /// The upload's id.
    pub upload: EntryId,
}

impl Query for GetUpload {
    type Output = FetchDocument;

    fn lookup(&self, _: &Context<'_>) -> Option<Lookup> {
        None
    }

    fn run(&self, cx: &Context<'_>) -> Result<Self::Output, CommandError> {
        let GetUpload { name, upload } = self;
        let document = cx
            .env()
            .and_then(|env| cx.state.documents.upload(env, name, *upload));
        let document = document.ok_or_else(|| missing(&format!("upload {upload} of {name}"), 0))?;
        Ok(FetchDocument {
            revision: 0,
            parts: 0..document.parts,
            document: Box::new(document),
        })
    }
}

/// Which content to read from the disk.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FetchDocument {
    /// The number of the revision; 0 for an upload.
    pub revision: u64,
    /// What the state knows of the revision.
    pub document: Box<Document>,
    /// Which parts to read.
    pub parts: Range<u32>,
}

/// Documents, each with its name, the number of its newest revision, and what the state knows of that revision.
#[derive(Clone, Debug)]
pub struct ListDocuments {
    /// Only names that begin with this and are longer. Of past visits it lists only reports, and only for [`REPORT`].
    pub prefix: String,
    /// Only names that sort after this.
    pub after: String,
    /// At most [`LIST_MAX`]; 0 means that maximum.
    pub limit: u32,
    /// Only documents whose newest revision has a receiver but has not reached it. This includes revisions that the
    /// cluster no longer tries to send.
    pub unsent: bool,
}

impl Query for ListDocuments {
    type Output = Vec<(String, u64, Document)>;

    fn lookup(&self, cx: &Context<'_>) -> Option<Lookup> {
        let env = cx.env_with_past().filter(|_| self.prefix == REPORT)?;
        let list = if self.unsent {
            Kind::Unsent.key(env)
        } else {
            Kind::Id.key(env).text("")
        };
        let first = list
            .clone()
            .text(self.after.strip_prefix(REPORT).unwrap_or_default())
            .end();
        Take::Heads.of([Scan::first(
            page_size(self.limit, LIST_MAX) as usize,
            first..list.end(),
        )])
    }

    fn run(&self, cx: &Context<'_>) -> Result<Self::Output, CommandError> {
        let Some(env) = cx.env() else {
            return Ok(Vec::new());
        };
        let all = cx
            .state
            .documents
            .of(env, self.after.as_str().max(self.prefix.as_str()));
        let is_wanted =
            |one: &Document| !self.unsent || matches!(one.sent, Some(Sent::NotYet | Sent::GivenUp));
        let some = all
            .take_while(|(name, ..)| name.starts_with(&self.prefix))
            .filter(|(.., one)| is_wanted(one))
            .take(page_size(self.limit, LIST_MAX) as usize);
        Ok(some
            .map(|(name, number, one)| (name.to_owned(), number, one.clone()))
            .collect())
    }
}

/// The revisions of a document that the cluster still stores, the oldest first, in the form of [`ListDocuments`].
#[derive(Clone, Debug)]
pub struct ListRevisions {
    /// The document's name.
    pub name: String,
}

impl Query for ListRevisions {
    type Output = Vec<(String, u64, Document)>;

    fn lookup(&self, cx: &Context<'_>) -> Option<Lookup> {
        Take::Heads.of(cx.state.scan_document(cx.env_with_past()?, &self.name))
    }

    fn run(&self, cx: &Context<'_>) -> Result<Self::Output, CommandError> {
        let all = cx
            .env()
            .into_iter()
            .flat_map(|env| cx.state.documents.revisions(env, &self.name));
        Ok(all
            .map(|(number, one)| (self.name.clone(), number, one.clone()))
            .collect())
    }
}

fn missing(name: &str, revision: u64) -> CommandError {
    CommandError::Missing {
        what: match revision {
            0 => name.to_owned(),
            _ => format!("{name} with revision {revision}"),
        },
    }
}
