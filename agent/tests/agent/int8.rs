//! Tests how the agent chooses between a recogniser and its variant with quantised (int8) models.

use rebound_agent_protocol::manifest::Manifest;

use super::*;

/// Before the agent joins, it compares a recogniser with its quantised variant on the photos in the variant's folder.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn quantised_models_are_used_if_they_read_the_same() {
    let cases = [
        ("equal", "Milk", "a.jpg", true),
        ("equal", "M1lk", "a.jpg", false),
        ("equal", "Milk", "no-photo.txt", false),
        ("always", "M1lk", "no-photo.txt", true),
        ("never", "Milk", "a.jpg", false),
    ];
    for (when, word, photo, chosen) in cases {
        let place = TestDirs::new();
        let cluster = Cluster::start(1).await;
        let [float, int8] = [("shelf", "Milk"), ("shelf-int8", word)].map(|(name, word)| {
            let dir = place.path("recognisers").join(name);
            std::fs::create_dir_all(dir.join("photos")).unwrap();
            std::fs::write(dir.join("photos").join(photo), "a photo").unwrap();
            let program =
                r#"["/bin/sh", "-c", "echo '{\"words\":[{\"text\":\"WORD\"}]}'"]"#.replace("WORD", word);
            let manifest = format!(
                "format = 1\nname = \"{name}\"\nkind = \"command\"\n[command]\nprogram = {program}\n"
            );
            std::fs::write(dir.join("manifest.toml"), manifest).unwrap();
            (Manifest::load(&dir).unwrap().digest_hex(), word)
        });
        let (digest, word) = if chosen { int8 } else { float };
        let pinned = spec(1, &format!("shelf@{digest}"), 30_000);
        cluster.state().give(1, pinned, place.photos(&["1.jpg"]));
        let mut command = place.command(&cluster, 1);
        command.args(["--recogniser", "shelf", "--int8", when]);
        let _agent = Agent(command.spawn().unwrap());
        cluster
            .until("the photo is recorded", |state| state.recorded.len() == 1)
            .await;
        let state = cluster.state();
        assert!(
            text(state.of_job(1)[0]).contains(word),
            "{when}: {}",
            text(state.of_job(1)[0])
        );
        let offered = state.hellos[0]
            .recognisers
            .iter()
            .map(|one| (one.name.as_str(), hex::encode(&one.digest)));
        assert_eq!(
            Vec::from_iter(offered),
            [("noop", String::new()), ("shelf", digest)],
            "{when}"
        );
    }
}
