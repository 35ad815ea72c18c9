//! The page of settings. The keys of files and their meanings are the fields of structs and their comments, as rustfmt
//! lays them out. A server's defaults are what it fills in when it reads [`REQUIRED`].

use std::fs;

use rebound_core::state::Setting;
use rebound_scheduler::Config;
use rebound_tests::{Cluster, tree};
use serde_json::{Value, json};

use super::table;

/// A server's file with every section, and only the keys that have no default.
const REQUIRED: &str = r#"
cluster = ""
server = 0
data_dir = ""
listen = { client = "", peer = "", http = "" }
members = [{ id = 0, peer = "", client = "" }]
boot = { bucket = "", restore = { name = "", from = "" } }
roll.schedule = [{ cron = "", time_zone = "", lasts = "1s", type = "" }]
queue = [{ url = "", region = "", recogniser = "" }]
cloudwatch.region = ""
sleep = { wake = "", sleep = "", time_zone = "" }
daily = {}
backups.place = [{ url = "" }]
clock = { rate = 0, at_us = 0, shows_us = 0 }

[[cloud.region]]
name = ""
template = ""
version = 0
images = {}
subnets = {}
before = { generation = 0, version = 0, images = {} }
gpu = { images = {}, device = "", disk_gib = 0 }
"#;

/// The types, besides numbers and `bool`, that need no explanation beyond the comment of their field.
const PLAIN: [&str; 7] = [
    "String",
    "PathBuf",
    "SocketAddr",
    "BTreeMap",
    "jiff::Timestamp",
    "Period",
    "Nat",
];
const HEAD: [&str; 3] = ["key", "default", "meaning"];

/// A field of a struct, or a variant of an enum.
#[derive(Default)]
struct Field {
    key: String,
    rust_type: String,
    comment: String,
    attributes: String,
}

impl Field {
    /// The field's type without `Option` or `Vec`.
    fn item_type(&self) -> &str {
        let mut names = self.rust_type.split(['<', '>']);
        names
            .find(|name| !["Option", "Vec"].contains(name))
            .expect("a type")
    }

    /// The row of this key. A default that is computed later is at the end of the comment, and wins over `default`.
    fn row(&self, default: &str) -> [String; 3] {
        assert!(
            !self.comment.is_empty(),
            "give the setting {} a comment",
            self.key
        );
        let comment = self.comment.trim().trim_end_matches('.');
        let stated = comment
            .split_once("; default: ")
            .or(comment.split_once(". Default: "));
        let (meaning, default) = stated.unwrap_or((comment, default));
        [format!("`{}`", self.key), default.to_owned(), meaning.to_owned()]
    }
}

/// The fields of an item such as `struct Config`; `None` if `code` does not define it.
fn fields(code: &str, item: &str) -> Option<Vec<Field>> {
    let (_, rest) = code.split_once(&format!("pub {item} {{\n"))?;
    let (mut all, mut next) = (Vec::new(), Field::default());
    for line in rest.lines().take_while(|line| *line != "}") {
        let line = line.strip_prefix("    ").unwrap_or(line);
        if let Some(comment) = line.strip_prefix("///") {
            next.comment += comment;
        } else if line.starts_with(char::is_alphabetic) {
            let line = line.trim_end_matches(',');
            let (name, rust_type) = line.split_once(": ").unwrap_or((line, ""));
            let key = match next.attributes.split_once("rename = \"") {
                Some((_, renamed)) => renamed.split('"').next(),
                None => name.rsplit(' ').next(),
            };
            next.key = key.expect("a name").to_lowercase();
            next.rust_type = rust_type.to_owned();
            all.push(std::mem::take(&mut next));
        } else {
            next.attributes += line;
        }
    }
    Some(all)
}

fn read(path: impl AsRef<std::path::Path>) -> String {
    fs::read_to_string(tree::root().join(path)).expect("it can be read")
}

/// The table of a section, followed by the sections in it. `given` is its part of [`REQUIRED`], and `filled` the same
/// with defaults.
fn section(code: &str, prefix: &str, keys: Vec<Field>, given: &Value, filled: &Value) -> String {
    assert!(
        filled.is_object(),
        "the defaults of {prefix}* are unknown: add the section to REQUIRED or to `server`"
    );
    let (mut rows, mut below) = (Vec::new(), String::new());
    for field in keys {
        let (given, filled) = (&given[&field.key], &filled[&field.key]);
        let (item, is_list) = (field.item_type(), field.rust_type.starts_with("Vec<"));
        let path = format!("{prefix}{}", field.key);
        if let Some(keys) = fields(code, &format!("struct {item}")) {
            let (title, given, filled) = if is_list {
                (format!("[{path}]"), &given[0], &filled[0])
            } else {
                (path.clone(), given, filled)
            };
            below += &format!("\n### `[{title}]`\n\n{}\n", field.comment.trim());
            below += &section(code, &format!("{path}."), keys, given, filled);
            continue;
        }
        let mut row = field.row(&match filled {
            _ if !given.is_null() => "required".to_owned(),
            Value::Null if is_list => "`[]`".to_owned(),
            Value::Null if field.rust_type == "bool" => "`false`".to_owned(),
            Value::Null => String::new(),
            value => format!("`{value}`"),
        });
        let variants = fields(code, &format!("enum {item}"));
        let is_plain = PLAIN.contains(&item) || !item.contains(char::is_uppercase);
        assert!(
            is_plain || variants.is_some(),
            "{path}: add {item} to PLAIN, or its file to `server`"
        );
        for variant in variants.unwrap_or_default() {
            row[2] += &format!(
                ". `\"{}\"`:{}",
                variant.key,
                variant.comment.trim_end_matches('.')
            );
        }
        rows.push(row);
    }
    table(HEAD, rows) + &below
}

fn server() -> String {
    let mut code = read("scheduler/src/config.rs") + &read("scheduler/ec2/src/region.rs");
    code += &read("web/src/config.rs").replace("struct Config", "struct WebConfig");
    for file in fs::read_dir(tree::root().join("scheduler/src/config")).expect("a folder") {
        code += &read(file.expect("a file").path());
    }
    let given: Value = toml::from_str(REQUIRED).expect("it is TOML");
    let config: Config = toml::from_str(REQUIRED).expect("REQUIRED has each key that has no default");
    let mut filled = json!(config);
    // A server does not write these sections while they have their defaults.
    filled["tls"] = json!(config.tls);
    filled["reports"] = json!(config.reports);
    filled["files"] = json!(config.files);
    filled["web"] = json!(config.web);
    let keys = fields(&code, "struct Config").expect("the server's settings");
    section(&code, "", keys, &given, &filled)
}

fn agent() -> String {
    let mut keys = fields(&read("agent/src/config.rs"), "struct Options").expect("the agent's settings");
    keys.retain(|field| {
        !field.attributes.contains("hide = true") && !field.attributes.contains("serde(skip)")
    });
    let row = |field: &Field| {
        let mut row = field.row("");
        if field.rust_type.starts_with("Vec<") {
            row[0] += " (list)";
        }
        row
    };
    table(HEAD, keys.iter().map(row))
}

/// Asks a new cluster, because `rebound operator settings show` has plainer words than the core.
fn cluster() -> String {
    let cluster = Cluster::start();
    let shown = cluster.json(0, &["operator", "settings", "show"]);
    cluster.close();
    let shown = shown.as_array().expect("a list");
    let rows = Setting::ALL.iter().map(|setting| {
        let about = setting.about();
        let view = shown.iter().find(|view| view["name"] == about.name);
        let meaning = view.and_then(|view| view["meaning"].as_str()).expect("a meaning");
        let value = |value| format!("`{}`", about.unit.format(value));
        let range = match about.max {
            u64::MAX => format!("{} or more", value(about.min)),
            max => format!("{} to {}", value(about.min), value(max)),
        };
        [
            format!("`{}`", about.name),
            value(about.default),
            range,
            meaning.to_owned(),
        ]
    });
    table(["key", "default", "range", "meaning"], rows)
}

pub fn page() -> String {
    let (cluster, agent, server) = (cluster(), agent(), server());
    format!(
        "It has the settings of the [cluster](#cluster), of an [agent](#agent) and of a [server](#server).
[`default.toml`](../../policies/default.toml) explains the keys of the buying policy.

## Cluster

These are replicated, so they are the same on all servers. `rebound operator settings set lease=15s` changes one.
{cluster}
## Agent

`rebound agent --config FILE` reads TOML. Each key is also [an option](COMMANDS.md#rebound-agent), with `-` for `_`.
Options win over environment variables, and these over the file.
{agent}
## Server

`rebound server --config FILE` reads TOML when it starts, and `rebound config check FILE` checks it.
Of the sections, every file needs only `[listen]`. A key is *required* only if its section is there.
{server}"
    )
}
