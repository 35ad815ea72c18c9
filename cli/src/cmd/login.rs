//! `rebound login`: exchanges an invitation for a certificate. Stores it with the servers' addresses, for later
//! commands.

use std::io::Read as _;

use clap::Args;
use rebound_client::{EnrolError, Invitation, WorkerClaims, enrol};
use rebound_console::context::Context;
use rebound_console::exit::{Exit, Failure};
use rebound_console::login::{folder, remember};
use serde::Serialize;

/// Longest text that is read from stdin, in bytes.
const TEXT_MAX: u64 = 16 * 1024;

/// Options of `rebound login`.
#[derive(Debug, Args)]
pub struct LoginArgs {
    /// The invitation that `rebound user add` printed; - or nothing: read it from stdin
    pub invitation: Option<String>,
}

#[derive(Serialize)]
struct LoginView {
    name: String,
    servers: Vec<String>,
    folder: String,
}

/// Runs `rebound login`.
pub async fn run(ctx: &mut Context, args: LoginArgs) -> Result<Exit, Failure> {
    let text = match args.invitation.filter(|text| text != "-") {
        Some(text) => text,
        None => {
            ctx.out.note("Paste the invitation, then press Ctrl-D:");
            let mut text = String::new();
            let read = std::io::stdin().take(TEXT_MAX).read_to_string(&mut text);
            read.map_err(|error| Failure::usage(format!("the invitation cannot be read: {error}")))?;
            text
        }
    };
    let invitation: Invitation = text
        .parse()
        .map_err(|error: rebound_client::InvitationError| Failure::usage(error.to_string()))?;
    let enrolled = enrol(&invitation, WorkerClaims::default(), ctx.settings.timeout.value).await;
    let enrolled = enrolled.map_err(|error| match error {
        EnrolError::Refused(message) => rebound_client::ClientError::Denied { message }.into(),
        EnrolError::Unreached(message) => rebound_client::ClientError::Unreachable { message }.into(),
        EnrolError::Unusable(_) => Failure::failed(error.to_string()),
    })?;
    let env = |name: &str| std::env::var(name).ok();
    let folder =
        folder(&env).ok_or_else(|| Failure::usage("there is no $HOME to store the certificate in"))?;
    let unsaved = |error: String| Failure::failed(format!("the certificate cannot be stored: {error}"));
    enrolled
        .credentials
        .save(&folder)
        .map_err(|error| unsaved(error.to_string()))?;
    let servers = if enrolled.servers.is_empty() {
        invitation.servers
    } else {
        enrolled.servers
    };
    remember(&folder, &servers).map_err(|error| unsaved(error.to_string()))?;
    let own = enrolled.credentials.own().ok().flatten();
    let view = LoginView {
        name: own.map(|own| own.name.to_string()).unwrap_or_default(),
        servers,
        folder: folder.display().to_string(),
    };
    ctx.out.one(&view, |out, view| {
        out.line(&format!(
            "You are {}. Commands now use {}.",
            view.name,
            view.servers.join(", ")
        ))
    })?;
    Ok(Exit::Ok)
}
