//! No rule is for more stores or days than its file means, unless a warning says so.

use super::customer::{add, add_with, customer, refusal, try_import, xlsx};
use super::*;

#[test]
fn empty_cells_of_a_pivot_table_repeat_the_cell_above() {
    for (list, text, wanted) in [
        (
            "must_stock",
            "chain,sku\nAcme,11\n,12\nAcme Total,\nDorn,13",
            "Acme 11 1 | Acme 12 1 | Dorn 13 1",
        ),
        ("must_stock", "store,sku\n7,\n,11\n,12", "007 11 1 | 007 12 1"),
        (
            "must_stock",
            "chain,store,sku\nAcme,7,11\n,,12\n,8,11\nDorn,9,11",
            "007 11 1 | 007 12 1 | 008 11 1 | 009 11 1",
        ),
        (
            "prices",
            "store,to,sku,price\n7,2027-01-31,11,1\n,,12,2\n8,,11,3",
            "007 11 1.00 0.00 2027-01-31 | 007 12 2.00 0.00 2027-01-31 | 008 11 3.00 0.00",
        ),
        (
            "prices",
            "sku,chain,price\n11,Acme,1\n,Dorn,2",
            "Acme 11 1.00 0.00 | Dorn 11 2.00 0.00",
        ),
        (
            "displays",
            "chain,brand,displays\nAcme,Alm,1\n,Korn,2\nDorn,Alm,3",
            "Acme Alm 1 | Acme Korn 2 | Dorn Alm 3",
        ),
        (
            "targets",
            "category,brand,share\nDairy,Alm,30\n,Korn,20",
            "Dairy Alm 30% | Dairy Korn 20%",
        ),
        (
            "planograms",
            "planogram,bay,shelf,position,sku\nA,2,1,1,11\n,,,2,12\n,,2,1,13",
            "A 2 1 1 11 1 | A 2 1 2 12 1 | A 2 2 1 13 1",
        ),
        (
            "stores",
            "chain,store\nA,1\n,2\n,3\nB,4\n,5",
            "1 A | 2 A | 3 A | 4 B | 5 B",
        ),
    ] {
        let added = add(text);
        assert_eq!(added.list(list), wanted);
        assert!(
            (added.warnings + &added.remarks).contains("filled from above"),
            "{text}"
        );
    }
}

#[test]
fn an_empty_store_still_means_all_stores_in_other_tables() {
    for text in [
        "store,sku\n,13\n7,11\n,12",
        "store,sku\n7,11\n7,12\n,13\n8,11",
        "store,chain,sku\n7,,11\n,,13\n,Dorn,12\n8,,11",
        "store,sku\n7,13\n,13\n8,11",
        "store,sku\n7,11\n,13",
    ] {
        let added = add(text);
        let is_for_all = |rule: &MustStock| rule.sku == "13" && rule.scope == Scope::AllStores;
        assert!(added.catalogue.must_stock.iter().any(is_for_all), "{text}");
        assert!(added.remarks.contains("are for all stores"), "{text}");
    }
    let text = "store,sku\n7,11\n,13";
    assert!(add(text).warnings.contains("--empty-cells above"));
    let with = |text, meaning| {
        add_with(
            text,
            Options {
                empty_cells: Some(meaning),
                ..Options::default()
            },
        )
    };
    assert_eq!(
        with(text, EmptyCells::Above).list("must_stock"),
        "007 11 1 | 007 13 1"
    );
    assert_eq!(
        with("store,sku\n7,11\n,13\n8,11", EmptyCells::Empty).list("must_stock"),
        "13 1 | 007 11 1 | 008 11 1"
    );
}

#[test]
fn sheets_and_headings_name_the_stores_of_their_rows() {
    let rows = "sku,price\n11,1";
    for (sheets, wanted, is_certain) in [
        (["ACME", "all"], "11 1.00 0.00 | Acme 11 1.00 0.00", true),
        (["Large", "008"], "008 11 1.00 0.00 | Large 11 1.00 0.00", true),
        (
            ["Acme prices", "Other"],
            "Acme 11 1.00 0.00 | Other 11 1.00 0.00",
            false,
        ),
        (["East", "West"], "11 1.00 0.00", false),
    ] {
        let added = add(xlsx(&sheets.map(|name| (name, rows))));
        assert_eq!(
            (added.list("prices").as_str(), added.warnings.is_empty()),
            (wanted, is_certain)
        );
    }
    assert_eq!(
        add("sku,min facings\nAcme,\n11,2\nStore 9,\n12,3").list("must_stock"),
        "Acme 11 2 | 009 12 3"
    );
    assert!(
        add("Price list Dorn\n\nsku,price\n11,1")
            .warnings
            .contains("mentions Dorn")
    );
    let named = try_import(
        &customer(),
        &[file("lists/acme-prices.csv", rows)],
        Options::default(),
    );
    assert!(named.unwrap().warnings.contains("mentions Acme"));
}

#[test]
fn rules_name_groups_regions_and_combinations() {
    for (text, wanted) in [
        ("Cluster,SKU\nlarge,11", vec![Scope::Group("Large".into())]),
        ("Region,SKU\nSouth,11", vec![Scope::Region("South".into())]),
        ("Customer,SKU\nDorn,11", vec![Scope::Chain("Dorn".into())]),
        (
            "Tier,SKU,Priority\nSmall,11,1",
            vec![Scope::Group("Small".into())],
        ),
        (
            "Chain,Cluster,SKU\nAcme,Large,11",
            vec![Scope::Store("007".into())],
        ),
        (
            "Store,SKU\n\"7, 9\",11",
            vec![Scope::Store("007".into()), Scope::Store("009".into())],
        ),
    ] {
        let added = add(text);
        let scopes = added.catalogue.must_stock.into_iter().map(|rule| rule.scope);
        assert_eq!(
            (scopes.collect(), added.warnings),
            (wanted, String::new()),
            "{text}"
        );
    }
    let exception = add("store,chain,channel,sku,min_facings\n,Acme,kiosk,11,2\n8,,,11,5");
    assert_eq!(exception.list("must_stock"), "008 11 5");
    assert!(refusal("chain,channel,sku\nAcme,airport,11").contains("both `Acme` and `airport`"));
    assert!(
        add("cluster,sku\nHuge,11")
            .warnings
            .contains("group or region that no store has")
    );
}

#[test]
fn periods_have_many_names() {
    for names in [
        "Effective from,Effective to",
        "Promo start,Promo end",
        "effective_date,expiry_date",
        "Valid from date,Valid thru",
    ] {
        let added = add(format!("sku,price,{names}\n11,1,2027-03-01,2027-03-07"));
        assert_eq!(
            added.list("prices"),
            "11 1.00 0.00 2027-03-01 2027-03-07",
            "{names}"
        );
    }
}

#[test]
fn an_ignored_column_that_may_narrow_rules_is_a_warning() {
    for (text, column) in [
        ("sku,min_facings,Season\n11,2,winter", "`Season`"),
        ("chain,sku,price,Week\nAcme,11,2,12", "`Week`"),
        ("chain,category,brand,share\nAcme,Dairy,Alm,30", "`chain`"),
        ("Store: 555\nsku,min_facings\n11,2", "`Store: 555`"),
        ("Valid in March\nchain,sku,price\nAcme,11,2", "`Valid in March`"),
        (
            "sku,price,Promo price,Promo start\n11,2,1.50,2027-03-01",
            "`Promo price`",
        ),
        (",sku,min_facings\nx9,11,2", "column 1"),
    ] {
        assert!(add(text).warnings.contains(column), "{text}");
    }
    assert_eq!(
        add("chain,sku,name,brand,price,Cost price,Notes\nAcme,11,Kefir,Alm,2,1.20,new").warnings,
        ""
    );
    let files = [
        file("a", "sku,min_facings,Season\n11,2,winter"),
        file("b", "column,field\nSeason,ignored"),
    ];
    assert_eq!(
        try_import(&customer(), &files, Options::default())
            .unwrap()
            .warnings,
        ""
    );
}

#[test]
fn a_planogram_is_for_the_stores_that_any_of_its_rows_names() {
    let added = add("planogram,shelf,position,sku,store\nA,1,1,11,7\nA,1,2,12,\nB,1,1,13,");
    let used = added
        .catalogue
        .stores
        .iter()
        .map(|store| store.planograms.concat());
    assert_eq!(Vec::from_iter(used), ["AB", "B", "B"]);
}

#[test]
fn a_sheet_names_its_planogram_and_its_stores() {
    let added = add(xlsx(
        &["Dorn", "Spring"].map(|name| (name, "bay,shelf,position,sku\n1,1,1,11")),
    ));
    assert_eq!(added.list("planograms"), "Dorn 1 1 1 11 1 | Spring 1 1 1 11 1");
    let used = added
        .catalogue
        .stores
        .iter()
        .map(|store| store.planograms.concat());
    assert_eq!(Vec::from_iter(used), ["", "", "Dorn"]);
}
