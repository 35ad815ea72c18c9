//! The end of the demo: the cloud's bill beside on-demand prices, and the audit of the servers' disks.

use std::path::PathBuf;

use rebound_console::context::Context;
use rebound_console::exit::{Exit, Failure};
use rebound_console::output::{Align, Table, duration};
use rebound_core::types::{MicroUsd, SECOND};
use serde::Serialize;

use super::SPEEDUP;
use crate::cloud::{Cost, LocalCloud};
use crate::command::audit::Audit;
use crate::command::burst::Acknowledged;

/// What `rebound demo` prints at its end.
#[derive(Serialize)]
pub struct Summary {
    photos: usize,
    results: usize,
    machines_left: usize,
    bill: Cost,
    audit: Audit,
    /// The visit's report, as an HTML page.
    report: PathBuf,
}

impl Summary {
    pub fn of(jobs: &[Acknowledged], audit: Audit, cloud: &LocalCloud, report: PathBuf) -> Summary {
        Summary {
            photos: jobs.iter().map(|job| job.photos.len()).sum(),
            results: jobs.iter().map(|job| job.results.len()).sum(),
            machines_left: cloud.live().len(),
            bill: cloud.cost(cloud.clock().now()),
            audit,
            report,
        }
    }

    /// Prints the summary. The exit code says whether each photo has its one result on all disks.
    pub fn show(&self, ctx: &mut Context) -> Result<Exit, Failure> {
        ctx.out.one(self, |out, summary| {
            out.line("")?;
            out.table(&mut summary.bill())?;
            out.line(&format!(
                "This played bill is for workers alone. By the cloud's fast clock, each photo took {SPEEDUP} times its real time."
            ))?;
            out.line("As on EC2, a machine that is taken back in its first hour costs only its disk and address.")?;
            out.line("")?;
            out.table(&mut summary.facts())
        })?;
        let is_good = self.audit.is_clean() && self.results == self.photos;
        Ok(if is_good { Exit::Ok } else { Exit::Failed })
    }

    fn bill(&self) -> Table {
        let usd = |micro_usd| format!("${:.4}", MicroUsd(micro_usd).dollars());
        let mut table = Table::new(&[
            ("MACHINE", Align::Left),
            ("RAN", Align::Right),
            ("BILL", Align::Right),
            ("ON DEMAND", Align::Right),
        ]);
        for line in &self.bill.lines {
            table.row([
                format!("{}{}", line.pool, if line.taken { ", taken back" } else { "" }),
                duration((line.to_us - line.from_us) / SECOND * SECOND),
                usd(line.micro_usd),
                usd(line.on_demand_micro_usd),
            ]);
        }
        table.row([
            "all".to_owned(),
            String::new(),
            usd(self.bill.micro_usd),
            usd(self.bill.on_demand_micro_usd),
        ]);
        table
    }

    fn facts(&self) -> Table {
        let mut table = Table::facts();
        table.row(["photos, results", &format!("{}, {}", self.photos, self.results)]);
        for (name, value) in self.audit.facts() {
            table.row([name, &value]);
        }
        table.row([
            "all servers hold the same",
            if self.audit.digests_equal { "yes" } else { "NO" },
        ]);
        for finding in &self.audit.findings {
            table.row(["wrong", finding]);
        }
        table.row(["the report, for a phone", &self.report.display().to_string()]);
        table
    }
}
