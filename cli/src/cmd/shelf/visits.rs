//! `rebound visit`: opens, fills, closes, moves, deletes and lists visits. Start with [`visit`].

use std::time::Duration;

use clap::{Args, Subcommand, ValueEnum};
use jiff::civil::Date;
use rebound_api::visits::VisitView;
use rebound_console::context::Context;
use rebound_console::exit::{Exit, Failure};
use rebound_console::output::{Align, Out, Table, clean, parse_duration};
use rebound_core::limits::LIST_MAX;
use rebound_core::state::visits::{ID_LABEL, SCENE_LABEL, STORE_LABEL, VISIT_LABEL};
use rebound_proto::v1;
use rebound_shelf::report::{Language, MustStockCounts};
use rebound_shelf::visit::SceneKind;

use super::{answer, correct};
use crate::cmd::select::ask_yes_no;
use crate::cmd::submit::visit::{date, label, replaces, today, visit_date, warn};
use crate::cmd::submit::{self, JobArgs};

/// The subcommands of `rebound visit`.
#[derive(Debug, Subcommand)]
pub enum VisitCommand {
    /// Open a visit whose photos come one by one. Nothing is reported as missing until it is closed
    Open(OpenArgs),
    /// Add photos to a visit
    Add(Box<AddArgs>),
    /// Say that a visit has all its photos
    Close {
        /// The visit's name or id
        visit: String,
    },
    /// List visits with store, rep, date, state and score, sorted by id
    List(ListArgs),
    /// Record what the rep says about an action, or answers to a question
    Answer(answer::AnswerArgs),
    /// List the packs of a visit with their names
    Packs {
        /// The visit's name or id
        visit: String,
    },
    /// Say what packs really are, add a missed one, or deny that a product is there
    Correct(correct::CorrectArgs),
    /// Undo a correction, and take back what it has taught
    Undo {
        /// The visit's name or id
        visit: String,
        /// The correction's id
        correction: String,
    },
    /// Give a visit another store. Its report and head office's facts follow
    Move {
        /// The visit's name or id
        visit: String,
        /// The number of the right store in the catalogue
        #[arg(long, value_name = "NUMBER")]
        store: String,
    },
    /// Delete a visit with its photos, reports, answers and facts
    Delete {
        /// The visit's name or id
        visit: String,
        /// Do not ask
        #[arg(long)]
        yes: bool,
    },
}

/// Options of `rebound visit open`.
#[derive(Debug, Args)]
pub struct OpenArgs {
    /// The visit's name
    name: String,
    /// The number of the visited store in the catalogue
    #[arg(long, value_name = "NUMBER")]
    store: Option<String>,
    /// Who visits the store [default: you]
    #[arg(long, value_name = "NAME")]
    rep: Option<String>,
    /// The date in the store, such as 2026-12-28 [default: today on this machine]
    #[arg(long, value_name = "DATE", value_parser = visit_date)]
    date: Option<Date>,
    /// An id of your own [default: the name, unless that is taken]
    #[arg(long)]
    id: Option<String>,
    /// Close the visit as partial after this time without a new photo [default: 2h]
    #[arg(long, value_name = "DURATION", value_parser = parse_duration)]
    close_after: Option<Duration>,
}

/// Options of `rebound visit add`.
#[derive(Debug, Args)]
pub struct AddArgs {
    /// The visit's name or id
    visit: String,
    #[command(flatten)]
    job: JobArgs,
    /// The photos replace this earlier photo of the visit: its file name or its URI
    #[arg(long, value_name = "PHOTO")]
    replaces: Option<String>,
    /// What the photos show [default: the main shelf, unless they show too little of it]
    #[arg(long, value_parser = SceneKind::LABELS)]
    scene: Option<String>,
}

/// Options of `rebound visit list`.
#[derive(Debug, Args)]
pub struct ListArgs {
    /// Only visits to this store
    #[arg(long, value_name = "NUMBER")]
    store: Option<String>,
    /// Only visits of this rep
    #[arg(long, value_name = "NAME")]
    rep: Option<String>,
    /// Only visits in this state
    #[arg(long, value_enum)]
    state: Option<State>,
    /// Only visits on this date or later
    #[arg(long, value_name = "DATE", value_parser = date)]
    from: Option<Date>,
    /// Only visits on this date or earlier
    #[arg(long, value_name = "DATE", value_parser = date)]
    to: Option<Date>,
    /// List by date and time of opening, backwards, and not by id
    #[arg(long)]
    newest_first: bool,
    /// Say which visits share an uploaded photo with another
    #[arg(long)]
    same_photos: bool,
    /// Show visits that come after this one
    #[arg(long, value_name = "VISIT", default_value = "", hide_default_value = true)]
    after: String,
    /// Show at most this many visits
    #[arg(long, value_name = "N", default_value_t = LIST_MAX, value_parser = clap::value_parser!(u32).range(1..))]
    limit: u32,
}

#[derive(Clone, Copy, Debug, ValueEnum)]
enum State {
    /// More photos may come
    Open,
    /// Closed, and photos are still being read
    Working,
    /// Closed, and all photos are read
    Complete,
    /// Nobody closed it in time
    Partial,
}

/// Runs a `rebound visit` command.
pub async fn visit(ctx: &mut Context, command: VisitCommand) -> Result<Exit, Failure> {
    match command {
        VisitCommand::Open(args) => open(ctx, args).await?,
        VisitCommand::Add(args) => return add(ctx, *args).await,
        VisitCommand::Close { visit } => {
            let id = find(ctx, visit).await?.id;
            let closed = ctx.client().close_visit(&id).await?;
            let view = show(ctx, closed)?;
            ctx.out
                .note(&clean(&format!("Next: rebound report {} --watch", view.visit)));
        }
        VisitCommand::List(args) => list(ctx, args).await?,
        VisitCommand::Packs { visit } => correct::packs(ctx, visit).await?,
        VisitCommand::Correct(args) => correct::correct(ctx, args).await?,
        VisitCommand::Undo { visit, correction } => correct::undo(ctx, visit, &correction).await?,
        VisitCommand::Answer(args) => answer::run(ctx, args).await?,
        VisitCommand::Move { visit, store } => {
            let id = find(ctx, visit).await?.id;
            let moved = ctx.client().move_visit(&id, &store).await?;
            show(ctx, moved)?;
        }
        VisitCommand::Delete { visit, yes } => {
            let v1::Visit { id, store, date, .. } = find(ctx, visit).await?;
            if !yes
                && !ask_yes_no(&clean(&format!(
                    "Delete visit {id} of {date} to store {store} for good?"
                )))?
            {
                return Err(Failure::failed("nothing was deleted"));
            }
            ctx.client().delete_visit(&id).await?;
            ctx.out.one(&serde_json::json!({"deleted": id}), |out, _| {
                out.line(&clean(&format!("Visit {id} is deleted.")))
            })?;
        }
    }
    Ok(Exit::Ok)
}

async fn open(ctx: &mut Context, args: OpenArgs) -> Result<(), Failure> {
    // 0 would mean the default, so send the shortest time instead, which the server refuses.
    let micros = |time: Duration| u64::try_from(time.as_micros()).unwrap_or(u64::MAX).max(1);
    let request = v1::OpenVisitRequest {
        timeout_us: 0,
        id: args.id.unwrap_or_default(),
        name: args.name,
        store: args.store.unwrap_or_default(),
        rep: args.rep.unwrap_or_default(),
        date: args.date.unwrap_or_else(today).to_string(),
        close_after_us: args.close_after.map_or(0, micros),
        recogniser: String::new(),
    };
    let opened = ctx.client().open_visit(request).await?;
    warn(ctx, &opened);
    let VisitView { visit, summary } = show(ctx, opened)?;
    let state = summary.state.name();
    let note = if state == "open" {
        format!("Next: rebound visit add {visit} PHOTO… --recogniser NAME   rebound visit close {visit}")
    } else {
        format!(
            "Visit {visit} exists already, and stays closed. For a new visit, choose another name or date."
        )
    };
    ctx.out.note(&clean(&note));
    Ok(())
}

async fn add(ctx: &mut Context, args: AddArgs) -> Result<Exit, Failure> {
    let visit = find(ctx, args.visit).await?;
    let known = [
        (VISIT_LABEL, visit.name),
        (ID_LABEL, visit.id),
        (STORE_LABEL, visit.store),
        (SCENE_LABEL, args.scene.unwrap_or_default()),
    ];
    let known = known.iter().filter(|(_, value)| !value.is_empty());
    let labels = known.map(|(key, value)| label(key, value));
    let labels = labels.chain(args.replaces.as_deref().map(replaces));
    let labels = labels.collect::<Result<_, _>>()?;
    submit::submit(ctx, args.job, &Default::default(), labels).await
}

pub(super) async fn find(ctx: &mut Context, visit: String) -> Result<v1::Visit, Failure> {
    let request = v1::GetVisitRequest {
        visit,
        ..Default::default()
    };
    Ok(ctx.client().visit(request).await?.visit.unwrap_or_default())
}

fn show(ctx: &mut Context, reply: v1::VisitReply) -> Result<VisitView, Failure> {
    let view = VisitView::from(reply.visit.unwrap_or_default());
    let quiet = ctx.out.quiet;
    ctx.out.one(&view, |out, view| {
        if quiet {
            out.line(&clean(&view.visit))
        } else {
            table(out, std::slice::from_ref(view))
        }
    })?;
    Ok(view)
}

async fn list(ctx: &mut Context, args: ListArgs) -> Result<(), Failure> {
    let text = |date: Option<Date>| date.map(|date| date.to_string()).unwrap_or_default();
    let state = match args.state {
        None => v1::VisitState::Unspecified,
        Some(State::Open) => v1::VisitState::Open,
        Some(State::Working) => v1::VisitState::Working,
        Some(State::Complete) => v1::VisitState::Complete,
        Some(State::Partial) => v1::VisitState::Partial,
    };
    let filters = v1::VisitsRequest {
        store: args.store.unwrap_or_default(),
        rep: args.rep.unwrap_or_default(),
        state: state.into(),
        from: text(args.from),
        to: text(args.to),
        newest_first: args.newest_first,
        same_photos: args.same_photos,
        ..Default::default()
    };
    let (mut views, mut after) = (Vec::new(), args.after);
    loop {
        let request = v1::VisitsRequest {
            after,
            limit: args.limit - views.len() as u32,
            ..filters.clone()
        };
        let page = ctx.client().visits_with(request).await?;
        if filters != v1::VisitsRequest::default() && page.visits.iter().any(|visit| visit.id.is_empty()) {
            return Err(Failure::failed(
                "the server is too old to filter visits: upgrade it",
            ));
        }
        views.extend(page.visits.into_iter().map(VisitView::from));
        after = page.next;
        if after.is_empty() || views.len() >= args.limit as usize {
            break;
        }
    }
    ctx.out.many(&views, table)?;
    if !after.is_empty() {
        ctx.out
            .note(&clean(&format!("There may be more: add --after {after}")));
    }
    Ok(())
}

fn table(out: &mut Out, views: &[VisitView]) -> std::io::Result<()> {
    let mut table = Table::new(&[
        ("VISIT", Align::Left),
        ("STORE", Align::Left),
        ("REP", Align::Left),
        ("DATE", Align::Left),
        ("STATE", Align::Left),
        ("SCORE", Align::Right),
        ("REPORT", Align::Right),
        ("MUST-STOCK", Align::Left),
    ]);
    let texts = Language::English.texts();
    for view in views {
        let cells = [
            Some(view.visit.clone()),
            view.summary.store.clone(),
            view.summary.rep.clone(),
            view.summary.date.clone(),
            Some(view.summary.state.name().to_owned()),
            view.summary
                .findings
                .and_then(|all| Some([all.score_at_least?, all.score_at_most.or(all.score_at_least)?]))
                .map(|range| texts.range(range)),
            view.summary.report.map(|revision| revision.to_string()),
            view.summary.findings.filter(|all| all.of > 0).map(|all| {
                texts.stock(MustStockCounts {
                    total: all.of,
                    present: all.found,
                    on_word: all.on_word,
                    missing: all.missing,
                    asked: 0,
                    not_checked: all.open,
                })
            }),
        ];
        table.row(cells.map(|cell| cell.unwrap_or_else(|| "-".to_owned())));
    }
    out.table(&mut table)?;
    for view in views.iter().filter(|view| !view.summary.same_photos.is_empty()) {
        out.line(&clean(&format!(
            "Visit {} shares a photo with {}.",
            view.visit,
            view.summary.same_photos.join(", ")
        )))?;
    }
    Ok(())
}
