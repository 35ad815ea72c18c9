//! Evaluates AWS policies as AWS does: a request needs a statement that allows it, and none that refuses it. Start with
//! [`decide`].
//!
//! This module only knows the features that the policies in `deploy/aws` use. Anything else is an error: ignoring an
//! unknown condition would make a policy look better than it is.

use serde_json::{Map, Value};

const REQUEST_TAG: &str = "aws:RequestTag/rebound-cluster";
const RESOURCE_TAG: &str = "aws:ResourceTag/rebound-cluster";

/// For each action and kind of resource, the condition keys that AWS provides besides the region. Lists only the keys
/// that the project's policies use. Source: "Actions, resources, and condition keys" of each service in the Service
/// Authorization Reference.
const SAID: [(&str, &str, &[&str]); 23] = [
    ("cloudwatch:PutMetricData", "*", &["cloudwatch:namespace"]),
    ("ec2:CreateFleet", "instance", &[REQUEST_TAG]),
    ("ec2:CreateFleet", "launch-template", &[RESOURCE_TAG]),
    ("ec2:CreateTags", "instance", &["ec2:CreateAction", RESOURCE_TAG]),
    ("ec2:CreateTags", "network-interface", &["ec2:CreateAction"]),
    ("ec2:CreateTags", "volume", &["ec2:CreateAction"]),
    (
        "ec2:RunInstances",
        "instance",
        &["ec2:LaunchTemplate", "ec2:MetadataHttpTokens", REQUEST_TAG],
    ),
    ("ec2:RunInstances", "image", &["ec2:LaunchTemplate"]),
    ("ec2:RunInstances", "launch-template", &["ec2:LaunchTemplate"]),
    ("ec2:RunInstances", "network-interface", &["ec2:LaunchTemplate"]),
    ("ec2:RunInstances", "security-group", &["ec2:LaunchTemplate"]),
    ("ec2:RunInstances", "snapshot", &["ec2:LaunchTemplate"]),
    ("ec2:RunInstances", "subnet", &["ec2:LaunchTemplate"]),
    ("ec2:RunInstances", "volume", &["ec2:LaunchTemplate"]),
    ("ec2:StartInstances", "instance", &[RESOURCE_TAG]),
    ("ec2:StopInstances", "instance", &[RESOURCE_TAG]),
    ("ec2:TerminateInstances", "instance", &[RESOURCE_TAG]),
    ("iam:PassRole", "role", &["iam:PassedToService"]),
    (
        "kms:CreateGrant",
        "key",
        &["kms:GrantIsForAWSResource", "kms:ViaService"],
    ),
    ("kms:Decrypt", "key", &["kms:ViaService"]),
    ("kms:GenerateDataKey", "key", &["kms:ViaService"]),
    ("kms:ReEncryptFrom", "key", &["kms:ViaService"]),
    ("kms:ReEncryptTo", "key", &["kms:ViaService"]),
];

/// A request to AWS.
#[derive(Clone, Debug)]
pub struct Request<'a> {
    /// The action that the caller asks for, such as `ec2:RunInstances`.
    pub action: &'a str,
    /// The ARN of the resource that the action is about; `*` for an action without one.
    pub resource: &'a str,
    /// The request's condition keys with their values.
    pub context: Vec<(&'a str, &'a str)>,
}

/// The decision on a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Decision {
    /// A policy allows the request.
    Allowed,
    /// None of the policies allows the request, and none refuses it.
    NotAllowed,
    /// A policy refuses the request, whatever other policies allow.
    Refused,
}

/// The decision for a caller who has these policies.
///
/// # Errors
///
/// If a policy or the request uses a feature that is not known here.
pub fn decide(policies: &[&Value], request: &Request<'_>) -> Result<Decision, String> {
    for (key, _) in &request.context {
        if !says(request.action, request.resource, key) {
            let Request { action, resource, .. } = request;
            return Err(format!("AWS says no {key} of {action} on {resource}"));
        }
    }
    let mut found = Decision::NotAllowed;
    for policy in policies {
        for statement in statements(policy)? {
            match (applies(statement, request)?, text(statement, "Effect")?) {
                (false, "Allow" | "Deny") => {}
                (true, "Deny") => return Ok(Decision::Refused),
                (true, "Allow") => found = Decision::Allowed,
                (_, other) => return Err(format!("Effect: {other}")),
            }
        }
    }
    Ok(found)
}

/// Returns the conditions whose key AWS does not provide for the statement's actions: they cannot work as intended.
/// Skips statements with `NotAction`.
///
/// # Errors
///
/// If the policy uses a feature that is not known here.
pub fn ineffective_conditions(policy: &Value) -> Result<Vec<String>, String> {
    let mut found = Vec::new();
    for statement in statements(policy)? {
        let Some(actions) = statement.get("Action") else {
            continue;
        };
        for (_, key, _) in conditions(statement)? {
            for action in texts(actions)? {
                for resource in texts(&statement["Resource"])? {
                    if !says(action, resource, key) {
                        found.push(format!("{key} with {action} on {resource}"));
                    }
                }
            }
        }
    }
    Ok(found)
}

fn says(action: &str, resource: &str, key: &str) -> bool {
    let last = resource.rsplit(':').next().unwrap_or_default();
    let kind = last.split('/').next().unwrap_or_default();
    match key {
        "aws:RequestedRegion" => true,
        "ec2:Region" => action.starts_with("ec2:"),
        _ => SAID
            .iter()
            .any(|(of, on, keys)| (*of, *on) == (action, kind) && keys.contains(&key)),
    }
}

fn statements(policy: &Value) -> Result<impl Iterator<Item = &Map<String, Value>>, String> {
    if policy["Version"] != "2012-10-17" {
        return Err("another version of the language".to_owned());
    }
    let all = policy["Statement"].as_array().ok_or("Statement: no list")?;
    const KNOWN: [&str; 6] = ["Sid", "Effect", "Action", "NotAction", "Resource", "Condition"];
    for one in all {
        let fields = one.as_object().ok_or("a statement that is none")?;
        if let Some(other) = fields.keys().find(|name| !KNOWN.contains(&name.as_str())) {
            return Err(format!("{other} is not known"));
        }
    }
    Ok(all.iter().filter_map(Value::as_object))
}

fn applies(statement: &Map<String, Value>, request: &Request<'_>) -> Result<bool, String> {
    // Action names are case-insensitive; resource names are case-sensitive.
    let action = request.action.to_lowercase();
    let named = |actions: &Value| -> Result<bool, String> {
        let mut all = texts(actions)?.into_iter();
        Ok(all.any(|one| is_like(one.to_lowercase().as_bytes(), action.as_bytes())))
    };
    let is_action = match (statement.get("Action"), statement.get("NotAction")) {
        (Some(actions), None) => named(actions)?,
        (None, Some(others)) => !named(others)?,
        _ => return Err("a statement needs either Action or NotAction".to_owned()),
    };
    let resources = texts(statement.get("Resource").ok_or("a statement without Resource")?)?;
    let is_resource = resources
        .iter()
        .any(|one| is_like(one.as_bytes(), request.resource.as_bytes()));
    // Read all conditions even after one fails, so that an unknown operator is always an error.
    let mut holds = true;
    for (operator, key, wanted) in conditions(statement)? {
        let has = request.context.iter().find(|(name, _)| *name == key);
        let has = has.map(|(_, value)| *value);
        holds &= match operator {
            "Bool" | "StringEquals" => has.is_some_and(|has| wanted.contains(&has)),
            "ArnEquals" => has.is_some_and(|has| wanted.iter().any(|one| is_arn(one, has))),
            "Null" => wanted == [if has.is_none() { "true" } else { "false" }],
            other => return Err(format!("the condition {other} is not known")),
        };
    }
    Ok(is_action && is_resource && holds)
}

/// A condition of a policy: its operator, key and values.
type Condition<'a> = (&'a str, &'a str, Vec<&'a str>);

fn conditions(statement: &Map<String, Value>) -> Result<Vec<Condition<'_>>, String> {
    let mut all = Vec::new();
    let Some(blocks) = statement.get("Condition") else {
        return Ok(all);
    };
    for (operator, keys) in blocks.as_object().ok_or("Condition: no table")? {
        for (key, values) in keys.as_object().ok_or("a condition without keys")? {
            let known = SAID.iter().any(|(_, _, keys)| keys.contains(&key.as_str()));
            if !known && !["aws:RequestedRegion", "ec2:Region"].contains(&key.as_str()) {
                return Err(format!("the condition on {key} is not known"));
            }
            all.push((operator.as_str(), key.as_str(), texts(values)?));
        }
    }
    Ok(all)
}

fn text<'a>(statement: &'a Map<String, Value>, field: &str) -> Result<&'a str, String> {
    let found = statement.get(field).and_then(Value::as_str);
    found.ok_or_else(|| format!("a statement without {field}"))
}

/// The texts in a JSON value that is one text or a list of texts.
fn texts(value: &Value) -> Result<Vec<&str>, String> {
    let all = match value {
        Value::Array(all) => all.iter().map(Value::as_str).collect(),
        one => one.as_str().map(|one| vec![one]),
    };
    all.ok_or_else(|| format!("neither a text nor a list of texts: {value}"))
}

/// Whether an ARN matches a pattern. Wildcards apply within each of the six parts.
fn is_arn(pattern: &str, arn: &str) -> bool {
    let parts = |arn: &str| arn.splitn(6, ':').map(str::to_owned).collect::<Vec<_>>();
    let (pattern, arn) = (parts(pattern), parts(arn));
    pattern.len() == arn.len()
        && pattern
            .iter()
            .zip(&arn)
            .all(|(one, other)| is_like(one.as_bytes(), other.as_bytes()))
}

/// Whether a text matches a pattern: `*` is any text, `?` any one character.
fn is_like(pattern: &[u8], text: &[u8]) -> bool {
    match (pattern, text) {
        ([], []) => true,
        ([b'*', rest @ ..], _) => is_like(rest, text) || !text.is_empty() && is_like(pattern, &text[1..]),
        ([b'?', rest @ ..], [_, text @ ..]) => is_like(rest, text),
        ([one, rest @ ..], [other, text @ ..]) => one == other && is_like(rest, text),
        _ => false,
    }
}
