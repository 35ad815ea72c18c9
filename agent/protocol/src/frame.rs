//! The protocol between the agent and a recogniser process, on the process's stdin and stdout.
//!
//! A frame is the length of its body in bytes (`u32`, little-endian, at most [`MAX_FRAME_BYTES`]), followed by a JSON
//! body. The process starts with [`FromChild::Ready`] once its model is loaded, or with [`FromChild::Fatal`] and exit
//! status 1. It then answers each [`Request`] with one [`Reply`] with the same id. Only a recogniser of kind
//! `server` takes a request before it has answered the last one.
//!
//! [`encode`], [`body_len`] and [`decode`] do no I/O, so that async code can use them. [`read`] and [`write`] are for
//! blocking code.

use std::io::{self, Read, Write};
use std::path::PathBuf;

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use thiserror::Error;

use crate::gallery::{GalleryFile, PictureKind};

/// Largest body of a frame, in bytes: room for a result of [`MAX_RESULT_BYTES`] or an escaped row of 64 KiB, and the
/// other fields.
pub const MAX_FRAME_BYTES: usize = 192 * 1024;

/// Size of the length field before each body, in bytes.
pub const HEADER_BYTES: usize = 4;

/// Largest result of one photo as compact JSON, in bytes, even if the cluster would accept more. A [`Request`] may
/// allow less.
pub const MAX_RESULT_BYTES: usize = 64 * 1024;

/// The limit on a result, in bytes, if the leader's first message (Welcome) sets none.
pub const DEFAULT_RESULT_BYTES: usize = 16 * 1024;

/// Longest message of a [`Failure`], in bytes; longer ones are truncated.
pub const MAX_MESSAGE_BYTES: usize = 2 * 1024;

/// How much of the end of a program's output is kept for an attempt that has failed, in bytes.
pub const FAILURE_LOG_BYTES: usize = 8 * 1024;

/// The same for an attempt that has succeeded. Logs are in the cluster's state, and many servers print a line for each
/// request.
pub const SUCCESS_LOG_BYTES: usize = 1024;

/// A request to work on one photo or picture.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Request {
    /// Number of the request, chosen by the agent and repeated in the reply.
    pub id: u64,
    /// Path of the photo on this machine; empty if the task has only a row.
    pub path: PathBuf,
    /// Largest photo accepted, in bytes.
    pub max_photo_bytes: u64,
    /// Maximum number of pixels (width × height) that the photo may have.
    pub max_pixels: u64,
    /// Largest result that the cluster takes, in bytes of compact JSON. Recognisers that can shorten a result do so.
    #[serde(default = "default_result_bytes")]
    pub max_result_bytes: usize,
    /// How long a recogniser's program may take, in milliseconds. 0 selects the limit in its manifest. For other
    /// kinds of recogniser, the agent enforces the time limit by killing the process.
    #[serde(default)]
    pub timeout_ms: u64,
    /// What to do with the photo.
    #[serde(default)]
    pub action: Action,
    /// How many idle slots of the worker this photo may use beside its own.
    #[serde(default)]
    pub spare_slots: usize,
    /// The photo's job; 0: it has none.
    #[serde(default)]
    pub job: u64,
    /// The photo's index in its job.
    #[serde(default)]
    pub task: u64,
    /// The job's parameters: a JSON object, or empty.
    #[serde(default)]
    pub parameters: String,
    /// The task's row: a JSON object, or empty.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub row: String,
}

/// What a [`Request`] asks for.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum Action {
    /// Recognise the photo without a gallery.
    #[default]
    Recognise,
    /// Recognise the photo with this gallery.
    RecogniseWith(GalleryFile),
    /// The file is a picture of a product, or has its name. The result is its descriptor, as a string of hex digits.
    Describe(PictureKind),
    /// Writes parts of the upright photo as JPEGs. Each has its left, top, right and bottom in pixels, and its file. The
    /// answer lists for each why it has failed, or null.
    Cut(Vec<([u32; 4], PathBuf)>),
}

impl Action {
    /// The digest of the gallery that the action needs, if any.
    pub fn gallery(&self) -> Option<&str> {
        match self {
            Action::RecogniseWith(file) => Some(&file.digest),
            _ => None,
        }
    }
}

fn default_result_bytes() -> usize {
    DEFAULT_RESULT_BYTES
}

/// Messages from a recogniser process.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum FromChild {
    /// The recogniser is loaded and accepts requests.
    Ready {
        /// The recogniser's name, from its manifest.
        name: String,
        /// How long it took to check and load the recogniser's files, in milliseconds.
        load_ms: u64,
        /// Sha256 of the recogniser's manifest, in hex. It identifies the recogniser's version.
        #[serde(default)]
        digest: String,
    },
    /// The recogniser cannot work; the process ends.
    Fatal {
        /// What is wrong with the recogniser, and how to fix it.
        message: String,
        /// What its program has printed.
        #[serde(default, skip_serializing_if = "String::is_empty")]
        log: String,
    },
    /// The answer to one request.
    Reply(Reply),
    /// New lines that the program has printed for a request that takes over a second.
    Printed {
        /// The request's id.
        id: u64,
        /// At most [`FAILURE_LOG_BYTES`] of them.
        text: String,
    },
}

/// The answer to one [`Request`].
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Reply {
    /// Id of the request that this answers.
    pub id: u64,
    /// The result or the error. In JSON: `"ok": value` or `"error": {cause, message}`.
    #[serde(flatten)]
    pub outcome: Outcome,
    /// What the recogniser's program has printed meanwhile.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub log: String,
    /// The file with an answer that is large, or no JSON. The outcome is then its [`AnswerFile`].
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub file: Option<PathBuf>,
    /// True if the process can read no further photo.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_last: bool,
}

impl Reply {
    /// A reply with nothing but its outcome.
    pub fn new(id: u64, outcome: Result<serde_json::Value, Failure>) -> Reply {
        Reply {
            id,
            outcome: outcome.map_or_else(Outcome::Error, Outcome::Ok),
            log: String::new(),
            file: None,
            is_last: false,
        }
    }
}

/// The result that stands for an answer in the file store.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AnswerFile {
    /// The file's sha256 in hex. The cluster knows such results by this first member.
    pub answer_file: String,
    /// For a JSON value with files in it: that value. The stored file then has all these files, one after the other.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub beside: Option<serde_json::Value>,
    /// Its length.
    pub bytes: u64,
    /// As the recogniser stated it.
    pub content_type: String,
}

/// Outcome of recognising one photo.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Outcome {
    /// The photo's result, at most [`Request::max_result_bytes`] as compact JSON.
    Ok(serde_json::Value),
    /// The photo has no result, for this reason.
    Error(Failure),
}

/// Why a photo has no result.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, Error)]
#[serde(deny_unknown_fields)]
#[error("{message}")]
pub struct Failure {
    /// Category of the failure; decides whether the photo is retried.
    pub cause: FailureCause,
    /// What is wrong, in at most [`MAX_MESSAGE_BYTES`] bytes.
    pub message: String,
}

/// Category of a [`Failure`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum FailureCause {
    /// The photo itself is bad: not an image, truncated, or over a limit. A retry would fail again.
    Input,
    /// The photo's file is missing, unreadable or not a regular file.
    Fetch,
    /// The recogniser failed.
    Recogniser,
    /// The recogniser's program did not answer in time.
    Timeout,
    /// The recogniser's server ended while it held the photo.
    Crashed,
    /// The process can read no further photo, through no fault of this one. Another process must read it.
    Released,
    /// The result is larger than [`Request::max_result_bytes`].
    ResultTooLarge,
}

impl Failure {
    /// A failure with this message, truncated to [`MAX_MESSAGE_BYTES`].
    pub fn new(cause: FailureCause, message: impl Into<String>) -> Self {
        let mut message = message.into();
        if message.len() > MAX_MESSAGE_BYTES {
            let mut end = MAX_MESSAGE_BYTES - '…'.len_utf8();
            while !message.is_char_boundary(end) {
                end -= 1;
            }
            message.truncate(end);
            message.push('…');
        }
        Self { cause, message }
    }

    /// A failure because the photo itself is bad.
    pub fn input(message: impl Into<String>) -> Self {
        Self::new(FailureCause::Input, message)
    }

    /// A failure because the photo's file is missing, unreadable or not a regular file.
    pub fn fetch(message: impl Into<String>) -> Self {
        Self::new(FailureCause::Fetch, message)
    }

    /// A failure of the recogniser.
    pub fn recogniser(message: impl Into<String>) -> Self {
        Self::new(FailureCause::Recogniser, message)
    }
}

/// Why a frame could not be read or written.
#[derive(Debug, Error)]
pub enum FrameError {
    /// The other process is gone, or the pipe broke.
    #[error("the pipe to the other process: {0}")]
    Io(#[from] io::Error),
    /// The frame exceeds the size limit.
    #[error("a frame of {0} bytes; at most {MAX_FRAME_BYTES} are allowed")]
    TooLarge(usize),
    /// The frame's body is not the expected JSON.
    #[error("a frame's body is not what was expected: {0}")]
    Body(#[from] serde_json::Error),
}

/// Encodes a message as a frame with its header.
pub fn encode<T: Serialize>(message: &T) -> Result<Vec<u8>, FrameError> {
    let mut frame = vec![0; HEADER_BYTES];
    serde_json::to_writer(&mut frame, message)?;
    let len = frame.len() - HEADER_BYTES;
    let header = u32::try_from(len).ok().filter(|_| len <= MAX_FRAME_BYTES);
    let header = header.ok_or(FrameError::TooLarge(len))?;
    frame[..HEADER_BYTES].copy_from_slice(&header.to_le_bytes());
    Ok(frame)
}

/// Length of the frame's body that follows this header, in bytes.
pub fn body_len(header: [u8; HEADER_BYTES]) -> Result<usize, FrameError> {
    let len = u32::from_le_bytes(header) as usize;
    if len > MAX_FRAME_BYTES {
        return Err(FrameError::TooLarge(len));
    }
    Ok(len)
}

/// Decodes the message in a frame's body.
pub fn decode<T: DeserializeOwned>(body: &[u8]) -> Result<T, FrameError> {
    Ok(serde_json::from_slice(body)?)
}

/// Reads one frame. `None` if the other side closed the pipe between two frames.
pub fn read<T: DeserializeOwned>(from: &mut impl Read) -> Result<Option<T>, FrameError> {
    let mut header = [0; HEADER_BYTES];
    loop {
        match from.read(&mut header[..1]) {
            Ok(0) => return Ok(None),
            Ok(_) => break,
            Err(error) if error.kind() == io::ErrorKind::Interrupted => continue,
            Err(error) => return Err(error.into()),
        }
    }
    from.read_exact(&mut header[1..])?;
    let mut body = vec![0; body_len(header)?];
    from.read_exact(&mut body)?;
    decode(&body).map(Some)
}

/// Writes one frame and flushes it.
pub fn write<T: Serialize>(to: &mut impl Write, message: &T) -> Result<(), FrameError> {
    to.write_all(&encode(message)?)?;
    to.flush()?;
    Ok(())
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use super::*;

    fn request() -> Request {
        Request {
            id: 7,
            path: "/photos/a b.jpg".into(),
            max_photo_bytes: 1,
            max_pixels: 2,
            max_result_bytes: 4,
            timeout_ms: 3,
            spare_slots: 5,
            action: Action::Describe(PictureKind::Crop),
            ..Request::default()
        }
    }

    #[test]
    fn requests_and_replies_survive_the_pipe() {
        let reply = FromChild::Reply(Reply {
            log: "warming up".into(),
            file: Some("/answer".into()),
            is_last: true,
            ..Reply::new(7, Ok(serde_json::json!({"top": []})))
        });
        let failed = FromChild::Reply(Reply::new(8, Err(Failure::input("not an image"))));
        let mut pipe = Vec::new();
        write(&mut pipe, &request()).unwrap();
        write(&mut pipe, &reply).unwrap();
        write(&mut pipe, &failed).unwrap();
        let mut pipe = pipe.as_slice();
        assert_eq!(read::<Request>(&mut pipe).unwrap(), Some(request()));
        assert_eq!(read::<FromChild>(&mut pipe).unwrap(), Some(reply));
        assert_eq!(read::<FromChild>(&mut pipe).unwrap(), Some(failed));
        assert!(read::<FromChild>(&mut pipe).unwrap().is_none());
    }

    #[test]
    fn the_wire_form_is_the_documented_one() {
        let failed = Reply::new(8, Err(Failure::new(FailureCause::ResultTooLarge, "17 KiB")));
        let body = encode(&FromChild::Reply(failed)).unwrap().split_off(HEADER_BYTES);
        let expected = r#"{"reply":{"id":8,"error":{"cause":"result_too_large","message":"17 KiB"}}}"#;
        assert_eq!(String::from_utf8(body).unwrap(), expected);
        let ready: FromChild = decode(br#"{"ready":{"name":"n","load_ms":5}}"#).unwrap();
        assert_eq!(
            ready,
            FromChild::Ready {
                name: "n".into(),
                load_ms: 5,
                digest: String::new()
            }
        );
    }

    #[test]
    fn a_frame_over_the_bound_is_refused_before_its_body_is_read() {
        let over = u32::try_from(MAX_FRAME_BYTES + 1).unwrap().to_le_bytes();
        assert_matches!(
            read::<Request>(&mut over.as_slice()),
            Err(FrameError::TooLarge(_))
        );
        assert!(body_len(u32::try_from(MAX_FRAME_BYTES).unwrap().to_le_bytes()).is_ok());
        let long = Request {
            path: "x".repeat(MAX_FRAME_BYTES).into(),
            ..request()
        };
        assert_matches!(encode(&long), Err(FrameError::TooLarge(_)));
    }

    #[test]
    fn a_cut_or_foreign_frame_is_an_error() {
        let whole = encode(&request()).unwrap();
        for len in 1..whole.len() {
            assert!(
                matches!(read::<Request>(&mut &whole[..len]), Err(FrameError::Io(_))),
                "{len} bytes"
            );
        }
        assert_matches!(decode::<Request>(b"{\"id\":1}"), Err(FrameError::Body(_)));
        assert_matches!(decode::<FromChild>(b"\xff"), Err(FrameError::Body(_)));
    }

    #[test]
    fn a_long_message_is_cut_at_a_character() {
        let failure = Failure::recogniser("é".repeat(MAX_MESSAGE_BYTES));
        assert!(failure.message.len() <= MAX_MESSAGE_BYTES);
        assert!(failure.message.ends_with('…'));
    }
}
