//! What the photos show of the store: key figures, shares, prices, planograms, and what could not be checked.

use std::collections::BTreeMap;

use maud::{Html, html};

use crate::report::{Bound, DisplayCheck, PriceCheck, Ratio, Share, ShareKind, WhyNoPrice};

use super::{Page, name, section};

impl Page<'_> {
    pub fn figures(&self) -> Html {
        let (figures, texts) = (&self.report.figures, self.texts);
        let (stock, bounds) = (self.report.stock(), self.report.bounds());
        let bounds = [
            (texts.price_compliance, bounds.price_compliance),
            (texts.prices_read, Bound::new(figures.prices_read, 0)),
            (texts.planogram_compliance, bounds.planogram_compliance),
            (texts.share_targets, bounds.share_targets),
            (texts.displays, bounds.displays),
        ];
        let bounded = |label: &str, details: &str, range: [f64; 2]| {
            row(&html! { (label) }, details, &texts.range(range), range[0], None)
        };
        let details = |bound: Bound| {
            let notes = [(bound.on_word, texts.on_word), (bound.open, texts.stock_words[2])];
            let mut details = (self.labels.of)(&texts.number(bound.count), &texts.number(bound.of));
            details.extend(
                notes
                    .iter()
                    .filter(|(count, _)| *count > 0)
                    .map(|(count, word)| format!(", {count} {word}")),
            );
            details
        };
        let on_photos = figures
            .perfect_store_on_photos
            .filter(|score| Some(*score) < figures.perfect_store_at_least);
        let on_photos = on_photos.map(|score| format!("{} {}", texts.percent(score), texts.on_photos));
        let rows = html! {
            @if let Some(bound) = stock.bound() {
                (bounded(texts.availability, &texts.stock(stock), bound.range()))
            }
            @for (label, bound) in bounds {
                @if let Some(bound) = bound { (bounded(label, &details(bound), bound.range())) }
            }
            @if let Some(range) = self.report.score_range() {
                (bounded(texts.perfect_store, &on_photos.unwrap_or_default(), range))
            }
        };
        let is_doubtful = self.report.all_displays().any(DisplayCheck::is_doubtful);
        let content = html! {
            (list(rows))
            @if is_doubtful { p { (texts.displays_twice) } }
        };
        section(texts.figures, content)
    }

    /// The shares of each category: brands, manufacturers, and what was not recognised.
    pub fn shares(&self) -> Html {
        let categories = self
            .report
            .shares
            .chunk_by(|one, next| one.category == next.category);
        let content = html! {
            @for category in categories {
                h3 {
                    @match category[0].category.as_str() {
                        "" => (self.labels.no_category),
                        category => (name(category)),
                    }
                }
                @if category[0].uncertain { p { (self.texts.shares_uncertain) } }
                @for owners in category.chunk_by(|one, next| one.kind == next.kind) {
                    @if owners[0].kind != ShareKind::Unknown { h4 { ((self.texts.share_kind)(owners[0].kind)) } }
                    (list(html! { @for share in owners { (self.share(share)) } }))
                }
            }
        };
        section(self.texts.shares, content)
    }

    fn share(&self, share: &Share) -> Html {
        let owner = match share.kind {
            ShareKind::Unknown => html! { ((self.texts.share_kind)(share.kind)) },
            ShareKind::Brand | ShareKind::Manufacturer => name(&share.name),
        };
        let part = |label, share| format!(" · {label} {}", self.texts.percent(share));
        let mut details = self.parts(share.facings);
        details
            .extend((share.doubtful > 0).then(|| format!(" · {} {}", share.doubtful, self.texts.in_doubt)));
        details.extend(share.linear.map(|linear| part(self.texts.linear, linear)));
        let mut value = self.texts.percent(share.facings.share);
        if let Some(target) = share.target {
            details += &format!(" · {} {}", self.texts.target, self.texts.fine_percent(target));
            value = self
                .texts
                .fine_percent(f64::from(share.facings.count) / f64::from(share.facings.of.max(1)));
        }
        row(&owner, &details, &value, share.facings.share, share.target)
    }

    /// The report's prices, the wrong ones first.
    pub fn prices(&self) -> Html {
        let (wrong, others): (Vec<_>, Vec<_>) = self
            .report
            .prices
            .iter()
            .partition(|price| price.ok == Some(false));
        let content = html! {
            @if !wrong.is_empty() { (self.price_table(&wrong)) }
            @if !others.is_empty() {
                details {
                    summary { @if wrong.is_empty() { (self.texts.prices_read) ": " (others.len()) }
                        @else { ((self.labels.more)(others.len())) } }
                    (self.price_table(&others))
                }
            }
        };
        section(self.texts.prices, content)
    }

    fn price_table(&self, prices: &[&PriceCheck]) -> Html {
        html! {
            table {
                tr {
                    th scope="col" { (self.texts.product) }
                    th scope="col" { (self.texts.price_seen) }
                    th scope="col" { (self.texts.price_agreed) }
                }
                @for price in prices {
                    tr.wrong[price.ok == Some(false)] {
                        td { (product_name(&price.name, &price.sku)) }
                        td { (self.texts.reading(price.seen, price.cents_unread)) @if price.offer { " " small { (self.texts.offer) } } }
                        td { @if let Some(agreed) = price.agreed { (self.texts.price(agreed)) } @else { "–" } }
                    }
                }
            }
        }
    }

    pub fn planograms(&self) -> Html {
        let texts = self.texts;
        let content = html! {
            @for check in &self.report.planograms {
                h3 { (name(&check.planogram)) }
                (list(html! {
                    (self.ratio(&html! { (texts.present) }, check.present))
                    (self.ratio(&html! { (texts.right_shelf) }, check.right_shelf))
                    (self.ratio(&html! { (texts.right_position) }, check.right_position))
                }))
                @if !check.shelves.is_empty() {
                    h4 { (texts.right_position) }
                    (list(html! {
                        @for shelf in &check.shelves {
                            (self.ratio(&html! { ((texts.shelf)(shelf.bay, shelf.shelf)) }, shelf.right_position))
                        }
                    }))
                }
            }
        };
        section(texts.planograms, content)
    }

    /// The page's section on what could not be checked. It lists the unchecked products and prices, grouped by reason,
    /// and then each unchecked planogram and display with its reason.
    pub fn not_checked(&self) -> Html {
        let mut reasons: BTreeMap<_, Vec<_>> = BTreeMap::new();
        for product in &self.report.not_checked {
            reasons
                .entry((product.why, product.cause))
                .or_default()
                .push(product);
        }
        let mut prices: BTreeMap<_, Vec<_>> = BTreeMap::new();
        for price in &self.report.prices_not_checked {
            prices.entry(price.why).or_default().push(price);
        }
        let content = html! {
            @for products in reasons.values() {
                details {
                    summary { (self.texts.reason(products[0])) ": " (products.len()) }
                    ul { @for product in products { li { (product_name(&product.name, &product.sku)) } } }
                }
            }
            @for (why, prices) in prices {
                details open[why == WhyNoPrice::FarFromAgreed] {
                    summary { ((self.texts.why_no_price)(why)) ": " (prices.len()) }
                    ul {
                        @for price in prices {
                            li {
                                (product_name(&price.name, &price.sku)) br;
                                small {
                                    @if let Some(seen) = price.seen {
                                        (self.texts.price_seen) " " (self.texts.reading(seen, price.cents_unread)) " · "
                                    }
                                    (self.texts.price_agreed) " " (self.texts.price(price.agreed))
                                }
                            }
                        }
                    }
                }
            }
            @for planogram in &self.report.planograms_not_checked {
                p { (self.labels.planogram) " " (name(planogram)) ": " (self.texts.why_no_planogram) }
            }
            @for check in self.report.all_displays() {
                @if let Some(why) = check.why_not_checked {
                    p {
                        (self.texts.displays) @if !check.name().is_empty() { " " (name(check.name())) } ": "
                        ((self.texts.why_no_displays)(why))
                    }
                }
            }
        };
        section(self.texts.not_checked, content)
    }

    fn ratio(&self, label: &Html, ratio: Ratio) -> Html {
        row(
            label,
            &self.parts(ratio),
            &self.texts.percent(ratio.share),
            ratio.share,
            None,
        )
    }

    fn parts(&self, ratio: Ratio) -> String {
        (self.labels.of)(&self.texts.number(ratio.count), &self.texts.number(ratio.of))
    }
}

/// A list item that shows a share of 0 to 1 in words and as a bar, with a line at the target.
fn row(label: &Html, details: &str, value: &str, share: f64, target: Option<f64>) -> Html {
    html! {
        li {
            span { (label) " " small { (details) } }
            b { (value) }
            svg viewBox="0 0 1 1" preserveAspectRatio="none" aria-hidden="true" {
                path d=(format_args!("M0 0H{share}V1H0z")) {}
                @if let Some(target) = target { path.target d=(format_args!("M{target} 0V1")) {} }
            }
        }
    }
}

/// The product's name, or its SKU if it has no name.
fn product_name(product: &str, sku: &str) -> Html {
    name(if product.is_empty() { sku } else { product })
}

/// A list of [`row`]s; nothing if there are none.
fn list(rows: Html) -> Html {
    super::wrap(rows, |rows| html! { ul.shares { (rows) } })
}
