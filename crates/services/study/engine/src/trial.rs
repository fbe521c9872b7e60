//! A study on one device: a sample is dealt to imagined holders, who add the real noise.
//! No budget is spent, and all calls block.

use crate::{
    answer::{self, Task, WorkError},
    learner::{Learner, Sums},
    noise::Csprng,
    program::{Fault, Sandbox},
    report::figure,
    sum::Sum,
    table::Table,
    terms::Terms,
};
use pocketmesh_types::{
    Hash,
    study::{Figure, StudyReport},
};
use std::time::{Duration, Instant};

/// The imagined holders, and what their rounds have shown so far.
pub struct Trial<'a> {
    terms: &'a Terms,
    sample: &'a Table,
    test: Option<&'a Table>,
    /// The units of each holder.
    shares: Vec<Vec<Vec<usize>>>,
    rng: Csprng,
    /// The last request, and its sums without noise. Rounds and runs often ask the same again.
    request: Vec<f32>,
    sums: Vec<Sum>,
    /// The vectors that were scaled down.
    pub clipped: usize,
    sum_time: Duration,
    noise_time: Duration,
}

impl<'a> Trial<'a> {
    /// Both tables have been through [`answer::prepare`].
    pub fn new(
        terms: &'a Terms,
        sample: &'a Table,
        test: Option<&'a Table>,
        seed: Option<u64>,
    ) -> Self {
        let mut shares = vec![Vec::new(); terms.holders];
        for (at, unit) in sample.units.iter().enumerate() {
            shares[at % terms.holders].push(unit.clone());
        }
        Self {
            terms,
            sample,
            test,
            shares,
            rng: seed.map_or_else(Csprng::from_os, |seed| {
                Csprng::from_seed(Hash::of(&seed.to_le_bytes()).0)
            }),
            request: Vec::new(),
            sums: Vec::new(),
            clipped: 0,
            sum_time: Duration::ZERO,
            noise_time: Duration::ZERO,
        }
    }

    /// Runs one round. If the program fails for some units, returns their number and the first fault.
    pub fn round(
        &mut self,
        learner: &mut Learner,
        sandbox: &dyn Sandbox,
    ) -> Result<Option<(usize, Fault)>, WorkError> {
        let terms = self.terms;
        let request = learner.request(terms);
        let failed = if request == self.request {
            None
        } else {
            self.answer(request, sandbox)?
        };
        let mechanism = terms.mechanism();
        let mut sums = self.sums.clone();
        for sum in &mut sums {
            let began = Instant::now();
            sum.add(&mechanism.noise(&mut self.rng));
            self.noise_time = self.noise_time.max(began.elapsed());
        }
        learner.begin(terms);
        learner.end(terms, terms.holders, Ok(Sums::Each(sums)), self.test);
        Ok(failed)
    }

    /// Runs all rounds from the state `first`, with new noise.
    pub fn run(&mut self, first: &Learner, sandbox: &dyn Sandbox) -> Result<Learner, WorkError> {
        let mut learner = first.clone();
        for _ in 0..self.terms.rounds {
            self.round(&mut learner, sandbox)?;
        }
        Ok(learner)
    }

    /// The longest work of one holder in one round.
    pub fn slowest(&self) -> Duration {
        self.sum_time + self.noise_time
    }

    fn answer(
        &mut self,
        request: Vec<f32>,
        sandbox: &dyn Sandbox,
    ) -> Result<Option<(usize, Fault)>, WorkError> {
        let terms = self.terms;
        let mut sums = Vec::new();
        let mut failed = None;
        for units in &self.shares {
            answer::check_units(terms, self.sample, units)?;
            let began = Instant::now();
            let task = Task {
                terms,
                table: self.sample,
                units,
                model: &request,
                is_wanted: &|| true,
            };
            let summed = task.run(sandbox, &mut self.rng)?;
            self.sum_time = self.sum_time.max(began.elapsed());
            self.clipped += summed.clipped;
            if let Some((units, fault)) = summed.failed {
                failed.get_or_insert((0, fault)).0 += units;
            }
            sums.push(summed.sum);
        }
        self.request = request;
        self.sums = sums;
        Ok(failed)
    }
}

/// The median, the least and the greatest value of each figure and of the last score, over runs.
pub fn spread(runs: &[StudyReport]) -> Vec<Figure> {
    let [first, _, ..] = runs else {
        return Vec::new();
    };
    let mut figures = Vec::new();
    for (at, row) in first.table.iter().enumerate() {
        let values = runs.iter().filter_map(|run| Some(run.table.get(at)?.value));
        figures.extend(extent(values).map(|range| figure(&row.statistic, &row.of, range)));
    }
    let scores = runs.iter().filter_map(|run| run.rounds.last()?.score);
    figures.extend(extent(scores).map(|range| figure(&first.score, "", range)));
    figures
}

fn extent(values: impl Iterator<Item = f64>) -> Option<[f64; 3]> {
    let mut values = Vec::from_iter(values);
    values.sort_by(f64::total_cmp);
    Some([
        *values.get(values.len() / 2)?,
        *values.first()?,
        *values.last()?,
    ])
}
