//! The environment that a call names.

use tonic::metadata::{Ascii, MetadataValue};

use crate::ClientError;

/// The name of an environment, as calls send it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct EnvironmentName(MetadataValue<Ascii>);

impl EnvironmentName {
    /// Checks a name.
    ///
    /// # Errors
    ///
    /// [`ClientError::Rejected`] if the name has characters that are not ASCII, or control characters: no environment
    /// has such a name.
    pub fn new(name: &str) -> Result<EnvironmentName, ClientError> {
        let is_text = name.bytes().all(|byte| (b' '..=b'~').contains(&byte));
        let value = MetadataValue::try_from(name).ok().filter(|_| is_text);
        value.map(EnvironmentName).ok_or_else(|| ClientError::Rejected {
            message: format!("{name:?} has characters that are not printable ASCII"),
            field: "environment".to_owned(),
            expected_offset: 0,
        })
    }

    /// The name.
    pub fn as_str(&self) -> &str {
        self.0.to_str().unwrap_or_default()
    }

    /// The value of the header.
    pub(crate) fn header(&self) -> MetadataValue<Ascii> {
        self.0.clone()
    }
}
