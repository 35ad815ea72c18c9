//! Turns a report into rows.

use std::collections::BTreeMap;

use rebound_shelf::report::{Listing, PriceCheck, Report, ShareKind};
use rebound_shelf::visit::{SceneKind, Verdict};

use crate::file::Builder;
use crate::tables::Cell::Text;
use crate::tables::{Cell, Table};

impl Builder {
    /// Adds a visit. A report of an earlier version needs [`Report::add_assortment`] first.
    pub fn add_report(&mut self, report: &Report) {
        self.add_visit(report);
        self.add_products(report);
        self.add_shares(report);
        for check in report.all_displays() {
            self.row(
                Table::Displays,
                &[
                    Text(&check.brand),
                    Cell::of(check.agreed),
                    Cell::of(check.found),
                    Cell::of(check.why_not_checked.is_none()),
                    Cell::of(check.own || check.agreed > 0),
                    Text(&check.kind),
                    Text(&check.material),
                    Cell::of(check.on_word),
                ],
            );
        }
        self.add_tasks(report);
    }

    fn add_visit(&mut self, report: &Report) {
        let (store, figures, stock) = (&report.store, &report.figures, report.stock());
        let displays = figures.displays.map_or((0, 0), |ratio| (ratio.count, ratio.of));
        let bounds = report.bounds();
        // A part of a shelf does not replace the whole.
        let planogram = bounds
            .planogram_compliance
            .filter(|_| !report.sections.has_part())
            .unwrap_or_default();
        let due = bounds.displays.unwrap_or_default();
        // Ids of jobs grow with time, so they order the visits of one day.
        let sequence = report.shelves.iter().map(|photo| photo.job).min();
        self.row(
            Table::Visits,
            &[
                Text(&report.visit),
                Text(&store.store),
                Text(&store.name),
                Text(&report.sales_region),
                Text(&store.chain),
                Text(&store.channel),
                Text(&report.rep),
                Cell::of(sequence.unwrap_or(0)),
                Cell::of(report.revision),
                Cell::of(report.catalogue),
                Cell::of(report.complete),
                Cell::fraction(figures.perfect_store),
                Cell::of(planogram.count),
                Cell::of(planogram.of - planogram.open),
                Cell::of(displays.0),
                Cell::of(displays.1),
                Cell::scaled(Some(stock.present)),
                Cell::scaled(Some(stock.open())),
                Cell::scaled(Some(stock.missing)),
                Cell::scaled(Some(stock.total)),
                Cell::scaled(Some(report.unanswered())),
                Cell::fraction(report.score_at_least()),
                Cell::of(report.is_spot_check()),
                Cell::scaled(Some(stock.on_word)),
                Cell::fraction(figures.perfect_store_on_photos),
                Cell::scaled(Some(planogram.open)),
                Cell::scaled(Some(due.of)),
                Cell::scaled(Some(due.open)),
                Cell::scaled(Some(due.on_word)),
                Cell::fraction(report.score_range().map(|[_, most]| most)),
            ],
        );
    }

    fn add_products(&mut self, report: &Report) {
        // Of several tags the lowest counts: a shopper would pay that.
        let mut tags: BTreeMap<&str, &PriceCheck> = BTreeMap::new();
        for tag in report.prices.iter().filter(|tag| !tag.cents_unread) {
            let lowest = tags.entry(&tag.sku).or_insert(tag);
            if tag.seen < lowest.seen {
                *lowest = tag;
            }
        }
        // The facts have only exact prices.
        let mut unread = report.unread_prices();
        let agreed = report
            .prices
            .iter()
            .filter(|tag| tag.agreed.is_some())
            .map(|tag| tag.sku.as_str());
        unread.extend(agreed.filter(|sku| !tags.contains_key(sku)));
        for one in &report.assortment {
            let tag = tags.get(one.sku.as_str());
            let facings_in = |scene| {
                let sections = report
                    .sections
                    .photographed
                    .iter()
                    .filter(|section| section.scene == scene);
                Cell::of(
                    sections
                        .filter_map(|section| section.facings.get(&one.sku))
                        .sum::<u32>()
                        .min(one.facings),
                )
            };
            self.row(
                Table::Products,
                &[
                    Text(&one.sku),
                    Text(&one.name),
                    Text(&one.brand),
                    Text(&one.category),
                    Cell::of(one.own),
                    Cell::of(one.must_stock),
                    Text(one.status.name()),
                    Cell::of(one.facings),
                    Cell::scaled(tag.map(|tag| tag.seen.0)),
                    Cell::scaled(tag.and_then(|tag| Some(tag.agreed?.0))),
                    Cell::of(tag.is_some_and(|tag| tag.ok == Some(true))),
                    Text(&one.currency),
                    Cell::of(tag.is_some_and(|tag| tag.offer)),
                    Cell::of(report.is_in_doubt(one)),
                    facings_in(SceneKind::Display),
                    facings_in(SceneKind::Cooler),
                    Cell::of(report.is_on_word(&one.sku)),
                    Cell::of(unread.contains(one.sku.as_str())),
                ],
            );
        }
    }

    fn add_shares(&mut self, report: &Report) {
        let all = report
            .shares_by_section()
            .into_iter()
            .flat_map(|(section, shares)| shares.iter().map(move |share| (section, share)));
        for (section, share) in all.filter(|(_, share)| share.kind != ShareKind::Manufacturer) {
            let (scene, series) = section.map_or((SceneKind::Main, 0), |section| {
                (section.stands_for(), section.series)
            });
            let is_own = |one: &Listing| one.own && one.brand == share.name;
            let own = share.kind == ShareKind::Brand && report.assortment.iter().any(is_own);
            self.row(
                Table::Shares,
                &[
                    Text(&share.category),
                    Text(&share.name),
                    Cell::of(own),
                    Cell::of(share.facings.count),
                    Cell::of(share.facings.of),
                    Cell::fraction(share.target.filter(|_| scene != SceneKind::Display)),
                    Cell::of(share.uncertain),
                    Text(scene.name()),
                    Cell::scaled(Some(share.doubtful)),
                    Cell::of(series),
                ],
            );
        }
    }

    fn add_tasks(&mut self, report: &Report) {
        for asked in report.asked() {
            let product = report.assortment.iter().find(|product| product.sku == asked.sku);
            let (name, brand, category, own) = product.map_or((asked.sku, "", "", false), |product| {
                (&product.name, &product.brand, &product.category, product.own)
            });
            let [sku, name, task, answer] = [
                asked.sku,
                name,
                asked.kind.name(),
                asked.answer.map_or("", Verdict::name),
            ]
            .map(Text);
            if asked.kind.is_action() {
                self.row(
                    Table::Actions,
                    &[
                        sku,
                        name,
                        Text(brand),
                        Text(category),
                        Cell::of(own),
                        task,
                        answer,
                    ],
                );
            }
            if asked.answer.is_some() {
                self.row(Table::Answers, &[task, sku, name, Text(asked.subject), answer]);
            }
        }
    }
}
