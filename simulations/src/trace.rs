//! The history of one job, from its requester's journal and notices. It helps to find out why a run
//! failed.

use crate::{seen::Observation, truth::Truth};
use pocketmesh_protocol::{
    FinalTask,
    compute::{Event, Record},
};
use pocketmesh_types::{JobId, TaskIndex};

/// The job that is followed, and its history so far.
#[derive(Debug, Default)]
pub struct Trace {
    /// The number of the job.
    pub job: Option<u32>,
    pub lines: Vec<String>,
}

impl Trace {
    /// Adds a line if this concerns the job.
    pub fn observe(&mut self, truth: &Truth, now: u64, observation: &Observation<'_>) {
        let Some(facts) = self.job.and_then(|job| truth.jobs.get(job as usize)) else {
            return;
        };
        let line = match observation {
            Observation::Stored { record, .. } => record_line(record, &facts.id),
            Observation::Started { at, .. } if *at == facts.requester => {
                Some("the requester starts".into())
            }
            Observation::Notified { at, event } if *at == facts.requester => {
                event_line(event, &facts.id)
            }
            _ => None,
        };
        self.lines
            .extend(line.map(|line| format!("{:12.3} s  {line}", now as f64 / 1e6)));
    }
}

fn record_line(record: &Record, of: &JobId) -> Option<String> {
    let (job, text) = match record {
        Record::Final { job, tasks } => (job, format!("final {}", numbers(tasks))),
        Record::Delivered {
            job,
            window,
            worker,
            tasks,
            ..
        } => {
            let (window, tasks) = (window.0, numbers(tasks));
            (
                job,
                format!("delivered into {window} by {worker:?}: {tasks}"),
            )
        }
        Record::Drawn {
            job,
            window,
            audits,
            own,
            ..
        } => {
            let audits = join(audits.iter().copied());
            (job, format!("drawn from {}, own {own}: {audits}", window.0))
        }
        Record::Agreed {
            job, window, tasks, ..
        } => (
            job,
            format!("agreed in {}: {}", window.0, join(tasks.iter().copied())),
        ),
        Record::WindowFinal { job, window } => (job, format!("final: window {}", window.0)),
        Record::Refuted {
            job, task, worker, ..
        } => (job, format!("refuted {worker:?} by task {task}")),
        Record::BrokeOff { job, worker } => (job, format!("{worker:?} was excluded")),
        Record::Reopened { job, worker, .. } => (job, format!("results of {worker:?} run again")),
        Record::Closed { job, end, .. } => (job, format!("closed: {end:?}")),
        Record::Reduced { job, outcome } => (job, format!("reduced: {outcome:?}")),
        _ => return None,
    };
    (job == of).then_some(text)
}

fn event_line(event: &Event, of: &JobId) -> Option<String> {
    match event {
        Event::Leased { job, worker, .. } if job == of => Some(format!("lease to {worker:?}")),
        Event::LeaseEnded {
            job,
            worker,
            reason,
        } if job == of => Some(format!("lease of {worker:?} ended: {reason:?}")),
        Event::Refuted { job, worker, task } if job == of => {
            Some(format!("{worker:?} refuted, task {task}"))
        }
        _ => None,
    }
}

fn numbers(tasks: &[FinalTask]) -> String {
    join(tasks.iter().map(|task| task.task))
}

fn join(tasks: impl Iterator<Item = TaskIndex>) -> String {
    tasks
        .map(|task| task.to_string())
        .collect::<Vec<String>>()
        .join(" ")
}
