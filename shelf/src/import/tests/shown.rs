//! A cell is read as a person sees it, in each format.

use std::io::{Cursor, Write};

use super::customer::{add, add_with, refusal, xlsx};
use super::*;

#[test]
fn a_merged_cell_counts_for_all_its_rows_in_every_list() {
    for (list, text, wanted) in [
        (
            "must_stock",
            "sku,chain\n11,Acme\n12,^\n13,",
            "13 1 | Acme 11 1 | Acme 12 1",
        ),
        (
            "prices",
            "store,sku,price\n7,11,2\n^,12,^",
            "007 11 2.00 0.00 | 007 12 2.00 0.00",
        ),
        (
            "products",
            "sku,name,brand\n1,Kefir,Alm\n2,Quark,^",
            "1 Kefir Alm yes | 2 Quark Alm yes",
        ),
        ("stores", "store,chain\n1,Acme\n2,^", "1 Acme | 2 Acme"),
        (
            "displays",
            "chain,brand,displays\nAcme,Alm,1\n^,Korn,2",
            "Acme Alm 1 | Acme Korn 2",
        ),
        // A header of two rows.
        ("must_stock", "sku,Acme,Acme\n^,007,008\n11,,x", "008 11 1"),
    ] {
        assert_eq!(add(xlsx(&[("Sheet1", text)])).list(list), wanted);
    }
}

#[test]
fn number_formats_give_percentages_currencies_and_units() {
    for (list, text, wanted) in [
        (
            "targets",
            "category,brand,share %\nDairy,Alm,0.01@0%",
            "Dairy Alm 1%",
        ),
        (
            "prices",
            "sku,price,tolerance\n11,4@0.00 [$zł-415],0.05@0%",
            "11 4.00 0.20 PLN",
        ),
        (
            "prices",
            "sku,price,from\n11,89@0\"p\",46447@0",
            "11 0.89 0.00 2027-03-01",
        ),
        (
            "products",
            "sku,name,size,width\n5@\"A\"000,Kefir,500@0\" g\",7.5@0.0\" cm\"",
            "A005 Kefir 500 g 75 yes",
        ),
    ] {
        assert_eq!(add(xlsx(&[("Sheet1", text)])).list(list), wanted);
    }
}

#[test]
fn the_name_of_a_column_gives_its_unit() {
    for (text, wanted) in [
        ("sku,Price in cents,tolerance\n11,249,10", "11 2.49 0.10"),
        ("sku,RRP (pence)\n11,249", "11 2.49 0.00"),
        ("sku;Preis [CHF];Toleranz (Rappen)\n11;2,50;5", "11 2.50 0.05 CHF"),
        ("sku,price_sek\n11,25", "11 25.00 0.00 SEK"),
    ] {
        assert_eq!(add(text).list("prices"), wanted, "{text}");
    }
    assert!(refusal("sku,Price (cents)\n11,2.49").contains("should be cents"));
    assert!(
        add("sku,Price (per case)\n11,24")
            .warnings
            .contains("the price of one pack")
    );
    let fractions = add("category,brand,Share %\nDairy,Alm,0.4");
    assert_eq!(fractions.list("targets"), "Dairy Alm 40%");
    assert!(fractions.warnings.contains("0.2 was read as 20 %"));
    assert_eq!(
        add("sku,name,Size (ml)\n1,Kefir,500").list("products"),
        "1 Kefir 500 ml yes"
    );
}

#[test]
fn rows_that_are_hidden_or_struck_through_are_mentioned() {
    let mut workbook = Workbook::new();
    let sheet = workbook.add_worksheet();
    sheet.write_row(0, 0, ["store", "sku"]).unwrap();
    sheet
        .write_row(1, 0, ["7", "11"])
        .unwrap()
        .set_row_hidden(1)
        .unwrap();
    sheet
        .write_row_with_format(2, 0, ["7", "12"], &Format::new().set_font_strikethrough())
        .unwrap();
    let added = add(workbook.save_to_buffer().unwrap());
    assert!(added.remarks.contains("hidden"), "{}", added.remarks);
    assert!(added.warnings.contains("struck through, as in row 3"));
}

/// Two prices for one merged store, with a percentage as the tolerance, as Excel 97 writes them.
pub fn xls() -> Vec<u8> {
    let words = |words: &[u16]| -> Vec<u8> { words.iter().flat_map(|word| word.to_le_bytes()).collect() };
    let record = |kind: u16, data: &[u8]| [&words(&[kind, data.len() as u16]), data].concat();
    let begin = |part| record(0x0809, &words(&[0x0600, part, 0, 0, 0, 0, 0, 0]));
    let text = |text: &str| [&words(&[text.len() as u16])[..], &[0], text.as_bytes()].concat();
    let label = |row, column, label| record(0x0204, &[words(&[row, column, 0]), text(label)].concat());
    let number = |row, column, style, number: f64| {
        record(
            0x0203,
            &[&words(&[row, column, style])[..], &number.to_le_bytes()].concat(),
        )
    };
    let style = |format| record(0x00e0, &words(&[0, format, 0, 0, 0, 0, 0, 0, 0, 0]));
    let globals = |sheet_at: u16| {
        let format = record(0x041e, &[words(&[164]), text("0.00 \"CHF\"")].concat());
        let sheet = record(0x0085, &[&words(&[sheet_at, 0, 0])[..], b"\x01\0A"].concat());
        [
            begin(5),
            format,
            style(0),
            style(9),
            style(164),
            sheet,
            record(0x000a, &[]),
        ]
        .concat()
    };
    let mut stream = [globals(globals(0).len() as u16), begin(0x10)].concat();
    for (column, name) in (0..).zip(["sku", "store", "price", "tolerance"]) {
        stream.extend(label(0, column, name));
    }
    stream.extend(label(1, 1, "007"));
    for (row, sku) in [(1, 11.0), (2, 12.0)] {
        stream.extend(
            [
                number(row, 0, 0, sku),
                number(row, 2, 2, 2.5),
                number(row, 3, 1, 0.1),
            ]
            .concat(),
        );
    }
    stream.extend([record(0x00e5, &words(&[1, 1, 2, 1, 1])), record(0x000a, &[])].concat());
    let mut container = cfb::CompoundFile::create(Cursor::new(Vec::new())).unwrap();
    container
        .create_stream("Workbook")
        .unwrap()
        .write_all(&stream)
        .unwrap();
    container.into_inner().into_inner()
}

/// The same as LibreOffice writes them, in a German locale.
pub fn ods() -> Vec<u8> {
    let cell = |attributes: &str, shown: &str| {
        format!("<table:table-cell {attributes}><text:p>{shown}</text:p></table:table-cell>")
    };
    let price = cell(
        r#"office:value-type="currency" office:currency="CHF" office:value="2.5""#,
        "2,50 Fr.",
    ) + &cell(r#"office:value-type="percentage" office:value="0.1""#, "10,00 %");
    let comment = "<office:annotation><text:p>Ask Sales</text:p></office:annotation>";
    let rows = [
        ["sku", "store", "price", "tolerance"]
            .map(|name| cell("", name))
            .concat(),
        cell("", "11") + &cell(r#"table:number-rows-spanned="2""#, &format!("{comment}&#48;07")) + &price,
        cell(r#"office:value-type="float" office:value="12""#, "12,00")
            + "<table:covered-table-cell/>"
            + &price,
    ];
    let rows = rows
        .map(|row| format!("<table:table-row>{row}</table:table-row>"))
        .concat();
    let empty = r#"<table:table-row table:number-rows-repeated="1048573"><table:table-cell table:number-columns-repeated="16384"/></table:table-row>"#;
    let mut archive = zip::ZipWriter::new(Cursor::new(Vec::new()));
    archive
        .start_file("content.xml", zip::write::SimpleFileOptions::default())
        .unwrap();
    write!(
        archive,
        r#"<table:table table:name="A">{rows}{empty}</table:table>"#
    )
    .unwrap();
    archive.finish().unwrap().into_inner()
}

#[test]
fn workbooks_of_excel_97_and_libreoffice_have_formats_and_merged_cells_too() {
    for bytes in [xls(), ods()] {
        assert_eq!(
            add(bytes).list("prices"),
            "007 11 2.50 0.25 CHF | 007 12 2.50 0.25 CHF"
        );
    }
}

#[test]
fn one_date_settles_the_order_for_its_table() {
    let prices = |from: &str, to: &str| format!("sku,price,from,to\n11,1,02/03/2027,\n12,1,{from},{to}");
    let first = |text: String, dates| {
        add_with(
            text,
            Options {
                dates,
                ..Options::default()
            },
        )
        .catalogue
        .prices[0]
            .period
            .from
            .unwrap()
            .to_string()
    };
    assert_eq!(first(prices("", "31/03/2027"), None), "2027-03-02");
    assert_eq!(first(prices("3/31/27", "open"), None), "2027-02-03");
    assert_eq!(first(prices("", ""), Some(DateOrder::MonthFirst)), "2027-02-03");
    assert!(refusal(prices("13/03/2027", "03/31/2027")).contains("--dates day-first"));
}

#[test]
fn prices_come_in_all_currencies() {
    for (cell, wanted) in [
        ("12,90 Kč", "12.90 0.00 CZK"),
        ("kr 25,-", "25.00 0.00"),
        ("25:50 kr", "25.50 0.00"),
        ("1.299 kr.", "1299.00 0.00"),
        ("¥1,980", "1980.00 0.00"),
        ("198円", "198.00 0.00 JPY"),
        ("Rp 12.500", "12500.00 0.00 IDR"),
        ("R$ 4,99", "4.99 0.00 BRL"),
        ("Fr. 2.–", "2.00 0.00"),
        ("1€99", "1.99 0.00 EUR"),
        ("$.99", "0.99 0.00"),
        ("$5 CAD", "5.00 0.00 CAD"),
        ("1 299,50 ₽", "1299.50 0.00 RUB"),
        ("1,50 - 2,50 €", "2.00 0.50 EUR"),
    ] {
        assert_eq!(
            add(format!("sku;price\n11;{cell}")).list("prices"),
            format!("11 {wanted}"),
            "{cell}"
        );
    }
    for cell in ["-1", "1.99 net", "soon", "1,99 £;EUR"] {
        assert!(
            refusal(format!("sku;price;currency\n11;{cell};")).starts_with("a:2: price"),
            "{cell}"
        );
    }
}

#[test]
fn an_offer_is_skipped_with_a_warning_and_empties_no_list() {
    for offer in [
        "2 for 5",
        "3 für 2",
        "2/$5",
        "2+1",
        "2 x 1,99",
        "BOGOF",
        "buy 1 get 1 free",
    ] {
        let added = add(format!("sku;price\n11;{offer}\n12;2"));
        assert_eq!(added.list("prices"), "12 2.00 0.00", "{offer}");
        assert!(added.warnings.contains("were skipped: line 2"));
    }
    assert_eq!(
        read(&[file("a", "sku,price\n11,2 for 5")]).unwrap().kinds,
        BTreeSet::new()
    );
}
