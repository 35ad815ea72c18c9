//! URIs as people may see them.

use std::borrow::Cow;

/// A URI without the parts that may grant access: a URL's user name, password, query and fragment. Use it wherever a
/// table, a log or a message shows a URI. Paths, `file://` and `s3://` have no such parts, and stay as they are.
pub fn hide_signature(uri: &str) -> Cow<'_, str> {
    let is_literal = |scheme: &str| ["file", "s3"].iter().any(|one| scheme.eq_ignore_ascii_case(one));
    let Some((scheme, rest)) = uri.split_once("://").filter(|(scheme, _)| !is_literal(scheme)) else {
        return uri.into();
    };
    let rest = rest.split(['?', '#']).next().unwrap_or_default();
    let authority = rest.split('/').next().unwrap_or_default();
    let host_at = authority.rfind('@').map_or(0, |at| at + 1);
    format!("{scheme}://{}", &rest[host_at..]).into()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_grants_access_is_hidden() {
        for (uri, shown) in [
            (
                "https://a.example/1.jpg?X-Amz-Signature=f00",
                "https://a.example/1.jpg",
            ),
            (
                "HTTP://ada:p@ss@a.example/x@2.jpg#key",
                "HTTP://a.example/x@2.jpg",
            ),
            ("ftp://a.example?sig=a/b@c", "ftp://a.example"),
            (
                "s3://shelf/why?.jpg?versionId=3",
                "s3://shelf/why?.jpg?versionId=3",
            ),
            ("file:///shelf #1.jpg", "file:///shelf #1.jpg"),
            ("why?.jpg", "why?.jpg"),
        ] {
            assert_eq!(hide_signature(uri), shown);
        }
    }
}
