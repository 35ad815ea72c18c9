//! `rebound user`: people and programs that may use the cluster, and their roles.

use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::{Args, Subcommand, ValueEnum};
use rebound_api::access::{AddedUserView, HolderView, InvitationView, RevokedView};
use rebound_client::{Credentials, write_private};
use rebound_console::context::Context;
use rebound_console::exit::{Exit, Failure};
use rebound_console::output::{Align, Table, clean, parse_duration, time};
use rebound_proto::v1;

use super::token;

/// The subcommands of `rebound user`.
#[derive(Debug, Subcommand)]
pub enum UserCommand {
    /// Create a user or change a user's role, and print an invitation for `rebound login`
    Add(AddArgs),
    /// List users, workers with certificates, invitations and tokens
    List,
    /// End a user's access at once, on all servers
    Revoke(UserArgs),
    /// Give a user another name; her access and her visits stay
    Rename {
        #[command(flatten)]
        user: UserArgs,
        /// Her new name
        new_name: String,
    },
    /// Revoke a user for good, and put a pseudonym in the place of her name
    Forget {
        #[command(flatten)]
        user: UserArgs,
        /// She is no user: only apps or folders have named her as the rep of visits
        #[arg(long)]
        unlisted: bool,
        /// Confirm it; it cannot be undone
        #[arg(long, required = true)]
        yes: bool,
    },
    /// Single tokens and invitations of users: list, revoke
    #[command(subcommand)]
    Token(TokenCommand),
}

/// Names a user who exists.
#[derive(Debug, Args)]
pub struct UserArgs {
    /// The user's name or id
    name: String,
    /// The user's environment [default: that of --in-environment, or else default; for an operator her own]
    #[arg(long, value_name = "NAME")]
    environment: Option<String>,
}

/// The subcommands of `rebound user token`.
#[derive(Debug, Subcommand)]
pub enum TokenCommand {
    /// List the tokens and invitations of users, with their ids
    List,
    /// End one token or invitation; the user keeps the others
    Revoke(token::RevokeArgs),
}

/// Options of `rebound user add`.
#[derive(Debug, Args)]
pub struct AddArgs {
    /// The user's name
    pub name: String,
    /// The environment that the user belongs to [default: that of --in-environment, or else default; for an operator her own]
    #[arg(long, value_name = "NAME")]
    pub environment: Option<String>,
    /// What the user may do
    #[arg(long, value_enum)]
    pub role: Role,
    /// Print a token instead, for programs: they present it with each call and need no certificate
    #[arg(long)]
    pub token: bool,
    /// Also write the token and the cluster's `ca.pem` into this new folder, for --credentials
    #[arg(long, value_name = "DIR", requires = "token")]
    pub save: Option<PathBuf>,
    /// How long the invitation or the token is valid [default: 1h for an invitation, 90 days for a token]
    #[arg(long, value_name = "DURATION", value_parser = parse_duration)]
    pub ttl: Option<Duration>,
}

/// What a user may do.
#[derive(Clone, Copy, Debug, ValueEnum)]
pub enum Role {
    /// Open visits, and see only one's own
    Rep,
    /// See jobs, results and costs of the environment
    Reader,
    /// Submit and cancel jobs too, and answer the actions of reports
    Submitter,
    /// Change the environment's catalogue, webhook and people too
    Operator,
    /// See metrics, status, costs and the map of the whole cluster, and change nothing
    Monitor,
    /// Everything, in all environments
    Admin,
}

impl Role {
    /// The role's name, as servers know it.
    pub fn name(self) -> String {
        let value = self.to_possible_value();
        value.map(|role| role.get_name().to_owned()).unwrap_or_default()
    }
}

/// An invitation as the one line that its holder presents. Without an authority, that is only the secret.
pub fn line(wire: &v1::Invitation) -> String {
    if wire.fingerprint.is_empty() {
        return wire.secret.clone();
    }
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
    ctx.out.note(&advice(&view, next));
    Ok(())
}

/// `next`, and what else the holder of a new secret must know.
fn advice(view: &InvitationView, next: &str) -> String {
    let id = view
        .id
        .as_ref()
        .map(|id| format!(" Its id is {id}."))
        .unwrap_or_default();
    match view.expires_us {
        0 => next.to_owned(),
        until => format!(
            "{next} It is valid until {}, and is not shown again.{id}",
            time(until)
        ),
    }
}

/// The environment of the user whom a command names: that of `--environment` or `--in-environment`. Without either, it is
/// `default` for admins, and her own for an operator.
async fn environment_of(ctx: &mut Context, named: Option<String>) -> Result<String, Failure> {
    let acts_in = ctx.settings.environment.value.as_ref();
    if let Some(name) = named.or(acts_in.map(|name| name.as_str().to_owned())) {
        return Ok(name);
    }
    let caller = ctx.client().who_am_i().await?;
    Ok(if caller.role == Role::Admin.name() {
        "default".to_owned()
    } else {
        caller.environment
    })
}

/// Runs a `rebound user` command.
pub async fn run(ctx: &mut Context, command: UserCommand) -> Result<Exit, Failure> {
    match command {
        UserCommand::Add(args) => add(ctx, args).await,
        UserCommand::List => list(ctx).await,
        UserCommand::Token(TokenCommand::List) => token::list(ctx, token::Of::Users).await,
        UserCommand::Token(TokenCommand::Revoke(args)) => token::revoke(ctx, args).await,
        UserCommand::Rename { user, new_name } => {
            let environment = environment_of(ctx, user.environment).await?;
            let changed = ctx
                .client()
                .rename_user(v1::RenameUserRequest {
                    timeout_us: 0,
                    environment,
                    name: user.name,
                    new_name,
                })
                .await?;
            show_name(ctx, changed)
        }
        UserCommand::Forget { user, unlisted, .. } => {
            let environment = environment_of(ctx, user.environment).await?;
            let changed = ctx
                .client()
                .forget_user(v1::ForgetUserRequest {
                    timeout_us: 0,
                    environment,
                    name: user.name,
                    unlisted,
                })
                .await?;
            show_name(ctx, changed)
        }
        UserCommand::Revoke(UserArgs { name, environment }) => {
            let environment = environment_of(ctx, environment).await?;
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
            ctx.out.note("To let the same person in again, use her id from `rebound user list`. A link for her name adds a namesake.");
            Ok(Exit::Ok)
        }
    }
}

fn show_name(ctx: &mut Context, user: v1::Holder) -> Result<Exit, Failure> {
    ctx.out.one(&HolderView::from(user), |out, view| {
        out.line(&clean(&format!("This user is now called {}.", view.name)))
    })?;
    Ok(Exit::Ok)
}

async fn add(ctx: &mut Context, args: AddArgs) -> Result<Exit, Failure> {
    let (name, role) = (args.name, args.role.name());
    if let Some(folder) = args.save.as_ref().filter(|folder| Credentials::are_in(folder)) {
        let why = format!(
            "--save: {} has a certificate; name a new folder",
            folder.display()
        );
        return Err(Failure::usage(why));
    }
    let environment = environment_of(ctx, args.environment).await?;
    let request = v1::SetUserRequest {
        timeout_us: 0,
        environment: environment.clone(),
        name: name.clone(),
        role: role.clone(),
        lasts_us: args
            .ttl
            .map_or(0, |ttl| u64::try_from(ttl.as_micros()).unwrap_or(u64::MAX)),
        token: args.token,
    };
    let reply = ctx.client().add_user(request).await?;
    let invitation = reply.invitation.unwrap_or_default();
    let line = line(&invitation);
    let view = AddedUserView {
        invitation: InvitationView::new(invitation, line),
        environment: environment.clone(),
        name: name.clone(),
        role: role.clone(),
        previous_role: Some(reply.previous_role).filter(|role| !role.is_empty()),
    };
    ctx.out
        .one(&view, |out, view| out.line(&view.invitation.invitation))?;
    ctx.out.note(&format!(
        "{name} of environment {environment} has the role {role}."
    ));
    if let Some(previous) = &view.previous_role {
        ctx.out.note(&format!(
            "The certificates, tokens and invitations that {name} had as {} have ended.",
            clean(previous)
        ));
    }
    for other in &reply.namesakes {
        ctx.out.note(&clean(&format!(
            "{name} of environment {other} is another user, and keeps access. To end it: rebound user revoke {name} \
             --environment {other}"
        )));
    }
    let next = match (&args.save, args.token) {
        (Some(folder), _) => {
            let credentials = Credentials {
                authorities: reply.authorities.iter().map(|one| one.to_vec().into()).collect(),
                chain: Vec::new(),
                key: None,
            };
            save_token(folder, &credentials, &view.invitation.secret)
                .map_err(|why| Failure::failed(format!("--save: {why}")))?;
            format!("Use it with --credentials {}.", folder.display())
        }
        (None, true) => "Send the part after the last / as a bearer token. --save DIR stores it with the cluster's `ca.pem`.".to_owned(),
        (None, false) => format!("Give it to {name}, for `rebound login`. It works once."),
    };
    ctx.out.note(&advice(&view.invitation, &next));
    Ok(Exit::Ok)
}

/// Writes a folder that `--credentials` can name.
fn save_token(folder: &Path, trusted: &Credentials, token: &str) -> Result<(), Box<dyn std::error::Error>> {
    if trusted.authorities.is_empty() {
        return Err(
            "the leader has sent no `ca.pem`; if TLS is on, copy it from a server's tls folder".into(),
        );
    }
    trusted.save(folder)?;
    Ok(write_private(&folder.join("token"), &format!("{token}\n"))?)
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
            ("ID", Align::Left),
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
                view.id.as_deref().or(view.user_id.as_deref()).unwrap_or_default(),
            ]);
        }
        out.table(&mut table)
    })?;
    Ok(Exit::Ok)
}
