//! Keeps which packs were unticked, skipped or called no pack. A mark has a place, and no picture.

use rebound_service::backend::NodeError;
use rebound_service::documents::DocumentStore;
use rebound_shelf::correction::Place;
use rebound_shelf::teaching::Mark;

use crate::notes;

const MARKS: &str = "teaching/marks";
/// Maximum number of marks. The oldest go.
const MARKS_MAX: usize = 1_000;

/// An environment's marks, oldest first. If they are damaged, their packs are asked about again.
pub async fn all(documents: &DocumentStore, environment: &str) -> Result<Vec<(Place, Mark)>, NodeError> {
    notes::read(documents, environment, MARKS).await
}

/// A pack keeps the products that it is not. Of its other marks, the latest counts. `None` takes all back.
pub async fn add(
    documents: &DocumentStore,
    environment: &str,
    new: &[(Place, Option<Mark>)],
) -> Result<(), NodeError> {
    if new.is_empty() {
        return Ok(());
    }
    notes::change(documents, environment, MARKS, |marks: &mut Vec<(Place, Mark)>| {
        for (place, new) in new {
            marks.retain(|(at, old)| {
                at != place || (matches!(old, Mark::Not(_)) && new.as_ref().is_some_and(|new| new != old))
            });
            marks.extend(new.clone().map(|new| (*place, new)));
        }
        marks.drain(..marks.len().saturating_sub(MARKS_MAX));
    })
    .await
}
