//! How far the results of a job file's earlier steps can be trusted, by the reports in their
//! folders. specs/protocol/cross-checks.md §4.

use pocketmesh_api::{Chance, CheckedBy, JobState, RefutedClaim, Report, Step};
use pocketmesh_cli::{
    context::Context,
    format::terminal::one_line,
    outcome::{Error, Exit},
};
use pocketmesh_jobs::{result_folder::REPORT, staged};
use pocketmesh_types::{BlobId, PeerId};
use std::collections::BTreeSet;
use std::io::ErrorKind;
use std::path::Path;

/// The steps that have ended, in this command or before it.
#[derive(Debug, Default)]
pub struct EarlierSteps(Vec<Ended>);

/// A step with a complete result.
#[derive(Debug)]
struct Ended {
    number: usize,
    /// The chance that it, or a step before it, has a wrong result. `None` if there is no bound.
    risk: Option<f64>,
    /// Its results, and those of the steps before it, that nobody has checked.
    ran_once: u64,
    /// Its workers that are not known to cheat.
    workers: BTreeSet<PeerId>,
    has_cheat: bool,
}

impl EarlierSteps {
    /// Adds the step whose result is in `folder`. Fails if no later step may build on that result.
    /// A folder without a report is the person's own input.
    pub async fn add(
        &mut self,
        context: &Context,
        number: usize,
        folder: Option<&Path>,
    ) -> Result<(), Error> {
        let Some(folder) = folder else {
            return Ok(());
        };
        let Some(report) = read_report(context, folder).await? else {
            return Ok(());
        };
        if report.state != JobState::Complete || report.provisional {
            return Err(Error::usage(format!(
                "step {number} has no complete result in {}: {}; complete it, or remove its \
                 {REPORT} to use it as it is",
                folder.display(),
                one_line(&report.message)
            )));
        }
        let ran_once = report.cost.ran_once.unwrap_or(0);
        if ran_once > self.ran_once() && allows_whole_checks(&report) {
            return Err(Error::usage(format!(
                "step {number} was not checked as a whole, so one cheat can have changed its \
                 result: {}",
                repeat_from(number)
            )));
        }
        self.refute(&report.cost.claims)?;
        let mut workers = BTreeSet::from_iter(report.workers.iter().map(|row| row.peer));
        for claim in &report.cost.claims {
            workers.remove(&claim.peer);
        }
        self.0.push(Ended {
            number,
            risk: risk_of(&report),
            ran_once,
            workers,
            has_cheat: !report.cost.claims.is_empty(),
        });
        Ok(())
    }

    /// Takes in the claims that a later step has refuted. Fails if an earlier result may rest on
    /// cheats alone: two may have confirmed each other, and one suffices where nobody has checked.
    pub fn refute(&mut self, claims: &[RefutedClaim]) -> Result<(), Error> {
        // If the risk is 0, this device has computed every result.
        for step in self.0.iter_mut().filter(|step| step.risk != Some(0.0)) {
            for claim in claims {
                if !step.workers.remove(&claim.peer) {
                    continue;
                }
                if step.has_cheat || step.ran_once > 0 {
                    return Err(Error::failed(format!(
                        "the result of step {} may be wrong, because its workers were caught \
                         cheating later: {}",
                        step.number,
                        repeat_from(step.number)
                    )));
                }
                step.has_cheat = true;
            }
        }
        Ok(())
    }

    /// The place of the next step, of `count` in all.
    pub fn next(&self, count: usize) -> Step {
        // A report includes the steps before it, unless its job is native or was begun by hand.
        let mut risks = self.0.iter().map(|step| step.risk);
        let risk = risks.try_fold(0.0, |highest: f64, risk| Some(highest.max(risk?)));
        Step {
            count: count.try_into().unwrap_or(u32::MAX),
            earlier_risk: risk.and_then(|risk| Chance::try_from(risk).ok()),
            earlier_ran_once: self.ran_once().try_into().unwrap_or(u32::MAX),
        }
    }

    fn ran_once(&self) -> u64 {
        self.0.iter().map(|step| step.ran_once).max().unwrap_or(0)
    }
}

fn repeat_from(number: usize) -> String {
    format!("remove the results from that step on, and use `--from {number}`")
}

/// False if the owner has chosen trust, replicas or `assume_saboteurs = 0` instead.
fn allows_whole_checks(Report { promise, .. }: &Report) -> bool {
    promise.regime != CheckedBy::Replicas && !promise.on_trust && promise.saboteurs > 0.0
}

/// The chance that colluders have changed a result. `None` if there is no such bound.
fn risk_of(report: &Report) -> Option<f64> {
    let is_native = report.program == BlobId::default();
    let has_no_strangers =
        report.cost.ran_once == Some(0) && (is_native || report.promise.error == Some(0.0));
    report
        .promise
        .answer_risk
        .or(has_no_strangers.then_some(0.0))
}

/// `None` if the folder, which may be a stored one, has no report.
async fn read_report(context: &Context, folder: &Path) -> Result<Option<Report>, Error> {
    let mut paths = [folder.join(REPORT)];
    let _stages = match staged::fetch_inputs(context, &mut paths).await {
        Err(error) if error.exit == Exit::Usage => return Ok(None),
        fetched => fetched?,
    };
    let [path] = paths;
    let bytes = match std::fs::read(&path) {
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(None),
        read => read.map_err(|error| Error::unreadable("the report", &path, &error))?,
    };
    serde_json::from_slice(&bytes).map(Some).map_err(|error| {
        Error::usage(format!(
            "{} is no report of a job: {error}; remove it to use its folder as it is",
            path.display()
        ))
    })
}
