//! `rebound user`: people and programs that may use the cluster, and their roles.

use std::time::Duration;

use clap::{Args, Subcommand, ValueEnum};
use rebound_api::access::{HolderView, InvitationView, RevokedView};
use rebound_console::context::Context;
use rebound_console::exit::{Exit, Failure};
use rebound_console::output::{Align, Table, parse_duration, time};
use rebound_proto::v1;

/// The subcommands of `rebound user`.
#[derive(Debug, Subcommand)]
pub enum UserCommand {
    /// Create a user or change a user's role, and print an invitation for `rebound login`
    Add(AddArgs),
    /// List users, workers with certificates, invitations and tokens
    List,
    /// End a user's access at once, on all servers
    Revoke {
        /// The user's name
        name: String,
        /// The user's environment
        #[arg(long, value_name = "NAME", default_value = "default")]
        environment: String,
    },
}

/// Options of `rebound user add`.
#[derive(Debug, Args)]
pub struct AddArgs {
    /// The user's name
    pub name: String,
    /// The environment that the user belongs to
    #[arg(long, value_name = "NAME", default_value = "default")]
    pub environment: String,
    /// What the user may do
    #[arg(long, value_enum)]
    pub role: Role,
    /// Print a token instead, for programs: they present it with each call and need no certificate
    #[arg(long)]
    pub token: bool,
    /// How long the invitation or the token is valid [default: 1h for an invitation, 90 days for a token]
    #[arg(long, value_name = "DURATION", value_parser = parse_duration)]
    pub ttl: Option<Duration>,
}

/// What a user may do. Each role includes the rights of the roles before it.
#[derive(Clone, Copy, Debug, ValueEnum)]
pub enum Role {
    /// See jobs, results and costs of the environment
    Reader,
    /// Submit and cancel jobs too, and answer the actions of reports
    Submitter,
    /// Change the environment's catalogue and webhook too
    Operator,
    /// Everything, in all environments
    Admin,
}

/// An invitation as the one line that its holder presents.
pub fn line(wire: &v1::Invitation) -> String {
    let invitation = rebound_client::Invitation {
        servers: wire.servers.clone(),
        fingerprint: wire.fingerprint.clone(),
        secret: wire.secret.clone(),
    };
    invitation.to_string()
}

/// Prints an invitation, then the note `next`, which tells the user how to use the invitation.
pub fn show(ctx: &mut Context, invitation: v1::Invitation, next: &str) -> Result<(), Failure> {
    let line = line(&invitation);
    let view = InvitationView::new(invitation, line);
    ctx.out.one(&view, |out, view| out.line(&view.invitation))?;
    ctx.out.note(&match view.expires_us {
        0 => next.to_owned(),
        until => format!(
            "{next} It is valid until {}, and is not shown again.",
            time(until)
        ),
    });
    Ok(())
}

/// Runs a `rebound user` command.
pub async fn run(ctx: &mut Context, command: UserCommand) -> Result<Exit, Failure> {
    match command {
        UserCommand::Add(args) => add(ctx, args).await,
        UserCommand::List => list(ctx).await,
        UserCommand::Revoke { name, environment } => {
            ctx.client().revoke_user(&environment, &name).await?;
            let view = RevokedView {
                environment,
                name,
                state: "revoked",
            };
            ctx.out.one(&view, |out, view| {
                out.line(&format!(
                    "{} of environment {} has no access any more.",
                    view.name, view.environment
                ))
            })?;
            Ok(Exit::Ok)
        }
    }
}

async fn add(ctx: &mut Context, args: AddArgs) -> Result<Exit, Failure> {
    let role = args
        .role
        .to_possible_value()
        .map(|role| role.get_name().to_owned());
    let request = v1::SetUserRequest {
        timeout_us: 0,
        environment: args.environment,
        name: args.name.clone(),
        role: role.unwrap_or_default(),
        lasts_us: args
            .ttl
            .map_or(0, |ttl| u64::try_from(ttl.as_micros()).unwrap_or(u64::MAX)),
        token: args.token,
    };
    let invitation = ctx.client().set_user(request).await?;
    let next = if args.token {
        "Store it as `token` beside the cluster's `ca.pem`, or send the part after the last / as a bearer token.".to_owned()
    } else {
        format!("Give it to {}, for `rebound login`. It works once.", args.name)
    };
    show(ctx, invitation, &next)?;
    Ok(Exit::Ok)
}

async fn list(ctx: &mut Context) -> Result<Exit, Failure> {
    let views = HolderView::all(ctx.client().holders().await?);
    ctx.out.many(&views, |out, views| {
        let mut table = Table::new(&[
            ("KIND", Align::Left),
            ("ENVIRONMENT", Align::Left),
            ("NAME", Align::Left),
            ("ROLE", Align::Left),
            ("STATE", Align::Left),
            ("EXPIRES", Align::Left),
            ("BY", Align::Left),
        ]);
        for view in views {
            table.row([
                &view.kind,
                &view.environment,
                &view.name,
                &view.role,
                view.state,
                view.expires.as_deref().unwrap_or_default(),
                &view.by,
            ]);
        }
        out.table(&mut table)
    })?;
    Ok(Exit::Ok)
}
