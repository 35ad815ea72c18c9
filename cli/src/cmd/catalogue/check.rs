//! `rebound catalogue check`: what will limit the reports, before any photo is taken.

use std::io;

use rebound_console::context::Context;
use rebound_console::exit::{Exit, Failure};
use rebound_console::output::{Out, clean};
use rebound_shelf::catalogue::advice::{Advice, advise};
use rebound_shelf::catalogue::families::Proposal;
use rebound_shelf::import::{Warning, check};
use serde::Serialize;

/// How many products are printed for each problem, and how many families. JSON has all.
const LINES_MAX: usize = 30;

#[derive(Serialize)]
struct CheckView {
    revision: u64,
    /// Probable mistakes, as an import shows them.
    warnings: Vec<Warning>,
    /// The problems of must-stock products.
    products: Vec<Advice>,
    families: Vec<Proposal>,
}

pub async fn run(ctx: &mut Context, revision: Option<u64>) -> Result<Exit, Failure> {
    let (revision, catalogue) = super::open(ctx, revision.unwrap_or(0)).await?;
    let view = CheckView {
        revision,
        warnings: check(&catalogue),
        products: advise(&catalogue),
        families: catalogue.proposed_families(),
    };
    ctx.out.one(&view, |out, view| {
        super::print_warnings(out, &view.warnings)?;
        print_families(out, &view.families)?;
        if catalogue.must_stock.is_empty() {
            return out.line("The catalogue has no must-stock products.");
        }
        if view.products.is_empty() {
            return out.line("Each must-stock product has a category and a picture of its own.");
        }
        let mut groups = view.products.chunk_by(|a, b| a.problem == b.problem);
        groups.try_for_each(|group| print_group(out, group))
    })?;
    Ok(Exit::Ok)
}

/// Prints the products that have one problem.
fn print_group(out: &mut Out, group: &[Advice]) -> io::Result<()> {
    let [problem, help] = group[0].problem.texts();
    out.line(&format!("Must-stock products that {problem}: {}", group.len()))?;
    out.line(&format!("What helps: {help}."))?;
    for one in group.iter().take(LINES_MAX) {
        let like = if one.others.is_empty() {
            String::new()
        } else {
            format!(", like {}", one.others.join(", "))
        };
        out.line(&format!(
            "  {}",
            clean(&format!("{} {}{like}", one.sku, one.name))
        ))?;
    }
    end_list(out, group.len())
}

/// Prints the proposed families, if there are any.
pub fn print_families(out: &mut Out, families: &[Proposal]) -> io::Result<()> {
    if families.is_empty() {
        return Ok(());
    }
    out.line(&format!(
        "Proposed families, each one design in several sizes or forms: {}",
        families.len()
    ))?;
    out.line("To correct them, add a column `family`.")?;
    for Proposal { family, skus } in families.iter().take(LINES_MAX) {
        let more = if skus.len() > LINES_MAX { ", …" } else { "" };
        let skus = skus[..skus.len().min(LINES_MAX)].join(", ");
        out.line(&format!("  {}: {}{more}", clean(family), clean(&skus)))?;
    }
    end_list(out, families.len())
}

fn end_list(out: &mut Out, count: usize) -> io::Result<()> {
    if count > LINES_MAX {
        out.line(&format!("  and {} more; `-o json` names all", count - LINES_MAX))?;
    }
    out.line("")
}
