//! Files that were written apart from this code, in `shared/cases` beside the clone.

use std::path::Path;

use super::customer::{Imported, try_import};
use super::*;

fn add(old: &Catalogue, folder: &Path, names: &[&str]) -> Result<Imported, String> {
    let load = |name: &&str| file(name, std::fs::read(folder.join(name)).unwrap());
    try_import(old, &Vec::from_iter(names.iter().map(load)), Options::default())
}

#[test]
fn each_small_file_gives_its_list() {
    let Some(folder) = rebound_needs::cases("catalogue") else {
        return;
    };
    let base = add(
        &Catalogue::default(),
        &folder,
        &["base-products.csv", "base-stores.csv"],
    )
    .unwrap()
    .catalogue;
    let pivot = "0101 1001 2 | 0101 1002 2 | 0101 1004 2 | 0201 1003 1";
    let matrix =
        "0101 1001 1 | 0101 1002 1 | 0101 1003 1 | 0102 1001 1 | 0102 1003 1 | 0201 1003 1 | 0201 1004 1";
    let planograms = "Cereals small 1 1 1 1001 2 | Cereals small 1 1 2 1002 2 | Drinks large 1 1 1 1003 2 | \
                      Drinks large 1 1 2 1004 2";
    for (name, list, wanted) in [
        ("must-stock-merged-store.xlsx", "must_stock", pivot),
        ("must-stock-pivot.csv", "must_stock", pivot),
        (
            "must-stock-sheet-per-chain.xlsx",
            "must_stock",
            "Spar 1003 1 | Tesco 1001 2 | Tesco 1002 2",
        ),
        (
            "must-stock-cluster.csv",
            "must_stock",
            "Large 1001 4 | Large 1002 2 | Small 1003 1",
        ),
        ("must-stock-matrix.csv", "must_stock", matrix),
        (
            "must-stock-upc-without-check-digit.csv",
            "must_stock",
            "0101 1002 1",
        ),
        (
            "must-stock-retailer-number-and-ean.csv",
            "must_stock",
            "0101 1001 1",
        ),
        (
            "targets-percent-cells.xlsx",
            "targets",
            "Cereals Alba 40% | Drinks Bolt 25%",
        ),
        (
            "prices-with-description.csv",
            "prices",
            "Tesco 1001 1.99 0.00 | Tesco 1002 2.49 0.00 | Tesco 1003 0.89 0.00",
        ),
        ("prices-min-max.csv", "prices", "Tesco 1001 1.99 0.20"),
        ("prices-in-cents.csv", "prices", "Tesco 1001 1.99 0.00"),
        ("prices-zloty.csv", "prices", "Tesco 1001 4.99 0.00 PLN"),
        ("prices-2-for-5.csv", "prices", ""),
        (
            "dates-effective-from.csv",
            "prices",
            "Tesco 1001 1.49 0.00 2027-03-01 2027-03-07",
        ),
        (
            "dates-day-first.csv",
            "prices",
            "Tesco 1001 1.99 0.00 2027-03-01 2027-03-31",
        ),
        ("two-planograms.psa", "planograms", planograms),
        ("stores-total-row.csv", "stores", "0101 Leeds Tesco"),
        ("stores-id-only.csv", "stores", "500 London"),
    ] {
        let added = add(&base, &folder, &[name]).unwrap();
        assert_eq!(added.list(list), wanted, "{name}");
        assert_eq!(added.catalogue.products, base.products, "{name}");
    }
    let refusal = add(&base, &folder, &["products-windows-1251.csv"]).err().unwrap();
    assert!(
        refusal.contains("`Молоко`, add `--encoding windows-1251`"),
        "{refusal}"
    );
}

#[test]
fn other_forms_of_a_whole_catalogue_give_the_same_or_a_warning() {
    let Some(folder) = rebound_needs::cases("visit") else {
        return;
    };
    let names = [
        "products",
        "stores",
        "must_stock",
        "prices",
        "planogram",
        "targets",
    ]
    .map(|name| format!("catalogue/{name}.csv"));
    let base = add(
        &Catalogue::default(),
        &folder,
        &names.each_ref().map(String::as_str),
    )
    .unwrap();
    assert_eq!(base.warnings, "");
    let base = base.catalogue;
    let twice = add(&base, &folder, &["products-two-skus.csv"]).unwrap();
    assert!(twice.warnings.contains("same barcode"));
    assert_eq!(twice.catalogue.products.len(), base.products.len());
    let name = "planogram-shelf-1-at-bottom.csv";
    assert!(
        add(&base, &folder, &[name])
            .unwrap()
            .warnings
            .contains("--shelves-from-bottom")
    );
    let options = Options {
        shelves_from_bottom: true,
        ..Options::default()
    };
    let turned = try_import(
        &base,
        &[file(name, std::fs::read(folder.join(name)).unwrap())],
        options,
    );
    assert_eq!(turned.unwrap().catalogue, base);
}
