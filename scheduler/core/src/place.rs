//! Places of photos: folders, buckets and URL prefixes. Start with [`Location::of`].
//!
//! Many URIs lead to one photo. So URIs are compared in a normal form, in which spellings that a file system, S3 or a
//! web server may treat alike are equal. Only the leader computes that form. `apply` compares what it is given.

use percent_encoding::percent_decode_str;
use serde::{Deserialize, Serialize};
use url::{Host, Url};

use crate::limits::PLACE_BYTES_MAX;

/// How often a path is percent-decoded. A proxy and the server behind it may each decode it once more.
const DECODINGS: usize = 3;

/// Where a URI leads.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Location {
    /// `file:///`, `s3://BUCKET/`, or `//HOST/` for both http and https.
    pub root: String,
    /// The root, then each segment of the path with a `/` behind it. It has no user name, password or signature.
    pub key: String,
    /// True if the path has a segment `..`. Where that leads depends on links and on the server.
    pub climbs: bool,
}

impl Location {
    /// The location of a URI or an absolute path; `None` if no worker could read it.
    pub fn of(uri: &str) -> Option<Location> {
        if uri.starts_with('/') {
            return Some(Location::new("file:///".to_owned(), decoded(uri).split('/')));
        }
        let (scheme, rest) = uri.split_once(':')?;
        if scheme.eq_ignore_ascii_case("file") {
            let path = match rest.strip_prefix("//") {
                Some(rest) => rest.split_once('/')?.1,
                None => rest,
            };
            return Some(Location::new("file:///".to_owned(), decoded(path).split('/')));
        }
        if scheme.eq_ignore_ascii_case("s3") {
            return Location::in_s3(decoded(rest).split('/'));
        }
        Location::on_web(&Url::parse(uri).ok()?)
    }

    fn on_web(url: &Url) -> Option<Location> {
        if !matches!(url.scheme(), "http" | "https") {
            return None;
        }
        let host = match url.host()? {
            Host::Domain(name) => name.trim_end_matches('.').to_owned(),
            Host::Ipv6(ip) if let Some(ip) = ip.to_ipv4_mapped() => ip.to_string(),
            ip => ip.to_string(),
        };
        let path = decoded(url.path());
        if let Some(bucket) = s3_bucket(&host) {
            return Location::in_s3([bucket.as_str()].into_iter().chain(path.split('/')));
        }
        // Some servers take `\` for `/`, and ignore what follows `;` in a segment.
        let segments = path
            .split(['/', '\\'])
            .map(|segment| segment.split(';').next().unwrap_or_default());
        let root = match url.port() {
            None | Some(80 | 443) => format!("//{host}/"),
            Some(port) => format!("//{host}:{port}/"),
        };
        Some(Location::new(root, segments))
    }

    /// The first segment that is not empty is the bucket.
    fn in_s3<'a>(mut segments: impl Iterator<Item = &'a str>) -> Option<Location> {
        let authority = segments.find(|segment| !segment.is_empty())?;
        let bucket = authority.rsplit('@').next()?.split(':').next()?;
        let root = format!("s3://{}/", bucket.to_ascii_lowercase());
        Some(Location::new(root, segments))
    }

    fn new<'a>(root: String, segments: impl Iterator<Item = &'a str>) -> Location {
        let (mut key, mut climbs) = (root.clone(), false);
        for segment in segments.filter(|segment| !matches!(*segment, "" | ".")) {
            climbs |= segment == "..";
            key.extend([segment, "/"]);
        }
        Location { root, key, climbs }
    }
}

fn decoded(path: &str) -> String {
    let mut path = path.to_owned();
    for _ in 0..DECODINGS {
        if path.contains('%') {
            path = percent_decode_str(&path).decode_utf8_lossy().into_owned();
        }
    }
    path
}

/// The bucket that a host of Amazon S3 names; empty if the URL's path names it. `None` for any other host.
fn s3_bucket(host: &str) -> Option<String> {
    let domains = [".amazonaws.com", ".amazonaws.com.cn", ".amazonaws.eu"];
    let name = domains.iter().find_map(|domain| host.strip_suffix(domain))?;
    let labels: Vec<&str> = name.split('.').collect();
    let is_service = |label: &&str| *label == "s3" || label.starts_with("s3-");
    let bucket = match &labels[..labels.iter().rposition(is_service)?] {
        [bucket @ .., "bucket", endpoint] if endpoint.starts_with("vpce-") => bucket,
        bucket => bucket,
    };
    Some(bucket.join("."))
}

/// A folder, a bucket or a URL, with all that lies below it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Place {
    /// The place as an admin wrote it, with a `/` at the end.
    pub uri: String,
    /// The beginning of the [`Location::key`] of all photos in the place.
    pub key: String,
}

impl Place {
    /// Reads a place. It ends at a `/`, whether or not the text does: `s3://shelf/north` leaves out `s3://shelf/north2`.
    ///
    /// # Errors
    ///
    /// What is wrong with the text.
    pub fn parse(text: &str) -> Result<Place, String> {
        let location = Location::of(text).ok_or(
            "a place is a folder, a bucket or a URL, such as file:///photos/north/, s3://shelf/north/ or \
             https://photos.example/north/",
        )?;
        let has_user = Url::parse(text).is_ok_and(|url| url.authority().contains('@'));
        if has_user || text.contains(['?', '#', '*']) || location.climbs {
            return Err("a place has no user name, query, fragment, `*` or `..`".to_owned());
        }
        let slash = if text.ends_with('/') { "" } else { "/" };
        let place = Place {
            uri: format!("{text}{slash}"),
            key: location.key,
        };
        place.check()?;
        Ok(place)
    }

    /// Checks that the place can be stored.
    pub(crate) fn check(&self) -> Result<(), String> {
        let fits = |text: &str| text.len() <= PLACE_BYTES_MAX && !text.contains(char::is_control);
        if fits(&self.uri) && fits(&self.key) {
            return Ok(());
        }
        Err(format!(
            "a place has at most {PLACE_BYTES_MAX} bytes, and no control characters"
        ))
    }
}

/// Reads where results may be written, and ends it with `/`. It has only one spelling, so places compare as text.
///
/// # Errors
///
/// What is wrong with the text.
pub fn destination(text: &str) -> Result<String, String> {
    let path = match (text.strip_prefix("s3://"), text.strip_prefix("file:///")) {
        (Some(path), _) => path.to_owned(),
        (_, Some(path)) => decoded(path),
        _ => {
            return Err(
                "must be a prefix such as s3://data/results/, or a folder such as file:///data/results/"
                    .to_owned(),
            );
        }
    };
    let is_odd = |segment: &str| matches!(segment, "" | "." | "..") || segment.contains(['*', '?']);
    if path.strip_suffix('/').unwrap_or(&path).split('/').any(is_odd) {
        return Err(
            "must name a bucket or folder, and have no `//`, `.`, `..`, `*` or `?` in its path".to_owned(),
        );
    }
    if text.len() >= PLACE_BYTES_MAX || path.contains(char::is_control) {
        return Err(format!(
            "must have fewer than {PLACE_BYTES_MAX} bytes, and no control characters"
        ));
    }
    Ok(format!("{}/", text.strip_suffix('/').unwrap_or(text)))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn key(uri: &str) -> String {
        Location::of(uri).unwrap_or_else(|| panic!("{uri}")).key
    }

    #[test]
    fn all_spellings_of_a_photo_have_one_key() {
        let file = [
            "/mnt/north/a b.jpg",
            "file:///mnt/north/a%20b.jpg",
            "FILE://localhost/mnt//./%6Eorth%2Fa b.jpg",
        ];
        let web = [
            "https://img.example/north/a%20b.jpg?sig=1#top",
            "HTTP://ada:pw@IMG.Example.:80/north/a b.jpg",
            "https://img.example:443/south/%2e%2E/north;v=1/a%2520b.jpg",
            "https://img.example\\north%5Ca%20b.jpg",
        ];
        let s3 = [
            "s3://my.s3.shelf/north/a b.jpg",
            "S3://ada@My.S3.Shelf:1/north/a b.jpg",
            "https://my.s3.shelf.s3.amazonaws.com/north/a%20b.jpg?X-Amz-Signature=f00",
            "https://my.s3.shelf.s3.dualstack.eu-west-1.amazonaws.com/north/a%20b.jpg",
            "http://my.s3.shelf.s3-website-us-east-1.amazonaws.com/north/a%20b.jpg",
            "https://s3.cn-north-1.amazonaws.com.cn/my.s3.shelf/north/a%20b.jpg",
            "https://bucket.vpce-1a.s3.us-east-1.vpce.amazonaws.com/my.s3.shelf/north/a%20b.jpg",
        ];
        for (uris, expected) in [
            (&file[..], "file:///mnt/north/a b.jpg/"),
            (&web[..], "//img.example/north/a b.jpg/"),
            (&s3[..], "s3://my.s3.shelf/north/a b.jpg/"),
            (
                &["http://0x7f.1:9000/a", "http://[::ffff:127.0.0.1]:9000/a"][..],
                "//127.0.0.1:9000/a/",
            ),
        ] {
            for uri in uris {
                assert_eq!(key(uri), expected, "{uri}");
            }
        }
    }

    #[test]
    fn a_host_that_only_looks_like_another_has_its_own_key() {
        assert_eq!(key("https://img.example@other.example/a"), "//other.example/a/");
        assert_eq!(
            key("https://shelf.s3.amazonaws.com.example/a"),
            "//shelf.s3.amazonaws.com.example/a/"
        );
    }

    #[test]
    fn dots_that_a_server_may_resolve_are_noticed() {
        for uri in [
            "file:///south/../north/1.jpg",
            "file:///south/1.jpg#/%2e%2e/%2e%2e/north/1.jpg",
            "s3://shelf/south/../north/1.jpg",
            "https://img.example/south/..%2Fnorth/1.jpg",
            "https://img.example/south/..;/north/1.jpg",
            "https://img.example/south/%252e%252e/north/1.jpg",
        ] {
            assert!(Location::of(uri).is_some_and(|one| one.climbs), "{uri}");
        }
    }

    #[test]
    fn a_destination_has_one_spelling_and_cannot_climb() {
        for text in ["s3://data/out", "s3://data/out/"] {
            assert_eq!(destination(text).as_deref(), Ok("s3://data/out/"));
        }
        assert_eq!(destination("file:///a%20b").as_deref(), Ok("file:///a%20b/"));
        for text in "out s3:// file:/// s3://data//out s3://data/*.parquet file:///a/%2e%2e/b file:///a/..%2fb https://a/b".split(' ') {
            assert!(destination(text).is_err(), "{text}");
        }
    }

    #[test]
    fn a_place_ends_at_a_slash_and_holds_no_secret() {
        let place = Place::parse("s3://shelf/north").unwrap();
        assert_eq!([place.uri, place.key], ["s3://shelf/north/"; 2]);
        let long = format!("/{}", "x".repeat(PLACE_BYTES_MAX));
        for text in [
            "",
            "north/",
            "s3://",
            "ftp://img.example/",
            "https://s3.amazonaws.com/",
            "https://ada:pw@img.example/",
            "https://img.example/?sig=1",
            "s3://shelf/north/*",
            "file:///a/../b/",
            "file:///a%00/",
            &long,
        ] {
            assert!(Place::parse(text).is_err(), "{text}");
        }
    }
}
