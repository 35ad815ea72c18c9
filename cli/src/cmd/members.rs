//! `rebound operator members`, `add`, `move`, `remove` and `transfer-leader`: the servers of the cluster.

use std::time::Duration;

use clap::Args;
use rebound_api::cluster::MemberView;
use rebound_console::context::Context;
use rebound_console::exit::{Exit, Failure};
use rebound_console::output::{Align, Format, Table, duration};
use rebound_proto::v1;
use tokio::time::Instant;

/// Pause between two polls of the list of members, while a server is added or removed.
const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// Options of `rebound operator add`.
#[derive(Debug, Args)]
pub struct AddArgs {
    /// The new server's id: greater than every id used so far
    #[arg(value_name = "SERVER")]
    pub id: u64,
    /// host:port where the other servers reach it
    #[arg(long, value_name = "ADDRESS")]
    pub peer: String,
    /// host:port where clients and agents reach it
    #[arg(long, value_name = "ADDRESS")]
    pub client: String,
    /// Remove this voter in the same step, once the new server has caught up
    #[arg(long, value_name = "SERVER")]
    pub replace: Option<u64>,
    /// Do not wait until the new server votes
    #[arg(long)]
    pub no_wait: bool,
}

/// Options of `rebound operator move`.
#[derive(Debug, Args)]
pub struct MoveArgs {
    /// The server's id
    #[arg(value_name = "SERVER")]
    pub id: u64,
    /// host:port where the other servers will reach it
    #[arg(long, value_name = "ADDRESS")]
    pub peer: String,
    /// host:port where clients and agents will reach it
    #[arg(long, value_name = "ADDRESS")]
    pub client: String,
}

/// Options of `rebound operator remove`.
#[derive(Debug, Args)]
pub struct RemoveArgs {
    /// The server's id
    #[arg(value_name = "SERVER")]
    pub id: u64,
    /// Do not wait until the server has left the cluster
    #[arg(long)]
    pub no_wait: bool,
}

async fn fetch_members(ctx: &Context) -> Result<Vec<MemberView>, Failure> {
    Ok(MemberView::all(ctx.client().members().await?))
}

/// Runs `rebound operator members`.
pub async fn list(ctx: &mut Context) -> Result<Exit, Failure> {
    let views = fetch_members(ctx).await?;
    ctx.out.many(&views, |out, views| out.table(&mut table(views)))?;
    Ok(Exit::Ok)
}

fn table(views: &[MemberView]) -> Table {
    let mut table = Table::new(&[
        ("SERVER", Align::Right),
        ("ROLE", Align::Left),
        ("HEARD", Align::Right),
        ("BEHIND", Align::Right),
        ("PEER", Align::Left),
        ("CLIENT", Align::Left),
        ("NOTE", Align::Left),
    ]);
    for view in views {
        let heard = match (view.leader, view.heard_ms_ago) {
            (true, _) => "leads".to_owned(),
            (false, Some(ms)) => format!("{} ago", duration(ms * 1_000)),
            (false, None) => "-".to_owned(),
        };
        table.row([
            &view.server.to_string(),
            &view.role,
            &heard,
            &view.behind.to_string(),
            &view.peer_address,
            &view.client_address,
            &note(view),
        ]);
    }
    table
}

fn note(view: &MemberView) -> String {
    let mut notes = Vec::new();
    if let Some(ms) = view.other_disk_ms_ago {
        let ago = duration(ms * 1_000);
        notes.push(format!(
            "lost its disk, or runs twice: a different data directory came {ago} ago; replace it by a server with a new id"
        ));
    }
    match (view.role.as_str(), view.replaces) {
        ("learner", _) if view.incarnation.is_none() => notes.push("has not started yet".to_owned()),
        ("learner", Some(old)) => notes.push(format!("takes the place of {old}")),
        ("entering", _) => notes.push("becomes a voter".to_owned()),
        ("leaving", _) => notes.push("is being removed".to_owned()),
        _ => {}
    }
    if !view.alive && view.other_disk.is_none() {
        notes.push("silent".to_owned());
    }
    notes.join("; ")
}

/// Runs `rebound operator add`.
pub async fn add(ctx: &mut Context, args: AddArgs) -> Result<Exit, Failure> {
    let AddArgs {
        id: server,
        peer,
        client,
        replace,
        no_wait,
    } = args;
    let request = v1::AddMemberRequest {
        timeout_us: 0,
        server,
        peer_address: peer,
        client_address: client,
        replaces: replace.unwrap_or_default(),
    };
    ctx.client().add_member(request).await?;
    let address = &ctx.settings.servers.value[0];
    let token = v1::AddTokenRequest {
        server,
        ..Default::default()
    };
    // Ignore errors: a cluster without TLS has no invitations, and a leader of an older version does not support
    // `add_token`.
    let invitation = ctx
        .client()
        .add_token(token)
        .await
        .ok()
        .map(|wire| super::user::line(&wire));
    let next = match &invitation {
        Some(_) => "Next: put this line into a file on the new server's machine. Start the server within an hour with \
                    `rebound server --config FILE --join SERVER --invitation THAT-FILE`, where SERVER is one from the \
                    beginning of the line."
            .to_owned(),
        None => format!("Next: start it with `rebound server --config FILE --join {address}`"),
    };
    let invitation = invitation.as_deref();
    if no_wait {
        let answer = serde_json::json!({ "server": server, "role": "learner", "invitation": invitation });
        let added = format!("Server {server} is added as learner.");
        ctx.out
            .one(&answer, |out, _| out.line(invitation.unwrap_or(&added)))?;
        ctx.out.note(&next);
        return Ok(Exit::Ok);
    }
    // Print the invitation now, because the new server needs it to start. JSON output is one value that comes only at
    // the end, so with JSON the invitation goes to stderr.
    match (invitation, ctx.settings.output.value) {
        (Some(invitation), Format::Table) => ctx.out.line(invitation)?,
        (Some(invitation), _) => ctx.out.note(invitation),
        (None, _) => {}
    }
    ctx.out.flush()?;
    ctx.out.note(&next);
    let votes = |views: &[MemberView]| {
        let own = views.iter().find(|view| view.server == server);
        own.is_some_and(|view| view.role == "voter") && views.iter().all(|view| view.role != "leaving")
    };
    let why = format!(
        "server {server} is added and is not a voter yet; it becomes one by itself when it has started and caught up \
         (`rebound operator members`)"
    );
    wait(ctx, votes, &why).await?;
    print_outcome(ctx, server, "voter", &format!("Server {server} is a voter."))
}

/// Runs `rebound operator move`.
pub async fn relocate(ctx: &mut Context, args: &MoveArgs) -> Result<Exit, Failure> {
    ctx.client()
        .move_member(args.id, &args.peer, &args.client)
        .await?;
    let answer =
        serde_json::json!({ "server": args.id, "peer_address": args.peer, "client_address": args.client });
    ctx.out.one(&answer, |out, _| {
        out.line(&format!(
            "The other servers now expect server {} at {}.",
            args.id, args.peer
        ))
    })?;
    ctx.out.note(&format!(
        "Next: stop server {}, write the new addresses into [listen] of its file, and start it.",
        args.id
    ));
    Ok(Exit::Ok)
}

/// Runs `rebound operator remove`.
pub async fn remove(ctx: &mut Context, args: RemoveArgs) -> Result<Exit, Failure> {
    let RemoveArgs { id: server, no_wait } = args;
    ctx.client().remove_member(server).await?;
    if !no_wait {
        let gone = |views: &[MemberView]| views.iter().all(|view| view.server != server);
        let why = format!(
            "server {server} is being removed, and still counts; `rebound operator members` shows it"
        );
        wait(ctx, gone, &why).await?;
    }
    let text = if no_wait {
        format!("Server {server} is being removed; `rebound operator members` shows when it is gone.")
    } else {
        format!("Server {server} is no longer a member.")
    };
    print_outcome(ctx, server, "removed", &text)
}

/// Runs `rebound operator transfer-leader`.
pub async fn transfer(ctx: &mut Context, to: Option<u64>) -> Result<Exit, Failure> {
    let leader = ctx.client().transfer_leader(to.unwrap_or_default()).await?.leader;
    let answer = serde_json::json!({ "leader": leader });
    ctx.out
        .one(&answer, |out, _| out.line(&format!("Server {leader} leads.")))?;
    Ok(Exit::Ok)
}

fn print_outcome(ctx: &mut Context, server: u64, role: &str, text: &str) -> Result<Exit, Failure> {
    let answer = serde_json::json!({ "server": server, "role": role });
    ctx.out.one(&answer, |out, _| out.line(text))?;
    Ok(Exit::Ok)
}

/// Polls the list of members until the condition `wanted` holds. Fails with the message `why` once the time limit
/// `--timeout` has passed.
async fn wait(ctx: &Context, wanted: impl Fn(&[MemberView]) -> bool, why: &str) -> Result<(), Failure> {
    let deadline = Instant::now() + ctx.settings.timeout.value;
    loop {
        // Ignore errors and ask again: the leader may change meanwhile.
        if let Ok(views) = fetch_members(ctx).await
            && wanted(&views)
        {
            return Ok(());
        }
        if Instant::now() >= deadline {
            return Err(Failure::timeout(why));
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}
