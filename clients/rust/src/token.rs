//! The token of a client that has no certificate.

use std::fmt;

use tonic::metadata::{Ascii, MetadataValue};

use crate::ClientError;

/// A bearer token that authenticates the caller. Debug output does not show it.
#[derive(Clone)]
pub struct Token(MetadataValue<Ascii>);

impl Token {
    /// Parses a token that `rebound user add --token` printed: the whole line, or the part after its last `/`.
    ///
    /// # Errors
    ///
    /// [`ClientError::Rejected`] if the text cannot be a token.
    pub fn new(text: &str) -> Result<Token, ClientError> {
        let wrong = |_| ClientError::Rejected {
            message: "this is not a token; copy the whole line".to_owned(),
            field: "token".to_owned(),
            expected_offset: 0,
        };
        let text = text.trim().rsplit('/').next().unwrap_or_default();
        let mut value = MetadataValue::try_from(format!("Bearer {text}")).map_err(wrong)?;
        value.set_sensitive(true);
        Ok(Token(value))
    }

    /// The value of the `authorization` header.
    pub(crate) fn header(&self) -> MetadataValue<Ascii> {
        self.0.clone()
    }
}

impl fmt::Debug for Token {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Token")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_token_is_sent_but_not_shown() {
        let token = Token::new(" k7xjq2\n").unwrap();
        assert_eq!(token.header().to_str().unwrap(), "Bearer k7xjq2");
        assert_eq!(format!("{token:?} {:?}", token.header()), "Token Sensitive");
        let whole = Token::new("10.0.1.5:7401/0af3/k7xjq2").unwrap();
        assert_eq!(whole.header(), token.header());
        assert!(Token::new("a\nb").is_err());
    }
}
