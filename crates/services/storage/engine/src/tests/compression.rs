//! Packs and commits shrink, and a read fetches each stored byte once.

use super::scene::{Mode, Scene};
use crate::{
    Entry,
    format::{
        commit::{Change, Commit, Extent},
        frames::FRAME_BYTES,
        keys::Keys,
        pack::Pack,
    },
};
use futures::{TryStreamExt, stream};
use pocketmesh_io::Folder;
use pocketmesh_types::UnixTime;
use pocketmesh_wire::cbor;
use std::ops::Range;

const MIB: usize = 1 << 20;
const FRAME: usize = FRAME_BYTES as usize;

fn noise(len: usize) -> Vec<u8> {
    let mut bytes = vec![0; len];
    blake3::Hasher::new().finalize_xof().fill(&mut bytes);
    bytes
}

/// Shrinks to about a third, and repeats no chunk.
fn text(len: usize) -> Vec<u8> {
    noise(len).iter().map(|byte| b'a' + byte % 4).collect()
}

fn keys() -> Keys {
    Keys::of(&("abandon ".repeat(11) + "about").parse().unwrap())
}

/// A scene whose keepers have these bytes as `file`.
async fn storing(needed: usize, bytes: &[u8]) -> Scene {
    let scene = Scene::new(needed).await;
    let body = stream::iter([Ok(bytes.to_vec().into())]);
    let all = 0..bytes.len() as u64;
    let put = scene
        .locker
        .put("file".into(), Entry::default(), all.into(), body);
    put.await.unwrap();
    scene.assert_has("file", bytes).await;
    scene.settle().await;
    scene.network.down.take();
    scene
}

fn stored_bytes(scene: &Scene) -> u64 {
    let state = scene.locker.tenancy().state();
    state.packs.values().map(|pack| u64::from(pack.len)).sum()
}

/// Reads these ranges of `file` in one call, and compares them. Returns the number of pieces.
async fn assert_reads(scene: &Scene, bytes: &[u8], ranges: &[Range<usize>]) -> usize {
    let entry = scene.entry("file");
    let mut extents = Vec::new();
    let mut expected = Vec::new();
    for range in ranges {
        extents.extend(entry.slice(range.start as u64..range.end as u64));
        expected.extend_from_slice(&bytes[range.clone()]);
    }
    let pieces: Vec<_> = scene.locker.read(extents).try_collect().await.unwrap();
    assert!(pieces.concat() == expected, "from {:?} on", ranges[0]);
    pieces.len()
}

#[track_caller]
fn assert_fetched_once(scene: &Scene) {
    let fetched = scene.network.down.take();
    let stored = stored_bytes(scene);
    assert!(fetched < stored * 11 / 10, "{fetched} bytes for {stored}");
}

#[tokio::test(start_paused = true)]
async fn text_shrinks_at_the_keepers() {
    let bytes = text(5 * MIB);
    for needed in [1, 2] {
        let scene = storing(needed, &bytes).await;
        assert!(stored_bytes(&scene) < 2 * MIB as u64);
        scene.assert_has("file", &bytes).await;
        assert_fetched_once(&scene);
        *scene.keepers[0].mode.lock() = Mode::Away;
        scene.assert_has("file", &bytes).await;
    }
}

#[tokio::test(start_paused = true)]
async fn any_range_of_raw_and_compressed_frames_comes_back() {
    let bytes = [text(FRAME), noise(FRAME), vec![0; FRAME], noise(9)].concat();
    let scene = storing(2, &bytes).await;
    let edges = [0, FRAME - 1, FRAME, FRAME + 1, 2 * FRAME + 1, bytes.len()];
    for (at, &start) in edges.iter().enumerate() {
        for &end in &edges[at..] {
            assert_reads(&scene, &bytes, &[start..end, start..end]).await;
        }
    }
}

#[tokio::test(start_paused = true)]
async fn thousands_of_small_files_with_twins_and_gaps_are_fetched_once() {
    for bytes in [text(5 * MIB), noise(2 * MIB)] {
        let scene = storing(1, &bytes).await;
        let files = (0..bytes.len() / 1000).flat_map(|at| vec![at * 1000..(at + 1) * 1000; at % 3]);
        let pieces = assert_reads(&scene, &bytes, &Vec::from_iter(files)).await;
        assert!(pieces < 12, "{pieces}");
        assert_fetched_once(&scene);
    }
}

#[tokio::test(start_paused = true)]
async fn a_chunk_that_returns_between_others_is_fetched_once() {
    let bytes = noise(3 * MIB);
    let scene = storing(1, &bytes).await;
    let repeated = MIB - FRAME..MIB + FRAME;
    let starts = (MIB + FRAME..3 * MIB).step_by(FRAME);
    let ranges = starts.flat_map(|start| [repeated.clone(), start..start + FRAME]);
    assert_reads(&scene, &bytes, &Vec::from_iter(ranges)).await;
    assert_fetched_once(&scene);
}

#[tokio::test(start_paused = true)]
async fn what_lies_between_distant_files_is_not_fetched() {
    for bytes in [text(MIB), noise(MIB)] {
        let scene = storing(1, &bytes).await;
        assert_reads(&scene, &bytes, &[0..10, MIB - 10..MIB]).await;
        assert!(scene.network.down.take() < FRAME as u64);
    }
}

#[tokio::test(start_paused = true)]
async fn a_read_gives_all_bytes_before_those_that_are_lost() {
    let bytes = text(1000);
    let scene = storing(1, &bytes).await;
    let whole @ Extent(pack, ..) = scene.entry("file").extents[0];
    let mut pieces = scene.locker.read(vec![whole, Extent(!pack, 0, 1)]);
    assert_eq!(pieces.try_next().await, Ok(Some(bytes.into())));
    assert!(pieces.try_next().await.is_err());
}

#[test]
fn a_pack_that_is_sealed_again_has_the_same_shards() {
    let seal = || Pack::seal(&keys(), 7, 0, 1, text(3 * FRAME));
    assert!(seal() == seal());
}

#[test]
fn a_commit_shrinks_and_shows_its_frames_only_to_the_words() {
    let dir = tempfile::tempdir().unwrap();
    let folder = Folder::new(dir.path().into());
    let keys = keys();
    let packs = [noise(FRAME), text(FRAME)].map(|bytes| Pack::seal(&keys, 7, 0, 1, bytes).0);
    assert_eq!(
        packs.each_ref().map(|it| it.frames.is_some()),
        [false, true]
    );
    let changes = Vec::from_iter((0..1000).map(|number| Change {
        path: format!("letters/{number}.txt"),
        at: UnixTime(number),
        entry: None,
    }));
    let plain = cbor::encode(&changes);

    let hash = Commit::write(&folder, &keys.content, None, &packs, &changes).unwrap();
    let (mut commit, len) = Commit::read(&folder, hash).unwrap().unwrap();
    assert!(len < plain.len() as u64 / 4, "{len}");
    assert_eq!(commit.packs[1].frames, None);
    assert!(cbor::encode(&commit.open(&keys.content).unwrap()) == plain);
    assert_eq!(commit.packs, packs);
    assert!(len + commit.saved > plain.len() as u64);
}
