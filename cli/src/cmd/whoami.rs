//! `rebound whoami`: who the cluster takes the caller for.

use rebound_api::access::CallerView;
use rebound_console::context::Context;
use rebound_console::exit::{Exit, Failure};
use rebound_console::output::Table;

/// Runs `rebound whoami`.
pub async fn run(ctx: &mut Context, (): ()) -> Result<Exit, Failure> {
    let view = CallerView::from(ctx.client().who_am_i().await?);
    ctx.out.one(&view, |out, view| {
        let mut table = Table::facts();
        table.row(["name", &view.name]);
        table.row(["role", &view.role]);
        table.row(["environment", &view.environment]);
        table.row(["login", &view.login]);
        table.row(["expires", view.expires_at.as_deref().unwrap_or("-")]);
        table.row(["cluster", &view.cluster]);
        out.table(&mut table)
    })?;
    if view.login == "none" {
        ctx.out
            .note("This server asks you for no login: it believes your name, and lets you do everything.");
    }
    Ok(Exit::Ok)
}
