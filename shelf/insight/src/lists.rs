//! Which files hold the facts of a day and the sums of a period, and whether those sums are current. Start with
//! [`Span`].

use std::collections::BTreeMap;

use jiff::civil::Date;
use serde::{Deserialize, Serialize};
use xxhash_rust::xxh3::xxh3_128;

use crate::counted::Pass;
use crate::query::{Period, View};
use crate::scan::{Scan, Step};
use crate::sums::{CUTS, method};

/// Fewest visits of a period that gets sums. A scan of fewer takes milliseconds.
const SUMMED_VISITS_MIN: usize = 2_000;

/// A file of facts in the store.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Stored {
    /// Its name.
    pub digest: String,
    /// How many visits it has.
    pub visits: usize,
    /// Its length.
    pub bytes: u64,
}

/// The files of one day.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct DayFiles {
    /// Those of real visits, in the order in which they were written.
    pub files: Vec<Stored>,
    /// Those of invented visits.
    pub invented: Vec<Stored>,
    /// True if the files were merged after the day's last change.
    pub merged: bool,
    /// True if the bucket has the day's facts as they are now.
    pub copied: bool,
    /// One day of a week or month lists its sums. Earlier versions ignore this field, and drop it when they write.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub sums: BTreeMap<Period, StoredSums>,
    /// Likewise for its comparison with the period before.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub comparisons: BTreeMap<Period, StoredSums>,
    /// Likewise for its [tally](crate::review::Tally).
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub tallies: BTreeMap<Period, StoredSums>,
    /// What was drawn for the review. It needs cluster version 13, because earlier builds drop it too.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub sample: Option<StoredSample>,
    /// Visits that were deleted while a file was lost. They must leave it when it is back.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub to_remove: Vec<String>,
}

/// A day's [sample](crate::review::Sample) in the store, with what saves reading it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct StoredSample {
    /// Its file.
    pub digest: String,
    /// The file of its [frame](crate::review::Frame); `None` once nothing more can be drawn.
    pub frame: Option<String>,
    /// [`DayFiles::source`] at the last look for new visits.
    pub source: u64,
    /// How many batches were drawn.
    pub batches: u32,
    /// When the last one was, in µs since 1970.
    pub drawn_us: u64,
    /// True if a draw has an answer.
    pub has_answers: bool,
    /// True if it names crops in the file store.
    pub has_crops: bool,
    /// True if some are not cut out, or have expired.
    pub has_uncut: bool,
    /// True if the bucket has it as it is now.
    pub copied: bool,
}

impl DayFiles {
    /// The files of facts, in the order for [`crate::Day::open`].
    pub fn all(&self) -> Vec<Stored> {
        [&self.invented[..], &self.files].concat()
    }

    /// A hash that changes with the real visits.
    pub fn source(&self) -> u64 {
        xxh3_128(String::from_iter(self.files.iter().map(|file| file.digest.as_str())).as_bytes()) as u64
    }

    /// True if it may have real visits that were not drawn from.
    pub fn has_changed_since_draw(&self) -> bool {
        !self.files.is_empty()
            && self
                .sample
                .as_ref()
                .is_none_or(|sample| sample.source != self.source())
    }

    /// True if a reviewer has answered a draw of this day.
    pub fn has_answers(&self) -> bool {
        self.sample.as_ref().is_some_and(|sample| sample.has_answers)
    }
}

/// The files of each day that has some.
pub type Days = BTreeMap<Date, DayFiles>;

/// The files with the sums of one period.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct StoredSums {
    /// A hash of the facts and the method that gave them.
    source: String,
    /// A digest for each of [`Span::scans`]; `None` if its sums were too large.
    pub files: Vec<Option<String>>,
}

/// One period with its facts, or its comparison with the period before.
pub struct Span {
    pub(crate) period: Period,
    pub(crate) first: Date,
    pub(crate) source: String,
    /// The days that have facts, the newest first. There is at least one.
    days: Vec<(Date, DayFiles)>,
    /// In a comparison, those of the period before.
    before: Vec<(Date, DayFiles)>,
    /// True if the scan has read `days` already.
    is_marked: bool,
}

impl Span {
    /// Splits days into periods, the newest first.
    pub(crate) fn split<'a>(
        period: Period,
        days: impl DoubleEndedIterator<Item = (&'a Date, &'a DayFiles)>,
    ) -> Vec<Span> {
        let days = Vec::from_iter(days.rev().map(|(date, day)| (*date, day.clone())));
        let method = method();
        let span = |days: &[(Date, DayFiles)]| {
            let mut source = format!("{method} {period:?}");
            for (date, day) in days {
                source.extend(day.all().iter().map(|file| format!(" {date} {}", file.digest)));
            }
            Span {
                period,
                first: period.first_day(days[0].0),
                source: format!("{:032x}", xxh3_128(source.as_bytes())),
                days: days.to_vec(),
                before: Vec::new(),
                is_marked: false,
            }
        };
        days.chunk_by(|one, other| {
            period == Period::All || period.first_day(one.0) == period.first_day(other.0)
        })
        .map(span)
        .collect()
    }

    /// The comparison of the first two spans; `None` unless one follows the other.
    fn comparison(spans: &[Span]) -> Option<Span> {
        let [after, before] = spans.first_chunk()?;
        (before.period.last_day(before.first).tomorrow().ok()? == after.first).then(|| Span {
            source: format!("{}{}", after.source, before.source),
            days: after.days.clone(),
            before: before.days.clone(),
            ..*after
        })
    }

    pub(crate) fn is_comparison(&self) -> bool {
        !self.before.is_empty()
    }

    /// What to give to [`Scan::add`], in this order.
    pub fn steps(&self) -> Vec<(Step, DayFiles)> {
        let passes: &[Pass] = match (self.is_comparison(), self.is_marked) {
            (false, _) => &[Pass::All],
            (true, true) => &[Pass::Before, Pass::After],
            (true, false) => &[Pass::Marks, Pass::Before, Pass::After],
        };
        let steps = |&pass: &Pass| {
            let days = if pass == Pass::Before {
                &self.before
            } else {
                &self.days
            };
            days.iter()
                .map(move |(date, day)| (Step { date: *date, pass }, day.clone()))
        };
        passes.iter().flat_map(steps).collect()
    }

    fn listed<'a>(&self, day: &'a DayFiles) -> Option<&'a StoredSums> {
        let lists = if self.is_comparison() {
            &day.comparisons
        } else {
            &day.sums
        };
        lists.get(&self.period)
    }

    /// The weeks and months that need new sums, the newest first. `bad` has digests of sums that could not be read.
    pub fn due(days: &Days, today: Date, bad: &[String]) -> Vec<Span> {
        let all = [Period::Month, Period::Week].map(|period| Span::split(period, days.iter()));
        let comparisons = Vec::from_iter(
            all.iter()
                .flat_map(|spans| spans.windows(2))
                .filter_map(Span::comparison),
        );
        let mut due = Vec::from_iter(
            all.into_iter()
                .flatten()
                .chain(comparisons)
                .filter(|span| span.is_due(today, bad)),
        );
        due.sort_by_key(|span| std::cmp::Reverse(span.days[0].0));
        due
    }

    /// True if the period needs new sums. One that still runs gets none: its next visit would make them stale.
    pub fn is_due(&self, today: Date, bad: &[String]) -> bool {
        let files = self
            .days
            .iter()
            .chain(&self.before)
            .flat_map(|(_, day)| day.all());
        self.period != Period::All
            && self.period.last_day(self.first) < today
            && files.map(|file| file.visits).sum::<usize>() >= SUMMED_VISITS_MIN
            && self
                .current()
                .is_none_or(|sums| sums.files.iter().flatten().any(|digest| bad.contains(digest)))
    }

    fn current(&self) -> Option<&StoredSums> {
        let mut listed = self.days.iter().filter_map(|(_, day)| self.listed(day));
        listed.find(|sums| sums.source == self.source)
    }

    /// The digest of current sums that this scan can take in place of the days.
    pub fn sums_for(&self, scan: &Scan) -> Option<String> {
        let cuts = CUTS.iter().zip(&self.current()?.files);
        cuts.filter(|(cut, _)| cut.answers(scan))
            .find_map(|(_, file)| file.clone())
    }

    /// The scans that make the period's sums. Give each the days, and then call [`Scan::into_sums`].
    pub fn scans(&self) -> Vec<Scan> {
        CUTS.iter().map(|cut| cut.scan(self)).collect()
    }

    /// The day that lists the sums. It stays the same, so that new sums replace the old.
    pub fn listed_on(&self) -> Date {
        let listing = self.days.iter().find(|(_, day)| self.listed(day).is_some());
        listing.unwrap_or(&self.days[0]).0
    }

    /// Lists the files of [`Span::scans`] in the day [`Span::listed_on`].
    pub fn list(&self, day: &mut DayFiles, files: Vec<Option<String>>) {
        let source = self.source.clone();
        let lists = if self.is_comparison() {
            &mut day.comparisons
        } else {
            &mut day.sums
        };
        lists.insert(self.period, StoredSums { source, files });
    }

    /// True if a reviewer has answered a draw of this period.
    pub fn has_answers(&self) -> bool {
        self.days.iter().any(|(_, day)| day.has_answers())
    }

    /// True if views need not read its days. Its tally is then stored too.
    pub fn has_sums(&self) -> bool {
        self.current().is_some()
    }

    fn tally_source(&self) -> String {
        let mut source = self.source.clone();
        source.extend(
            self.days
                .iter()
                .flat_map(|(_, day)| &day.sample)
                .map(|sample| sample.digest.as_str()),
        );
        format!("{:032x}", xxh3_128(source.as_bytes()))
    }

    /// The digest of its tally, if that is of these facts and answers.
    pub fn tally(&self) -> Option<String> {
        let source = self.tally_source();
        let mut listed = self
            .days
            .iter()
            .filter_map(|(_, day)| day.tallies.get(&self.period));
        listed.find(|one| one.source == source)?.files.first()?.clone()
    }

    /// Lists its tally in the day [`Span::listed_on`].
    pub fn list_tally(&self, day: &mut DayFiles, digest: String) {
        let (source, files) = (self.tally_source(), vec![Some(digest)]);
        day.tallies.insert(self.period, StoredSums { source, files });
    }
}

impl Scan {
    /// The periods of the answer's rows, the newest first.
    pub fn periods(&self, days: &Days) -> Vec<Span> {
        Span::split(self.plan.period, days.range(self.plan.from..=self.plan.to))
    }

    /// The periods that the scan needs, the newest first, and then the comparison of the newest.
    pub fn spans(&self, days: &Days) -> Vec<Span> {
        if self.plan.view == View::Accuracy {
            return Vec::new();
        }
        let mut spans = Span::split(self.plan.period, days.range(self.days()));
        if let Some(comparison) = Span::comparison(&spans).filter(|_| self.plan.compares) {
            let is_marked = spans[0].sums_for(self).is_none();
            spans.push(Span {
                is_marked,
                ..comparison
            });
        }
        spans
    }
}
