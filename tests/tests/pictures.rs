//! Pictures of products, from their import to one that is learnt from an answer, and its removal.

use std::fs;

use image::{ImageFormat, Rgb, RgbImage};
use rebound_tests::cluster::Cluster;
use rebound_tests::{photo, recogniser};
use serde_json::{Value, json};

/// Width of a pack on the photo, in pixels. Its height is twice that.
const WIDTH: u32 = 100;
/// The colours of the six packs on the photo. The recogniser is in doubt about the last two.
const PACKS: [[u8; 3]; 6] = [RED, RED, RED, RED, GREEN, BLUE];
const RED: [u8; 3] = [220, 0, 0];
const GREEN: [u8; 3] = [0, 220, 0];
const BLUE: [u8; 3] = [0, 0, 220];

const PRODUCTS: &str = "sku,name,brand,category,picture\n\
    1,Kefir,Alm,Dairy,\n2,Quark,Alm,Dairy,Shots\\QUARK.png\n3,Skyr,Alm,Dairy,\n4,Tofu,Alm,Dairy,gone.jpg\n";

fn write(cluster: &Cluster, name: &str, bytes: impl AsRef<[u8]>) {
    let path = cluster.dir().join(name);
    fs::create_dir_all(path.parent().unwrap()).unwrap();
    fs::write(path, bytes).unwrap();
}

fn paint(cluster: &Cluster, name: &str, colour: [u8; 3]) {
    let picture = RgbImage::from_pixel(40, 80, Rgb(colour));
    picture.save(cluster.dir().join(name)).unwrap();
}

/// Runs a command, whose words are separated by spaces, in the cluster's folder.
#[track_caller]
fn run(cluster: &Cluster, command: &str) -> Value {
    cluster.json(0, &command.split(' ').collect::<Vec<_>>())
}

#[track_caller]
fn learnt(cluster: &Cluster) -> Vec<Value> {
    serde_json::from_value(run(cluster, "catalogue pictures list --learnt")).unwrap()
}

#[track_caller]
fn assert_colour(cluster: &Cluster, picture: &Value, wanted: [u8; 3]) {
    let id = picture["id"].as_str().unwrap();
    run(cluster, &format!("catalogue pictures save {id} saved"));
    let saved = image::load_from_memory(&fs::read(cluster.dir().join("saved")).unwrap()).unwrap();
    let colour = saved.to_rgb8().get_pixel(20, 40).0;
    assert!(
        colour.iter().zip(wanted).all(|(a, b)| a.abs_diff(b) < 10),
        "{colour:?}"
    );
}

fn import(cluster: &Cluster) {
    write(cluster, "products.csv", PRODUCTS);
    write(cluster, "rules.csv", "sku,min_facings\n1,1\n2,1\n");
    write(cluster, "shots/1_2.jpg", photo::cut_short(ImageFormat::Jpeg));
    for (name, colour) in [("001", RED), ("quark", GREEN), ("3-front", RED), ("9", BLUE)] {
        paint(cluster, &format!("shots/{name}.png"), colour);
    }
    let command = "catalogue import products.csv rules.csv --pictures shots";
    let dry = run(cluster, &format!("{command} --dry-run"));
    let done = run(cluster, command);
    assert_eq!((&dry["revision"], &done["revision"]), (&Value::Null, &json!(1)));
    let wanted = json!({
        "read": 3,
        "new": 2,
        "problems": [
            {"sku": "1", "picture": "shots/1_2.jpg", "problem": "is cut short"},
            {"sku": "4", "picture": "gone.jpg", "problem": "does not exist"},
        ],
        "unmatched": ["shots/9.png"],
        "without": ["4"],
        "alike": [["1", "3"]],
    });
    assert_eq!((&dry["pictures"], &done["pictures"]), (&wanted, &wanted));
    let again = run(cluster, command);
    assert_eq!(
        (&again["revision"], &again["pictures"]["new"]),
        (&Value::Null, &json!(0))
    );

    // A picture that comes alone is compared with the stored ones.
    write(cluster, "more/notes.txt", "");
    paint(cluster, "more/4.png", GREEN);
    let more = run(cluster, "catalogue import --pictures more");
    assert_eq!(more["pictures"]["alike"], json!([["1", "3"], ["2", "4"]]));
    let tofu = run(cluster, "catalogue pictures list --sku 4");
    assert_colour(cluster, &tofu[0], GREEN);
    let removed = run(
        cluster,
        &format!("catalogue pictures remove {}", tofu[0]["id"].as_str().unwrap()),
    );
    assert_eq!(removed["revision"], 3);
}

/// Submits the visits `monday` and `tuesday`, whose reports ask about product 2.
fn visit(cluster: &mut Cluster) {
    let photo = RgbImage::from_fn(6 * WIDTH, 2 * WIDTH, |x, _| Rgb(PACKS[(x / WIDTH) as usize]));
    photo.save(cluster.dir().join("shelf.png")).unwrap();
    let objects = (0_u32..).zip(PACKS).map(|(at, colour)| {
        let candidates = match colour {
            GREEN => json!([{"sku": "2", "score": 0.15}]),
            BLUE => json!([{"sku": "3", "score": 0.1}, {"sku": "2", "score": 0.06}]),
            _ => json!([{"sku": "1", "score": 0.99}]),
        };
        let area = [at * WIDTH, 0, (at + 1) * WIDTH, 2 * WIDTH];
        json!({"class": "product", "confidence": 0.9, "box": area, "candidates": candidates})
    });
    let result = json!({"kind": "objects", "gallery": "0".repeat(64), "objects": objects.collect::<Vec<_>>(), "words": []});
    let folder = cluster.dir().join("recognisers");
    recogniser::script(&folder, "packs", &format!("echo '{result}'"), "", "");
    cluster.start_agent("a", 1, Some(&folder), &[]);
    for visit in ["monday", "tuesday"] {
        run(
            cluster,
            &format!("submit shelf.png --visit {visit} --recogniser packs --wait"),
        );
    }
}

#[test]
fn pictures_are_imported_learnt_and_removed() {
    let mut cluster = Cluster::start();
    import(&cluster);
    visit(&mut cluster);
    let other = run(&cluster, "report tuesday");
    assert_eq!(other["questions"][0]["id"], "here:2", "{other}");

    run(&cluster, "visit answer monday here:2 yes");
    assert_eq!(learnt(&cluster).len(), 0, "only a place teaches");
    for (place, colour) in [(2, BLUE), (1, GREEN)] {
        run(
            &cluster,
            &format!("visit answer monday here:2 yes --place {place}"),
        );
        let [one]: [Value; 1] = learnt(&cluster)
            .try_into()
            .expect("a changed answer replaces its picture");
        assert_eq!((&one["sku"], &one["visit"]), (&json!("2"), &json!("monday")));
        assert_colour(&cluster, &one, colour);
    }
    assert_eq!(run(&cluster, "report tuesday"), other, "other reports stay");
    run(&cluster, "visit answer tuesday here:2 yes --place 1");
    assert_eq!(learnt(&cluster).len(), 2);
    run(&cluster, "visit answer tuesday here:2 no");
    let before = learnt(&cluster);
    assert_eq!(before.len(), 1);

    let leader = cluster.leader();
    cluster.kill_server(leader);
    write(
        &cluster,
        "products.csv",
        "sku,name,brand\n1,Kefir,Alm\n2,Quark,Alm\n3,Skyr,Alm\n4,Tofu,Alm\n",
    );
    let again = run(&cluster, "catalogue import products.csv");
    assert_eq!(
        (&again["revision"], &again["pictures"]["without"]),
        (&json!(4), &json!(["4"]))
    );
    assert_eq!(learnt(&cluster), before);
    assert_colour(&cluster, &before[0], GREEN);
    assert_colour(
        &cluster,
        &run(&cluster, "catalogue pictures list --sku 1")[0],
        RED,
    );
    cluster.restart_server(leader);

    let id = before[0]["id"].as_str().unwrap();
    let removed = run(&cluster, &format!("catalogue pictures remove {id}"));
    assert_eq!((&removed["revision"], learnt(&cluster).len()), (&Value::Null, 0));
    let answered = run(&cluster, "report monday");
    assert_eq!(answered["questions"][0]["answer"]["verdict"], "yes");
    let note = cluster.rebound(&["report", "monday"]).stderr;
    assert!(
        note.contains("`rebound report monday --refresh` uses catalogue 4"),
        "{note}"
    );
    cluster.finish();
}
