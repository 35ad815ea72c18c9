//! What differs for Replicate's Cog. It answers with status 200 while it loads, and also if a prediction fails.

use base64::prelude::{BASE64_STANDARD, Engine as _};
use rebound_agent_protocol::frame::Request;
use serde_json::{Value, json};

pub const PING_PATH: &str = "/health-check";
pub const PATH: &str = "/predictions";
pub const SCHEMA_PATH: &str = "/openapi.json";

/// The input that gets the photo if the server has no schema.
const USUAL_INPUT: &str = "image";

/// What a health check says.
pub enum Health {
    Ready,
    /// With the name of its state.
    Waiting(String),
    /// It will never predict. With what it has printed while it loaded.
    Dead(String),
}

pub fn health(answer: &Value) -> Health {
    match answer["status"].as_str().unwrap_or_default() {
        "READY" | "BUSY" => Health::Ready,
        "SETUP_FAILED" | "DEFUNCT" => {
            Health::Dead(answer["setup"]["logs"].as_str().unwrap_or_default().to_owned())
        }
        other => Health::Waiting(other.to_owned()),
    }
}

/// The name of the first input that takes a file.
pub fn file_input(schema: &Value) -> String {
    let inputs = schema["components"]["schemas"]["Input"]["properties"].as_object();
    let files = inputs
        .into_iter()
        .flatten()
        .filter(|(_, input)| input["format"] == "uri");
    let first = files.min_by_key(|(_, input)| input["x-order"].as_u64());
    first.map_or(USUAL_INPUT, |(name, _)| name).to_owned()
}

/// A request with a file: the name of its input, its content type and its content. The job's parameters and the task's
/// row are the other inputs.
pub fn request(file: Option<(&str, &str, &[u8])>, request: &Request) -> String {
    let object = |json: &str| serde_json::from_str::<serde_json::Map<_, _>>(json).unwrap_or_default();
    let mut inputs = object(&request.parameters);
    inputs.extend(
        object(&request.row)
            .into_iter()
            .filter(|(_, value)| !value.is_null()),
    );
    if let Some((name, content_type, content)) = file {
        let url = format!("data:{content_type};base64,{}", BASE64_STANDARD.encode(content));
        inputs.insert(name.to_owned(), url.into());
    }
    json!({ "input": inputs }).to_string()
}

/// What a prediction has printed and its error, unless it has succeeded.
pub fn failure(prediction: &Value) -> Option<String> {
    let text = |field: &str| prediction[field].as_str().unwrap_or_default().trim_end();
    (text("status") != "succeeded").then(|| format!("{}\n{}", text("logs"), text("error")))
}

/// A prediction's output, with its content type. A file comes as a `data:` URL.
pub fn output(prediction: &Value) -> (Vec<u8>, String) {
    let output = &prediction["output"];
    let file = || {
        let (content_type, content) = output.as_str()?.strip_prefix("data:")?.split_once(";base64,")?;
        Some((BASE64_STANDARD.decode(content).ok()?, content_type.to_owned()))
    };
    file().unwrap_or_else(|| (output.to_string().into(), "application/json".to_owned()))
}
