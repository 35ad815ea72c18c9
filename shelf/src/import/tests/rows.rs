//! Rows that are bad, no data or there twice, and the habits of other programs.

use super::customer::{add, add_with, customer, refusal, try_import};
use super::*;

#[test]
fn all_bad_rows_are_listed_and_the_others_can_be_imported() {
    let bad: String = (0..30).map(|row| format!("{row}x,soon\n")).collect();
    let text = format!("sku,price\n11,1\n{bad}\"13,2\n12,2\n14,1\n14,2\n");
    let import = read_into(&customer(), &[file("a", text)], Options::default()).unwrap();
    let lines = import.bad_rows.errors.iter().map(|error| error.line);
    assert_eq!(Vec::from_iter(lines), Vec::from_iter((3..=33).chain([36])));
    assert_eq!(
        Vec::from_iter(import.lists.prices.iter().map(|rule| &*rule.sku)),
        ["11", "12"]
    );
}

#[test]
fn totals_and_repeated_headers_are_skipped_in_every_list() {
    for (list, text, wanted) in [
        ("stores", "store,name\n1,Harbour\nGesamtergebnis\n", "1 Harbour"),
        (
            "stores",
            "store,name\n-----,----\n1,Harbour\nstore,name\nNorth Total,1",
            "1 Harbour",
        ),
        ("products", "sku,name\n1,Kefir\n,Total général", "1 Kefir yes"),
        (
            "must_stock",
            "store,sku,min_facings\n7,11,2\n7,Subtotal,2\nGrand Total,,2",
            "007 11 2",
        ),
        ("must_stock", "store,sku\n7,11\nTotal,23", "007 11 1"),
        ("prices", "sku,price\n11,2\nSumme,2 €", "11 2.00 0.00"),
        (
            "targets",
            "category,brand,share\nDairy,Alm,30\nDairy,Total,100",
            "Dairy Alm 30%",
        ),
        ("displays", "chain,displays\nAcme,2\nTOTAL,2", "Acme 2"),
    ] {
        let added = add(text);
        assert_eq!(added.list(list), wanted);
        assert!(added.remarks.contains("Totals"), "{text}");
    }
    let noted = add("store,name\n1,Harbour\n2,Station\nPrinted on Monday,");
    assert_eq!(noted.list("stores"), "1 Harbour | 2 Station");
    assert!(noted.warnings.contains("line 4"));
    assert_eq!(
        add("sku,name,brand\n1,Total Care,Total").list("products"),
        "1 Total Care Total yes"
    );
    assert_eq!(
        add("store,chain\nTotal Leeds,Fuel").list("stores"),
        "Total Leeds Fuel"
    );
}

#[test]
fn rows_that_differ_in_case_are_merged_unless_they_contradict_each_other() {
    for (list, text, wanted) in [
        (
            "products",
            "sku,name,brand\nab1,KEFIR,\nAB1,Kefir,Alm",
            "ab1 KEFIR Alm yes",
        ),
        ("stores", "store,name\ns1,Harbour\nS1,HARBOUR", "s1 Harbour"),
        (
            "prices",
            "chain,sku,price\nACME,11,2\nacme,4006381333931,2",
            "Acme 11 2.00 0.00",
        ),
    ] {
        let added = add(text);
        assert_eq!(added.list(list), wanted);
        assert!(added.remarks.contains("merged"), "{text}");
    }
    for text in [
        "sku,name\nab1,Kefir\nAB1,Quark",
        "chain,sku,price\nACME,11,2\nacme,11,3",
        "store,sku,min_facings\n7,11,2\nHarbour,4006381333931,3",
        "category,brand,share\nDairy,Alm,30\nDAIRY,ALM,40",
        "planogram,shelf,position,sku\nDairy,1,1,11\nDAIRY,1,1,12",
    ] {
        assert!(
            refusal(text).contains("only one of the rows can be right"),
            "{text}"
        );
    }
}

#[test]
fn one_barcode_under_two_numbers_is_one_product() {
    let twice = add("sku,gtin,name\n10,4006381333931,Kefir old\n11,4006381333931,Kefir");
    assert!(twice.warnings.contains("same barcode") && twice.warnings.contains("10 = 11"));
    let later = try_import(
        &twice.catalogue,
        &[file("a", "store,sku\n7,10\n7,11")],
        Options::default(),
    )
    .unwrap();
    assert_eq!(
        (later.catalogue.products.len(), later.list("must_stock")),
        (1, "007 11 1".into())
    );
    let different = add("sku,gtin,name\n1,4006381333931,Kefir\n2,4006381333931,Quark");
    assert_eq!(different.catalogue.products.len(), 2);
    assert!(different.warnings.contains("one of them is wrong"));
}

#[test]
fn barcodes_may_lack_their_check_digit_or_stand_beside_foreign_numbers() {
    let rules = add("store,upc\n7,0001234567890\n7,400638133393");
    assert_eq!(rules.list("must_stock"), "007 11 1 | 007 12 1");
    let products = add("sku,upc,name\n1,01234567890,Kefir\n2,400638133393,Quark");
    assert_eq!(
        products.list("products"),
        "1 0012345678905 Kefir yes | 2 4006381333931 Quark yes"
    );
    assert_eq!(
        add("chain,item no,ean\nAcme,X-9,4006381333931").list("must_stock"),
        "Acme 11 1"
    );
    assert!(refusal("chain,item no,ean\nAcme,13,4006381333931").contains("that of product 11"));
}

#[test]
fn shelves_may_count_from_the_bottom() {
    let text = "planogram,bay,shelf,position,sku\nA,1,3,1,11\nA,1,2,1,12\nA,1,1,1,13\nA,2,1,1,11";
    let wanted = "A 1 1 1 11 1 | A 1 2 1 12 1 | A 1 3 1 13 1 | A 2 1 1 11 1";
    assert!(add(text).warnings.contains("--shelves-from-bottom"));
    let options = Options {
        shelves_from_bottom: true,
        ..Options::default()
    };
    assert_eq!(add_with(text, options).list("planograms"), wanted);
    assert_eq!(
        add(text.replace("shelf", "Shelf (1 = bottom)")).list("planograms"),
        wanted
    );
}

#[test]
fn a_psa_file_has_any_number_of_planograms() {
    let planogram = |name: &str, product: &str| {
        format!(
            "Planogram,{name}\nSegment,,,0,100\nFixture,0,,,0,100,40\nPosition,{product},,0,10,0,0,0,0,0,0,0,0,2\n"
        )
    };
    let all = [("Молоко", "0001234567890,"), ("B", ",13"), ("B", "555,11")]
        .map(|(name, product)| planogram(name, product));
    let text = format!("PROSPACE SCHEMATIC FILE\n; Codepage=1251\n{}", all.concat());
    let mut added = add(encoding_rs::WINDOWS_1251.encode(&text).0);
    assert_eq!(
        added.list("planograms"),
        "B 1 1 1 13 2 | B (2) 1 1 1 11 2 | Молоко 1 1 1 12 2"
    );
    added.catalogue.stores[0].planograms = vec!["B".into(), "Молоко".into()];
    added.catalogue.remove_planograms(|name| name == "B");
    assert_eq!(
        (
            added.catalogue.planograms.len(),
            added.catalogue.stores[0].planograms.len()
        ),
        (2, 1)
    );
}
