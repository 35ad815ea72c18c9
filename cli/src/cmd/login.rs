//! `rebound login`: exchanges an invitation for a certificate. Stores it with the servers' addresses, for later
//! commands.

use std::io::Read as _;
use std::sync::Arc;

use clap::Args;
use rebound_client::{Client, ClientError, EnrolError, Invitation, Live, Security, WorkerClaims, enrol};
use rebound_console::context::Context;
use rebound_console::exit::{Exit, Failure};
use rebound_console::login::{entrances, folder, remember};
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
    let mut invitation: Invitation = text
        .parse()
        .map_err(|error: rebound_client::InvitationError| Failure::usage(error.to_string()))?;
    let env = |name: &str| std::env::var(name).ok();
    let folder =
        folder(&env).ok_or_else(|| Failure::usage("there is no $HOME to store the certificate in"))?;
    let entrances = entrances(&folder, &ctx.settings.servers);
    let invited = invitation.servers.clone();
    invitation.servers = [&entrances[..], &invited].concat();
    let enrolled = enrol(&invitation, WorkerClaims::default(), ctx.settings.timeout.value).await;
    let enrolled = enrolled.map_err(|error| match error {
        EnrolError::Refused(message) => ClientError::Denied { message }.into(),
        EnrolError::Unreached(message) => ClientError::Unreachable { message }.into(),
        EnrolError::Unusable(_) => Failure::failed(error.to_string()),
    })?;
    let unsaved = |error: String| Failure::failed(format!("the certificate cannot be stored: {error}"));
    enrolled
        .credentials
        .save(&folder)
        .map_err(|error| unsaved(error.to_string()))?;
    let servers = if enrolled.servers.is_empty() {
        invited
    } else {
        enrolled.servers
    };
    let live = Live::new(enrolled.credentials.clone()).map_err(|error| unsaved(error.to_string()))?;
    let client = Client::secure(
        Vec::new(),
        ctx.settings.timeout.value,
        Security::Tls(Arc::new(live)),
        None,
    );
    let mut balancers = Vec::new();
    for address in entrances.into_iter().filter(|address| !servers.contains(address)) {
        // Any answer proves that the address leads to this cluster: the handshake has checked the server's certificate.
        if let Ok(_) | Err(ClientError::Denied { .. }) = client.status_of(&address).await {
            balancers.push(address);
        }
    }
    remember(&folder, &balancers, &servers).map_err(|error| unsaved(error.to_string()))?;
    let own = enrolled.credentials.own().ok().flatten();
    let view = LoginView {
        name: own.map(|own| own.name.to_string()).unwrap_or_default(),
        servers: [balancers, servers].concat(),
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
