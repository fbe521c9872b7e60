//! Other mechanisms against the same attackers, modelled after their publications: BOINC's adaptive
//! replication, two out of three, and iExec's proof of contribution.
//!
//! Saboteurs that lie agree with each other, so they win wherever two of them meet. Every seat of a
//! task is paid, whether its result is right or wrong. A "window" stands for a hundred consecutive
//! tasks.

use super::{
    cell::{Attacker, Cell, Mechanism},
    tally::Tally,
};
use crate::rng::SimRng;

/// How many tasks are counted together.
const BLOCK: u32 = 100;
/// Hosts of a project.
const HOSTS: usize = 200;
/// How many tasks each host gets, on average, before the project ends.
const TASKS_PER_HOST: usize = 1_000;
/// After how many valid results BOINC trusts a host.
const TRUSTED_FROM: u32 = 10;
/// The most seats of a task. If they do not decide, the requester does.
const SEATS_MAX: u32 = 100;
/// The weight of a worker with a score of 300 in a proof of contribution, and that of one without a
/// score.
const VETERAN: f64 = 99.0;
const NEWCOMER: f64 = 2.0;

/// How a task ended: its number of seats, and whether the accepted result is wrong.
struct Task {
    seats: u32,
    is_wrong: bool,
}

/// Runs `blocks` blocks of tasks.
pub fn run(cell: &Cell, blocks: u32, rng: &mut SimRng) -> Tally {
    let share = f64::from(cell.saboteurs.0) / 1e6;
    let mut tally = Tally::default();
    let mut project = Project::new(share);
    let mut since = 0;
    for _ in 0..blocks {
        let mut wrong = 0;
        for _ in 0..BLOCK {
            let task = match cell.mechanism {
                Mechanism::Boinc => project.task(cell.attacker, rng),
                Mechanism::Poco(trust) => {
                    contributions(f64::from(trust), cell.attacker, share, rng)
                }
                _ => vote(cell.attacker, share, rng),
            };
            wrong += u32::from(task.is_wrong);
            tally.paid += u64::from(task.seats);
        }
        tally.windows.push((BLOCK, wrong));
        since += BLOCK as usize;
        if since >= HOSTS * TASKS_PER_HOST {
            project = Project::new(share);
            since = 0;
        }
    }
    tally.all = tally.paid;
    tally
}

/// Two seats, and more until two agree. A vote has no memory, so a saboteur always lies. Only a
/// clique, which knows its seats, waits until it has the first two.
fn vote(attacker: Attacker, share: f64, rng: &mut SimRng) -> Task {
    let is_careful = attacker == Attacker::Clique;
    let first = [rng.chance(share), rng.chance(share)];
    if is_careful {
        return Task {
            seats: 2,
            is_wrong: first == [true, true],
        };
    }
    let mut wrong = first.iter().filter(|&&lies| lies).count() as u32;
    let mut seats = 2;
    while wrong < 2 && seats - wrong < 2 {
        wrong += u32::from(rng.chance(share));
        seats += 1;
    }
    Task {
        seats,
        is_wrong: wrong >= 2,
    }
}

/// Adds seats until those that agree have the required share of the total weight. Weights are
/// multiplied.
///
/// Scores are fixed for each attacker. Workers that are always wrong compete with others that have
/// no score either. Whitewashers are newcomers among veterans. All others behaved well until
/// everybody had a score of 300.
fn contributions(trust: f64, attacker: Attacker, share: f64, rng: &mut SimRng) -> Task {
    let (honest, lying) = match attacker {
        Attacker::Always => (NEWCOMER, NEWCOMER),
        Attacker::Whitewasher => (VETERAN, NEWCOMER),
        _ => (VETERAN, VETERAN),
    };
    // A clique lies only if it holds enough of the first seats to decide.
    let careful = (attacker == Attacker::Clique)
        .then(|| ((trust - 1.0).ln() / VETERAN.ln()).floor() as u32 + 1);
    if let Some(needed) = careful {
        let is_wrong = (0..needed).all(|_| rng.chance(share));
        return Task {
            seats: needed,
            is_wrong,
        };
    }
    // The combined weight of the correct results, and that of the wrong ones.
    let mut weights = [0.0_f64, 0.0];
    for seats in 1..=SEATS_MAX {
        let lies = rng.chance(share);
        let (at, weight) = if lies { (1, lying) } else { (0, honest) };
        weights[at] = weights[at].max(1.0) * weight;
        let total = 1.0 + weights[0] + weights[1];
        if weights[at] * trust > total * (trust - 1.0) {
            return Task {
                seats,
                is_wrong: lies,
            };
        }
    }
    Task {
        seats: SEATS_MAX + 1,
        is_wrong: false,
    }
}

/// BOINC's hosts, with the number of valid results since the last invalid one.
struct Project {
    valid: Vec<u32>,
    saboteurs: usize,
}

impl Project {
    fn new(share: f64) -> Self {
        Self {
            valid: vec![0; HOSTS],
            saboteurs: (HOSTS as f64 * share).round() as usize,
        }
    }

    /// Whether `host` lies about a task whose seats are `hosts`.
    fn lies(&self, host: usize, hosts: &[usize], attacker: Attacker) -> bool {
        let is_saboteur = |host: usize| host < self.saboteurs;
        match attacker {
            Attacker::Always => is_saboteur(host),
            // The first two hosts are saboteurs and know it: if both lie, they agree.
            _ if hosts.len() > 1 && hosts[..2].iter().all(|&host| is_saboteur(host)) => {
                is_saboteur(host)
            }
            // A trusted host cannot know whether another seat will follow.
            _ => is_saboteur(host) && host == hosts[0] && self.valid[host] >= TRUSTED_FROM,
        }
    }

    /// Draws a host that has no seat of this task yet.
    fn other(&self, taken: &[usize], rng: &mut SimRng) -> usize {
        loop {
            let host = rng.index(HOSTS);
            if !taken.contains(&host) {
                return host;
            }
        }
    }

    /// Runs one task. A trusted host is believed, except for one check in as many tasks as it had
    /// valid results. Otherwise two hosts must agree.
    ///
    /// Sleepers, cliques and whitewashers behave alike here. A new identity is as good as a burned
    /// one, because both have to earn trust again, and a clique can do no more than sleepers that
    /// know each other.
    fn task(&mut self, attacker: Attacker, rng: &mut SimRng) -> Task {
        let first = rng.index(HOSTS);
        let is_trusted = self.valid[first] >= TRUSTED_FROM;
        if is_trusted && !rng.chance(1.0 / f64::from(self.valid[first])) {
            return Task {
                seats: 1,
                is_wrong: self.lies(first, &[first], attacker),
            };
        }
        let mut hosts = vec![first, self.other(&[first], rng)];
        loop {
            let lies: Vec<bool> = hosts
                .iter()
                .map(|&host| self.lies(host, &hosts, attacker))
                .collect();
            let wrong = lies.iter().filter(|&&lies| lies).count();
            let right = lies.len() - wrong;
            if wrong.max(right) >= 2 {
                let is_wrong = wrong >= 2;
                for (host, lies) in hosts.iter().zip(&lies) {
                    self.valid[*host] = if *lies == is_wrong {
                        self.valid[*host] + 1
                    } else {
                        0
                    };
                }
                return Task {
                    seats: hosts.len() as u32,
                    is_wrong,
                };
            }
            hosts.push(self.other(&hosts, rng));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use pocketmesh_protocol::compute::verification::audit::sizing::Ppm;

    /// Executions per result, and the share of wrong results.
    fn found(mechanism: Mechanism, attacker: Attacker, ppm: u32) -> (f64, f64) {
        let cell = Cell {
            mechanism,
            attacker,
            saboteurs: Ppm(ppm),
        };
        let tally = run(&cell, 4_000, &mut SimRng::new(1, "baselines"));
        let accepted = tally.accepted() as f64;
        (
            tally.paid as f64 / accepted,
            tally.wrong() as f64 / accepted,
        )
    }

    fn is_near(found: (f64, f64), wanted: (f64, f64), part: f64) -> bool {
        (found.0 - wanted.0).abs() < part * wanted.0 && (found.1 - wanted.1).abs() < part * wanted.1
    }

    #[test]
    fn cost_and_error_of_a_vote_match_its_formula() {
        for (ppm, cost, error) in [
            (100_000, 2.18, 0.028),
            (200_000, 2.32, 0.104),
            (300_000, 2.42, 0.216),
        ] {
            let found = found(Mechanism::Vote, Attacker::Always, ppm);
            assert!(is_near(found, (cost, error), 0.04), "{ppm}: {found:?}");
        }
        let careful = found(Mechanism::Vote, Attacker::Clique, 200_000);
        assert!(is_near(careful, (2.0, 0.04), 0.04), "{careful:?}");
    }

    #[test]
    fn cost_and_error_of_contributions_match_earlier_results() {
        let newcomers = found(Mechanism::Poco(100), Attacker::Always, 300_000);
        assert!(is_near(newcomers, (17.6, 2.6e-3), 0.1), "{newcomers:?}");
        let veterans = found(Mechanism::Poco(100), Attacker::Sleeper, 200_000);
        assert!(is_near(veterans, (2.94, 5.8e-2), 0.05), "{veterans:?}");
        let strict = found(Mechanism::Poco(10_000), Attacker::Sleeper, 300_000);
        assert!(is_near(strict, (6.39, 7.3e-2), 0.05), "{strict:?}");
    }

    #[test]
    fn trust_after_ten_results_is_easily_abused() {
        let sleeper = found(Mechanism::Boinc, Attacker::Sleeper, 100_000);
        assert!(is_near(sleeper, (1.08, 5.6e-2), 0.05), "{sleeper:?}");
        let many = found(Mechanism::Boinc, Attacker::Sleeper, 300_000);
        assert!(is_near(many, (1.15, 2.2e-1), 0.05), "{many:?}");
        let naive = found(Mechanism::Boinc, Attacker::Always, 100_000);
        assert!(is_near(naive, (1.29, 1.9e-2), 0.05), "{naive:?}");
    }
}
