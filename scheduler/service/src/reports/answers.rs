//! Stores what reps answer, and learns from the packs that they confirm. Start with [`Reports::answer`].

use rebound_core::command::Finish;
use rebound_core::limits::{ANSWERS_LAST, REPORT_LASTS};
use rebound_core::query::{GetPhotos, VisitView};
use rebound_core::reply::{CommandError, RequestError};
use rebound_core::state::visits::{ANSWERS, ASKED, VisitRef};
use rebound_core::types::{Caller, JobId};
use rebound_shelf::report::{BadAnswer, Report};
use rebound_shelf::visit::{Answer, Confirmed, Verdict};

use super::Reports;
use super::learnt::{Crop, Learnt};
use super::variety::Appearance;
use crate::backend::PhotoList;

/// What a rep says, before it is checked against the report.
pub struct RepAnswer {
    /// The id of an action, a retake or a question.
    pub id: String,
    pub verdict: Verdict,
    pub note: String,
    /// Which of the question's places shows the product, from 1.
    pub place: Option<u32>,
    /// The revision of the report that the rep saw; 0: the newest one that has the question.
    pub revision: u64,
    /// The digest of that part of the photo in the file store; `None`: a worker must cut it out.
    pub crop: Option<String>,
}

impl Reports {
    /// Records a rep's answer. The current report has it at once. Returns the id of the picture that the answer
    /// teaches. Safe to repeat, also after it has failed half-way.
    pub async fn answer(
        &self,
        by: &Caller,
        visit: VisitRef,
        said: RepAnswer,
    ) -> Result<Option<String>, RequestError> {
        let environment = &by.environment;
        let view = self.view(environment, visit).await?;
        let visit = view.row.id.as_str();
        let report = match said.verdict {
            Verdict::Yes | Verdict::No => Some(self.seen_report(environment, &view, &said).await?),
            _ => None,
        };
        let mut answer =
            Answer::checked(&said.id, said.verdict, said.place, report.as_ref()).map_err(rejected)?;
        answer.note = said.note;
        let mut questions = report.iter().flat_map(|report| &report.questions);
        let Some(question) = questions.find(|question| question.id == said.id) else {
            return self.add_answer(by, ANSWERS, &view, &answer).await.map(|_| None);
        };
        let mut new = None;
        if let Some(pack) = answer.confirmed.clone() {
            let crop = match said.crop {
                Some(digest) => Crop::Stored(digest),
                None => Crop::Uncut(self.whole_uri(environment, &pack).await?),
            };
            let appearance = Appearance::of(&self.seen(environment, pack.job, pack.task).await?, pack.area);
            new = Some(Learnt::new(
                by, view.now.0, visit, &said.id, pack, crop, appearance,
            ));
        }
        let _turn = self.answering.lock().await;
        let all = self.add_answer(by, ASKED, &view, &answer).await?;
        self.learn(by, visit, &question.sku, new.as_ref()).await?;
        // A pack is one product only, so it no longer teaches what the rep called it before.
        for earlier in all.iter().filter_map(|one| one.confirmed.as_ref()) {
            if new.as_ref().is_some_and(|new| contradicts(&new.pack, earlier)) {
                self.learn(by, visit, &earlier.sku, None).await?;
            }
        }
        Ok(new.map(|new| new.id))
    }

    /// What reps have answered in a visit, and a number that grows with each answer.
    pub(super) async fn answers(
        &self,
        environment: &str,
        visit: &str,
    ) -> Result<(u64, Vec<Answer>), RequestError> {
        let (revision, mut all) = self.open_answers(environment, ANSWERS, visit).await?;
        let (more, asked) = self.open_answers(environment, ASKED, visit).await?;
        all.extend(asked);
        Ok((revision + more, all))
    }

    /// The report in which the rep saw a question. The stored one comes first: a new one may have other places.
    async fn seen_report(
        &self,
        environment: &str,
        view: &VisitView,
        answer: &RepAnswer,
    ) -> Result<Report, RequestError> {
        // Until the visit is finished, the rep sees a preliminary report, and not the stored one.
        if answer.revision > 0 || (view.report.is_some() && view.row.state.is_finished()) {
            let report = self
                .revision(environment, &view.row.id, answer.revision)
                .await?
                .parse()?;
            // Answers that the newest revision lacks may have made room for more questions.
            let is_older = u64::from(report.revision) < view.row.report;
            if is_older || report.questions.iter().any(|question| question.id == answer.id) {
                return Ok(report);
            }
        }
        self.current(environment, view, false).await?.parse()
    }

    /// The URI of a pack's photo as it was submitted. If the job has expired, only the part before the query is known.
    pub(super) async fn whole_uri(
        &self,
        environment: &str,
        pack: &Confirmed,
    ) -> Result<String, RequestError> {
        let query = GetPhotos {
            job: JobId(pack.job),
            task: pack.task,
        };
        match self.load(environment, query).await {
            Ok(PhotoList { first, photos }) => {
                let found = (first..).zip(photos.iter()).find(|(task, _)| *task == pack.task);
                Ok(found.map_or(pack.uri.as_str(), |(_, uri)| uri).to_owned())
            }
            Err(RequestError::Rejected(_)) => Ok(pack.uri.clone()),
            Err(refused) => Err(refused),
        }
    }

    /// Puts an answer in the place of an earlier one to the same thing. Returns the new list.
    async fn add_answer(
        &self,
        by: &Caller,
        prefix: &str,
        view: &VisitView,
        answer: &Answer,
    ) -> Result<Vec<Answer>, RequestError> {
        let visit = &view.row.id;
        // Without a record, nothing makes sure that a revision of the report gets the answer.
        let lasts = if view.is_recorded {
            ANSWERS_LAST
        } else {
            REPORT_LASTS
        };
        let name = format!("{prefix}{visit}");
        loop {
            let (after, mut all) = self.open_answers(&by.environment, prefix, visit).await?;
            all.retain(|one| one.action != answer.action);
            all.push(answer.clone());
            let content = serde_json::to_vec(&all).map_err(|_| RequestError::Unknown)?;
            let finish = Finish {
                lasts,
                ..Finish::default()
            };
            let written = self.put_for(by, &name, after, content, finish);
            match written.await {
                // Another answer was written concurrently: read the answers again, and retry.
                Err(RequestError::Rejected(CommandError::Changed { .. })) => {}
                written => return written.map(|_| all),
            }
        }
    }

    /// The revision of one list of answers, and the list.
    async fn open_answers(
        &self,
        environment: &str,
        prefix: &str,
        visit: &str,
    ) -> Result<(u64, Vec<Answer>), RequestError> {
        let found = self.open(environment, &format!("{prefix}{visit}"), 0).await?;
        Ok(found.map_or((0, Vec::new()), |found| {
            let all = serde_json::from_slice(&found.content).unwrap_or_else(|why| {
                tracing::error!(environment, visit, %why, "answers cannot be read: reports are made without them");
                Vec::new()
            });
            (found.revision, all)
        }))
    }
}

/// True if both name the same pack as different products.
fn contradicts(a: &Confirmed, b: &Confirmed) -> bool {
    (a.job, a.task, a.area) == (b.job, b.task, b.area) && a.sku != b.sku
}

fn rejected(bad: BadAnswer) -> CommandError {
    let field = match bad {
        BadAnswer::NoSuchQuestion(_) => "action",
        BadAnswer::NotYesOrNo => "verdict",
        _ => "place",
    };
    CommandError::Invalid {
        field,
        why: bad.to_string(),
    }
}
