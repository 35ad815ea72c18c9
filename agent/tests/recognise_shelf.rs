//! The recogniser `shelf` as a process, with the models that ship.

use std::path::{Path, PathBuf};

use image::{Rgb, RgbImage, imageops};
use rebound_agent_protocol::frame::{Action, Outcome};
use rebound_agent_protocol::gallery::{Entry, Gallery, PictureKind};
use serde_json::Value;

use crate::support::recogniser::{Child, can_read_words, recogniser};

fn shelf() -> Option<Child> {
    if !can_read_words("shelf") {
        return None;
    }
    Some(Child::ready(&recogniser("shelf"), 1))
}

fn asked(child: &mut Child, action: Action, path: &Path) -> Value {
    match child.ask_to(action, path) {
        Outcome::Ok(value) => value,
        Outcome::Error(failure) => panic!("{}: {failure}", path.display()),
    }
}

/// The action that reads a photo with these pack shots. The name of each file is its SKU; `foreign` has none.
fn with_pictures(child: &mut Child, pictures: &[PathBuf], folder: &Path) -> Action {
    let kind = PictureKind::PackShot;
    let entry = |path: &PathBuf| Entry {
        sku: path.file_stem().unwrap().to_str().unwrap().replace("foreign", ""),
        picture: "0".repeat(64),
        kind,
        descriptor: hex::decode(asked(child, Action::Describe(kind), path).as_str().unwrap()).unwrap(),
    };
    let entries = pictures.iter().map(entry).collect();
    Action::RecogniseWith(Gallery { entries }.write(&folder.join("gallery")).unwrap())
}

fn packs(result: &Value) -> Vec<&Value> {
    let objects = result["objects"].as_array().unwrap().iter();
    objects.filter(|object| object["class"] == "product").collect()
}

fn edges(object: &Value) -> [u32; 4] {
    serde_json::from_value(object["box"].clone()).unwrap()
}

fn overlap(a: [u32; 4], b: [u32; 4]) -> f64 {
    let size = |[left, top, right, bottom]: [u32; 4]| {
        f64::from(right.saturating_sub(left) * bottom.saturating_sub(top))
    };
    let common = size([a[0].max(b[0]), a[1].max(b[1]), a[2].min(b[2]), a[3].min(b[3])]);
    common / (size(a) + size(b) - common)
}

#[test]
fn a_picture_names_its_packs_only_while_its_gallery_is_in_use() {
    let Some(mut child) = shelf() else { return };
    let folder = tempfile::tempdir().unwrap();
    let photo = rebound_needs::root().join("agent/assets/shelves/shelf-0001.jpg");
    let plain = asked(&mut child, Action::Recognise, &photo);
    let pack = *packs(&plain)
        .iter()
        .find(|pack| pack["group"].is_number())
        .expect("equal packs");
    let [left, top, right, bottom] = edges(pack);
    let cut = image::open(&photo)
        .unwrap()
        .crop_imm(left, top, right - left, bottom - top);
    let mut shot = RgbImage::from_pixel(900, 900, Rgb([255; 3]));
    imageops::replace(&mut shot, &cut.to_rgb8(), 200, 100);
    let picture = folder.path().join("4711.png");
    shot.save(&picture).unwrap();

    let action = with_pictures(&mut child, &[picture], folder.path());
    let named = asked(&mut child, action, &photo);
    let is_named = |other: &&Value| {
        other["candidates"][0]["score"]
            .as_f64()
            .is_some_and(|score| score > 0.9)
    };
    let (equal, others): (Vec<&Value>, Vec<&Value>) = packs(&named)
        .iter()
        .partition(|other| other["group"] == pack["group"]);
    assert!(equal.len() > 1 && equal.iter().all(is_named), "{named}");
    assert!(
        others.iter().filter(|other| is_named(other)).count() * 3 < others.len(),
        "{named}"
    );
    assert!(named["gallery"].is_string());
    assert_eq!(asked(&mut child, Action::Recognise, &photo), plain);

    let foreign = folder.path().join("foreign.png");
    shot.save(&foreign).unwrap();
    let action = with_pictures(&mut child, &[foreign], folder.path());
    assert_eq!(asked(&mut child, action, &photo), plain);
}

#[test]
fn pictures_and_photos_of_odd_shapes_have_no_packs() {
    let Some(mut child) = shelf() else { return };
    let folder = tempfile::tempdir().unwrap();
    for (width, height) in [(1, 1), (1, 3000), (3000, 2), (640, 480)] {
        let path = folder.path().join("blank.png");
        RgbImage::from_pixel(width, height, Rgb([200; 3]))
            .save(&path)
            .unwrap();
        let action = with_pictures(&mut child, std::slice::from_ref(&path), folder.path());
        let result = asked(&mut child, action, &path);
        assert!(packs(&result).is_empty(), "{width} × {height}: {result}");
    }
}

#[test]
fn most_packs_on_a_real_shelf_are_found_and_have_a_likely_product() {
    let Some(crisps) = rebound_needs::data("shelves/crisps") else {
        return;
    };
    let Some(mut child) = shelf() else { return };
    let folder = tempfile::tempdir().unwrap();
    let pictures = std::fs::read_dir(crisps.join("packshots")).unwrap();
    let pictures: Vec<PathBuf> = pictures.map(|entry| entry.unwrap().path()).collect();
    let action = with_pictures(&mut child, &pictures, folder.path());
    let name = "IMG_1866_chips_frame_00065.jpg";
    let result = asked(&mut child, action, &crisps.join("photos").join(name));

    let truth: Value = serde_json::from_slice(&std::fs::read(crisps.join("truth.json")).unwrap()).unwrap();
    let (wanted, found) = (packs(&truth[name]), packs(&result));
    let partner = |pack: &&Value| {
        found
            .iter()
            .find(|other| overlap(edges(pack), edges(other)) >= 0.5)
    };
    let hits: Vec<_> = wanted.iter().filter_map(partner).collect();
    let likely = hits
        .iter()
        .filter(|pack| pack["candidates"][0]["score"].as_f64() > Some(0.5))
        .count();
    assert!(
        hits.len() * 10 >= wanted.len() * 8,
        "{} of {}",
        hits.len(),
        wanted.len()
    );
    assert!(
        found.len() < wanted.len() * 2,
        "{} for {}",
        found.len(),
        wanted.len()
    );
    assert!(likely * 2 > hits.len(), "{likely} of {}", hits.len());
}

/// Runs `rebound-agent fetch` beside `shelf` in this folder. The error is what the program said.
fn fetch(folder: &Path, from: Option<&Path>) -> Result<(), String> {
    if !folder.join("shelf").exists() {
        std::os::unix::fs::symlink(recogniser("shelf"), folder.join("shelf")).unwrap();
    }
    let mut command = std::process::Command::new(env!("CARGO_BIN_EXE_rebound-agent"));
    command
        .args(["fetch", "shelf-large", "--recognisers"])
        .arg(folder);
    let done = command
        .args(from.map(|from| format!("--from={}", from.display())))
        .output()
        .unwrap();
    done.status
        .success()
        .then_some(())
        .ok_or(String::from_utf8(done.stderr).unwrap())
}

#[test]
fn other_files_than_the_published_ones_make_no_recogniser() {
    if !can_read_words("shelf") {
        return;
    }
    let folder = tempfile::tempdir().unwrap();
    let folder = folder.path();
    std::fs::write(folder.join("tokenizer.model"), "cut off").unwrap();
    let said = fetch(folder, Some(folder)).unwrap_err();
    assert!(said.contains("tokenizer.model has 7 bytes"), "{said}");
    assert!(!folder.join("shelf-large/manifest.toml").exists());
}

#[test]
#[ignore = "downloads 1.5 GB: make test-large"]
fn shelf_large_is_converted_once_and_knows_packs_by_their_names_on_any_number_of_cores() {
    let Some(crisps) = rebound_needs::data("shelves/crisps") else {
        return;
    };
    let folder = tempfile::tempdir().unwrap();
    let folder = folder.path();
    fetch(folder, None).unwrap();
    fetch(folder, Some(&folder.join("nowhere"))).unwrap();
    let (mut child, kind) = (Child::ready(&folder.join("shelf-large"), 1), PictureKind::Name);
    let entries = ["Estrella potato chips", "Orange juice", "Shampoo"].map(|name| {
        std::fs::write(folder.join("name"), name).unwrap();
        let described = asked(&mut child, Action::Describe(kind), &folder.join("name"));
        let descriptor = hex::decode(described.as_str().unwrap()).unwrap();
        Entry {
            sku: name.into(),
            picture: String::new(),
            kind,
            descriptor,
        }
    });
    let gallery = Gallery {
        entries: entries.into(),
    };
    let action = Action::RecogniseWith(gallery.write(&folder.join("gallery")).unwrap());
    let photo = crisps.join("photos/IMG_1866_chips_frame_00065.jpg");
    let result = asked(&mut child, action.clone(), &photo);
    let best = packs(&result).into_iter().map(|pack| &pack["candidates"][0]);
    let likely: Vec<_> = best.filter(|best| best["score"].as_f64() > Some(0.5)).collect();
    assert!(
        likely.len() >= 10 && likely.iter().all(|best| best["sku"] == "Estrella potato chips"),
        "{result}"
    );
    child.spare_slots = 3;
    assert_eq!(asked(&mut child, action, &photo), result);
}
