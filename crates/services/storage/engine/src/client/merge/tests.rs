//! The outcomes of a merge that depend on long times and on new chains.

use super::*;
use crate::{
    client::chain::Step,
    format::{commit::Entry, keys::Keys},
};
use pocketmesh_types::rental::Head;

const DAY: u64 = 86_400_000;

/// A commit that gives a path this content on this day. An empty content removes the path.
fn step(path: &str, day: u64, content: &str) -> Step {
    let entry = Entry {
        etag: content.into(),
        ..Entry::default()
    };
    Step {
        hash: Hash::of(format!("{path} {day} {content}").as_bytes()),
        len: 0,
        plain_len: 0,
        begins_chain: false,
        packs: Vec::new(),
        changes: vec![Change {
            path: path.into(),
            at: UnixTime(day * DAY),
            entry: (!content.is_empty()).then_some(entry),
        }],
    }
}

fn chain(serial: u64, steps: &[Step]) -> Chain {
    let commit = steps.last().unwrap().hash;
    Chain::new(
        Head {
            term: 1,
            serial,
            commit,
        },
        steps.to_vec(),
    )
}

/// Merges two changes that both follow a first version of `a`.
fn merged(ours: Step, theirs: Step) -> Merge {
    let mut merge = Merge::new(chain(2, &[step("a", 1, "base"), ours]));
    assert!(merge.add(&chain(2, &[step("a", 1, "base"), theirs])));
    merge
}

fn content(merge: &Merge, at: u64) -> String {
    merge
        .main
        .index
        .get("a", Some(UnixTime(at)))
        .unwrap()
        .entry
        .etag
}

#[test]
fn versions_of_the_same_millisecond_both_stay() {
    let merge = merged(step("a", 2, "ours"), step("a", 2, "theirs"));
    assert_eq!(
        [0, 1].map(|ms| content(&merge, 2 * DAY + ms)),
        ["ours", "theirs"]
    );
    assert_eq!(merge.finish(&[]).conflicts, ["a"]);
}

#[test]
fn a_removal_holds_only_for_the_versions_that_it_has_seen() {
    let merge = merged(step("a", 3, ""), step("a", 2, "unseen"));
    assert_eq!(content(&merge, 9 * DAY), "unseen");
    let merge = merged(step("b", 3, "other"), step("a", 2, ""));
    assert!(merge.main.index.get("a", None).is_none() && merge.conflicts.is_empty());
}

#[test]
fn the_retention_of_a_conflict_begins_with_its_merge() {
    let mut merge = merged(step("a", 3, "ours"), step("a", 2, "theirs"));
    merge.renew_conflicts(UnixTime(40 * DAY), &BTreeMap::new());
    assert_eq!(
        [2, 0].map(|ms| content(&merge, 40 * DAY - ms)),
        ["theirs", "ours"]
    );
}

#[test]
fn an_ancestor_in_an_earlier_chain_brings_no_removed_file_back() {
    let ancestor = chain(1, &[step("a", 1, "removed long ago")]);
    let unrecorded = step("b", 40, "new");
    let mut recorded = unrecorded.clone();
    recorded
        .changes
        .extend(ancestor.index.lineage.record(&Lineage::default()));
    for first in [recorded, unrecorded] {
        assert!(!Merge::new(chain(2, &[first])).add(&ancestor));
    }
    // A device that was restored from an empty keeper shares no commit with the others either.
    assert!(Merge::new(chain(1, &[step("b", 40, "new")])).add(&ancestor));
}

#[test]
fn a_pack_stays_although_no_version_uses_it_yet() {
    let keys = Keys::of(&pocketmesh_io::Words::generate().unwrap());
    let (pack, _) = Pack::seal(&keys, 7, 0, 1, vec![0; 100]);
    let theirs = Step {
        packs: vec![pack],
        changes: Vec::new(),
        ..step("large", 2, "unfinished")
    };
    let packs = merged(step("b", 2, "ours"), theirs).finish(&[]).packs;
    assert_eq!(Vec::from_iter(packs.iter().map(|pack| pack.id)), [7]);
}
