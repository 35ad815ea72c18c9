use std::assert_matches;

use super::*;
use crate::drivers::files::Verified;

fn open(dir: &Path) -> Arc<Folder> {
    let config = FilesConfig {
        quota_mib: 2,
        environment_quota_mib: 1,
        ..FilesConfig::default()
    };
    Arc::new(Folder::open(dir, &config).unwrap())
}

/// Stores a file of 700 KiB.
async fn put(folder: &Arc<Folder>, environment: &str, byte: u8) -> Result<Name, FileError> {
    let content = Bytes::from(vec![byte; 700 * 1024]);
    let name = Name::new(environment, Digest::of(&content))?;
    folder.put(&name, parts::of_bytes(content)).await.map(|()| name)
}

#[tokio::test]
async fn quotas_hold_across_a_restart_and_deleting_makes_room() {
    let dir = tempfile::tempdir().unwrap();
    let first = put(&open(dir.path()), "north", 1).await.unwrap();
    let folder = open(dir.path());
    let refusal = async |environment| put(&folder, environment, 2).await.unwrap_err().to_string();
    assert!(refusal("north").await.contains("files.environment_quota_mib"));
    assert_eq!(
        put(&folder, "north", 1).await.unwrap(),
        first,
        "it is there already"
    );
    put(&folder, "south", 2).await.unwrap();
    assert!(refusal("west").await.contains("files.quota_mib"));
    folder.delete(vec![first]).await.unwrap();
    put(&folder, "north", 2).await.unwrap();
    assert_eq!(folder.list(None).await.unwrap().len(), 2);
}

#[tokio::test]
async fn the_last_tenth_of_a_quota_is_kept_for_galleries() {
    let dir = tempfile::tempdir().unwrap();
    let folder = open(dir.path());
    let name = put(&folder, "north", 1).await.unwrap();
    folder.has_room_for_clients(&name).unwrap();
    folder.reserve(&name, 250 * 1024).unwrap();
    assert_matches!(folder.has_room_for_clients(&name), Err(FileError::Full(_)));
    folder.reserve(&name, 50 * 1024).unwrap();
}

#[tokio::test]
async fn an_upload_moves_to_the_disk_when_memory_is_short() {
    let dir = tempfile::tempdir().unwrap();
    let folder = open(dir.path());
    folder.memory.forget_permits(SPOOL_BYTES_MAX - 20_000);
    let files = || std::fs::read_dir(folder.root.join(INCOMING)).map_or(0, Iterator::count);
    for (count, on_disk) in [(2, 0), (4, 1), (2, 0)] {
        let mut spool = Box::new(
            folder
                .spool(&Name::new("north", Digest::of(&[])).unwrap())
                .unwrap(),
        );
        let parts = Vec::from_iter((0..count).map(|byte| vec![byte; 10_000]));
        for part in &parts {
            spool.write(part.clone().into()).await.unwrap();
        }
        assert_eq!(files(), on_disk);
        assert_eq!(spool.read().await.unwrap(), parts.concat());
        assert_eq!((files(), folder.used().len()), (0, 0));
    }
}

#[tokio::test]
async fn an_upload_that_finds_no_room_leaves_nothing_and_pictures_still_fit() {
    let dir = tempfile::tempdir().unwrap();
    let folder = open(dir.path());
    let name = put(&folder, "north", 1).await.unwrap();
    let (before, part) = (folder.used().clone(), Bytes::from(vec![0; 150 * 1024]));
    let mut spool = folder.spool(&name).unwrap();
    spool.write(part.clone()).await.unwrap();
    assert_matches!(spool.write(part).await, Err(FileError::Full(_)));
    folder.has_room_for_clients(&name).unwrap();
    drop(spool);
    assert_eq!(*folder.used(), before);
    assert_eq!(std::fs::read_dir(folder.root.join(INCOMING)).unwrap().count(), 0);
}

#[tokio::test]
async fn content_with_another_digest_leaves_nothing() {
    let dir = tempfile::tempdir().unwrap();
    let (folder, name) = (
        open(dir.path()),
        Name::new("north", Digest::of(b"whole")).unwrap(),
    );
    // So many parts reach the disk before their end.
    let many = std::iter::repeat_n(Ok("who".into()), WAITING_MAX);
    let put = folder
        .put(&name, Box::pin(futures_util::stream::iter(many)))
        .await;
    assert_matches!(put, Err(FileError::Damaged(_)));
    assert!(folder.list(None).await.unwrap().is_empty() && folder.used().is_empty());
    assert_eq!(std::fs::read_dir(folder.root.join(INCOMING)).unwrap().count(), 0);
}

#[tokio::test]
async fn a_damaged_copy_counts_as_missing_and_stays_until_a_good_one_comes() {
    let dir = tempfile::tempdir().unwrap();
    let folder = open(dir.path());
    let name = Name::new("north", Digest::of(b"whole")).unwrap();
    let (holder, path) = (Verified::of(folder.clone()), folder.root.join(name.path()));
    holder.put(&name, parts::of_bytes("whole".into())).await.unwrap();
    let used = folder.used().clone();
    std::fs::write(&path, "whale").unwrap();
    let parts = holder.get(&name).await.unwrap().unwrap();
    assert!(parts.try_collect::<Vec<_>>().await.is_err());
    assert!(holder.get(&name).await.unwrap().is_none() && path.exists());
    holder.put(&name, parts::of_bytes("whole".into())).await.unwrap();
    assert!(holder.list(None).await.unwrap().contains(&name));
    assert_eq!(folder.used()["north"], used["north"]);
}

#[tokio::test]
async fn an_unreadable_copy_is_replaced_and_a_failed_look_is_no_absence() {
    let dir = tempfile::tempdir().unwrap();
    let (folder, socket) = (open(dir.path()), dir.path().join("socket"));
    let name = put(&folder, "north", 1).await.unwrap();
    let path = folder.root.join(name.path());
    std::os::unix::net::UnixListener::bind(&socket).unwrap();
    std::fs::rename(socket, &path).unwrap();
    put(&open(dir.path()), "north", 1).await.unwrap();
    assert!(path.is_file());
    std::fs::remove_file(&path).unwrap();
    std::os::unix::fs::symlink(&path, &path).unwrap();
    assert!(folder.missing(vec![name]).await.is_err());
}
