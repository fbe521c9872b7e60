//! The report on one cell, and the limits that it must respect.

use super::{
    cell::{Audits, Cell, Mechanism},
    tally::{Estimate, Tally},
};
use pocketmesh_protocol::compute::verification::audit::sizing;
use serde::Serialize;

/// If an error exceeds this multiple of the target, it is no chance, and no longer run is needed.
const FAR_ABOVE: f64 = 1.5;

/// One row of the table.
#[derive(Debug, Clone, Serialize)]
pub struct Row {
    pub mechanism: String,
    pub attacker: &'static str,
    /// The share of seats that saboteurs hold, in parts per million.
    pub saboteurs_ppm: u32,
    /// Results per window.
    pub n: u32,
    /// The largest share of accepted results that may be wrong; `None` for the baselines.
    pub target: Option<f64>,
    /// Audits per window; `None` if they cannot reach the target.
    pub audits: Option<u32>,
    /// The largest error possible, by the formula.
    pub formula: Option<f64>,
    /// What the simulation measured; `None` if the target is out of reach.
    pub found: Option<Measurement>,
    /// What the first run measured, if it was above the target and the cell was run again.
    pub first: Option<Measurement>,
}

/// What the simulation measured.
#[derive(Debug, Clone, Serialize)]
pub struct Measurement {
    pub windows: usize,
    pub voided: usize,
    pub accepted: u64,
    /// Accepted results that are wrong.
    pub wrong: u64,
    /// The share of accepted results that are wrong.
    pub error: f64,
    /// The 95 % interval of that share, by a bootstrap over windows.
    pub low: f64,
    pub high: f64,
    /// The standard deviation of the resampled shares.
    pub deviation: f64,
    /// Paid executions per accepted result: the result itself, and the audits of its window.
    pub paid: f64,
    /// All executions per accepted result, including voided windows with their audits, and the
    /// requester's own runs.
    pub all: f64,
    /// The requester's own deciding runs, per million results.
    pub decisions_ppm: f64,
}

/// All rows as JSON, one per line.
pub fn json(rows: &[Row]) -> serde_json::Result<String> {
    let lines: Vec<String> = rows
        .iter()
        .map(serde_json::to_string)
        .collect::<Result<_, _>>()?;
    Ok(format!("[\n{}\n]\n", lines.join(",\n")))
}

impl Row {
    /// The row of a cell whose target is out of reach.
    pub fn unreachable(cell: &Cell) -> Self {
        Self {
            mechanism: cell.mechanism_name(),
            attacker: cell.attacker.name(),
            saboteurs_ppm: cell.saboteurs.0,
            n: cell.n(),
            target: cell.target().map(|target| f64::from(target.error.0) / 1e9),
            audits: None,
            formula: None,
            found: None,
            first: None,
        }
    }

    /// The row of a cell that was run.
    pub fn of(cell: &Cell, tally: &Tally, error: &Estimate) -> Self {
        let accepted = tally.accepted() as f64;
        let found = Measurement {
            windows: tally.windows.len(),
            voided: tally.voided(),
            accepted: tally.accepted(),
            wrong: tally.wrong(),
            error: error.mean,
            low: error.low,
            high: error.high,
            deviation: error.deviation,
            paid: tally.paid as f64 / accepted,
            all: tally.all as f64 / accepted,
            decisions_ppm: tally.decisions as f64 * 1e6 / accepted,
        };
        let formula = match (cell.mechanism, cell.audits()) {
            (Mechanism::Audits(Audits { n, by, .. }), Some(k)) => {
                Some(sizing::error(n, k, cell.saboteurs, by))
            }
            _ => None,
        };
        Self {
            audits: cell.audits(),
            formula,
            found: Some(found),
            ..Self::unreachable(cell)
        }
    }

    /// The limits that this row exceeds: the target, or the cost.
    pub fn broken(&self) -> Vec<String> {
        let (Some(target), Some(found)) = (self.target, &self.found) else {
            return Vec::new();
        };
        let mut broken = Vec::new();
        if found.low > target {
            let error = found.error;
            let low = found.low;
            broken.push(format!(
                "{}: the error is {error:.2e}, at least {low:.2e}, but the target is {target:e}",
                self.title()
            ));
        }
        if let Some(most) = self.most_paid().filter(|&most| found.paid > most) {
            broken.push(format!(
                "{}: {:.4} executions are paid per result, more than {most}",
                self.title(),
                found.paid
            ));
        }
        broken
    }

    /// Whether the whole interval lies above the target, but so little that it may be chance.
    pub fn is_just_above(&self) -> bool {
        let (Some(target), Some(found)) = (self.target, &self.found) else {
            return false;
        };
        found.low > target && found.error < FAR_ABOVE * target
    }

    /// The promised cost of late seats in long windows, in executions per result.
    fn most_paid(&self) -> Option<f64> {
        if self.mechanism != "late seats" || self.n != 10_000 {
            return None;
        }
        match (
            self.target.map(|target| (target * 1e9).round() as u32),
            self.saboteurs_ppm,
        ) {
            (Some(1_000_000), ..=200_000) => Some(1.02),
            (Some(100_000), ..=200_000) => Some(1.11),
            (Some(100_000), ..=300_000) => Some(1.19),
            _ => None,
        }
    }

    /// Describes the row in one line.
    pub fn title(&self) -> String {
        let target = self
            .target
            .map(|target| format!(", target {target:e}"))
            .unwrap_or_default();
        let share = f64::from(self.saboteurs_ppm) / 1e4;
        format!(
            "{}, {}, {share} %, n = {}{target}",
            self.mechanism, self.attacker, self.n
        )
    }
}
