//! Writes a catalogue as the files that a customer sends. Start with [`tables`].

use std::collections::BTreeMap;
use std::io;

use rebound_shelf::catalogue::{Catalogue, Period, Scope};

use super::pack_shot;

/// The files of a catalogue: names and contents.
pub fn tables(catalogue: &Catalogue) -> [(&'static str, io::Result<Vec<u8>>); 6] {
    [
        ("products.csv", products(catalogue)),
        ("stores.csv", stores(catalogue)),
        ("must_stock.csv", must_stock(catalogue)),
        ("prices.csv", prices(catalogue)),
        ("planogram.csv", planograms(catalogue)),
        ("targets.csv", targets(catalogue)),
    ]
}

fn table<const N: usize>(
    columns: [&str; N],
    rows: impl IntoIterator<Item = [String; N]>,
) -> io::Result<Vec<u8>> {
    let mut table = csv::Writer::from_writer(Vec::new());
    table.write_record(columns)?;
    for row in rows {
        table.write_record(row)?;
    }
    table.into_inner().map_err(|error| error.into_error())
}

fn products(catalogue: &Catalogue) -> io::Result<Vec<u8>> {
    let columns = [
        "sku",
        "gtin",
        "name",
        "brand",
        "manufacturer",
        "category",
        "size",
        "width_mm",
        "height_mm",
        "own",
        "aliases",
        "picture",
    ];
    let rows = catalogue.products.iter().cloned().map(|product| {
        let own = if product.own { "yes" } else { "no" };
        [
            product.sku.clone(),
            product.gtin,
            product.name,
            product.brand,
            product.manufacturer,
            product.category,
            product.size,
            product.width_mm.to_string(),
            product.height_mm.to_string(),
            own.to_owned(),
            product.aliases.join(", "),
            pack_shot::path(&product.sku),
        ]
    });
    table(columns, rows)
}

fn stores(catalogue: &Catalogue) -> io::Result<Vec<u8>> {
    let rows = catalogue.stores.iter().cloned();
    table(
        ["store", "name", "chain", "channel"],
        rows.map(|store| [store.store, store.name, store.chain, store.channel]),
    )
}

fn must_stock(catalogue: &Catalogue) -> io::Result<Vec<u8>> {
    let columns = ["store", "sku", "min_facings", "priority", "from", "to"];
    let rows = catalogue.must_stock.iter().map(|rule| {
        let [from, to] = days(rule.period);
        let (store, sku) = (name(&rule.scope), rule.sku.clone());
        [
            store,
            sku,
            rule.min_facings.to_string(),
            rule.priority.to_string(),
            from,
            to,
        ]
    });
    table(columns, rows)
}

fn prices(catalogue: &Catalogue) -> io::Result<Vec<u8>> {
    let columns = ["chain", "sku", "price", "tolerance", "currency", "from", "to"];
    let rows = catalogue.prices.iter().map(|rule| {
        let [from, to] = days(rule.period);
        let (price, tolerance) = (rule.price.to_string(), rule.tolerance.to_string());
        [
            name(&rule.scope),
            rule.sku.clone(),
            price,
            tolerance,
            rule.currency.clone(),
            from,
            to,
        ]
    });
    table(columns, rows)
}

fn planograms(catalogue: &Catalogue) -> io::Result<Vec<u8>> {
    let mut store_of = BTreeMap::new();
    for store in &catalogue.stores {
        store_of.extend(store.planograms.iter().map(|planogram| (planogram, &store.store)));
    }
    let rows = catalogue.planograms.iter().flat_map(|planogram| {
        let store = store_of.get(&planogram.name).map_or("", |store| store.as_str());
        planogram.places.iter().map(move |place| {
            let [bay, shelf, position, facings] =
                [place.bay, place.shelf, place.position, place.facings].map(|number| number.to_string());
            let planogram = planogram.name.clone();
            [
                planogram,
                bay,
                shelf,
                position,
                place.sku.clone(),
                facings,
                store.to_owned(),
            ]
        })
    });
    let columns = ["planogram", "bay", "shelf", "position", "sku", "facings", "store"];
    table(columns, rows)
}

fn targets(catalogue: &Catalogue) -> io::Result<Vec<u8>> {
    let rows = catalogue.targets.iter().cloned().map(|target| {
        let share = format!("{} %", f64::from(target.facing_share) / 10.0);
        [target.category, target.brand, share, target.weight.to_string()]
    });
    table(["category", "brand", "facing_share", "weight"], rows)
}

/// The name of the store or chain that a rule is for.
fn name(scope: &Scope) -> String {
    scope.name().to_owned()
}

fn days(period: Period) -> [String; 2] {
    [period.from, period.to].map(|day| day.map(|day| day.to_string()).unwrap_or_default())
}
