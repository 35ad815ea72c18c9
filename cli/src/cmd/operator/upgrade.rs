//! `rebound operator upgrade`: shows and raises the cluster's version, which says what kinds of log entries and records
//! the servers may write. Each build supports a range of versions.

use clap::Subcommand;
use rebound_api::cluster::{BuildView, UpgradeView};
use rebound_console::context::Context;
use rebound_console::exit::{Exit, Failure};
use rebound_console::output::{Align, Table};

/// The subcommands of `rebound operator upgrade`.
#[derive(Debug, Subcommand)]
pub enum UpgradeCommand {
    /// Show the cluster's version, and each server's build with the versions it supports
    Show,
    /// Raise the cluster's version to the newest that any server supports; refused unless all support it. This cannot
    /// be undone: afterwards, builds that do not support that version cannot run in the cluster
    Finalize {
        /// Raise the cluster to this version instead of the newest
        #[arg(long, value_name = "VERSION")]
        to: Option<u32>,
    },
}

/// Runs a `rebound operator upgrade` command.
pub async fn run(ctx: &mut Context, command: UpgradeCommand) -> Result<Exit, Failure> {
    if let UpgradeCommand::Finalize { to } = command {
        ctx.client().finalize(to.unwrap_or_default()).await?;
    }
    let view = UpgradeView::from(ctx.client().members().await?);
    ctx.out.one(&view, |out, view| {
        out.table(&mut table(&view.servers))?;
        out.line(&format!("\n{}", verdict(view)))
    })?;
    Ok(Exit::Ok)
}

fn table(servers: &[BuildView]) -> Table {
    let mut table = Table::new(&[
        ("SERVER", Align::Right),
        ("BUILD", Align::Left),
        ("KNOWS VERSIONS", Align::Left),
        ("NOTE", Align::Left),
    ]);
    for one in servers {
        let note = match (one.alive, one.recorded) {
            (false, true) => "silent; as last recorded",
            (false, false) => "silent",
            (true, _) => "",
        };
        let knows = match (one.newest, one.oldest == one.newest) {
            (0, _) => "-".to_owned(),
            (newest, true) => newest.to_string(),
            (newest, false) => format!("{} to {newest}", one.oldest),
        };
        let build = one.build.as_deref().unwrap_or("-");
        table.row([&one.server.to_string(), build, &knows, note]);
    }
    table
}

fn verdict(view: &UpgradeView) -> String {
    let runs = view.version;
    match view.all_know {
        None => {
            format!("The cluster runs at version {runs}. Not all servers answer, so it cannot be raised now.")
        }
        Some(all) if all > runs => format!(
            "The cluster runs at version {runs}, and all servers know {all}: `rebound operator upgrade finalize` \
             raises it, without a way back."
        ),
        Some(_) => format!("The cluster runs at version {runs}."),
    }
}

#[cfg(test)]
mod tests {
    use rebound_proto::v1;

    use super::*;

    fn member(server: u64, newest: u32, recorded: bool) -> v1::MemberState {
        v1::MemberState {
            server,
            alive: !recorded,
            build: "0.1.0".into(),
            version_min: 1,
            version_max: newest,
            build_recorded: recorded,
            ..v1::MemberState::default()
        }
    }

    fn said(members: Vec<v1::MemberState>) -> String {
        let reply = v1::MembersReply {
            members,
            version: 1,
            ..v1::MembersReply::default()
        };
        verdict(&reply.into())
    }

    #[test]
    fn it_is_said_whether_the_version_can_be_raised() {
        let mixed = said(vec![member(1, 2, false), member(2, 1, false)]);
        assert_eq!(mixed, "The cluster runs at version 1.");
        let ready = said(vec![member(1, 2, false), member(2, 2, false)]);
        assert!(ready.contains("all servers know 2"), "{ready}");
        let silent = said(vec![member(1, 2, false), member(2, 2, true)]);
        assert!(silent.contains("Not all servers answer"), "{silent}");
    }
}
