use std::os::unix::fs::PermissionsExt;

use super::*;

const JPEG: &[u8] = b"\xff\xd8\xff\xe0\0";

fn cause(uri: &str) -> Cause {
    path_of(uri).unwrap_err().cause
}

#[test]
fn file_uris_name_paths() {
    let path = |uri: &str| path_of(uri).unwrap().display().to_string();
    assert_eq!(path("file:///photos/a.jpg"), "/photos/a.jpg");
    assert_eq!(path("file://localhost/photos/a.jpg"), "/photos/a.jpg");
    assert_eq!(path("file:///shelf%201/caf%C3%A9+%25.jpg"), "/shelf 1/café+%.jpg");
}

#[test]
fn other_uris_are_the_photos_fault() {
    let bad = [
        "",
        "/a.jpg",
        "s3://bucket/a.jpg",
        "file://",
        "file://a.jpg",
        "file://elsewhere/a.jpg",
        "file://localhost",
    ];
    let worse = [
        "file:///a%",
        "file:///a%2",
        "file:///a%zz",
        "file:///a%00b",
        "file:///%ff.jpg",
        "file:///a%+1",
    ];
    for uri in bad.into_iter().chain(worse) {
        assert_eq!(cause(uri), Cause::Input, "{uri}");
    }
    assert_eq!(
        cause(&format!("file:///{}", "x".repeat(MAX_PATH_BYTES))),
        Cause::Input
    );
}

/// A machine with the agent's own `data/tls/key.pem` and `agent.toml`, and the photos `photos/a.jpg` and `other/b.jpg`.
struct Host {
    dir: TempDir,
    files: Files,
}

impl Host {
    fn new() -> Host {
        let dir = tempfile::tempdir().unwrap();
        for file in ["data/tls/key.pem", "agent.toml", "photos/a.jpg", "other/b.jpg"] {
            let path = dir.path().join(file);
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            fs::write(path, file).unwrap();
        }
        let folders = Folders {
            allowed: Vec::new(),
            own: vec![dir.path().join("data"), dir.path().join("agent.toml")],
        };
        let files = Files {
            folders,
            max_photo_bytes: 100,
            links: dir.path().join("data"),
        };
        Host { dir, files }
    }

    fn path(&self, name: &str) -> PathBuf {
        self.dir.path().join(name)
    }

    fn look(&self, name: &str) -> Result<Local, Failure> {
        self.files.check_path(&self.path(name))
    }

    /// Puts a link to the key in the place of a photo.
    fn swap(&self, name: &str) {
        fs::remove_file(self.path(name)).unwrap();
        symlink(self.path("data/tls/key.pem"), self.path(name)).unwrap();
    }
}

#[test]
fn a_photo_is_a_regular_file_within_the_limit() {
    let host = Host::new();
    for (name, bytes) in [("full.jpg", 100), ("large.jpg", 101), ("empty.jpg", 0)] {
        fs::write(host.path(name), vec![7; bytes]).unwrap();
    }
    let fifo = CString::new(host.path("fifo").as_os_str().as_bytes()).unwrap();
    // SAFETY: the name is a C string.
    assert_eq!(unsafe { libc::mkfifo(fifo.as_ptr(), 0o600) }, 0);
    assert!(host.look("full.jpg").is_ok());
    for bad in ["large.jpg", "empty.jpg", "photos", "fifo"] {
        assert_eq!(host.look(bad).unwrap_err().cause, Cause::Input, "{bad}");
    }
    assert_eq!(host.look("gone.jpg").unwrap_err().cause, Cause::Fetch);
}

#[test]
fn the_agents_own_files_and_the_systems_are_refused_under_any_name() {
    let host = Host::new();
    symlink(host.path("data/tls/key.pem"), host.path("photos/link.jpg")).unwrap();
    symlink(host.path("data"), host.path("photos/folder")).unwrap();
    symlink("/proc/self/status", host.path("photos/status.jpg")).unwrap();
    fs::hard_link(host.path("data/tls/key.pem"), host.path("photos/hard.jpg")).unwrap();
    fs::hard_link(host.path("agent.toml"), host.path("photos/settings.jpg")).unwrap();
    for name in [
        "data/tls/key.pem",
        "data/tls/missing.pem",
        "photos/../agent.toml",
        "photos/link.jpg",
        "photos/folder/tls/key.pem",
        "photos/hard.jpg",
        "photos/settings.jpg",
        "photos/status.jpg",
        "/proc/self/status",
        "/proc/self/exe",
        "/dev/null",
    ] {
        assert_eq!(host.look(name).unwrap_err(), private(&host.path(name)));
    }
    fs::write(host.path("photos/a.jpg"), JPEG).unwrap();
    fs::hard_link(host.path("photos/a.jpg"), host.path("photos/copy.jpg")).unwrap();
    assert!(host.look("photos/copy.jpg").is_ok(), "a photo may have two names");
}

#[test]
fn named_folders_are_not_left_through_links() {
    let mut host = Host::new();
    symlink(host.path("photos"), host.path("mount")).unwrap();
    symlink(host.path("other/b.jpg"), host.path("photos/out.jpg")).unwrap();
    host.files.folders.allowed = vec![host.path("mount")];
    assert!(host.look("photos/a.jpg").is_ok() && host.look("mount/a.jpg").is_ok());
    for name in [
        "other/b.jpg",
        "other/gone.jpg",
        "photos/../other/b.jpg",
        "photos/out.jpg",
    ] {
        assert!(
            host.look(name).unwrap_err().message.ends_with("--allow-folder"),
            "{name}"
        );
    }
    assert!(
        host.look("photos/gone.jpg")
            .unwrap_err()
            .message
            .contains("cannot be read")
    );
}

#[tokio::test]
async fn a_photo_that_is_swapped_after_its_check_gives_nothing_away() {
    let host = Host::new();
    fs::set_permissions(host.path("other"), fs::Permissions::from_mode(0o777)).unwrap();
    let shared = host.look("other/b.jpg").unwrap();
    host.swap("other/b.jpg");
    assert!(shared.path().ends_with("b.jpg"));
    assert_eq!(fs::read_to_string(shared.path()).unwrap(), "other/b.jpg");

    let ours = host.look("photos/a.jpg").unwrap();
    assert_eq!(ours.check_unchanged().await, Ok(()));
    host.swap("photos/a.jpg");
    let is_pinned = fs::read_to_string(ours.path()).unwrap() == "photos/a.jpg";
    assert!(is_pinned || ours.check_unchanged().await.is_err());
}

#[test]
fn a_message_shows_no_signature() {
    let failure = path_of("ftp://ada:secret@a.example/1.jpg?sig=secret").unwrap_err();
    assert!(!failure.message.contains("secret"), "{}", failure.message);
}

#[test]
fn an_allowed_folder_does_not_open_the_folders_of_rebound_in_it() {
    for names in [
        ["CURRENT", "IDENTITY"],
        ["~uploads", "north"],
        ["spool", "session"],
        ["ca.pem", "token"],
        ["head.json", "full"],
    ] {
        let mut host = Host::new();
        host.files.folders.allowed = vec![host.path("")];
        symlink(host.path("other/b.jpg"), host.path("photos/link.jpg")).unwrap();
        assert!(host.look("photos/link.jpg").is_ok());
        for name in names {
            fs::write(host.path("other").join(name), "").unwrap();
        }
        for name in [
            "other/b.jpg",
            "other/gone.jpg",
            "photos/../other/b.jpg",
            "photos/link.jpg",
        ] {
            assert_eq!(host.look(name).unwrap_err(), private(&host.path(name)));
        }
    }
}

#[test]
fn a_file_must_look_like_a_photo_under_its_real_name() {
    let host = Host::new();
    let files: [(&str, &[u8], u32, bool); 7] = [
        ("0001", JPEG, 0o600, true),
        ("scan.dcm", b"\0DICM", 0o644, true),
        ("server.toml", b"server = 1\n", 0o644, false),
        ("server.log.1", b"started\n", 0o644, false),
        ("key.der", b"0\x02\x01", 0o600, false),
        ("plain.backup", b"RBNDBKUP\0", 0o644, false),
        ("sealed.backup", b"age-encryption.org/v1\n\0", 0o644, false),
    ];
    fs::write(host.path("input.txt"), "for a command").unwrap();
    fs::set_permissions(host.path("input.txt"), fs::Permissions::from_mode(0o644)).unwrap();
    assert!(host.look("input.txt").is_ok());
    for (name, content, mode, is_photo) in files {
        let (path, soft, hard) = (host.path(name), format!("{name}.jpg"), format!("{name}.png"));
        fs::write(&path, content).unwrap();
        fs::set_permissions(&path, fs::Permissions::from_mode(mode)).unwrap();
        symlink(&path, host.path(&soft)).unwrap();
        assert_eq!(host.look(&soft).is_ok(), is_photo, "{soft}");
        fs::hard_link(&path, host.path(&hard)).unwrap();
        assert_eq!(host.look(&hard).is_ok(), is_photo, "{hard}");
    }
}
