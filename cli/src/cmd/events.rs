//! `rebound scale events` and `rebound scale explain --at`: decisions about machines, and their outcomes.

use rebound_api::decisions::EventView;
use rebound_client::Client;
use rebound_console::context::{Context, Stale};
use rebound_console::exit::{Exit, Failure};
use rebound_console::output::{Align, Table, to_the_second};
use rebound_console::shown::reason_lines;
use rebound_core::limits::DECISIONS_SHOWN;
use rebound_proto::v1::Decision;

/// How far `explain --at` looks back from the time that the user names, in µs. If this window contains no launch, the
/// command extends it back to the most recent launch.
const AROUND_US: u64 = 15 * 60 * 1_000_000;

const FLICKER: jiff::SignedDuration = jiff::SignedDuration::from_mins(1);

/// Parses an RFC 3339 time into µs since 1970.
///
/// # Errors
///
/// When `text` is not such a time, or is before 1970. The error names the command-line option `option`.
pub fn instant(text: &str, option: &'static str) -> Result<u64, Failure> {
    let why = format!("{text:?} is not a time; write 2026-11-23T12:00:00Z");
    let wrong = || Failure::usage(why.clone()).at(option);
    let at: jiff::Timestamp = text.parse().map_err(|_| wrong())?;
    u64::try_from(at.as_microsecond()).map_err(|_| wrong())
}

/// Runs `rebound scale events`: lists the newest decisions about machines up to the time `until`. Shows only as many as
/// fit into one reply of a server.
pub async fn list(ctx: &mut Context, stale: Stale, until: Option<&str>) -> Result<Exit, Failure> {
    let until = until.map(|text| instant(text, "--until")).transpose()?;
    let client = ctx.reader(stale);
    let reply = client.decisions(until.unwrap_or(0)).await?;
    let views: Vec<EventView> = reply.decisions.iter().map(EventView::from).collect();
    ctx.out.many(&views, |out, views| {
        let columns = [
            ("AT", Align::Left),
            ("WHAT", Align::Left),
            ("BY", Align::Left),
            ("DETAILS", Align::Left),
        ];
        let mut table = Table::new(&columns);
        for one in without_flicker(views) {
            table.row([&one.at, one.title(), &one.by, &one.words]);
        }
        out.table(&mut table)
    })?;
    ctx.print_staleness(&client);
    if views.is_empty() {
        ctx.out
            .note("Nothing was decided about machines in the last week.");
    } else if let Some(last) = views.get(DECISIONS_SHOWN - 1) {
        ctx.out
            .note(&format!("There may be older events: add --until {}", last.at));
    }
    Ok(Exit::Ok)
}

/// The events, newest first, without the end of a shortage that begins again within [`FLICKER`], and without that new
/// beginning. People take those for one shortage.
fn without_flicker(events: &[EventView]) -> impl Iterator<Item = &EventView> {
    let time = |at: usize| events[at].at.parse::<jiff::Timestamp>().unwrap_or_default();
    let shortages = Vec::from_iter((0..events.len()).filter(|at| events[*at].what.ends_with("short")));
    let flickers = shortages.windows(2).filter(|pair| {
        (&*events[pair[0]].what, &*events[pair[1]].what) == ("short", "not-short")
            && time(pair[0]).duration_since(time(pair[1])) < FLICKER
    });
    let hidden = Vec::from_iter(flickers.flatten().copied());
    let shown = events
        .iter()
        .enumerate()
        .filter(move |(at, _)| !hidden.contains(at));
    shown.map(|(_, event)| event)
}

/// The decisions up to `until` (0: now), the newest first. Reads older pages until `is_enough` says so, or none is left.
pub async fn decisions(
    client: &Client,
    until: u64,
    is_enough: impl Fn(&[Decision]) -> bool,
) -> Result<Vec<Decision>, Failure> {
    let read = async |until| Ok(client.decisions(until).await?.decisions);
    join_pages(read, until, is_enough).await
}

async fn join_pages(
    read: impl AsyncFn(u64) -> Result<Vec<Decision>, Failure>,
    mut until: u64,
    is_enough: impl Fn(&[Decision]) -> bool,
) -> Result<Vec<Decision>, Failure> {
    let mut all: Vec<Decision> = Vec::new();
    loop {
        let page = read(until).await?;
        let cut = page.get(DECISIONS_SHOWN - 1).map(|last| last.at_us);
        all.extend(page);
        match cut.filter(|at| *at > 1 && !is_enough(&all)) {
            None => return Ok(all),
            // One entry's decisions fill the page.
            Some(at) if at == until => until -= 1,
            // The next page begins with all decisions of that time.
            Some(at) => {
                all.retain(|one| one.at_us > at);
                until = at;
            }
        }
    }
}

/// Runs `rebound scale explain --at`: shows the decisions about machines shortly before a time, with the figures behind
/// them. Goes back at least to the last launch.
pub async fn at(ctx: &mut Context, stale: Stale, at: &str) -> Result<Exit, Failure> {
    let at = instant(at, "--at")?;
    let client = ctx.reader(stale);
    let is_enough = |all: &[Decision]| {
        all.iter().any(|one| one.what == "launch")
            && all.iter().any(|one| at.saturating_sub(one.at_us) > AROUND_US)
    };
    let all = decisions(&client, at.max(1), is_enough).await?;
    let launch = all.iter().position(|one| one.what == "launch");
    let near = |(place, one): &(usize, &Decision)| {
        at.saturating_sub(one.at_us) <= AROUND_US || launch.is_some_and(|launch| *place <= launch)
    };
    let shown: Vec<EventView> = all
        .iter()
        .enumerate()
        .filter(near)
        .map(|(_, one)| EventView::from(one))
        .collect();
    ctx.out.many(&shown, |out, shown| {
        for one in shown {
            out.line(&format!(
                "{} {}: {}",
                to_the_second(&one.at),
                one.title(),
                one.words
            ))?;
            if let Some(reason) = &one.reason {
                for line in reason_lines(reason) {
                    out.line(&line)?;
                }
            }
        }
        Ok(())
    })?;
    ctx.print_staleness(&client);
    if shown.is_empty() {
        ctx.out
            .note("No decisions from that time: they are kept for a week.");
    }
    Ok(Exit::Ok)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn pages_that_end_within_one_time_give_each_decision_once() {
        let stored = Vec::from_iter((0..3 * DECISIONS_SHOWN as u64).rev().map(|launch| Decision {
            launch,
            at_us: 10 + launch / 7,
            ..Decision::default()
        }));
        let read = async |until| {
            let page = stored.iter().filter(|one| until == 0 || one.at_us <= until);
            Ok(page.take(DECISIONS_SHOWN).cloned().collect())
        };
        assert_eq!(join_pages(&read, 0, |_| false).await.unwrap(), stored);
        assert_eq!(
            join_pages(&read, 0, |_| true).await.unwrap(),
            stored[..DECISIONS_SHOWN]
        );
    }
}
