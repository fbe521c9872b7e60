//! Who can be drawn to check a result, and with which chance. specs/protocol/cross-checks.md §2.
//!
//! Groups are drawn by their pace, so a phone gets as many checks as it can finish. Saboteurs may
//! state any pace. But no group weighs more than one, so whatever the weights are, the share of
//! saboteurs in a draw has a known bound.

use crate::compute::{market::auction::Group, verification::audit::sizing::Ppm};
use alloc::{collections::BTreeMap, vec::Vec};
use pocketmesh_types::LeaseId;

/// The weight of a group with the full pace. Whole numbers add up alike in any order.
const FULL: u64 = 1_000_000;
/// More than this many of the requester's cores add no weight. It is what a computer gives by
/// default. With a higher cap, a few servers would make the checks of all others dearer.
const PACE_FULL: f64 = 2.0;

/// A worker that may check results.
#[derive(Debug, Clone, Copy)]
pub struct Candidate {
    pub lease: LeaseId,
    pub group: Group,
    /// Its slots times its speed, in cores of the requester.
    pub pace: f64,
}

/// The groups that can be drawn, each with its weight and its workers.
#[derive(Debug, Clone, Default)]
pub struct Candidates {
    groups: BTreeMap<Group, (u64, Vec<Candidate>)>,
    assumed: Ppm,
    /// The most that saboteurs weigh together.
    saboteurs: u64,
}

impl Candidates {
    /// Weighs these workers. Saboteurs are the `assumed` share of so many `bidders`.
    pub fn of(workers: impl Iterator<Item = Candidate>, assumed: Ppm, bidders: usize) -> Self {
        let mut groups: BTreeMap<Group, (u64, Vec<Candidate>)> = BTreeMap::new();
        for worker in workers {
            groups.entry(worker.group).or_default().1.push(worker);
        }
        let saboteurs = u64::from(assumed.0) * bidders as u64;
        let pace_of = |workers: &[Candidate]| workers.iter().map(|it| it.pace).sum::<f64>();
        let paces = groups.values().map(|(_, workers)| pace_of(workers));
        // Saboteurs cannot raise this, and so cannot make all honest groups light.
        let cap = highest_after(paces.collect(), (saboteurs / FULL) as usize).min(PACE_FULL);
        for (weight, workers) in groups.values_mut() {
            *weight = (((pace_of(workers) / cap).min(1.0) * FULL as f64) as u64).max(1);
        }
        Self {
            groups,
            assumed,
            saboteurs,
        }
    }

    /// The number of groups.
    pub fn len(&self) -> usize {
        self.groups.len()
    }

    /// Whether nobody can be drawn.
    pub fn is_empty(&self) -> bool {
        self.groups.is_empty()
    }

    /// The number of groups other than this one.
    pub fn beside(&self, group: Option<Group>) -> usize {
        self.len() - usize::from(group.is_some_and(|group| self.groups.contains_key(&group)))
    }

    /// Keeps only these workers. A group keeps its weight while it has any.
    pub fn retain(&mut self, may_check: impl Fn(&Candidate) -> bool) {
        self.groups.retain(|_, (_, workers)| {
            workers.retain(&may_check);
            !workers.is_empty()
        });
    }

    /// The greatest chance that a draw `without` a group brings a saboteur, if so many groups of
    /// saboteurs are known to be `elsewhere`. Later draws for the same result have no greater one.
    pub fn saboteurs(&self, without: Option<Group>, elsewhere: usize) -> Ppm {
        let others = self.groups.iter().filter(|(it, _)| Some(**it) != without);
        let weight: u64 = others.map(|(_, (weight, _))| weight).sum();
        let friends = self.saboteurs.saturating_sub(elsewhere as u64 * FULL);
        let share = (friends * FULL).checked_div(weight).unwrap_or(FULL);
        Ppm(share.min(FULL) as u32).max(self.assumed)
    }

    /// Draws a group by its weight, and one of its workers by its pace. The group cannot be drawn
    /// again. `below(m)` is a random number below m.
    pub fn draw(&mut self, mut below: impl FnMut(usize) -> usize) -> Option<LeaseId> {
        let groups = self.groups.iter().map(|(&it, (weight, _))| (it, *weight));
        let group = by_weight(groups.collect(), &mut below)?;
        let (_, workers) = self.groups.remove(&group)?;
        let fastest = workers.iter().map(|it| it.pace).fold(0.0, f64::max);
        let weigh = |it: &Candidate| (it.lease, ((it.pace / fastest * 1e3) as u64).max(1));
        by_weight(workers.iter().map(weigh).collect(), &mut below)
    }
}

/// The highest of these values after so many were `skipped`, or else the lowest.
pub fn highest_after(mut values: Vec<f64>, skipped: usize) -> f64 {
    values.sort_unstable_by(|one, other| other.total_cmp(one));
    let value = values.get(skipped).or(values.last());
    value.copied().unwrap_or_default()
}

fn by_weight<T>(choices: Vec<(T, u64)>, below: impl FnOnce(usize) -> usize) -> Option<T> {
    let total: u64 = choices.iter().map(|(_, weight)| weight).sum();
    let lot = (total > 0).then(|| below(total as usize) as u64)?;
    let mut passed = 0;
    choices.into_iter().find_map(|(choice, weight)| {
        passed += weight;
        (lot < passed).then_some(choice)
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use core::iter::repeat_n;
    use pocketmesh_types::{Hash, Prefix};

    const FIFTH: Ppm = Ppm(200_000);

    fn group(name: u8) -> Group {
        Group::Behind(Prefix::V4([name; 3]))
    }

    /// One group for each pace, all of which have bid.
    fn with_paces(paces: impl Iterator<Item = f64>) -> Candidates {
        let workers = Vec::from_iter((0..).zip(paces).map(|(name, pace)| Candidate {
            lease: LeaseId(Hash([name; 32])),
            group: group(name),
            pace,
        }));
        let bidders = workers.len();
        Candidates::of(workers.into_iter(), FIFTH, bidders)
    }

    #[test]
    fn equal_groups_need_no_more_checks_however_slow_they_are() {
        for pace in [0.1, 2.0, 64.0] {
            let equal = with_paces(repeat_n(pace, 100));
            assert_eq!(equal.saboteurs(Some(group(0)), 1), FIFTH);
        }
    }

    #[test]
    fn a_fifth_cannot_make_the_others_light_by_stating_any_pace() {
        let boasting = with_paces(repeat_n(1e6, 20).chain(repeat_n(0.5, 80)));
        assert_eq!(boasting.saboteurs(Some(group(0)), 1), FIFTH);
    }

    #[test]
    fn saboteurs_may_be_the_fast_half_among_phones() {
        let mixed = with_paces(repeat_n(2.0, 50).chain(repeat_n(0.5, 50)));
        // 19 friends, among 49 computers and 50 phones of a quarter each.
        assert_eq!(mixed.saboteurs(Some(group(0)), 1), Ppm(308_943));
        assert_eq!(mixed.saboteurs(None, 0), Ppm(320_000));
    }

    #[test]
    fn each_group_is_drawn_once_and_as_often_as_it_weighs() {
        let both = with_paces([2.0, 0.5].into_iter());
        let first = |lot: usize| both.clone().draw(|bound| lot % bound);
        let computer = Some(LeaseId(Hash([0; 32])));
        assert_eq!(first(999_999), computer);
        assert_ne!(first(1_000_000), computer);
        assert_eq!(first(1_250_000), computer);

        let mut left = both.clone();
        assert_ne!(left.draw(|_| 0), left.draw(|_| 0));
        assert_eq!(left.draw(|_| 0), None);
        assert_eq!(left.saboteurs(None, 1), Ppm(1_000_000));
    }
}
