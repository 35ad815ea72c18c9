//! Moves and deletes visits.
//!
//! A move makes the next report due, and all else follows from that. A deletion leaves a document under [`DELETED`] for
//! as long as a report lasts. Any leader finds it, removes the visit's facts and tells the receivers. It also keeps the
//! id from being used again.

use super::{DELETED, ID_LABEL, VISIT_LABEL, Visit, VisitKey, VisitRef};
use crate::command::{Finish, Part};
use crate::limits::REPORT_LASTS;
use crate::reply::CommandError;
use crate::state::work::past::DOCUMENTS;
use crate::state::{Context, State};
use crate::types::EnvId;

impl State {
    pub(crate) fn is_deleted(&self, env: EnvId, id: &str) -> bool {
        self.documents.newest(env, &format!("{DELETED}{id}")).is_some()
    }

    fn existing(&self, key: &VisitKey) -> Result<&Visit, CommandError> {
        self.visits
            .table
            .get(key)
            .ok_or_else(|| VisitRef::Id(key.1.clone()).missing())
    }

    pub(super) fn move_visit(
        &mut self,
        context: &Context,
        key: &VisitKey,
        from: &str,
        to: &str,
    ) -> Result<(), CommandError> {
        let (visit, address) = (self.existing(key)?, format!("{}@{to}", key.1));
        if visit.store == to {
            return Ok(());
        }
        if visit.store != from {
            return Err(CommandError::Changed {
                field: "store",
                what: "visit",
            });
        }
        // Commands could no longer tell the two apart.
        if visit.name == key.1 && self.visit(key.0, &address).is_some() {
            let why = format!("visit {address} has the same name; delete one of the two");
            return Err(CommandError::Invalid { field: "store", why });
        }
        self.update_visit(key, |visit| {
            (visit.store, visit.changed) = (to.to_owned(), context.id)
        });
        Ok(())
    }

    /// The visit's jobs end and leave it. They expire like any others.
    pub(super) fn delete_visit(
        &mut self,
        context: &mut Context,
        key: &VisitKey,
        send: bool,
    ) -> Result<(), CommandError> {
        let (env, id) = (key.0, key.1.as_str());
        if self.is_deleted(env, id) {
            return Ok(());
        }
        let finish = Finish {
            basis: 0,
            note: self.existing(key)?.date.to_string(),
            lasts: REPORT_LASTS,
            send,
        };
        let trace = Part {
            name: format!("{DELETED}{id}"),
            after: 0,
            upload: 0,
            number: 0,
            content: Default::default(),
            finish: Some(finish),
        };
        // Only this step can be refused, so it comes first.
        self.write_part(context, &trace)?;
        for job in self.visits.jobs.remove(key).unwrap_or_default() {
            let labels = &mut self.jobs.get_mut(env, job).expect("a visit's job").labels;
            labels.retain(|(label, _)| label != VISIT_LABEL && label != ID_LABEL);
            self.cancel(context, job)?;
        }
        for prefix in DOCUMENTS {
            let name = format!("{prefix}{id}");
            self.documents.remove_before(context, env, &name, u64::MAX);
            self.documents.drop_upload(context, &(env, name));
        }
        self.uploads.orphan(key);
        self.visits.remove(key);
        self.past.begin_epoch(env);
        self.update_due(key);
        Ok(())
    }
}
