//! What the store keeps, refuses, evicts, and recognises as damaged.

use pocketmesh_blobs::{
    Durability, Store,
    store::{GetError, Notes, PutError},
};
use pocketmesh_types::{BlobId, Hash};
use std::{
    collections::BTreeMap,
    fs,
    path::{Path, PathBuf},
    sync::{Arc, Mutex},
};
use tempfile::TempDir;

const BLOCK: u64 = 4096;
const PLENTY: u64 = 1 << 30;

pub fn open(quota_bytes: u64) -> (TempDir, Store) {
    let home = tempfile::tempdir().unwrap();
    let store = Store::open(home.path().join("blobs"), quota_bytes).unwrap();
    (home, store)
}

pub fn reopen(home: &TempDir, quota_bytes: u64) -> Store {
    Store::open(home.path().join("blobs"), quota_bytes).unwrap()
}

pub fn path_of(home: &TempDir, id: BlobId) -> PathBuf {
    let name = id.to_string();
    home.path().join("blobs").join(&name[..2]).join(name)
}

/// All files in a folder and its subfolders.
pub fn files(folder: &Path) -> Vec<PathBuf> {
    let mut found = Vec::new();
    for entry in fs::read_dir(folder).unwrap().map(Result::unwrap) {
        if entry.path().is_dir() {
            found.extend(files(&entry.path()));
        } else {
            found.push(entry.path());
        }
    }
    found
}

fn missing(result: Result<Vec<u8>, GetError>) -> bool {
    matches!(result, Err(GetError::Missing(_)))
}

#[test]
fn stored_blobs_are_found_by_their_hash_and_survive_reopening() {
    let (home, store) = open(PLENTY);
    let id = store.put(b"some bytes").unwrap();
    let empty = store.put_durable(b"").unwrap();
    assert_eq!(id, BlobId::of(b"some bytes"));
    assert!(path_of(&home, id).is_file());
    for store in [store, reopen(&home, PLENTY)] {
        assert_eq!(store.get(id, 100).unwrap(), b"some bytes");
        assert_eq!(store.get(empty, 0).unwrap(), b"");
        assert_eq!((store.len(id), store.contains(empty)), (Some(10), true));
        assert!(missing(store.get(BlobId::of(b"other"), 100)));
    }
}

#[test]
fn a_blob_longer_than_the_callers_limit_is_not_read() {
    let (_home, store) = open(PLENTY);
    let id = store.put(&[1; 1000]).unwrap();
    let Err(GetError::TooLong { len, max_bytes, .. }) = store.get(id, 999) else {
        panic!("it is too long")
    };
    assert_eq!((len, max_bytes), (1000, 999));
}

#[test]
fn a_reader_with_too_many_bytes_fails_and_leaves_nothing() {
    let (home, store) = open(PLENTY);
    let bytes = vec![7; 300_000];
    let id = store
        .put_reader(&mut &bytes[..], 300_000, Durability::Durable)
        .unwrap();
    assert_eq!(store.get(id, PLENTY).unwrap(), bytes);
    let longer = vec![8; 300_001];
    let error = store
        .put_reader(&mut &longer[..], 300_000, Durability::Refetchable)
        .unwrap_err();
    assert!(matches!(error, PutError::TooLong { max_bytes: 300_000 }));
    // The blob and its tree.
    assert_eq!(files(home.path()).len(), 2);
}

#[test]
fn equal_blobs_are_stored_once() {
    let (home, store) = open(PLENTY);
    let id = store.put(b"twice").unwrap();
    assert_eq!(store.put_durable(b"twice").unwrap(), id);
    let mut writer = store.writer(5).unwrap();
    writer.write(b"twice").unwrap();
    assert_eq!(writer.finish(Durability::Refetchable).unwrap(), id);
    assert_eq!(
        (files(home.path()).len(), store.usage().used_bytes),
        (1, BLOCK)
    );
}

#[test]
fn a_dropped_writer_and_a_wrong_hash_leave_nothing() {
    let (home, store) = open(PLENTY);
    let mut dropped = store.writer(100).unwrap();
    dropped.write(b"half").unwrap();
    assert!(!store.contains(BlobId::of(b"half")));
    drop(dropped);
    let mut misnamed = store.writer(100).unwrap();
    misnamed.write(b"wrong").unwrap();
    let error = misnamed
        .finish_as(BlobId::of(b"right"), Durability::Refetchable)
        .unwrap_err();
    assert!(matches!(error, PutError::WrongHash { .. }));
    assert_eq!((files(home.path()).len(), store.usage().used_bytes), (0, 0));
}

#[test]
fn incomplete_blobs_are_removed_after_a_crash_and_foreign_files_are_kept() {
    let (home, store) = open(PLENTY);
    let id = store.put(b"whole").unwrap();
    let mut writer = store.writer(100).unwrap();
    writer.write(b"half").unwrap();
    std::mem::forget(writer);
    let foreign = home.path().join("blobs/ab/notes.txt");
    fs::create_dir(home.path().join("blobs/ab")).unwrap();
    fs::write(&foreign, "mine").unwrap();
    let misplaced = foreign.with_file_name(id.to_string());
    fs::write(misplaced, "a blob's name in the wrong folder").unwrap();
    let incoming = home.path().join("blobs/incoming");
    fs::write(incoming.join("2024"), "mine").unwrap();
    let store = reopen(&home, PLENTY);
    assert_eq!(files(&incoming), [incoming.join("2024")]);
    assert_eq!((store.usage().blobs, store.usage().used_bytes), (1, BLOCK));
    assert_eq!(store.get(id, 100).unwrap(), b"whole");
    assert!(foreign.exists());
}

#[test]
fn the_least_recently_used_unpinned_blob_is_evicted() {
    let (home, store) = open(3 * BLOCK);
    let [a, b, c] = [b"a", b"b", b"c"].map(|bytes| store.put(bytes).unwrap());
    store.get(a, 1).unwrap();
    store.pin(b, Hash::of(b"job"));
    let d = store.put(b"d").unwrap();
    assert_eq!(
        [a, b, c, d].map(|id| store.contains(id)),
        [true, true, false, true]
    );
    assert!(!path_of(&home, c).exists());
}

#[test]
fn a_quota_full_of_pinned_blobs_gives_a_clear_error() {
    let (_home, store) = open(2 * BLOCK);
    let job = Hash::of(b"job");
    for bytes in [b"a", b"b"] {
        store.pin(store.put(bytes).unwrap(), job);
    }
    let error = store.put(b"c").unwrap_err();
    assert!(matches!(
        error,
        PutError::QuotaExceeded {
            quota_bytes: 8192,
            pinned_bytes: 8192,
            ..
        }
    ));
    assert!(error.to_string().contains("raise the quota"), "{error}");
    store.unpin_all(job);
    store.put(b"c").unwrap();
}

#[test]
fn bytes_being_written_count_towards_the_quota() {
    let (home, store) = open(4 * BLOCK);
    let old = store.put(b"old").unwrap();
    let mut writer = store.writer(PLENTY).unwrap();
    writer.write(&[1; 4 * BLOCK as usize]).unwrap();
    assert!(!store.contains(old));
    assert!(matches!(
        writer.write(&[1]),
        Err(PutError::QuotaExceeded { .. })
    ));
    drop(writer);
    assert_eq!((files(home.path()).len(), store.usage().used_bytes), (0, 0));
}

#[test]
fn a_smaller_quota_evicts_nothing_before_the_owners_have_pinned_their_blobs() {
    let (home, store) = open(PLENTY);
    let ids = [0, 1, 2].map(|number| store.put(&[number]).unwrap());
    let store = reopen(&home, BLOCK);
    store.pin(ids[0], Hash::of(b"job"));
    store.pin(ids[1], Hash::of(b"job"));
    store.set_quota(BLOCK).unwrap();
    assert_eq!(ids.map(|id| store.contains(id)), [true, true, false]);
}

#[test]
fn a_file_that_changes_while_the_store_is_open_is_verified_again() {
    let (home, store) = open(PLENTY);
    let [changed, touched] = [b"one", b"two"].map(|bytes| store.put(bytes).unwrap());
    fs::write(path_of(&home, changed), b"0ne").unwrap();
    for id in [changed, touched] {
        let file = fs::File::open(path_of(&home, id)).unwrap();
        file.set_modified(std::time::UNIX_EPOCH).unwrap();
    }
    assert!(missing(store.get(changed, 3)) && store.is_damaged(changed));
    assert_eq!(store.get(touched, 3).unwrap(), b"two");
}

#[test]
fn a_blob_damaged_before_opening_is_moved_aside_at_its_first_use() {
    let (home, store) = open(PLENTY);
    let ids = [b"flipped", b"cut off"].map(|bytes| store.put(bytes).unwrap());
    fs::write(path_of(&home, ids[0]), b"Flipped").unwrap();
    fs::write(path_of(&home, ids[1]), b"cut").unwrap();
    let store = reopen(&home, PLENTY);
    for id in ids {
        assert!(missing(store.get(id, 100)));
        assert!(!store.contains(id));
        assert!(home.path().join(format!("blobs/damaged/{id}")).exists());
    }
    assert_eq!(store.usage().used_bytes, 0);
    store.put(b"flipped").unwrap();
    assert_eq!(store.get(ids[0], 100).unwrap(), b"flipped");
}

#[test]
fn verify_finds_blobs_damaged_while_the_store_is_open() {
    let (home, store) = open(PLENTY);
    let [flipped, shorter, gone, good] =
        [b"one", b"two", b"six", b"ten"].map(|bytes| store.put(bytes).unwrap());
    fs::write(path_of(&home, flipped), b"0ne").unwrap();
    fs::write(path_of(&home, shorter), b"tw").unwrap();
    fs::remove_file(path_of(&home, gone)).unwrap();
    store.verify(good).unwrap();
    for id in [flipped, shorter, gone] {
        assert!(matches!(store.verify(id), Err(GetError::Missing(_))));
        assert!(!store.contains(id));
    }
}

#[test]
fn sixteen_damaged_blobs_are_kept_and_all_pinned_ones() {
    let (home, store) = open(PLENTY);
    for number in 0..20u8 {
        let id = store.put(&[number]).unwrap();
        if number == 19 {
            store.pin(id, Hash::of(b"job"));
        }
        fs::write(path_of(&home, id), [255]).unwrap();
        assert!(store.verify(id).is_err());
    }
    assert_eq!(files(home.path()).len(), 17);
}

#[test]
fn remove_also_removes_pinned_blobs() {
    let (home, store) = open(PLENTY);
    let id = store.put(b"gone").unwrap();
    store.pin(id, Hash::of(b"job"));
    assert!(store.remove(id).unwrap());
    assert!(!store.remove(id).unwrap());
    assert!(files(home.path()).is_empty());
}

#[test]
fn remove_unpinned_keeps_pinned_blobs() {
    let (home, store) = open(PLENTY);
    let id = store.put(b"some bytes").unwrap();
    let owner = Hash::of(b"an owner");
    store.pin(id, owner);
    assert!(!store.remove_unpinned(id).unwrap() && path_of(&home, id).is_file());
    store.unpin(id, owner);
    assert!(store.remove_unpinned(id).unwrap() && !path_of(&home, id).exists());
    assert!(!store.remove_unpinned(id).unwrap());
    assert_eq!(store.usage().used_bytes, 0);
}

#[test]
fn threads_can_share_a_store_that_is_always_full() {
    let (home, store) = open(8 * BLOCK);
    std::thread::scope(|scope| {
        for thread in 0..4u8 {
            let store = store.clone();
            scope.spawn(move || {
                for round in 0..200u8 {
                    let bytes = [round % 16, thread % 2, 9];
                    let id = match store.put(&bytes) {
                        Ok(id) => id,
                        Err(PutError::QuotaExceeded { .. }) => continue,
                        Err(other) => panic!("{other}"),
                    };
                    match store.get(id, 3) {
                        Ok(found) => assert_eq!(found, bytes),
                        Err(error) => assert!(matches!(error, GetError::Missing(_)), "{error}"),
                    }
                }
            });
        }
    });
    let usage = store.usage();
    assert!(usage.used_bytes <= usage.quota_bytes);
    assert_eq!(files(home.path()).len() as u64 * BLOCK, usage.used_bytes);
}

#[test]
fn stores_in_different_folders_are_independent() {
    let (_one_home, one) = open(PLENTY);
    let (_two_home, two) = open(PLENTY);
    let id = one.put(b"mine").unwrap();
    assert!(!two.contains(id));
}

#[test]
fn the_error_names_a_folder_that_cannot_be_opened() {
    let home = tempfile::tempdir().unwrap();
    let file = home.path().join("file");
    fs::write(&file, "").unwrap();
    let error = Store::open(&file, PLENTY).unwrap_err().to_string();
    assert!(error.contains("file"), "{error}");
}

/// Notes in memory that outlive a store.
#[derive(Debug, Clone, Default)]
struct Shared(Arc<Mutex<BTreeMap<Vec<u8>, Vec<u8>>>>);

impl Notes for Shared {
    fn all(&self) -> Vec<(Vec<u8>, Vec<u8>)> {
        self.0.lock().unwrap().clone().into_iter().collect()
    }

    fn set(&self, key: &[u8], value: &[u8]) {
        self.0.lock().unwrap().insert(key.into(), value.into());
    }

    fn unset(&self, key: &[u8]) {
        self.0.lock().unwrap().remove(key);
    }
}

fn open_noted(home: &TempDir, notes: &Shared) -> Store {
    Store::open_with_notes(home.path().join("blobs"), PLENTY, Box::new(notes.clone())).unwrap()
}

#[test]
fn a_synced_blob_is_trusted_while_its_file_is_unchanged() {
    let home = tempfile::tempdir().unwrap();
    let notes = Shared::default();
    let store = open_noted(&home, &notes);
    let good = store.put_durable(b"good").unwrap();
    let bad = store.put_durable(b"evil").unwrap();
    drop(store);
    fs::write(path_of(&home, bad), b"live").unwrap();
    let store = open_noted(&home, &notes);
    assert_eq!(store.get(good, 10).unwrap(), b"good");
    assert!(missing(store.get(bad, 10)));
    // Without notes the store works too, but hashes each blob at its first use.
    notes.0.lock().unwrap().clear();
    assert_eq!(open_noted(&home, &notes).get(good, 10).unwrap(), b"good");
}

#[test]
fn invalid_notes_do_no_harm_and_notes_without_a_blob_are_removed() {
    let home = tempfile::tempdir().unwrap();
    let notes = Shared::default();
    let store = open_noted(&home, &notes);
    let id = store.put_durable(b"here").unwrap();
    assert_eq!(notes.all().len(), 1);
    notes.set(id.as_bytes(), b"garbage");
    notes.set(b"nobody", &[7; 25]);
    drop(store);
    let store = open_noted(&home, &notes);
    assert_eq!(store.get(id, 10).unwrap(), b"here");
    assert!(notes.all().iter().all(|(key, _)| key == id.as_bytes()));
    store.remove(id).unwrap();
    assert!(notes.all().is_empty());
}

#[test]
fn blobs_kept_by_the_user_stay_across_restarts_until_released() {
    let (home, store) = open(2 * BLOCK);
    let kept = store.put(b"kept").unwrap();
    store.keep(kept).unwrap();
    drop(store);
    let store = reopen(&home, 2 * BLOCK);
    for bytes in [b"1", b"2", b"3"] {
        store.put(bytes).unwrap();
    }
    let blob = store.blob(kept).unwrap();
    assert!(blob.kept && blob.pinned && blob.held == blob.len);
    assert_eq!(store.collect().unwrap().blobs, 1);
    assert_eq!(store.list().len(), 1);
    store.release(kept).unwrap();
    drop(store);
    let store = reopen(&home, 2 * BLOCK);
    assert_eq!(store.collect().unwrap().blobs, 1);
    assert!(store.list().is_empty());
}

#[test]
fn scrub_finds_damaged_blobs() {
    let (home, store) = open(PLENTY);
    let [good, bad] = [b"good", b"evil"].map(|bytes| store.put(bytes).unwrap());
    fs::write(path_of(&home, bad), b"live").unwrap();
    for id in [good, bad] {
        store.keep(id).unwrap();
    }
    let scrubbed = store.scrub().unwrap();
    assert_eq!((scrubbed.good, scrubbed.damaged), (1, vec![bad]));
    assert_eq!(store.get(good, 10).unwrap(), b"good");
}

#[test]
fn a_smaller_quota_evicts_at_once_and_a_larger_one_admits_new_blobs() {
    let (home, store) = open(PLENTY);
    let pinned = store.put(b"pinned").unwrap();
    store.pin(pinned, Hash::of(b"job"));
    for number in 0..10 {
        store.put(&[number]).unwrap();
    }
    store.set_quota(4 * BLOCK).unwrap();
    assert_eq!((store.usage().blobs, files(home.path()).len()), (4, 4));
    store.set_quota(0).unwrap();
    assert_eq!((store.usage().blobs, files(home.path()).len()), (1, 1));
    assert!(
        store.contains(pinned) && matches!(store.put(b"more"), Err(PutError::QuotaExceeded { .. }))
    );
    store.set_quota(PLENTY).unwrap();
    store.put(b"more").unwrap();
}

#[test]
fn blobs_that_only_one_owner_needs_are_discarded_with_it() {
    let (_home, store) = open(PLENTY);
    let [own, shared] = [b"own", b"two"].map(|bytes| store.put(bytes).unwrap());
    let [one, two] = [b"one", b"two"].map(|name| Hash::of(name));
    store.pin(own, one);
    store.pin(shared, one);
    store.pin(shared, two);
    // A blob that never arrived.
    store.pin(BlobId::of(b"missing"), one);
    assert_eq!(store.pinned_bytes(&[one]), 2 * BLOCK);
    assert_eq!(store.pinned_bytes(&[one, two]), 2 * BLOCK);
    store.drop_all_of(one).unwrap();
    assert!(!store.contains(own) && store.contains(shared));
    assert_eq!(store.pinned_bytes(&[one, two]), BLOCK);
}

#[test]
fn an_excerpt_of_two_sources_outlives_either() {
    for removed in 0..2 {
        let (_home, store) = open(PLENTY);
        let sources = [b"same..", b"..same"].map(|bytes| store.put(bytes).unwrap());
        let id = store.excerpt(sources[0], 0, 4).unwrap();
        store.excerpt(sources[1], 2, 4).unwrap();
        store.remove(sources[removed]).unwrap();
        assert_eq!(store.get(id, 4).unwrap(), b"same");
    }
}

#[test]
fn a_discarded_blob_goes_after_a_few_more_unless_anybody_else_needs_it() {
    let (home, store) = open(PLENTY);
    let put = |byte| store.put(&vec![byte; 1 << 20]).unwrap();
    let [alone, pinned, put_twice, asked_for_later] = [0, 1, 2, 3].map(put);
    store.pin(pinned, Hash::of(b"a job"));
    put(2);
    for id in [alone, pinned, put_twice, asked_for_later] {
        store.discard(id).unwrap();
    }
    assert!(store.contains(alone));
    store.reuse(asked_for_later).unwrap();
    (4..14).for_each(|byte| store.discard(put(byte)).unwrap());
    assert!(!store.contains(alone) && !path_of(&home, alone).exists());
    for id in [pinned, put_twice, asked_for_later] {
        assert!(store.contains(id));
    }
}
