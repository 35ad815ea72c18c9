//! `rebound check`: a plugin for Nagios and Icinga. It prints one line on stdout, whatever happens, and ends with their
//! exit codes.

use std::ffi::OsString;
use std::io::Write as _;
use std::process::ExitCode;

use clap::Args;
use rebound_console::context::Context;
use rebound_console::exit::{Exit, Failure};
use rebound_console::output::{clean, parse_duration};
use rebound_console::settings::{self, Global};
use rebound_core::verdict::{State, Threshold, judge};

/// The options of `rebound check`.
#[derive(Debug, Args)]
#[command(
    after_help = "Exit codes: 0 OK, 1 WARNING, 2 CRITICAL (also without a leader), 3 UNKNOWN (wrong options or credentials)."
)]
pub struct CheckArgs {
    /// Warn if a figure is above a value (backup=26h), below one (workers=2:), or never (late=off). The figures are
    /// those of the performance data
    #[arg(short, long, value_name = "FIGURE=VALUE", value_delimiter = ',', value_parser = threshold)]
    warning: Vec<Threshold>,
    /// Like --warning, for the state CRITICAL
    #[arg(short, long, value_name = "FIGURE=VALUE", value_delimiter = ',', value_parser = threshold)]
    critical: Vec<Threshold>,
}

fn threshold(text: &str) -> Result<Threshold, String> {
    Threshold::parse(text, parse_duration)
}

/// True if this process is to run `rebound check`.
pub fn is_asked() -> bool {
    let args: Vec<OsString> = std::env::args_os().skip(1).collect();
    super::delegate::first_word(&args).is_some_and(|at| args[at] == "check")
}

/// Runs `rebound check`.
pub fn run(global: &Global, args: &CheckArgs) -> ExitCode {
    let mut verdict = (State::Unknown, String::new());
    let asked = settings::resolve(global, &|name| std::env::var(name).ok()).and_then(|settings| {
        let ask = async |ctx: &mut Context, (): ()| {
            let judged = judge(&ctx.client().vitals().await?, &args.warning, &args.critical);
            verdict = (judged.state, clean(&judged.to_string()));
            Ok::<_, Failure>(Exit::Ok)
        };
        Context::new(settings).block_on(ask, ())
    });
    match asked {
        Ok(_) => end(verdict.0, &verdict.1),
        Err(failure) if matches!(failure.exit, Exit::NoLeader | Exit::Timeout | Exit::Overloaded) => {
            end(State::Critical, &one_line(&failure.message))
        }
        Err(failure) => end(State::Unknown, &one_line(&failure.message)),
    }
}

/// Ends `rebound check` if clap has not accepted its command line, or has help to show.
pub fn bad_command_line(error: &clap::Error) -> ExitCode {
    if !error.use_stderr() {
        return rebound_console::program::bad_command_line("rebound", error);
    }
    let text = error.render().to_string();
    let mistake = text.split("\n\n").next().unwrap_or_default();
    end(State::Unknown, &one_line(mistake.trim_start_matches("error: ")))
}

/// Joins lines, and replaces `|`, which would begin performance data.
fn one_line(text: &str) -> String {
    let words: Vec<&str> = text.split_whitespace().collect();
    clean(&words.join(" ")).replace('|', "/")
}

fn end(state: State, text: &str) -> ExitCode {
    // With stdout closed, the exit code still tells the state.
    let _ = writeln!(std::io::stdout(), "REBOUND {} - {text}", state.name());
    ExitCode::from(state as u8)
}

#[cfg(test)]
mod tests {
    use rebound_proto::v1::VitalsReply;

    use super::*;

    fn judged(vitals: &VitalsReply, warning: &str, critical: &str) -> (State, String) {
        let parse = |text: &str| -> Vec<Threshold> {
            text.split_terminator(',')
                .map(|text| threshold(text).unwrap())
                .collect()
        };
        let verdict = judge(vitals, &parse(warning), &parse(critical));
        (verdict.state, verdict.to_string())
    }

    #[test]
    fn one_silent_server_is_a_warning_unless_the_user_says_otherwise() {
        let mut vitals = VitalsReply {
            leader: 1,
            servers: 3,
            ..VitalsReply::default()
        };
        assert_eq!(judged(&vitals, "", "").0, State::Ok);
        vitals.silent_servers.push(3);
        let (state, text) = judged(&vitals, "", "");
        assert_eq!(state, State::Warning);
        assert!(
            text.contains("server 3 does not answer; server 1 leads, 2 of 3 answer"),
            "{text}"
        );
        assert!(
            text.contains("| silent_servers=1;0;;0 late=0;0;1000;0 "),
            "{text}"
        );
        assert_eq!(judged(&vitals, "silent_servers=off", "").0, State::Ok);
        assert_eq!(judged(&vitals, "", "silent_servers=0").0, State::Critical);
    }

    #[test]
    fn no_backup_at_all_is_older_than_any_limit() {
        let mut vitals = VitalsReply::default();
        let (state, text) = judged(&vitals, "backup=26h", "");
        assert_eq!(state, State::Warning);
        assert!(
            text.contains("none is known") && !text.contains("backup="),
            "{text}"
        );
        vitals.backup_age_us = Some(3_600_000_000);
        let (state, text) = judged(&vitals, "backup=26h", "");
        assert_eq!(state, State::Ok);
        assert!(text.contains("backup=3600s;93600;;0"), "{text}");
    }

    #[test]
    fn the_worst_problem_comes_first() {
        let vitals = VitalsReply {
            photos_late: 1,
            authority_left_us: Some(1),
            ..VitalsReply::default()
        };
        let (state, text) = judged(&vitals, "workers=1:", "");
        assert_eq!(state, State::Critical);
        assert!(
            text.starts_with("an authority expires") && text.contains("; late photos: 1; workers: 0;"),
            "{text}"
        );
    }

    #[test]
    fn a_loss_is_critical_and_named() {
        let vitals = VitalsReply {
            lost: 1,
            losses: vec!["a photo is lost: north/1".into()],
            ..VitalsReply::default()
        };
        let (state, text) = judged(&vitals, "", "");
        assert!(state == State::Critical && text.contains("north/1"), "{text}");
    }

    #[test]
    fn bad_thresholds_are_refused() {
        for bad in [
            "late", "soon=1", "late=", "late=-1", "late=nan", "late=5m", "backup=x", "token=7d",
        ] {
            assert!(threshold(bad).is_err(), "{bad}");
        }
    }
}
