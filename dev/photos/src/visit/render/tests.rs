use std::collections::BTreeMap;
use std::path::Path;

use super::*;

fn options(out: &Path) -> RenderOptions {
    RenderOptions {
        out: out.to_owned(),
        count: 2,
        seed: 3,
        width: 640,
        height: 480,
        quality: 50,
    }
}

/// The contents of all files below a folder, keyed by their relative paths.
fn files(folder: &Path) -> BTreeMap<String, Vec<u8>> {
    let mut files = BTreeMap::new();
    for entry in std::fs::read_dir(folder).expect("the folder is there") {
        let path = entry.expect("an entry").path();
        let name = path.file_name().expect("a name").to_string_lossy().into_owned();
        if path.is_dir() {
            let below = self::files(&path).into_iter();
            files.extend(below.map(|(below, bytes)| (format!("{name}/{below}"), bytes)));
        } else {
            files.insert(name, std::fs::read(&path).expect("a file"));
        }
    }
    files
}

#[test]
fn a_set_has_the_customers_files_and_a_folder_for_each_visit() {
    let folder = tempfile::tempdir().expect("a folder");
    let render = |name: &str, count| {
        let out = folder.path().join(name);
        let summary = render(&RenderOptions {
            count,
            ..options(&out)
        });
        (summary.expect("renders"), files(&out))
    };
    let (summary, two) = render("two", 2);
    assert_eq!(
        (summary.clone(), two.clone()),
        render("again", 2),
        "a seed repeats"
    );
    let photos = two.keys().filter(|name| name.ends_with(".jpg")).count();
    assert_eq!((summary.visits, summary.photos.photos as usize), (2, photos));
    assert_eq!(
        two.len(),
        7 + 2 + 2 * photos + 247,
        "files, truths of visits, photos with their truths, and pack shots"
    );
    let labels: Boxes = serde_json::from_slice(&two["truth.json"]).expect("boxes");
    assert_eq!(labels.len(), photos);
    for (photo, labels) in &labels {
        assert!(two.contains_key(photo), "{photo}");
        for pack in labels.objects.iter().filter(|label| label.class == "product") {
            let sku = pack.sku.clone().flatten().expect("a pack has a product");
            assert!(two.contains_key(&pack_shot::path(&sku)), "{sku}");
        }
    }

    let (_, one) = render("one", 1);
    let visit = |files: &BTreeMap<String, Vec<u8>>| -> Vec<_> {
        let files = files.clone().into_iter();
        files
            .filter(|(name, _)| name.starts_with("visit-0001/"))
            .collect()
    };
    assert_eq!(
        visit(&one),
        visit(&two),
        "a visit does not depend on how many there are"
    );

    let text = |name: &str| String::from_utf8(two[name].clone()).expect("text");
    let first = |name: &str| text(name).lines().take(2).map(str::to_owned).collect::<Vec<_>>();
    let [columns, holmara] = &first("products.csv")[..] else {
        panic!("no product")
    };
    assert_eq!(
        columns,
        "sku,gtin,name,brand,manufacturer,category,size,width_mm,height_mm,own,aliases,picture"
    );
    assert!(
        holmara.starts_with("10000,2000000100005,Holmara 375 g,Holmara,Holmara Foods,Cereals,375 g,"),
        "{holmara}"
    );
    assert!(holmara.ends_with(",pictures/10000.png"), "{holmara}");
    assert_eq!(text("stores.csv").lines().count(), 3);
    assert_eq!(
        first("must_stock.csv")[0],
        "store,sku,min_facings,priority,from,to"
    );
    assert_eq!(
        first("prices.csv")[0],
        "chain,sku,price,tolerance,currency,from,to"
    );
    assert_eq!(
        first("planogram.csv")[0],
        "planogram,bay,shelf,position,sku,facings,store"
    );
    assert!(first("planogram.csv")[1].starts_with("S0001-1,1,1,1,"));
    assert_eq!(first("targets.csv")[1], "Cereals,Frumenta,15 %,1");
}

#[test]
fn too_many_visits_and_too_large_photos_are_refused() {
    let folder = tempfile::tempdir().expect("a folder");
    let good = options(&folder.path().join("out"));
    let refused = |bad: RenderOptions, part: &str| {
        let said = render(&bad).expect_err("is refused").to_string();
        assert!(said.contains(part), "{said:?} lacks {part:?}");
    };
    refused(
        RenderOptions {
            count: VISITS_MAX + 1,
            ..good.clone()
        },
        "--count is 10000",
    );
    refused(
        RenderOptions {
            width: 4001,
            height: 3000,
            ..good.clone()
        },
        "12003000 pixels; give at most 12000000",
    );
    assert!(!good.out.exists(), "nothing is written when an option is bad");
}
