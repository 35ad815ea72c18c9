//! `rebound audit`: who changed something, from where and when, and who was refused. [`AuditCommand`] has the
//! subcommands. `verify` recomputes the hash of each record ([`Chain`]).

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{BufRead as _, BufReader};
use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::{Args, Subcommand};
use rebound_api::audit::RecordView;
use rebound_client::{Client, ClientError};
use rebound_console::context::Context;
use rebound_console::exit::{Exit, Failure};
use rebound_console::output::{Align, Table, clean, counted, parse_duration, to_the_second};
use rebound_core::codec::audit::{link, read};
use rebound_core::state::audit::{AuditRecord, ChainHash};
use rebound_proto::v1;
use serde::Serialize;

/// Maximum number of records that one call asks for.
const PAGE: u32 = 1_000;

/// The subcommands of `rebound audit`.
#[derive(Debug, Subcommand)]
pub enum AuditCommand {
    /// List the newest records
    List(ListArgs),
    /// Check that no record was changed or removed
    Verify {
        /// An earlier export to check too. The cluster must still have the same records, except those that were too old
        /// to keep
        file: Option<PathBuf>,
    },
    /// Print all records as JSON, one on each line, oldest first
    Export {
        /// The number of the first record to print
        #[arg(long, value_name = "NUMBER", default_value_t = 1)]
        from: u64,
    },
    /// Set how many days records are kept
    Keep {
        /// The number of days, 30 to 3660
        days: u32,
    },
}

/// Options of `rebound audit list`.
#[derive(Debug, Args)]
pub struct ListArgs {
    /// Only records of this person, program or machine
    #[arg(long, value_name = "NAME")]
    user: Option<String>,
    /// Only records of callers from this environment
    #[arg(long, value_name = "NAME")]
    environment: Option<String>,
    /// Only refused changes and calls
    #[arg(long)]
    refused: bool,
    /// Only records of the last hours or days, such as 12h or 7d
    #[arg(long, value_name = "DURATION", value_parser = parse_duration)]
    since: Option<Duration>,
    /// Maximum number of records to list
    #[arg(long, value_name = "N", default_value_t = 50)]
    limit: usize,
}

/// Runs a `rebound audit` command.
pub async fn run(ctx: &mut Context, command: AuditCommand) -> Result<Exit, Failure> {
    match command {
        AuditCommand::List(args) => list(ctx, args).await,
        AuditCommand::Verify { file } => verify(ctx, file.as_deref()).await,
        AuditCommand::Export { from } => {
            let mut pages = Pages::from(ctx.client(), from);
            while let Some(page) = pages.next().await? {
                for record in page {
                    ctx.out.json(&RecordView::from(record))?;
                }
            }
            Ok(Exit::Ok)
        }
        AuditCommand::Keep { days } => {
            ctx.client().keep_audit(days).await?;
            ctx.out
                .note(&format!("Records are kept for {}.", counted(days.into(), "day")));
            Ok(Exit::Ok)
        }
    }
}

/// Reads the log page by page, oldest records first.
struct Pages {
    client: Client,
    next: u64,
    /// The server's latest reply, without its records. It says where the audit log begins and ends.
    span: v1::AuditReply,
}

impl Pages {
    fn from(client: Client, first: u64) -> Pages {
        Pages {
            client,
            next: first,
            span: v1::AuditReply::default(),
        }
    }

    async fn next(&mut self) -> Result<Option<Vec<AuditRecord>>, ClientError> {
        let mut reply = self.client.audit(self.next, PAGE).await?;
        let records: Vec<AuditRecord> = std::mem::take(&mut reply.records).into_iter().map(read).collect();
        self.span = reply;
        let Some(last) = records.last() else {
            return Ok(None);
        };
        self.next = last.number + 1;
        Ok(Some(records))
    }
}

async fn list(ctx: &mut Context, args: ListArgs) -> Result<Exit, Failure> {
    let client = ctx.client();
    let span = client.audit(u64::MAX, 1).await?;
    let now = jiff::Timestamp::now().as_microsecond() as u64;
    let since = args
        .since
        .map_or(0, |since| now.saturating_sub(since.as_micros() as u64));
    // Records have people's handles. The list of users has their present names.
    let random = client
        .holders()
        .await?
        .holders
        .into_iter()
        .filter(|holder| holder.handle.starts_with("person-"));
    let names = BTreeMap::from_iter(random.map(|holder| (holder.handle, holder.name)));
    let with_names = |text: &str| {
        let words = text
            .split(' ')
            .map(|word| names.get(word).map_or(word, String::as_str));
        Vec::from_iter(words).join(" ")
    };
    let fits = |one: &AuditRecord| {
        args.user
            .as_ref()
            .is_none_or(|user| *user == one.actor || names.get(&one.actor) == Some(user))
            && args
                .environment
                .as_ref()
                .is_none_or(|name| *name == one.environment)
            && (!args.refused || !one.refused.is_empty())
            && one.at.0 >= since
    };
    let (mut found, mut end) = (Vec::new(), span.next);
    while found.len() < args.limit && end > span.oldest {
        let first = end.saturating_sub(PAGE.into()).max(span.oldest);
        let page = client.audit(first, (end - first) as u32).await?.records;
        let oldest = page.first().map_or(0, |one| one.at_us);
        found.extend(page.into_iter().rev().map(read).filter(fits));
        end = if oldest < since { span.oldest } else { first };
    }
    let has_more = found.len() > args.limit || end > span.oldest;
    found.truncate(args.limit);
    let views: Vec<RecordView> = found.into_iter().map(RecordView::from).collect();
    ctx.out.many(&views, |out, views| {
        let columns = ["AT", "WHO", "ENVIRONMENT", "FROM", "ACTION", "WHAT"];
        let mut table = Table::new(&columns.map(|name| (name, Align::Left)));
        for one in views {
            let what = match one.refused.as_str() {
                "" => clean(&with_names(&one.what)),
                why => format!("{}: refused: {}", clean(&with_names(&one.what)), clean(why)),
            };
            table.row([
                to_the_second(&one.at).as_ref(),
                &clean(&with_names(&one.actor)),
                &clean(&one.environment),
                &clean(&one.from),
                &clean(&one.action),
                &what,
            ]);
        }
        out.table(&mut table)
    })?;
    if views.is_empty() {
        ctx.out.note("The audit log has no such records.");
    } else if has_more {
        ctx.out
            .note("There may be older records; a higher --limit shows them.");
    }
    Ok(Exit::Ok)
}

#[derive(Serialize)]
struct VerifiedView {
    /// How many records were checked, and the numbers of the first and the last one.
    records: u64,
    first: u64,
    last: u64,
    /// The hash of the last record. Whoever writes it down can prove later that no record up to this one was changed.
    hash: String,
    /// How many records of the exported file were compared with the cluster's records.
    compared: u64,
}

async fn verify(ctx: &mut Context, file: Option<&Path>) -> Result<Exit, Failure> {
    let exported = file.map(exported).transpose()?.unwrap_or_default();
    let mut earlier = exported.iter().peekable();
    let (mut chain, mut first, mut compared) = (None, None, 0);
    let mut pages = Pages::from(ctx.client(), 1);
    while let Some(page) = pages.next().await? {
        for record in &page {
            let before = chain.get_or_insert_with(|| Chain::after(record.number, link(&pages.span.before)));
            before.add(record)?;
            first.get_or_insert(record.number);
            while earlier.next_if(|one| one.number < record.number).is_some() {}
            if let Some(one) = earlier.next_if(|one| one.number == record.number) {
                compared += 1;
                if one != record {
                    return Err(broken(record.number, "differs from the one in the export"));
                }
            }
            if record.number + 1 == pages.span.next && record.hash != link(&pages.span.last) {
                return Err(broken(
                    record.number,
                    "does not have the hash that the servers have for the last record",
                ));
            }
        }
    }
    let (next, hash) = chain.map_or((pages.span.next, link(&pages.span.last)), |chain| {
        (chain.next, chain.last)
    });
    if next < pages.span.next {
        return Err(broken(next, "is missing"));
    }
    if let Some(lost) = earlier.next().filter(|one| one.number >= pages.span.oldest) {
        return Err(broken(lost.number, "is in the export, but not in the cluster"));
    }
    let first = first.unwrap_or(next);
    if !exported.is_empty() && compared == 0 {
        return Err(Failure::failed(
            "the export is undamaged, but the cluster has deleted all of its records; compare a newer export",
        ));
    }
    let view = VerifiedView {
        records: next - first,
        first,
        last: next.saturating_sub(1),
        hash: hex::encode(hash),
        compared,
    };
    ctx.out.one(&view, |out, view| {
        out.line(&format!(
            "Checked {}: none was changed or removed. The last one has the number {} and the hash {}.",
            counted(view.records, "record"),
            view.last,
            view.hash
        ))?;
        match file {
            Some(_) => out.line(&format!(
                "Compared {} of the export: the cluster has the same.",
                counted(view.compared, "record")
            )),
            None => Ok(()),
        }
    })?;
    Ok(Exit::Ok)
}

/// Progress of verifying the audit log's hash chain: the number of the next record, and the hash of the last checked
/// one.
struct Chain {
    next: u64,
    last: ChainHash,
}

impl Chain {
    fn after(next: u64, last: ChainHash) -> Chain {
        Chain { next, last }
    }

    fn add(&mut self, record: &AuditRecord) -> Result<(), Failure> {
        if record.number != self.next {
            return Err(broken(self.next, "is missing"));
        }
        if record.link(&self.last) != record.hash {
            return Err(broken(record.number, "was changed, or the one before it was"));
        }
        (self.next, self.last) = (record.number + 1, record.hash);
        Ok(())
    }
}

fn broken(number: u64, why: &str) -> Failure {
    Failure::failed(format!("audit record {number} {why}"))
}

/// Reads an exported audit log and checks the hashes of its records. Each hash depends on the previous one. So the hash
/// of the file's first record can be checked only if it is record 1.
fn exported(path: &Path) -> Result<Vec<AuditRecord>, Failure> {
    let wrong = |why: String| Failure::usage(format!("{}: {why}", path.display()));
    let file = File::open(path).map_err(|error| wrong(error.to_string()))?;
    let mut records: Vec<AuditRecord> = Vec::new();
    let mut chain: Option<Chain> = None;
    for (line, text) in (1..).zip(BufReader::new(file).lines()) {
        let text = text.map_err(|error| wrong(error.to_string()))?;
        let view: Result<RecordView, _> = serde_json::from_str(&text);
        let record = view
            .map_err(|error| wrong(format!("line {line}: {error}")))?
            .record();
        match &mut chain {
            None if record.number > 1 => chain = Some(Chain::after(record.number + 1, record.hash)),
            None => chain.insert(Chain::after(1, ChainHash::default())).add(&record)?,
            Some(chain) => chain.add(&record)?,
        }
        records.push(record);
    }
    Ok(records)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn records() -> Vec<AuditRecord> {
        let mut last = ChainHash::default();
        let record = |number| {
            let mut one = AuditRecord {
                number,
                actor: format!("user {number}"),
                ..AuditRecord::default()
            };
            one.hash = one.link(&last);
            last = one.hash;
            one
        };
        (1..=5).map(record).collect()
    }

    fn check(records: &[AuditRecord]) -> Result<usize, String> {
        let file = tempfile::NamedTempFile::new().unwrap();
        let lines = records
            .iter()
            .map(|one| serde_json::to_string(&RecordView::from(one.clone())).unwrap() + "\n");
        std::fs::write(file.path(), lines.collect::<String>()).unwrap();
        let read = exported(file.path()).map_err(|failure| failure.message)?;
        assert_eq!(read, records);
        Ok(read.len())
    }

    #[test]
    fn a_changed_or_missing_record_of_an_export_is_found() {
        let whole = records();
        assert_eq!(check(&whole), Ok(5));
        assert_eq!(check(&whole[2..]), Ok(3), "an export may begin later");
        let mut changed = whole.clone();
        changed[3].actor = "somebody else".into();
        assert!(check(&changed).unwrap_err().contains("record 4 was changed"));
        let mut missing = whole.clone();
        missing.remove(2);
        assert!(check(&missing).unwrap_err().contains("record 3 is missing"));
        let mut first = whole;
        first[0].what = "nothing".into();
        assert!(check(&first).unwrap_err().contains("record 1 was changed"));
    }
}
