//! Small documents in JSON that the service can do without. A damaged one has its alarm, and counts as empty.

use rebound_core::command::Finish;
use rebound_core::limits::REPORT_LASTS;
use rebound_core::reply::RequestError;
use rebound_service::backend::NodeError;
use rebound_service::documents::{DocumentStore, unless_damaged};
use serde::Serialize;
use serde::de::DeserializeOwned;

pub async fn read<T: DeserializeOwned + Default>(
    documents: &DocumentStore,
    environment: &str,
    name: &str,
) -> Result<T, NodeError> {
    Ok(unless_damaged(documents.json(environment, name, 0).await)?.1)
}

/// Writes nothing if `change` changes nothing. The caller must be the only writer.
pub async fn change<T>(
    documents: &DocumentStore,
    environment: &str,
    name: &str,
    change: impl FnOnce(&mut T),
) -> Result<(), NodeError>
where
    T: Serialize + DeserializeOwned + Default + Clone + PartialEq,
{
    let before = read::<T>(documents, environment, name).await?;
    let mut value = before.clone();
    change(&mut value);
    if value != before {
        write(documents, environment, name, &value).await?;
    }
    Ok(())
}

/// The caller must be the only writer.
pub async fn write(
    documents: &DocumentStore,
    environment: &str,
    name: &str,
    value: &impl Serialize,
) -> Result<(), NodeError> {
    let content = serde_json::to_vec(value).map_err(|_| RequestError::Unknown)?;
    let (after, finish) = (
        documents.newest(environment, name).await?,
        Finish {
            lasts: REPORT_LASTS,
            ..Finish::default()
        },
    );
    documents
        .put(environment, name, after, content, finish)
        .await
        .map(drop)
}
