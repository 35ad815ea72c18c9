//! Checks the links in Markdown files. Start with [`dead_links`].

use std::path::{Component, Path};

use crate::tree::Source;

/// The links to files, folders or headings that do not exist. The names must match git's spelling. A file that git
/// ignores does not count, since other machines do not have it.
pub fn dead_links(files: &[Source]) -> Vec<String> {
    let mut dead = Vec::new();
    for page in files.iter().filter(|file| file.path.ends_with(".md")) {
        for (line, target) in links(page) {
            if !leads_somewhere(page, &target, files) {
                dead.push(format!(
                    "{}:{line}: `{target}` is no file or heading of the project",
                    page.path
                ));
            }
        }
    }
    dead
}

fn leads_somewhere(page: &Source, target: &str, files: &[Source]) -> bool {
    let (path, anchor) = target.split_once('#').unwrap_or((target, ""));
    let has_anchor = |file: &Source| anchor.is_empty() || anchors(file).any(|one| one == anchor);
    if path.is_empty() {
        return has_anchor(page);
    }
    plain(&Path::new(&page.path).with_file_name(path)).is_some_and(|path| {
        files
            .iter()
            .any(|file| Path::new(&file.path).starts_with(&path) && has_anchor(file))
    })
}

/// The lines outside code blocks, with their numbers, from 1.
fn prose(page: &Source) -> impl Iterator<Item = (usize, &str)> {
    let mut in_code = false;
    (1..)
        .zip(page.text.as_deref().unwrap_or_default().lines())
        .filter(move |(_, line)| {
            in_code ^= line.trim_start().starts_with("```");
            !in_code
        })
}

/// The targets of links and images within the project, with their line numbers. Ignores code spans.
fn links(page: &Source) -> Vec<(usize, String)> {
    let mut found = Vec::new();
    for (number, line) in prose(page) {
        let line = line.split('`').step_by(2).collect::<Vec<_>>().join("`");
        for rest in line.split("](").skip(1).chain(line.split("<img src=\"").skip(1)) {
            let target = rest.split([')', ' ', '"']).next().unwrap_or_default();
            if !target.contains("://") && !target.starts_with("mailto:") {
                found.push((number, target.to_owned()));
            }
        }
    }
    found
}

/// The anchors of the headings, as GitHub names them.
fn anchors(page: &Source) -> impl Iterator<Item = String> {
    prose(page)
        .filter(|(_, line)| line.starts_with('#'))
        .map(|(_, line)| {
            let words = line
                .trim_start_matches('#')
                .trim()
                .to_lowercase()
                .replace(' ', "-");
            words.replace(|c: char| !c.is_alphanumeric() && c != '-' && c != '_', "")
        })
}

/// The path without `.` and `..`; none if it leads out of the project.
fn plain(path: &Path) -> Option<String> {
    let mut parts = Vec::new();
    for part in path.components() {
        match part {
            Component::Normal(name) => parts.push(name.to_str()?),
            Component::CurDir => {}
            Component::ParentDir => {
                parts.pop()?;
            }
            Component::RootDir | Component::Prefix(_) => return None,
        }
    }
    Some(parts.join("/"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn dead_links_are_found_outside_code() {
        let file = |path: &str, text: &str| Source {
            path: path.to_owned(),
            bytes: 0,
            text: Some(text.to_owned()),
        };
        for (text, dead) in [
            (
                "[a](A.md) [b](../README.md) [c](img) [d](https://a.example/x) [e](A.md \"title\")",
                0,
            ),
            (
                "# Own\n[a](#own) [b](A.md#a-servers-run_id) <img src=\"img/a.png\">",
                0,
            ),
            ("`[a](B.md)`\n```\n[a](B.md)\n```", 0),
            (
                "[a](../..) [b](B.md) [c](/docs/A.md) [d](im) <img src=\"b.png\">",
                5,
            ),
            ("[a](#own) [b](A.md#gone) [c](A.md#comment)", 3),
        ] {
            let found = dead_links(&[
                file("README.md", ""),
                file("docs/A.md", "## A server's `run_id`\n```sh\n# comment\n```"),
                file("docs/img/a.png", ""),
                file("docs/C.md", text),
            ]);
            assert_eq!(found.len(), dead, "{text}: {found:?}");
        }
    }
}
