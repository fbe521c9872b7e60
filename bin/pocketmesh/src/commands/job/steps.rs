//! What the `job` commands do with the id of detached steps. specs/guides/job-files.md §3.

use crate::cli::Job;
use pocketmesh_api::custody::{End, LIST_STEPS, REMOVE_STEPS, STOP_STEPS, Steps};
use pocketmesh_cli::{
    context::{Context, Custodian},
    format::{quantity, table::Table, terminal::one_line},
    outcome::Error,
    output,
    system::wait,
};
use pocketmesh_jobs::{
    custody,
    run::{command, row},
};
use pocketmesh_types::JobId;
use std::time::Duration;

/// How often `job watch` asks whether a further step has begun.
const LOOK_EVERY: Duration = Duration::from_secs(1);
/// As for the id of a job.
const DIGITS_MIN: usize = 6;

/// Steps that this device has handed over.
pub struct Detached {
    custodian: Custodian,
    pub id: JobId,
}

impl Detached {
    /// The steps whose id begins with these digits. This asks no daemon.
    pub fn find(context: &Context, digits: &str) -> Option<Self> {
        let digits = digits.to_lowercase();
        let mut noted = custody::noted_steps(context).into_iter();
        let (custodian, id) = noted.find(|(_, id)| id.to_string().starts_with(&digits))?;
        (digits.len() >= DIGITS_MIN).then_some(Self { custodian, id })
    }

    /// Returns the job to which a command applies, or `None` if the command is done.
    pub async fn apply(&self, context: &Context, verb: &Job) -> Result<Option<JobId>, Error> {
        if let Job::Stop { .. } = verb {
            let client = context.at(self.custodian.clone()).client();
            client.call(STOP_STEPS, &self.id).await?;
        }
        let steps = match verb {
            Job::Watch { .. } => self.await_end(context).await?,
            _ => self.look(context).await?,
        };
        let latest = steps.jobs.iter().flatten().next_back().copied();
        let job = match verb {
            Job::Stop { .. } | Job::Describe { .. } => return show(context, &steps).map(|()| None),
            // The last job may be complete although an earlier step has proved wrong.
            Job::Watch { .. } | Job::Get { .. } if steps.end != Some(End::Complete) => {
                let describe = command(context, "job describe", &self.id.to_string());
                let message = format!("the steps have no result: {}", state_of(&steps));
                return Err(Error::failed(message).advise(format!("`{describe}` lists their jobs")));
            }
            Job::Watch { .. } | Job::Get { .. } => steps.jobs.last().copied().flatten(),
            _ => latest,
        };
        let missing = || Error::failed("the step's job has not begun, or was removed");
        job.map(Some).ok_or_else(missing)
    }

    /// Removes steps that have ended, with their jobs.
    pub async fn remove(&self, context: &Context) -> Result<(), Error> {
        let client = context.at(self.custodian.clone()).client();
        client.call(REMOVE_STEPS, &self.id).await?;
        custody::forget_steps(context, &self.custodian, self.id);
        Ok(())
    }

    async fn look(&self, context: &Context) -> Result<Steps, Error> {
        let client = context.at(self.custodian.clone()).client();
        let mut all = client.call(LIST_STEPS, ()).await?.into_iter();
        all.find(|steps| steps.id == self.id).ok_or_else(|| {
            custody::forget_steps(context, &self.custodian, self.id);
            Error::usage(format!("{} has removed these steps", self.custodian.name))
        })
    }

    async fn await_end(&self, context: &Context) -> Result<Steps, Error> {
        let mut said = String::new();
        loop {
            let steps = self.look(context).await?;
            if steps.end.is_some() {
                return Ok(steps);
            }
            let state = state_of(&steps);
            if state != said {
                context.note(row("steps", &state));
                said = state;
            }
            tokio::time::sleep(LOOK_EVERY).await;
        }
    }
}

fn state_of(steps: &Steps) -> String {
    let begun = steps.jobs.iter().rposition(Option::is_some).unwrap_or(0) + 1;
    match &steps.end {
        None => format!("step {begun} of {} runs", steps.jobs.len()),
        Some(End::Complete) => "complete".into(),
        Some(End::Stopped) => "stopped".into(),
        Some(End::Failed(why)) => format!("failed: {}", one_line(&why.replace('\n', "; "))),
    }
}

fn show(context: &Context, steps: &Steps) -> Result<(), Error> {
    if context.json {
        return output::json(steps);
    }
    let mut lines = vec![
        row("file", one_line(&steps.file)),
        row("state", state_of(steps)),
    ];
    for (number, job) in (1..).zip(&steps.jobs) {
        lines.extend(job.map(|job| row(&format!("step {number} "), format!("job {job}"))));
    }
    output::page(lines.join("\n"))
}

/// The part of `job list` about detached steps. Empty if there are none.
pub async fn table(context: &Context) -> String {
    let noted = custody::noted_steps(context).into_iter();
    let detached = Vec::from_iter(noted.map(|(custodian, id)| Detached { custodian, id }));
    if detached.is_empty() {
        return String::new();
    }
    let states = futures::future::join_all(detached.iter().map(|it| it.look(context))).await;
    let mut table = Table::new(&["steps", "file", "at", ">age", "state"]);
    for (Detached { custodian, id }, steps) in detached.iter().zip(states) {
        let id = id.to_string()[..12].to_owned();
        let at = one_line(&custodian.name);
        table.row(match steps {
            Ok(steps) => {
                let age = quantity::span(wait::since(steps.created));
                [id, one_line(&steps.file), at, age, state_of(&steps)]
            }
            Err(_) => [id, String::new(), at, String::new(), "unknown".into()],
        });
    }
    format!("\n{table}")
}
