//! What each view counts of a visit. Sums are in the order of [`View::figures`].

use rebound_shelf::visit::SceneKind;

use super::{Loaded, SCENES, Scan, Visit};
use crate::groups::Sum;
use crate::query::{Dimension, Level, View};
use crate::tables::{MISSING, NOT_CHECKED, PRESENT, VERDICTS, WHOLE};

/// How many series of a section a comparison tells apart.
const SERIES: u32 = 15;
/// The columns of visits that [`Scan::add_execution`] reads.
pub(super) const EXECUTION_COLUMNS: [&str; 14] = [
    "score",
    "facings_as_planned",
    "facings_planned",
    "displays_found",
    "displays_agreed",
    "score_at_least",
    "unanswered",
    "spot_check",
    "score_on_photos",
    "score_at_most",
    "facings_open",
    "displays_due",
    "displays_open",
    "displays_on_word",
];

/// What one product or score of a store adds to the [bounds](View::bounds) of its group.
#[derive(Clone, Copy, Default)]
struct Finding {
    /// 1 for a product that is there, or the score.
    value: u16,
    /// The score if all that is open is good news.
    most: u16,
    is_open: bool,
    is_on_word: bool,
    must_stock: bool,
}

/// A finding of a visit that did not look. It counts only if no visit of the period did.
pub(super) struct Fallback {
    store: u32,
    /// The mark that a visit that did look leaves.
    mark: u32,
    /// Where its group's sums begin.
    at: u32,
    finding: Finding,
}

impl Scan {
    pub(super) fn add_stock(&mut self, mut visit: Visit<'_>) {
        let (view, rows) = (self.plan.view, &visit.file.rows);
        let [own, must_stock, status, in_doubt, on_word] = rows.numbers();
        for row in visit.rows.clone() {
            let must_stock = must_stock(row) == 1;
            // Nobody looks for other makers' products, so they are never absent.
            if own(row) == 0 && !must_stock {
                continue;
            }
            // A product has three marks: checked, looked for, and listed.
            let (status, mark) = (status(row), 3 * rows.code(Dimension::Product, row));
            let is_checked = status != NOT_CHECKED;
            let is_latest = is_checked && visit.counted.is_first(mark);
            let has_looked = is_checked || in_doubt(row) == 1;
            let is_bound = view.bounds() > 0 && visit.is_next(mark + 1, has_looked);
            let counts = match view {
                View::Distribution => is_latest || is_bound,
                View::Gaps => must_stock && is_latest,
                View::Repeated => must_stock && is_checked,
                _ => must_stock,
            };
            let Some(at) = counts.then(|| self.group(visit.key, rows, row)).flatten() else {
                continue;
            };
            let (is_present, is_missing) = (status == PRESENT, status == MISSING);
            match view {
                View::Distribution if !is_latest => {}
                View::Distribution => {
                    self.groups.add(at, is_present, true);
                    self.groups.add(at + 1, is_present && must_stock, must_stock);
                }
                View::Availability => {
                    self.groups.add(at, is_present && is_latest, is_latest);
                    self.groups.add(at + 1, is_missing && is_latest, is_latest);
                    self.groups.add(at + 2, is_checked, true);
                }
                _ => self.groups.add(at, is_missing, true),
            }
            if is_bound {
                let finding = Finding {
                    value: is_present.into(),
                    most: 0,
                    is_open: !is_checked,
                    is_on_word: on_word(row) == 1,
                    must_stock,
                };
                self.add_finding(visit.store, mark + 1, has_looked, at, finding);
            }
        }
    }

    #[inline]
    fn add_finding(&mut self, store: u32, mark: u32, has_looked: bool, at: usize, finding: Finding) {
        if has_looked || store == 0 {
            self.add_bounds(at, finding);
        } else {
            self.fallbacks.push(Fallback {
                store,
                mark,
                at: at as u32,
                finding,
            });
        }
    }

    /// Ends a period's bounds.
    pub(crate) fn add_fallbacks(&mut self) {
        for one in std::mem::take(&mut self.fallbacks) {
            if !self.marks[one.store as usize].has(one.mark) {
                self.add_bounds(one.at as usize, one.finding);
            }
        }
    }

    #[inline]
    fn add_bounds(&mut self, at: usize, finding: Finding) {
        let (value, doubts) = (
            u64::from(finding.value),
            [finding.is_open.into(), finding.is_on_word.into()],
        );
        self.add_bound(at, 0, [value, 1], doubts);
        match self.plan.view {
            View::Distribution if finding.must_stock => self.add_bound(at, 1, [value, 1], doubts),
            View::Availability => self.add_bound(at, 1, [1 - value, 1], doubts),
            View::Execution => self.add_bound(at, 3, [finding.most.into(), 1], doubts),
            _ => {}
        }
    }

    /// Adds to one of a group's bounds, which count from 0.
    #[inline]
    fn add_bound(&mut self, group: usize, bound: usize, [count, of]: Sum, [open, on_word]: Sum) {
        let bounds = self.plan.view.bounds();
        let at = group + self.groups.width - 2 * bounds + bound;
        self.groups.add(at, count, of);
        self.groups.add(at + bounds, open, on_word);
    }

    pub(super) fn add_prices(&mut self, mut visit: Visit<'_>) {
        let rows = &visit.file.rows;
        let [price, agreed, is_ok, offer, unread] = rows.numbers();
        for row in visit.rows.clone() {
            let (is_read, mark) = (price(row) > 0, 2 * rows.code(Dimension::Product, row));
            if (is_read || unread(row) == 1)
                && visit.is_next(mark, is_read)
                && let Some(at) = self.group(visit.key, rows, row)
            {
                let is_compared = agreed(row) > 0 && offer(row) == 0;
                if is_read {
                    self.prices
                        .add(at, u32::try_from(price(row) - 1).unwrap_or(u32::MAX), 1);
                    self.groups.add(at + 3, is_ok(row), is_compared);
                }
                if is_compared || !is_read {
                    let finding = Finding {
                        value: is_ok(row) as u16,
                        is_open: !is_read,
                        ..Finding::default()
                    };
                    self.add_finding(visit.store, mark, is_read, at, finding);
                }
            }
        }
    }

    pub(super) fn add_displays(&mut self, mut visit: Visit<'_>) {
        let rows = &visit.file.rows;
        let [spot_check] = visit.file.visits.numbers().map(|of| of(visit.index));
        for row in visit.rows {
            let [agreed, found, checked, on_word] = rows.numbers().map(|of| of(row));
            // Brands and materials take turns, and each has two marks: listed, and checked.
            let mark = match rows.code(Dimension::Material, row) {
                0 => 4 * rows.code(Dimension::Brand, row),
                material => 4 * material + 2,
            };
            let has_looked = spot_check == 0 || found + checked + on_word > 0;
            if !(has_looked && visit.counted.is_first(mark)) {
                continue;
            }
            let is_checked = checked == 1 && visit.counted.is_first(mark + 1);
            let Some(key) = visit.key else { continue };
            self.add_whole(key, [found, 0]);
            let Some(at) = self.group(visit.key, rows, row) else {
                continue;
            };
            let there = agreed.min(found + on_word);
            if is_checked {
                self.groups.add(at, there, agreed);
            }
            self.groups.add(at + 1, found, false);
            self.add_bound(
                at,
                0,
                [there, agreed],
                [if checked == 1 { 0 } else { agreed - there }, on_word],
            );
        }
    }

    pub(super) fn add_shares(&mut self, mut visit: Visit<'_>) {
        let Loaded { rows, sections, .. } = visit.file;
        let ([own, facings, target, in_display, in_cooler, doubtful], [all, uncertain, series]) =
            (rows.numbers(), sections.numbers());
        let by_product = self.level == Level::Products;
        for first in visit.shares {
            let [category, scene] =
                [Dimension::Category, Dimension::Scene].map(|by| sections.code(by, first));
            let kind = SCENES.get(scene as usize).copied().unwrap_or(SceneKind::Other);
            // `Other` stands for no whole scene. The latest whole counts, and is compared only within its series.
            let mark = (category * SCENES.len() as u32 + scene) * (SERIES + 1);
            let is_latest =
                kind != SceneKind::Other && self.plan.counts(kind) && visit.counted.mark(mark + SERIES);
            if !(is_latest && visit.counted.is_first(mark + series(first) as u32 % SERIES)) {
                continue;
            }
            let Some(key) = visit
                .key
                .and_then(|key| self.of_sections.key(key, sections, first))
            else {
                continue;
            };
            // A shelf without the brand belongs to the denominator too.
            let all = all(first);
            self.add_whole(key, [all, 1]);
            // For others' brands, and for ours.
            let (mut has_target, mut is_present) = ([false; 2], [false; 2]);
            let is_here = |row: &usize| {
                rows.code(Dimension::Category, *row) == category
                    && (by_product || sections.code(Dimension::Scene, *row) == scene)
            };
            for row in visit.rows.clone().filter(is_here) {
                let Some(at) = self.group(Some(key), rows, row) else {
                    continue;
                };
                let facings = match kind {
                    _ if !by_product => facings(row),
                    SceneKind::Display => in_display(row),
                    SceneKind::Cooler => in_cooler(row),
                    _ => facings(row).saturating_sub(in_display(row) + in_cooler(row)),
                };
                self.groups.add(at, facings, false);
                self.groups.add(at + 2, facings * uncertain(first), facings);
                if let Some(doubtful) = doubtful(row).checked_sub(1) {
                    self.groups.add(at + 3, doubtful, facings);
                }
                if facings > 0 {
                    let is_present = &mut is_present[usize::from(own(row) == 1)];
                    self.groups.add(at + 4, !*is_present, false);
                    *is_present = self.level == Level::Shelves;
                }
                if let Some(target) = target(row).checked_sub(1) {
                    let has_target = &mut has_target[usize::from(own(row) == 1)];
                    self.groups
                        .add(at + 1, facings * u64::from(WHOLE) >= target * all, true);
                    // The targets of several brands on one shelf add up.
                    self.groups
                        .add(at + 5, target * all, if *has_target { 0 } else { all });
                    *has_target = self.level == Level::Shelves;
                }
            }
        }
    }

    pub(super) fn add_execution(&mut self, mut visit: Visit<'_>) {
        let [
            score,
            as_planned,
            planned,
            found,
            agreed,
            least,
            unanswered,
            spot_check,
            on_photos,
            most,
            later @ ..,
        ] = visit
            .file
            .visits
            .numbers::<{ EXECUTION_COLUMNS.len() }>()
            .map(|of| of(visit.index));
        let [answer] = visit.file.rows.numbers();
        let sums = [
            [score.saturating_sub(1), score.min(1)],
            [as_planned, planned],
            [found, agreed],
        ];
        let key = visit.key.filter(|_| self.level == Level::Visits);
        for (figure, [count, of]) in sums.into_iter().enumerate() {
            if of > 0
                && visit.counted.is_first(figure as u32)
                && let Some(key) = key
            {
                let at = self.groups.start(key);
                self.groups.add(at + figure, count, of);
            }
        }
        // Earlier files have only the plain score.
        let least = least.checked_sub(1).or(score.checked_sub(1));
        let (mark, has_looked) = (
            sums.len() as u32,
            spot_check == 0 && (least.is_some() || unanswered > 1),
        );
        if visit.is_next(mark, has_looked)
            && let Some(key) = key
        {
            let finding = Finding {
                value: least.unwrap_or(0) as u16,
                // In earlier files, only a score that nothing open has lowered is known to be the highest.
                most: most
                    .checked_sub(1)
                    .or(least.filter(|least| least + 1 == score))
                    .unwrap_or(WHOLE.into()) as u16,
                is_open: least.is_none(),
                is_on_word: on_photos > 0 && Some(on_photos - 1) < least,
                must_stock: false,
            };
            let at = self.groups.start(key);
            self.add_finding(visit.store, mark, has_looked, at, finding);
        }
        let [facings_open, due, open, on_word] = later.map(|cell| cell.saturating_sub(1));
        let due = due.max(agreed);
        let bounds = [
            ([as_planned, planned + facings_open], [facings_open, 0]),
            (
                [(due + found).saturating_sub(agreed + open), due],
                [open, on_word],
            ),
        ];
        for (bound, (sum @ [_, of], doubts @ [open, _])) in (1..).zip(bounds) {
            // A spot check counts only for what it has looked at.
            if of > spot_check * open
                && visit.counted.is_first(mark + 1 + bound as u32)
                && let Some(key) = key
            {
                let at = self.groups.start(key);
                self.add_bound(at, bound, sum, doubts);
            }
        }
        for row in visit.rows {
            if let Some(at) = self.group(visit.key, &visit.file.rows, row) {
                for (figure, verdict) in (sums.len()..).zip(VERDICTS) {
                    self.groups.add(at + figure, answer(row) == verdict, true);
                }
            }
        }
    }
}

impl Visit<'_> {
    /// True for the store's latest visit that has looked, and for a [`Fallback`], which takes the next mark. A
    /// comparison has no fallbacks: what nobody looked at has not changed.
    #[inline]
    fn is_next(&mut self, mark: u32, has_looked: bool) -> bool {
        let counted = &mut self.counted;
        if has_looked {
            counted.is_first(mark)
        } else {
            counted.other.is_none() && !counted.marks.has(mark) && counted.is_first(mark + 1)
        }
    }
}
