//! One blob and many peers: interruptions, dishonest providers, swarms, full disks.

use crate::{
    store::{files, open, path_of, reopen},
    swarm::{Peer, Swarm, noise, options, peer_id, wanted},
};
use pocketmesh_blobs::{
    Durability, Fault, FetchError, Fetched, Options, Progress, Rates, Store, Wanted,
    store::PutError,
};
use pocketmesh_types::BlobId;
use std::{fs, sync::Arc, time::Duration};

const MIB: u64 = 1 << 20;
const PART: u64 = 256 << 10;

/// A swarm, and its peer that fetches.
fn with_fetcher() -> (Swarm, Peer) {
    let swarm = Swarm::default();
    let fetcher = swarm.join(9);
    (swarm, fetcher)
}

/// A peer that has this blob.
fn holder(swarm: &Swarm, number: u8, bytes: &[u8]) -> (Peer, BlobId) {
    let peer = swarm.join(number);
    let id = peer.store.put(bytes).unwrap();
    (peer, id)
}

/// Peer 1, which has this blob and sends `rate` bytes a second.
fn slow_holder(swarm: &Swarm, rate: u64, bytes: &[u8]) -> (Peer, BlobId) {
    let (home, store) = open(crate::swarm::PLENTY);
    let id = store.put(bytes).unwrap();
    let rates = Rates {
        total: Some(rate),
        per_peer: None,
    };
    (swarm.join_with(1, rates, home, store), id)
}

/// Fetches a blob that peer 2 has, asking peer 1 first.
async fn fetch_past_a_silent_peer(bytes: &[u8]) -> Fetched {
    let (swarm, fetcher) = with_fetcher();
    // This provider never answers.
    swarm.behave(1, |_, stream| async move {
        std::future::pending::<()>().await;
        drop(stream);
    });
    let (_quick, id) = holder(&swarm, 2, bytes);
    let hasty = Options {
        overdue: Duration::from_millis(20),
        ..options()
    };
    let len = bytes.len() as u64;
    let fetched = fetcher.fetch_with(wanted(id, len), &[1, 2], hasty).await;
    let fetched = fetched.unwrap();
    assert!(fetcher.store.get(id, len).unwrap() == bytes);
    fetched
}

/// Waits until a fetch has verified this many bytes.
async fn until_held(progress: &Progress, bytes: u64) {
    while progress.held() < bytes {
        tokio::time::sleep(Duration::from_millis(1)).await;
    }
}

#[tokio::test]
async fn blobs_of_all_lengths_arrive_from_several_peers_and_leave_no_other_files() {
    let (swarm, fetcher) = with_fetcher();
    let lengths = [0, 1, 16_383, 16_384, 16_385, PART - 1, PART, PART + 1];
    for len in lengths.into_iter().chain([3_000_000]) {
        let bytes = noise(len, len);
        let (_one, id) = holder(&swarm, 1, &bytes);
        let (_two, _) = holder(&swarm, 2, &bytes);
        let fetched = fetcher.fetch(wanted(id, len), &[1, 2]).await.unwrap();
        assert_eq!(fetched.len, len);
        assert!(fetched.faults.is_empty(), "{:?}", fetched.faults);
        assert_eq!(fetcher.store.get(id, len).unwrap(), bytes);
        fetcher.store.verify(id).unwrap();
    }
    let partial = fetcher.home.path().join("blobs/partial");
    assert_eq!(fs::read_dir(partial).unwrap().count(), 0);
    assert_eq!(fetcher.store.usage().blobs, 9);
}

#[tokio::test]
async fn the_bound_on_an_unknown_length_is_checked_against_a_proven_length() {
    let (swarm, fetcher) = with_fetcher();
    let bytes = noise(3 * MIB + 5, 1);
    let (_holder, id) = holder(&swarm, 1, &bytes);
    let at_most = |bytes| Wanted::new(id, None, bytes);
    let error = fetcher.fetch(at_most(3 * MIB), &[1]).await.unwrap_err();
    assert!(matches!(error, FetchError::TooLong { .. }), "{error}");
    fetcher.fetch(at_most(4 * MIB), &[7, 1]).await.unwrap();
    assert_eq!(fetcher.store.get(id, 4 * MIB).unwrap(), bytes);
}

#[tokio::test]
async fn a_range_can_be_fetched_alone_and_the_rest_is_not_readable() {
    let (swarm, fetcher) = with_fetcher();
    let bytes = noise(8 * MIB, 2);
    let (_holder, id) = holder(&swarm, 1, &bytes);
    let range = MIB + 5..2 * MIB + 7;
    let partly = Wanted {
        bytes: Some(range.clone()),
        ..wanted(id, 8 * MIB)
    };
    let fetched = fetcher.fetch(partly, &[1]).await.unwrap();
    assert!(fetched.from[&peer_id(1)] < 2 * MIB);
    let read = fetcher.store.read_range(id, range.clone()).unwrap();
    assert!(read == bytes[range.start as usize..range.end as usize]);
    assert!(fetcher.store.read_range(id, 0..10).is_err());
    assert!(!fetcher.store.contains(id));
    assert!(fetcher.store.get(id, 8 * MIB).is_err());
    let rest = fetcher.fetch(wanted(id, 8 * MIB), &[1]).await.unwrap();
    assert!(rest.from[&peer_id(1)] < 7 * MIB + MIB / 4);
    assert!(fetcher.store.get(id, 8 * MIB).unwrap() == bytes);
}

#[tokio::test]
async fn a_provider_that_dies_halfway_is_replaced_without_starting_over() {
    let (swarm, fetcher) = with_fetcher();
    let bytes = noise(16 * MIB, 3);
    let (first, id) = holder(&swarm, 1, &bytes);
    let seen = Arc::clone(&fetcher.progress);
    let other = swarm.clone();
    let killer = tokio::spawn(async move {
        until_held(&seen, 8 * MIB).await;
        other.kill(peer_id(1));
    });
    // The first provider dies while the second one is available.
    let (_second, _) = holder(&swarm, 2, &bytes);
    let fetched = fetcher.fetch(wanted(id, 16 * MIB), &[1, 2]).await.unwrap();
    killer.await.unwrap();
    assert!(fetcher.store.get(id, 16 * MIB).unwrap() == bytes);
    let received: u64 = fetched.from.values().sum();
    assert!(received < 16 * MIB + 2 * MIB, "{received} bytes for 16 MiB");
    assert!(first.uplink.sent_to(&fetcher.id) > 0);
}

#[tokio::test]
async fn a_killed_fetch_continues_where_it_stopped() {
    let (swarm, fetcher) = with_fetcher();
    let bytes = noise(16 * MIB, 4);
    let (provider, id) = holder(&swarm, 1, &bytes);
    let fetching = tokio::spawn(fetcher.fetch(wanted(id, 16 * MIB), &[1]));
    until_held(&fetcher.progress, 8 * MIB).await;
    fetching.abort();
    let _ = fetching.await;
    let Peer { store, home, .. } = fetcher;
    drop(store);
    // This is the state after a kill: a new store on the same folder, whose data was never synced.
    let store = reopen(&home, 1 << 30);
    let (held, _) = store.held(id).unwrap();
    assert!(held >= 8 * MIB && !store.contains(id));
    let fetcher = swarm.join_with(9, Rates::default(), home, store);
    fetcher.fetch(wanted(id, 16 * MIB), &[1]).await.unwrap();
    assert!(fetcher.store.get(id, 16 * MIB).unwrap() == bytes);
    let hashes = 16 * MIB / 100;
    let sent = provider.uplink.sent_to(&peer_id(9));
    assert!(
        sent <= 16 * MIB + MIB + hashes,
        "{sent} bytes were sent for 16 MiB"
    );
}

/// Fetches 7 of a blob's 8 MiB, and starts again with a wrong byte at 3 MiB.
async fn after_power_cut(swarm: &Swarm, fetcher: Peer, id: BlobId) -> Peer {
    let most = Wanted {
        bytes: Some(0..7 * MIB),
        ..wanted(id, 8 * MIB)
    };
    fetcher.fetch(most, &[1]).await.unwrap();
    let Peer { store, home, .. } = fetcher;
    drop(store);
    let data = home.path().join("blobs/partial").join(format!("{id}.data"));
    let mut changed = fs::read(&data).unwrap();
    changed[3 * MIB as usize] ^= 1;
    fs::write(&data, changed).unwrap();
    let store = reopen(&home, 1 << 30);
    swarm.join_with(9, Rates::default(), home, store)
}

#[tokio::test]
async fn a_fetch_verifies_what_an_earlier_run_has_left() {
    let (swarm, fetcher) = with_fetcher();
    let bytes = noise(8 * MIB, 5);
    let (_provider, id) = holder(&swarm, 1, &bytes);
    let fetcher = after_power_cut(&swarm, fetcher, id).await;
    let fetched = fetcher.fetch(wanted(id, 8 * MIB), &[1]).await.unwrap();
    assert!(fs::read(path_of(&fetcher.home, id)).unwrap() == bytes);
    assert!(fetched.from[&peer_id(1)] < MIB + MIB / 2);
}

#[tokio::test]
async fn damaged_groups_of_a_partial_blob_are_fetched_again() {
    let (swarm, fetcher) = with_fetcher();
    let bytes = noise(8 * MIB, 5);
    let (_provider, id) = holder(&swarm, 1, &bytes);
    let fetcher = after_power_cut(&swarm, fetcher, id).await;
    assert!(fetcher.store.read_range(id, 3 * MIB..3 * MIB + 1).is_err());
    assert_eq!(
        fetcher.store.read_range(id, MIB..MIB + 1).unwrap(),
        bytes[MIB as usize..][..1]
    );
    let fetched = fetcher.fetch(wanted(id, 8 * MIB), &[1]).await.unwrap();
    assert!(fetched.from[&peer_id(1)] < MIB + MIB / 2);
    assert!(fetcher.store.get(id, 8 * MIB).unwrap() == bytes);
}

#[tokio::test]
async fn a_dishonest_provider_is_named_and_does_no_harm() {
    let (swarm, fetcher) = with_fetcher();
    let bytes = noise(32 * MIB, 6);
    let (_honest, id) = holder(&swarm, 1, &bytes);
    let (_folder, liar_store) = open(1 << 30);
    liar_store.put(&bytes).unwrap();
    // Change one byte in every thousand groups of 16 KiB. The first such group is in this
    // provider's first answer, and nobody else is asked for that.
    swarm.behave_as_a_liar(2, liar_store, |gone, bytes| {
        for (at, byte) in (gone..).zip(bytes.iter_mut()) {
            if at % (1000 * 16_384) == 100_000 {
                *byte ^= 0x40;
            }
        }
    });
    let fetched = fetcher.fetch(wanted(id, 32 * MIB), &[2, 1]).await.unwrap();
    assert!(fetched.faults[&peer_id(2)].is_lie(), "{:?}", fetched.faults);
    assert!(!fetched.faults.contains_key(&peer_id(1)));
    assert!(fetcher.store.get(id, 32 * MIB).unwrap() == bytes);
    fetcher.store.verify(id).unwrap();
}

#[tokio::test]
async fn with_dishonest_providers_alone_no_wrong_byte_becomes_readable() {
    let (swarm, fetcher) = with_fetcher();
    let bytes = noise(4 * MIB, 7);
    let id = BlobId::of(&bytes);
    for number in [1, 2, 3] {
        let (folder, store) = open(1 << 30);
        store.put(&bytes).unwrap();
        // Leak the folders until the process ends. They are small.
        std::mem::forget(folder);
        swarm.behave_as_a_liar(number, store, |gone, bytes| {
            for (at, byte) in (gone..).zip(bytes.iter_mut()) {
                *byte ^= u8::from(at % 300_000 == 299_999);
            }
        });
    }
    let all = wanted(id, 4 * MIB);
    let error = fetcher.fetch(all, &[1, 2, 3]).await.unwrap_err();
    assert_eq!(error.liars(), [peer_id(1), peer_id(2), peer_id(3)]);
    assert!(error.to_string().contains("wrong bytes"), "{error}");
    assert!(!fetcher.store.contains(id));
    for start in (0..4 * MIB).step_by(PART as usize) {
        if let Ok(read) = fetcher.store.read_range(id, start..start + PART) {
            assert!(read == bytes[start as usize..(start + PART) as usize]);
        }
    }
    let (_honest, _) = holder(&swarm, 4, &bytes);
    fetcher.fetch(wanted(id, 4 * MIB), &[4]).await.unwrap();
    assert!(fetcher.store.get(id, 4 * MIB).unwrap() == bytes);
}

/// Without takers, each picks its parts at random, and some pick the same. That makes 1.44 copies,
/// with a standard deviation of 0.04.
#[tokio::test(start_paused = true)]
async fn eight_fetchers_take_less_than_two_copies_from_the_first_provider() {
    let swarm = Swarm::default();
    let bytes = noise(48 * MIB, 8);
    let (first, id) = slow_holder(&swarm, MIB, &bytes);
    let fetchers: Vec<Peer> = (11..19).map(|number| swarm.join(number)).collect();
    let fetching = fetchers.iter().map(|fetcher| {
        let mut others = vec![1];
        others.extend((11..19).filter(|other| peer_id(*other) != fetcher.id));
        tokio::spawn(fetcher.fetch_with(wanted(id, 48 * MIB), &others, Options::default()))
    });
    for fetched in futures::future::join_all(fetching).await {
        fetched.unwrap().unwrap();
    }
    for fetcher in &fetchers {
        assert!(fetcher.store.get(id, 48 * MIB).unwrap() == bytes);
    }
    let sent: u64 = first.uplink.sent().values().sum();
    assert!(
        sent <= 84 * MIB,
        "the first provider sent {} KiB for a blob of 48 MiB",
        sent >> 10
    );
    let given = fetchers
        .iter()
        .filter(|fetcher| fetcher.uplink.sent().values().sum::<u64>() > 0)
        .count();
    assert_eq!(given, 8, "every fetcher became a provider");
}

#[tokio::test]
async fn an_overdue_part_is_fetched_from_another_peer() {
    let fetched = fetch_past_a_silent_peer(&noise(2 * MIB, 9)).await;
    assert!(!fetched.from.contains_key(&peer_id(1)));
}

#[tokio::test]
async fn a_small_blob_is_fetched_from_the_next_peer_if_the_first_does_not_answer() {
    assert_eq!(fetch_past_a_silent_peer(b"small").await.len, 5);
}

#[tokio::test]
async fn a_blob_that_no_peer_has_gives_a_clear_error() {
    let (swarm, fetcher) = with_fetcher();
    let (_one, _) = holder(&swarm, 1, b"something else");
    for id in [BlobId::of(b"nothing"), BlobId::of(b"nothing either")] {
        for wanted in [wanted(id, 5_000_000), Wanted::new(id, None, 5_000_000)] {
            let error = fetcher.fetch(wanted, &[1]).await.unwrap_err();
            assert!(error.to_string().contains("does not have it"), "{error}");
        }
    }
    let nothing = wanted(BlobId::of(b"nothing"), 5);
    let error = fetcher.fetch(nothing, &[]).await.unwrap_err().to_string();
    assert!(error.contains("no peer is known to have it"), "{error}");
    assert_eq!(fetcher.store.usage().blobs, 0);
}

#[tokio::test]
async fn a_full_quota_fails_the_fetch_and_keeps_other_blobs() {
    let swarm = Swarm::default();
    let bytes = noise(4 * MIB, 10);
    let (_holder, id) = holder(&swarm, 1, &bytes);
    let (home, store) = open(3 * MIB);
    let kept = store.put(&[7; 100_000]).unwrap();
    let fetcher = swarm.join_with(9, Rates::default(), home, store);
    let error = fetcher.fetch(wanted(id, 4 * MIB), &[1]).await.unwrap_err();
    assert!(
        matches!(error, FetchError::Store(PutError::QuotaExceeded { .. })),
        "{error}"
    );
    assert_eq!(fetcher.store.get(kept, 100_000).unwrap(), [7; 100_000]);
    assert_eq!(files(fetcher.home.path()).len(), 1);
}

#[tokio::test]
async fn removing_a_blob_fails_its_fetch_and_it_can_be_fetched_again() {
    let (swarm, fetcher) = with_fetcher();
    let bytes = noise(8 * MIB, 11);
    let (_first, id) = slow_holder(&swarm, 4 * MIB, &bytes);
    let other = fetcher.store.put(b"another").unwrap();
    let seen = Arc::clone(&fetcher.progress);
    let store = fetcher.store.clone();
    let remover = tokio::spawn(async move {
        until_held(&seen, MIB).await;
        assert!(store.remove(id).unwrap());
    });
    let error = fetcher.fetch(wanted(id, 8 * MIB), &[1]).await.unwrap_err();
    assert!(
        matches!(error, FetchError::Store(PutError::Removed(_))),
        "{error}"
    );
    remover.await.unwrap();
    assert!(fetcher.store.held(id).is_none());
    assert_eq!(fetcher.store.get(other, 10).unwrap(), b"another");
    let (_quick, _) = holder(&swarm, 2, &bytes);
    fetcher.fetch(wanted(id, 8 * MIB), &[2]).await.unwrap();
    assert!(fetcher.store.get(id, 8 * MIB).unwrap() == bytes);
}

#[tokio::test]
async fn a_blob_removed_by_its_server_is_fetched_from_another() {
    let (swarm, fetcher) = with_fetcher();
    let bytes = noise(8 * MIB, 12);
    let (first, id) = slow_holder(&swarm, 4 * MIB, &bytes);
    let (_second, _) = holder(&swarm, 2, &bytes);
    let seen = Arc::clone(&fetcher.progress);
    let store = first.store.clone();
    tokio::spawn(async move {
        until_held(&seen, MIB).await;
        store.remove(id).unwrap();
    });
    fetcher.fetch(wanted(id, 8 * MIB), &[1, 2]).await.unwrap();
    assert!(fetcher.store.get(id, 8 * MIB).unwrap() == bytes);
}

#[tokio::test]
async fn a_server_with_a_damaged_disk_does_not_appear_dishonest() {
    let (swarm, fetcher) = with_fetcher();
    let bytes = noise(2 * MIB, 13);
    let (first, id) = holder(&swarm, 1, &bytes);
    let mut changed = bytes.clone();
    changed[MIB as usize] ^= 1;
    fs::write(path_of(&first.home, id), changed).unwrap();
    let (_second, _) = holder(&swarm, 2, &bytes);
    let fetched = fetcher.fetch(wanted(id, 2 * MIB), &[1, 2]).await.unwrap();
    for fault in fetched.faults.values() {
        assert!(matches!(fault, Fault::NotHere), "{fault:?}");
    }
    assert!(fetcher.store.get(id, 2 * MIB).unwrap() == bytes);
}

#[tokio::test]
async fn a_damaged_tree_is_rebuilt_and_a_durable_fetch_succeeds() {
    let (swarm, fetcher) = with_fetcher();
    let bytes = noise(2 * MIB, 14);
    let (first, id) = holder(&swarm, 1, &bytes);
    let tree = path_of(&first.home, id).with_extension("tree");
    fs::write(&tree, b"not a tree").unwrap();
    let durable = Wanted {
        durability: Durability::Durable,
        ..wanted(id, 2 * MIB)
    };
    fetcher.fetch(durable, &[1]).await.unwrap();
    assert!(fetcher.store.get(id, 2 * MIB).unwrap() == bytes);
    assert_eq!(fs::metadata(&tree).unwrap().len(), 127 * 64);
}

/// A separate small file system, unmounted on drop.
struct SmallDisk(std::path::PathBuf);

impl SmallDisk {
    /// `None` if this process may not mount.
    fn mount(home: &std::path::Path, bytes: u64) -> Option<Self> {
        let folder = home.join("disk");
        fs::create_dir(&folder).unwrap();
        let size = format!("size={bytes}");
        let mount = std::process::Command::new("mount")
            .args(["-t", "tmpfs", "-o", &size, "tmpfs"])
            .arg(&folder)
            .output();
        mount
            .is_ok_and(|output| output.status.success())
            .then_some(Self(folder))
    }
}

impl Drop for SmallDisk {
    fn drop(&mut self) {
        // If it is busy, it disappears when its last open file is closed.
        let _ = std::process::Command::new("umount")
            .arg("-l")
            .arg(&self.0)
            .status();
    }
}

#[tokio::test]
async fn a_full_disk_fails_the_fetch_clearly_and_keeps_other_blobs() {
    let home = tempfile::tempdir().unwrap();
    let Some(disk) = SmallDisk::mount(home.path(), 6 * MIB) else {
        crate::skip::because("needs root, to mount a small disk");
        return;
    };
    let swarm = Swarm::default();
    let large = noise(8 * MIB, 15);
    let small = noise(3 * MIB, 16);
    let (holder, id) = holder(&swarm, 1, &large);
    let small_id = holder.store.put(&small).unwrap();
    let store = Store::open(disk.0.join("blobs"), 1 << 30).unwrap();
    let kept = store.put(&noise(MIB, 17)).unwrap();
    let fetcher = swarm.join_with(9, Rates::default(), tempfile::tempdir().unwrap(), store);

    let error = fetcher.fetch(wanted(id, 8 * MIB), &[1]).await.unwrap_err();
    let full = |error: &std::io::Error| error.kind() == std::io::ErrorKind::StorageFull;
    assert!(
        matches!(&error, FetchError::Store(PutError::Io(error)) if full(error)),
        "{error}"
    );
    assert!(error.to_string().contains("No space left"), "{error}");
    assert!(matches!(
        fetcher.store.put(&noise(3 * MIB, 18)),
        Err(PutError::Io(error)) if full(&error)
    ));

    fetcher.store.verify(kept).unwrap();
    assert!(!fetcher.store.contains(id));
    assert!(fetcher.store.remove(id).unwrap());
    fetcher
        .fetch(wanted(small_id, 3 * MIB), &[1])
        .await
        .unwrap();
    assert!(fetcher.store.get(small_id, 3 * MIB).unwrap() == small);
}

#[tokio::test]
async fn an_excerpt_is_served_like_a_blob_until_its_source_is_damaged() {
    let (swarm, fetcher) = with_fetcher();
    let bytes = noise(MIB, 19);
    let (holder, source) = holder(&swarm, 1, &bytes);
    for len in [1, 16_385, 2 * PART + 5] {
        let id = holder.store.excerpt(source, 7, len).unwrap();
        assert!(!holder.store.contains(id));
        fetcher.fetch(wanted(id, len), &[1]).await.unwrap();
        for store in [&holder.store, &fetcher.store] {
            assert_eq!(store.get(id, len).unwrap(), bytes[7..][..len as usize]);
        }
    }
    assert!(holder.store.excerpt(source, 1, MIB).is_err());

    let id = holder.store.excerpt(source, 9, PART).unwrap();
    for file in files(holder.home.path()) {
        fs::write(&file, vec![0; bytes.len()]).unwrap();
        // A coarse clock might leave the time unchanged, and the excerpt fresh.
        let file = fs::File::open(file).unwrap();
        file.set_modified(std::time::UNIX_EPOCH).unwrap();
    }
    let Err(FetchError::NotHere { faults, .. }) = fetcher.fetch(wanted(id, PART), &[1]).await
    else {
        panic!("nobody has these bytes")
    };
    assert!(matches!(faults[&peer_id(1)], Fault::NotHere));
}
