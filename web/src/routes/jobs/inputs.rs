//! The photos, rows and columns of a job, as a request has them. Start with [`inputs`].

use rebound_proto::limits::append_chunks;
use rebound_proto::v1::column::Kind;
use rebound_proto::{input, v1};
use serde::Deserialize;
use serde_json::value::RawValue;
use utoipa::ToSchema;

use crate::{Problem, check_photo_url};

/// A row as it was written, so that no digit changes.
pub(super) type Row = Box<RawValue>;

/// A column of a job's rows.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct Column {
    name: String,
    kind: ColumnKind,
}

/// A row has dates and times as text in ISO 8601, and bytes as text in Base64. `json` takes any value.
#[derive(Clone, Copy, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
enum ColumnKind {
    Text,
    Boolean,
    Integer,
    Unsigned,
    Float,
    Json,
    Date,
    LocalTime,
    Timestamp,
    Bytes,
}

impl From<Column> for v1::Column {
    fn from(Column { name, kind }: Column) -> v1::Column {
        let kind = match kind {
            ColumnKind::Text => Kind::Text,
            ColumnKind::Boolean => Kind::Boolean,
            ColumnKind::Integer => Kind::Integer,
            ColumnKind::Unsigned => Kind::Unsigned,
            ColumnKind::Float => Kind::Float,
            ColumnKind::Json => Kind::Json,
            ColumnKind::Date => Kind::Date,
            ColumnKind::LocalTime => Kind::LocalTime,
            ColumnKind::Timestamp => Kind::Timestamp,
            ColumnKind::Bytes => Kind::Bytes,
        };
        v1::Column {
            name,
            kind: kind.into(),
        }
    }
}

/// Whether a request may name files of the cluster's machines. This door may face the internet, so few may.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum LocalFiles {
    Allowed,
    Refused,
}

impl LocalFiles {
    pub fn new(who: &v1::WhoAmIReply, is_asked: bool) -> Result<LocalFiles, Problem> {
        match (is_asked, &*who.role, &*who.login) {
            (false, ..) => Ok(LocalFiles::Refused),
            (true, "admin", login) if login != "session" => Ok(LocalFiles::Allowed),
            _ => Err(Problem::invalid(
                "shared_files",
                "only an admin's token may name the files of servers and workers",
            )),
        }
    }

    /// Checks where results are to go. Empty: nowhere.
    pub fn destination(self, to: Option<String>) -> Result<String, Problem> {
        match to {
            Some(to) if !to.starts_with("s3://") && self == LocalFiles::Refused => {
                Err(Problem::invalid("to", "must begin with s3://"))
            }
            to => Ok(to.unwrap_or_default()),
        }
    }
}

/// The [input](rebound_proto::input) of each task. All fit into one entry of the log, so a request is never half done.
pub(super) fn inputs(photos: &[String], rows: &[Row], local: LocalFiles) -> Result<Vec<String>, Problem> {
    if photos.len() != rows.len() && !photos.is_empty() && !rows.is_empty() {
        return Err(Problem::invalid("rows", "give as many rows as photos"));
    }
    let mut inputs = Vec::new();
    for at in 0..photos.len().max(rows.len()) {
        let (url, field) = (photos.get(at).map_or("", String::as_str), format!("photos[{at}]"));
        // Outside of a string, these are mere spaces. Inside, JSON has none.
        let row = rows
            .get(at)
            .map_or(String::new(), |row| row.get().replace(['\n', '\r', '\t'], ""));
        let is_shared = local == LocalFiles::Allowed && url.starts_with("file:///");
        if url.contains(char::is_control) {
            return Err(Problem::invalid(field, "has control characters"));
        } else if !is_shared && (!url.is_empty() || row.is_empty()) {
            check_photo_url(&field, url)?;
        }
        inputs.push(input::join(url, &row).into_owned());
    }
    if append_chunks(&inputs).len() > 1 {
        let why = "a request takes 2000 tasks, of 256 KiB together; state the job's `total`, and add the others later";
        return Err(Problem::invalid("photos", why));
    }
    Ok(inputs)
}
