//! Says how much sooner a job ends than on this device alone, and why not sooner.

use pocketmesh_api::{CheckedBy, Estimate, JobSummary, Promise};
use pocketmesh_cli::format::quantity::about;
use pocketmesh_types::Regime;
use std::time::Duration;

/// Nobody expects a gain of a shorter job, unless it has hired strangers.
const ALONE_MIN: Duration = Duration::from_secs(60);
/// A smaller speed-up is explained.
const SPEEDUP_ENOUGH: f64 = 1.5;
/// From this share of all runs on, repeated ones are the main reason. *Guess*.
const REPEATED_MANY: f64 = 0.25;

/// The gain of a job that has ended, and advice if it could be larger. Empty if it is not known.
pub fn lines(job: &JobSummary) -> Vec<String> {
    let alone = job.alone_ms.map(Duration::from_millis);
    let has_hired = matches!(job.regime, CheckedBy::Audits(Regime::Middle | Regime::Big));
    let alone = alone.filter(|&it| has_hired || it >= ALONE_MIN);
    let Some((alone, end)) = alone.zip(job.finished) else {
        return Vec::new();
    };
    let took = Duration::from_millis(end.0.saturating_sub(job.created.0).max(1));
    let speedup = alone.div_duration_f64(took);
    let runs = job.executions + job.own_runs;
    let repeated = runs.saturating_sub(job.tasks.into()) as f64 / runs.max(1) as f64;
    let mut lines = vec![format!(
        "{speedup:.1} times as fast as this device alone (about {})",
        about(alone)
    )];
    if let Some(native) = job.native_ms.map(Duration::from_millis) {
        lines.push(format!(
            "{:.1} times as fast as native Python here, assuming the sandbox's typical slowdown \
             of {:.1}",
            native.div_duration_f64(took),
            alone.div_duration_f64(native)
        ));
    }
    lines.push(format!(
        "{:.0} % of the runs were checks or repeats",
        100.0 * repeated
    ));
    if speedup < SPEEDUP_ENOUGH || (has_hired && repeated >= REPEATED_MANY) {
        lines.push(advice(job, repeated).into());
    }
    lines
}

/// Why others will speed a job up only a little, and what would help. Empty if the gain is larger.
pub fn why_little(estimate: &Estimate, promise: &Promise) -> Vec<String> {
    let alone = Duration::from_millis(estimate.here_ms);
    let is_little = |mesh_ms| alone < Duration::from_millis(mesh_ms).mul_f64(SPEEDUP_ENOUGH);
    if alone < ALONE_MIN || estimate.strangers_ms == 0 || !estimate.mesh_ms.is_some_and(is_little) {
        return Vec::new();
    }
    let runs = promise.executions;
    let repeats = format!("each task runs about {runs:.1} times, to check it");
    let (cause, remedy) = match promise.regime {
        _ if 1.0 - 1.0 / runs < REPEATED_MANY => (
            "others give few cores, or wait for the data",
            "more devices or less data would help",
        ),
        CheckedBy::Replicas => (&*repeats, "leave out --replicas"),
        CheckedBy::Audits(Regime::Small) => (
            "this device repeats every task, to check it",
            "more and shorter tasks would help, or `pocketmesh trust NAME`",
        ),
        CheckedBy::Audits(_) => (
            &*repeats,
            "more devices at other addresses would help, or `pocketmesh trust NAME`",
        ),
    };
    vec![format!("little gain: {cause}"), remedy.into()]
}

fn advice(job: &JobSummary, repeated: f64) -> &'static str {
    match job.regime {
        _ if job.voided > 0 => "wrong results cost time: `job describe` names the workers",
        _ if repeated < REPEATED_MANY => {
            "others ran few tasks: more devices or less data would help"
        }
        CheckedBy::Replicas => "each task ran several times: leave out --replicas",
        CheckedBy::Audits(Regime::Big) => {
            "`pocketmesh trust NAME` saves the checks of workers whom you know"
        }
        CheckedBy::Audits(_) => {
            "more and shorter tasks need fewer checks, and `pocketmesh trust NAME` none"
        }
    }
}
