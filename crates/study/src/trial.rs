//! A study on one device: a sample is dealt to imagined holders, who add the real noise.
//! No budget is spent, and all calls block.

use crate::{
    answer::{self, Task, WorkError},
    learner::{Learner, Sums},
    noise::Csprng,
    program::{Fault, Sandbox},
    table::Table,
    terms::Terms,
};
use std::time::{Duration, Instant};

/// The imagined holders, and what their rounds have shown so far.
pub struct Trial<'a> {
    terms: &'a Terms,
    sample: &'a Table,
    test: Option<&'a Table>,
    /// The units of each holder.
    shares: Vec<Vec<Vec<usize>>>,
    /// The vectors that were scaled down.
    pub clipped: usize,
    /// The longest work of one holder in one round.
    pub slowest: Duration,
}

impl<'a> Trial<'a> {
    /// Both tables have been through [`answer::prepare`].
    pub fn new(terms: &'a Terms, sample: &'a Table, test: Option<&'a Table>) -> Self {
        let mut shares = vec![Vec::new(); terms.holders];
        for (at, unit) in sample.units.iter().enumerate() {
            shares[at % terms.holders].push(unit.clone());
        }
        Self {
            terms,
            sample,
            test,
            shares,
            clipped: 0,
            slowest: Duration::ZERO,
        }
    }

    /// Runs one round. If the program fails for some units, returns their number and the first fault.
    pub fn round(
        &mut self,
        learner: &mut Learner,
        sandbox: &dyn Sandbox,
    ) -> Result<Option<(usize, Fault)>, WorkError> {
        let terms = self.terms;
        let mut rng = Csprng::from_os();
        let mut sums = Vec::new();
        let mut failed = None;
        for units in &self.shares {
            answer::check_units(terms, units.len())?;
            let began = Instant::now();
            let task = Task {
                terms,
                table: self.sample,
                units,
                model: &learner.model,
                is_wanted: &|| true,
            };
            let mut summed = task.run(sandbox, &mut rng)?;
            summed.sum.add(&terms.mechanism().noise(&mut rng));
            self.slowest = self.slowest.max(began.elapsed());
            self.clipped += summed.clipped;
            if let Some((units, fault)) = summed.failed {
                failed.get_or_insert((0, fault)).0 += units;
            }
            sums.push(summed.sum);
        }
        learner.begin(terms);
        learner.end(terms, terms.holders, Ok(Sums::Each(sums)), self.test);
        Ok(failed)
    }
}
