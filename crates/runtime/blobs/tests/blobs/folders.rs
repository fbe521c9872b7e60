//! What sent folders need: many blobs from one source, files served where they lie, and a store as a
//! cache.

use crate::swarm::{PATIENT, Swarm, noise, peer_id};
use pocketmesh_blobs::{
    Content, Fault, FetchError, HashTrees, InPlace, PART_BYTES, Rates, Sharing, Store, Strangers,
    Uplink, serve, store::Hold,
};
use pocketmesh_types::Output;
use std::{
    fs::{self, File},
    os::unix::fs::FileExt,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering::Relaxed},
    },
    time::{Duration, UNIX_EPOCH},
};
use tempfile::TempDir;

/// Peer 1 serves files from a folder, in which they are named by their numbers.
struct Owner {
    swarm: Swarm,
    folder: TempDir,
    blobs: Vec<Output>,
    uplink: Uplink,
    streams: Arc<AtomicU64>,
}

impl Owner {
    fn new(lens: impl IntoIterator<Item = u64>) -> Self {
        let folder = tempfile::tempdir().unwrap();
        let trees = HashTrees::new(folder.path().join("trees"));
        let files = Vec::from_iter((0..).zip(lens).map(|(number, len)| {
            let path = folder.path().join(number.to_string());
            let bytes = noise(len, 2 * number);
            fs::write(&path, &bytes).unwrap();
            assert_eq!(trees.hash(&mut &bytes[..]).unwrap(), Output::of(&bytes));
            (path, Output::of(&bytes))
        }));
        let none = Strangers {
            per_second: 1,
            per_day: 0,
        };
        let owner = Self {
            swarm: Swarm::default(),
            folder,
            blobs: files.iter().map(|(_, blob)| *blob).collect(),
            uplink: Uplink::with_strangers(Rates::default(), none).for_admitted(),
            streams: Arc::default(),
        };
        let content = Content::InPlace(InPlace::new(trees, files));
        let shared = (content, owner.uplink.clone(), Arc::clone(&owner.streams));
        owner.swarm.behave(1, move |peer, mut stream| {
            let (content, uplink, streams) = shared.clone();
            streams.fetch_add(1, Relaxed);
            async move {
                let _ = serve(&mut stream, peer, content, &uplink, async |_| true, PATIENT).await;
            }
        });
        owner
    }

    /// Fetches all files as a new peer, and returns its store.
    async fn share_with(&self, number: u8) -> Result<(TempDir, Store), FetchError> {
        let peer = self.swarm.join(number);
        let sharing = Sharing::new(peer.id, peer_id(1));
        peer.fetch_all(&self.blobs, sharing).await?;
        for blob in &self.blobs {
            assert_eq!(
                Output::of(&peer.store.get(blob.id, blob.len).unwrap()),
                *blob
            );
        }
        Ok((peer.home, peer.store))
    }

    /// How often it has sent its files, in percent.
    fn sent_percent(&self) -> u64 {
        let sent: u64 = self.uplink.sent().values().sum();
        100 * sent / self.blobs.iter().map(|blob| blob.len).sum::<u64>()
    }
}

#[tokio::test]
async fn a_thousand_small_files_take_four_requests() {
    let owner = Owner::new([100; 1000]);
    owner.share_with(2).await.unwrap();
    // These peers use no stream twice.
    assert_eq!(owner.streams.load(Relaxed), 4);
}

#[tokio::test]
async fn files_of_all_sizes_leave_their_owner_once_for_three_fetchers() {
    let large = [PART_BYTES, PART_BYTES + 1, 9 * PART_BYTES];
    let owner = Owner::new([20_000; 300].into_iter().chain(large));
    let _both = tokio::try_join!(owner.share_with(2), owner.share_with(3)).unwrap();
    owner.share_with(4).await.unwrap();
    assert_eq!(owner.sent_percent(), 100);
}

#[tokio::test(start_paused = true)]
async fn the_owner_sends_what_a_taker_lacks_falsifies_or_withholds() {
    for taker in ["lacks", "lies", "is dead", "is silent"] {
        let owner = Owner::new([20_000; 100]);
        let (_home, store) = owner.share_with(2).await.unwrap();
        match taker {
            "lacks" => drop(store.collect().unwrap()),
            "lies" => owner.swarm.behave_as_a_liar(2, store, |_, bytes| {
                bytes[bytes.len() - 1] ^= 1;
            }),
            "is dead" => owner.swarm.kill(peer_id(2)),
            _ => owner.swarm.behave(2, async |_, _stream| {
                std::future::pending::<()>().await;
            }),
        }
        let began = tokio::time::Instant::now();
        owner.share_with(3).await.unwrap();
        assert!(began.elapsed() < Duration::from_secs(20), "{taker}");
    }
}

#[tokio::test]
async fn a_file_that_has_changed_is_not_here_and_its_owner_is_no_liar() {
    for len in [100, 3 * PART_BYTES] {
        let owner = Owner::new([len, 100]);
        let file = File::options()
            .write(true)
            .open(owner.folder.path().join("0"));
        file.unwrap().write_all_at(b"changed", len - 7).unwrap();
        let Err(FetchError::NotHere { id, faults }) = owner.share_with(2).await else {
            panic!("{len} changed bytes have arrived");
        };
        assert_eq!(id, owner.blobs[0].id);
        assert!(matches!(faults[&peer_id(1)], Fault::NotHere));
    }
}

#[tokio::test]
async fn a_lost_or_damaged_tree_is_computed_again() {
    let owner = Owner::new([2 * PART_BYTES; 2]);
    let tree = |number: usize| {
        let id = owner.blobs[number].id;
        owner.folder.path().join(format!("trees/{id}"))
    };
    fs::remove_file(tree(0)).unwrap();
    fs::write(tree(1), [0; 4096]).unwrap();
    owner.share_with(2).await.unwrap();
}

#[test]
fn a_tree_stays_while_it_is_renewed() {
    let folder = tempfile::tempdir().unwrap();
    let trees = HashTrees::new(folder.path().into());
    let [used, unused] = [2, 4].map(|seed| {
        let blob = trees.hash(&mut &noise(2 * PART_BYTES, seed)[..]).unwrap();
        let tree = File::open(folder.path().join(blob.id.to_string())).unwrap();
        tree.set_modified(UNIX_EPOCH).unwrap();
        blob
    });
    assert!(trees.renew(used));
    trees.remove_unused(Duration::from_hours(1)).unwrap();
    assert_eq!([used, unused].map(|blob| trees.renew(blob)), [true, false]);
}

#[test]
fn a_cache_evicts_on_request_and_keeps_no_damaged_blob() {
    let folder = tempfile::tempdir().unwrap();
    let store = Store::open_cache(folder.path()).unwrap();
    let [held, old, new] = [b"1", b"2", b"3"].map(|bytes| store.put(bytes).unwrap());
    let hold = Hold::new(&store);
    hold.add(held);
    assert!(store.evict(1).unwrap());
    assert_eq!(
        [held, old, new].map(|id| store.contains(id)),
        [true, false, true]
    );
    assert!(store.evict(u64::MAX).unwrap() && !store.evict(u64::MAX).unwrap());
    assert_eq!(store.bytes_on_disk(), 4096);

    fs::write(store.path_of(held).unwrap(), "0").unwrap();
    let store = Store::open_cache(folder.path()).unwrap();
    store.path_of(held).unwrap_err();
    assert_eq!(
        fs::read_dir(folder.path().join("damaged")).unwrap().count(),
        0
    );
    assert_eq!(store.bytes_on_disk(), 0);
}
