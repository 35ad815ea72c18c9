//! The help of `rebound` itself, with its commands grouped by who uses them. clap knows only one list of commands.

use clap::Command;

/// The first command of each group, and the group's heading.
const GROUPS: [(&str, &str); 7] = [
    ("submit", "For reps and their apps"),
    ("catalogue", "For head office"),
    ("login", "For everybody with a login"),
    ("user", "For admins"),
    ("worker", "For operators of machines and servers"),
    ("demo", "For developers and capacity planners"),
    ("config", "About this program"),
];

/// Puts headings into the program's list of commands. Completion and manual pages do not depend on this.
pub fn grouped(program: Command) -> Command {
    // Let clap align and wrap the whole list, so that all groups have the same columns.
    let list = program.clone().help_template("{subcommands}").render_help();
    let style = *program.get_styles().get_header();
    let mut template = "{about-with-newline}\n{usage-heading} {usage}\n".to_owned();
    for (plain, styled) in list.to_string().lines().zip(list.ansi().to_string().lines()) {
        let name = plain.strip_prefix("  ").and_then(|rest| rest.split(' ').next());
        if let Some((_, heading)) = GROUPS.iter().find(|(first, _)| name == Some(*first)) {
            template += &format!("\n{style}{heading}:{style:#}\n");
        }
        template.extend([styled, "\n"]);
    }
    template += &format!("\n{style}Options:{style:#}\n{{options}}{{after-help}}");
    program.help_template(template)
}

#[cfg(test)]
mod tests {
    use clap::CommandFactory as _;

    use super::*;
    use crate::args::Cli;

    #[test]
    fn each_command_is_in_a_group_and_submit_and_report_come_first() {
        let help = grouped(Cli::command()).render_help().to_string();
        for (first, heading) in GROUPS {
            assert!(help.contains(&format!("\n\n{heading}:\n  {first} ")), "{help}");
        }
        let names = help
            .lines()
            .filter_map(|line| line.strip_prefix("  ")?.split(' ').next());
        let names: Vec<&str> = names.filter(|name| !name.is_empty()).collect();
        assert_eq!(names[..2], ["submit", "report"]);
        for command in Cli::command().get_subcommands() {
            assert_eq!(
                names.contains(&command.get_name()),
                !command.is_hide_set(),
                "{help}"
            );
        }
    }
}
