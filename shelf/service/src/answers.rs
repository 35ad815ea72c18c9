//! The two lists of what reps have answered in a visit: to actions, and to questions. The second also has the
//! visit's corrections, from cluster version 13 on.

use rebound_core::command::Finish;
use rebound_core::limits::{ANSWERS_LAST, REPORT_LASTS};
use rebound_core::query::VisitView;
use rebound_core::reply::RequestError;
use rebound_core::state::visits::{ANSWERS, ASKED};
use rebound_core::types::Caller;
use rebound_service::backend::NodeError;
use rebound_service::documents::DocumentStore;
use rebound_shelf::correction::Correction;
use rebound_shelf::visit::Answer;
use serde::{Deserialize, Serialize};

/// What people have said in a visit, oldest first.
#[derive(Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct Said {
    pub answers: Vec<Answer>,
    pub corrections: Vec<Correction>,
}

impl Said {
    /// Puts an answer in the place of an earlier one to the same thing.
    pub fn add(&mut self, answer: &Answer) {
        self.answers.retain(|earlier| earlier.action != answer.action);
        self.answers.push(answer.clone());
    }

    /// What each correction still teaches.
    pub fn lessons(&self) -> Vec<Correction> {
        let all = &self.corrections;
        all.iter().map(|one| one.lesson(all, &self.answers)).collect()
    }

    fn json(&self) -> serde_json::Result<Vec<u8>> {
        let answers = self.answers.iter().map(Entry::Answer);
        let all: Vec<Entry<&Answer, &Correction>> = answers
            .chain(self.corrections.iter().map(Entry::Correction))
            .collect();
        serde_json::to_vec(&all)
    }
}

/// An element of a stored list.
#[derive(Serialize, Deserialize)]
#[serde(untagged)]
enum Entry<A, C> {
    Answer(A),
    Correction(C),
}

/// A number that grows with each answer, and the content of both lists.
pub async fn all_answers(
    documents: &DocumentStore,
    environment: &str,
    visit: &str,
) -> Result<(u64, Said), NodeError> {
    let (revision, mut all) = read_list(documents, environment, ANSWERS, visit).await?;
    let (more, asked) = read_list(documents, environment, ASKED, visit).await?;
    all.answers.extend(asked.answers);
    all.corrections = asked.corrections;
    Ok((revision + more, all))
}

/// The revision and the content of one list.
pub async fn read_list(
    documents: &DocumentStore,
    environment: &str,
    prefix: &str,
    visit: &str,
) -> Result<(u64, Said), NodeError> {
    let name = format!("{prefix}{visit}");
    let (revision, entries) = documents
        .json::<Vec<Entry<Answer, Correction>>>(environment, &name, 0)
        .await?;
    let mut said = Said::default();
    for entry in entries {
        match entry {
            Entry::Answer(answer) => said.answers.push(answer),
            Entry::Correction(correction) => said.corrections.push(correction),
        }
    }
    Ok((revision, said))
}

/// Returns the new list. Writes nothing if `change` changes nothing.
pub async fn change_list(
    documents: &DocumentStore,
    by: &Caller,
    prefix: &str,
    view: &VisitView,
    change: impl Fn(&mut Said),
) -> Result<Said, NodeError> {
    let visit = &view.row.id;
    // Without a record, nothing makes sure that a revision of the report gets the answer.
    let lasts = if view.is_recorded {
        ANSWERS_LAST
    } else {
        REPORT_LASTS
    };
    let name = format!("{prefix}{visit}");
    loop {
        let (after, before) = read_list(documents, &by.environment, prefix, visit).await?;
        let mut all = before.clone();
        change(&mut all);
        if all == before {
            return Ok(all);
        }
        let content = all.json().map_err(|_| RequestError::Unknown)?;
        let finish = Finish {
            lasts,
            ..Finish::default()
        };
        let written = documents.put_for(by, &name, after, content, finish);
        match written.await {
            // Another answer was written concurrently: read the answers again, and retry.
            Err(why) if why.is_changed() => {}
            written => return written.map(|_| all),
        }
    }
}
