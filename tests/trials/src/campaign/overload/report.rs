//! The report of an overload: its figures, the conditions that must hold, and how it is printed.

use rebound_console::context::Context;
use rebound_console::exit::Failure;
use rebound_console::output::Table;
use rebound_dev::local::{Quantiles, round};
use serde::Serialize;

use super::OverloadArgs;
use super::generator::{Counts, Phase};
use super::records;
use crate::bench::load::SMALL_TASKS;
use crate::bench::resources::Machine;

/// Under overload, the rate of photos done in time must be at least this share of the measured peak rate.
const GOODPUT_MIN: f64 = 0.9;
/// Limit for the 99th percentile of the latency of refusals, in milliseconds. The latency runs from a job's scheduled
/// submission time until the load generator receives the refusal.
const REFUSED_MS_MAX: f64 = 50.0;
/// Maximum memory that a process may hold, in MiB.
const RSS_MIB_MAX: f64 = 512.0;
/// The cluster counts as recovered when the p99 wait for photos to start is at most this multiple of the p99 before the
/// overload.
const BACK_TIMES: f64 = 1.5;
/// After the overload, the p99 wait for photos to start must stay within [`BACK_TIMES`] times its value before the
/// overload. It must do so for this many seconds in a row.
const BACK_FOR: usize = 10;
/// Deadline for recovery, in seconds after the overload. The [`BACK_FOR`] seconds of normal latency must end by then.
const BACK_WITHIN: usize = 30;

/// The report of the whole run.
#[derive(Debug, Serialize)]
pub struct OverloadReport {
    pub campaign: &'static str,
    pub held: bool,
    pub machine: Machine,
    /// How processes were bound to their cores.
    pub kept_by: &'static str,
    pub recogniser: String,
    pub deadline_s: u64,
    pub peak: Peak,
    pub before: PhaseFigures,
    pub overload: PhaseFigures,
    /// Photos done in time per second under overload.
    pub goodput_per_s: f64,
    /// `goodput_per_s` as a share of the peak rate.
    pub of_peak: f64,
    pub after: PhaseFigures,
    /// Recovery time in seconds: from the end of the overload until photos start with normal latency again, and keep
    /// doing so for [`BACK_FOR`] seconds. `None` if that never happened.
    pub back_after_s: Option<usize>,
    /// For each second after the overload, the 99th percentile of the wait from a job's scheduled submission time until
    /// its photos started, in milliseconds.
    pub after_p99_ms: Vec<Option<f64>>,
    pub processes: Vec<Process>,
    /// True if all accepted photos were done in the end.
    pub drained: bool,
    pub broken: Vec<String>,
}

/// The highest measured rate of finished photos.
#[derive(Clone, Copy, Debug, Default, Serialize)]
pub struct Peak {
    pub photos_per_s: f64,
    /// Number of photos that were waiting or running when the peak rate was measured.
    pub backlog: u64,
}

/// The figures of one phase with steady submits.
#[derive(Debug, Serialize)]
pub struct PhaseFigures {
    pub photos_per_s: f64,
    pub seconds: f64,
    #[serde(flatten)]
    pub counts: Counts,
    /// Share of the accepted photos that were done in time.
    pub in_time: f64,
    pub start_ms: Quantiles,
    pub taken_ms: Quantiles,
    pub refused_ms: Quantiles,
    pub lag_ms: Quantiles,
}

/// The resources that a server or an agent used.
#[derive(Debug, Serialize)]
pub struct Process {
    pub name: String,
    pub peak_rss_mib: f64,
    /// CPU use of this process under overload, as a fraction of one core. Child processes are not counted.
    pub core: f64,
}

/// What a run measured, before it is judged.
pub struct Measurements {
    pub peak: Peak,
    pub phases: Vec<(Phase, Vec<records::Photo>)>,
    pub processes: Vec<Process>,
    pub drained: bool,
}

impl Measurements {
    /// Computes the figures, and checks the conditions.
    pub fn report(self, args: &OverloadArgs, machine: Machine, kept_by: &'static str) -> OverloadReport {
        let mut stretches: Vec<PhaseFigures> = self
            .phases
            .iter()
            .map(|(phase, photos)| stretch(phase, photos))
            .collect();
        let (flood, photos) = &self.phases[1];
        let to_us = flood.began_us + (flood.seconds * 1e6) as u64;
        let goodput = records::in_time(photos, flood.began_us, to_us) as f64 / flood.seconds;
        let (after, photos) = &self.phases[2];
        let windows = records::windows(photos, after.began_us, after.seconds as u64);
        let max = stretches[0].start_ms.p99 * BACK_TIMES;
        let failed = records::seconds_of(&after.failed_us, after.began_us);
        let back = records::back(&windows, max, BACK_FOR, &failed);
        let of_peak = goodput / self.peak.photos_per_s;
        let mut broken = Vec::new();
        let mut must = |holds: bool, otherwise: String| {
            if !holds {
                broken.push(otherwise);
            }
        };
        let under = &stretches[1];
        must(
            of_peak >= GOODPUT_MIN,
            format!(
                "{:.1} % of the peak was done in time, least {:.0} %",
                of_peak * 100.0,
                GOODPUT_MIN * 100.0
            ),
        );
        must(
            !under.counts.refused.is_empty(),
            "nothing was refused: that was no overload".to_owned(),
        );
        must(
            under.refused_ms.p99 < REFUSED_MS_MAX,
            format!(
                "p99 of refusals is {:.1} ms, at most {REFUSED_MS_MAX} ms",
                under.refused_ms.p99
            ),
        );
        must(
            under.counts.unsent == 0,
            format!("the generator did not send {} submits", under.counts.unsent),
        );
        for one in self.processes.iter().filter(|one| one.peak_rss_mib > RSS_MIB_MAX) {
            must(
                false,
                format!(
                    "{} held {} MiB, at most {RSS_MIB_MAX}",
                    one.name, one.peak_rss_mib
                ),
            );
        }
        must(
            back.is_some_and(|first| first + BACK_FOR <= BACK_WITHIN),
            format!(
                "photos did not start within {max:.1} ms for {BACK_FOR} s within {BACK_WITHIN} s afterwards"
            ),
        );
        must(self.drained, "not all that was taken was done".to_owned());
        let mut next = || stretches.remove(0);
        OverloadReport {
            campaign: "overload",
            held: broken.is_empty(),
            machine,
            kept_by,
            recogniser: args.recogniser.clone(),
            deadline_s: args.deadline,
            peak: self.peak,
            before: next(),
            overload: next(),
            goodput_per_s: round(goodput, 1),
            of_peak: round(of_peak, 3),
            after: next(),
            back_after_s: back,
            after_p99_ms: windows,
            processes: self.processes,
            drained: self.drained,
            broken,
        }
    }
}

fn stretch(phase: &Phase, photos: &[records::Photo]) -> PhaseFigures {
    let in_time = photos.iter().filter(|photo| photo.in_time).count() as f64;
    let taken = (phase.taken.len() as u64 * SMALL_TASKS) as f64;
    PhaseFigures {
        photos_per_s: round(phase.submits as f64 * SMALL_TASKS as f64 / phase.seconds, 1),
        seconds: phase.seconds,
        counts: phase.counts(),
        in_time: round(in_time / taken.max(1.0), 4),
        start_ms: records::starts(photos),
        taken_ms: Quantiles::of(phase.taken_ms.clone(), 1),
        refused_ms: Quantiles::of(phase.refused_ms.clone(), 1),
        lag_ms: Quantiles::of(phase.lag_ms.clone(), 1),
    }
}

/// Prints the report of an overload.
pub fn show(ctx: &mut Context, report: &OverloadReport) -> Result<(), Failure> {
    ctx.out.one(report, |out, report| {
        let mut table = Table::facts();
        let times = |q: &Quantiles| {
            format!(
                "p50 {:.1} ms, p99 {:.1} ms, at most {:.1} ms",
                q.p50, q.p99, q.max
            )
        };
        let under = &report.overload;
        let back = match report.back_after_s {
            Some(first) => format!("after {first} s"),
            None => "NOT".to_owned(),
        };
        let memory = report
            .processes
            .iter()
            .map(|one| format!("{} {:.0} MiB", one.name, one.peak_rss_mib));
        let core = report
            .processes
            .iter()
            .map(|one| format!("{} {:.1} %", one.name, one.core * 100.0));
        for (name, value) in [
            ("campaign", report.campaign.to_owned()),
            ("held", if report.held { "yes" } else { "NO" }.to_owned()),
            ("bound to cores by", report.kept_by.to_owned()),
            (
                "recogniser, deadline",
                format!("{}, {} s", report.recogniser, report.deadline_s),
            ),
            ("peak", format!("{:.1} photos a second", report.peak.photos_per_s)),
            (
                "submitted under overload",
                format!(
                    "{:.1} photos a second for {:.0} s",
                    under.photos_per_s, under.seconds
                ),
            ),
            (
                "done in time",
                format!(
                    "{:.1} a second, {:.1} % of the peak",
                    report.goodput_per_s,
                    report.of_peak * 100.0
                ),
            ),
            (
                "jobs submitted, taken, refused, unknown",
                format!(
                    "{}, {}, {}, {}",
                    under.counts.submits,
                    under.counts.taken,
                    under.counts.refused.values().sum::<u64>(),
                    under.counts.unknown.values().sum::<u64>()
                ),
            ),
            (
                "accepted photos done in time",
                format!("{:.2} %", under.in_time * 100.0),
            ),
            ("submit to refusal", times(&under.refused_ms)),
            ("submit to taken", times(&under.taken_ms)),
            ("the generator's lag", times(&under.lag_ms)),
            ("submit to start before", times(&report.before.start_ms)),
            ("submit to start under overload", times(&under.start_ms)),
            ("photos start as fast as before", back),
            ("most memory", memory.collect::<Vec<_>>().join(", ")),
            (
                "share of the core under overload",
                core.collect::<Vec<_>>().join(", "),
            ),
        ] {
            table.row([name.to_owned(), value]);
        }
        out.table(&mut table)?;
        let broken = report.broken.iter().map(|what| format!("broken: {what}"));
        broken
            .collect::<Vec<_>>()
            .iter()
            .try_for_each(|line| out.line(line))
    })?;
    Ok(())
}
