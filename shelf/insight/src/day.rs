//! The files of one day. Start with [`Day`].

use std::collections::{BTreeMap, HashSet};

use crate::InsightError;
use crate::file::{Builder, File, Reader};
use crate::tables::Table;

/// Most visits in a file that was merged from others.
pub const FILE_VISITS_MAX: usize = 2_000;

/// The visits of one day. If several files have a visit, only the last one counts: so a later revision replaces an
/// earlier one, and a report that is taken in twice counts once.
pub struct Day<'a> {
    pub(crate) files: Vec<Reader<'a>>,
    /// The file and index of each visit that counts, the latest visit first.
    pub(crate) visits: Vec<(usize, usize)>,
}

impl<'a> Day<'a> {
    /// Opens a day's files, given in the order in which they were written.
    pub fn open(files: &'a [impl AsRef<[u8]>]) -> Result<Day<'a>, InsightError> {
        let files = files.iter().map(|file| Reader::open(file.as_ref()));
        let files = files.collect::<Result<Vec<_>, _>>()?;
        let mut order = Vec::new();
        for (at, file) in files.iter().enumerate() {
            let sequences = file.column(Table::Visits, "sequence")?;
            for (visit, id) in file.column(Table::Visits, "visit")?.into_iter().enumerate() {
                order.push((sequences[visit], file.word(id), (at, visit)));
            }
        }
        let mut seen = HashSet::with_capacity(order.len());
        order.reverse();
        order.retain(|(_, id, _)| seen.insert(*id));
        // Each file is in order already, and this sort makes use of that.
        order.sort_by(|one, other| other.cmp(one));
        let visits = order.into_iter().map(|(.., at)| at).collect();
        Ok(Day { files, visits })
    }

    /// Leaves out the visits with these ids. Returns true if the day had one of them.
    pub fn remove(&mut self, ids: &[String]) -> Result<bool, InsightError> {
        let before = self.visits.len();
        for (at, file) in self.files.iter().enumerate() {
            let column = file.column(Table::Visits, "visit")?;
            self.visits
                .retain(|(of, visit)| *of != at || !ids.iter().any(|id| id == file.word(column[*visit])));
        }
        Ok(self.visits.len() < before)
    }

    /// The numbers of the stores that were visited. A visit without photos does not count.
    pub fn stores(&self) -> Result<Vec<String>, InsightError> {
        let mut stores = Vec::new();
        for (file, visits) in self.by_file() {
            let (column, first_job) = (
                file.column(Table::Visits, "store")?,
                file.column(Table::Visits, "sequence")?,
            );
            let visits = visits.into_iter().filter(|visit| first_job[*visit] > 0);
            stores.extend(visits.map(|visit| file.word(column[visit]).to_owned()));
        }
        Ok(stores)
    }

    /// Each file with its visits that count.
    pub(crate) fn by_file(&self) -> impl Iterator<Item = (&Reader<'a>, Vec<usize>)> {
        self.files.iter().enumerate().map(|(at, file)| {
            let own = self.visits.iter().rev().filter(|(file, _)| *file == at);
            (file, own.map(|(_, visit)| *visit).collect())
        })
    }

    /// Writes the day into as few files as possible, without the rows that were replaced.
    pub fn merge(&self) -> Result<Vec<File>, InsightError> {
        self.write(&BTreeMap::new())
    }

    /// Like [`Day::merge`], with other names for some reps. `None` if the day has none of them.
    pub fn renamed(&self, names: &BTreeMap<String, String>) -> Result<Option<Vec<File>>, InsightError> {
        for file in &self.files {
            if file
                .column(Table::Visits, "rep")?
                .into_iter()
                .any(|rep| names.contains_key(file.word(rep)))
            {
                return self.write(names).map(Some);
            }
        }
        Ok(None)
    }

    fn write(&self, names: &BTreeMap<String, String>) -> Result<Vec<File>, InsightError> {
        let (mut merged, mut builder) = (Vec::new(), Builder::default());
        for (file, visits) in self.by_file() {
            let mut rest = &visits[..];
            while !rest.is_empty() {
                let (now, later) = rest.split_at(rest.len().min(FILE_VISITS_MAX - builder.visits()));
                builder.copy(file, now, names)?;
                rest = later;
                if builder.visits() == FILE_VISITS_MAX {
                    merged.push(std::mem::take(&mut builder).finish()?);
                }
            }
        }
        if builder.visits() > 0 {
            merged.push(builder.finish()?);
        }
        Ok(merged)
    }
}

/// How many of a day's last files should be merged, given the visits in each; 1 means none. A file is merged only with
/// at least as many later visits as it has itself. So a visit is written again about log₂ [`FILE_VISITS_MAX`] times at
/// most, however many the day has.
pub fn files_to_merge(visits: &[usize]) -> usize {
    let mut sum = 0;
    let fits = |visits: &&usize| {
        let fits = sum == 0 || (**visits <= sum && sum + **visits <= FILE_VISITS_MAX);
        sum += **visits;
        fits
    };
    visits.iter().rev().take_while(fits).count()
}
