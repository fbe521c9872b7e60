//! What a worker learns about programs by running them: how much time they take for their fuel, and
//! who sends programs that cannot be compiled. specs/protocol/leases.md §3.
//!
//! Fuel prices instructions and memory, but no cache misses. A program that chases pointers through
//! a large memory takes a hundred times as long for its fuel as others. The worker measures that
//! with its own clock, stops serving such a job at the usual price, and asks a higher price for it
//! from then on. Nobody else has to believe this measurement: it decides only what this worker bids
//! for.
//!
//! The price belongs to the job and not to its program, because the same program may be fast with
//! other arguments.

use alloc::{
    collections::{BTreeMap, VecDeque},
    vec::Vec,
};
use core::time::Duration;
use pocketmesh_types::{
    BlobId, Fuel, Instant, JobId, PeerId, Price,
    fairness::{Buckets, Rate},
};

/// A program may take up to this many times the usual time for its fuel, or the time that its price
/// pays for. Guess.
const SLOWER_MAX: u64 = 8;
/// The processor time after which a program is judged. By then, costs other than fuel no longer
/// matter. Guess.
const JUDGED_AFTER: Duration = Duration::from_millis(100);
/// Picoseconds for each unit of fuel that ordinary code takes on the fastest machine measured.
/// Vector kernels take less, and so does a program that counts the fuel of a warm-up. They would
/// make others look slow.
const PICOS_MIN: u64 = 60;
/// The pace of a device that has not measured any yet. Guess.
const PICOS_OF_PHONE: u64 = 500;
/// Programs whose pace is remembered. Their median is the usual pace, so a program counts once,
/// however many tasks it has.
const PACES_MAX: usize = 32;
/// Slow jobs that are remembered, with the price factor of each.
const SLOW_MAX: usize = 1024;

/// How many refused programs a requester may send at once, and after how many seconds one of them
/// is forgotten. Requesters compile their programs themselves before they send them. So honest ones
/// reach this limit only if a worker's device is much smaller than theirs.
const REFUSED_MAX: u128 = 3;
const REFUSAL_FORGOTTEN_S: u128 = 600;
const REFUSALS: Rate = Rate {
    burst: REFUSED_MAX * REFUSAL_FORGOTTEN_S,
    per_second: 1,
};
/// Requesters whose refused programs are remembered.
const REFUSED_REQUESTERS_MAX: usize = 4096;

/// How long the tasks of a lease have taken for their fuel.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Pace {
    fuel: u128,
    nanos: u128,
}

impl Pace {
    /// Adds a task with its processor time.
    pub fn add(&mut self, fuel: Fuel, took: Duration) {
        self.fuel += u128::from(fuel.0);
        self.nanos += took.as_nanos();
    }

    /// Picoseconds for each unit of fuel. `None` until enough time was measured.
    fn picos(self) -> Option<u64> {
        let picos = self.nanos.saturating_mul(1000) / self.fuel.max(1);
        (self.nanos >= JUDGED_AFTER.as_nanos())
            .then(|| u64::try_from(picos).unwrap_or(u64::MAX).max(1))
    }
}

/// What a worker has learnt about programs.
#[derive(Debug)]
pub struct Programs {
    /// Picoseconds for each unit of fuel, of the programs measured last.
    paces: VecDeque<(BlobId, u64)>,
    /// For each slow job, how many times the usual time it takes.
    slow: BTreeMap<JobId, u64>,
    refusals: Buckets<PeerId>,
}

impl Default for Programs {
    fn default() -> Self {
        let refusals = Buckets::new(REFUSALS, REFUSED_REQUESTERS_MAX);
        Self {
            paces: VecDeque::new(),
            slow: BTreeMap::new(),
            refusals,
        }
    }
}

impl Programs {
    /// The price for a job's fuel, where `ask` is the usual price.
    pub fn ask(&self, ask: Price, job: &JobId) -> Price {
        Price(
            ask.0
                .saturating_mul(self.slow.get(job).copied().unwrap_or(1)),
        )
    }

    /// Records the pace of a program in a job. Returns whether it takes far more than `paid` times
    /// the usual time.
    pub fn is_slow(&mut self, job: JobId, program: BlobId, pace: Pace, paid: u64) -> bool {
        let Some(picos) = pace.picos().filter(|&picos| picos >= PICOS_MIN) else {
            return false;
        };
        match self.paces.iter_mut().find(|(known, _)| *known == program) {
            Some((_, known)) => *known = picos,
            None => self.paces.push_back((program, picos)),
        }
        if self.paces.len() > PACES_MAX {
            self.paces.pop_front();
        }
        // The pace of others decides what is usual, and a program counts once. So a requester
        // cannot make slow programs look usual with many tasks.
        let times = picos / self.usual();
        let is_slow = times > SLOWER_MAX.saturating_mul(paid);
        if is_slow {
            if self.slow.len() >= SLOW_MAX {
                self.slow.pop_first();
            }
            self.slow.insert(job, times);
        }
        is_slow
    }

    /// How long so much fuel usually takes here.
    pub fn time_for(&self, fuel: Fuel) -> Duration {
        let picos = if self.paces.is_empty() {
            PICOS_OF_PHONE
        } else {
            self.usual()
        };
        Duration::from_nanos(fuel.0.saturating_mul(picos) / 1000)
    }

    /// The median pace. If the number of programs is even, the faster of the two in the middle.
    fn usual(&self) -> u64 {
        let mut paces: Vec<u64> = self.paces.iter().map(|&(_, picos)| picos).collect();
        paces.sort_unstable();
        paces
            .get(paces.len().saturating_sub(1) / 2)
            .copied()
            .unwrap_or(1)
    }

    /// Records that a program of this requester could not be compiled. Returns whether the
    /// requester is still served.
    pub fn on_refused(&mut self, requester: PeerId, now: Instant) -> bool {
        self.refusals.take(requester, REFUSAL_FORGOTTEN_S, now);
        self.are_accepted_from(&requester, now)
    }

    /// Whether we currently compile programs of this requester.
    pub fn are_accepted_from(&self, requester: &PeerId, now: Instant) -> bool {
        self.refusals.level(requester, now) >= REFUSAL_FORGOTTEN_S
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use pocketmesh_types::Hash;

    fn job(number: u8) -> JobId {
        JobId(Hash([number; 32]))
    }

    /// Measures the job with this number, which has a program of its own.
    fn is_slow(programs: &mut Programs, number: u8, pace: Pace, paid: u64) -> bool {
        let program = BlobId(Hash([number; 32]));
        programs.is_slow(job(number), program, pace, paid)
    }

    /// A second of work at `picos` picoseconds for each unit of fuel.
    fn pace(picos: u64) -> Pace {
        let mut pace = Pace::default();
        pace.add(Fuel(1_000_000_000_000 / picos), Duration::from_secs(1));
        pace
    }

    #[test]
    fn a_program_is_slow_beside_others_and_beside_what_is_paid_for() {
        let mut programs = Programs::default();
        assert!(
            !is_slow(&mut programs, 1, pace(40_000), 1),
            "there is nothing to compare it with"
        );
        assert!(!is_slow(&mut programs, 2, pace(200), 1));
        assert!(is_slow(&mut programs, 1, pace(40_000), 1));
        assert_eq!(
            [1, 2].map(|number| programs.ask(Price(7), &job(number))),
            [Price(1400), Price(7)]
        );
        assert!(
            !is_slow(&mut programs, 1, pace(40_000), 200),
            "the price covers this"
        );
        assert!(
            !is_slow(&mut programs, 3, pace(1_500), 1),
            "seven times as slow is accepted"
        );
    }

    #[test]
    fn a_slow_job_does_not_price_another_job_with_the_same_program() {
        let mut programs = Programs::default();
        assert!(!is_slow(&mut programs, 1, pace(200), 1));
        assert!(!is_slow(&mut programs, 2, pace(200), 1));
        let program = BlobId(Hash([1; 32]));
        assert!(programs.is_slow(job(3), program, pace(40_000), 1));
        assert_eq!(
            [1, 3].map(|number| programs.ask(Price(7), &job(number))),
            [Price(7), Price(1400)]
        );
    }

    #[test]
    fn a_program_with_a_warm_up_does_not_make_others_slow() {
        let mut programs = Programs::default();
        assert!(!is_slow(&mut programs, 1, pace(2), 1));
        assert!(!is_slow(&mut programs, 2, pace(200), 1));
    }

    #[test]
    fn many_tasks_of_one_program_do_not_make_its_pace_usual() {
        let mut programs = Programs::default();
        assert!(
            !is_slow(&mut programs, 1, pace(200), 1) && !is_slow(&mut programs, 2, pace(250), 1)
        );
        assert!((0..1000).all(|_| is_slow(&mut programs, 3, pace(30_000), 1)));
    }

    #[test]
    fn a_short_task_says_nothing_about_a_program() {
        let mut short = Pace::default();
        short.add(Fuel(1), JUDGED_AFTER / 2);
        let mut programs = Programs::default();
        assert!(!is_slow(&mut programs, 1, pace(200), 1) && !is_slow(&mut programs, 2, short, 1));
        short.add(Fuel(1), JUDGED_AFTER / 2);
        assert!(is_slow(&mut programs, 2, short, 1));
    }

    #[test]
    fn refused_programs_are_held_against_their_requester_for_a_while() {
        let mut programs = Programs::default();
        let now = Instant(0);
        let enemy = PeerId([1; 32]);
        assert!(programs.on_refused(enemy, now) && programs.on_refused(enemy, now));
        assert!(!programs.on_refused(enemy, now) && !programs.are_accepted_from(&enemy, now));
        assert!(programs.are_accepted_from(&enemy, now + Duration::from_secs(600)));
    }
}
