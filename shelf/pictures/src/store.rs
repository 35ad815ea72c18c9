//! Where an import keeps pictures. Start with [`FileStore`].

use std::fmt::Display;

use bytes::Bytes;
use rebound_client::{Client, ClientError};

/// The cluster's file store, as the command line or the HTTP API reaches it. A file is named by its digest.
pub trait FileStore {
    type Error: Display;

    /// True if the import must fail. After another error it goes on without the pictures.
    fn is_fatal(error: &Self::Error) -> bool;
    /// Those of these files that must be stored.
    fn missing(&self, digests: &[String]) -> impl Future<Output = Result<Vec<String>, Self::Error>>;
    /// Stores a file.
    fn put(&self, digest: String, content: Bytes) -> impl Future<Output = Result<(), Self::Error>>;
    /// The content of a file; `None` if there is none.
    fn get(&self, digest: &str) -> impl Future<Output = Result<Option<Bytes>, Self::Error>>;
}

impl FileStore for Client {
    type Error = ClientError;

    /// Lists must import also where servers are too old to have a file store.
    fn is_fatal(error: &ClientError) -> bool {
        matches!(error, ClientError::Denied { .. })
    }

    async fn missing(&self, digests: &[String]) -> Result<Vec<String>, ClientError> {
        self.missing_files(digests).await
    }

    async fn put(&self, _: String, content: Bytes) -> Result<(), ClientError> {
        self.put_file(content).await.map(drop)
    }

    async fn get(&self, digest: &str) -> Result<Option<Bytes>, ClientError> {
        match self.file(digest).await {
            Err(ClientError::NotFound { .. }) => Ok(None),
            found => found.map(Some),
        }
    }
}
