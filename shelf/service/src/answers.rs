//! The two lists of what reps have answered in a visit: to actions, and to questions.

use rebound_core::command::Finish;
use rebound_core::limits::{ANSWERS_LAST, REPORT_LASTS};
use rebound_core::query::VisitView;
use rebound_core::reply::RequestError;
use rebound_core::state::visits::{ANSWERS, ASKED};
use rebound_core::types::Caller;
use rebound_service::backend::NodeError;
use rebound_service::documents::DocumentStore;
use rebound_shelf::visit::Answer;

/// A number that grows with each answer, and the answers of both lists.
pub async fn all_answers(
    documents: &DocumentStore,
    environment: &str,
    visit: &str,
) -> Result<(u64, Vec<Answer>), NodeError> {
    let (actions, questions) = (format!("{ANSWERS}{visit}"), format!("{ASKED}{visit}"));
    let (revision, mut all) = documents.json::<Vec<Answer>>(environment, &actions, 0).await?;
    let (more, asked) = documents.json::<Vec<Answer>>(environment, &questions, 0).await?;
    all.extend(asked);
    Ok((revision + more, all))
}

/// Puts an answer in the place of an earlier one to the same thing. Returns the new list.
pub async fn add_answer(
    documents: &DocumentStore,
    by: &Caller,
    prefix: &str,
    view: &VisitView,
    answer: &Answer,
) -> Result<Vec<Answer>, NodeError> {
    let visit = &view.row.id;
    // Without a record, nothing makes sure that a revision of the report gets the answer.
    let lasts = if view.is_recorded {
        ANSWERS_LAST
    } else {
        REPORT_LASTS
    };
    let name = format!("{prefix}{visit}");
    loop {
        let (after, mut all) = documents.json::<Vec<Answer>>(&by.environment, &name, 0).await?;
        all.retain(|one| one.action != answer.action);
        all.push(answer.clone());
        let content = serde_json::to_vec(&all).map_err(|_| RequestError::Unknown)?;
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
