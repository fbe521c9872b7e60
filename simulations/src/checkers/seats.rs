//! The workers that agree on a task are different peers, behind different public address prefixes.

use super::{Checker, Violations};
use crate::{
    seen::Observation,
    truth::{Truth, index_of},
};
use std::collections::BTreeSet;

/// Has no state: each final result is judged alone.
#[derive(Debug)]
pub struct Seats;

impl Checker for Seats {
    fn name(&self) -> &'static str {
        "seats"
    }

    fn observe(
        &mut self,
        truth: &Truth,
        observation: &Observation<'_>,
        violations: &mut Violations,
    ) {
        let Observation::Final { at, tasks, .. } = observation else {
            return;
        };
        for task in tasks.iter().filter(|task| task.workers.len() > 1) {
            let mut peers = BTreeSet::new();
            let mut prefixes = BTreeSet::new();
            for worker in &task.workers {
                let index = index_of(worker);
                let prefix = truth.route(index, *at).group();
                if !peers.insert(worker) || prefix.is_some_and(|prefix| !prefixes.insert(prefix)) {
                    violations.add(|| {
                        format!(
                            "peer {at}, task {}: peer {index} shares a prefix with another seat, \
                             or has two",
                            task.task
                        )
                    });
                }
            }
        }
    }
}
