//! Parses queue messages: S3's notifications (sent directly, through SNS or through EventBridge), and Rebound's own
//! notice of how many photos a visit has. Start with [`read`].

use percent_encoding::percent_decode_str;
use rebound_text::NoPhoto;
use serde::Deserialize;
use serde_json::Value;

/// Maximum number of notices in one message; S3 currently sends one at a time.
pub const NOTICES_MAX: usize = 1_000;
/// Maximum number of photos that a notice can state for a visit.
pub const VISIT_PHOTOS_MAX: u64 = rebound_core::limits::TASKS_PER_JOB_MAX;

/// Precedes the ETag at the end of a photo's URI.
pub(crate) const ETAG: &str = "?etag=";

/// What one part of a message announces.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Notice {
    /// A photo was uploaded.
    Photo(Photo),
    /// Announces that a visit is complete once it has `photos` photos. These may be announced before or after this
    /// notice. With `None`, the visit ends only by the idle timeout ([`Rules::idle`](crate::batcher::Rules::idle)).
    Whole { visit: String, photos: Option<u64> },
}

/// An S3 object as it was announced.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Photo {
    /// Bucket and folder of the photo, such as `shelf-photos/visits/17`. All photos in one folder are a visit.
    pub visit: String,
    /// URI for the agents. It ends with the object's version, if the bucket keeps versions, else with its ETag (a hash
    /// of the content). So an overwritten object counts as a new photo, and an object that is announced twice counts
    /// once.
    pub uri: String,
}

/// The parsed content of a queue message.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ParsedMessage {
    /// The message's notices, in order.
    pub notices: Vec<Notice>,
    /// Number of the message's irrelevant parts, such as S3's deletion events and test events.
    pub ignored: usize,
    /// The objects that are no photos of the user's.
    pub skipped: Vec<Skipped>,
    /// What is wrong with the message's faulty parts. If all parts are faulty, [`read`] fails instead.
    pub errors: Vec<String>,
}

/// An object that was uploaded, and is no photo of the user's.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Skipped {
    /// Bucket and key.
    pub object: String,
    /// The reason in a few words.
    pub why: &'static str,
}

/// Names in a bucket that have a meaning of their own.
#[derive(Clone, Debug, Default)]
pub struct Reserved {
    /// The name of marker objects, if they are used. A marker is an object in a visit's folder whose suffix states the
    /// visit's number of photos, as in `complete.12`. A marker without a number does not count as a photo either, but
    /// the visit then ends only by the idle timeout.
    pub marker: Option<String>,
    /// The cluster's id. Results and reports are written below a folder with this name. If they were taken for photos,
    /// each would lead to another.
    pub cluster: Option<String>,
}

/// What one part of a message says.
enum Part {
    Notice(Notice),
    Skipped(Skipped),
    Irrelevant,
}

/// Parses a queue message.
///
/// # Errors
///
/// Returns an error text if the message cannot be parsed, if all its parts are faulty, or if it contains more than
/// `NOTICES_MAX` notices.
pub fn read(body: &str, reserved: &Reserved) -> Result<ParsedMessage, String> {
    let value: Value = serde_json::from_str(body).map_err(|error| format!("is not JSON: {error}"))?;
    let heard = heard(value, reserved, true)?;
    if heard.notices.len() > NOTICES_MAX {
        Err(format!("contains more than {NOTICES_MAX} notices"))
    } else {
        Ok(heard)
    }
}

fn heard(value: Value, reserved: &Reserved, may_wrap: bool) -> Result<ParsedMessage, String> {
    let has = |field: &str| value.get(field).is_some();
    if has("Message") && has("TopicArn") && may_wrap {
        // Unless raw delivery is turned on, SNS wraps the message as text.
        let text = value.get("Message").and_then(Value::as_str);
        let text = text.ok_or("Message: SNS has text there")?;
        let inner = serde_json::from_str(text).map_err(|error| format!("Message: is not JSON: {error}"))?;
        heard(inner, reserved, false)
    } else if has("Records") {
        let records: Records = parse(value)?;
        collect(records.records, |record| record.notice(reserved))
    } else if has("detail-type") {
        let event: Event = parse(value)?;
        collect(vec![event], |event| event.notice(reserved))
    } else if has("visit") {
        let total: VisitTotal = parse(value)?;
        collect(vec![total], |total| total.notice().map(Part::Notice))
    } else if value.get("Event").and_then(Value::as_str) == Some("s3:TestEvent") {
        // S3 sends this message when somebody turns notifications on.
        Ok(ParsedMessage {
            ignored: 1,
            ..ParsedMessage::default()
        })
    } else {
        Err("is neither a notification of S3 nor {\"visit\": …, \"photos\": …}".to_owned())
    }
}

fn parse<T: for<'de> Deserialize<'de>>(value: Value) -> Result<T, String> {
    serde_json::from_value(value).map_err(|error| error.to_string())
}

fn collect<T>(all: Vec<T>, notice: impl Fn(T) -> Result<Part, String>) -> Result<ParsedMessage, String> {
    let mut message = ParsedMessage::default();
    for one in all {
        match notice(one) {
            Ok(Part::Notice(notice)) => message.notices.push(notice),
            Ok(Part::Skipped(skipped)) => message.skipped.push(skipped),
            Ok(Part::Irrelevant) => message.ignored += 1,
            Err(why) => message.errors.push(why),
        }
    }
    if message.notices.is_empty() && message.skipped.is_empty() && message.ignored == 0 {
        message.errors.pop().map_or(Ok(ParsedMessage::default()), Err)
    } else {
        Ok(message)
    }
}

/// The format of S3's own notifications:
/// <https://docs.aws.amazon.com/AmazonS3/latest/userguide/notification-content-structure.html>
#[derive(Deserialize)]
struct Records {
    #[serde(rename = "Records")]
    records: Vec<Record>,
}

#[derive(Deserialize)]
struct Record {
    #[serde(rename = "eventName")]
    name: String,
    s3: S3Entity,
}

#[derive(Deserialize)]
struct S3Entity {
    bucket: Bucket,
    object: Object,
}

#[derive(Deserialize)]
struct Bucket {
    name: String,
}

#[derive(Deserialize)]
struct Object {
    key: String,
    #[serde(default)]
    size: Value,
    #[serde(default, alias = "eTag")]
    etag: Option<String>,
    #[serde(default, rename = "version-id", alias = "versionId")]
    version: Option<String>,
}

/// The format of S3's events from EventBridge, in which object keys are not URL-encoded:
/// <https://docs.aws.amazon.com/AmazonS3/latest/userguide/ev-events.html>
#[derive(Deserialize)]
struct Event {
    #[serde(rename = "detail-type")]
    kind: String,
    detail: Value,
}

/// Rebound's own notice of how many photos a visit has.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct VisitTotal {
    visit: String,
    photos: Option<u64>,
}

impl Record {
    fn notice(self, reserved: &Reserved) -> Result<Part, String> {
        // In the configuration of a bucket, event names begin with `s3:`; S3's messages leave this out. Accept both
        // forms.
        let name = self.name.strip_prefix("s3:").unwrap_or(&self.name);
        if !name.starts_with("ObjectCreated:") {
            return Ok(Part::Irrelevant);
        }
        let S3Entity { bucket, object } = self.s3;
        // Object keys are URL-encoded as in HTML forms: a plus stands for a space.
        let key = object.key.replace('+', " ");
        let key = percent_decode_str(&key).decode_utf8();
        let key = key
            .map_err(|_| format!("key {:?} is not text", object.key))?
            .into_owned();
        come(&bucket.name, Object { key, ..object }, reserved)
    }
}

impl Event {
    fn notice(self, reserved: &Reserved) -> Result<Part, String> {
        if self.kind != "Object Created" {
            return Ok(Part::Irrelevant);
        }
        let S3Entity { bucket, object } = parse(self.detail)?;
        come(&bucket.name, object, reserved)
    }
}

impl VisitTotal {
    fn notice(self) -> Result<Notice, String> {
        let visit = self.visit.trim_start_matches("s3://").trim_end_matches('/');
        let is_folder = !visit.is_empty() && !visit.chars().any(char::is_control);
        match (is_folder, self.photos) {
            (false, _) => {
                Err("visit: write bucket and folder, such as \"shelf-photos/visits/17\"".to_owned())
            }
            (_, Some(photos)) if !(1..=VISIT_PHOTOS_MAX).contains(&photos) => {
                Err(format!("photos: is {photos}, must be 1 to {VISIT_PHOTOS_MAX}"))
            }
            (_, photos) => Ok(Notice::Whole {
                visit: visit.to_owned(),
                photos,
            }),
        }
    }
}

fn come(bucket: &str, object: Object, reserved: &Reserved) -> Result<Part, String> {
    let (folder, name) = object.key.rsplit_once('/').unwrap_or(("", &object.key));
    // For a new folder, the AWS console creates an empty object whose key ends with a slash: that is no photo.
    if name.is_empty() {
        return Ok(Part::Irrelevant);
    }
    let visit = match folder {
        "" => bucket.to_owned(),
        folder => format!("{bucket}/{folder}"),
    };
    let skip = |why| {
        let object = format!("{bucket}/{}", object.key);
        Ok(Part::Skipped(Skipped { object, why }))
    };
    if folder
        .split('/')
        .any(|folder| reserved.cluster.as_deref() == Some(folder))
    {
        return skip("written by this cluster");
    }
    if let Some(why) = folder.split('/').find_map(NoPhoto::of_folder) {
        return skip(why.as_str());
    }
    if let Some(photos) = reserved.marker.as_deref().and_then(|marker| marked(name, marker)) {
        return VisitTotal { visit, photos }.notice().map(Part::Notice);
    }
    let judge = if object.size.as_u64() == Some(0) {
        NoPhoto::of_empty_file
    } else {
        NoPhoto::of_file
    };
    if let Some(why) = judge(name) {
        return skip(why.as_str());
    }
    let not_null = |version: &String| version != "null" && !version.is_empty();
    let version = object.version.filter(not_null);
    let uri = uri(bucket, &object.key, version.as_deref(), object.etag.as_deref());
    rebound_core::validate::photos(&[&uri].into_iter().collect(), 0).map_err(|wrong| wrong.to_string())?;
    Ok(Part::Notice(Notice::Photo(Photo { visit, uri })))
}

/// The URI of an object as it was announced: with its version, if the bucket keeps versions, else with its ETag, which
/// distinguishes it from a later object of the same name. Agents understand both.
fn uri(bucket: &str, key: &str, version: Option<&str>, etag: Option<&str>) -> String {
    let etag = etag.map(|etag| etag.trim_matches('"'));
    match (version, etag) {
        (Some(version), _) => format!("s3://{bucket}/{key}?versionId={version}"),
        (None, Some(etag)) => format!("s3://{bucket}/{key}{ETAG}{etag}"),
        (None, None) => format!("s3://{bucket}/{key}"),
    }
}

/// Parses an object's name as a marker. `None`: the object is no marker. `Some(None)`: the marker states no number of
/// photos.
fn marked(name: &str, marker: &str) -> Option<Option<u64>> {
    match name.strip_prefix(marker)? {
        "" => Some(None),
        rest => rest.strip_prefix('.')?.parse().ok().map(Some),
    }
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use serde_json::json;

    use super::*;

    fn photo(visit: &str, uri: &str) -> Notice {
        let (visit, uri) = (visit.to_owned(), uri.to_owned());
        Notice::Photo(Photo { visit, uri })
    }

    fn whole(visit: &str, photos: Option<u64>) -> Notice {
        let visit = visit.to_owned();
        Notice::Whole { visit, photos }
    }

    fn record(event: &str, key: &str) -> Value {
        json!({
            "eventVersion": "2.1", "eventSource": "aws:s3", "eventName": event,
            "s3": {"bucket": {"name": "shelf"}, "object": {"key": key, "size": 5, "eTag": "0a1b", "sequencer": "0A"}}
        })
    }

    fn heard(value: &Value) -> ParsedMessage {
        let reserved = Reserved {
            marker: Some("complete".into()),
            cluster: Some("shelves-1a2b3c4d".into()),
        };
        read(&value.to_string(), &reserved).expect("it is understood")
    }

    #[test]
    fn what_lies_beside_the_photos_is_skipped_and_an_odd_name_is_not() {
        let parse = |key: &str, size: u64| {
            let mut record = record("ObjectCreated:Put", key);
            record["s3"]["object"]["size"] = size.into();
            heard(&json!({"Records": [record]}))
        };
        for (key, size, why) in [
            ("visits/17/visit.json", 5, "no photo"),
            ("visits/17/clip.MP4", 5, "no photo"),
            ("visits/17/done", 0, "no photo"),
            ("visits/17/._1.jpg", 5, "hidden"),
            ("visits/17/thumbs/1.jpg", 5, "thumbnail"),
            ("out/shelves-1a2b3c4d/7/0", 5, "written by this cluster"),
        ] {
            let (parsed, object) = (parse(key, size), format!("shelf/{key}"));
            assert_eq!(
                (parsed.notices, parsed.skipped),
                (vec![], vec![Skipped { object, why }])
            );
        }
        for (key, size) in [
            ("visits/17/7f3a9c", 5),
            ("./17/1.heic", 5),
            ("visits/17/cut-off.jpg", 0),
        ] {
            assert!(
                matches!(parse(key, size).notices[..], [Notice::Photo(_)]),
                "{key}"
            );
        }
    }

    #[test]
    fn keys_are_decoded_and_what_is_no_photo_is_passed_over() {
        let message = json!({"Records": [
            record("ObjectCreated:Put", "visits/17/red+shelf%2B1.jpg"),
            record("ObjectRemoved:Delete", "visits/17/old.jpg"),
            record("ObjectCreated:CompleteMultipartUpload", "top.jpg"),
            record("ObjectCreated:Put", "visits/18/"),
            record("ObjectCreated:Put", "visits/17/complete.2"),
            record("ObjectCreated:Put", "visits/18/complete"),
            record("ObjectCreated:Put", "visits/18/completely.jpg"),
        ]});
        let all = heard(&message);
        assert_eq!(all.ignored, 2);
        let expected = [
            photo(
                "shelf/visits/17",
                "s3://shelf/visits/17/red shelf+1.jpg?etag=0a1b",
            ),
            photo("shelf", "s3://shelf/top.jpg?etag=0a1b"),
            whole("shelf/visits/17", Some(2)),
            whole("shelf/visits/18", None),
            photo("shelf/visits/18", "s3://shelf/visits/18/completely.jpg?etag=0a1b"),
        ];
        assert_eq!(all.notices, expected);
        let wrapped =
            json!({"Type": "Notification", "TopicArn": "arn:aws:sns:a:1:b", "Message": message.to_string()});
        assert_eq!(heard(&wrapped), all, "through SNS");
    }

    #[test]
    fn event_bridge_has_keys_as_they_are_and_versions_count() {
        let event = |kind: &str| {
            json!({"detail-type": kind, "source": "aws.s3", "detail": {
                "bucket": {"name": "shelf"}, "object": {"key": "v/a+b%20.jpg", "etag": "0a", "version-id": "IY.v3_-"}
            }})
        };
        let uri = "s3://shelf/v/a+b%20.jpg?versionId=IY.v3_-";
        assert_eq!(heard(&event("Object Created")).notices, [photo("shelf/v", uri)]);
        assert_eq!(heard(&event("Object Deleted")).ignored, 1);
        let test = json!({"Service": "Amazon S3", "Event": "s3:TestEvent", "Bucket": "shelf"});
        assert_eq!(heard(&test).ignored, 1);
    }

    #[test]
    fn what_is_not_understood_says_why() {
        let wrong = |body: &str| read(body, &Reserved::default()).expect_err("it is not");
        for (body, why) in [
            ("\u{1}\u{2}noise", "is not JSON"),
            ("[]", "neither a notification"),
            (
                "{\"visit\": \"a/b\", \"photos\": 0}",
                "photos: is 0, must be 1 to 100000",
            ),
            ("{\"visit\": \"/\"}", "visit: write bucket and folder"),
            ("{\"visit\": \"a\", \"photo\": 1}", "unknown field `photo`"),
            (
                "{\"Records\": [{\"eventName\": \"ObjectCreated:Put\"}]}",
                "missing field `s3`",
            ),
            (
                "{\"TopicArn\": \"a\", \"Message\": \"{\\\"TopicArn\\\": 1, \\\"Message\\\": 1}\"}",
                "neither a notification",
            ),
        ] {
            let said = wrong(body);
            assert!(said.contains(why), "{body}: {said}");
        }
        let long = || record("ObjectCreated:Put", &"k".repeat(4_090));
        assert!(wrong(&json!({"Records": [long()]}).to_string()).contains("longer than 4096 bytes"));
        // Valid photos in the same message are still used.
        let all = heard(&json!({"Records": [record("ObjectCreated:Put", "a.jpg"), long()]}));
        assert_eq!(all.notices, [photo("shelf", "s3://shelf/a.jpg?etag=0a1b")]);
        assert_matches!(&all.errors[..], [why] if why.contains("longer than 4096 bytes"));
    }
}
