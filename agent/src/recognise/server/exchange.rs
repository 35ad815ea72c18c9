//! The HTTP requests to a recogniser's server, and what its answers mean. Start with [`Client`].

use std::cell::OnceCell;
use std::path::PathBuf;
use std::time::Duration;

use base64::prelude::{BASE64_STANDARD, Engine as _};
use bytes::Bytes;
use percent_encoding::utf8_percent_encode;
use rebound_agent_protocol::frame::{AnswerFile, FailureCause, MAX_RESULT_BYTES, Request};
use rebound_agent_protocol::manifest::{Manifest, ServerSettings};
use reqwest::header::{ACCEPT, CONTENT_TYPE};
use reqwest::{RequestBuilder, Response, StatusCode};
use ring::digest::{SHA256, digest};
use serde_json::Value;

use super::cog::{self, Health};
use super::files;
use crate::recognise::printed::IN_URLS;
use crate::recognise::request::{in_ascii, parameters};
use crate::recognise::setting::Setting;

/// Largest answer, in bytes: the largest file of the file store.
const MAX_ANSWER_BYTES: usize = 256 << 20;

/// Longest content type that a result repeats, in bytes.
const MAX_CONTENT_TYPE_BYTES: usize = 128;

/// Time limit of one question whether the model is loaded. Some servers accept a connection long before they read it.
const PING_TIMEOUT: Duration = Duration::from_secs(5);

/// The header with which a server answers its ping if it never closes a connection.
const KEEPS_CONNECTIONS: &str = "Rebound-Keeps-Connections";

const BINARY: &str = "application/octet-stream";

/// What a server has made of a photo.
pub struct Answer {
    /// The answer, or an [`AnswerFile`].
    pub result: Value,
    pub file: Option<PathBuf>,
}

/// Why a server does not count as loaded. Each names the URL that was tried.
#[derive(Debug, thiserror::Error)]
pub enum NotReady {
    #[error("GET {0} answered {1}; see `server.ping_path`")]
    Answered(String, StatusCode),
    #[error("nothing listens on {0}; see `server.port`")]
    Deaf(String),
    #[error("GET {0} got no answer")]
    Silent(String),
    #[error("GET {0} says {1}")]
    Waiting(String, String),
    /// This has the server's log instead.
    #[error("the server says that it has failed")]
    Dead(String),
}

/// Why an exchange has no [`Answer`].
pub enum ExchangeError {
    /// The server wants the photo again later.
    Busy,
    /// The server has answered with an error, or with something unusable. `body` is for the log.
    Refused {
        cause: FailureCause,
        what: String,
        body: Vec<u8>,
    },
    /// The connection has failed. `is_deaf`: nothing listens on the port any more.
    Broken { is_deaf: bool, why: String },
}

impl From<reqwest::Error> for ExchangeError {
    fn from(error: reqwest::Error) -> ExchangeError {
        let mut cause: &dyn std::error::Error = &error;
        while let Some(deeper) = cause.source() {
            cause = deeper;
        }
        ExchangeError::Broken {
            is_deaf: error.is_connect(),
            why: cause.to_string(),
        }
    }
}

fn refused(cause: FailureCause, what: impl Into<String>, body: Vec<u8>) -> ExchangeError {
    let what = what.into();
    ExchangeError::Refused { cause, what, body }
}

fn http_client(idle_connections: usize) -> reqwest::Result<reqwest::Client> {
    let builder = reqwest::Client::builder().no_proxy().tls_certs_only([]);
    let builder = builder
        .pool_max_idle_per_host(idle_connections)
        .pool_idle_timeout(None);
    builder.redirect(reqwest::redirect::Policy::none()).build()
}

/// Talks to one server.
pub struct Client<'a> {
    /// Gives each request a connection of its own. A kept one could close just when a photo is sent.
    http: reqwest::Client,
    /// Keeps connections, for a server that says that it closes none. `None` until it has said so.
    keeping: OnceCell<reqwest::Client>,
    origin: String,
    ping_path: &'a str,
    path: &'a str,
    settings: &'a ServerSettings,
    setting: &'a Setting,
    is_cog: bool,
    /// The input of a Cog server that gets the photo, unless the manifest says how to send it.
    cog_input: OnceCell<String>,
}

impl<'a> Client<'a> {
    pub fn new(
        manifest: &Manifest,
        settings: &'a ServerSettings,
        port: u16,
        setting: &'a Setting,
    ) -> Result<Self, String> {
        let (stated, usual) = ((&*settings.ping_path, &*settings.path), ServerSettings::default());
        let runs_cog = manifest
            .program()
            .iter()
            .any(|word| word.to_string_lossy().contains("cog.server.http"));
        let is_cog = stated == (cog::PING_PATH, cog::PATH) || (runs_cog && stated.1 == usual.path);
        let (ping_path, path) = if is_cog {
            (cog::PING_PATH, cog::PATH)
        } else {
            stated
        };
        rebound_tls::install_crypto_provider();
        Ok(Client {
            http: http_client(0).map_err(|error| format!("no HTTP client: {error}"))?,
            keeping: OnceCell::new(),
            origin: format!("http://127.0.0.1:{port}"),
            ping_path,
            path,
            settings,
            setting,
            is_cog,
            cog_input: OnceCell::new(),
        })
    }

    /// Succeeds if the model is loaded.
    pub async fn ping(&self) -> Result<(), NotReady> {
        let url = format!("{}{}", self.origin, self.ping_path);
        match self.http.get(&url).timeout(PING_TIMEOUT).send().await {
            Ok(response) if self.is_cog => match cog::health(&read_json(response).await) {
                Health::Ready => {
                    self.find_cog_input().await;
                    Ok(())
                }
                Health::Waiting(state) => Err(NotReady::Waiting(url, state)),
                Health::Dead(log) => Err(NotReady::Dead(log)),
            },
            Ok(response) if response.status().is_success() => {
                if response.headers().contains_key(KEEPS_CONNECTIONS)
                    && let Ok(keeping) = http_client(usize::MAX)
                {
                    self.keeping.get_or_init(|| keeping);
                }
                Ok(())
            }
            Ok(response) => Err(NotReady::Answered(url, response.status())),
            Err(error) if error.is_connect() => Err(NotReady::Deaf(self.origin.clone())),
            Err(_) => Err(NotReady::Silent(url)),
        }
    }

    async fn find_cog_input(&self) {
        if self.cog_input.get().is_none() && self.settings.json.is_none() {
            let schema = match self
                .http
                .get(format!("{}{}", self.origin, cog::SCHEMA_PATH))
                .send()
                .await
            {
                Ok(response) => read_json(response).await,
                Err(_) => Value::Null,
            };
            self.cog_input.get_or_init(|| cog::file_input(&schema));
        }
    }

    /// Sends a photo, or else the request's row, and reads the answer.
    pub async fn invoke(&self, request: &Request, photo: Option<&Bytes>) -> Result<Answer, ExchangeError> {
        let response = self.post(request, photo).send().await?;
        let status = response.status();
        let stated = response
            .headers()
            .get(CONTENT_TYPE)
            .and_then(|value| value.to_str().ok());
        let content_type = stated
            .filter(|text| text.len() <= MAX_CONTENT_TYPE_BYTES)
            .unwrap_or(BINARY)
            .to_owned();
        let body = read_body(response).await?;
        let cause = match status.as_u16() {
            200..300 => {
                let (body, content_type) = self.unwrap(body, content_type)?;
                return self.answer(body, content_type, request.max_result_bytes.min(MAX_RESULT_BYTES));
            }
            409 | 503 if self.is_cog => {
                return Err(match self.ping().await {
                    Err(dead @ NotReady::Dead(_)) => ExchangeError::Broken {
                        is_deaf: true,
                        why: dead.to_string(),
                    },
                    _ => ExchangeError::Busy,
                });
            }
            429 | 503 => return Err(ExchangeError::Busy),
            400 | 413 | 415 | 422 => FailureCause::Input,
            404 | 405 => {
                let what = format!("POST {} answered {status}; set `server.path`", self.path);
                return Err(refused(FailureCause::Recogniser, what, body));
            }
            _ => FailureCause::Recogniser,
        };
        Err(refused(cause, format!("the server answered {status}"), body))
    }

    /// The part of a good answer that is the result. Cog may name an error in it instead.
    fn unwrap(&self, body: Vec<u8>, content_type: String) -> Result<(Vec<u8>, String), ExchangeError> {
        if !self.is_cog {
            return Ok((body, content_type));
        }
        let prediction = serde_json::from_slice(&body).unwrap_or_default();
        match (cog::failure(&prediction), self.cog_input.get()) {
            (Some(log), _) => Err(refused(
                FailureCause::Recogniser,
                "the prediction has failed",
                log.into(),
            )),
            (None, Some(_)) => Ok(cog::output(&prediction)),
            (None, None) => Ok((body, content_type)),
        }
    }

    fn post(&self, request: &Request, photo: Option<&Bytes>) -> RequestBuilder {
        let post = self
            .keeping
            .get()
            .unwrap_or(&self.http)
            .post(format!("{}{}", self.origin, self.path))
            .header(ACCEPT, "application/json")
            .header("Rebound-Job", request.job)
            .header("Rebound-Task", request.task)
            .header("Rebound-Parameters", parameters(request))
            .header("X-Amzn-SageMaker-Custom-Attributes", parameters(request));
        let Some(photo) = photo else {
            let body = if self.is_cog {
                cog::request(None, request)
            } else {
                request.row.clone()
            };
            return post.header(CONTENT_TYPE, "application/json").body(body);
        };
        let name = request.path.file_name().unwrap_or_default().to_string_lossy();
        let format = image::guess_format(photo).or_else(|_| image::ImageFormat::from_path(&request.path));
        let content_type = format.map_or(BINARY, |format| format.to_mime_type());
        let mut post = post.header(
            "Rebound-Photo-Name",
            utf8_percent_encode(&name, IN_URLS).to_string(),
        );
        if !request.row.is_empty() {
            post = post.header("Rebound-Row", in_ascii(&request.row));
        }
        if let Some(input) = self.cog_input.get() {
            let body = cog::request(Some((input, content_type, photo)), request);
            return post.header(CONTENT_TYPE, "application/json").body(body);
        }
        if let Some(json) = &self.settings.json {
            let body = json.replace("$BASE64", &BASE64_STANDARD.encode(photo));
            return post.header(CONTENT_TYPE, "application/json").body(body);
        }
        let Some(field) = &self.settings.form_field else {
            return post.header(CONTENT_TYPE, content_type).body(photo.clone());
        };
        let boundary = format!("{:032x}", rand::random::<u128>());
        let name = name.replace(|c: char| c.is_control() || c == '"' || c == '\\', "_");
        let head = format!(
            "--{boundary}\r\nContent-Disposition: form-data; name=\"{field}\"; filename=\"{name}\"\r\n\
             Content-Type: {content_type}\r\n\r\n"
        );
        let form = [
            head.as_bytes(),
            photo,
            format!("\r\n--{boundary}--\r\n").as_bytes(),
        ]
        .concat();
        post.header(CONTENT_TYPE, format!("multipart/form-data; boundary={boundary}"))
            .body(form)
    }

    /// JSON of up to `max_bytes` is the result. Every other answer goes into a file.
    fn answer(&self, body: Vec<u8>, content_type: String, max_bytes: usize) -> Result<Answer, ExchangeError> {
        let failed = |what: String, body| refused(FailureCause::Recogniser, what, body);
        let check = |answer: &[u8]| {
            if self.setting.secrets.are_in(answer) {
                return Err(failed(
                    "the server's answer has a secret in it".to_owned(),
                    Vec::new(),
                ));
            }
            Ok(())
        };
        check(&body).and(check(content_type.as_bytes()))?;
        if content_type == files::CONTENT_TYPE {
            let wrong = |error: &dyn std::fmt::Display| {
                failed(format!("the server's answer with files: {error}"), Vec::new())
            };
            let (mut value, mut contents) = (
                serde_json::from_slice(&body).map_err(|error| wrong(&error))?,
                Vec::new(),
            );
            files::extract(&mut value, &mut contents).map_err(|error| wrong(&error))?;
            check(&contents)?;
            let answer = self.store(&contents, BINARY.to_owned(), Some(value))?;
            if answer.result.to_string().len() > max_bytes {
                let what = format!("the JSON beside the files of an answer has more than {max_bytes} bytes");
                return Err(refused(FailureCause::ResultTooLarge, what, Vec::new()));
            }
            return Ok(answer);
        }
        // Longer JSON would not fit even without its spaces.
        let parsed = (body.len() <= 8 * max_bytes).then(|| serde_json::from_slice::<Value>(&body));
        match parsed {
            _ if body.is_empty() => {
                return Ok(Answer {
                    result: Value::Null,
                    file: None,
                });
            }
            // A result must not pass for a file that the store never had.
            Some(Ok(result))
                if result.to_string().len() <= max_bytes && result.get("answer_file").is_none() =>
            {
                return Ok(Answer { result, file: None });
            }
            Some(Err(error)) if content_type.starts_with("application/json") => {
                return Err(failed(format!("the server's answer is not JSON: {error}"), body));
            }
            _ => {}
        }
        self.store(&body, content_type, None)
    }

    /// Puts an answer into a file.
    fn store(
        &self,
        body: &[u8],
        content_type: String,
        beside: Option<Value>,
    ) -> Result<Answer, ExchangeError> {
        let file = self
            .setting
            .scratch
            .path()
            .join(format!("{:032x}", rand::random::<u128>()));
        std::fs::write(&file, body).map_err(|error| {
            refused(
                FailureCause::Recogniser,
                format!("this worker's disk: {error}"),
                Vec::new(),
            )
        })?;
        let described = AnswerFile {
            answer_file: hex::encode(digest(&SHA256, body)),
            beside,
            bytes: body.len() as u64,
            content_type,
        };
        Ok(Answer {
            result: serde_json::json!(described),
            file: Some(file),
        })
    }
}

/// `null` if the answer is no JSON.
async fn read_json(response: Response) -> Value {
    serde_json::from_slice(&read_body(response).await.unwrap_or_default()).unwrap_or_default()
}

async fn read_body(mut response: Response) -> Result<Vec<u8>, ExchangeError> {
    let mut body = Vec::new();
    while let Some(piece) = response.chunk().await? {
        body.extend_from_slice(&piece);
        if body.len() > MAX_ANSWER_BYTES {
            let what = format!("the server's answer has more than {MAX_ANSWER_BYTES} bytes");
            return Err(refused(FailureCause::ResultTooLarge, what, Vec::new()));
        }
    }
    Ok(body)
}
