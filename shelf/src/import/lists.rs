//! Rows of tables become the lists of a catalogue. Start with [`Lists`].

use std::cmp::Ordering;
use std::collections::{BTreeMap, BTreeSet};

use rebound_text::error::FileError;

use super::cells::Cells;
use super::columns::Columns;
use super::words::{Field, Kind};
use crate::catalogue::{
    Catalogue, DisplayRule, MustStock, PLACES_MAX, PRODUCTS_MAX, Place, Planogram, PriceRule, Product,
    RULES_MAX, STORES_MAX, Scope, Store, TARGETS_MAX, Target,
};
use crate::price::Price;

/// Maximum number of bytes of text in all tables of one kind, so that [`crate::pack::unpack`] can limit its memory.
const TEXT_MAX: usize = 128 << 20;

/// The rows of all tables read so far. Each row remembers its table and line, so that an error can name both places
/// when two rows conflict.
#[derive(Default)]
pub struct Lists {
    tables: Vec<Source>,
    products: Vec<Listed<Product>>,
    stores: Vec<Listed<Store>>,
    must_stock: Vec<Listed<MustStock>>,
    prices: Vec<Listed<PriceRule>>,
    places: Vec<Listed<(String, Place)>>,
    targets: Vec<Listed<Target>>,
    displays: Vec<Listed<DisplayRule>>,
    /// Which stores use which planograms.
    users: BTreeSet<(Scope, String)>,
    /// For each table of targets whose shares have no stated unit: true if they are percentages, false if fractions.
    are_percent: BTreeMap<usize, bool>,
    /// The bytes of text so far.
    text: BTreeMap<Kind, usize>,
}

/// The details of a table that error messages need.
struct Source {
    name: String,
    /// The names of columns that are ignored.
    ignored: Vec<String>,
    /// True if the table's rules apply to all stores, because no known column says to which stores they apply.
    is_global: bool,
}

struct Listed<T> {
    item: T,
    /// An index into [`Lists::tables`].
    table: usize,
    /// The item's line in its table; 0 if the item did not come from a table.
    line: u64,
}

/// The fields that say for which stores a rule is.
const SCOPE: [Field; 3] = [Field::Store, Field::Chain, Field::Channel];

impl Lists {
    /// Starts a table. The rows that follow belong to it.
    pub fn start(&mut self, name: &str, columns: &Columns) {
        self.tables.push(Source {
            name: name.to_owned(),
            ignored: columns.ignored(),
            is_global: matches!(columns.kind, Kind::MustStock | Kind::Prices | Kind::Displays)
                && !columns.has(&SCOPE),
        });
    }

    /// Adds a row.
    ///
    /// # Errors
    ///
    /// If a cell is wrong, or if there are too many rows or too much text.
    pub fn add(&mut self, cells: &Cells<'_>) -> Result<(), FileError> {
        let kind = cells.columns.kind;
        let text = self.text.entry(kind).or_default();
        *text += cells.row.cells().map(str::len).sum::<usize>();
        if *text > TEXT_MAX {
            let problem = format!("all {} together have too much text", kind.name());
            return Err(cells.row.error(
                "",
                problem,
                format!("leave out texts beyond {} MiB", TEXT_MAX >> 20),
            ));
        }
        let table = self.tables.len().saturating_sub(1);
        match kind {
            Kind::Products => push(&mut self.products, PRODUCTS_MAX, table, cells, product(cells)?),
            Kind::Stores => {
                let store = store(cells)?;
                let scope = Scope::Store(store.store.clone());
                let planograms = cells.texts(Field::Planogram)?;
                self.users
                    .extend(planograms.into_iter().map(|name| (scope.clone(), name)));
                push(&mut self.stores, STORES_MAX, table, cells, store)
            }
            // Some tables list all products, with a yes/no column for must-stock. Skip the rows without a yes.
            Kind::MustStock if cells.columns.has(&[Field::MustStock]) && !cells.yes(Field::MustStock)? => {
                Ok(())
            }
            Kind::MustStock => push(&mut self.must_stock, RULES_MAX, table, cells, must_stock(cells)?),
            Kind::Prices => push(&mut self.prices, RULES_MAX, table, cells, price(cells)?),
            Kind::Planograms => {
                let users = users(cells)?;
                let name = match (cells.text(Field::Planogram)?, users.as_slice()) {
                    (name, _) if !name.is_empty() => name,
                    // An unnamed planogram for a single store takes the store's number as its name.
                    (_, [Scope::Store(store)]) => store.clone(),
                    _ => cells.needed(Field::Planogram)?,
                };
                let uses = users.into_iter().map(|scope| (scope, name.clone()));
                self.users.extend(uses);
                push(&mut self.places, PLACES_MAX, table, cells, (name, place(cells)?))
            }
            Kind::Targets => {
                let (share, is_percent) = cells.share(Field::FacingShare)?;
                let is_mixed = |now| *self.are_percent.entry(table).or_insert(now) != now;
                if is_percent.is_some_and(is_mixed) {
                    let problem =
                        "some shares of this table are below 1, so this may be a share or a percentage";
                    return Err(cells.error(
                        Field::FacingShare,
                        problem,
                        "write percentages with the sign %",
                    ));
                }
                push(
                    &mut self.targets,
                    TARGETS_MAX,
                    table,
                    cells,
                    target(cells, share)?,
                )
            }
            Kind::Displays => push(&mut self.displays, RULES_MAX, table, cells, displays(cells)?),
        }
    }

    /// Adds a planogram that did not come from a table.
    ///
    /// # Errors
    ///
    /// If there are too many places.
    pub fn add_planogram(&mut self, file: &str, name: &str, places: Vec<Place>) -> Result<(), FileError> {
        if self.places.len() + places.len() > PLACES_MAX {
            let problem = format!("all planograms together have more than {PLACES_MAX} places");
            return Err(FileError::whole(
                file,
                problem,
                "leave out planograms that no store uses",
            ));
        }
        let table = self.tables.len();
        self.tables.push(Source {
            name: file.to_owned(),
            ignored: Vec::new(),
            is_global: false,
        });
        self.places.extend(places.into_iter().map(|place| Listed {
            item: (name.to_owned(), place),
            table,
            line: 0,
        }));
        Ok(())
    }

    /// Returns the finished lists, without duplicate rows, and which stores use which planograms.
    ///
    /// # Errors
    ///
    /// If rows contradict each other, or seem equal and may differ in an ignored column.
    pub fn finish(self) -> Result<(Catalogue, BTreeSet<(Scope, String)>), FileError> {
        let tables = &self.tables;
        let mut planograms: Vec<Planogram> = Vec::new();
        let same_place = |a: &(String, Place), b: &(String, Place)| {
            let key = |place: &Place| (place.bay, place.shelf, place.position);
            a.0.cmp(&b.0).then_with(|| key(&a.1).cmp(&key(&b.1)))
        };
        for (name, place) in unique(self.places, tables, |(_, place)| &place.sku, same_place)? {
            match planograms.last_mut() {
                Some(last) if last.name == name => last.places.push(place),
                _ => planograms.push(Planogram {
                    name,
                    places: vec![place],
                }),
            }
        }
        let lists = Catalogue {
            language: Default::default(),
            products: unique(self.products, tables, |it| &it.sku, |a, b| a.sku.cmp(&b.sku))?,
            stores: unique(self.stores, tables, |it| &it.store, |a, b| a.store.cmp(&b.store))?,
            must_stock: unique(
                self.must_stock,
                tables,
                |it| &it.sku,
                |a, b| (&a.scope, &a.sku, a.period).cmp(&(&b.scope, &b.sku, b.period)),
            )?,
            prices: unique(
                self.prices,
                tables,
                |it| &it.sku,
                |a, b| (&a.scope, &a.sku, a.period).cmp(&(&b.scope, &b.sku, b.period)),
            )?,
            planograms,
            targets: unique(
                self.targets,
                tables,
                |it| &it.brand,
                |a, b| (&a.category, &a.brand).cmp(&(&b.category, &b.brand)),
            )?,
            displays: unique(
                self.displays,
                tables,
                |it| match (it.brand.as_str(), &it.scope) {
                    ("", Scope::AllStores) => "all stores",
                    ("", Scope::Channel(name) | Scope::Chain(name) | Scope::Store(name)) => name,
                    (brand, _) => brand,
                },
                |a, b| (&a.scope, &a.brand, a.period).cmp(&(&b.scope, &b.brand, b.period)),
            )?,
        };
        Ok((lists, self.users))
    }
}

fn push<T>(
    list: &mut Vec<Listed<T>>,
    most: usize,
    table: usize,
    cells: &Cells<'_>,
    item: T,
) -> Result<(), FileError> {
    if list.len() == most {
        let problem = format!(
            "there are more than {most} rows with {}",
            cells.columns.kind.name()
        );
        return Err(cells
            .row
            .error("", problem, "leave out rows that no report needs"));
    }
    list.push(Listed {
        item,
        table,
        line: cells.row.line,
    });
    Ok(())
}

/// Sorts a list and removes duplicate rows. Rows that `order` finds equal are about the same thing; if their content
/// differs, that is an error. `name` returns the thing's name for the error message.
fn unique<T: PartialEq>(
    mut list: Vec<Listed<T>>,
    tables: &[Source],
    name: impl Fn(&T) -> &str,
    order: impl Fn(&T, &T) -> Ordering,
) -> Result<Vec<T>, FileError> {
    // The sort is stable, so an error about conflicting rows names the earliest rows.
    list.sort_by(|a, b| order(&a.item, &b.item));
    for pair in list.windows(2) {
        let [first, second] = pair else { continue };
        let table = &tables[second.table];
        // Two rules that look equal may be for different stores, if the stores are in a column that we ignored.
        let may_differ = table.is_global && !table.ignored.is_empty();
        let is_same = first.item == second.item && !may_differ;
        if order(&first.item, &second.item).is_ne() || is_same {
            continue;
        }
        let place = format!("{}:{}", tables[first.table].name, first.line);
        let problem = format!(
            "`{}` is also in {place}, and only one of the rows can be right",
            name(&first.item)
        );
        let fix = match table.ignored.as_slice() {
            [] => "delete one of them".to_owned(),
            ignored => format!(
                "delete one of them; or if an ignored column tells them apart ({}), give it a known name",
                ignored.join(", ")
            ),
        };
        return Err(FileError::at(&table.name, second.line, "", problem, fix));
    }
    list.dedup_by(|second, first| order(&first.item, &second.item).is_eq());
    Ok(list.into_iter().map(|row| row.item).collect())
}

fn product(cells: &Cells<'_>) -> Result<Product, FileError> {
    Ok(Product {
        sku: cells.product()?,
        gtin: cells.gtin()?,
        name: cells.needed(Field::Name)?,
        brand: cells.text(Field::Brand)?,
        manufacturer: cells.text(Field::Manufacturer)?,
        category: cells.text(Field::Category)?,
        size: cells.text(Field::Size)?,
        width_mm: cells.side(Field::Width)?,
        height_mm: cells.side(Field::Height)?,
        // Without a column that marks own products, assume that the customer lists only their own.
        own: !cells.columns.has(&[Field::Own]) || cells.yes(Field::Own)?,
        aliases: cells.texts(Field::Aliases)?,
        pictures: Vec::new(),
    })
}

fn store(cells: &Cells<'_>) -> Result<Store, FileError> {
    cells.needed(Field::Store)?;
    Ok(Store {
        store: cells.code(Field::Store)?,
        name: cells.text(Field::Name)?,
        chain: cells.text(Field::Chain)?,
        channel: cells.text(Field::Channel)?,
        planograms: Vec::new(),
    })
}

fn must_stock(cells: &Cells<'_>) -> Result<MustStock, FileError> {
    Ok(MustStock {
        scope: cells.scope()?,
        sku: cells.product()?,
        min_facings: cells.count(Field::MinFacings, 1)?,
        priority: cells.count(Field::Priority, 0)?,
        period: cells.period()?,
    })
}

fn price(cells: &Cells<'_>) -> Result<PriceRule, FileError> {
    cells.needed(Field::Price)?;
    let (price, beside) = cells.price(Field::Price)?.unwrap_or_default();
    let currency = cells.currency(Field::Currency)?;
    Ok(PriceRule {
        scope: cells.scope()?,
        sku: cells.product()?,
        price,
        tolerance: match cells.percent(Field::Tolerance)? {
            Some(percent) => Price::from_number(price.number() * percent / 100.0).unwrap_or_default(),
            None => cells.price(Field::Tolerance)?.unwrap_or_default().0,
        },
        currency: if currency.is_empty() { beside } else { currency },
        period: cells.period()?,
    })
}

fn place(cells: &Cells<'_>) -> Result<Place, FileError> {
    cells.needed(Field::Shelf)?;
    cells.needed(Field::Position)?;
    Ok(Place {
        bay: cells.count(Field::Bay, 1)?,
        shelf: cells.count(Field::Shelf, 1)?,
        position: cells.count(Field::Position, 1)?,
        sku: cells.product()?,
        facings: cells.count(Field::Facings, 1)?,
    })
}

/// The stores that use a planogram. A cell may list several.
fn users(cells: &Cells<'_>) -> Result<Vec<Scope>, FileError> {
    let stores = cells.text(Field::Store)?;
    if stores.contains([',', ';', '|']) {
        let stores = stores
            .split([',', ';', '|'])
            .map(str::trim)
            .filter(|store| !store.is_empty());
        return Ok(stores.map(|store| Scope::Store(store.to_owned())).collect());
    }
    Ok(match cells.columns.has(&SCOPE) {
        true => vec![cells.scope()?],
        false => Vec::new(),
    })
}

fn target(cells: &Cells<'_>, facing_share: u32) -> Result<Target, FileError> {
    cells.needed(Field::FacingShare)?;
    Ok(Target {
        category: cells.needed(Field::Category)?,
        brand: cells.needed(Field::Brand)?,
        facing_share,
        weight: cells.count(Field::Weight, 0)?,
    })
}

fn displays(cells: &Cells<'_>) -> Result<DisplayRule, FileError> {
    cells.needed(Field::Displays)?;
    Ok(DisplayRule {
        scope: cells.scope()?,
        brand: cells.text(Field::Brand)?,
        displays: cells.count(Field::Displays, 0)?,
        period: cells.period()?,
    })
}
