//! How jobs, workers and reports name an uploaded photo.

use std::fmt;

use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, percent_decode_str, utf8_percent_encode};

/// The field that a refusal names if an upload is in no format that recognisers read.
pub const UPLOAD_FORMAT_FIELD: &str = "content.format";
/// The field that a refusal names if a part does not begin where its upload goes on.
pub const UPLOAD_OFFSET_FIELD: &str = "offset";
const ESCAPED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'_').remove(b'.');

/// The URI of an uploaded photo, `upload:///VISIT/PHOTO`. It names no environment: that is always the reader's.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct UploadUri {
    /// The visit's id.
    pub visit: String,
    /// The client's id of the photo.
    pub photo: String,
}

impl UploadUri {
    /// How each such URI begins.
    pub const PREFIX: &str = "upload:///";

    /// `None` for any other URI.
    pub fn parse(uri: &str) -> Option<UploadUri> {
        let (visit, photo) = uri.strip_prefix(Self::PREFIX)?.split_once('/')?;
        let decoded = |text| Some(percent_decode_str(text).decode_utf8().ok()?.into_owned());
        Some(UploadUri {
            visit: decoded(visit)?,
            photo: decoded(photo)?,
        })
    }
}

impl fmt::Display for UploadUri {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let [visit, photo] = [&self.visit, &self.photo].map(|id| utf8_percent_encode(id, ESCAPED));
        write!(f, "{}{visit}/{photo}", Self::PREFIX)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn any_ids_come_back_unchanged() {
        let (visit, photo) = ("a/b@S1".to_owned(), "<ü>?%20.jpg".to_owned());
        let uri = UploadUri { visit, photo };
        assert_eq!(uri.to_string(), "upload:///a%2Fb%40S1/%3C%C3%BC%3E%3F%2520.jpg");
        assert_eq!(UploadUri::parse(&uri.to_string()), Some(uri));
        assert_eq!(UploadUri::parse("file:///a/b"), None);
    }
}
