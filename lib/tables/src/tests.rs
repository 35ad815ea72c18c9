use std::assert_matches;
use std::io::Write as _;

use super::*;

/// The columns as `name:kind`, and the rows.
fn read(content: impl AsRef<[u8]>, format: Format) -> Result<(String, Vec<String>), String> {
    let mut file = tempfile::NamedTempFile::new().unwrap();
    file.write_all(content.as_ref()).unwrap();
    let table = Table::open("t", file.path(), format).map_err(|error| error.to_string())?;
    let mut rows = Vec::new();
    let read = table.read(|_, values| {
        rows.push(values.join(" "));
        Ok::<_, FileError>(())
    });
    read.map_err(|error| error.to_string())?;
    let columns = table
        .columns
        .iter()
        .map(|column| format!("{}:{}", column.name, kind_name(column.kind())));
    Ok((Vec::from_iter(columns).join(" "), rows))
}

fn utf16(text: &str) -> Vec<u8> {
    text.encode_utf16().flat_map(u16::to_le_bytes).collect()
}

#[test]
fn one_table_in_many_forms() {
    let plain = "id,text,p\n1,\"Ede, north\",0.5\n2,é,12.25\n";
    let mut gzip = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::fast());
    gzip.write_all(plain.as_bytes()).unwrap();
    let texts = [
        plain,
        "\u{feff}id,text,p\r\n1,\"Ede, north\",0.5\r\n\r\n2,é,12.25",
        "id,text,p\r1,\"Ede, north\",0.5\r2,é,12.25\r",
        "id;text;p\n1;Ede, north;0,5\n;;\n2;é;12,25\n",
        "sep=;\nid;text;p;;\n1;Ede, north;0.5;;\n2;é;12.25;;\n",
        "\"id\"\t\"text\"\t\"p\"\n\"1\"\t\"Ede, north\"\t\"0.5\"\n\"2\"\t\"é\"\t\"12.25\"\n",
        "id, text, p\n1, \"Ede, north\", 0.5\n2, é, 12.25\n",
        "Prompts of March\nid,text,p\n1,\"Ede, north\",0.5\n# none\n2,é,12.25\n",
        "Prompts,,\nSaved,today,\n,,\nid,text,p\n1,\"Ede, north\",0.5\n2,é,12.25\n",
    ];
    let packed = [
        gzip.finish().unwrap(),
        zstd::encode_all(plain.as_bytes(), 1).unwrap(),
    ];
    let encoded = [utf16(plain), utf16(&format!("\u{feff}{plain}"))];
    let csv = texts
        .map(Vec::from)
        .into_iter()
        .chain(packed)
        .chain(encoded)
        .map(|form| (form, Format::Csv));
    let json = [
        "{\"id\":1,\"text\":\"Ede, north\",\"p\":0.5}\r\n\r\n{\"p\":12.25,\"id\":2,\"text\":\"é\"}",
        "[\n {\"id\": 1, \"text\": \"Ede, north\",\n \"p\": 0.5},\n {\"id\": 2, \"text\": \"é\", \"p\": 12.25}\n]\n",
    ];
    let rows = vec!["1 \"Ede, north\" 0.5".to_owned(), "2 \"é\" 12.25".to_owned()];
    for (form, format) in csv.chain(json.map(|text| (text.into(), Format::Json))) {
        let shown = String::from_utf8_lossy(&form);
        assert_eq!(
            read(&form, format),
            Ok(("id:integer text:text p:float".into(), rows.clone())),
            "{shown:?}"
        );
    }
}

#[test]
fn a_column_of_text_gets_another_kind_only_if_no_value_changes() {
    for (cells, separator, kind, first) in [
        ("7 -12", ',', "integer", "7"),
        ("007 12", ',', "text", "\"007\""),
        ("+49 12", ',', "text", "\"+49\""),
        ("12e4 3", ',', "text", "\"12e4\""),
        ("3 1e-05", ',', "float", "3.0"),
        ("18446744073709551615 1", ',', "unsigned", "18446744073709551615"),
        ("18446744073709551616 1", ',', "text", "\"18446744073709551616\""),
        ("9007199254740993 0.5", ',', "text", "\"9007199254740993\""),
        ("TRUE false", ',', "boolean", "true"),
        ("1.234 5.678", ',', "float", "1.234"),
        ("1.234 5.678", ';', "text", "\"1.234\""),
        ("1,234 5,678", '\t', "text", "\"1,234\""),
        ("1,234 0,5", ';', "float", "1.234"),
        ("1.234 0,5", ';', "text", "\"1.234\""),
        ("\"1,5\" \"2,7\"", ',', "text", "\"1,5\""),
    ] {
        let rows = String::from_iter(cells.split(' ').map(|cell| format!("x{separator}{cell}\n")));
        let (columns, rows) = read(format!("a{separator}b\n{rows}"), Format::Csv).unwrap();
        assert_eq!(
            (columns, &*rows[0]),
            (format!("a:text b:{kind}"), &*format!("\"x\" {first}")),
            "{cells}"
        );
    }
}

#[test]
fn a_single_column_in_many_forms() {
    for text in [
        "sep=,\ntext\n\"a, b\"\nc\n",
        "text,\n\"a, b\",\nc,\n",
        "text;;\na, b;;\nc;;\n",
        "text\n\na, b\n\nc\n\n",
    ] {
        let rows = vec!["\"a, b\"".to_owned(), "\"c\"".to_owned()];
        assert_eq!(
            read(text, Format::Csv),
            Ok(("text:text".into(), rows)),
            "{text:?}"
        );
    }
}

#[test]
fn numbers_that_stay_text_and_a_total_get_a_warning() {
    for (text, warning) in [
        (
            "a,n\nx,3\ny,\"1,200\"\nz,4\n",
            "t: the numbers of `n` stay text: line 3 has no plain number",
        ),
        (
            "a;n\nx;1.200\n",
            "t: the numbers of `n` stay text: a point or comma may mean decimals or thousands",
        ),
        (
            "a,n\nx,3\nTotal,3\n",
            "t:3: looks like a total, but is a task too",
        ),
        ("a,n\ntotal,1\n7,\nx,3\n", ""),
    ] {
        let mut file = tempfile::NamedTempFile::new().unwrap();
        file.write_all(text.as_bytes()).unwrap();
        let table = Table::open("t", file.path(), Format::Csv).unwrap();
        assert_eq!(table.warnings.join("\n"), warning);
    }
}

#[test]
fn texts_keep_their_quotes_commas_and_line_breaks() {
    let rows = |text: &str| read(text, Format::Csv).unwrap().1;
    assert_eq!(
        rows("id\ttext\n1\t\"Hello\", she said\n2\t27\" wide\n"),
        [r#"1 "\"Hello\", she said""#, r#"2 "27\" wide""#]
    );
    assert_eq!(
        rows("id,text\n1,\"a\n\n\"\"b\"\"\"\n2,\n"),
        [r#"1 "a\n\n\"b\"""#, "2 null"]
    );
    assert_eq!(
        rows("text\nred, white\nblue\n#1 of all\n"),
        [r#""red, white""#, r#""blue""#, r##""#1 of all""##]
    );
    assert_eq!(
        read(",text\n0,a\n", Format::Csv).unwrap().0,
        "column1:integer text:text"
    );
}

#[test]
fn what_cannot_be_read_for_sure_is_refused_with_its_line() {
    for (text, format, error) in [
        (
            &b"id,text\n1,a\n2,\"b\n3,c\n"[..],
            Format::Csv,
            "t:3: opens a `\"`",
        ),
        (b"id,text\n1,\"a\n2,\"b\"\n", Format::Csv, "t:2: opens a `\"`"),
        (b"id,text\n1,a\n2,b, c\n", Format::Csv, "t:3: has 3 cells"),
        (b"id,text\n1,a\nb\n", Format::Csv, "t:3: has 1 cells"),
        (b"id,text\n1,caf\xe9\n", Format::Csv, "t:2: byte 0xe9"),
        (b"1,a\n2,b\n", Format::Csv, "t:1: looks like a row"),
        (b"text\na,b\nc,d\n", Format::Csv, "t:1: has one cell"),
        (
            b"id,ID\n1,2\n",
            Format::Csv,
            "t: has two columns that are named `ID`",
        ),
        (b"Prompts\n\ntext\na\n", Format::Csv, "t:1: looks like a title"),
        (
            b"```csv\nid,text\n1,a\n```\n",
            Format::Csv,
            "t:1: looks like a title",
        ),
        (b"\n", Format::Csv, "t: is empty"),
        (
            b"{\"a\":1}\n{\"a\":NaN}\n",
            Format::Json,
            "t:2: is no row in JSON",
        ),
        (b"{\"a\":1}\n3\n", Format::Json, "t:2: is no row in JSON"),
        (b"[{\"a\":1},\n{\"a\"", Format::Json, "t:2: is no row in JSON"),
        (b"PAR1 cut off", Format::Parquet, "t: cannot be read"),
    ] {
        let found = read(text, format).unwrap_err();
        assert!(found.starts_with(error), "{found}");
    }
}

#[test]
fn json_keeps_its_digits_and_may_lack_members() {
    let text = "{\"a\":1,\"b\":{\"z\":1,\"y\":[2]}}\n{\"a\":\"x\",\"c\":0.1000000000000000055}\n";
    let rows = vec![
        r#"1 {"z":1,"y":[2]} null"#.to_owned(),
        "\"x\" null 0.1000000000000000055".to_owned(),
    ];
    assert_eq!(
        read(text, Format::Json),
        Ok(("a:json b:json c:float".into(), rows))
    );
}

fn outcome<'a>(row: &'a str, output: Result<&'a str, &'a str>) -> Outcome<'a> {
    Outcome {
        job: 7,
        task: 3,
        uri: "",
        row,
        output,
        version: None,
    }
}

#[test]
fn each_kind_comes_out_of_a_part_as_it_went_in() {
    let values = [
        (Kind::Text, "\"é\\n\""),
        (Kind::Boolean, "false"),
        (Kind::Integer, "-9223372036854775808"),
        (Kind::Unsigned, "18446744073709551615"),
        (Kind::Float, "0.1"),
        (Kind::Json, "{\"z\":[1,null]}"),
        (Kind::Date, "\"1969-12-31\""),
        (Kind::LocalTime, "\"2026-11-22T08:00:00.000001\""),
        (Kind::Timestamp, "\"2026-11-22T08:00:00Z\""),
        (Kind::Bytes, "\"/w==\""),
    ];
    let columns = values.map(|(kind, _)| column(kind_name(kind), kind));
    let row = to_row(values.iter().map(|(kind, value)| (kind_name(*kind), *value)));
    let mut part = Part::new(Schema::new(&columns).unwrap());
    part.push(outcome(&row, Ok("false"))).unwrap();
    part.push(outcome("{}", Err("input: bad"))).unwrap();
    let (names, rows) = read(part.finish().unwrap(), Format::Parquet).unwrap();
    let inputs = values
        .map(|(kind, _)| format!("{0}:{0}", kind_name(kind)))
        .join(" ");
    assert_eq!(
        names,
        format!("id:text {inputs} output:json error:text version:text uri:text job:integer task:integer")
    );
    assert_eq!(
        rows[0],
        format!(
            "\"3\" {} false null null null 7 3",
            values.map(|(_, value)| value).join(" ")
        )
    );
    assert_eq!(
        rows[1],
        format!("\"3\" {}\"input: bad\" null null 7 3", "null ".repeat(11))
    );
}

#[test]
fn an_input_keeps_columns_that_are_named_like_those_of_a_result() {
    let names = ["id", "Output", "input_output", "input_text"].map(name_in_part);
    assert_eq!(names, ["id", "input_Output", "input_input_output", "input_text"]);
}

#[test]
fn a_row_must_fit_its_columns() {
    let schema = Schema::new(&[column("n", Kind::Integer)]).unwrap();
    assert_eq!(
        schema.cells("{\"n\":\"1\"}"),
        Err(RowError::Mismatch("n".into(), "integer"))
    );
    assert_eq!(schema.cells("{\"m\":1}"), Err(RowError::Unknown("m".into())));
    assert_matches!(schema.cells("[1]"), Err(RowError::NoObject(_)));
}
