//! Finds options that have no effect, mostly because another option that they need is missing.
//!
//! clap usually refuses such a command line. But it accepts it if the missing option conflicts with a given one, as in
//! `submit --detach --wait-timeout 1m`. Scripts may have such lines, so the command only says what it ignores.

use clap::Command;
use clap::builder::Resettable::Reset;
use clap::error::{ContextKind, ContextValue, ErrorKind};

use crate::output::Out;
use crate::program;

/// Says that each of the `unused` options has no effect `when`, if the user typed it. Its value may be the default.
pub fn note_typed(out: &mut Out, unused: &[&str], when: &str) {
    let words = Vec::from_iter(program::words());
    for option in options(&words).filter(|option| unused.contains(option)) {
        out.note(&format!("--{option} has no effect {when}"));
    }
}

/// The long options in a command line, without their dashes.
fn options(words: &[String]) -> impl Iterator<Item = &str> {
    words
        .iter()
        .filter_map(|word| word.strip_prefix("--")?.split('=').next())
}

/// A note for each ignored option in `words`, a command line that `program` accepts.
pub(crate) fn notes(program: impl Fn() -> Command, words: &[String]) -> Vec<String> {
    let missing = |option: Option<&str>| {
        let error = strict(program(), option).try_get_matches_from(words).err()?;
        match (error.kind(), error.get(ContextKind::InvalidArg)?) {
            (ErrorKind::MissingRequiredArgument, ContextValue::Strings(names)) => Some(names.join(" and ")),
            _ => None,
        }
    };
    if options(words).next().is_none() || missing(None).is_none() {
        return Vec::new();
    }
    let note = |option| {
        Some(format!(
            "--{option} has no effect without {}",
            missing(Some(option))?
        ))
    };
    options(words).filter_map(note).collect()
}

/// The command without conflicts, so that clap excuses no missing option. With `option`, only its needs count.
fn strict(command: Command, option: Option<&str>) -> Command {
    let command = command.mut_args(|arg| {
        let counts = option.is_none() || arg.get_long() == option;
        let arg = arg.conflicts_with(Reset);
        if counts { arg } else { arg.requires(Reset) }
    });
    command.mut_subcommands(|below| strict(below, option))
}

#[cfg(test)]
mod tests {
    use clap::{Arg, ArgAction};

    use super::*;

    fn notes_of(line: &str) -> Vec<String> {
        let program = || {
            let flag = |name: &'static str| Arg::new(name).long(name).action(ArgAction::SetTrue);
            let timeout = Arg::new("timeout").long("timeout").requires("wait");
            let args = [flag("wait"), flag("detach").conflicts_with("wait"), timeout];
            Command::new("rebound").subcommand(Command::new("submit").args(args))
        };
        let words = Vec::from_iter(line.split(' ').map(str::to_owned));
        program().try_get_matches_from(&words).expect(line);
        notes(program, &words)
    }

    #[test]
    fn an_option_that_clap_lets_pass_without_effect_is_named() {
        for line in [
            "rebound submit --detach --timeout 1m",
            "rebound submit --timeout=1m --detach",
        ] {
            assert_eq!(notes_of(line), ["--timeout has no effect without --wait"]);
        }
        assert_eq!(notes_of("rebound submit --wait --timeout 1m"), [""; 0]);
        assert_eq!(notes_of("rebound submit --detach"), [""; 0]);
    }
}
