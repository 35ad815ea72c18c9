//! The commands that change a catalogue, and reports from catalogues that say little about their products.

use std::fs;

use rebound_needs::Need;
use rebound_tests::cluster::Cluster;
use rebound_tests::recogniser;
use serde_json::{Value, json};

/// Runs a command, whose words are separated by spaces, in the cluster's folder, and checks its exit code.
#[track_caller]
fn run(cluster: &Cluster, code: i32, command: &str) -> Value {
    cluster.json(code, &command.split(' ').collect::<Vec<_>>())
}

#[test]
fn a_script_imports_exports_removes_and_rolls_back() {
    let cluster = Cluster::start();
    for (name, text) in [
        ("products.csv", "sku,name,brand\n1,=Kefir,Alm\n2,Quark,Alm\n"),
        ("stores.csv", "store,cluster\n7,Large\n"),
        ("rules.csv", "cluster,sku\nLarge,1\n"),
        ("prices.csv", "sku,price\n1,soon\n2,1.99\n3,later\n"),
        (
            "plans.csv",
            "planogram,shelf,position,sku,store\nA,1,1,1,7\nB,1,1,2,7\n",
        ),
        ("names.csv", "sku,name\n1,=Kefir\n2,Quark\n"),
    ] {
        fs::write(cluster.dir().join(name), text).unwrap();
    }
    let catalogue = |code, command: &str| run(&cluster, code, &format!("catalogue {command}"));
    let all = "import products.csv stores.csv rules.csv prices.csv plans.csv";
    let refusal = catalogue(2, all)["error"]["message"].to_string();
    for part in ["prices.csv:2", "prices.csv:4", "--skip-bad-rows"] {
        assert!(refusal.contains(part), "{refusal}");
    }
    let first = catalogue(0, &format!("{all} --skip-bad-rows"));
    assert_eq!(
        (&first["revision"], first["skipped"].as_array().unwrap().len()),
        (&json!(1), 2)
    );
    assert_eq!(catalogue(0, "check")["products"][0]["problem"], "no-category");
    catalogue(4, "rollback");

    let files = catalogue(0, "export out");
    let files = files
        .as_array()
        .unwrap()
        .iter()
        .map(|file| file["file"].as_str().unwrap());
    let again = catalogue(0, &format!("import {}", files.collect::<Vec<_>>().join(" ")));
    assert_eq!(
        (&again["revision"], again["tables"].as_array().unwrap().len()),
        (&Value::Null, 7)
    );

    let poorer = catalogue(0, "import names.csv");
    assert!(
        poorer["warnings"]
            .to_string()
            .contains("products lose their `brand`"),
        "{poorer}"
    );
    assert_eq!(catalogue(0, "rollback")["revision"], 3);
    assert_eq!(catalogue(0, "diff 1 3"), json!([]));

    catalogue(4, "remove planograms C");
    catalogue(0, "remove planograms A");
    catalogue(0, "remove prices");
    catalogue(0, "import names.csv --as must-stock --yes");
    let sizes = catalogue(0, "show");
    assert_eq!(
        ["planograms", "prices", "must_stock"].map(|list| &sizes[list]),
        [1, 0, 2]
    );
    catalogue(0, "rollback 1");
    assert_eq!(catalogue(0, "diff 1"), json!([]));
    cluster.close();
}

#[test]
fn a_thin_catalogue_makes_no_false_claims() {
    let shipped = recogniser::shipped();
    let Some(cases) = rebound_needs::cases("visit") else {
        return;
    };
    if !recogniser::runtime_is_here() || !Need::MODELS.met(shipped.join("shelf-text/rec.onnx").exists()) {
        return;
    }
    let mut cluster = Cluster::start();
    cluster.start_agent("a", 1, Some(&shipped), &["--recogniser", "shelf-text"]);
    std::os::unix::fs::symlink(cases, cluster.dir().join("v")).unwrap();
    let run = |command: &str| run(&cluster, 0, command);
    let lists = ["products", "stores", "must_stock", "prices"].map(|list| format!("v/catalogue/{list}.csv"));
    run(&format!("catalogue import {}", lists.join(" ")));
    run("submit v/photos --visit S0001 --store S0001 --recogniser shelf-text --wait");
    run("submit v/photos-S0002 --visit S0002 --store S0002 --recogniser shelf-text --wait");
    // Each list of products, a visit, the fewest products that must be found, and those that are truly missing.
    let mut wrong = Vec::new();
    for planogram in [false, true] {
        for (products, visit, least, absent) in [
            ("catalogue/products", "S0001", 14, &["10145"][..]),
            ("products-sku-name-only", "S0001", 14, &["10145"]),
            ("products-no-brand", "S0001", 14, &["10145"]),
            ("products-no-category", "S0001", 14, &["10145"]),
            ("products-two-skus", "S0001", 14, &["10145"]),
            ("products-erp-names", "S0001", 0, &["10145"]),
            ("products-two-sizes", "S0001", 0, &["10145"]),
            ("products-own-only", "S0002", 24, &["10155", "10232"]),
        ] {
            let planogram = if planogram {
                " v/catalogue/planogram.csv"
            } else {
                ""
            };
            run(&format!("catalogue import v/{products}.csv{planogram} --yes"));
            let report = run(&format!("report {visit} --refresh"));
            let count = |group: &str| report["must_stock"][group].as_u64().unwrap();
            let groups = ["present", "missing", "asked", "not_checked"].map(count);
            assert_eq!(groups.iter().sum::<u64>(), count("total"), "{products}");
            let claims = absent.iter().map(|sku| json!(format!("missing:{sku}")));
            let actions = report["actions"].as_array().unwrap();
            let right = claims
                .filter(|id| actions.iter().any(|action| action["id"] == *id))
                .count();
            let availability = &report["figures"]["availability"];
            let line = format!(
                "{products}{planogram}: {groups:?}, {right} rightly missing, availability {availability}"
            );
            println!("{line}");
            let is_far_off = availability["share"].as_f64().is_some_and(|share| share < 0.8);
            if count("missing") != right as u64 || count("present") < least || is_far_off {
                wrong.push(line);
            }
        }
    }
    assert_eq!(wrong, [""; 0]);
    cluster.finish();
}
