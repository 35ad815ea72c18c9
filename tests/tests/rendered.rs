//! Recognisers on rendered shelves, scored against their truth.

use std::fs;

use rebound_needs::Need;
use rebound_tests::cluster::Cluster;
use rebound_tests::recogniser;
use serde_json::{Value, json};

/// Runs a command, whose words are separated by spaces, in the cluster's folder.
#[track_caller]
fn run(cluster: &Cluster, command: &str) -> Value {
    cluster.json(0, &command.split(' ').collect::<Vec<_>>())
}

#[track_caller]
fn assert_at_least(score: &Value, figure: &str, least: f64) {
    let share = score.pointer(figure).and_then(Value::as_f64);
    assert!(share >= Some(least), "{figure} is {share:?}: {score}");
}

#[test]
fn shelf_finds_the_problems_of_a_rendered_visit() {
    let shipped = recogniser::shipped();
    if !recogniser::runtime_is_here() || !Need::MODELS.met(shipped.join("shelf/rec.onnx").exists()) {
        return;
    }
    let mut cluster = Cluster::start();
    cluster.start_agent("a", 1, Some(&shipped), &["--recogniser", "shelf"]);
    run(&cluster, "photos render --visit --out v --count 1 --seed 1");
    run(
        &cluster,
        "catalogue import v/products.csv v/stores.csv v/must_stock.csv v/prices.csv v/planogram.csv",
    );
    run(
        &cluster,
        "submit v/visit-0001 --visit monday --store S0001 --recogniser shelf --wait",
    );
    let report = run(&cluster, "report monday");
    fs::write(cluster.dir().join("report.json"), report.to_string()).unwrap();
    let score = run(&cluster, "photos score-visits --truth v report.json");
    assert_at_least(&score, "/all_actions/precision", 0.95);
    assert_at_least(&score, "/all_actions/recall", 0.9);
    cluster.finish();
}

#[test]
fn a_played_person_s_answers_name_more_packs_on_other_photos() {
    let shipped = recogniser::shipped();
    if !recogniser::runtime_is_here() || !Need::MODELS.met(shipped.join("shelf/rec.onnx").exists()) {
        return;
    }
    let cluster = Cluster::start();
    run(&cluster, "photos render --visit --out s --count 1 --seed 1");
    // Without pictures and real names, only teaching can name a pack.
    let products = fs::read_to_string(cluster.dir().join("s/products.csv")).unwrap();
    let skus = products.lines().skip(1).filter_map(|line| line.split(',').next());
    let rows = Vec::from_iter(skus.map(|sku| format!("{sku},Item {sku},Maker")));
    fs::write(
        cluster.dir().join("bare.csv"),
        format!("sku,name,brand\n{}", rows.join("\n")),
    )
    .unwrap();
    std::os::unix::fs::symlink(shipped, cluster.dir().join("r")).unwrap();

    let steps = run(
        &cluster,
        "photos score-shelves s --recognisers r --recogniser shelf --catalogue bare.csv --answers 20",
    );
    assert_eq!(
        (&steps[0]["answers"], &steps[1]["score"]["photos"]),
        (&json!(0), &json!(1))
    );
    let [before, after] = [0, 1].map(|step| {
        steps[step]["score"]["levels"]["product"]["right"]
            .as_u64()
            .unwrap()
    });
    assert!(before == 0 && after >= 10, "{steps}");
    cluster.close();
}

#[test]
fn a_recogniser_is_run_and_scored_and_so_are_its_saved_results() {
    let cluster = Cluster::start();
    run(
        &cluster,
        "photos render --out s --count 2 --width 480 --height 480",
    );
    let truth: Value =
        serde_json::from_slice(&fs::read(cluster.dir().join("s/truth.json")).unwrap()).unwrap();
    let pack = &truth["shelf-0001.jpg"]["objects"][0];
    let result =
        json!({"kind": "objects", "objects": [{"class": "product", "confidence": 0.9, "box": pack["box"]}]});
    let script = format!("case $0 in *1.jpg) echo '{result}';; *) exit 1;; esac");
    recogniser::script(&cluster.dir().join("r"), "one", &script, "", "");

    let score = run(
        &cluster,
        "photos score-shelves s --recognisers r --recogniser one --save one.jsonl",
    );
    assert_eq!((&score["photos"], &score["failed"]), (&json!(2), &json!(1)));
    assert_eq!(
        (&score["packs"]["reported"], &score["packs"]["right"]),
        (&json!(1), &json!(1))
    );
    assert!(score["processor_seconds"].is_number(), "{score}");
    assert_eq!(run(&cluster, "photos score-shelves s --results one.jsonl"), score);
    cluster.close();
}
