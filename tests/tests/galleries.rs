//! Pictures on their way from the file store to the recogniser `shelf`: who describes them, and what they survive.

use std::fs;
use std::io::{Read as _, Write as _};
use std::path::PathBuf;

use image::{Rgb, RgbImage};
use rebound_tests::cluster::Options;
use rebound_tests::moto::{Account, python};
use rebound_tests::{Cluster, recogniser};
use serde_json::{Value, json};

/// Runs a command, whose words are separated by spaces, in the cluster's folder.
#[track_caller]
fn run(cluster: &Cluster, command: &str) -> Value {
    cluster.json(0, &command.split(' ').collect::<Vec<_>>())
}

/// Writes a striped picture with a colour of its own.
fn paint(cluster: &Cluster, name: &str, side: u32, red: u8) {
    let path = cluster.dir().join(name);
    fs::create_dir_all(path.parent().unwrap()).unwrap();
    let picture = RgbImage::from_fn(side, side, |x, y| Rgb([red, (x / 8 % 2 * 200) as u8, y as u8]));
    picture.save(path).unwrap();
}

/// Imports three products, and these pictures of the first two. Returns a folder with the recogniser `shelf`, which
/// refuses pictures of more than 100 000 pixels.
fn prepare(cluster: &Cluster, sides: [u32; 2]) -> PathBuf {
    fs::write(
        cluster.dir().join("products.csv"),
        "sku,name\n1,Kefir\n2,Quark\n3,Skyr\n",
    )
    .unwrap();
    fs::write(cluster.dir().join("rules.csv"), "sku,min_facings\n1,1\n2,1\n").unwrap();
    paint(cluster, "shots/1.png", sides[0], 10);
    paint(cluster, "shots/2.png", sides[1], 120);
    paint(cluster, "shelf.png", 300, 200);
    run(
        cluster,
        "catalogue import products.csv rules.csv --pictures shots",
    );
    let all = cluster.dir().join("recognisers");
    let manifest = recogniser::copy_shipped("shelf", &all).join("manifest.toml");
    let mut settings: toml::Table = fs::read_to_string(&manifest).unwrap().parse().unwrap();
    settings["limits"]["max_pixels"] = 100_000.into();
    fs::write(manifest, settings.to_string()).unwrap();
    all
}

/// Has one photo recognised, and returns the digest of the gallery with which it was read.
#[track_caller]
fn gallery(cluster: &Cluster) -> String {
    let job = cluster.submit(0, &["shelf.png", "--recogniser", "shelf", "--wait"]);
    let result = cluster.results(job).remove(0);
    let digest = result["output"]["gallery"].as_str();
    digest
        .unwrap_or_else(|| panic!("no gallery: {result}"))
        .to_owned()
}

/// How many pictures an agent has described for each gallery that it built.
fn described(cluster: &Cluster, agent: &str) -> Vec<u32> {
    let log = cluster.agent_log(agent);
    let counts = log.split(" described=").skip(1);
    counts
        .map(|rest| rest.split(' ').next().unwrap().parse().unwrap())
        .collect()
}

/// The reasons why recognition leaves pictures out.
fn unused(cluster: &Cluster) -> String {
    run(cluster, "catalogue pictures list --unused").to_string()
}

fn folder(cluster: &Cluster, at: usize) -> PathBuf {
    cluster.data_dir(at).join("files/default")
}

fn stored(cluster: &Cluster, at: usize) -> usize {
    fs::read_dir(folder(cluster, at)).map_or(0, Iterator::count)
}

#[test]
fn pictures_and_gallery_survive_the_death_of_a_server() {
    if !recogniser::runtime_is_here() {
        return;
    }
    let mut cluster = Cluster::start();
    let all = prepare(&cluster, [100, 100]);
    cluster.start_agent("a", 1, Some(&all), &[]);
    let first = gallery(&cluster);
    assert_eq!(described(&cluster, "a"), [2]);
    run(&cluster, "worker drain a");
    assert_eq!(cluster.agent_ended("a"), Some(0));

    let lost = cluster.leader();
    cluster.kill_server(lost);
    cluster.set_member(lost, false);
    fs::remove_dir_all(cluster.data_dir(lost)).unwrap();
    cluster.start_agent("b", 1, Some(&all), &[]);
    assert_eq!(gallery(&cluster), first);
    assert_eq!(described(&cluster, "b").len(), 0, "it has fetched the gallery");

    paint(&cluster, "more/3.png", 100, 250);
    run(&cluster, "catalogue import --pictures more");
    let second = gallery(&cluster);
    assert_ne!(second, first);
    assert_eq!(described(&cluster, "b"), [1], "only the new picture");

    let new = cluster.one_more_server(4);
    let (peer, client) = cluster.server_addresses(new);
    let add = format!(
        "operator add 4 --peer {peer} --client {client} --replace {} --no-wait",
        lost + 1
    );
    run(&cluster, &add);
    let living = cluster.server_addresses((lost + 1) % 3).1.to_owned();
    cluster.start_server(new, &["--join", &living]);
    let has_all = || stored(&cluster, new) == 4 && folder(&cluster, new).join(&second).exists();
    cluster.wait_until(has_all, "three pictures and one gallery on the new server");
}

#[test]
fn a_picture_that_is_missing_or_too_large_is_named_and_spoils_nothing() {
    if !recogniser::runtime_is_here() {
        return;
    }
    let mut cluster = Cluster::start();
    let all = prepare(&cluster, [100, 600]);
    cluster.wait_until(|| (0..3).all(|at| stored(&cluster, at) == 2), "all copies");
    for at in 0..3 {
        fs::remove_dir_all(folder(&cluster, at)).unwrap();
    }
    cluster.start_agent("a", 2, Some(&all), &[]);
    let empty = gallery(&cluster);
    let named = unused(&cluster);
    assert_eq!(named.matches("import it again").count(), 2, "{named}");

    run(&cluster, "catalogue import --pictures shots");
    assert_ne!(gallery(&cluster), empty);
    let named = unused(&cluster);
    assert!(
        named.contains("360000 pixels") && !named.contains("import it again"),
        "{named}"
    );
    cluster.finish();
}

#[test]
fn a_worker_cuts_the_crop_that_an_answer_lacks() {
    if !recogniser::runtime_is_here() {
        return;
    }
    let mut cluster = Cluster::start();
    let all = prepare(&cluster, [100, 100]);
    let packs = (0..6).map(|at| {
        let (sku, score) = if at < 5 { ("1", 0.99) } else { ("2", 0.3) };
        json!({"class": "product", "confidence": 0.9, "box": [at * 50, 100, at * 50 + 50, 200],
               "candidates": [{"sku": sku, "score": score}]})
    });
    let result = json!({"kind": "objects", "gallery": "0".repeat(64), "objects": packs.collect::<Vec<_>>(), "words": []});
    recogniser::script(&all, "doubts", &format!("echo '{result}'"), "", "");
    cluster.start_agent("a", 1, Some(&all), &[]);
    run(
        &cluster,
        "submit shelf.png --visit monday --recogniser doubts --wait",
    );
    run(&cluster, "report monday");

    // The command cannot cut the crop itself while the photo is away.
    let (photo, away) = (cluster.dir().join("shelf.png"), cluster.dir().join("away"));
    fs::rename(&photo, &away).unwrap();
    run(&cluster, "visit answer monday here:2 yes --place 1");
    fs::rename(&away, &photo).unwrap();
    gallery(&cluster);
    assert_eq!(described(&cluster, "a"), [3]);
    let learnt = run(&cluster, "catalogue pictures list --learnt");
    run(
        &cluster,
        &format!(
            "catalogue pictures save {} crop.jpg",
            learnt[0]["id"].as_str().unwrap()
        ),
    );
    assert_eq!(
        image::image_dimensions(cluster.dir().join("crop.jpg")).unwrap(),
        (50, 100)
    );
    cluster.finish();
}

/// The list of the objects in moto's bucket `shelf`, as XML.
fn objects(address: &str) -> String {
    let mut stream = std::net::TcpStream::connect(address).unwrap();
    write!(
        stream,
        "GET /shelf?list-type=2 HTTP/1.0\r\nhost: {address}\r\n\r\n"
    )
    .unwrap();
    let mut answer = String::new();
    stream.read_to_string(&mut answer).unwrap();
    answer
}

#[test]
fn files_in_a_bucket_need_no_folder_and_old_galleries_are_deleted_there() {
    let Some(python) = python().filter(|_| recogniser::runtime_is_here()) else {
        return;
    };
    let dir = tempfile::tempdir().unwrap();
    let mut account = Account::open(&python, dir.path());
    // Other objects under the same prefix must stay.
    account.send(&json!({"photos": [1, 1]}));
    let address = account.has["address"].as_str().unwrap();
    // The cloud's address is also that of S3. The cluster buys nothing.
    let server_toml = format!(
        "[cloud]\ndriver = \"local\"\naddress = \"{address}\"\n[files]\nbucket = \"s3://shelf/visits/\"\n"
    );
    let mut cluster = Cluster::start_with(&Options {
        server_toml,
        ..Options::default()
    });
    let all = prepare(&cluster, [100, 100]);
    cluster.start_agent("a", 1, Some(&all), &[]);
    let first = gallery(&cluster);
    assert!(objects(address).contains(&format!("visits/default/{first}")));

    paint(&cluster, "shots/3.png", 100, 250);
    let import = run(&cluster, "catalogue import --pictures shots");
    assert_eq!(import["pictures"]["new"], 1, "{import}");
    let second = gallery(&cluster);
    assert_eq!(described(&cluster, "a"), [2, 1]);
    cluster.wait_until(
        || !objects(address).contains(&first),
        "the old gallery to be deleted",
    );
    let left = objects(address);
    assert!(left.contains(&second) && left.contains("shelf 0.jpg"), "{left}");
    assert_eq!(left.matches("visits/default/").count(), 4, "{left}");
    assert!((0..3).all(|at| stored(&cluster, at) == 0));
    cluster.finish();
}
