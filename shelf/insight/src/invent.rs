//! Invented visits, for demonstrations and benchmarks. Start with [`Market`].
//!
//! Each store is visited once a week, and a few twice. One competitor gains space, one of our products is being rolled
//! out, another runs out in one region, prices rise, and some stores lack the same products again and again.

use jiff::civil::Date;

use crate::tables::Cell::Text;
use crate::tables::{Cell, Table};
use crate::{Builder, FILE_VISITS_MAX, File, InsightError};

/// Most stores of a market.
pub const STORES_MAX: u32 = 10_000;
/// Most months that may be invented.
pub const MONTHS_MAX: u32 = 36;

/// Each with its currency, and its prices as a percentage of those in euros.
const REGIONS: [(&str, &str, u32); 5] = [
    ("North", "EUR", 100),
    ("East", "EUR", 96),
    ("South", "EUR", 100),
    ("West", "EUR", 104),
    ("Alps", "CHF", 130),
];
const CHAINS: [(&str, &str); 5] = [
    ("Grandmarkt", "hypermarket"),
    ("Korbo", "supermarket"),
    ("Frischeck", "supermarket"),
    ("Sparfuchs", "discounter"),
    ("Tag & Nacht", "convenience"),
];
/// Each with its brands. The first is ours.
const CATEGORIES: [(&str, [&str; 3]); 4] = [
    ("Juice", ["Solvita", "Frutano", "Pressa"]),
    ("Coffee", ["Morenda", "Tostino", "Nerola"]),
    ("Cereals", ["Kornella", "Crispan", "Avenor"]),
    ("Snacks", ["Knuspa", "Salzo", "Pikanto"]),
];
const VARIANTS: [&str; 6] = ["Classic", "Mild", "Intense", "Organic", "Family", "Mini"];
/// How many of the first [`VARIANTS`] of our brands each store must stock.
const MUST_STOCK: usize = 5;
const TARGET: f64 = 0.35;

/// Invented stores and products. The same market always gives the same visits.
pub struct Market {
    stores: u32,
    first: Date,
    last: Date,
    /// SKU and name, by category, brand and variant.
    products: Vec<(String, String)>,
}

/// A number from 0 to 99 that depends only on its arguments.
fn dice(of: [u32; 3]) -> u32 {
    let mix = |hash: u64, part: u32| {
        let hash = (hash ^ u64::from(part)).wrapping_mul(0x9e37_79b9_7f4a_7c15);
        (hash ^ (hash >> 29)).wrapping_mul(0xbf58_476d_1ce4_e5b9)
    };
    ((of.into_iter().fold(1, mix) >> 32) % 100) as u32
}

/// One visit that is being invented.
struct Visit {
    store: u32,
    /// Days since the market's first.
    day: u32,
    /// How much of the market's time has passed, in percent.
    age: u32,
}

impl Visit {
    fn dice(&self, about: u32) -> u32 {
        dice([self.store, self.day, about])
    }

    /// Like [`Visit::dice`], but the same at each visit to the store.
    fn habit(&self, about: u32) -> u32 {
        dice([self.store, u32::MAX, about])
    }

    fn region(&self) -> (&'static str, &'static str, u32) {
        REGIONS[self.habit(1_000) as usize % REGIONS.len()]
    }
}

impl Market {
    /// A market whose visits end on the day `last`.
    pub fn new(stores: u32, months: u32, last: Date) -> Result<Market, InsightError> {
        for (field, number, max) in [("stores", stores, STORES_MAX), ("months", months, MONTHS_MAX)] {
            if number > max {
                return Err(InsightError::Invalid(field, format!("must be at most {max}")));
            }
        }
        let brands = CATEGORIES.iter().flat_map(|(_, brands)| brands);
        let names = brands.flat_map(|brand| VARIANTS.map(|variant| format!("{brand} {variant}")));
        Ok(Market {
            stores,
            first: last.saturating_sub(jiff::Span::new().months(months)),
            last,
            products: (100..).map(|number| format!("X{number}")).zip(names).collect(),
        })
    }

    /// The same market with any number of stores, also more than a server invents.
    pub fn with_stores(self, stores: u32) -> Market {
        Market { stores, ..self }
    }

    /// The days with visits.
    pub fn days(&self) -> impl Iterator<Item = Date> + use<> {
        let last = self.last;
        self.first
            .series(jiff::Span::new().days(1))
            .skip(1)
            .take_while(move |day| *day <= last)
    }

    /// The files of one of [`Market::days`].
    pub fn files(&self, date: Date) -> Result<Vec<File>, InsightError> {
        let [day, days] = [date, self.last].map(|date| (date - self.first).get_days().unsigned_abs());
        let age = day * 100 / days.max(1);
        let visits = (0..self.stores).map(|store| Visit { store, day, age });
        let visits: Vec<_> = visits
            .filter(|visit| visit.store % 7 == day % 7 || visit.dice(1_001) == 0)
            .collect();
        let file = |visits: &[Visit]| {
            let mut builder = Builder::default();
            visits
                .iter()
                .for_each(|visit| self.add(&mut builder, date, visit));
            builder.finish()
        };
        visits.chunks(FILE_VISITS_MAX).map(file).collect()
    }

    fn add(&self, to: &mut Builder, date: Date, visit: &Visit) {
        let (chain, channel) = CHAINS[visit.habit(1_002) as usize % CHAINS.len()];
        let store = format!("{:05}", visit.store + 1);
        let as_planned = 60 + visit.habit(1_003) / 5 + visit.dice(1_003) / 10 + visit.age / 10;
        let displays = 1 + u32::from(visit.dice(1_004) < 70);
        let score = f64::from(as_planned + 50 * displays + 80 + visit.dice(1_005) / 5) / 300.0;
        to.row(
            Table::Visits,
            &[
                Text(&format!("invented-{date}-{store}")),
                Text(&store),
                Text(&format!("{chain} {store} (invented)")),
                Text(visit.region().0),
                Text(chain),
                Text(channel),
                Text(&format!("rep-{}", visit.store / 40 + 1)),
                Cell::of(0u32),
                Cell::of(1u32),
                Cell::of(0u32),
                Cell::of(true),
                Cell::fraction(Some(score)),
                Cell::of(as_planned),
                Cell::of(100u32),
                Cell::of(displays),
                Cell::of(2u32),
                Cell::scaled(None),
                Cell::scaled(None),
                Cell::scaled(None),
                Cell::scaled(None),
                Cell::scaled(Some(0)),
                Cell::fraction(Some(score)),
                Cell::of(false),
            ],
        );
        to.row(
            Table::Displays,
            &[
                Text(CATEGORIES[0].1[0]),
                Cell::of(2u32),
                Cell::of(displays),
                Cell::of(true),
                Cell::of(true),
            ],
        );
        if visit.habit(1_006) < 30 {
            to.row(
                Table::Displays,
                &[Text(CATEGORIES[0].1[1]), Cell::of(0u32), Cell::of(1u32)],
            );
        }
        for (at, (category, brands)) in CATEGORIES.into_iter().enumerate() {
            let is_photographed = visit.dice(1_010 + at as u32) >= 3;
            let facings = [0, 1, 2].map(|brand| {
                let variants = 0..VARIANTS.len();
                variants
                    .map(|variant| self.add_product(to, visit, [at, brand, variant], is_photographed))
                    .sum::<u32>()
            });
            let all: u32 = facings.iter().sum();
            for (rank, brand) in brands.into_iter().enumerate().filter(|_| is_photographed) {
                to.row(
                    Table::Shares,
                    &[
                        Text(category),
                        Text(brand),
                        Cell::of(rank == 0),
                        Cell::of(facings[rank]),
                        Cell::of(all),
                        Cell::fraction((rank == 0).then_some(TARGET)),
                        Cell::of(false),
                        Text("main"),
                    ],
                );
            }
        }
    }

    /// Returns the product's facings.
    fn add_product(
        &self,
        to: &mut Builder,
        visit: &Visit,
        [category, brand, variant]: [usize; 3],
        is_photographed: bool,
    ) -> u32 {
        let index = (category * 3 + brand) * VARIANTS.len() + variant;
        let ((sku, name), number) = (&self.products[index], index as u32);
        let (own, (region, currency, level)) = (brand == 0, visit.region());
        let must_stock = own && variant < MUST_STOCK;
        let risk = match visit.habit(number) {
            _ if number == 19 && region == "South" && visit.age > 85 => 60,
            0..3 => 55,
            _ => 4,
        };
        let listed = if own { 25 + visit.age / 2 } else { 97 };
        let status = match (is_photographed, must_stock) {
            (false, true) => "not-checked",
            (true, true) if visit.dice(number) < risk => "missing",
            (true, true) => "present",
            (true, false) if visit.habit(number) < listed => "present",
            (true, false) if own => "not-seen",
            _ => return 0,
        };
        let is_present = status == "present";
        let gained = u32::from(category == 0 && brand == 1 && visit.habit(200 + number) < visit.age) * 2;
        let facings = u32::from(is_present) * (2 + u32::from(own) + visit.habit(300 + number) / 34 + gained);
        let usual =
            (150 + 3 * dice([0, 0, number])) * level / 100 * (100 + visit.age / 34 * 3) / 1_000 * 10 + 9;
        let is_reduced = visit.dice(400 + number) < 8;
        let price = if is_reduced { usual / 50 * 40 + 9 } else { usual };
        let price = (is_present && visit.dice(500 + number) < 85).then_some(price);
        let (category, brands) = CATEGORIES[category];
        let product = [
            Text(sku),
            Text(name),
            Text(brands[brand]),
            Text(category),
            Cell::of(own),
        ];
        let seen = [
            Cell::of(must_stock),
            Text(status),
            Cell::of(facings),
            Cell::scaled(price),
            Cell::scaled(price.filter(|_| own).map(|_| usual)),
            Cell::of(own && price == Some(usual)),
            Text(currency),
            Cell::of(false),
            Cell::of(false),
            Cell::of(0u32),
            Cell::of(0u32),
        ];
        to.row(Table::Products, &[&product[..], &seen].concat());
        if status == "missing" || (own && price.is_some() && is_reduced) {
            let answer = match visit.dice(600 + number) {
                0..60 => "done",
                60..80 => "not-possible",
                80..86 => "wrong",
                _ => "",
            };
            let task = if is_present { "correct-price" } else { "refill" };
            to.row(
                Table::Actions,
                &[&product[..], &[Text(task), Text(answer)]].concat(),
            );
        }
        facings
    }
}
