//! The index, when it is intact, damaged and rebuilt.

use pocketmesh_store::{
    FolderLock, Index,
    index::{CACHE_BYTES_DEFAULT, Condition, UseError},
};
use std::{fs, path::Path, thread, time::Duration};

pub fn open(folder: &Path) -> (Index, Condition) {
    Index::open(&FolderLock::acquire(folder).unwrap(), CACHE_BYTES_DEFAULT).unwrap()
}

fn key(number: u32) -> [u8; 4] {
    number.to_be_bytes()
}

fn fill(folder: &Path) {
    let (index, condition) = open(folder);
    assert_eq!(condition, Condition::Created);
    let tree = index.tree("peers").unwrap();
    for number in 0..5000 {
        tree.put(&key(number), &[number as u8; 100]).unwrap();
    }
    index.flush().unwrap();
}

/// Writes the same keys repeatedly, and copies the folder while the index is open.
fn fill_as_a_crash_leaves_it(folder: &Path, copy: &Path) {
    let (index, _) = open(folder);
    let peers = index.tree("peers").unwrap();
    let blobs = index.tree("blobs").unwrap();
    for round in 0..10u32 {
        for number in 0..3000u32 {
            let spread = number.wrapping_mul(2_654_435_761);
            peers
                .put(&key(spread ^ (round % 3)), &[number as u8; 200])
                .unwrap();
            blobs.put(&key(number), &key(round)).unwrap();
        }
        index.flush().unwrap();
    }
    copy_folder(folder, copy);
}

fn copy_folder(from: &Path, to: &Path) {
    fs::create_dir_all(to).unwrap();
    for entry in fs::read_dir(from).unwrap().map(Result::unwrap) {
        let target = to.join(entry.file_name());
        if entry.file_type().unwrap().is_dir() {
            copy_folder(&entry.path(), &target);
        } else {
            fs::copy(entry.path(), target).unwrap();
        }
    }
}

fn pairs(index: &Index, prefix: &[u8]) -> usize {
    let tree = index.tree("peers").unwrap();
    let pairs = tree.scan_prefix(prefix);
    pairs.inspect(|pair| assert!(pair.is_ok())).count()
}

#[test]
fn trees_are_separate_and_sorted() {
    let home = tempfile::tempdir().unwrap();
    let (index, _) = open(home.path());
    let peers = index.tree("peers").unwrap();
    let blobs = index.tree("blobs").unwrap();
    for name in ["b2", "a1", "b1"] {
        peers.put(name.as_bytes(), name.as_bytes()).unwrap();
    }
    blobs.put(b"b3", b"").unwrap();
    assert_eq!(peers.get(b"a1").unwrap().unwrap(), b"a1");
    let found: Vec<_> = peers
        .scan_prefix(b"b")
        .map(|pair| pair.unwrap().0)
        .collect();
    assert_eq!(found, [b"b1", b"b2"]);
    peers.remove(b"b1").unwrap();
    assert_eq!(peers.get(b"b1").unwrap(), None);
    peers.clear().unwrap();
    assert_eq!(peers.scan_prefix(b"").count(), 0);
    assert_eq!(blobs.get(b"b3").unwrap().unwrap(), b"");
}

#[test]
fn an_index_is_kept_across_openings() {
    let home = tempfile::tempdir().unwrap();
    fill(home.path());
    let (index, condition) = open(home.path());
    assert_eq!(condition, Condition::Kept);
    assert_eq!(pairs(&index, b""), 5000);
}

#[test]
#[expect(
    clippy::disallowed_methods,
    reason = "nothing shows that an opening has begun to wait"
)]
fn an_opening_waits_for_the_last_one_to_let_go() {
    let home = tempfile::tempdir().unwrap();
    let (last, _) = open(home.path());
    thread::spawn(move || {
        thread::sleep(Duration::from_millis(100));
        drop(last);
    });
    assert_eq!(open(home.path()).1, Condition::Kept);
}

/// Opens the index whatever is in the folder, writes to it and opens it again.
fn survives(home: &Path) -> Condition {
    let (index, condition) = open(home);
    if let Condition::Rebuilt { reason } = &condition {
        assert!(!reason.is_empty());
        assert!(home.join("index.damaged-1/db").exists());
        assert_eq!(pairs(&index, b""), 0);
    }
    let tree = index.tree("peers").unwrap();
    tree.put(b"new", b"value").unwrap();
    index.flush().unwrap();
    drop((tree, index));
    let (index, again) = open(home);
    assert_eq!((again, pairs(&index, b"new")), (Condition::Kept, 1));
    condition
}

#[test]
fn a_truncated_or_overwritten_file_is_read_or_rebuilt_without_a_panic() {
    let original = tempfile::tempdir().unwrap();
    let crashed = tempfile::tempdir().unwrap();
    fill_as_a_crash_leaves_it(original.path(), crashed.path());
    let bytes = fs::read(crashed.path().join("index/db")).unwrap();
    let mut damaged = Vec::new();
    let short_cuts = [1, 16, 100, 512, 1000, 3000, 4096];
    for cut in short_cuts.into_iter().chain([1 << 19, 1 << 20, 2_000_000]) {
        damaged.push(bytes[..bytes.len().saturating_sub(cut)].to_vec());
    }
    for part in 0..12 {
        let mut bytes = bytes.clone();
        let start = bytes.len() * part / 12 + 77;
        bytes[start..start + 64].fill(0x5A);
        damaged.push(bytes);
    }
    let of = damaged.len();
    let rebuilt = damaged.into_iter().filter(|bytes| {
        let home = tempfile::tempdir().unwrap();
        copy_folder(crashed.path(), home.path());
        fs::write(home.path().join("index/db"), bytes).unwrap();
        survives(home.path()) != Condition::Kept
    });
    println!(
        "{} of {of} damaged files were rebuilt, the others read",
        rebuilt.count()
    );
}

#[test]
fn a_corrupt_index_is_moved_aside_and_only_the_newest_three_are_kept() {
    let home = tempfile::tempdir().unwrap();
    drop(open(home.path()));
    for round in 0..5u8 {
        let junk = vec![round + 1; 100_000];
        fs::write(home.path().join("index/db"), &junk).unwrap();
        fs::write(home.path().join("index/conf"), &junk).unwrap();
        assert!(matches!(open(home.path()).1, Condition::Rebuilt { .. }));
    }
    let damaged =
        |number| fs::read(home.path().join(format!("index.damaged-{number}/db"))).unwrap()[0];
    assert_eq!([damaged(1), damaged(2), damaged(3)], [3, 4, 5]);
    assert!(!home.path().join("index.damaged-4").exists());
}

#[test]
fn an_index_that_is_already_open_does_not_count_as_damaged() {
    let home = tempfile::tempdir().unwrap();
    let lock = FolderLock::acquire(home.path()).unwrap();
    let (index, _) = Index::open(&lock, CACHE_BYTES_DEFAULT).unwrap();
    assert!(Index::open(&lock, CACHE_BYTES_DEFAULT).is_err());
    index.tree("peers").unwrap().put(b"still", b"here").unwrap();
    assert!(!home.path().join("index.damaged-1").exists());
}

#[test]
fn without_an_index_reads_fail_and_writes_are_ignored() {
    let index = Index::absent();
    let tree = index.tree("peers").unwrap();
    tree.put(b"key", b"value").unwrap();
    tree.remove(b"key").unwrap();
    tree.clear().unwrap();
    assert!(index.is_absent() && matches!(tree.get(b"key"), Err(UseError::Absent)));
    assert!(tree.scan_prefix(b"").all(|pair| pair.is_err()) && index.flush().is_err());
}
