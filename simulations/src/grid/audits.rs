//! Jobs whose results are audited after delivery, with the real state machine of audit windows.
//!
//! The model decides who gets a seat, which results are wrong, and who audits. [`AuditBatches`] decides
//! when a window is closed, what is drawn, when it is final, and what a void removes.

use super::{
    Plant,
    cell::{Attacker, Audits, Cell},
    tally::Tally,
};
use crate::rng::SimRng;
use pocketmesh_protocol::compute::verification::audit::{
    batches::{AuditBatches, BatchId},
    sizing::AuditedBy,
};
use pocketmesh_types::{PeerId, RangeSet};
use std::{
    collections::{BTreeMap, BTreeSet},
    ops::Range,
};

/// Workers of a job.
pub const WORKERS: u32 = 200;
/// Windows of a job: five for each worker.
const WINDOWS_PER_JOB: u32 = 1_000;
/// How many windows are open at once.
const OPEN_WINDOWS: usize = 32;
/// After how many final windows a sleeper believes that it is trusted.
const TRUSTED_AFTER: u32 = 1;

/// Runs jobs until at least `windows` windows are final, with `k` audits in each.
pub fn run(
    cell: &Cell,
    audits: &Audits,
    k: u32,
    windows: u32,
    plant: Option<Plant>,
    rng: &mut SimRng,
) -> Tally {
    let mut tally = Tally::default();
    let cheat = cell.cheat(audits, k);
    let plan = Plan {
        attacker: cell.attacker,
        n: audits.n,
        k: if plant == Some(Plant::TenthOfAudits) {
            k / 10
        } else {
            k
        },
        cheat,
        by: audits.by,
        concentration: cell.concentration(),
        plant,
    };
    for _ in 0..windows.div_ceil(WINDOWS_PER_JOB) {
        let count = (u64::from(WORKERS) * u64::from(cell.saboteurs.0)).div_ceil(1_000_000) as u32;
        Job::new(&plan, count, rng, &mut tally).run();
    }
    tally
}

/// What all jobs of a cell have in common.
struct Plan {
    attacker: Attacker,
    n: u32,
    k: u32,
    cheat: u32,
    by: AuditedBy,
    concentration: f64,
    plant: Option<Plant>,
}

impl Plan {
    fn returns(&self) -> bool {
        matches!(self.attacker, Attacker::Whitewasher | Attacker::Faults)
    }
}

/// A saboteur under its current identity.
struct Saboteur {
    name: u32,
    finals: u32,
    open: u32,
}

/// An open window, as the job sees it.
struct OpenWindow {
    owner: u32,
    tasks: Range<u32>,
    /// The wrong results, sorted.
    wrong: Vec<u32>,
    audits: Vec<u32>,
}

struct Job<'a> {
    plan: &'a Plan,
    rng: &'a mut SimRng,
    tally: &'a mut Tally,
    windows: AuditBatches,
    honest: u32,
    saboteurs: Vec<Saboteur>,
    names: u32,
    todo: Vec<Range<u32>>,
    open: BTreeMap<BatchId, OpenWindow>,
    finals: RangeSet,
}

/// The identity with this number. Honest workers have the numbers below `WORKERS`.
pub(super) fn peer(name: u32) -> PeerId {
    let mut bytes = [0; 32];
    bytes[..4].copy_from_slice(&name.to_le_bytes());
    PeerId(bytes)
}

impl<'a> Job<'a> {
    fn new(plan: &'a Plan, count: u32, rng: &'a mut SimRng, tally: &'a mut Tally) -> Self {
        let saboteurs = (0..count)
            .map(|at| Saboteur {
                name: WORKERS + at,
                finals: 0,
                open: 0,
            })
            .collect();
        Self {
            plan,
            rng,
            tally,
            windows: AuditBatches::default(),
            honest: WORKERS - count,
            saboteurs,
            names: WORKERS + count,
            todo: (0..WINDOWS_PER_JOB)
                .map(|at| at * plan.n..(at + 1) * plan.n)
                .collect(),
            open: BTreeMap::new(),
            finals: RangeSet::default(),
        }
    }

    fn run(mut self) {
        while !self.todo.is_empty() {
            for _ in 0..OPEN_WINDOWS {
                let Some(tasks) = self.todo.pop() else { break };
                self.deliver(tasks);
            }
            self.audit();
            let passed: Vec<BatchId> = self.open.keys().copied().collect();
            passed.into_iter().for_each(|id| self.make_final(id));
        }
        assert!(
            self.windows.iter().next().is_none(),
            "every window has ended"
        );
        assert_eq!(
            self.finals.len(),
            WINDOWS_PER_JOB * self.plan.n,
            "every result is final exactly once"
        );
    }

    /// The share of seats that saboteurs hold now.
    fn share(&self) -> f64 {
        self.saboteurs.len() as f64 / (self.saboteurs.len() as f64 + f64::from(self.honest))
    }

    /// Draws the worker of the next window: its number, and its index among the saboteurs if it is
    /// one.
    fn seat(&mut self) -> (u32, Option<usize>) {
        if !self.rng.chance(self.share()) {
            return (self.rng.below(u64::from(self.honest)) as u32, None);
        }
        let place = self.rng.index(self.saboteurs.len());
        // Identities are free, so a whitewasher never risks two windows under one.
        if self.plan.returns() && self.saboteurs[place].open > 0 {
            self.rename(place);
        }
        (self.saboteurs[place].name, Some(place))
    }

    /// A worker delivers the results of a window, and results are drawn for audits.
    fn deliver(&mut self, tasks: Range<u32>) {
        let (owner, place) = self.seat();
        let id = self.windows.of(peer(owner));
        let middle = tasks.start + self.plan.n / 2;
        for part in [tasks.start..middle, middle..tasks.end] {
            assert!(
                self.windows.deliver(id, part),
                "these results are in no other window"
            );
        }
        // The seed of this draw. Nobody knows it in advance, unless that is the planted mistake.
        let seed = self.rng.bits();
        let k = self.plan.k;
        let draw = |windows: &mut AuditBatches| {
            let mut rng = SimRng::new(seed, "draw");
            windows.draw(id, k, |bound| rng.below(u64::from(bound)) as u32)
        };
        let wrong = match place {
            None => Vec::new(),
            Some(_) if self.plan.plant == Some(Plant::DrawKnown) => {
                let foreseen = draw(&mut self.windows.clone());
                tasks
                    .clone()
                    .filter(|task| foreseen.binary_search(task).is_err())
                    .collect()
            }
            Some(place) => self.cheats(place, &tasks),
        };
        let audits = draw(&mut self.windows);
        assert_eq!(
            audits.len(),
            k.min(self.plan.n) as usize,
            "the requested number of results is drawn"
        );
        self.tally.all += u64::from(self.plan.n) + audits.len() as u64;
        if let Some(place) = place {
            self.saboteurs[place].open += 1;
        }
        self.open.insert(
            id,
            OpenWindow {
                owner,
                tasks,
                wrong,
                audits,
            },
        );
    }

    /// Chooses which results a saboteur makes wrong.
    fn cheats(&mut self, place: usize, tasks: &Range<u32>) -> Vec<u32> {
        let Plan { n, cheat, .. } = *self.plan;
        let count = match self.plan.attacker {
            Attacker::Always => n,
            Attacker::Sleeper if self.saboteurs[place].finals < TRUSTED_AFTER => 0,
            Attacker::Sleeper | Attacker::Clique | Attacker::Whitewasher => cheat,
            Attacker::Faults => {
                let rate = f64::from(cheat) / f64::from(n);
                return tasks.clone().filter(|_| self.rng.chance(rate)).collect();
            }
        };
        if count == n {
            return tasks.clone().collect();
        }
        let mut wrong = BTreeSet::new();
        while (wrong.len() as u32) < count {
            wrong.insert(tasks.start + self.rng.below(u64::from(n)) as u32);
        }
        wrong.into_iter().collect()
    }

    /// Audits all open windows in parallel, one result of each at a time.
    fn audit(&mut self) {
        let ids: Vec<BatchId> = self.open.keys().copied().collect();
        for at in 0..self.plan.k.min(self.plan.n) as usize {
            for id in &ids {
                let Some(open) = self.open.get(id) else {
                    continue;
                };
                let task = open.audits[at];
                let is_wrong = open.wrong.binary_search(&task).is_ok();
                self.on_audit(*id, task, is_wrong);
            }
        }
    }

    /// Handles the outcome of one audit.
    fn on_audit(&mut self, id: BatchId, task: u32, is_wrong: bool) {
        let owner = self.open[&id].owner;
        let is_by_saboteur = owner >= WORKERS;
        let by_seat = self.plan.by == AuditedBy::Workers;
        if is_wrong {
            // An auditor that is a saboteur too confirms the lie. Independent faults never agree.
            let hides = by_seat
                && self.plan.attacker != Attacker::Faults
                && self.rng.chance(self.share() * self.plan.concentration);
            let copies = by_seat && self.plan.plant == Some(Plant::ClaimShown);
            if !hides && !copies {
                // The requester's own run of this task decides who is right.
                self.decide();
                return match self.plan.plant {
                    Some(Plant::VoidForgotten) => self.correct(id, task),
                    _ => self.void(owner),
                };
            }
        } else if by_seat {
            self.on_contradiction(is_by_saboteur);
        }
        self.windows.agree(id, task);
    }

    /// The auditor of a correct result may contradict it. The requester's own run then decides, and
    /// the auditor's windows are voided.
    fn on_contradiction(&mut self, is_by_saboteur: bool) {
        let lies = match self.plan.attacker {
            Attacker::Always => !is_by_saboteur && self.rng.chance(self.share()),
            Attacker::Faults => {
                let rate = f64::from(self.plan.cheat) / f64::from(self.plan.n);
                self.rng.chance(self.share() * rate)
            }
            _ => false,
        };
        if lies {
            self.decide();
            let place = self.rng.index(self.saboteurs.len());
            self.void(self.saboteurs[place].name);
        }
    }

    fn decide(&mut self) {
        self.tally.decisions += 1;
        self.tally.all += u64::from(self.plan.by == AuditedBy::Workers);
    }

    /// The planted mistake: only the one result is corrected.
    fn correct(&mut self, id: BatchId, task: u32) {
        self.windows.agree(id, task);
        let open = self.open.get_mut(&id).expect("the window is open");
        open.wrong.retain(|&wrong| wrong != task);
    }

    /// Voids all windows of a worker that was caught; their tasks are done again. The worker leaves
    /// or takes a new identity.
    fn void(&mut self, name: u32) {
        for (id, window) in self.windows.invalidate(&peer(name)) {
            let open = self.open.remove(&id).expect("the window is open");
            assert!(
                window
                    .results()
                    .ranges()
                    .eq([(open.tasks.start, open.tasks.end)]),
                "a void takes all of it"
            );
            self.tally.windows.push((0, 0));
            self.todo.push(open.tasks);
        }
        let Some(place) = self.saboteurs.iter().position(|one| one.name == name) else {
            return;
        };
        if self.plan.returns() {
            self.rename(place);
        } else {
            self.saboteurs.swap_remove(place);
        }
    }

    fn rename(&mut self, place: usize) {
        self.saboteurs[place] = Saboteur {
            name: self.names,
            finals: 0,
            open: 0,
        };
        self.names += 1;
    }

    fn make_final(&mut self, id: BatchId) {
        let window = self
            .windows
            .take_passed(id)
            .expect("all of its audits have agreed");
        let open = self.open.remove(&id).expect("the window is open");
        for (start, end) in window.results().ranges() {
            assert!(
                self.finals.insert_range(start..end),
                "no result is final twice"
            );
        }
        let results = window.results().len();
        let wrong = open.wrong.len() as u32;
        self.tally.windows.push((results, wrong));
        self.tally.paid += u64::from(results) + u64::from(window.audits());
        if let Some(saboteur) = self.saboteurs.iter_mut().find(|one| one.name == open.owner) {
            saboteur.finals += 1;
            saboteur.open = 0;
        }
    }
}
