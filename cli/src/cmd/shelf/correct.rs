//! `rebound visit packs`, `correct` and `undo`: the name of each pack, and corrections of it.

use clap::Args;
use rebound_api::corrections::{Correction, VisitPack};
use rebound_api::text::counted;
use rebound_console::context::Context;
use rebound_console::exit::Failure;
use rebound_console::output::{Align, Table};
use rebound_proto::v1;

use super::visits::find;

/// Options of `rebound visit correct`.
#[derive(Debug, Args)]
pub struct CorrectArgs {
    /// The visit's name or id
    visit: String,
    /// What the packs are. not-here takes no places: it means all packs of the product
    #[arg(value_parser = ["product", "not-in-catalogue", "not-a-pack", "not-here", "other-category"])]
    label: String,
    /// The packs, as `rebound visit packs` shows them: JOB/TASK/LEFT,TOP,RIGHT,BOTTOM
    #[arg(value_name = "PLACE", value_parser = place)]
    places: Vec<v1::PackBox>,
    /// The product, for the labels product and not-here
    #[arg(long)]
    sku: Option<String>,
    /// The place is a pack that recognition has missed
    #[arg(long)]
    add: bool,
}

fn place(text: &str) -> Result<v1::PackBox, &'static str> {
    let parse = || {
        let (job, rest) = text.split_once('/')?;
        let (task, sides) = rest.split_once('/')?;
        Some(v1::PackBox {
            job: job.parse().ok()?,
            task: task.parse().ok()?,
            sides: sides
                .split(',')
                .map(|side| side.parse::<i32>().ok())
                .collect::<Option<Vec<_>>>()?,
        })
    };
    parse().ok_or("must be JOB/TASK/LEFT,TOP,RIGHT,BOTTOM")
}

pub async fn packs(ctx: &mut Context, visit: String) -> Result<(), Failure> {
    let id = find(ctx, visit).await?.id;
    let packs = ctx.client().visit_packs(&id).await?.packs;
    let views = Vec::from_iter(packs.into_iter().map(VisitPack::from));
    ctx.out.many(&views, |out, views| {
        let mut table =
            Table::new(&["PLACE", "SKU", "BRAND", "DOUBTFUL", "CORRECTION"].map(|name| (name, Align::Left)));
        for one in views.iter().filter(|one| one.counted) {
            let sides = Vec::from_iter(one.place.sides.iter().map(i32::to_string)).join(",");
            let place = format!("{}/{}/{sides}", one.place.job, one.place.task);
            let cells = [
                Some(place.as_str()),
                one.sku.as_deref(),
                one.brand.as_deref(),
                one.doubtful.then_some("yes"),
                one.correction.as_deref(),
            ];
            table.row(cells.map(|cell| cell.unwrap_or("-")));
        }
        out.table(&mut table)
    })?;
    Ok(())
}

pub async fn correct(ctx: &mut Context, args: CorrectArgs) -> Result<(), Failure> {
    let request = v1::CorrectRequest {
        timeout_us: 0,
        visit: find(ctx, args.visit).await?.id,
        label: args.label,
        sku: args.sku.unwrap_or_default(),
        places: args.places,
        add: args.add,
    };
    let view = Correction::from(ctx.client().correct(request).await?);
    ctx.out.one(&view, |out, view| {
        out.line(&format!(
            "Correction {} names {}.",
            view.id,
            counted(view.packs.into(), "pack")
        ))
    })?;
    Ok(())
}

pub async fn undo(ctx: &mut Context, visit: String, correction: &str) -> Result<(), Failure> {
    let id = find(ctx, visit).await?.id;
    let revised = ctx.client().undo_correction(&id, correction).await?.revised;
    let text = if revised {
        "The visit no longer has this correction."
    } else {
        "What it taught is taken back. The report stays, because its results are deleted."
    };
    ctx.out
        .one(&serde_json::json!({ "revised": revised }), |out, _| {
            out.line(text)
        })?;
    Ok(())
}
