//! What a researcher learns if a program fails for some units. specs/protocol/studies.md §4.

use crate::sample::draft;
use pocketmesh_study::{
    learner::{Learner, Optimizer, RoundError, Sums},
    noise::Csprng,
    terms::{Program, Terms, Work},
};
use pocketmesh_types::BlobId;

const UNITS: u32 = 1000;

fn terms(rounds: u32) -> Terms {
    let keys = "epsilon = 1\ncolumns.age = { min = 0, max = 100 }\nstatistics = [{ sum = 'age' }]";
    let program = Program {
        module: BlobId::of(b""),
        args: Vec::new(),
        env: Vec::new(),
        files: Default::default(),
        length: 1,
        unit_ms: 1,
        max_units: UNITS.into(),
        memory: 1 << 20,
    };
    Terms {
        work: Work::Program(program),
        rounds,
        clip: 1.0,
        ..draft(keys).terms
    }
}

/// One holder's round, in which the program prints 1 for each unit for which it does not fail.
fn round(
    terms: &Terms,
    learner: &mut Learner,
    failed: u32,
    rng: &mut Csprng,
) -> Option<RoundError> {
    let mechanism = terms.mechanism();
    let mut sum = mechanism.noise(rng);
    mechanism.add(&mut sum, &[1.0, 0.0], UNITS - failed);
    mechanism.add(&mut sum, &[0.0, 1.0], failed);
    learner.begin(terms);
    learner.end(terms, 1, Ok(Sums::Together(sum, 1)), None)
}

#[test]
fn the_range_of_a_sum_has_the_part_of_the_failures_that_noise_hides() {
    let terms = terms(1);
    let mut rng = Csprng::from_seed([1; 32]);
    // The noise has a standard deviation of about 4.
    for failed in [0, 4, 8, 16] {
        let mut misses = 0;
        for _ in 0..400 {
            let mut learner = Learner::new(&terms, Optimizer::FedAvg, 1.0, &mut rng);
            let failure = round(&terms, &mut learner, failed, &mut rng);
            assert!(failure.is_none() || failed > 0);
            for sum in &learner.report.table {
                misses += u32::from(!(sum.low..=sum.high).contains(&UNITS.into()));
                assert!(sum.high - sum.low < 70.0, "{sum:?}");
            }
        }
        assert!(misses <= 20, "{misses} of 400 with {failed} failures");
    }
}

#[test]
fn failures_that_one_round_hides_show_in_many() {
    let terms = terms(100);
    let mut rng = Csprng::from_seed([2; 32]);
    // Here it has one of about 40.
    for (failed, is_found) in [(0, false), (50, true)] {
        let mut learner = Learner::new(&terms, Optimizer::FedAvg, 1.0, &mut rng);
        let ends = Vec::from_iter((0..100).map(|_| round(&terms, &mut learner, failed, &mut rng)));
        assert!(ends[0].is_none());
        assert_eq!(matches!(ends[99], Some(RoundError::Program(_))), is_found);
    }
}
