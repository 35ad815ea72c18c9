//! `rebound web`: a link that signs a browser in.

use std::path::PathBuf;
use std::time::Duration;

use clap::Args;
use qrcode::QrCode;
use qrcode::render::unicode::Dense1x2;
use rebound_api::access::LinkView;
use rebound_client::Client;
use rebound_console::context::Context;
use rebound_console::exit::{Exit, Failure};
use rebound_console::output::{clean, parse_duration};
use rebound_proto::v1;

use super::user::Role;

mod list;

/// Options of `rebound web`.
#[derive(Debug, Args)]
pub struct WebArgs {
    /// Whom the link signs in [default: you]
    #[arg(long, value_name = "NAME", group = "whom")]
    user: Option<String>,
    /// Make a link for each person in this text file or workbook; `-` is stdin
    #[arg(long, value_name = "FILE", group = "whom")]
    users: Option<PathBuf>,
    /// Print the links of --users as CSV, for a mail merge
    #[arg(long, requires = "users", conflicts_with = "user")]
    csv: bool,
    /// Create that user with this role, or change the role. With --users: the role where a row has none, by default rep
    #[arg(long, value_enum, requires = "whom")]
    role: Option<Role>,
    /// The user's environment [default: that of --in-environment, or else yours]
    #[arg(long, value_name = "NAME", requires = "whom")]
    environment: Option<String>,
    /// How long the link can be used [default: 1h]
    #[arg(long, value_name = "DURATION", value_parser = parse_duration)]
    ttl: Option<Duration>,
    /// Where browsers reach the cluster [default: the leader's `web.public_url`, or else its listener]
    #[arg(long, value_name = "URL", value_parser = parse_url)]
    url: Option<String>,
}

fn parse_url(text: &str) -> Result<String, &'static str> {
    let rest = text.strip_prefix("https://").or(text.strip_prefix("http://"));
    match rest {
        Some(rest) if !rest.is_empty() && !rest.contains(['#', '?', ' ']) => Ok(text.to_owned()),
        _ => Err("must be an address such as https://shelves.example.com"),
    }
}

/// Runs `rebound web`.
pub async fn run(ctx: &mut Context, args: WebArgs) -> Result<Exit, Failure> {
    let request = v1::CreateLinkRequest {
        timeout_us: 0,
        environment: args.environment.clone().unwrap_or_default(),
        name: args.user.clone().unwrap_or_default(),
        role: args.role.map(Role::name).unwrap_or_default(),
        lasts_us: args
            .ttl
            .map_or(0, |ttl| u64::try_from(ttl.as_micros()).unwrap_or(u64::MAX)),
    };
    if let Some(path) = &args.users {
        return list::invite(ctx, &args, path, request).await;
    }
    let view = link(&ctx.client(), request, &args).await?;
    let until = view.expires_at.as_deref().unwrap_or_default();
    ctx.out.one(&view, |out, view| out.line(&view.url))?;
    // An address that is too long for a QR code still works as a link.
    if let Ok(code) = QrCode::new(&view.url) {
        // Most terminals are dark, so the characters are the light modules.
        let picture = code
            .render::<Dense1x2>()
            .dark_color(Dense1x2::Light)
            .light_color(Dense1x2::Dark)
            .build();
        for line in picture.lines() {
            ctx.out.note(line);
        }
    }
    let LinkView {
        name,
        environment,
        role,
        id,
        ..
    } = &view;
    ctx.out.note(&clean(&format!(
        "The link signs in {name} of environment {environment} as {role}. It works once, until {until}. Its id is {id}."
    )));
    if let Some(previous) = &view.previous_role {
        ctx.out.note(&clean(&format!(
            "The access that {name} had as {previous} has ended."
        )));
    }
    Ok(Exit::Ok)
}

async fn link(client: &Client, request: v1::CreateLinkRequest, args: &WebArgs) -> Result<LinkView, Failure> {
    let reply = client.create_link(request).await?;
    let base_url = args.url.clone().unwrap_or_else(|| reply.base_url.clone());
    if base_url.is_empty() {
        return Err(Failure::failed(
            "the leader has no web listener: set `listen.web` in the servers' files, or name the address with --url",
        ));
    }
    Ok(LinkView::new(reply, &base_url))
}
