//! The figures of a report, and the reasons to doubt them.

use crate::{
    learner::Learner,
    network::Network,
    terms::{Terms, Work},
};
use pocketmesh_types::study::Figure;

/// It stands for infinity, which JSON lacks.
pub const UNBOUNDED: f64 = 1e300;
/// The coefficients or columns that one warning names.
const NAMED_MAX: usize = 8;

const DESCENT: &str = "gradient descent has probably not converged: the weights may predict well, \
                       but do not read them as coefficients";
const CLIPPED: &str = "gradients are clipped, so predictions may be biased against rare outcomes";
/// How a stored warning begins that is about the sums of earlier rounds.
const MISREAD: &str = "the result may be wrong, because a holder's older release";

/// Why a stored study cannot give the result that its terms describe.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error(
    "a holder with an older release has taken part, so the result may be wrong: begin the study \
     anew with `pocketmesh study new`"
)]
pub struct Outdated;

/// Fails if the rounds of a study have had the basic form, or a holder may have misread its rows.
pub fn require_current(learner: &Learner) -> Result<(), Outdated> {
    let mut warnings = learner.report.warnings.iter();
    if learner.is_basic || warnings.any(|warning| warning.starts_with(MISREAD)) {
        return Err(Outdated);
    }
    Ok(())
}

/// Whether a figure of a regression has no range.
pub(crate) fn is_undetermined(figure: &Figure) -> bool {
    figure.low <= -UNBOUNDED
}

pub(crate) fn warnings(terms: &Terms, learner: &Learner) -> Vec<String> {
    let report = &learner.report;
    let mut warnings = Vec::new();
    if report.sums() == 0 {
        return warnings;
    }
    if report.converged == Some(false) {
        warnings.push(unconverged(learner));
    }
    if let Work::Model(model) = &terms.work
        && terms.regression().is_none()
    {
        warnings.extend(model.is_regression().then(|| DESCENT.into()));
        let bound = Network::new(&terms.columns, model).gradient_bound();
        // JSON may have rounded the clip.
        if terms.epsilon.is_some() && bound.is_none_or(|bound| terms.clip < 0.999 * bound) {
            warnings.push(CLIPPED.into());
        }
    }
    warnings.extend(misfits(&report.cells));
    warnings
}

fn unconverged(learner: &Learner) -> String {
    let report = &learner.report;
    let advice = if report.epsilon.is_some() {
        "it needs more rounds or rows, a greater epsilon, tighter bounds, or fewer columns"
    } else {
        "it needs more rounds or tighter bounds, or a column is constant, follows from others, \
         or separates the outcomes"
    };
    let lost = learner.fit.iter().flat_map(|fit| fit.lost_slopes());
    if let Some(names) = list(lost.cloned()) {
        return format!(
            "the fit has not converged for {names}, so no coefficient can be trusted: {advice}"
        );
    }
    let undetermined = report.table.iter().filter(|figure| is_undetermined(figure));
    match list(undetermined.map(|figure| figure.of.clone())) {
        Some(names) => format!("the fit has not converged for {names}: {advice}"),
        None => format!("the fit has not converged: {advice}"),
    }
}

fn misfits(cells: &[Figure]) -> Option<String> {
    // Five standard deviations, because most counts are pure noise.
    let certain = cells
        .iter()
        .filter(|count| count.value > 2.5 * (count.high - count.value));
    let named = certain.map(|count| format!("{} {} in {}", count.value, count.statistic, count.of));
    Some(format!("the holders have about {}", list(named)?))
}

fn list(mut items: impl Iterator<Item = String>) -> Option<String> {
    let mut named = Vec::from_iter(items.by_ref().take(NAMED_MAX));
    named.extend(items.next().map(|_| "and more".into()));
    (!named.is_empty()).then(|| named.join(", "))
}

/// A row of a table, from a value and the ends of its range.
pub(crate) fn figure(statistic: &str, of: &str, range: [f64; 3]) -> Figure {
    let [value, low, high] = range.map(|number| {
        if number.is_nan() {
            UNBOUNDED
        } else {
            number.clamp(-UNBOUNDED, UNBOUNDED)
        }
    });
    Figure {
        statistic: statistic.into(),
        of: of.into(),
        value,
        low,
        high,
    }
}

/// A noisy count and its range, in whole numbers from 0 on.
pub(crate) fn counted(count: f64, margin: f64) -> [f64; 3] {
    [count, count - margin, count + margin].map(|value| value.max(0.0).round())
}
