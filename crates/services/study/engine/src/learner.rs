//! The researcher's side of a round: from the holders' sums to a table, or to the next model.

use crate::{
    accountant, cells,
    masks::Breach,
    network::Network,
    noise::Csprng,
    regression::Fit,
    report,
    statistics::Layout,
    sum::{self, Average, Mechanism, Sum, Total, Z_95},
    table::Table,
    terms::{Aggregate, Terms, Work},
};
use pocketmesh_types::study::{Figure, Rho, StudyReport, StudyRound};
use serde::{Deserialize, Serialize};

/// How the mean update changes the model. Holders need not know.
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Optimizer {
    /// Federated averaging: the model moves by the mean update.
    FedAvg,
    /// Reddi et al. 2021, with Adam's correction of the first steps.
    FedAdam,
}

impl Optimizer {
    /// Adam moves each weight by about its rate, so a model with more inputs needs a lower one.
    pub fn usual_rate(self, terms: &Terms) -> f64 {
        match (self, &terms.work) {
            (Self::FedAvg, _) => 1.0,
            (Self::FedAdam, Work::Model(model)) => {
                let classifies = Network::new(&terms.columns, model).classifies();
                let reach = match (model.hidden.is_empty(), classifies) {
                    (true, true) => 1.5,
                    (false, true) | (true, false) => 0.3,
                    (false, false) => 0.05,
                };
                let inputs = terms.columns.len() + model.hidden.iter().sum::<usize>();
                reach / (inputs as f64).sqrt()
            }
            (Self::FedAdam, _) => 0.1,
        }
    }
}

/// What a round has brought.
pub enum Sums {
    /// The sum of each holder.
    Each(Vec<Sum>),
    /// The unmasked total, and the number of its holders.
    Together(Sum, usize),
}

/// Why a round gave no sum.
#[derive(Debug, thiserror::Error)]
pub enum RoundError {
    #[error(transparent)]
    Breach(#[from] Breach),
    #[error("the sum is longer than clipped vectors can be: a holder has cheated")]
    Impossible,
    #[error("a holder has not finished its work: the study may need a longer round_time")]
    Unfinished,
    #[error("the program has failed for about {0} rows or persons: find out why with `study try`")]
    Program(u64),
    #[error(transparent)]
    Thread(#[from] tokio::task::JoinError),
}

impl RoundError {
    /// Whether the cause lies in the holders' work, which the next round asks for again.
    pub fn is_of_work(&self) -> bool {
        matches!(self, Self::Unfinished | Self::Program(_))
    }
}

/// All that a study needs to go on after a restart.
#[derive(Clone, Serialize, Deserialize)]
pub struct Learner {
    optimizer: Optimizer,
    rate: f64,
    pub model: Vec<f32>,
    moments: Vec<[f32; 2]>,
    pub report: StudyReport,
    /// Whether the rounds have begun in the form [`Terms::basic`]. No new study does.
    #[serde(default)]
    pub(crate) is_basic: bool,
    /// Of a regression by Newton's method, from its first sum on.
    pub(crate) fit: Option<Fit>,
    #[serde(default)]
    cells: Average,
    /// The count of the units for which a program has failed, in all rounds with a sum.
    #[serde(default)]
    failures: Average,
}

impl Learner {
    /// The state before the first round. `rng` draws the initial weights.
    pub fn new(terms: &Terms, optimizer: Optimizer, rate: f64, rng: &mut Csprng) -> Self {
        let model = match &terms.work {
            Work::Model(model) => Network::new(&terms.columns, model).initial(rng),
            _ => vec![0.0; terms.model_len()],
        };
        let report = StudyReport {
            epsilon: terms.epsilon.map(|_| 0.0),
            delta: accountant::DELTA,
            ..StudyReport::default()
        };
        Self {
            optimizer,
            rate,
            model,
            moments: Vec::new(),
            report,
            is_basic: false,
            fit: None,
            cells: Average::default(),
            failures: Average::default(),
        }
    }

    /// Whether a stored state has the sizes that these terms need.
    pub fn fits(&self, terms: &Terms) -> bool {
        let len = terms.mechanism().len;
        self.model.len() == terms.model_len() && self.fit.iter().all(|fit| fit.query().len() == len)
    }

    /// The numbers that holders get for the next round.
    pub fn request(&self, terms: &Terms) -> Vec<f32> {
        let mut request = match (&self.fit, terms.regression()) {
            (Some(fit), _) => fit.query().to_vec(),
            (None, Some(design)) => Fit::new(terms, &design).query().to_vec(),
            (None, None) => self.model.clone(),
        };
        request.resize(terms.vector_len(), 0.0);
        request
    }

    /// From here on holders may spend their budget, so the round counts however it ends.
    pub fn begin(&mut self, terms: &Terms) {
        self.report.rounds.push(StudyRound {
            failure: Some("it has not ended".into()),
            ..StudyRound::default()
        });
        self.report.epsilon = accountant::epsilon(Rho(terms
            .mechanism()
            .cost
            .0
            .saturating_mul(self.report.rounds.len() as u64)));
    }

    /// Ends the round that has begun, in which this many holders have delivered. Returns why it has
    /// failed, if it has.
    pub fn end(
        &mut self,
        terms: &Terms,
        holders: usize,
        sums: Result<Sums, RoundError>,
        test: Option<&Table>,
    ) -> Option<RoundError> {
        let learnt = sums.and_then(|sums| self.learn(terms, sums, test));
        self.report.cost += holders as u64 * terms.price;
        self.report.rounds.pop();
        self.report.rounds.push(match &learnt {
            Ok(round) => round.clone(),
            Err(error) => StudyRound {
                holders: holders as u32,
                failure: Some(error.to_string()),
                ..StudyRound::default()
            },
        });
        self.report.warnings = report::warnings(terms, self);
        learnt.err()
    }

    fn learn(
        &mut self,
        terms: &Terms,
        mut sums: Sums,
        test: Option<&Table>,
    ) -> Result<StudyRound, RoundError> {
        let mechanism = terms.mechanism();
        if let (Sums::Each(all), Aggregate::Robust) = (&mut sums, terms.aggregate) {
            keep_whole(terms, all)?;
        }
        let (sum, holders) = match &sums {
            Sums::Together(sum, holders) => (sum.clone(), *holders),
            Sums::Each(all) => {
                let mut sum = mechanism.zeros();
                all.iter().for_each(|answer| sum.add(answer));
                (sum, all.len())
            }
        };
        let mut total = mechanism.total(&sum, holders);
        let mut update = match &sums {
            Sums::Each(all) if terms.aggregate == Aggregate::Robust => {
                trimmed_mean(&mechanism, all)
            }
            _ if !is_possible(&total, terms) => {
                return Err(RoundError::Impossible);
            }
            _ => {
                require_whole(terms, &sum, holders)?;
                // Noise may hide the same failures in each round, but not in the mean of many.
                self.failures.add(&failures(terms, &total));
                require_no_failures(&self.failures.mean())?;
                mean(&total)
            }
        };
        let failed = failures(terms, &total);
        if let Work::Program(program) = &terms.work {
            total.values.truncate(program.length);
            update.truncate(program.length);
        }
        let mut round = StudyRound {
            holders: holders as u32,
            units: total.units.round(),
            ..StudyRound::default()
        };
        self.cells.add(&mechanism.cells_total(&sum, holders));
        self.report.cells = cells::figures(&terms.columns, &self.cells.mean());
        if let Work::Statistics(all) = &terms.work {
            self.report.table = Layout::new(&terms.columns, all).figures(&total);
        } else if let Some(design) = terms.regression() {
            let fit = self.fit.get_or_insert_with(|| Fit::new(terms, &design));
            let before = self.model.clone();
            if let Some(fitted) = fit.learn(terms, &total, self.report.sums() + 1, holders) {
                self.model = fitted.weights;
                self.report.table = fitted.table;
                self.report.converged = Some(fitted.has_converged);
            }
            let change = self
                .model
                .iter()
                .zip(before)
                .map(|(now, before)| f64::from(now - before));
            round.score = self.score(terms, test, &Vec::from_iter(change));
        } else if terms.learns() {
            self.step(&update);
            round.score = self.score(terms, test, &update);
        } else {
            self.report.table = sums_as_figures(&total, &failed, terms.clip);
        }
        Ok(round)
    }

    fn score(&mut self, terms: &Terms, test: Option<&Table>, update: &[f64]) -> Option<f64> {
        let (Work::Model(model), Some(test)) = (&terms.work, test) else {
            self.report.score = "length of the update".into();
            return Some(length(update));
        };
        let network = Network::new(&terms.columns, model);
        let name = if network.classifies() {
            "accuracy"
        } else {
            "mean error"
        };
        self.report.score = name.into();
        self.report.baseline = network.baseline(test);
        network.score(&self.model, test)
    }

    fn step(&mut self, update: &[f64]) {
        const DECAYS: [f64; 2] = [0.7, 0.99];
        let finite = |value: f64| sum::finite(value) as f32;
        let steps = 1 + self.report.sums() as i32;
        let [first_share, second_share] = DECAYS.map(|decay| 1.0 - decay.powi(steps));
        if let Optimizer::FedAdam = self.optimizer {
            self.moments.resize(update.len(), [0.0; 2]);
        }
        for (at, (weight, &change)) in self.model.iter_mut().zip(update).enumerate() {
            let direction = self.moments.get_mut(at).map_or(change, |[first, second]| {
                *first = finite(DECAYS[0] * f64::from(*first) + (1.0 - DECAYS[0]) * change);
                *second =
                    finite(DECAYS[1] * f64::from(*second) + (1.0 - DECAYS[1]) * change * change);
                f64::from(*first)
                    / first_share
                    / ((f64::from(*second) / second_share).sqrt() + 1e-6)
            });
            *weight = finite(f64::from(*weight) + self.rate * direction);
        }
    }
}

fn length(vector: &[f64]) -> f64 {
    vector.iter().map(|value| value * value).sum::<f64>().sqrt()
}

/// Fails if a sum lacks rows of its holders. Its intervals would not show that.
fn require_whole(terms: &Terms, sum: &Sum, holders: usize) -> Result<(), RoundError> {
    let mechanism = terms.mechanism();
    if !mechanism.is_finished(sum) {
        return Err(RoundError::Unfinished);
    }
    require_no_failures(&failures(terms, &mechanism.total(sum, holders)))
}

/// The noisy count of the units for which a program has failed. Other work has no value here.
fn failures(terms: &Terms, total: &Total) -> Total {
    let Work::Program(program) = &terms.work else {
        return Total::default();
    };
    Total {
        values: vec![total.values[program.length] / terms.clip],
        noise: total.noise / terms.clip,
        ..Total::default()
    }
}

fn require_no_failures(failures: &Total) -> Result<(), RoundError> {
    match failures.values[..] {
        // Five standard deviations, so that noise alone fails no round.
        [failed] if failed > 0.5 + 5.0 * failures.noise => {
            Err(RoundError::Program(failed.round() as u64))
        }
        _ => Ok(()),
    }
}

/// Under the robust rule, one cheat must not fail a round. So a holder whose sum lacks rows has
/// dropped out.
fn keep_whole(terms: &Terms, all: &mut Vec<Sum>) -> Result<(), RoundError> {
    let flaw = all.iter().try_for_each(|sum| require_whole(terms, sum, 1));
    all.retain(|sum| require_whole(terms, sum, 1).is_ok());
    if all.len() < terms.min_holders {
        return flaw;
    }
    Ok(())
}

/// Whether clipped vectors can have this total, with eight standard deviations to spare. Wrong
/// masks fail this too.
fn is_possible(total: &Total, terms: &Terms) -> bool {
    let is_bounded = match &terms.work {
        Work::Statistics(all) => !Layout::new(&terms.columns, all).has_sums(),
        _ => terms.regression().is_none(),
    };
    let is_clipped = terms.epsilon.is_some() || is_bounded;
    let most = terms.mechanism().clip * (total.units + 8.0 * total.units_noise)
        + total.noise * ((total.values.len() as f64).sqrt() + 8.0);
    total.units.abs() < 1e9 && (!is_clipped || length(&total.values) <= 1.001 * most)
}

/// The noise may have made a small count zero, or less.
fn mean(total: &Total) -> Vec<f64> {
    total
        .values
        .iter()
        .map(|value| value / total.units.max(total.units_noise).max(1.0))
        .collect()
}

/// For each weight, without the highest and the lowest quarter of the holders. All count alike: a
/// poisoner would claim many rows.
fn trimmed_mean(mechanism: &Mechanism, all: &[Sum]) -> Vec<f64> {
    let means = Vec::from_iter(all.iter().map(|sum| mean(&mechanism.total(sum, 1))));
    let kept = all.len() / 4..all.len() - all.len() / 4;
    let middle = |at: usize| {
        let mut values = Vec::from_iter(means.iter().map(|mean| mean[at]));
        values.sort_by(f64::total_cmp);
        values[kept.clone()].iter().sum::<f64>() / kept.len() as f64
    };
    (0..mechanism.len).map(middle).collect()
}

/// Noise hides a few failed units, each of which might have added up to `clip`. So a range is wider
/// by their noisy count, and covers the noise of that count too. specs/protocol/studies.md §4.
fn sums_as_figures(total: &Total, failures: &Total, clip: f64) -> Vec<Figure> {
    let failed = failures.values.iter().sum::<f64>().max(0.0);
    let noise = total.noise.hypot(clip * failures.noise);
    let error = clip * failed + Z_95 * noise + total.rounding;
    let figure = |(at, &value): (usize, &f64)| Figure {
        statistic: "sum".into(),
        of: format!("number {at}"),
        value,
        low: value - error,
        high: value + error,
    };
    (1..).zip(&total.values).map(figure).collect()
}
