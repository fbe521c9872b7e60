//! A regression at its researcher, from round to round. specs/protocol/regression.md §2.

use super::{Design, Query, estimate::Estimate};
use crate::{
    report,
    sum::{Average, Total},
    terms::Terms,
};
use pocketmesh_types::study::Figure;
use serde::{Deserialize, Serialize};

/// With noise, a stage ends after these shares of the rounds. The second half of the budget goes
/// to the last stage, whose sums alone give the result.
const STAGE_ENDS: [f64; 5] = [0.075, 0.15, 0.25, 0.35, 0.5];

/// The rounds of a *stage* have the same query, and their mean gives one Newton step. Without
/// noise, each round is a stage.
#[derive(Clone, Serialize, Deserialize)]
pub struct Fit {
    /// As holders get it, so that both sides compute with the same rounded numbers.
    query: Vec<f32>,
    stage: Average,
    /// The holders' answers in this stage, and behind the last result.
    stage_answers: usize,
    result_answers: usize,
    /// Whether that result came from a short step.
    is_settled: bool,
    /// The columns that have cost that result all its ranges.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    lost_slopes: Vec<String>,
}

/// A model that is better founded than the last one.
pub struct Fitted {
    pub table: Vec<Figure>,
    pub has_converged: bool,
    /// For a [`crate::network::Network`].
    pub weights: Vec<f32>,
}

impl Fit {
    pub fn new(terms: &Terms, design: &Design<'_>) -> Self {
        Self {
            query: Query::first(design, terms.epsilon.is_some()).encode(),
            stage: Average::default(),
            stage_answers: 0,
            result_answers: 0,
            is_settled: false,
            lost_slopes: Vec::new(),
        }
    }

    pub fn query(&self) -> &[f32] {
        &self.query
    }

    pub fn lost_slopes(&self) -> &[String] {
        &self.lost_slopes
    }

    /// Takes the total of a round, which is the `number`th to give one.
    pub fn learn(
        &mut self,
        terms: &Terms,
        total: &Total,
        number: usize,
        holders: usize,
    ) -> Option<Fitted> {
        let design = terms.regression()?;
        let has_noise = terms.epsilon.is_some();
        let rounds = f64::from(terms.rounds);
        self.stage.add(total);
        self.stage_answers += holders;
        let query = Query::decode(&design, &self.query, has_noise);
        let estimate = Estimate::new(&design, query, &self.stage.mean());
        // A study may end early, or lose a holder. It then keeps the result that rests on more.
        let is_better = self.stage_answers >= self.result_answers || !self.is_settled;
        if is_better {
            self.result_answers = self.stage_answers;
            self.is_settled = estimate.is_settled();
            self.lost_slopes = estimate.lost_slopes();
        }
        let ends = STAGE_ENDS.map(|share| (share * rounds).round() as usize);
        if !has_noise || ends.contains(&number) {
            self.query = estimate.next_query(total.noise / rounds.sqrt()).encode();
            self.stage = Average::default();
            self.stage_answers = 0;
        }
        let table = is_better.then(|| estimate.figures())?;
        Some(Fitted {
            has_converged: self.is_settled && !table.iter().any(report::is_undetermined),
            table,
            weights: design.network_weights(&estimate.coefficients().to_vec()),
        })
    }
}
