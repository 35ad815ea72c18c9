//! Test data for reports: a customer with a small catalogue, and photos of its shelves written as text. Start with
//! [`Visited`].

use jiff::civil::{Date, date};

use crate::catalogue::{
    self, Catalogue, MustStock, Period, Place as Planned, Planogram, PriceRule, Product, Scope, Target,
};
use crate::geometry::Area;
use crate::price::Price;
use crate::read::Index;
use crate::report::{Basis, Language, ListedPack, Overlap, Report};
use crate::seen::{Object, Recognised, Word};
use crate::shelf::{Candidate, Facing, Gap, Shelf, Tag};
use crate::visit::{Answer, Outcome, Photo, Verdict, Visit};

pub const DAY: Date = date(2026, 12, 1);

/// The test catalogue's products: SKU, brand, manufacturer, category, width in mm. The customer is the manufacturer
/// Holm; the other products are a competitor's.
const PRODUCTS: [(&str, &str, &str, &str, u32); 9] = [
    ("oat", "Holmara", "Holm", "cereals", 200),
    ("nut", "Holmara", "Holm", "cereals", 200),
    ("bran", "Holmara", "Holm", "cereals", 200),
    ("corn", "Greniva", "Grain", "cereals", 100),
    ("rice", "Greniva", "Grain", "cereals", 100),
    ("wheat", "Greniva", "Grain", "cereals", 100),
    ("mint", "Velda", "Holm", "tea", 50),
    ("lemon", "Velda", "Holm", "tea", 50),
    ("black", "Dorn", "Grain", "tea", 50),
];

/// The test catalogue: the products, and one store without rules.
pub fn catalogue() -> Catalogue {
    let product = |(sku, brand, manufacturer, category, width_mm): (&str, &str, &str, &str, u32)| Product {
        sku: sku.into(),
        name: sku.to_uppercase(),
        brand: brand.into(),
        manufacturer: manufacturer.into(),
        category: category.into(),
        width_mm,
        own: manufacturer == "Holm",
        ..Product::default()
    };
    Catalogue {
        products: PRODUCTS.map(product).to_vec(),
        stores: vec![catalogue::Store {
            store: "12".into(),
            name: "Corner shop".into(),
            ..catalogue::Store::default()
        }],
        ..Catalogue::default()
    }
}

impl Catalogue {
    /// Sets the must-stock rules, each as SKU, minimum number of facings and priority.
    pub fn must_stock(mut self, rules: &[(&str, u32, u32)]) -> Catalogue {
        self.must_stock = rules
            .iter()
            .map(|(sku, min_facings, priority)| MustStock {
                scope: Scope::AllStores,
                sku: (*sku).into(),
                min_facings: *min_facings,
                priority: *priority,
                period: Period::default(),
            })
            .collect();
        self
    }

    /// Sets the agreed prices in cents, each with a tolerance of 5 cents.
    pub fn prices(mut self, prices: &[(&str, u32)]) -> Catalogue {
        self.prices = prices
            .iter()
            .map(|(sku, cents)| price(sku, *cents, Scope::AllStores))
            .collect();
        self
    }

    /// Plans one bay: a line for each shelf, with products such as `oat*3`, which has three facings.
    pub fn planned(mut self, plan: &str) -> Catalogue {
        let mut places = Vec::new();
        for (shelf, line) in (1..).zip(plan.lines()) {
            for (position, group) in (1..).zip(line.split_whitespace()) {
                let (sku, facings) = group.split_once('*').unwrap_or((group, "1"));
                places.push(Planned {
                    bay: 1,
                    shelf,
                    position,
                    sku: sku.into(),
                    facings: facings.parse().unwrap(),
                });
            }
        }
        self.stores[0].planograms.push("Plan".into());
        self.planograms.push(Planogram {
            name: "Plan".into(),
            places,
        });
        self
    }

    /// Gives each product a picture.
    pub fn pictured(mut self) -> Catalogue {
        for product in &mut self.products {
            product.pictures = vec![format!("{}.jpg", product.sku)];
        }
        self
    }

    /// Sets the targets, each as category, brand, share of facings in thousandths, and weight.
    pub fn targets(mut self, targets: &[(&str, &str, u32, u32)]) -> Catalogue {
        self.targets = targets
            .iter()
            .map(|(category, brand, facing_share, weight)| Target {
                category: (*category).into(),
                brand: (*brand).into(),
                facing_share: *facing_share,
                weight: *weight,
            })
            .collect();
        self
    }
}

pub fn price(sku: &str, cents: u32, scope: Scope) -> PriceRule {
    PriceRule {
        scope,
        sku: sku.into(),
        price: Price(cents),
        tolerance: Price(5),
        currency: "EUR".into(),
        period: Period::default(),
    }
}

/// What a photo shows. Each line is a row of the shelf, and each word a group of equal products with its price tag:
///
/// - `oat*3=199`: three facings of the product `oat` above a tag with the price 1.99;
/// - `?`: a facing that was not recognised; `?Holmara`: one of which only the brand is known;
/// - `~oat:60~nut:30`: a facing with these candidates and their percentages. The first names it from 50 on;
/// - `_`: an empty place; `.`: no place, only a tag;
/// - `=?`: a tag whose price could not be read; `=1??`: its cents could not. Without `=` there is no tag.
pub fn shelf(text: &str) -> Shelf {
    let mut shelf = Shelf {
        width: 2000,
        height: 1000,
        ..Shelf::default()
    };
    for (row, line) in (0..).zip(text.lines()) {
        let (mut left, top) = (0, 300 * row as i32);
        for group in line.split_whitespace() {
            let (product, price) = group.split_once('=').unzip();
            let product = product.unwrap_or(group);
            let (product, count) = product.split_once('*').unwrap_or((product, "1"));
            let tag = price.map(|price| {
                shelf.tags.push(Tag {
                    price: price.parse().ok().map(Price),
                    whole: price.strip_suffix("??").and_then(|whole| whole.parse().ok()),
                    area: Area::from([left, top + 210, left + 60, top + 240]),
                    row,
                    duplicate_of: None,
                    ..Tag::default()
                });
                shelf.tags.len() as u32 - 1
            });
            for _ in 0..count.parse().unwrap() {
                let area = Area::from([left, top, left + 100, top + 200]);
                left += 100;
                match product {
                    "." => {}
                    "_" => shelf.gaps.push(Gap {
                        area,
                        row,
                        tag,
                        duplicate_of: None,
                    }),
                    _ if product.starts_with('~') => shelf.facings.push(Facing {
                        area,
                        row,
                        tag,
                        ..compared(product)
                    }),
                    _ => {
                        let brand = product.strip_prefix('?');
                        shelf.facings.push(Facing {
                            sku: brand.is_none().then(|| product.into()),
                            brand: brand.filter(|brand| !brand.is_empty()).map(Into::into),
                            confidence: 90,
                            area,
                            row,
                            tag,
                            ..Facing::default()
                        });
                    }
                }
            }
        }
        shelf.rows = row + 1;
    }
    shelf
}

fn compared(text: &str) -> Facing {
    let candidate = |text: &str| {
        let (sku, percent) = text.split_once(':').unwrap();
        Candidate {
            sku: sku.into(),
            percent: percent.parse().unwrap(),
        }
    };
    let candidates: Vec<Candidate> = text.split('~').skip(1).map(candidate).collect();
    let named = Some(&candidates[0]).filter(|best| best.percent >= 50);
    Facing {
        sku: named.map(|best| best.sku.clone()),
        confidence: named.map_or(0, |best| best.percent),
        candidates,
        ..Facing::default()
    }
}

/// A visit to the small customer's store.
#[derive(Clone)]
pub struct Visited {
    pub visit: Visit,
    pub shelves: Vec<Option<Shelf>>,
    pub overlaps: Vec<Overlap>,
    pub index: Index,
}

impl Visited {
    /// A visit with these photos, all of which a detector has read. No more will come.
    pub fn new(mut catalogue: Catalogue, photos: &[&str]) -> Visited {
        catalogue.products.sort_by(|a, b| a.sku.cmp(&b.sku));
        catalogue
            .must_stock
            .sort_by(|a, b| (&a.scope, &a.sku).cmp(&(&b.scope, &b.sku)));
        catalogue
            .prices
            .sort_by(|a, b| (&a.scope, &a.sku).cmp(&(&b.scope, &b.sku)));
        let visit = Visit {
            id: "monday".into(),
            store: "12".into(),
            day: DAY,
            photos: Vec::new(),
            closed: true,
            answers: Vec::new(),
            ..Default::default()
        };
        let mut visited = Visited {
            visit,
            shelves: Vec::new(),
            overlaps: Vec::new(),
            index: Index::new(catalogue),
        };
        for text in photos {
            let detected = Recognised {
                objects: vec![Object::default()],
                ..Recognised::default()
            };
            visited.add(Outcome::Seen(detected), Some(shelf(text)));
        }
        visited
    }

    /// A visit whose photos were compared with a picture of each product.
    pub fn pictured(catalogue: Catalogue, photos: &[&str]) -> Visited {
        Visited::new(catalogue.pictured(), photos).with_gallery()
    }

    pub fn with_gallery(mut self) -> Visited {
        for photo in &mut self.visit.photos {
            photo.outcome = Outcome::Seen(Recognised {
                gallery: Some("ab12".into()),
                ..Recognised::default()
            });
        }
        self
    }

    /// Makes the photos such that only words were read on them: `text`, on the first pack. Crops them to their packs.
    pub fn with_words(mut self, text: &str) -> Visited {
        let word = Word {
            text: text.into(),
            confidence: 0.9,
            corners: [[10, 10], [90, 10], [90, 30], [10, 30]],
        };
        for photo in &mut self.visit.photos {
            photo.outcome = Outcome::Seen(Recognised {
                words: vec![word.clone()],
                ..Recognised::default()
            });
        }
        self.shelves
            .iter_mut()
            .flatten()
            .for_each(|shelf| (shelf.width, shelf.height) = (1000, 300));
        self
    }

    pub fn add(&mut self, outcome: Outcome, shelf: Option<Shelf>) {
        let task = self.shelves.len() as u64;
        self.visit.photos.push(Photo {
            job: 7,
            task,
            uri: format!("s3://photos/{task:03}.jpg"),
            outcome,
        });
        self.shelves.push(shelf);
    }

    pub fn answer(&mut self, action: &str, verdict: Verdict) {
        self.visit.answers.push(Answer {
            action: action.into(),
            verdict,
            note: String::new(),
            confirmed: None,
            last_job: None,
        });
    }

    pub fn report(&self) -> Report {
        self.report_and(None)
    }

    pub fn report_and(&self, packs: Option<&mut Vec<ListedPack>>) -> Report {
        let basis = Basis {
            index: &self.index,
            version: 3,
            language: Language::English,
            revision: 1,
        };
        let photos: Vec<&Photo> = self.visit.photos.iter().collect();
        Report::compare(
            &self.visit,
            &photos,
            self.shelves.clone(),
            self.overlaps.clone(),
            basis,
            packs,
        )
    }
}

/// The texts of a report's actions.
pub fn texts(report: &Report) -> Vec<&str> {
    report.actions.iter().map(|action| action.text.as_str()).collect()
}
