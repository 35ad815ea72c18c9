//! What `rebound user token` and `rebound worker token` share: they list and revoke single invitations and tokens.

use std::fs::File;
use std::io::{self, Read as _};
use std::path::Path;

use clap::Args;
use rebound_api::access::HolderView;
use rebound_console::context::Context;
use rebound_console::exit::{Exit, Failure};
use rebound_console::output::{Align, Table, clean};

/// Longest invitation that is read from a file, in bytes.
const TEXT_MAX: u64 = 16 * 1024;

/// Whose invitations and tokens to list.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Of {
    /// Those of people and programs.
    Users,
    /// Those with which machines join.
    Workers,
}

/// Options of `token revoke`.
#[derive(Debug, Args)]
pub struct RevokeArgs {
    /// The id, the invitation or token itself, or a file with it; - reads it from stdin
    #[arg(value_name = "ID|INVITATION|FILE")]
    token: String,
}

/// Runs `token list`.
pub async fn list(ctx: &mut Context, of: Of) -> Result<Exit, Failure> {
    let mut secrets = ctx.client().holders().await?.secrets;
    secrets.retain(|one| (one.kind == "workers") == (of == Of::Workers));
    secrets.sort_by_key(|one| one.expires_us);
    let views: Vec<HolderView> = secrets.into_iter().map(Into::into).collect();
    ctx.out.many(&views, |out, views| {
        let mut table = Table::new(&[
            ("ID", Align::Left),
            ("WHAT", Align::Left),
            ("STATE", Align::Left),
            ("USES LEFT", Align::Right),
            ("LAST USED", Align::Left),
            ("EXPIRES", Align::Left),
            ("BY", Align::Left),
        ]);
        for view in views {
            table.row([
                view.id.as_deref().unwrap_or("-"),
                &what(view),
                view.state,
                &view.uses_left.map_or("-".to_owned(), |left| left.to_string()),
                view.at.as_deref().unwrap_or("-"),
                view.expires.as_deref().unwrap_or("-"),
                &view.by,
            ]);
        }
        out.table(&mut table)
    })?;
    Ok(Exit::Ok)
}

/// Runs `token revoke`.
pub async fn revoke(ctx: &mut Context, args: RevokeArgs) -> Result<Exit, Failure> {
    let token =
        read(args.token).map_err(|error| Failure::usage(format!("the token cannot be read: {error}")))?;
    let view = HolderView {
        state: "revoked",
        ..HolderView::from(ctx.client().revoke_token(&token).await?)
    };
    ctx.out.one(&view, |out, view| {
        let id = view.id.as_deref().unwrap_or_default();
        out.line(&clean(&format!(
            "The {} with the id {id} is revoked.",
            what(view)
        )))
    })?;
    if view.uses_left.is_some() && view.at.is_some() {
        ctx.out
            .note("Those who have joined with it keep their certificates. Next: rebound user list");
    }
    Ok(Exit::Ok)
}

/// The content of the file that `text` names, or else `text` itself.
fn read(text: String) -> io::Result<String> {
    let source: Box<dyn io::Read> = match text.as_str() {
        "-" => Box::new(io::stdin()),
        path if Path::new(path).is_file() => Box::new(File::open(path)?),
        _ => return Ok(text),
    };
    io::read_to_string(source.take(TEXT_MAX))
}

fn what(view: &HolderView) -> String {
    if view.name.is_empty() {
        return view.kind.clone();
    }
    format!("{} of {} in {}", view.kind, view.name, view.environment)
}
