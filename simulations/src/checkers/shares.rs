//! A project gets its share of its volunteers' time within a tenth, and a requester that changes
//! its key gets no more of it than one that keeps its key.
//!
//! All time in a slot counts, also while requesters are still hiring. So the rules hold only in
//! scenarios whose requesters all have more work than the volunteers can do, at the same times.

use super::{Checker, Violations};
use crate::{seen::Observation, truth::Truth};
use std::collections::BTreeMap;

/// How far a project's time may be from its share, as a part of that share.
const SHARE_TOLERANCE: f64 = 0.1;
/// How much more than another an equal requester may get by the luck of its auctions.
const LUCK: f64 = 0.05;

/// Who has had how much of the volunteers' slots.
#[derive(Debug, Default)]
pub struct Shares {
    /// Since when each volunteer runs tasks of these requesters, one for each slot in use.
    running: BTreeMap<u32, (u64, Vec<u32>)>,
    /// Microseconds of a slot, by volunteer and requester.
    time: BTreeMap<(u32, u32), u64>,
    figures: Vec<(&'static str, f64)>,
}

impl Shares {
    fn on_slots_used(&mut self, at: u32, now: u64, requesters: &[u32]) {
        let (since, before) = self.running.entry(at).or_default();
        for requester in before.drain(..) {
            *self.time.entry((at, requester)).or_default() += now - *since;
        }
        *since = now;
        before.extend(requesters);
    }

    /// Judges each group of volunteers by itself, so that no error hides another.
    fn judge_shares(&mut self, truth: &Truth, violations: &mut Violations) {
        #[derive(Default)]
        struct Time {
            promised: f64,
            given: f64,
        }
        let mut groups: BTreeMap<u16, Time> = BTreeMap::new();
        for (&(volunteer, requester), &time) in &self.time {
            let pledge = truth.pledges[&volunteer];
            let group = truth.peers[volunteer as usize].group;
            let sum = groups.entry(group).or_default();
            sum.promised += time as f64 * f64::from(pledge.share) / 100.0;
            if requester == pledge.project {
                sum.given += time as f64;
            }
        }
        let mut least = f64::INFINITY;
        let mut most = 0.0_f64;
        for (group, time) in groups {
            let kept = time.given / time.promised;
            least = least.min(kept);
            most = most.max(kept);
            if (kept - 1.0).abs() > SHARE_TOLERANCE {
                violations.add(|| format!("group {group} gave {kept:.3} times its share"));
            }
        }
        self.figures.push(("given_of_share_least", least));
        self.figures.push(("given_of_share_most", most));
    }

    fn judge_keys(&mut self, truth: &Truth, violations: &mut Violations) {
        let mut others: BTreeMap<u32, u64> = BTreeMap::new();
        for (&(volunteer, requester), &time) in &self.time {
            if requester != truth.pledges[&volunteer].project {
                *others.entry(requester).or_default() += time;
            }
        }
        let mean = |changes_keys: bool| {
            let alike = others
                .iter()
                .filter(|(at, _)| truth.key_changers.contains(*at) == changes_keys);
            let times = Vec::from_iter(alike.map(|(_, &time)| time as f64));
            times.iter().sum::<f64>() / times.len().max(1) as f64
        };
        let gain = mean(true) / mean(false);
        if gain > 1.0 + LUCK {
            violations.add(|| format!("new keys got {gain:.3} times as much as a kept one"));
        }
        self.figures.push(("new_keys_of_kept_key", gain));
    }
}

impl Checker for Shares {
    fn name(&self) -> &'static str {
        "shares"
    }

    fn observe(&mut self, _: &Truth, observation: &Observation<'_>, violations: &mut Violations) {
        if let Observation::SlotsUsed { at, requesters } = *observation {
            self.on_slots_used(at, violations.now, requesters);
        }
    }

    fn end(&mut self, truth: &Truth, violations: &mut Violations) {
        for &volunteer in truth.pledges.keys() {
            self.on_slots_used(volunteer, violations.now, &[]);
        }
        if !self.time.is_empty() {
            self.judge_shares(truth, violations);
            self.judge_keys(truth, violations);
            let hours = self.time.values().sum::<u64>() as f64 / 3.6e9;
            self.figures.push(("volunteer_slot_hours", hours));
        }
    }

    fn figures(&self) -> Vec<(&'static str, f64)> {
        self.figures.clone()
    }
}
