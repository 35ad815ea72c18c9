use super::*;
use crate::import::{File, read};

fn import(before: &Catalogue, text: &str) -> Catalogue {
    let file = File {
        name: "a.csv".into(),
        bytes: text.into(),
    };
    before.with(read(&[file]).unwrap()).0
}

/// Products of one brand, with `|` between their names. Each has a picture of its own.
fn named(names: &str) -> Catalogue {
    let products = names.split('|').enumerate().map(|(at, name)| Product {
        sku: at.to_string(),
        name: name.into(),
        brand: "Alm's".into(),
        size: "330 ml".into(),
        pictures: vec![at.to_string()],
        ..Product::default()
    });
    Catalogue {
        products: products.collect(),
        ..Catalogue::default()
    }
}

/// The same, and all pictures look like the first.
fn alike(names: &str) -> Catalogue {
    let mut all = named(names);
    all.alike = (1..all.products.len())
        .map(|at| ["0".into(), at.to_string()])
        .collect();
    all
}

#[test]
fn sizes_counts_packaging_order_and_case_make_no_other_family() {
    let all = named(
        "Grün-Tee in a bottle (0,5 l)|ALMS GRUEN TEE 12X375ML PET|tee grün, Alm`s, 6er Pack|Grün Tee 6 × 33 cl Dose|\
         Grün Tee lot de 6|GRUN TEE 500GX12|Grün Tee 12/16OZ|Grün Tee 12 fl. oz|Grün Tee family pack|Grün Tee 330|\
         GRUN TEE GR.500|Grün Tee botella de 1,5 litros|6-pack Grün Tee|Grün Tee x4|Grün Tee 20 szt.",
    );
    assert_eq!(all.families(), ["Alm's Grün-Tee"; 15]);
}

#[test]
fn the_width_of_letters_makes_no_other_family() {
    let mut all = named("Ｔｅａ™ １．５Ｌ|Tea 330 ml|ＴＥＡ（６ｘ５００ｍｌ）");
    all.products[0].brand = "Ａｌｍ＇ｓ".into();
    assert_eq!(all.families(), ["Alm's Tea"; 3]);
    assert_eq!(named("ﾎﾟﾃﾄ 60g|ポテト９０ｇ").families(), ["Alm's ポテト"; 2]);
}

#[test]
fn numbers_and_words_of_varieties_stay() {
    let all = named(
        "Milk 1 l|Milk 1,5% 1 l|Milk 3.5 %|Milk 1 800 g|Milk 2 x6|Milk 3 pack of 6|Milk 800 g 4|Milk 5 bottle|Milk+|\
         Milk Family|Milk L|Milk without sugar|Milk with sugar|Молоко|牛乳|500 g|Milk size 6|Milk size 7",
    );
    assert_eq!(all.proposed_families(), []);
    let nameless = import(&Catalogue::default(), "sku,name\n1,500 g\n2,1 kg\n");
    assert_eq!(nameless.proposed_families(), []);
}

#[test]
fn a_stated_family_wins_within_its_brand() {
    let text = "sku,name,brand,Famille,Family\n1,Kefir 1 l,Alm,Dairy,Blue\n2,Drink,Alm,Dairy,ALM BLUE\n\
                3,Kefir 2 l,Alm,Dairy,\n4,Kefir,Dorn,Dairy,Blue\n5,Kefir,,Dairy,Alm Blue\n6,Kefir,Alm,Dairy,\n";
    let all = import(&Catalogue::default(), text);
    assert_eq!(all.products[0].category, "Dairy");
    assert_eq!(
        all.families(),
        [
            "Alm Blue",
            "Alm Blue",
            "Alm Kefir",
            "Dorn Blue",
            "Alm Blue (2)",
            "Alm Kefir"
        ]
    );
    let proposal = Proposal {
        family: "Alm Kefir".into(),
        skus: vec!["3".into(), "6".into()],
    };
    assert_eq!(all.proposed_families(), [proposal]);
    assert!(all.broad_families().is_empty());
}

#[test]
fn a_family_that_is_a_category_gets_a_warning() {
    let text = "sku,name,family\n1,Kefir,Dairy\n2,Quark,Dairy\n3,Milk,Dairy\n4,Skyr,Dairy\n";
    let warnings = crate::import::check(&import(&Catalogue::default(), text));
    assert!(warnings.iter().any(|one| one.examples == ["Dairy"]));
    for column in ["Product family", "Famille", "Familia", "Familie"] {
        let all = import(&Catalogue::default(), &text.replace("family", column));
        assert_eq!(all.products[0].family, "", "{column}");
    }
}

#[test]
fn pictures_join_names_unless_their_flavours_differ() {
    for (names, count) in [
        ("HNY FLKS 12X375G|Honey Flakes", 1),
        ("Chips cream onion|Potato chips with cream and onion", 1),
        ("Cola|Cola Zero", 2),
        ("Milk 1 %|Milk 1.5 %", 2),
        ("375 g|Crunchy 375 g", 2),
        ("Oat drink|Oat drink quince|Oat drink rhubarb", 2),
    ] {
        assert_eq!(
            BTreeSet::from_iter(alike(names).families()).len(),
            count,
            "{names}"
        );
    }
}

#[test]
fn a_join_outlasts_imports_but_not_its_reasons() {
    let mut all = alike("HNY|Honey");
    let again = |row: &str| import(&all, &format!("sku,name,brand,family\n0,HNY,Alm,\n1,{row}\n")).families();
    assert_eq!(again("Honey 1 kg,Alm,"), ["Alm Honey"; 2]);
    for row in ["Cocoa,Alm,", "Honey,Dorn,", "Honey,Alm,Gold"] {
        assert_eq!(again(row)[0], "Alm HNY");
    }
    all.products[1].pictures.clear();
    assert_eq!(all.proposed_families(), []);
}
