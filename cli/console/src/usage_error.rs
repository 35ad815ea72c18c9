//! Improves clap's messages about two mistakes on the command line: numbers that cannot be read, and commands without
//! their group, such as `rebound status` for `rebound operator status`.

use std::error::Error as _;
use std::num::{IntErrorKind, ParseFloatError, ParseIntError};

use clap::Command;
use clap::builder::StyledStr;
use clap::error::{ContextKind, ContextValue, Error, ErrorKind};

/// Maximum number of commands that are suggested in place of an unknown one.
const SUGGESTED_MAX: usize = 5;

/// Returns the error with a better message, or unchanged if clap's message is good. `words` is the command line.
pub fn explained(mut error: Error, program: &Command, words: &[String]) -> Error {
    match error.kind() {
        ErrorKind::ValueValidation => match number(&error) {
            Some(message) => Error::raw(ErrorKind::ValueValidation, message).with_cmd(program),
            None => error,
        },
        ErrorKind::InvalidSubcommand => {
            let tips = elsewhere(&error, program, words);
            if !tips.is_empty() {
                error.remove(ContextKind::SuggestedSubcommand);
                error.insert(ContextKind::Suggested, ContextValue::StyledStrs(tips));
            }
            error
        }
        _ => error,
    }
}

fn text(error: &Error, kind: ContextKind) -> Option<&str> {
    match error.get(kind) {
        Some(ContextValue::String(text)) => Some(text),
        _ => None,
    }
}

/// The message for a value that is not a number, or is too large. clap itself only says "invalid digit found in string"
/// or the like.
fn number(error: &Error) -> Option<String> {
    let source = error.source()?;
    let why = match source.downcast_ref::<ParseIntError>().map(ParseIntError::kind) {
        Some(IntErrorKind::PosOverflow | IntErrorKind::NegOverflow) => "is too large a number",
        Some(_) => "is not a whole number; write one such as 12",
        None if source.is::<ParseFloatError>() => "is not a number; write one such as 2.5",
        None => return None,
    };
    let (name, value) = (
        text(error, ContextKind::InvalidArg)?,
        text(error, ContextKind::InvalidValue)?,
    );
    let ids = match name.trim_end_matches("...") {
        "<JOB>" | "<JOBS>" => " (`rebound job list` shows the jobs' ids)",
        _ => "",
    };
    Some(format!(
        "{name}: '{value}' {why}{ids}\n\nFor more information, try '--help'.\n"
    ))
}

/// Suggests subcommands that have the same name as the unknown command. For `rebound status` it suggests `rebound
/// operator status`.
fn elsewhere(error: &Error, program: &Command, words: &[String]) -> Vec<StyledStr> {
    let Some(unknown) = text(error, ContextKind::InvalidSubcommand) else {
        return Vec::new();
    };
    // Suggest nothing if the user already named a command group: `rebound job status` asks for a command about jobs.
    let before = words.iter().take_while(|word| *word != unknown);
    if before.skip(1).any(|word| program.find_subcommand(word).is_some()) {
        return Vec::new();
    }
    let mut found = Vec::new();
    find(program, program.get_name(), unknown, &mut found);
    let tip = |path: &String| format!("there is `{path}`").into();
    found.iter().take(SUGGESTED_MAX).map(tip).collect()
}

fn find(command: &Command, path: &str, name: &str, found: &mut Vec<String>) {
    for below in command.get_subcommands().filter(|below| !below.is_hide_set()) {
        let path = format!("{path} {}", below.get_name());
        if below.get_name() == name {
            found.push(path.clone());
        }
        find(below, &path, name, found);
    }
}

#[cfg(test)]
mod tests {
    use clap::{Arg, value_parser};

    use super::*;

    fn program() -> Command {
        let id = Arg::new("job").required(true).value_name("JOB");
        let id = id.value_parser(value_parser!(u64));
        let share = Arg::new("share").long("share").value_parser(value_parser!(f64));
        Command::new("rebound")
            .subcommand_required(true)
            .subcommand(Command::new("job").subcommand(Command::new("show").arg(id).arg(share)))
            .subcommand(Command::new("operator").subcommand(Command::new("status")))
            .subcommand(Command::new("scale").subcommand(Command::new("status")))
    }

    fn said(line: &str) -> String {
        let words: Vec<String> = line.split(' ').map(str::to_owned).collect();
        let error = program().try_get_matches_from(&words).expect_err(line);
        explained(error, &program(), &words).render().to_string()
    }

    #[test]
    fn a_bad_number_names_its_argument_and_how_to_write_it() {
        let wrong = said("rebound job show abc");
        assert!(
            wrong.contains("<JOB>: 'abc' is not a whole number") && wrong.contains("rebound job list"),
            "{wrong}"
        );
        let wrong = said("rebound job show 99999999999999999999");
        assert!(wrong.contains("'99999999999999999999' is too large"), "{wrong}");
        let wrong = said("rebound job show 1 --share half");
        assert!(
            wrong.contains("'half' is not a number; write one such as 2.5"),
            "{wrong}"
        );
    }

    #[test]
    fn an_unknown_command_names_those_that_are_meant() {
        let wrong = said("rebound status");
        for path in ["rebound operator status", "rebound scale status"] {
            assert!(wrong.contains(path), "{wrong}");
        }
        assert!(!said("rebound job status").contains("operator"));
    }
}
