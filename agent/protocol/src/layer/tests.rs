use std::assert_matches;

use super::*;

/// An archive with these entries. It writes paths as they are, which the library's builder would refuse.
fn archive(entries: &[(EntryType, &str, &str)]) -> Vec<u8> {
    let mut builder = tar::Builder::new(Vec::new());
    for (kind, path, text) in entries {
        let mut header = tar::Header::new_old();
        header.as_old_mut().name[..path.len()].copy_from_slice(path.as_bytes());
        let content = if kind.is_file() { text.as_bytes() } else { &[] };
        if kind.is_symlink() || kind.is_hard_link() {
            header.set_link_name_literal(text).unwrap();
        }
        header.set_entry_type(*kind);
        header.set_size(content.len() as u64);
        header.set_mode(0o644);
        header.set_mtime(1);
        header.set_cksum();
        builder.append(&header, content).unwrap();
    }
    builder.into_inner().unwrap()
}

fn file<'a>(path: &'a str, text: &'a str) -> (EntryType, &'a str, &'a str) {
    (EntryType::Regular, path, text)
}

#[test]
fn no_path_leads_outside() {
    let dir = tempfile::tempdir().unwrap();
    let outside = dir.path().join("outside");
    fs::create_dir(&outside).unwrap();
    fs::write(outside.join("key"), "old").unwrap();
    let (away, key) = (outside.to_str().unwrap(), outside.join("key"));
    let link = (EntryType::Symlink, "link", away);
    let cases: [&[_]; 8] = [
        &[file("../outside/key", "new")],
        &[file("a/../../outside/key", "new")],
        &[file("/../outside/key", "new")],
        &[link, file("link/key", "new")],
        &[link, (EntryType::Directory, "link", ""), file("link/key", "new")],
        &[link, (EntryType::Link, "twin", "link"), file("twin/key", "new")],
        &[link, (EntryType::Link, "copy", "link/key")],
        &[(EntryType::Link, "copy", "../outside/key")],
    ];
    for (number, entries) in cases.into_iter().enumerate() {
        let (bytes, into) = (archive(entries), dir.path().join(number.to_string()));
        for refused in [
            check(&bytes[..], 1 << 20),
            unpack(&bytes[..], 1 << 20, Target::Root, &into),
        ] {
            assert!(
                matches!(refused, Err(LayerError::Outside(_))),
                "{entries:?}: {refused:?}"
            );
        }
    }
    assert_eq!(fs::read_to_string(key).unwrap(), "old");
}

#[test]
fn absolute_paths_stay_inside() {
    let dir = tempfile::tempdir().unwrap();
    let entries = [
        (EntryType::Directory, "/", ""),
        file("/nix/store/model", "weights"),
        (EntryType::Link, "app/model", "/nix/store/model"),
    ];
    unpack(&archive(&entries)[..], 1 << 20, Target::Root, dir.path()).unwrap();
    assert_eq!(
        fs::read_to_string(dir.path().join("app/model")).unwrap(),
        "weights"
    );
}

#[test]
fn a_file_beyond_the_stated_size_is_refused_by_its_header() {
    let bytes = archive(&[file("a", &"x".repeat(5_000))]);
    assert!(check(&bytes[..], bytes.len() as u64).is_ok());
    assert_matches!(check(&bytes[..512], 4_999), Err(LayerError::TooLarge(4_999)));
}

#[test]
fn a_recognisers_folder_has_no_symbolic_links() {
    let (dir, bytes) = (
        tempfile::tempdir().unwrap(),
        archive(&[(EntryType::Symlink, "sample", "/key")]),
    );
    let refused = unpack(&bytes[..], 1 << 20, Target::Folder, dir.path());
    assert_matches!(refused, Err(LayerError::Outside(_)));
}

#[test]
fn endless_padding_is_refused() {
    let bytes = archive(&[file("a", "x")]);
    assert!(check(bytes.chain(io::repeat(0)), u64::MAX).is_err());
}

#[test]
fn upper_layers_replace_and_delete_without_following_links() {
    let dir = tempfile::tempdir().unwrap();
    let outside = dir.path().join("outside");
    fs::create_dir(&outside).unwrap();
    let lower = [
        file("./app/weights", "old"),
        file("app/code", "kept"),
        file("app/gone", "x"),
        file("cache/a", "x"),
        (EntryType::Symlink, "etc", outside.to_str().unwrap()),
    ];
    let upper = [
        file("app/weights", "new"),
        (EntryType::Link, "app/twin", "app/weights"),
        file("app/.wh.gone", ""),
        file("app/.wh...", ""),
        file("cache/.wh..wh..opq", ""),
        file("cache/b", "x"),
        file("etc/hosts", "x"),
    ];
    let root = dir.path().join("root");
    for (name, entries) in [("lower", &lower[..]), ("upper", &upper[..])] {
        unpack(
            &archive(entries)[..],
            1 << 20,
            Target::Root,
            &dir.path().join(name),
        )
        .unwrap();
        merge(&dir.path().join(name), &root).unwrap();
    }
    let names = |folder: &Path| {
        let names = fs::read_dir(folder)
            .unwrap()
            .map(|entry| entry.unwrap().file_name());
        let mut names = Vec::from_iter(names.map(|name| name.into_string().unwrap()));
        names.sort();
        names.join(" ")
    };
    assert_eq!(names(&root.join("app")), "code twin weights");
    assert_eq!(fs::read_to_string(root.join("app/twin")).unwrap(), "new");
    assert_eq!(
        fs::read_to_string(dir.path().join("lower/app/weights")).unwrap(),
        "old"
    );
    assert_eq!(
        (names(&root.join("cache")), names(&root.join("etc"))),
        ("b".into(), "hosts".into())
    );
    assert_eq!(names(&outside), "");
}
