//! Only a head has a block deleted, and only after the time of retention.

use super::*;
use crate::format::{
    keys::Keys,
    pack::Pack,
    papers::{Deed, Roster},
};
use pocketmesh_io::Words;
use pocketmesh_types::rental::{Place, Set};
use pocketmesh_wire::{Key, Signed, Signer};

const ME: PeerId = PeerId([1; 32]);
const OTHER: PeerId = PeerId([2; 32]);
const WEEK: u64 = RETENTION.as_secs();

/// A keeper with one shard, and its writer.
struct Scene {
    _dir: tempfile::TempDir,
    keys: Keys,
    device: Key,
    papers: Papers,
    shelf: Shelf,
    shard: Hash,
}

impl Scene {
    fn new() -> Self {
        let dir = tempfile::tempdir().unwrap();
        let keys = Keys::of(&Words::generate().unwrap());
        let device = Key::from_seed(&[3; 32]);
        let folder = Folder::new(dir.path().into());
        let (pack, shards) = Pack::seal(&keys, 1, 0, 1, vec![7; 100]);
        let mut scene = Self {
            papers: Papers {
                deed: deed(&keys, 1, device.peer()),
                roster: None,
                head: None,
            },
            shard: folder.put(&shards[0]).unwrap(),
            shelf: Shelf::open(ME, keys.locker(), folder).unwrap(),
            _dir: dir,
            keys,
            device,
        };
        scene.enrol(1, [ME, OTHER]);
        scene.commit(1, &[pack]);
        scene
    }

    fn enrol(&mut self, serial: u64, keepers: [PeerId; 2]) {
        let places = keepers
            .map(|keeper| Place {
                keeper,
                before: None,
            })
            .into();
        let roster = Roster {
            deed: self.papers.deed.clone(),
            serial,
            sets: vec![Set { needed: 1, places }],
        };
        self.papers.roster = Some(Signed::new(roster, &self.device));
        self.show(serial);
    }

    /// Begins a new chain, in the hour of its serial.
    fn commit(&mut self, serial: u64, packs: &[Pack]) {
        let commit =
            Commit::write(&self.shelf.folder, &self.keys.content, None, packs, &[]).unwrap();
        self.papers.head = Some(Signed::new(
            Head {
                term: 1,
                serial,
                commit,
            },
            &self.keys.signing,
        ));
        self.show(serial);
    }

    fn show(&mut self, hour: u64) {
        assert!(self.papers.are_of(self.keys.locker()));
        self.shelf
            .show(
                self.device.peer(),
                &self.papers,
                0,
                UnixTime(hour * 3_600_000),
            )
            .unwrap();
    }

    /// Restarts the keeper, and sweeps.
    fn has_shard_at(&mut self, age: u64) -> bool {
        self.shelf = Shelf::open(ME, self.keys.locker(), self.shelf.folder.clone()).unwrap();
        self.shelf.sweep(age).unwrap();
        self.shelf.folder.path(self.shard).exists()
    }
}

fn deed(keys: &Keys, term: u64, peer: PeerId) -> Signed<Deed> {
    Signed::new(
        Deed {
            v: 1,
            term,
            writer: peer,
            custodian: peer,
            chosen: Vec::new(),
        },
        &keys.signing,
    )
}

#[test]
fn what_a_head_drops_stays_for_a_week_with_its_papers() {
    let mut scene = Scene::new();
    let before = scene.papers.clone();
    assert!(scene.has_shard_at(0) && scene.has_shard_at(2 * WEEK));
    scene.commit(5, &[]);
    assert!(scene.has_shard_at(2 * WEEK) && scene.has_shard_at(3 * WEEK - 1));
    assert_eq!(
        scene.shelf.papers_at(UnixTime(3 * 3_600_000)).unwrap(),
        Some(before)
    );
    assert!(!scene.has_shard_at(3 * WEEK));
}

#[test]
fn a_custodian_deletes_nothing_by_swapping_places() {
    let mut scene = Scene::new();
    scene.enrol(2, [OTHER, ME]);
    assert!(scene.has_shard_at(0) && scene.has_shard_at(2 * WEEK));
}

#[test]
fn nothing_goes_while_a_commit_is_damaged() {
    let mut scene = Scene::new();
    std::fs::write(
        scene.shelf.folder.path(scene.papers.head().unwrap().commit),
        "x",
    )
    .unwrap();
    assert!(scene.has_shard_at(0) && scene.has_shard_at(2 * WEEK));
    assert_eq!(scene.shelf.papers().unwrap().head, None);
}

#[test]
fn neither_an_older_head_nor_a_former_writer_is_followed() {
    let mut scene = Scene::new();
    let first = scene.papers.clone();
    scene.commit(0, &[]);
    let taken_over = Papers {
        deed: deed(&scene.keys, 2, OTHER),
        ..first
    };
    scene
        .shelf
        .show(OTHER, &taken_over, 0, UnixTime(0))
        .unwrap();
    scene.commit(9, &[]);
    assert_eq!(scene.shelf.papers(), Some(taken_over));
}

#[test]
fn papers_with_any_statement_changed_are_refused() {
    let scene = Scene::new();
    let changes: [fn(&mut Papers); 3] = [
        |papers| papers.deed.body.term += 1,
        |papers| {
            papers.roster.as_mut().unwrap().body.sets[0]
                .places
                .reverse()
        },
        |papers| papers.head.as_mut().unwrap().body.serial += 1,
    ];
    for change in changes {
        let mut papers = scene.papers.clone();
        change(&mut papers);
        assert!(!papers.are_of(scene.keys.locker()));
    }
}

#[test]
fn a_displaced_head_keeps_its_shards_until_the_writer_has_merged_it() {
    let mut scene = Scene::new();
    let writer = scene.device.peer();
    let first = scene.papers.head().unwrap();
    scene.shelf.heads(writer, None);
    scene.commit(2, &[]);
    assert!(scene.has_shard_at(0) && scene.has_shard_at(2 * WEEK));
    let second = scene.papers.head().unwrap();
    for (from, head, left) in [(OTHER, second, 1), (writer, first, 1), (writer, second, 0)] {
        let merges = Merges {
            head,
            branches: vec![first],
        };
        assert_eq!(scene.shelf.heads(from, Some(merges)).branches.len(), left);
    }
    for (until, count) in [(2 * 3_600_000 - 1, 0), (2 * 3_600_000, 1), (u64::MAX, 1)] {
        let heads = scene.shelf.displaced(OTHER, UnixTime(until)).unwrap();
        assert_eq!(heads.branches.len(), count, "a restore of {until}");
    }
    assert!(scene.has_shard_at(2 * WEEK) && !scene.has_shard_at(3 * WEEK));
}

#[test]
fn earlier_papers_include_the_changes_within_their_hour() {
    let mut scene = Scene::new();
    scene.commit(5, &[]);
    scene.commit(6, &[]);
    for (at, serial) in [(5 * 3_600_000 - 1, 1), (5 * 3_600_000 + 1, 5)] {
        let papers = scene.shelf.papers_at(UnixTime(at)).unwrap().unwrap();
        assert_eq!(papers.head().unwrap().serial, serial);
    }
}
