//! Which tasks come of paths, folders, patterns, lists and tables.

use rebound_core::limits::URI_BYTES_MAX;

use super::*;

fn inputs(collector: PhotoCollector) -> Vec<String> {
    collector.finish().0.inputs().unwrap().flatten().collect()
}

/// The URI of the photo that `text` names. Relative paths are resolved against `base`.
fn one(base: &Path, text: &str) -> Result<String, String> {
    let mut collector = PhotoCollector::new(base.to_path_buf(), None, Rows::Kept);
    let added = collector.add(&Photos::Any(text.into()));
    added
        .map(|()| inputs(collector).concat())
        .map_err(|error| error.message)
}

#[test]
fn paths_become_uris() {
    let dir = tempfile::tempdir().expect("a directory");
    let base = file_uri(dir.path());
    let file = |name: &str| {
        let path = dir.path().join(name);
        fs::create_dir_all(path.parent().expect("a folder")).expect("a folder");
        fs::write(&path, "x").expect("a file");
        path.display().to_string()
    };
    let whole = file("b.jpg");
    for (text, wanted) in [
        (whole.as_str(), "b.jpg"),
        ("b.jpg", "b.jpg"),
        ("./x/./b c#1.jpg", "x/b%20c%231.jpg"),
        ("x\\b c#1.jpg", "x/b%20c%231.jpg"),
        ("100%.jpg", "100%25.jpg"),
        ("é.jpg", "%C3%A9.jpg"),
        ("a b://c.jpg", "a%20b%3A/c.jpg"),
    ] {
        if !text.contains('\\') && text != whole {
            file(text);
        }
        assert_eq!(one(dir.path(), text), Ok(format!("{base}/{wanted}")), "{text}");
    }
    for text in [
        "file:///a/b%20c.jpg",
        "https://h/a.jpg?sign=x",
        "s3://shelf/a b%20.jpg",
    ] {
        assert_eq!(one(dir.path(), text).as_deref(), Ok(text));
    }
}

#[test]
fn paths_without_a_photo_are_refused() {
    let dir = tempfile::tempdir().expect("a directory");
    fs::create_dir(dir.path().join("sub")).expect("a folder");
    fs::write(dir.path().join("list"), "x").expect("a list");
    let wrong = |text: &str| {
        fs::write(dir.path().join("list"), text).expect("a list");
        one(dir.path(), "list").expect_err(text)
    };
    assert!(wrong("gone.jpg").ends_with("/gone.jpg: no such file or directory"));
    assert!(wrong("sub").ends_with("/sub is a folder, not a photo"));
    assert!(wrong("gone.jpg,Ede").contains("write a header that calls one `photo`"));
    assert!(wrong("C:\\photos\\1.jpg").starts_with("C:\\photos\\1.jpg is a Windows path"));
}

#[test]
fn other_uris_are_refused() {
    let table = [
        (
            "ftp://host/a.jpg",
            "ftp:// is not supported; file://, http://, https:// and s3:// are",
        ),
        (
            "s3://shelf",
            "needs a bucket and a literal key: s3://shelf-photos/visits/1.jpg",
        ),
        (
            "https:///a.jpg",
            "https:// needs a host: https://photos.example/1.jpg",
        ),
        (
            "file://host/a.jpg",
            "a file:// URI needs an absolute path: file:///folder/photo.jpg",
        ),
        (
            "file:///a b.jpg",
            "a URI with a space or control character; write %20, or give the plain path",
        ),
        ("", "is empty; write a path, a file:// URI or a URL"),
    ];
    for (text, message) in table {
        assert_eq!(one(Path::new("/base"), text), Err(message.into()), "{text}");
    }
}

#[test]
fn directories_globs_and_lists() {
    let dir = tempfile::tempdir().expect("a directory");
    let at = |name: &str| dir.path().join(name);
    fs::create_dir_all(at("sub/.hidden")).expect("folders");
    for name in [
        "b.JPG",
        "a [1].png",
        "note.txt",
        "sub/c.webp",
        ".d.jpg",
        "sub/.hidden/e.jpg",
    ] {
        fs::write(at(name), "x").expect("a file");
    }
    fs::write(at("list"), "# shelf 12\nb.JPG\n\n  file:///elsewhere/x.jpg\n").expect("a list");
    let base = file_uri(dir.path());
    let gather = |photos: &Photos| {
        let mut gather = PhotoCollector::new(dir.path().to_path_buf(), None, Rows::Kept);
        gather.add(photos).map(|()| inputs(gather))
    };
    let wanted = [
        format!("{base}/a%20%5B1%5D.png"),
        format!("{base}/b.JPG"),
        format!("{base}/sub/c.webp"),
    ];
    assert_eq!(gather(&Photos::Dir(".".into())).as_deref(), Ok(&wanted[..]));
    assert_eq!(
        gather(&Photos::Glob("*/*.webp".into())).as_deref(),
        Ok(&wanted[2..])
    );
    let listed = [format!("{base}/b.JPG"), "file:///elsewhere/x.jpg".to_string()];
    assert_eq!(gather(&Photos::List("list".into())).as_deref(), Ok(&listed[..]));

    let message = |photos: &Photos| gather(photos).expect_err("nothing to find").to_string();
    assert_eq!(message(&Photos::Glob("*.gif".into())), "no file matches *.gif");
    assert!(message(&Photos::Glob("a[".into())).starts_with("a[ is not a pattern: "));
    assert!(message(&Photos::Dir("sub/.hidden/none".into())).contains("cannot be read: No such file"));
    fs::write(at("list"), "b.JPG\nftp://b/c\n").expect("a list");
    let file = at("list").display().to_string();
    let wanted = format!("{file}:2:1: ftp:// is not supported; file://, http://, https:// and s3:// are");
    assert_eq!(message(&Photos::List("list".into())), wanted);
}

#[test]
fn what_is_no_photo_is_counted_and_a_photo_is_taken_whatever_its_extension() {
    let dir = tempfile::tempdir().expect("a directory");
    let jpeg = "1.jpg 7f3a9c 2.upload ._1.jpg 3.jpg.part Thumbnails/1.jpg @eaDir/1.jpg".split(' ');
    let jpeg = jpeg.map(|name| (name, &b"\xff\xd8\xff\xe0\0\x10JFIF\0\x01"[..]));
    let other = ["visit.json", "Thumbs.db", "1.MOV"].map(|name| (name, &b"something else"[..]));
    for (name, content) in jpeg.chain(other) {
        let path = dir.path().join("visit").join(name);
        fs::create_dir_all(path.parent().expect("a folder")).expect("a folder");
        fs::write(path, content).expect("a file");
    }
    let collect = |text: &str| {
        let mut collector = PhotoCollector::new(dir.path().to_path_buf(), None, Rows::Kept);
        collector.add(&Photos::Any(text.into())).expect(text);
        let (mut tasks, notes) = collector.finish();
        let uris = Vec::from_iter(tasks.inputs().unwrap().flatten());
        let folder = format!("{}/visit/", file_uri(dir.path()));
        (uris.join(" ").replace(&folder, ""), notes)
    };
    let files =
        "5 files skipped: 1 .db, no photo; 1 .json, no photo; 1 .mov, no photo; 1 hidden; 1 unfinished copy";
    let (photos, notes) = collect("visit");
    assert_eq!(photos, "1.jpg 2.upload 7f3a9c");
    assert_eq!(notes, [files, "2 folders skipped: 2 thumbnail"]);
    assert_eq!(collect("visit/*"), (photos, vec![files.to_owned()]));
    assert_eq!(collect("visit/**/*.jpg").0, "1.jpg");
    // What the user names is taken.
    assert_eq!(collect("visit/*.json").0, "visit.json");
    assert_eq!(collect("visit/Thumbnails/*").0, "Thumbnails/1.jpg");
    assert_eq!(collect("visit/Thumbnails").0, "Thumbnails/1.jpg");
}

#[test]
fn the_length_of_a_uri_is_bounded() {
    let mut collector = PhotoCollector::new("/".into(), None, Rows::Kept);
    let head = "file:///";
    let longest = format!("{head}{}", "x".repeat(URI_BYTES_MAX - head.len()));
    collector
        .add(&Photos::Any(longest.clone()))
        .expect("at the limit");
    let error = collector
        .add(&Photos::Any(format!("{longest}x")))
        .expect_err("one over");
    assert_eq!(error.to_string(), "a URI of 4097 bytes; at most 4096 are allowed");
}

/// The inputs that a source gives in a folder with these files, without that folder's name; or the error.
fn tasks_of(
    files: &[(&str, &str)],
    source: &str,
    endings: Option<&[&str]>,
    rows: Rows,
) -> Result<(Vec<String>, Vec<String>), String> {
    let dir = tempfile::tempdir().expect("a directory");
    files
        .iter()
        .for_each(|(name, text)| fs::write(dir.path().join(name), text).expect("a file"));
    let takes = endings.map(|endings| Inputs {
        endings: endings.iter().map(|ending| (*ending).to_owned()).collect(),
    });
    let mut collector = PhotoCollector::new(dir.path().to_owned(), takes, rows);
    let short = |text: &str| {
        text.replace(&format!("{}/", file_uri(dir.path())), "")
            .replace(&format!("{}/", dir.path().display()), "")
    };
    collector
        .add(&Photos::Any(source.into()))
        .map_err(|error| short(&error.to_string()))?;
    let (mut tasks, notes) = collector.finish();
    let inputs = tasks
        .inputs()
        .unwrap()
        .map(|input| short(&input.unwrap()))
        .collect();
    Ok((inputs, notes))
}

#[test]
fn a_row_keeps_its_columns_and_needs_no_file() {
    let read = |name, text, endings| {
        tasks_of(
            &[("a.jpg", "x"), ("a.wav", "x"), (name, text)],
            name,
            endings,
            Rows::Kept,
        )
        .map(|found| found.0.join(" "))
    };
    let cases: [(&str, &str, Option<&[&str]>, &str); 8] = [
        (
            "t.csv",
            "sku;Photo\n007;a.jpg\n",
            None,
            "a.jpg\t{\"sku\":\"007\",\"Photo\":\"a.jpg\"}",
        ),
        (
            "t.txt",
            "{\"n\": 1.50, \"url\": \"https://a/b?sig=1\"}\n",
            None,
            "https://a/b?sig=1\t{\"n\":1.50,\"url\":\"https://a/b\"}",
        ),
        ("t.csv", "text\na cat\n", None, "\t{\"id\":1,\"text\":\"a cat\"}"),
        (
            "t.csv",
            "id,url\n7,https://a/\n",
            Some(&[]),
            "\t{\"id\":7,\"url\":\"https://a/\"}",
        ),
        (
            "t.csv",
            "who,call\nEde,a.wav\n",
            Some(&["wav"]),
            "a.wav\t{\"who\":\"Ede\",\"call\":\"a.wav\"}",
        ),
        ("t.csv", "a.jpg\n", None, "a.jpg"),
        ("t.csv", "photo\na.jpg\n", None, "a.jpg"),
        ("t.jsonl", "{\"uri\": \"a.jpg\"}\n", None, "a.jpg"),
    ];
    for (name, text, endings, wanted) in cases {
        assert_eq!(read(name, text, endings).as_deref(), Ok(wanted), "{text:?}");
    }
    assert!(
        read("t.csv", "who\nEde\n", Some(&["wav"]))
            .unwrap_err()
            .contains("has no column with the files")
    );
    assert!(
        read("t.csv", "n,file\n1,a.jpg\n2,\n", None)
            .unwrap_err()
            .starts_with("t.csv:3: has no file")
    );
    let commented = read("t.jsonl", "// saved today\n{\"n\": 1}\n", Some(&[]));
    assert!(commented.unwrap_err().starts_with("t.jsonl:1: is no row in JSON"));
    let (_, notes) = tasks_of(
        &[("t.csv", "a,n\nx,1\ny,n/a\nz,2\n")],
        "t.csv",
        Some(&[]),
        Rows::Kept,
    )
    .unwrap();
    assert!(
        notes[1].starts_with("Warning") && notes[1].contains("t.csv: the numbers of `n` stay text"),
        "{notes:?}"
    );
}

#[test]
fn columns_are_never_left_out_in_silence() {
    let read = |text, rows| tasks_of(&[("a.jpg", "x"), ("t.csv", text)], "t.csv", None, rows);
    let (ragged, clean) = ("photo,shop\na.jpg,Ede,closed\n", "photo,shop\na.jpg,Ede\n");
    for (text, rows) in [
        (ragged, Rows::Kept),
        (clean, Rows::Dropped("a visit has no rows")),
    ] {
        let (inputs, notes) = read(text, rows).unwrap();
        assert_eq!(inputs, ["a.jpg"]);
        assert!(
            notes[0].starts_with("Warning") && notes[0].contains("left out"),
            "{notes:?}"
        );
    }
    assert!(
        read(ragged, Rows::Needed)
            .unwrap_err()
            .starts_with("t.csv:2: has 3 cells")
    );
}

#[test]
fn the_manifest_says_which_files_of_a_folder_are_tasks() {
    let files = [("a.jpg", "x"), ("b.WAV", "x"), ("c.csv", "id\n1\n")];
    let read = |source, endings| {
        tasks_of(&files, source, Some(endings), Rows::Kept)
            .unwrap()
            .0
            .join(" ")
            .replace("./", "")
    };
    assert_eq!(read(".", &["wav"]), "b.WAV");
    assert_eq!(read("*", &["wav"]), "b.WAV");
    assert_eq!(read("c.csv", &["csv"]), "c.csv");
    assert_eq!(read(".", &["*"]), "a.jpg b.WAV c.csv");
    assert_eq!(read(".", &[]), "\t{\"id\":1}");
}
