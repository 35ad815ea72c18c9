//! Numbers in other notations, and what stands in the place of missing ones.

use super::customer::{add, refusal, try_import};
use super::{error, file, import};

#[test]
fn a_number_is_the_same_in_any_notation() {
    for (header, plain, other) in [
        ("sku;price", "11;1.19", "11;1.19E+00"),
        ("sku;price", "11;0.89", "1,1E+01;8,9e-01"),
        ("sku;price", "11;1200 kr", "11;1.2E3 kr"),
        ("sku;price", "11;1.19", "١١;١٫١٩"),
        ("sku;price", "11;1.19", "११;१.१९"),
        (
            "sku;price;tolerance;from",
            "11;1.19;5%;2026-03-21",
            "１１;１．１９;５％;２０２６－０３－２１",
        ),
        ("store;sku;min_facings", "007;11;2", "００７;11;２"),
        (
            "store;sku;price",
            "007, 008;11;1.19",
            "００７、００８;11;\u{200f}1.19\u{200e}",
        ),
        ("sku;007;008", "11;2;x", "11;２;ｘ"),
        (
            "category;brand;facing_share",
            "Dairy;Alm;0.25",
            "Dairy;Alm;０．２５",
        ),
        (
            "sku;name;width_mm;size (g)",
            "A1;Skyr;75;500",
            "Ａ１;Skyr;７５;５００",
        ),
        (
            "sku;name;gtin",
            "1;Skyr;4006381333931",
            "1;Skyr;４００６３８１３３３９３１",
        ),
        (
            "sku;name;gtin",
            "1;Skyr;4006381333931",
            "1;Skyr;4.006381333931E+12",
        ),
        (
            "sku;name;gtin",
            "1;Skyr;4006381333931",
            "1;Skyr;4,006,381,333,931",
        ),
        ("sku;name;gtin", "1;Skyr;", "1;Skyr;NaN"),
    ] {
        let read = |row: &str| add(format!("{header}\n{row}\n")).catalogue;
        assert_eq!(read(other), read(plain), "{other}");
    }
    assert!(refusal("sku;price\n11;1e02\n").contains("is not a price"));
}

#[test]
fn a_rounded_barcode_is_refused() {
    for gtin in [
        "6.41E+12",
        "６．４１Ｅ＋１２",
        "6.410000000000E+12",
        "6410000000000",
    ] {
        let why = error(&format!("sku,name,gtin\n1,Skyr,{gtin}\n"));
        assert!(why.contains("format the column as text"), "{why}");
    }
}

#[test]
fn a_placeholder_is_no_number() {
    let cells = "n/a|N.A.|NA|#N/A|#N/D|#SPILL!|####|-|—|?|NULL|None|NaN|\\N|k. A.|n / a|(n/a)|[NULL]|<NA>|t.b.d.|…|\
                 not available|Err:502";
    for cell in cells.split('|') {
        for column in ["sku", "store"] {
            let why = error(&format!("{column},name\n1,Alm\n{cell},Korn\n"));
            assert!(why.starts_with(&format!("a.csv:3: {column}: ")), "{why}");
        }
    }
    let (catalogue, warnings) = import(&["sku,name,brand,gtin\nNaN,Milk,NAN,4006381333931\n"]);
    assert_eq!(catalogue.product("4006381333931").unwrap().brand, "NAN");
    assert!(warnings.concat().contains("got that of their barcode: line 2"));
    let (_, warnings) = import(&["sku,name\n1,Milk\n", "store,sku,price\n7,1,1.99\nn/a,1,9.99\n"]);
    assert!(warnings.concat().contains("are for all stores: line 3"));
}

#[test]
fn a_store_is_known_in_another_spelling_unless_that_fits_two() {
    let catalogue = import(&["store,name\nS0001,A\n0042,B\n07,C\n007,D\n"]).0;
    let found = ["s0001", " Ｓ０００１ ", "42", "007", "7", "S1", ""].map(|one| catalogue.store_number(one));
    assert_eq!(found, ["S0001", "S0001", "0042", "007", "7", "S1", ""]);
}

#[test]
fn a_number_that_is_quoted_or_in_use_stays_as_it_is() {
    let products = "sku,name,gtin\n1E5,Skyr,\n'NONE,Milk,4006381333931\nＺ１,Tofu,\n";
    let lists = [products, "store,name\n'NA,Napoli\n"];
    let mut old = import(&lists).0;
    assert!(old.product("1E5").is_some() && old.product("NONE").is_some() && old.store("NA").is_some());
    // Earlier builds kept the width.
    old.products[2].sku = "Ｚ１".into();
    let files = lists.map(|list| file("a.csv", list.replace('\'', "")));
    assert_eq!(
        try_import(&old, &files, Default::default()).unwrap().catalogue,
        old
    );
}
