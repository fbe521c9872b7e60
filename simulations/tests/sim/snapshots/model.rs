//! Which snapshots must be listed, and which of them held.

use super::{
    Tally,
    rules::{self, DEFAULT_KEEP, WEEK},
    truth::Truth,
};
use pocketmesh_storage_api::snapshot::Snapshot;
use pocketmesh_types::UnixTime;
use std::{
    collections::{BTreeMap, BTreeSet},
    mem,
};

pub type Ids = BTreeSet<String>;
/// The ids of snapshots, each with whether it is held.
type Listing = BTreeMap<String, bool>;

fn listing(listed: &[Snapshot]) -> Listing {
    listed
        .iter()
        .map(|it| (it.id.clone(), it.hold.is_some()))
        .collect()
}

struct Taken {
    snapshot: Snapshot,
    truth: Truth,
    /// Earlier choices of `--keep` that still apply, each with its end.
    former: Vec<(String, UnixTime)>,
    was_held: bool,
}

#[derive(Default)]
pub struct Model {
    /// All snapshots ever, the oldest first.
    taken: Vec<Taken>,
    present: Listing,
    /// The earlier listings since the last confirmed one. The keepers may have any of them.
    unconfirmed: Vec<Listing>,
    /// The same for a device whose history is not merged yet, with the listing that its successor found.
    forked: Option<(Vec<Listing>, Listing)>,
    pub forgotten: Ids,
    /// The one that is being restored.
    pub pinned: Option<String>,
}

impl Model {
    pub fn truth(&self, id: &str) -> Option<&Truth> {
        Some(&self.taken.iter().find(|it| it.snapshot.id == id)?.truth)
    }

    /// The listing, for a change that the keepers do not have yet.
    pub fn change(&mut self) -> &mut Listing {
        self.unconfirmed.push(self.present.clone());
        &mut self.present
    }

    fn of_folder<'a>(&'a self, path: &'a str) -> impl DoubleEndedIterator<Item = &'a Taken> {
        self.taken.iter().filter(move |it| it.snapshot.path == path)
    }

    /// Adds the snapshot of a run, and applies the rules. `listed` decides only what they leave open.
    pub fn add(
        &mut self,
        snapshot: Snapshot,
        truth: Truth,
        listed: &[Snapshot],
        tally: &mut Tally,
    ) {
        let is_kept = |id: &String| listed.iter().any(|it| it.id == *id && it.is_kept);
        let found = listing(listed);
        let mut next = self.present.clone();
        let previous = self
            .of_folder(&snapshot.path)
            .rfind(|it| next.contains_key(&it.snapshot.id));
        let keep_before = previous.map_or(DEFAULT_KEEP, |it| &it.snapshot.keep);
        assert_eq!(snapshot.keep, truth.keep.unwrap_or(keep_before));
        if truth.is_exact() {
            assert_eq!(snapshot.files, truth.copy.files().count() as u64);
            assert_eq!(snapshot.unread, truth.copy.unread.len() as u64);
        }
        let mut former = Vec::new();
        if let Some(previous) = previous {
            assert_eq!(snapshot.series, previous.snapshot.series);
            tally.note(
                "series continued",
                snapshot.device != previous.snapshot.device,
            );
            former.clone_from(&previous.former);
            former.push((keep_before.into(), snapshot.time + WEEK));
            former.retain(|(keep, end)| *keep != snapshot.keep && *end > snapshot.time);
            let holds = self.holds(previous, &snapshot, &truth);
            tally.note("hold", holds == Some(true));
            self.hold(&mut next, previous, holds, &found);
        }

        // Two histories may each have begun a series.
        let earlier = self.of_folder(&snapshot.path).map(|it| &it.snapshot);
        let earlier = earlier.filter(|it| it.has_series_of(&snapshot));
        let series = Vec::from_iter(
            earlier
                .filter(|it| next.contains_key(&it.id))
                .chain([&snapshot]),
        );
        let chosen = rules::promised(&snapshot.keep, &series);
        let spared = Ids::from_iter(former.iter().flat_map(|it| rules::promised(&it.0, &series)));
        tally.note("kept by a former choice", !spared.is_subset(&chosen));
        for Snapshot { id, .. } in series {
            let may_wait = self.unconfirmed.iter().any(|it| !it.contains_key(id));
            let waits = may_wait && found.contains_key(id);
            if chosen.contains(id) || spared.contains(id) || next[id] || waits || is_kept(id) {
                continue;
            }
            let is_pinned = self.pinned.as_ref() == Some(id);
            tally.note("spared for a restore", is_pinned);
            if !is_pinned {
                next.remove(id);
                tally.note("thinning", true);
            }
        }
        next.insert(snapshot.id.clone(), false);
        for taken in &mut self.taken {
            taken.was_held |= next.get(&taken.snapshot.id) == Some(&true);
        }
        *self.change() = next;
        self.taken.push(Taken {
            snapshot,
            truth,
            former,
            was_held: false,
        });
    }

    /// Whether a run must hold the snapshot before it. `None` if the rules leave that open.
    fn holds(&self, previous: &Taken, snapshot: &Snapshot, truth: &Truth) -> Option<bool> {
        let is_handover = snapshot.device != previous.snapshot.device;
        let holds = rules::holds(&previous.truth.copy, &truth.copy, is_handover)?;
        let may_be_recovery = self.of_folder(&snapshot.path).any(|it| {
            let is_near = !it.truth.is_exact()
                || rules::holds(&it.truth.copy, &truth.copy, false) != Some(true);
            it.was_held && it.snapshot.id != previous.snapshot.id && is_near
        });
        (previous.truth.is_exact() && truth.is_exact() && !(holds && may_be_recovery))
            .then_some(holds)
    }

    /// With an alarm, the snapshot before the suspicious runs may be held too, even a pruned one.
    fn hold(&self, next: &mut Listing, previous: &Taken, holds: Option<bool>, found: &Listing) {
        let is_held = |id: &String| found.get(id) == Some(&true);
        let Snapshot { id, path, .. } = &previous.snapshot;
        if holds.unwrap_or(is_held(id)) {
            next.insert(id.clone(), true);
            let mut ids = self.of_folder(path).map(|it| &it.snapshot.id);
            let earlier = ids.find(|id| is_held(id) && next.get(*id) != Some(&true));
            next.extend(earlier.map(|id| (id.clone(), true)));
        }
    }

    pub fn is_forked(&self) -> bool {
        self.forked.is_some()
    }

    pub fn on_confirmed(&mut self) {
        self.unconfirmed.clear();
    }

    /// `cancel` may go back to any listing since the last confirmed one.
    pub fn on_cancelled(&mut self, listed: &[Snapshot], tally: &mut Tally) {
        let listed = listing(listed);
        if self.unconfirmed.contains(&listed) {
            let is_gone = self.present.keys().any(|id| !listed.contains_key(id));
            tally.note("cancelled snapshot", is_gone);
            *self.change() = listed;
        }
    }

    /// A new device finds what the keepers had. After a fork, that may be any earlier listing.
    pub fn on_device_replaced(&mut self, listed: &[Snapshot], is_fork: bool) {
        let found = listing(listed);
        self.change();
        let possible = mem::take(&mut self.unconfirmed);
        assert!(
            is_fork || possible.contains(&found),
            "{found:?} is none of {possible:?}"
        );
        self.forked = is_fork.then(|| (possible, found.clone()));
        self.present = found;
    }

    /// What only one history has made stays, and so do its holds. One that both knew stays if both
    /// have kept it. A merge may bring back deleted ones.
    pub fn on_merged(&mut self, listed: &[Snapshot]) {
        let merged = listing(listed);
        let (possible, common) = self.forked.take().expect("a fork");
        let survives = |own: &Listing, other: &Listing| {
            own.iter().all(|(id, &is_held)| match common.get(id) {
                Some(&was_held) => {
                    let is_wanted = other.contains_key(id) || (is_held && !was_held);
                    merged.contains_key(id) || !is_wanted || self.forgotten.contains(id)
                }
                None => merged.get(id).is_some_and(|&it| it || !is_held),
            })
        };
        let is_whole =
            |lost: &Listing| survives(lost, &self.present) && survives(&self.present, lost);
        assert!(
            possible.iter().any(is_whole),
            "{merged:?} lacks some of {possible:?} or {:?}",
            self.present
        );
        *self.change() = merged;
    }

    /// The device has exactly the snapshots and holds that the rules give.
    pub fn check(&self, listed: &[Snapshot]) {
        assert_eq!(listing(listed), self.present, "listed, and promised");
    }
}
