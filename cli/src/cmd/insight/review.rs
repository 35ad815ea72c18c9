//! What the review says, in words for a terminal.

use std::io;

use rebound_console::output::{Align, Out, Table, clean};
use rebound_insight::review::{Estimate, Help, Mistake, Status};

/// A lower coverage is shown. Chance moves it by a few points.
const COVERAGE_FULL: f64 = 0.9;

/// Such as "31.0% (26.5 to 35.5), answers: 300". If some checks are open, the estimate is only a lower bound.
pub(super) fn words(estimate: Estimate, has_open: bool) -> String {
    let Estimate { answers, unclear, .. } = estimate;
    let mut text = match [estimate.value, estimate.low, estimate.high].map(|end| end.map(|end| end * 100.0)) {
        _ if estimate.status == Status::Unchecked => "unchecked".to_owned(),
        [Some(value), Some(low), Some(high)] => {
            let bound = if has_open { "at least " } else { "" };
            format!("{bound}{value:.1}% ({low:.1} to {high:.1}), answers: {answers}")
        }
        _ => format!("too few answers: {answers}"),
    };
    if unclear > 0 {
        text += &format!(", cannot tell: {unclear}");
    }
    if let Some(part) = estimate.coverage.filter(|part| *part < COVERAGE_FULL) {
        text += &format!(", covers {:.0}% of the period", part * 100.0);
    }
    text
}

pub(super) fn print_mistakes(out: &mut Out, mistakes: &[Mistake]) -> io::Result<()> {
    if mistakes.is_empty() {
        return Ok(());
    }
    let mut table = Table::new(
        &["product", "missed", "confused", "claimed", "what would help"].map(|name| (name, Align::Left)),
    );
    for one in mistakes {
        let help = match one.help {
            Help::Picture => "a picture",
            Help::NewerPicture => "a newer picture",
            Help::AnotherSide => "a picture of another side",
            Help::LookAlikes => "pictures of its look-alikes",
        };
        let product = clean(&format!("{} {}", one.product, one.name)).to_string();
        table.row([
            product,
            one.missed.to_string(),
            one.confused.to_string(),
            one.claimed.to_string(),
            help.to_owned(),
        ]);
    }
    out.line("\nMost often mistaken")?;
    out.table(&mut table)
}
