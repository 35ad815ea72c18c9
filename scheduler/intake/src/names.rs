//! Finds the store and the visit in the name of a photo's folder. Start with [`Pattern`].

use std::fmt;
use std::str::FromStr;

use rebound_core::limits::NAME_BYTES_MAX;
use rebound_core::state::visits::{DATE_LABEL, REP_LABEL, STORE_LABEL, VISIT_LABEL};

/// A pattern for the path of a visit's folder within its bucket, such as `visits/{store}/{visit}`. `*` matches any one
/// folder name.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Pattern(Vec<Part>);

#[derive(Clone, Debug, PartialEq, Eq)]
enum Part {
    /// A folder with this name.
    Plain(String),
    /// Any folder; its name is the value of this label.
    Label(&'static str),
    /// Any folder.
    Any,
}

impl FromStr for Pattern {
    type Err = String;

    fn from_str(text: &str) -> Result<Pattern, String> {
        let part = |name: &str| match name {
            "{store}" => Ok(Part::Label(STORE_LABEL)),
            "{visit}" => Ok(Part::Label(VISIT_LABEL)),
            "{rep}" => Ok(Part::Label(REP_LABEL)),
            "{date}" => Ok(Part::Label(DATE_LABEL)),
            "*" => Ok(Part::Any),
            "" => Err("has an empty folder name".to_owned()),
            plain if plain.contains(['{', '}']) => Err(format!(
                "{plain} is neither {{store}}, {{visit}}, {{rep}} nor {{date}}"
            )),
            plain => Ok(Part::Plain(plain.to_owned())),
        };
        let parts: Vec<Part> = text
            .trim_matches('/')
            .split('/')
            .map(part)
            .collect::<Result<_, _>>()?;
        match parts
            .iter()
            .filter(|part| **part == Part::Label(VISIT_LABEL))
            .count()
        {
            1 => Ok(Pattern(parts)),
            _ => Err("must contain {visit} once, as in \"visits/{store}/{visit}\"".to_owned()),
        }
    }
}

impl fmt::Display for Pattern {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let name = |part: &Part| match part {
            Part::Plain(name) => name.clone(),
            Part::Label(label) => format!("{{{label}}}"),
            Part::Any => "*".to_owned(),
        };
        f.write_str(&self.0.iter().map(name).collect::<Vec<_>>().join("/"))
    }
}

impl Pattern {
    /// The labels of the job that holds a folder's photos, sorted by key. `folder` includes the bucket. Empty if the
    /// folder does not match the pattern, or if a name is too long for a label.
    pub fn labels(&self, folder: &str) -> Vec<(String, String)> {
        let names: Vec<&str> = folder.split('/').skip(1).collect();
        if self.0.is_empty() || names.len() != self.0.len() {
            return Vec::new();
        }
        let mut labels = Vec::new();
        for (part, name) in self.0.iter().zip(names) {
            match part {
                Part::Plain(plain) if plain != name => return Vec::new(),
                Part::Label(_) if name.len() > NAME_BYTES_MAX => return Vec::new(),
                Part::Label(label) => labels.push(((*label).to_owned(), name.to_owned())),
                Part::Plain(_) | Part::Any => {}
            }
        }
        labels.sort();
        labels
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_folder_names_store_and_visit() {
        let pattern: Pattern = "visits/*/{store}/{visit}/".parse().unwrap();
        let labels = pattern.labels("shelf-photos/visits/2026/4711/monday");
        let pair = |key: &str, value: &str| (key.to_owned(), value.to_owned());
        assert_eq!(labels, [pair("store", "4711"), pair("visit", "monday")]);
        for other in [
            "shelf-photos/visits/2026/4711",
            "shelf-photos/tests/2026/4711/monday",
            "shelf-photos",
        ] {
            assert!(pattern.labels(other).is_empty(), "{other}");
        }
        assert!(
            pattern
                .labels(&format!("b/visits/x/y/{}", "z".repeat(NAME_BYTES_MAX + 1)))
                .is_empty()
        );
        assert_eq!(pattern.to_string(), "visits/*/{store}/{visit}");
        assert!(Pattern::default().labels("b/visits").is_empty());
    }

    #[test]
    fn a_folder_may_name_the_rep_and_the_date() {
        let pattern: Pattern = "{rep}/{date}/{visit}".parse().unwrap();
        let labels = [("date", "2026-12-28"), ("rep", "r7"), ("visit", "noon")];
        let labels = labels.map(|(key, value)| (key.to_owned(), value.to_owned()));
        assert_eq!(pattern.labels("photos/r7/2026-12-28/noon"), labels);
    }

    #[test]
    fn a_pattern_without_a_visit_is_refused() {
        for (text, why) in [
            ("visits/{store}", "must contain {visit} once"),
            ("{visit}/{visit}", "must contain {visit} once"),
            ("visits//{visit}", "empty folder name"),
            ("visits/{shop}/{visit}", "{shop} is neither"),
        ] {
            let error = text.parse::<Pattern>().unwrap_err();
            assert!(error.contains(why), "{text}: {error}");
        }
    }
}
