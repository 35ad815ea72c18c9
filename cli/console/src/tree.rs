//! The commands of a program as data. `rebound` asks the other programs of Rebound for their commands, so that one
//! completion script and one set of manual pages cover all of them.

use std::io::{self, Write as _};

use clap::{Arg, ArgAction, Command, builder::PossibleValuesParser};
use serde::{Deserialize, Serialize};

use crate::exit::{Exit, Failure};

/// The first argument that makes a program print its [`Tree`] as JSON.
pub const OPTION: &str = "--command-tree";

/// A command with its options and subcommands, without the hidden ones.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Tree {
    name: String,
    about: String,
    options: Vec<Opt>,
    commands: Vec<Tree>,
}

/// An option or a positional argument of a command.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct Opt {
    id: String,
    long: Option<String>,
    short: Option<char>,
    /// The placeholder for the option's value in help texts; none if the option takes no value.
    value: Option<String>,
    /// All values that the option allows, if there is a fixed list.
    values: Vec<String>,
    help: String,
}

impl Tree {
    /// The tree of a program's commands, from its clap command.
    pub fn of(command: &Command) -> Tree {
        let text =
            |text: Option<&clap::builder::StyledStr>| text.map(ToString::to_string).unwrap_or_default();
        let shown = |arg: &&Arg| !arg.is_hide_set();
        Tree {
            name: command.get_name().to_owned(),
            about: text(command.get_about()),
            options: command
                .get_arguments()
                .filter(shown)
                .map(|arg| Opt {
                    id: arg.get_id().to_string(),
                    long: arg.get_long().map(str::to_owned),
                    short: arg.get_short(),
                    value: arg.get_action().takes_values().then(|| {
                        let name = arg.get_value_names().and_then(|names| names.first());
                        name.map_or_else(|| arg.get_id().to_string().to_uppercase(), ToString::to_string)
                    }),
                    values: arg
                        .get_possible_values()
                        .iter()
                        .map(|value| value.get_name().to_owned())
                        .collect(),
                    help: text(arg.get_help()),
                })
                .collect(),
            commands: command
                .get_subcommands()
                .filter(|command| !command.is_hide_set())
                .map(Tree::of)
                .collect(),
        }
    }

    /// Prints the tree as JSON, for another program to read.
    ///
    /// # Errors
    ///
    /// If stdout cannot be written.
    pub fn print(&self) -> Result<Exit, Failure> {
        let text = serde_json::to_string(self).map_err(|error| Failure::failed(error.to_string()))?;
        writeln!(io::stdout(), "{text}")?;
        Ok(Exit::Ok)
    }

    /// Rebuilds a clap command from the tree, for completion scripts and manual pages. Do not parse arguments with it:
    /// their types and rules are missing.
    pub fn command(&self) -> Command {
        let args = self.options.iter().map(|opt| {
            let mut arg = Arg::new(opt.id.clone()).help(opt.help.clone());
            if let Some(long) = &opt.long {
                arg = arg.long(long.clone());
            }
            if let Some(short) = opt.short {
                arg = arg.short(short);
            }
            match &opt.value {
                Some(name) if opt.values.is_empty() => arg.value_name(name.clone()),
                Some(name) => arg
                    .value_name(name.clone())
                    .value_parser(PossibleValuesParser::new(opt.values.clone())),
                None => arg.action(ArgAction::SetTrue),
            }
        });
        let commands = self.commands.iter().map(Tree::command);
        Command::new(self.name.clone())
            .about(self.about.clone())
            .disable_help_subcommand(true)
            .args(args)
            .subcommands(commands)
    }

    /// Adds the commands of another program, which this tree describes, to `own`, the clap command of `rebound`.
    /// Commands of `rebound` that only start that program get their subcommands and options this way.
    pub fn complete(&self, own: Command) -> Command {
        self.commands.iter().fold(own, |own, theirs| {
            let known = own.find_subcommand(&theirs.name).map(Command::has_subcommands);
            match known {
                None => own,
                Some(true) => own.mut_subcommand(theirs.name.clone(), |below| theirs.complete(below)),
                Some(false) => own.mut_subcommand(theirs.name.clone(), |_| theirs.command()),
            }
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn commands_of_another_program_take_the_place_of_those_that_hand_on() {
        let theirs = Command::new("other")
            .subcommand(
                Command::new("sim").subcommand(Command::new("run").arg(Arg::new("seed").long("seed"))),
            )
            .subcommand(Command::new("cost").subcommand(Command::new("commitments").about("pays off?")));
        let text = serde_json::to_string(&Tree::of(&theirs)).expect("it can be written");
        let tree: Tree = serde_json::from_str(&text).expect("it can be read");
        let own = Command::new("rebound")
            .subcommand(Command::new("sim"))
            .subcommand(
                Command::new("cost")
                    .subcommand(Command::new("report"))
                    .subcommand(Command::new("commitments")),
            );
        let all = tree.complete(own);
        let run = all
            .find_subcommand("sim")
            .and_then(|sim| sim.find_subcommand("run"));
        let run = run.expect("it is the other program's");
        assert!(run.get_arguments().any(|arg| arg.get_long() == Some("seed")));
        let cost = all.find_subcommand("cost").expect("it is there");
        assert!(cost.find_subcommand("report").is_some(), "what is its own stays");
        let other = cost.find_subcommand("commitments").and_then(Command::get_about);
        assert_eq!(other.map(ToString::to_string).as_deref(), Some("pays off?"));
    }
}
