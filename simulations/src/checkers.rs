//! The checkers. Each watches a run for one kind of violation, and has a file of its own.

pub mod accepted;
pub mod auctions;
pub mod blame;
pub mod books;
pub mod budget;
pub mod cliques;
pub mod consent;
pub mod copies;
pub mod cross_checks;
pub mod delivered;
pub mod durable;
pub mod exposure;
pub mod favours;
pub mod finality;
pub mod fleets;
pub mod grace;
pub mod kept;
pub mod meters;
pub mod paid_once;
pub mod payment;
pub mod queues;
pub mod reductions;
pub mod restores;
pub mod safe;
pub mod seats;
pub mod secrecy;
pub mod settles;
pub mod shares;
pub mod stalls;
pub mod stragglers;
pub mod trust;
pub mod vouchers;
pub mod windows;

use crate::{scenario::Scenario, seen::Observation, truth::Truth};
use pocketmesh_types::JobId;
use serde::Serialize;
use std::{collections::BTreeMap, fmt};

/// How many violations are kept in full. The rest are only counted.
const KEPT_MAX: usize = 20;

/// A broken rule.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Violation {
    pub checker: &'static str,
    /// When it was found, in microseconds.
    pub at: u64,
    pub what: String,
}

/// The violations of a run.
#[derive(Debug, Default)]
pub struct Violations {
    /// The first `KEPT_MAX`, in full.
    pub first: Vec<Violation>,
    pub count: u64,
    pub by_checker: BTreeMap<&'static str, u64>,
    now: u64,
    checker: &'static str,
}

impl Violations {
    /// Records a violation.
    pub fn add(&mut self, what: impl FnOnce() -> String) {
        self.count += 1;
        *self.by_checker.entry(self.checker).or_default() += 1;
        if self.first.len() < KEPT_MAX {
            self.first.push(Violation {
                checker: self.checker,
                at: self.now,
                what: what(),
            });
        }
    }
}

/// Watches a run for one kind of violation.
///
/// A checker compares what it observes with the ground truth, and reports violations. It must not
/// rely on the protocol's own judgement. A new checker needs a file of this module, a line in
/// `all`, and a planted bug in `plant.rs` that proves that it can find something.
pub trait Checker: fmt::Debug + Send {
    /// The name, which is also that of its file.
    fn name(&self) -> &'static str;

    /// Inspects something that happened.
    fn observe(
        &mut self,
        truth: &Truth,
        observation: &Observation<'_>,
        violations: &mut Violations,
    );

    /// Checks what can be judged only after the run.
    fn end(&mut self, _truth: &Truth, _violations: &mut Violations) {}

    /// The figures that it has counted.
    fn figures(&self) -> Vec<(&'static str, f64)> {
        Vec::new()
    }

    /// The jobs that it knows to be unsettled.
    fn open(&self) -> Vec<JobId> {
        Vec::new()
    }
}

/// The checkers of a run.
#[derive(Debug, Default)]
pub struct Checkers {
    list: Vec<Box<dyn Checker>>,
    pub violations: Violations,
}

fn all() -> Vec<Box<dyn Checker>> {
    vec![
        Box::new(accepted::Accepted::default()),
        Box::new(auctions::Auctions::default()),
        Box::new(blame::Blame::default()),
        Box::new(books::Books::default()),
        Box::new(budget::Budget::default()),
        Box::new(copies::Copies::default()),
        Box::new(delivered::Delivered::default()),
        Box::new(durable::Durable::default()),
        Box::new(exposure::Exposure::default()),
        Box::new(favours::Favours::default()),
        Box::new(finality::Finality::default()),
        Box::new(fleets::Fleets::default()),
        Box::new(consent::Consent::default()),
        Box::new(trust::Trust::default()),
        Box::new(grace::Grace::default()),
        Box::new(kept::Kept::default()),
        Box::new(meters::Meters::default()),
        Box::new(paid_once::PaidOnce::default()),
        Box::new(payment::Payment::default()),
        Box::new(queues::Queues::default()),
        Box::new(reductions::Reductions::default()),
        Box::new(restores::Restores::default()),
        Box::new(safe::Safe),
        Box::new(seats::Seats),
        Box::new(secrecy::Secrecy::default()),
        Box::new(settles::Settles::default()),
        Box::new(shares::Shares::default()),
        Box::new(stalls::Stalls::default()),
        Box::new(stragglers::Stragglers::default()),
        Box::new(vouchers::Vouchers::default()),
        Box::new(windows::Windows::default()),
        Box::new(cross_checks::CrossChecks::default()),
        Box::new(cliques::Cliques::default()),
    ]
}

impl Checkers {
    /// The names of all checkers.
    pub fn names() -> Vec<&'static str> {
        all().iter().map(|checker| checker.name()).collect()
    }

    /// The checkers that apply to a scenario.
    pub fn for_scenario(plan: &Scenario) -> Self {
        let applies = |name: &str| plan.without.iter().all(|without| without.checker != name);
        let list = all()
            .into_iter()
            .filter(|checker| applies(checker.name()))
            .collect();
        Self {
            list,
            violations: Violations::default(),
        }
    }

    /// Keeps only these checkers, which makes a run faster.
    pub fn retain(&mut self, names: &[&str]) {
        self.list.retain(|checker| names.contains(&checker.name()));
    }

    /// Whether this checker has found a violation.
    pub fn has_found(&self, name: &str) -> bool {
        self.violations.by_checker.contains_key(name)
    }

    /// Shows all checkers something that happened.
    pub fn observe(&mut self, truth: &Truth, now: u64, observation: &Observation<'_>) {
        self.violations.now = now;
        for checker in &mut self.list {
            self.violations.checker = checker.name();
            checker.observe(truth, observation, &mut self.violations);
        }
    }

    /// Lets all checkers judge the whole run.
    pub fn end(&mut self, truth: &Truth, now: u64) {
        self.violations.now = now;
        for checker in &mut self.list {
            self.violations.checker = checker.name();
            checker.end(truth, &mut self.violations);
        }
    }

    /// The figures of all checkers.
    pub fn figures(&self) -> Vec<(&'static str, f64)> {
        self.list
            .iter()
            .flat_map(|checker| checker.figures())
            .collect()
    }

    /// Whether all jobs have settled.
    pub fn all_settled(&self) -> bool {
        self.list.iter().all(|checker| checker.open().is_empty())
    }

    /// The jobs that are not settled.
    pub fn open(&self) -> Vec<JobId> {
        self.list
            .iter()
            .flat_map(|checker| checker.open())
            .collect()
    }
}
