//! The recogniser process from the agent's side: every photo, however bad, must get a proper answer.

use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use crate::support::recogniser::{
    Child, can_read_words, command_recogniser, encoded_photo, recogniser, runtime_is_here,
};
use rebound_agent_protocol::frame::{FailureCause, Outcome};

#[test]
fn bad_photos_are_told_apart_and_the_process_lives_on() {
    if !runtime_is_here() {
        return;
    }
    let dir = tempfile::tempdir().unwrap();
    let good = dir.path().join("good.jpg");
    let whole = encoded_photo(image::ImageFormat::Jpeg);
    std::fs::write(&good, &whole).unwrap();
    let write = |name: &str, bytes: &[u8]| {
        let path = dir.path().join(name);
        std::fs::write(&path, bytes).unwrap();
        path
    };
    let mut wide = encoded_photo(image::ImageFormat::Png);
    // The header now claims a huge width, and its checksum no longer fits. Either is a reason to refuse the photo.
    wide[16..20].copy_from_slice(&60_000_u32.to_be_bytes());
    let cases = [
        (write("text.jpg", b"this is not an image"), FailureCause::Input),
        (write("cut.jpg", &whole[..whole.len() / 2]), FailureCause::Input),
        (write("wide.png", &wide), FailureCause::Input),
        (
            write("long.jpg", &[whole.as_slice(), &[0; 2_000_000]].concat()),
            FailureCause::Input,
        ),
        (dir.path().join("gone.jpg"), FailureCause::Fetch),
        (dir.path().into(), FailureCause::Fetch),
    ];
    let mut child = Child::ready(&recogniser("grocery81"), 1);
    for (path, cause) in cases {
        match child.ask_with_limit(&path, 1_000_000) {
            Outcome::Error(failure) => assert_eq!(failure.cause, cause, "{}: {failure}", path.display()),
            Outcome::Ok(value) => panic!("{} gave {value}", path.display()),
        }
        let Outcome::Ok(value) = child.ask(&good) else {
            panic!("the good photo failed after {}", path.display())
        };
        assert_eq!(value["top"].as_array().map(Vec::len), Some(5));
    }
    assert_eq!(child.close(), Some(0));
}

#[test]
fn a_model_with_a_wrong_digest_is_fatal_and_named() {
    let dir = tempfile::tempdir().unwrap();
    let copy = dir.path().join("grocery81");
    std::fs::create_dir(&copy).unwrap();
    for file in ["manifest.toml", "labels.txt", "grocery81_lite0.onnx"] {
        std::fs::copy(recogniser("grocery81").join(file), copy.join(file)).unwrap();
    }
    std::fs::write(copy.join("labels.txt"), "Apple\n").unwrap();
    if runtime_is_here() {
        let (message, code) = Child::fatal(&copy, &[]);
        assert!(
            message.contains("labels.txt") && message.contains("its sha256 is"),
            "{message}"
        );
        assert_eq!(code, Some(1));
    }
}

#[test]
fn a_machine_without_onnx_runtime_is_told_how_to_get_it() {
    let (message, code) = Child::fatal(
        &recogniser("grocery81"),
        &[("ORT_DYLIB_PATH", "/no/such/libonnxruntime.so")],
    );
    assert!(
        message.contains("make runtime") && message.contains("/no/such/libonnxruntime.so: not there"),
        "{message}"
    );
    assert_eq!(code, Some(1));
}

#[test]
fn a_gpu_gives_the_processors_answer() {
    if !runtime_is_here() {
        return;
    }
    if !Path::new("/dev/nvidiactl").exists() {
        eprintln!("there is no GPU here: the processor takes its place");
    }
    let folder = recogniser("grocery81");
    let photo = folder.join("../../assets/shelves/shelf-0001.jpg");
    let surest = |arguments: &[&str]| match Child::ready_with(&folder, arguments).ask(&photo) {
        Outcome::Ok(value) => value["top"][0]["p"].as_f64().unwrap(),
        Outcome::Error(failure) => panic!("{failure}"),
    };
    let (gpu, processor) = (surest(&["--gpu", "0"]), surest(&[]));
    assert!((gpu - processor).abs() < 0.01, "{gpu} and {processor}");
}

#[test]
fn a_folder_without_a_manifest_is_named() {
    let (message, code) = Child::fatal(Path::new("/no/such/recogniser"), &[]);
    assert!(message.contains("/no/such/recogniser/manifest.toml"), "{message}");
    assert_eq!(code, Some(1));
}

#[test]
fn a_command_answers_fails_and_is_stopped_in_time() {
    let dir = tempfile::tempdir().unwrap();
    let script = r#"case "$0" in *slow*) sleep 600;; *bad*) echo oops >&2; exit 4;; esac; printf '{"len": %s}' $(wc -c < "$0")"#;
    let folder = command_recogniser(dir.path(), script);
    let photo = |name: &str| {
        let path = dir.path().join(name);
        std::fs::write(&path, b"12345").unwrap();
        path
    };
    let (fine, slow, bad) = (photo("fine.jpg"), photo("slow.jpg"), photo("bad.jpg"));
    let mut child = Child::ready(&folder, 1);
    assert_eq!(child.ask(&fine), Outcome::Ok(serde_json::json!({"len": 5})));
    let cause = |outcome| match outcome {
        Outcome::Error(failure) => failure.cause,
        Outcome::Ok(value) => panic!("it gave {value}"),
    };
    assert_eq!(cause(child.ask_within(&slow, 200)), FailureCause::Timeout);
    assert_eq!(cause(child.ask(&bad)), FailureCause::Recogniser);
    assert_eq!(
        cause(child.ask(&dir.path().join("gone.jpg"))),
        FailureCause::Fetch
    );
    assert_eq!(cause(child.ask_with_limit(&fine, 4)), FailureCause::Input);
    assert_eq!(child.close(), Some(0));
}

#[test]
fn what_a_program_leaves_running_ends_with_its_photo() {
    let dir = tempfile::tempdir().unwrap();
    // The background process has a Unix session of its own, so it is not in the program's process group.
    let script = r#"setsid sh -c 'echo $$ > "$0.new"; mv "$0.new" "$0.pid"; exec sleep 600' "$0" &
        while [ ! -e "$0.pid" ]; do :; done
        case "$0" in *slow*) sleep 600;; *bad*) exit 4;; esac; echo 1"#;
    let mut child = Child::ready(&command_recogniser(dir.path(), script), 1);
    for name in ["fine.jpg", "bad.jpg", "slow.jpg"] {
        let photo = dir.path().join(name);
        std::fs::write(&photo, b"12345").unwrap();
        let mut limit = if name == "slow.jpg" { 500 } else { 0 };
        // On a busy machine the program may time out before its background process has started. In that case, retry
        // with twice the time limit.
        let pid = loop {
            child.ask_within(&photo, limit);
            if let Ok(pid) = std::fs::read_to_string(photo.with_extension("jpg.pid")) {
                break pid;
            }
            limit *= 2;
        };
        let stat = PathBuf::from(format!("/proc/{}/stat", pid.trim()));
        assert!(
            pid.trim().parse::<u32>().is_ok() && !stat.exists(),
            "{name}: {pid}"
        );
    }
    assert_eq!(child.close(), Some(0));
}

#[test]
fn a_frame_that_is_not_a_request_ends_the_process() {
    let dir = tempfile::tempdir().unwrap();
    let mut child = Child::ready(&command_recogniser(dir.path(), "echo 1"), 1);
    child.send_raw(b"\xff\xff\xff\xff");
    assert_eq!(child.close(), Some(1));
}

#[test]
fn the_process_ends_with_the_one_that_started_it() {
    let dir = tempfile::tempdir().unwrap();
    let folder = command_recogniser(dir.path(), "echo 1");
    let fifo = dir.path().join("stdin");
    let made = std::process::Command::new("mkfifo").arg(&fifo).status().unwrap();
    assert!(made.success());
    // Keep stdin open, so that only the parent's death can end the process.
    let _held = std::fs::File::options()
        .read(true)
        .write(true)
        .open(&fifo)
        .unwrap();
    // The shell prints its pid and then execs the recogniser, which keeps that pid.
    let child = r#"echo $$; exec "$0" recognise --recogniser "$1" --threads 1"#;
    let script = format!(r#"sh -c '{child}' "$0" "$1" < "$2" & wait"#);
    let mut parent = std::process::Command::new("/bin/sh")
        .args(["-c", &script, env!("CARGO_BIN_EXE_rebound-agent")])
        .args([&folder, &fifo])
        .stdout(std::process::Stdio::piped())
        .spawn()
        .unwrap();
    // Once the recogniser process has sent its first frame, it is running.
    let mut output = std::io::BufReader::new(parent.stdout.take().unwrap());
    let mut line = String::new();
    std::io::BufRead::read_line(&mut output, &mut line).unwrap();
    let mut header = [0];
    std::io::Read::read_exact(&mut output, &mut header).unwrap();
    let stat = PathBuf::from(format!("/proc/{}/stat", line.trim()));
    assert!(stat.exists(), "{}", stat.display());
    parent.kill().unwrap();
    parent.wait().unwrap();
    let deadline = Instant::now() + Duration::from_secs(20);
    // Init reaps the orphan; a zombie counts as ended.
    while std::fs::read_to_string(&stat).is_ok_and(|stat| !stat.contains(") Z ")) {
        assert!(Instant::now() < deadline, "the process outlives its parent");
        std::thread::yield_now();
    }
}

#[test]
fn shelf_text_reads_real_photos() {
    let Some(photos) = rebound_needs::data("photos/grocery-store") else {
        return;
    };
    if !can_read_words("shelf-text") {
        return;
    }
    let mut child = Child::ready(&recogniser("shelf-text"), 2);
    let mut read = |name: &str| match child.ask(&photos.join(name)) {
        Outcome::Ok(value) => value,
        Outcome::Error(failure) => panic!("{name}: {failure}"),
    };
    let carton = read("Alpro-Fresh-Soy-Milk_007.jpg");
    let words = carton["words"].as_array().unwrap();
    let word = words.iter().find(|word| {
        word["text"]
            .as_str()
            .is_some_and(|text| text.eq_ignore_ascii_case("alpro"))
    });
    let word = word.unwrap_or_else(|| panic!("no ALPRO in {carton}"));
    assert!(word["confidence"].as_f64().unwrap() > 0.9);
    let corners: Vec<[i64; 2]> = serde_json::from_value(word["box"].clone()).unwrap();
    assert!(
        corners.len() == 4 && corners.iter().flatten().all(|at| (-20..484).contains(at)),
        "{corners:?}"
    );
    assert_eq!(read("Banana_007.jpg")["kind"], "words");
}
