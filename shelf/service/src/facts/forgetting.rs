//! Takes the handles of forgotten people out of the files of facts. Start with [`Facts::forget_people`].
//!
//! Other answers get their names when they are served. These files leave the cluster as they are, so they are written anew.

use std::collections::BTreeMap;

use jiff::civil::Date;
use rebound_insight::Day;
use rebound_service::{ApiError, ErrorCode};

use super::keeper::{PAUSE, PAUSE_MAX, failed};
use super::{Facts, unless_lost};
use crate::notes;

/// The note that says how many forgotten people the facts are free of.
const DONE: &str = "forgotten";

impl Facts {
    pub(super) async fn keep_forgetting(&self) {
        let mut changes = self.users.changes();
        loop {
            tokio::time::sleep(PAUSE).await;
            for environment in self.users.environments_where(|holder| holder.person.is_forgotten) {
                if let Err(why) = self.forget_people(&environment).await {
                    failed(
                        &environment,
                        &why.message,
                        "facts still name a forgotten person; it is tried again",
                    );
                    changes.mark_changed();
                    tokio::time::sleep(PAUSE_MAX).await;
                }
            }
            let _ = changes.changed().await;
        }
    }

    /// Returns when no listed file names a forgotten person. Safe to repeat, and quick if nothing is left to do.
    pub(crate) async fn forget_people(&self, environment: &str) -> Result<(), ApiError> {
        let pseudonyms = self.users.people(environment).pseudonyms();
        if pseudonyms.is_empty()
            || notes::read::<usize>(&self.documents, environment, DONE).await? >= pseudonyms.len()
        {
            return Ok(());
        }
        // Reports that are being taken in may still bring her handle. Later ones do not.
        drop(self.writing.lock(environment).await);
        let mut outcome = Ok(());
        for date in self.days(environment).await?.into_keys() {
            match self.forget_on(environment, date, &pseudonyms).await {
                Err(lost) if lost.code == ErrorCode::NotFound => outcome = Err(lost),
                other => other?,
            }
        }
        outcome?;
        self.want_sums(environment, None).await;
        let _writing = self.writing.lock(environment).await;
        Ok(
            notes::change(&self.documents, environment, DONE, |done: &mut usize| {
                *done = pseudonyms.len().max(*done)
            })
            .await?,
        )
    }

    async fn forget_on(
        &self,
        environment: &str,
        date: Date,
        pseudonyms: &BTreeMap<String, String>,
    ) -> Result<(), ApiError> {
        let _writing = self.writing.lock(environment).await;
        let mut day = self.day(environment, date).await?;
        let (files, names) = (
            self.fetch(environment, date, &day.files).await?,
            pseudonyms.clone(),
        );
        if let Some(renamed) = self.compute(move || Day::open(&files)?.renamed(&names)).await? {
            (day.files, day.copied) = (Vec::new(), false);
            for file in renamed {
                day.files.push(self.put(environment, file).await?);
            }
            self.set_days(environment, [(date, day)].into()).await?;
        }
        unless_lost(
            self.edit_sample(environment, date, |sample, _| sample.rename(pseudonyms))
                .await,
        )
    }
}
