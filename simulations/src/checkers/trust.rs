//! A result is accepted on a worker's word only if the owner trusts that worker.
//! specs/protocol/trust.md.

use super::{Checker, Violations};
use crate::{
    seen::Observation,
    truth::{Truth, index_of},
};
use pocketmesh_types::PeerId;
use std::collections::BTreeSet;

#[derive(Debug, Default)]
pub struct Trust {
    /// Each requester with a worker.
    given: BTreeSet<(u32, PeerId)>,
    results: u64,
}

impl Checker for Trust {
    fn name(&self) -> &'static str {
        "trust"
    }

    fn observe(&mut self, _: &Truth, observation: &Observation<'_>, violations: &mut Violations) {
        match *observation {
            Observation::Trusted { at, worker } => {
                self.given.insert((at, worker));
            }
            Observation::Final { at, tasks, .. } => {
                for worker in tasks.iter().filter_map(|task| task.trusted) {
                    self.results += 1;
                    if !self.given.contains(&(at, worker)) {
                        violations.add(|| format!("peer {at} believes peer {}", index_of(&worker)));
                    }
                }
            }
            _ => {}
        }
    }

    fn figures(&self) -> Vec<(&'static str, f64)> {
        let figure = ("results_on_trust", self.results as f64);
        Vec::from_iter((!self.given.is_empty()).then_some(figure))
    }
}
