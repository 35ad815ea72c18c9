//! Tests detectors in all export formats, run as the agent runs them. The test models find red and blue areas; see
//! `detectors/make.py`.

use std::fs;
use std::path::{Path, PathBuf};

use image::{Rgb, RgbImage};
use rebound_agent_protocol::frame::Outcome;
use serde_json::Value;
use sha2::{Digest, Sha256};

use crate::support::recogniser::{Child, can_read_words, recogniser, runtime_is_here};

/// Red with a brightness of 0.8. The test's models report the brightness as their confidence.
const RED: Rgb<u8> = Rgb([204, 0, 0]);
/// Blue of brightness 1.
const BLUE: Rgb<u8> = Rgb([0, 0, 255]);

/// A recogniser with one of the test's models. `more` is added to its section `[objects]`.
fn detector(dir: &Path, export: &str, more: &str) -> PathBuf {
    let folder = dir.join(export);
    fs::create_dir(&folder).unwrap();
    let models = Path::new("tests/detectors");
    let model = fs::read(models.join(format!("{export}.onnx"))).unwrap();
    fs::write(folder.join("model.onnx"), &model).unwrap();
    let sha256 = hex::encode(Sha256::digest(&model));
    let manifest = format!(
        r#"
        format = 1
        name = "{export}"
        kind = "detector"
        [[files]]
        role = "model"
        name = "model.onnx"
        sha256 = "{sha256}"
        [objects]
        export = "{export}"
        width = 64
        height = 64
        classes = ["4711", "price-tag"]
        min_confidence = 0.5
        {more}
        "#
    );
    fs::write(folder.join("manifest.toml"), manifest).unwrap();
    folder
}

/// A black photo with rectangles: their colour, left, top, right and bottom.
fn photo(dir: &Path, (width, height): (u32, u32), things: &[(Rgb<u8>, [u32; 4])]) -> PathBuf {
    let mut photo = RgbImage::new(width, height);
    for (colour, [left, top, right, bottom]) in things {
        for (x, y) in (*left..*right).flat_map(|x| (*top..*bottom).map(move |y| (x, y))) {
            photo.put_pixel(x, y, *colour);
        }
    }
    let path = dir.join("photo.png");
    photo.save(&path).unwrap();
    path
}

fn result(child: &mut Child, photo: &Path) -> Value {
    match child.ask(photo) {
        Outcome::Ok(value) => value,
        Outcome::Error(failure) => panic!("{failure}"),
    }
}

/// Checks the class, confidence and box of each object. The sides of a box may be off by `pixel` pixels of the photo.
fn check(result: &Value, expected: &[(&str, f64, [i64; 4])], pixel: i64) {
    let objects = result["objects"].as_array().unwrap();
    assert_eq!(objects.len(), expected.len(), "{result}");
    for (class, confidence, area) in expected {
        let fits = |object: &&Value| {
            let found: [i64; 4] = serde_json::from_value(object["box"].clone()).unwrap();
            object["class"] == *class
                && (object["confidence"].as_f64().unwrap() - confidence).abs() < 0.001
                && found.iter().zip(area).all(|(a, b)| (a - b).abs() <= pixel)
        };
        assert_eq!(
            objects.iter().filter(fits).count(),
            1,
            "{class} at {area:?} in {result}"
        );
    }
}

#[test]
fn every_export_format_gives_the_same_objects() {
    if !runtime_is_here() {
        return;
    }
    let dir = tempfile::tempdir().unwrap();
    let photo = photo(
        dir.path(),
        (160, 120),
        &[(RED, [20, 10, 60, 50]), (BLUE, [80, 60, 150, 110])],
    );
    for export in [
        "yolov5",
        "yolov8",
        "yolov10",
        "yolox",
        "rt-detr",
        "ultralytics-rt-detr",
        "rf-detr",
        "detr",
    ] {
        let mut child = Child::ready(&detector(dir.path(), export, ""), 1);
        let found = result(&mut child, &photo);
        check(
            &found,
            &[
                ("4711", 0.8, [20, 10, 60, 50]),
                ("price-tag", 1.0, [80, 60, 150, 110]),
            ],
            4,
        );
        assert_eq!(
            (&found["kind"], &found["dropped"]),
            (&"objects".into(), &0.into()),
            "{export}"
        );
        assert_eq!(
            (&found["photo"]["width"], &found["photo"]["height"]),
            (&160.into(), &120.into()),
            "{export}"
        );
    }
}

#[test]
fn a_result_says_whether_the_detector_knows_displays() {
    if !runtime_is_here() {
        return;
    }
    let dir = tempfile::tempdir().unwrap();
    let photo = photo(dir.path(), (160, 120), &[]);
    let folder = detector(dir.path(), "yolov8", "");
    let file = folder.join("manifest.toml");
    let manifest = fs::read_to_string(&file).unwrap();
    for (class, knows) in [("price-tag", false), ("display", true)] {
        fs::write(&file, manifest.replace("price-tag", class)).unwrap();
        let found = result(&mut Child::ready(&folder, 1), &photo);
        check(&found, &[], 0);
        assert_eq!(found["finds_displays"], knows, "{class}");
    }
}

#[test]
fn a_wide_photo_is_searched_in_tiles_and_nothing_is_found_twice() {
    if !runtime_is_here() {
        return;
    }
    let dir = tempfile::tempdir().unwrap();
    // Three tiles of 100 pixels start at 0, 80 and 160, so neighbours share 20 pixels. The model finds one red object
    // on each tile. The first object here is on both the first and the second tile.
    let things = [[82, 40, 98, 60], [200, 10, 240, 90]];
    let photo = photo(dir.path(), (260, 100), &things.map(|area| (RED, area)));
    let mut child = Child::ready(
        &detector(dir.path(), "yolov8", "tiles = 1\ntile_overlap = 0.2"),
        1,
    );
    check(
        &result(&mut child, &photo),
        &[("4711", 0.8, [82, 40, 98, 60]), ("4711", 0.8, [200, 10, 240, 90])],
        2,
    );
}

#[test]
fn a_manifest_that_does_not_fit_the_model_is_refused_at_the_start() {
    if !runtime_is_here() {
        return;
    }
    let dir = tempfile::tempdir().unwrap();
    let folder = detector(dir.path(), "yolov5", "");
    let manifest = folder.join("manifest.toml");
    let right = fs::read_to_string(&manifest).unwrap();
    for (from, to, said) in [
        (
            r#"export = "yolov5""#,
            r#"export = "detr""#,
            "no output \"pred_boxes\"",
        ),
        (r#"["4711", "price-tag"]"#, r#"["4711"]"#, "no side of 6"),
        ("width = 64", "width = 96", "images"),
    ] {
        fs::write(&manifest, right.replace(from, to)).unwrap();
        let (message, code) = Child::fatal(&folder, &[]);
        assert!(message.contains(said) && code == Some(1), "{to}: {message}");
    }
}

#[test]
fn a_detector_with_the_models_of_shelf_text_finds_words_too() {
    let words = recogniser("shelf-text");
    if !can_read_words("shelf-text") {
        return;
    }
    let dir = tempfile::tempdir().unwrap();
    let folder = detector(dir.path(), "yolov8", "");
    // Append the end of the manifest of `shelf-text`: its files, and its sections `[detector]` and `[reader]`.
    let manifest = fs::read_to_string(words.join("manifest.toml")).unwrap();
    let files = &manifest[manifest.find("[[files]]").unwrap()..];
    let own = fs::read_to_string(folder.join("manifest.toml")).unwrap();
    fs::write(folder.join("manifest.toml"), format!("{own}\n{files}")).unwrap();
    for model in ["det.onnx", "rec.onnx"] {
        fs::copy(words.join(model), folder.join(model)).unwrap();
    }
    let photo = photo(dir.path(), (160, 120), &[(RED, [20, 10, 60, 50])]);
    let found = result(&mut Child::ready(&folder, 1), &photo);
    check(&found, &[("4711", 0.8, [20, 10, 60, 50])], 4);
    assert!(found["words"].is_array(), "{found}");
}

/// Replaces a text in the manifest of a recogniser.
fn edit(folder: &Path, from: &str, to: &str) {
    let file = folder.join("manifest.toml");
    fs::write(&file, fs::read_to_string(&file).unwrap().replace(from, to)).unwrap();
}

#[test]
fn the_unused_column_of_rf_detr_may_be_any() {
    if !runtime_is_here() {
        return;
    }
    // The model is certain of its last column for each box, and of the second one for the blue box.
    for (classes, of_red, confidence) in [
        (r#""", "4711", "last""#, "last", 1.0),
        (r#""4711", "tag", """#, "4711", 0.8),
    ] {
        let dir = tempfile::tempdir().unwrap();
        let photo = photo(
            dir.path(),
            (64, 64),
            &[(RED, [8, 8, 24, 24]), (BLUE, [40, 40, 60, 60])],
        );
        let folder = detector(dir.path(), "rf-detr", "");
        edit(&folder, r#""4711", "price-tag""#, classes);
        let found = result(&mut Child::ready(&folder, 1), &photo);
        let of_blue = if of_red == "last" { "4711" } else { "tag" };
        check(
            &found,
            &[
                (of_red, confidence, [8, 8, 24, 24]),
                (of_blue, 1.0, [40, 40, 60, 60]),
            ],
            2,
        );
    }
}

#[test]
fn a_model_that_was_exported_in_another_way_is_refused_with_the_remedy() {
    if !runtime_is_here() {
        return;
    }
    for (model, export, remedy) in [
        (
            "ultralytics-rt-detr",
            "yolov10",
            r#"export = "ultralytics-rt-detr""#,
        ),
        (
            "ultralytics-rt-detr",
            "rt-detr",
            r#"export = "ultralytics-rt-detr""#,
        ),
        ("two-files", "yolov10", "external_data=False"),
    ] {
        let dir = tempfile::tempdir().unwrap();
        let folder = detector(dir.path(), model, "");
        edit(
            &folder,
            &format!("export = \"{model}\""),
            &format!("export = \"{export}\""),
        );
        let (message, _) = Child::fatal(&folder, &[]);
        assert!(message.contains(remedy), "{model} as {export}: {message}");
    }
}
