//! The page of commands. It asks the built programs for their help, and so follows `rebound` into those that it starts.

use std::process::Command;

use rebound_tests::{Deadline, binary, run};

use super::{escaped, table};

/// An option or argument, and its meaning.
type Row = [String; 2];

/// What `--help` prints.
#[derive(Default)]
struct Help {
    about: String,
    usage: String,
    commands: Vec<String>,
    options: Vec<Row>,
    /// The text below the options.
    notes: String,
}

impl Help {
    fn of(words: &[&str]) -> Help {
        // The help shows the values of environment variables, and takes its width from one.
        let mut command = Command::new(binary(words[0]));
        let done = run(
            command.env_clear().args(&words[1..]).arg("--help"),
            Deadline::seconds(60),
        );
        assert_eq!(done.code, Some(0), "{words:?}: {done:?}");
        let (about, rest) = done.stdout.split_once("Usage: ").expect("a usage");
        let (usage, lists) = rest.split_once("\n\n").expect("options");
        let mut help = Help {
            about: about.trim().to_owned(),
            usage: usage
                .replace("\n       ", "\n")
                .replace("rebound-sim", "rebound")
                .replace("rebound-trials", "rebound"),
            ..Help::default()
        };
        let mut entries: Vec<Row> = Vec::new();
        let mut previous = "";
        for line in lists.lines() {
            let text = line.trim();
            let is_paragraph = std::mem::replace(&mut previous, text).is_empty();
            if text.is_empty() {
                continue;
            }
            let indent = line.len() - line.trim_start().len();
            if !help.notes.is_empty() || (indent == 0 && !text.ends_with(':')) {
                help.notes.extend([line, "\n"]);
            } else if indent == 2 || (indent == 6 && text.starts_with("--")) {
                let (name, meaning) = text.split_once("  ").unwrap_or((text, ""));
                entries.push([name.to_owned(), meaning.trim().to_owned()]);
            } else if indent > 0 {
                append(&mut entries.last_mut().expect("an entry")[1], text, is_paragraph);
            }
        }
        for [name, meaning] in entries {
            match name.as_str() {
                "help" | "-h, --help" => {}
                _ if name.starts_with(['-', '<', '[']) => {
                    help.options
                        .push([format!("`{name}`"), meaning.trim().replace("=]", "]")]);
                }
                _ => help.commands.push(name),
            }
        }
        help
    }
}

/// Adds a further line to the meaning of an option.
fn append(meaning: &mut String, line: &str, is_paragraph: bool) {
    if is_paragraph && !line.starts_with('[') && !meaning.ends_with(['.', ':']) {
        meaning.push('.');
    }
    *meaning += &match line.strip_prefix("- ") {
        Some(value) => {
            let separator = if meaning.ends_with(':') { "" } else { ";" };
            match value.split_once(": ") {
                Some((name, about)) => format!("{separator} `{name}`: {}", about.trim()),
                None => format!("{separator} `{value}`"),
            }
        }
        None => format!(" {line}"),
    };
}

/// The sections of a command and of all below it. `above` has the help of the commands above it, the program's first.
fn sections(words: &[&str], above: &[&Help]) -> String {
    let help = Help::of(words);
    let level = if words.len() > 2 { "###" } else { "##" };
    let mut text = format!("\n{level} {}\n\n{}\n", words.join(" "), escaped(&help.about));
    text += &format!("\n```text\n{}\n```\n", help.usage);
    if !help.commands.is_empty() {
        let link = |name| format!("[{name}](#{}-{name})", words.join("-"));
        let links: Vec<String> = help.commands.iter().map(link).collect();
        text += &format!("\nCommands: {}\n", links.join(", "));
    }
    let is_global = |row| above.first().is_some_and(|program| program.options.contains(row));
    let own: Vec<&Row> = help.options.iter().filter(|row| !is_global(row)).collect();
    let has_them = |parent: &&Help| own.iter().all(|row| parent.options.contains(row));
    if own.len() > 1 && above.last().is_some_and(has_them) {
        text += &format!(
            "\nIt takes the options of `{}`.\n",
            words[..words.len() - 1].join(" ")
        );
    } else {
        text += &table(["option", "meaning"], own.into_iter().cloned());
    }
    if !help.notes.is_empty() {
        text += &format!("\n```text\n{}```\n", help.notes);
    }
    for name in &help.commands {
        text += &sections(&[words, &[name]].concat(), &[above, &[&help]].concat());
    }
    text
}

pub fn page() -> String {
    let intro = "The options of [`rebound`](#rebound) and of [`rebound-pricer`](#rebound-pricer) hold for all their \
        commands, except that `rebound agent`\nhas only its own. [The command line](CLI.md) explains output, exit \
        codes and job specifications.\n";
    [
        intro,
        &sections(&["rebound"], &[]),
        &sections(&["rebound-pricer"], &[]),
    ]
    .concat()
}
