//! The process was killed while sled opened: the files that it was writing are incomplete.

use std::fs;
use std::path::Path;

use super::*;
use crate::directory::file_names;

fn sled_refuses(path: &Path) -> bool {
    // A copy, because a database that was just closed may still hold its lock.
    let copy = tempfile::tempdir().unwrap();
    for name in file_names(path).unwrap() {
        if path.join(&name).is_file() {
            fs::copy(path.join(&name), copy.path().join(&name)).unwrap();
        }
    }
    matches!(sled::open(copy.path()), Err(sled::Error::Corruption { .. }))
}

#[tokio::test]
async fn an_unfinished_sled_snapshot_loses_nothing() {
    let directory = tempfile::tempdir().unwrap();
    let path = layout(&directory).log();
    let mut end = 0;
    for written in [0, 5, 40] {
        let mut log = open(&directory).unwrap();
        log.blocking_append(numbered(end..end + 20)).await.unwrap();
        end += 20;
        log.close().await;
        let unfinished = path.join("snap.00000000FFFFFFFF.generating");
        fs::write(unfinished, vec![7; written]).unwrap();
        assert!(sled_refuses(&path));

        let mut log = open(&directory).unwrap();
        assert_eq!(all(&mut log).await, numbered(0..end));
        log.close().await;
    }
}

#[tokio::test]
async fn a_first_start_that_left_unfinished_settings_is_repeated() {
    let finished = tempfile::tempdir().unwrap();
    open(&finished).unwrap().close().await;
    let settings = fs::read(layout(&finished).log().join("conf")).unwrap();

    let directory = tempfile::tempdir().unwrap();
    let path = layout(&directory).log();
    fs::create_dir_all(&path).unwrap();
    // sled appends the checksum in a second write.
    fs::write(path.join("conf"), &settings[..settings.len() - 4]).unwrap();
    assert!(sled_refuses(&path));

    let mut log = open(&directory).unwrap();
    assert!(all(&mut log).await.is_empty());
    log.close().await;
}
