use rust_xlsxwriter::{ExcelDateTime, Format, Workbook};

use super::*;
use crate::catalogue::{DisplayRule, MustStock, Period, Place, Planogram, PriceRule, Product, Store, Target};
use crate::price::Price;

mod cases;
mod customer;
mod kinds;
mod memory;
mod numbers;
mod round_trip;
mod rows;
mod scopes;
mod shown;

fn file(name: &str, bytes: impl Into<Vec<u8>>) -> File {
    File {
        name: name.to_owned(),
        bytes: bytes.into(),
    }
}

/// The catalogue that a new customer has after importing some text files, and the warnings.
fn import(files: &[&str]) -> (Catalogue, Vec<String>) {
    let files: Vec<File> = files.iter().map(|text| file("a.csv", *text)).collect();
    let (catalogue, warnings) = Catalogue::default().with(read(&files).expect("the files are right"));
    (catalogue, warnings.iter().map(Warning::to_string).collect())
}

/// The first error in a text file.
fn error(text: &str) -> String {
    let errors = read(&[file("a.csv", text)]).expect_err(text);
    errors[0].to_string()
}

const PRODUCTS: &str =
    "sku,gtin,name,brand,width_mm\n0012,4006381333931,Müsli 500 g,Kölln,142\n4711,,Kefir,Alm,75\n";

#[test]
fn the_same_products_saved_by_any_program_are_the_same() {
    let wanted = vec![
        Product {
            sku: "0012".into(),
            gtin: "4006381333931".into(),
            name: "Müsli 500 g".into(),
            brand: "Kölln".into(),
            width_mm: 142,
            own: true,
            ..Product::default()
        },
        Product {
            sku: "4711".into(),
            name: "Kefir".into(),
            brand: "Alm".into(),
            width_mm: 75,
            own: true,
            ..Product::default()
        },
    ];
    let german = "Artikelliste März 2026;;;;;\r\n;;;;;\r\nArtikel-Nr.;EAN;Bezeichnung;Marke;Breite (cm);\r\n\
                  0012;4006381333931;Müsli 500 g;Kölln;14,2;\r\n4711;;Kefir;Alm;7,5;\r\n";
    let tabs = PRODUCTS.replace(',', "\t");
    let utf16: Vec<u8> = format!("\u{feff}{tabs}")
        .encode_utf16()
        .flat_map(u16::to_le_bytes)
        .collect();
    let quoted = "\"SKU\",\"GTIN\",\"Name\",\"Brand\",\"Width_mm\"\n\"4711\",\"\",\"Kefir\",\"Alm\",\"75\"\n\
                  \"0012\",\"4006381333931\",\"Mu\u{308}sli 500\u{a0}g\",\"Ko\u{308}lln\",\"142\"\n";
    for (program, bytes) in [
        ("a script", PRODUCTS.as_bytes().to_vec()),
        (
            "Excel in Germany",
            encoding_rs::WINDOWS_1252.encode(german).0.into_owned(),
        ),
        ("Excel as Unicode text", utf16),
        ("LibreOffice on a Mac", quoted.into()),
        ("Excel as a workbook", workbook()),
    ] {
        let import = read(&[file(program, bytes)]).expect(program);
        assert_eq!(import.lists.products, wanted, "{program}");
    }
}

/// A workbook with a sheet of notes and a sheet of products. The first product's number gets its leading zeros only
/// from the cell's format.
fn workbook() -> Vec<u8> {
    let mut workbook = Workbook::new();
    let notes = workbook.add_worksheet();
    notes
        .write(0, 0, "Ask the buying department for changes.")
        .unwrap();
    let sheet = workbook.add_worksheet();
    sheet.set_name("Products").unwrap();
    for (column, name) in ["Item No.", "Barcode", "Item", "Brand", "Width"]
        .iter()
        .enumerate()
    {
        sheet.write(2, column as u16 + 1, *name).unwrap();
    }
    sheet
        .write_with_format(3, 1, 12, &Format::new().set_num_format("0000"))
        .unwrap();
    sheet.write(3, 2, 4_006_381_333_931_u64).unwrap();
    sheet.write(3, 3, "Müsli 500 g").unwrap();
    sheet.write(3, 4, "Kölln").unwrap();
    sheet.write(3, 5, 142).unwrap();
    sheet.write(3, 9, "a note beside the table").unwrap();
    for (column, text) in [(1, "4711"), (3, "Kefir"), (4, "Alm"), (5, "75")] {
        sheet.write(5, column, text).unwrap();
    }
    workbook.save_to_buffer().unwrap()
}

#[test]
fn the_same_prices_saved_by_any_program_are_the_same() {
    let wanted = PriceRule {
        scope: Scope::Store("7".into()),
        sku: "4711".into(),
        price: Price(123_450),
        tolerance: Price(61_73),
        currency: "EUR".into(),
        period: Period {
            from: Some(jiff::civil::date(2026, 3, 1)),
            to: None,
        },
    };
    let mut workbook = Workbook::new();
    let sheet = workbook.add_worksheet();
    for (column, name) in ["Store", "SKU", "Price EUR", "Tolerance %", "Valid from"]
        .iter()
        .enumerate()
    {
        sheet.write(0, column as u16, *name).unwrap();
    }
    for (column, number) in [7.0, 4711.0, 1234.5, 5.0].into_iter().enumerate() {
        sheet.write(1, column as u16, number).unwrap();
    }
    let day = ExcelDateTime::from_ymd(2026, 3, 1).unwrap();
    sheet
        .write_with_format(1, 4, &day, &Format::new().set_num_format("dd/mm/yyyy"))
        .unwrap();
    for (program, bytes) in [
        (
            "a script",
            b"store,sku,price,tolerance,currency,from\n7,4711,1234.50,61.725,eur,2026-03-01\n".to_vec(),
        ),
        (
            "Excel in Germany",
            "Filiale;Artikelnummer;VK-Preis;Toleranz;gültig ab\n7;4711;1.234,50 €;5 %;01.03.2026\n".into(),
        ),
        (
            "Excel in France",
            "Magasin;Code article;Prix;Tolérance;Devise;Début\n7;4711;1 234,50;61,725;EUR;1/3/2026 \n"
                .replace("1/3/2026", "2026/3/1")
                .into(),
        ),
        ("Excel as a workbook", workbook.save_to_buffer().unwrap()),
    ] {
        let import = read(&[file(program, bytes)]).expect(program);
        assert_eq!(import.lists.prices, std::slice::from_ref(&wanted), "{program}");
    }
}

#[test]
fn displays_are_read_in_four_languages_and_from_a_workbook() {
    let wanted = DisplayRule {
        scope: Scope::Chain("Acme".into()),
        brand: "Kölln".into(),
        displays: 2,
        period: Period {
            from: Some(jiff::civil::date(2026, 3, 1)),
            to: Some(jiff::civil::date(2026, 3, 31)),
        },
        ..DisplayRule::default()
    };
    let row = ["Acme", "Kölln", "2", "2026-03-01", "2026-03-31"];
    let english = ["chain", "brand", "displays", "from", "to"];
    let mut workbook = Workbook::new();
    let sheet = workbook.add_worksheet();
    sheet.write_row(0, 0, english).unwrap();
    sheet.write_row(1, 0, row).unwrap();
    let mut files = vec![workbook.save_to_buffer().unwrap()];
    for header in [
        english,
        [
            "Kette",
            "Marke",
            "Vereinbarte Displays",
            "gültig ab",
            "gültig bis",
        ],
        ["Enseigne", "Marque", "Nombre de présentoirs", "Début", "Fin"],
        ["Cadena", "Marca", "Número de expositores", "Desde", "Hasta"],
    ] {
        files.push(format!("{}\n{}\n", header.join(";"), row.join(";")).into());
    }
    for bytes in files {
        let import = read(&[file("displays", bytes)]).unwrap();
        assert_eq!(
            import.lists.displays,
            std::slice::from_ref(&wanted),
            "{:?}",
            import.tables
        );
    }
    // Stores and brands get the spelling of the other lists. A store or brand that those lists lack gives a warning.
    let (catalogue, warnings) = import(&[
        PRODUCTS,
        "store,name\n007,Harbour\n",
        "store,brand,displays\n7,KÖLLN,2\n8,Dorn,1\n",
    ]);
    let rule = &catalogue.displays[0];
    assert_eq!(
        (&rule.scope, &*rule.brand),
        (&Scope::Store("007".into()), "Kölln")
    );
    assert_eq!(
        warnings,
        [
            "rules are for a store that is not in the list of stores: 1, for example 8",
            "displays are for a brand that no product has: 1, for example Dorn",
        ]
    );
    assert_eq!(
        error("store,displays\n7,2\n7,3\n"),
        "a.csv:3: `7` is also in a.csv:2, and only one of the rows can be right: delete one of them"
    );
}

#[test]
fn what_a_spreadsheet_has_damaged_is_refused_with_its_place_and_the_fix() {
    let shortened = "format the column as text or as a number without decimals, and enter the whole number";
    for (cell, problem) in [
        (
            "4.00638E+12",
            "`4.00638E+12` is a number that a spreadsheet has shortened",
        ),
        (
            "\"4,00638E+12\"",
            "`4,00638E+12` is a number that a spreadsheet has shortened",
        ),
    ] {
        assert_eq!(
            error(&format!("sku,name,EAN\n1,Kefir,\n2,Quark,{cell}\n")),
            format!("a.csv:3: EAN: {problem}: {shortened}")
        );
    }
    assert_eq!(
        error("Artikelnummer,name\n2026-12-03,Quark\n"),
        "a.csv:2: Artikelnummer: `2026-12-03` is a date, perhaps made by a spreadsheet: format the column as text, and \
         enter the number again"
    );
    assert_eq!(
        error("sku,name,brand\n1,Kefir,#N/A\n"),
        "a.csv:2: brand: `#N/A` is an error of the spreadsheet: correct the formula, or empty the cell"
    );
    let mut workbook = Workbook::new();
    let sheet = workbook.add_worksheet();
    sheet.write_row(0, 0, ["sku", "name"]).unwrap();
    sheet.write(1, 0, 1e15).unwrap();
    let errors = read(&[file("a.xlsx", workbook.save_to_buffer().unwrap())]).unwrap_err();
    assert!(errors[0].problem.contains("shortened"), "{}", errors[0]);
    // These numbers only look damaged.
    let (catalogue, _) =
        import(&["sku,name,gtin\n12E5,Kefir,=\"04006381333931\"\n'007,Quark,4006381333931.0\n"]);
    let numbers = catalogue
        .products
        .iter()
        .map(|product| (product.sku.as_str(), product.gtin.as_str()));
    assert!(numbers.eq([("007", "4006381333931"), ("12E5", "4006381333931")]));
}

#[test]
fn wrong_cells_name_what_is_expected() {
    for (text, wanted) in [
        (
            "sku,name,width\n1,Kefir,7.5\n",
            "a.csv:2: width: `7.5` is 7.5 mm, which no pack has: write mm, or name the column `width (cm)` if it is in cm",
        ),
        (
            "sku;store;price\n1;7;1.234\n",
            "a.csv:2: price: `1.234` may be 1234 or 1.234: write 1234 or 1.2340",
        ),
        (
            "sku,store,from\n1,7,01/03/2026\n",
            "a.csv:2: from: `01/03/2026` may be 2026-03-01 or 2026-01-03: write the day like 2026-12-31, or add `--dates \
             day-first` or `--dates month-first`",
        ),
        (
            "sku,name\n1,Kefir\n2,\n",
            "a.csv:3: name: is empty: write a value, or delete the row",
        ),
        (
            "sku,name,own\n1,Kefir,perhaps\n",
            "a.csv:2: own: `perhaps` is neither yes nor no: write yes or no",
        ),
        (
            "category,brand,facing share\nMilk,Alm,25\nMilk,Kölln,0.5\n",
            "a.csv:3: facing share: some shares of this table are below 1, so this may be a share or a percentage: write \
             percentages with the sign %",
        ),
        (
            "sku,name\n1,Kefir\n1,Quark\n",
            "a.csv:3: `1` is also in a.csv:2, and only one of the rows can be right: delete one of them",
        ),
    ] {
        assert_eq!(error(text), wanted);
    }
}

#[test]
fn columns_decide_what_a_table_is_about() {
    for (header, kind) in [
        ("Nr.;Bezeichnung;Warengruppe", Kind::Products),
        ("sku;name;price;brand", Kind::Products),
        ("Filial-Nr.;Ort;Kette", Kind::Stores),
        ("Nr;Filiale;Vertriebskanal", Kind::Stores),
        ("Tienda;Código artículo", Kind::MustStock),
        ("Article;Brand;Facings min", Kind::MustStock),
        ("POS;SKU;Priority", Kind::MustStock),
        ("Magasin;Libellé;Code EAN;Marque;Prix de vente", Kind::Prices),
        ("Regalplan;Feld;Boden;Platz;Artikel;Facings", Kind::Planograms),
        ("Categoría;Marca;Cuota", Kind::Targets),
        ("Vertriebskanal;Displays", Kind::Displays),
        ("Filiale;Name;Displays;gültig ab", Kind::Displays),
        // A list of stores that also says how many displays each store has.
        ("Filiale;Name;Displays", Kind::Stores),
        ("sku;name;brand;display", Kind::Products),
        // A wrong letter.
        ("Artikelnumer;Bezeichnung", Kind::Products),
    ] {
        let import = read(&[file(header, header)]).expect(header);
        assert!(import.kinds.iter().eq([&kind]), "{header}: {:?}", import.kinds);
    }
}

#[test]
fn an_unclear_column_is_named_with_the_ways_to_fix_it() {
    let text = "Materialnr.;Bestellnummer;Bezeichnung;Marke\n1;77;Kefir;Alm\n";
    assert_eq!(
        error(text),
        "a.csv:1: sku: `Materialnr.` and `Bestellnummer` may both be meant: rename the right column to `sku`, or add a \
         table with the columns `column` and `field` that says so"
    );
    let names = "column,field\nBestellnummer,ignored\nMaterialnr.,sku\n";
    let (catalogue, _) = import(&[text, names]);
    assert_eq!(catalogue.products[0].sku, "1");

    assert_eq!(
        error("Markt;Bez.;Marke;Preis\n7;Kefir;Alm;1,29\n"),
        "a.csv:1: sku: no column of this table of prices is known as `sku`: rename `Bez.` or `Marke` to `sku`, or add a \
         table with the columns `column` and `field` that says so"
    );
    assert!(
        error("a;b\n1;2\n")
            .starts_with("a.csv: has no table with known columns: products need the columns `sku`")
    );
    assert!(
        error("column,field\nx,colour\n")
            .starts_with("a.csv:2: field: `colour` is not a field: write ignored or one")
    );
}

#[test]
fn rules_whose_store_column_is_ignored_are_not_taken_for_rules_of_all_stores() {
    assert_eq!(
        error("Ship-to,sku,min_facings\n7,4711,2\n8,4711,2\n"),
        "a.csv:3: `4711` is also in a.csv:2, and only one of the rows can be right: delete one of them; or if an ignored \
         column tells them apart (`Ship-to`), give it a known name"
    );
}

#[test]
fn files_may_name_products_and_stores_in_other_ways() {
    let (catalogue, warnings) = import(&[
        PRODUCTS,
        "store,name,chain\n007,Harbour,ACME\n008,Station,Acme\n009,Castle,Acme\n",
        // These rows refer to products and stores by barcode, by number without leading zeros, and by store name.
        "store,sku,min_facings,listed\n7,4006381333931,2,yes\nstation,12,3,yes\n7,4711,1,no\n",
        "chain,ean,price\nacme,4006381333931,2.99\n",
    ]);
    let rule = |store: &str, min_facings| MustStock {
        scope: Scope::Store(store.into()),
        sku: "0012".into(),
        min_facings,
        priority: 0,
        period: Period::default(),
    };
    assert_eq!(catalogue.must_stock, [rule("007", 2), rule("008", 3)]);
    assert_eq!(
        (&catalogue.prices[0].scope, &*catalogue.prices[0].sku),
        (&Scope::Chain("Acme".into()), "0012")
    );
    assert!(catalogue.stores.iter().all(|store| store.chain == "Acme"));
    assert_eq!(warnings, [""; 0]);
}

#[test]
fn lists_without_a_file_stay_and_what_is_missing_is_a_warning() {
    let (old, _) = import(&[
        PRODUCTS,
        "store,name,planogram\n7,Harbour,Dairy\n",
        "planogram,shelf,position,sku,facings\nDairy,1,2,0012,1\nDairy,1,1,4711,3\n",
    ]);
    assert_eq!(old.with(Import::default()).0, old);
    let files = [
        file("stores.csv", "store,name\n7,Old harbour\n8,Station\n"),
        file(
            "must.csv",
            "store,sku,priority\n7,4711,1\n7,99,1\n6,98,2\n6,99,2\n",
        ),
    ];
    let (new, warnings) = old.with(read(&files).unwrap());
    assert_eq!((&new.products, &new.planograms), (&old.products, &old.planograms));
    let store = |store: &str, name: &str, planograms: &[&str]| Store {
        store: store.into(),
        name: name.into(),
        planograms: planograms.iter().map(|name| (*name).to_owned()).collect(),
        ..Store::default()
    };
    assert_eq!(
        new.stores,
        [store("7", "Old harbour", &["Dairy"]), store("8", "Station", &[])]
    );
    let warnings: Vec<String> = warnings.iter().map(Warning::to_string).collect();
    assert_eq!(
        warnings,
        [
            "must-stock rules name a product that is not in the list of products: 3, for example 98, 99",
            "rules are for a store that is not in the list of stores: 2, for example 6",
        ]
    );
}

#[test]
fn a_planogram_can_come_alone() {
    let (first, _) = import(&[
        "store,name\n7,Harbour\n8,Station\n",
        "planogram,shelf,position,sku,store\nDairy,1,1,5,7\nDairy,1,1,5,8\nSnacks,1,1,6,8\n",
    ]);
    let next = "planogram,shelf,position,sku,store\nSnacks,1,1,9,7\n";
    let (second, _) = first.with(read(&[file("next.csv", next)]).unwrap());
    let names: Vec<&str> = second.planograms.iter().map(|one| one.name.as_str()).collect();
    assert_eq!(names, ["Dairy", "Snacks"]);
    assert_eq!(second.planogram("Snacks").unwrap().places[0].sku, "9");
    let used = |store: &str| second.store(store).unwrap().planograms.clone();
    assert_eq!(
        (used("7"), used("8")),
        (vec!["Dairy".into(), "Snacks".into()], vec!["Dairy".to_owned()])
    );
}

#[test]
fn a_planogram_of_space_planning_becomes_places_as_people_count_them() {
    // Two bays, each 100 units wide, with shelves at heights 40 and 90. The second bay's upper shelf is empty.
    let position =
        |upc: &str, x: u32, facings: u32| format!("Position,{upc},,,{x},10,0,20,0,10,0,0,0,0,{facings},2,1");
    let psa = [
        "PROSPACE SCHEMATIC FILE".to_owned(),
        "Planogram,Käse\\, 2 m,,200,180".to_owned(),
        "Segment,A,,0,100,0,180".to_owned(),
        "Segment,B,,0,100,0,180".to_owned(),
        "Product,4006381333931,9,Müsli".to_owned(),
        "Product,555,4711,Kefir".to_owned(),
        "Fixture,0,Lower,,0,200,40".to_owned(),
        position("4006381333931", 95, 1),
        position("4006381333931", 60, 4),
        position("555", 0, 3),
        "Fixture,7,Hooks,,0,200,120".to_owned(),
        position("777", 0, 1),
        "Fixture,0,Upper,,0,200,90".to_owned(),
        position("777", 10, 2),
    ]
    .join("\r\n");
    let files = [
        file("products.csv", PRODUCTS),
        file("dairy.psa", encoding_rs::WINDOWS_1252.encode(&psa).0),
    ];
    let import = read(&files).unwrap();
    assert_eq!(
        import.tables[1].remarks[1],
        "Products that do not stand on a shelf were left out: 1."
    );
    let (catalogue, _) = Catalogue::default().with(import);
    let place = |bay, shelf, position, sku: &str, facings| Place {
        bay,
        shelf,
        position,
        sku: sku.into(),
        facings,
    };
    let wanted = Planogram {
        name: "Käse, 2 m".into(),
        places: vec![
            place(1, 1, 1, "777", 2),
            place(1, 2, 1, "4711", 3),
            place(1, 2, 2, "0012", 4),
            place(2, 1, 1, "0012", 1),
        ],
    };
    assert_eq!(catalogue.planograms, [wanted]);
}

#[test]
fn shares_may_be_fractions_or_percentages() {
    for shares in ["0.25,0.125", "25,12.5", "25 %,12.5%"] {
        let (first, second) = shares.split_once(',').unwrap();
        let (catalogue, _) = import(&[&format!(
            "category,brand,share\nMilk,Alm,{first}\nMilk,Kölln,{second}\n"
        )]);
        let target = |brand: &str, facing_share| Target {
            category: "Milk".into(),
            brand: brand.into(),
            facing_share,
            weight: 0,
        };
        assert_eq!(
            catalogue.targets,
            [target("Alm", 250), target("Kölln", 125)],
            "{shares}"
        );
    }
}

#[test]
fn the_order_of_files_and_rows_makes_no_difference() {
    let must_stock = "store,sku,min_facings\n7,4711,2\n7,0012,1\n8,4711,3\n7,4711,2\n";
    let reversed = |text: &str| {
        let (header, rows) = text.split_once('\n').unwrap();
        let rows: Vec<&str> = rows.lines().rev().collect();
        format!("{header}\n{}\n", rows.join("\n"))
    };
    assert_eq!(
        import(&[PRODUCTS, must_stock]),
        import(&[&reversed(must_stock), &reversed(PRODUCTS)])
    );
}

#[test]
fn damaged_files_are_errors_and_never_a_crash() {
    // A small pseudo-random number generator with a fixed seed.
    let mut seed = 1_u64;
    let mut next = |below: usize| {
        seed = seed
            .wrapping_mul(6_364_136_223_846_793_005)
            .wrapping_add(1_442_695_040_888_963_407);
        (seed >> 33) as usize % below
    };
    let psa = "Planogram,a\nSegment,,,0,100\nFixture,0,,,0,1,2\nPosition,5,,,1,2,3,4,5,6,7,8,9,1,2\n";
    let mut refused = 0;
    for bytes in [
        PRODUCTS.as_bytes().to_vec(),
        workbook(),
        psa.into(),
        shown::xls(),
        shown::ods(),
    ] {
        for _ in 0..200 {
            let mut bytes = bytes.clone();
            bytes.truncate(bytes.len() - next(2) * next(bytes.len()));
            for _ in 0..next(4) {
                let at = next(bytes.len());
                bytes[at] = next(256) as u8;
            }
            match read(&[file("damaged", bytes)]) {
                Ok(import) => drop(Catalogue::default().with(import)),
                Err(errors) => refused += usize::from(!errors.is_empty()),
            }
        }
    }
    assert!(refused > 200, "{refused}");
    let errors = read(&[file("old.xls", [0xd0, 0xcf, 0x11, 0xe0, 0xa1])]).unwrap_err();
    assert_eq!(errors[0].fix, "save it as XLSX or CSV, without a password");
}
