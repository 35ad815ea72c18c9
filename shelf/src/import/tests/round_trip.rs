//! Random catalogues survive an export, and any way in which people and programs save them.

use jiff::ToSpan;
use jiff::civil::{Date, date};
use rand::rngs::SmallRng;
use rand::seq::{IndexedRandom, SliceRandom};
use rand::{RngExt as _, SeedableRng};

use super::customer::try_import;
use super::*;
use crate::catalogue::export;
use crate::import::cells::check_digit;

const SEEDS: u64 = 60;

const NAMES: [&str; 10] = [
    "Kefir",
    "Müsli \"Alm\"",
    "Crème, 30 %",
    "Total Care",
    "=1+1",
    "-50 %",
    "@home; fresh",
    "'t Hoekje",
    "\"Q\"",
    "7",
];

fn pick<T: Clone>(random: &mut SmallRng, all: &[T]) -> T {
    all.choose(random).unwrap().clone()
}

fn catalogue(random: &mut SmallRng) -> Catalogue {
    let text = |random: &mut SmallRng, all: &[&str]| pick(random, all).to_owned();
    let mut all = Catalogue::default();
    for number in 0..random.random_range(1..6) {
        let digits = format!("40063813339{number}");
        all.products.push(Product {
            sku: format!("{}{number}", pick(random, &["00", "A-", "71"])),
            gtin: format!("{digits}{}", check_digit(&digits).unwrap()),
            name: text(random, &NAMES),
            brand: text(random, &["Alm", "Kölln", "+Plus"]),
            category: text(random, &["Dairy", "Cereals"]),
            size: text(random, &["", "500 g", "0,5 l"]),
            width_mm: pick(random, &[0, 75, 142]),
            own: random.random(),
            aliases: pick(
                random,
                &[vec![], vec!["Old; mild".to_owned(), "Sunny".to_owned()]],
            ),
            family: text(random, &["", "Blue line", "=Gold"]),
            other_skus: Vec::from_iter(random.random_bool(0.2).then(|| format!("Z{number}"))),
            ..Product::default()
        });
    }
    for number in 0..random.random_range(1..5) {
        all.stores.push(Store {
            store: format!("010{number}"),
            name: text(random, &NAMES),
            chain: text(random, &["Acme", "Dorn"]),
            channel: text(random, &["", "kiosk"]),
            sales_region: text(random, &["", "North"]),
            store_group: text(random, &["Large", "Small"]),
            rep: text(random, &["", "rep-1"]),
            address: text(random, &["", "Quay 1, rear"]),
            city: text(random, &["", "Ulm"]),
            planograms: Vec::from_iter(random.random_bool(0.5).then(|| "Dairy; 2 m".to_owned())),
        });
    }
    let scopes: BTreeSet<Scope> = all.stores.iter().flat_map(Store::scopes).collect();
    let only_stores = random.random_bool(0.5);
    let is_used = |scope: &Scope| match scope {
        Scope::Store(_) => true,
        _ => !only_stores && (!scope.name().is_empty() || *scope == Scope::AllStores),
    };
    for scope in scopes.into_iter().filter(is_used) {
        let from = date(2027, 1, 1) + random.random_range(0..90).days();
        let period = Period {
            from: random.random_bool(0.5).then_some(from),
            to: random.random_bool(0.3).then(|| from + 20.days()),
        };
        for product in &all.products {
            let (scope, sku) = (scope.clone(), product.sku.clone());
            all.must_stock.extend(random.random_bool(0.5).then(|| MustStock {
                scope: scope.clone(),
                sku: sku.clone(),
                min_facings: random.random_range(1..5),
                priority: random.random_range(0..3),
                period,
            }));
            all.prices.extend(random.random_bool(0.5).then(|| PriceRule {
                scope,
                sku,
                price: Price(pick(random, &[89, 200, 1999, 123_400])),
                tolerance: Price(pick(random, &[0, 10])),
                currency: "EUR".into(),
                period,
            }));
        }
        all.displays.extend(random.random_bool(0.5).then(|| DisplayRule {
            scope,
            brand: pick(random, &[String::new(), all.products[0].brand.clone()]),
            displays: random.random_range(0..3),
            period,
            ..DisplayRule::default()
        }));
    }
    let places = (0..).zip(&all.products).map(|(at, product)| Place {
        bay: 1 + at / 4,
        shelf: 1 + at / 2,
        position: 1 + at % 2,
        sku: product.sku.clone(),
        facings: 1 + at,
    });
    all.planograms.push(Planogram {
        name: "Dairy; 2 m".into(),
        places: places.collect(),
    });
    all.targets.push(Target {
        category: all.products[0].category.clone(),
        brand: all.products[0].brand.clone(),
        facing_share: pick(random, &[5, 10, 125, 400, 1000]),
        weight: random.random_range(0..3),
    });
    all.products.sort();
    all.must_stock.sort();
    all.prices.sort();
    all
}

#[test]
fn importing_an_export_changes_nothing_and_no_cell_is_a_formula() {
    for seed in 0..SEEDS {
        let wanted = catalogue(&mut SmallRng::seed_from_u64(seed));
        let files = export::files(&wanted);
        for old in [&wanted, &Catalogue::default()] {
            let imported = try_import(old, &files, Options::default()).unwrap();
            assert_eq!(imported.catalogue, wanted, "seed {seed}");
        }
        let cells = files.iter().flat_map(rows).flatten();
        assert!(
            !cells
                .into_iter()
                .any(|cell| cell.starts_with(['=', '+', '-', '@']))
        );
    }
    let empty = try_import(
        &Catalogue::default(),
        &export::files(&Catalogue::default()),
        Options::default(),
    );
    assert_eq!(empty.unwrap().catalogue, Catalogue::default());
}

#[test]
fn any_spelling_gives_the_same_catalogue_or_a_refusal() {
    let mut refused = 0;
    for seed in 0..SEEDS {
        let random = &mut SmallRng::seed_from_u64(seed);
        let wanted = catalogue(random);
        let mut files: Vec<File> = export::files(&wanted)
            .iter()
            .map(|file| respell(file, random))
            .collect();
        files.shuffle(random);
        match try_import(&Catalogue::default(), &files, Options::default()) {
            Ok(imported) => assert_eq!(imported.catalogue, wanted, "seed {seed}"),
            Err(errors) => {
                assert!(
                    errors.lines().all(|error| error.contains("--dates")),
                    "seed {seed}: {errors}"
                );
                refused += 1;
            }
        }
    }
    assert!(refused < SEEDS / 4, "{refused} were refused");
}

fn rows(file: &File) -> Vec<Vec<String>> {
    let mut reader = csv::ReaderBuilder::new()
        .has_headers(false)
        .from_reader(file.bytes.as_slice());
    let rows = reader
        .records()
        .map(|row| row.unwrap().iter().map(str::to_owned).collect());
    rows.collect()
}

/// A cell as text, and as a workbook may hold it: a number with a format.
type Cell = (String, Option<(f64, &'static str)>);

/// Saves an exported list with other names of columns, orders, numbers, dates and so on.
fn respell(exported: &File, random: &mut SmallRng) -> File {
    let mut rows = rows(exported);
    let header = rows.remove(0);
    let (has_comma, in_cents) = (random.random_bool(0.5), random.random_bool(0.3));
    let dates = pick(
        random,
        &[
            "%Y-%m-%d",
            "%d.%m.%Y",
            "%d/%m/%Y",
            "%m/%d/%y",
            "%-d %b %Y",
            "serial",
        ],
    );
    let sign = pick(random, &["", " €", " EUR"]);
    let cell = |field: &str, text: &String| -> Cell {
        let local = |text: &str| {
            if has_comma {
                text.replace('.', ",")
            } else {
                text.to_owned()
            }
        };
        match (field, text.trim_end_matches('%').parse::<f64>()) {
            ("price" | "tolerance", Ok(price)) if in_cents => (format!("{:.0}", price * 100.0), None),
            ("price" | "tolerance", Ok(price)) => (local(text) + sign, Some((price, "#,##0.00 [$€-407]"))),
            ("facing_share", Ok(share)) => (local(text), Some((share / 100.0, "0%"))),
            ("store", Ok(number)) => (text.clone(), Some((number, "0000"))),
            ("gtin" | "facings" | "displays", Ok(number)) => (text.clone(), Some((number, "0"))),
            ("from" | "to", _) if !text.is_empty() => {
                let day: Date = text.parse().unwrap();
                let serial = (day - date(1899, 12, 30)).get_days();
                let text = if dates == "serial" {
                    serial.to_string()
                } else {
                    day.strftime(dates).to_string()
                };
                (text, Some((f64::from(serial), "dd/mm/yyyy")))
            }
            _ => (text.clone(), None),
        }
    };
    let mut order: Vec<usize> = (0..header.len()).collect();
    order.shuffle(random);
    let names = order
        .iter()
        .map(|at| (name(&header[*at], in_cents, random), None));
    let mut table: Vec<Vec<Cell>> = vec![names.collect()];
    table.extend(
        rows.iter()
            .map(|row| order.iter().map(|at| cell(&header[*at], &row[*at])).collect()),
    );
    if random.random_bool(0.3) {
        table.insert(0, vec![("Export of 3 March".into(), None)]);
    }
    if random.random_bool(0.3) && !rows.is_empty() {
        table.push(vec![("Grand Total".into(), None)]);
    }
    let bytes = if random.random() {
        as_xlsx(&table, random)
    } else {
        as_csv(&table, random)
    };
    file(&format!("{}", random.random::<u32>()), bytes)
}

fn name(field: &str, in_cents: bool, random: &mut SmallRng) -> String {
    let names: &[&str] = match field {
        "price" if in_cents => return "Price (cents)".into(),
        "sku" => &["Item No.", "Artikelnummer", "Code article"],
        "gtin" => &["EAN", "Barcode"],
        "store" => &["Store_ID", "Filial-Nr."],
        "chain" => &["Retailer", "Enseigne"],
        "store_group" => &["Cluster"],
        "sales_region" => &["Region"],
        "rep" => &["Sales rep", "Außendienst"],
        "address" => &["Straße"],
        "city" => &["Ort"],
        "price" => &["RRP", "VK-Preis", "Promo price"],
        "from" => &["Effective from", "gültig ab"],
        "to" => &["End date", "Hasta"],
        "facing_share" => &["Target share %"],
        _ => &[],
    };
    let upper = field.to_uppercase().replace('_', " ");
    pick(random, &[names, &[field, &upper]].concat()).to_owned()
}

fn as_csv(table: &[Vec<Cell>], random: &mut SmallRng) -> Vec<u8> {
    let mut writer = csv::WriterBuilder::new()
        .flexible(true)
        .delimiter(pick(random, b",;\t|"))
        .terminator(pick(
            random,
            &[csv::Terminator::CRLF, csv::Terminator::Any(b'\n')],
        ))
        .quote_style(pick(
            random,
            &[csv::QuoteStyle::Always, csv::QuoteStyle::Necessary],
        ))
        .from_writer(Vec::new());
    for row in table {
        writer.write_record(row.iter().map(|(text, _)| text)).unwrap();
    }
    let text = String::from_utf8(writer.into_inner().unwrap()).unwrap();
    match random.random_range(0..3) {
        0 => text.into_bytes(),
        1 => format!("\u{feff}{text}")
            .encode_utf16()
            .flat_map(u16::to_le_bytes)
            .collect(),
        _ => encoding_rs::WINDOWS_1252.encode(&text).0.into_owned(),
    }
}

/// Merges each run of equal cells in one of the columns.
fn as_xlsx(table: &[Vec<Cell>], random: &mut SmallRng) -> Vec<u8> {
    let mut workbook = Workbook::new();
    let sheet = workbook.add_worksheet();
    let merged = random.random_range(0..8);
    for (row, cells) in table.iter().enumerate() {
        for (column, cell) in cells.iter().enumerate() {
            let is_same = |cells: &&Vec<Cell>| column == merged && cells.get(column) == Some(cell);
            if table[..row].last().is_some_and(|above| is_same(&above)) {
                continue;
            }
            let (top, left) = (row as u32, column as u16);
            let below = table[row + 1..].iter().take_while(is_same).count() as u32;
            if below > 0 {
                sheet
                    .merge_range(top, left, top + below, left, "", &Format::new())
                    .unwrap();
            }
            match cell {
                (_, Some((number, format))) => {
                    sheet.write_number_with_format(top, left, *number, &Format::new().set_num_format(*format))
                }
                (text, None) => sheet.write_string(top, left, text),
            }
            .unwrap();
        }
    }
    workbook.save_to_buffer().unwrap()
}
