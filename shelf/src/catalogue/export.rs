//! Writes a catalogue as CSV files from which an import makes the same catalogue. Start with [`files`].

use crate::catalogue::{Catalogue, Period, Scope};
use crate::import::{Field, File, SCOPE_FIELDS, is_placeholder};

/// One file for each list. Pictures are in none of them; an import keeps those that products have.
pub fn files(catalogue: &Catalogue) -> Vec<File> {
    use Field::*;
    let products = catalogue.products.iter().flat_map(|one| {
        // Rows with the same barcode become one product again.
        [&one.sku].into_iter().chain(&one.other_skus).map(|sku| {
            let texts = [
                sku,
                &one.gtin,
                &one.name,
                &one.brand,
                &one.manufacturer,
                &one.category,
                &one.size,
            ];
            let own = if one.own { "yes" } else { "no" };
            let rest = [
                given(one.width_mm),
                given(one.height_mm),
                own.to_owned(),
                list(&one.aliases),
                one.family.clone(),
            ];
            texts.into_iter().cloned().chain(rest).collect()
        })
    });
    let stores = catalogue.stores.iter().map(|one| {
        let texts = [
            &one.store,
            &one.name,
            &one.chain,
            &one.channel,
            &one.sales_region,
            &one.store_group,
        ];
        texts
            .into_iter()
            .cloned()
            .chain([list(&one.planograms)])
            .chain([&one.rep, &one.address, &one.city].map(String::clone))
            .collect()
    });
    let must_stock = catalogue.must_stock.iter().map(|one| {
        let own = [one.sku.clone(), one.min_facings.to_string(), given(one.priority)];
        rule(&one.scope, own, one.period)
    });
    let prices = catalogue.prices.iter().map(|one| {
        let own = [
            one.sku.clone(),
            one.price.to_string(),
            one.tolerance.to_string(),
            one.currency.clone(),
        ];
        rule(&one.scope, own, one.period)
    });
    let places = catalogue.planograms.iter().flat_map(|planogram| {
        planogram.places.iter().map(|one| {
            let [bay, shelf, position, facings] = [one.bay, one.shelf, one.position, one.facings].map(given);
            vec![
                planogram.name.clone(),
                bay,
                shelf,
                position,
                one.sku.clone(),
                facings,
            ]
        })
    });
    let targets = catalogue.targets.iter().map(|one| {
        let share = format!("{}%", f64::from(one.facing_share) / 10.0);
        vec![one.category.clone(), one.brand.clone(), share, given(one.weight)]
    });
    let displays = catalogue.displays.iter();
    let displays = displays.map(|one| {
        let mut row = rule(
            &one.scope,
            [one.brand.clone(), one.displays.to_string()],
            one.period,
        );
        row.extend([one.material.clone(), one.kind.clone()]);
        row
    });
    let of_rule = |own: &[Field]| [&SCOPE_FIELDS, own, &[From, To]].concat();
    vec![
        file(
            "products.csv",
            &[
                Sku,
                Gtin,
                Name,
                Brand,
                Manufacturer,
                Category,
                Size,
                Width,
                Height,
                Own,
                Aliases,
                Family,
            ],
            products,
        ),
        file(
            "stores.csv",
            &[
                Store,
                Name,
                Chain,
                Channel,
                SalesRegion,
                StoreGroup,
                Planogram,
                Rep,
                Address,
                City,
            ],
            stores,
        ),
        file(
            "must_stock.csv",
            &of_rule(&[Sku, MinFacings, Priority]),
            must_stock,
        ),
        file("prices.csv", &of_rule(&[Sku, Price, Tolerance, Currency]), prices),
        file(
            "planograms.csv",
            &[Planogram, Bay, Shelf, Position, Sku, Facings],
            places,
        ),
        file("targets.csv", &[Category, Brand, FacingShare, Weight], targets),
        file(
            "displays.csv",
            &[of_rule(&[Brand, Displays]), vec![Material, MaterialKind]].concat(),
            displays,
        ),
    ]
}

/// A number of which 0 means "not given".
fn given(number: u32) -> String {
    if number == 0 {
        String::new()
    } else {
        number.to_string()
    }
}

fn list(texts: &[String]) -> String {
    let escaped = texts
        .iter()
        .map(|text| text.replace(';', "\\;").replace('|', "\\|"));
    escaped.collect::<Vec<_>>().join("; ")
}

fn rule(scope: &Scope, own: impl IntoIterator<Item = String>, period: Period) -> Vec<String> {
    let scope = SCOPE_FIELDS.map(|field| {
        if scope.field() == Some(field) {
            scope.name()
        } else {
            ""
        }
        .to_owned()
    });
    let days = [period.from, period.to].map(|day| day.map(|day| day.to_string()).unwrap_or_default());
    scope.into_iter().chain(own).chain(days).collect()
}

fn file(name: &str, header: &[Field], rows: impl Iterator<Item = Vec<String>>) -> File {
    let names = header.iter().map(|field| field.name().to_owned()).collect();
    let mut bytes = Vec::new();
    let mut writer = csv::Writer::from_writer(rebound_memory::Checked(&mut bytes));
    for row in [names].into_iter().chain(rows) {
        let written = writer.write_record(row.into_iter().zip(header).map(as_text));
        written.expect("each row has the header's columns, and writing to memory does not fail");
    }
    drop(writer);
    // Without a byte-order mark, Excel takes the file for Windows-1252.
    if !bytes.is_ascii() {
        bytes.splice(..0, "\u{feff}".bytes());
    }
    File {
        name: name.to_owned(),
        bytes,
    }
}

/// Puts an apostrophe before what a spreadsheet would run as a formula, or an import would take for quoting or for a
/// missing number. The import removes it.
fn as_text((cell, field): (String, &Field)) -> String {
    let seems_missing = matches!(field, Field::Sku | Field::Store) && is_placeholder(&cell);
    if seems_missing || cell.starts_with(['=', '+', '-', '@', '\'', '"']) {
        format!("'{cell}")
    } else {
        cell
    }
}
