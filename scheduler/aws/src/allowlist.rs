//! Which URLs a program may call on behalf of people. Agents load photos from URLs that people submit, and servers send
//! reports to webhooks that people set. Both can reach services that these people cannot, for example the machine's
//! metadata service. So an operator names the allowed places, and [`check`] refuses everything else.

use std::fmt;

use percent_encoding::percent_decode_str;
use url::Url;

/// Why a URL may not be called.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Refusal {
    /// The URL contains a user name or password.
    UserName,
    /// The URL's path contains an encoded `.` or `..` segment.
    Dots,
    /// It is not below an allowed place.
    Elsewhere,
}

impl fmt::Display for Refusal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Refusal::UserName => "has a user name in it",
            Refusal::Dots => "has an encoded path segment . or ..",
            Refusal::Elsewhere => "is not below an allowed URL",
        })
    }
}

/// Checks that a URL is below one of the allowed places: the same scheme, host and port, and a path that begins with
/// the place's path, which ends with `/`. Refuses user names, passwords and encoded `..` segments everywhere.
///
/// # Errors
///
/// Why the URL may not be called.
pub fn check(url: &Url, allowed: &[Url]) -> Result<(), Refusal> {
    if !url.username().is_empty() || url.password().is_some() {
        return Err(Refusal::UserName);
    }
    // Refuse encoded `..` segments, as in `/photos/..%2Fprivate`. The URL parser keeps them, but some servers resolve
    // them, which would leave the allowed folder.
    let path = percent_decode_str(url.path()).decode_utf8_lossy();
    if path.split(['/', '\\']).any(|part| matches!(part, "." | "..")) {
        return Err(Refusal::Dots);
    }
    let is_below = |place: &Url| {
        place.scheme() == url.scheme()
            && place.host() == url.host()
            && place.port_or_known_default() == url.port_or_known_default()
            && url.path().starts_with(place.path())
    };
    if allowed.iter().any(is_below) {
        Ok(())
    } else {
        Err(Refusal::Elsewhere)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_urls_below_an_allowed_place_may_be_called() {
        let allowed = [Url::parse("https://hooks.example/rebound/").unwrap()];
        let cases = [
            ("https://hooks.example/rebound/reports?for=north", Ok(())),
            ("https://hooks.example:443/rebound/reports", Ok(())),
            ("https://hooks.example/rebound/a%20b", Ok(())),
            ("http://hooks.example/rebound/reports", Err(Refusal::Elsewhere)),
            ("https://hooks.example:8443/rebound/", Err(Refusal::Elsewhere)),
            ("https://hooks.example.org/rebound/", Err(Refusal::Elsewhere)),
            ("https://hooks.example/rebound", Err(Refusal::Elsewhere)),
            ("https://hooks.example/rebound/../admin", Err(Refusal::Elsewhere)),
            ("https://hooks.example/rebound/..%2Fadmin", Err(Refusal::Dots)),
            ("https://hooks.example/rebound/..%5Cadmin", Err(Refusal::Dots)),
            ("https://ada@hooks.example/rebound/", Err(Refusal::UserName)),
            ("https://:secret@hooks.example/rebound/", Err(Refusal::UserName)),
        ];
        for (url, expected) in cases {
            assert_eq!(check(&Url::parse(url).unwrap(), &allowed), expected, "{url}");
        }
    }
}
