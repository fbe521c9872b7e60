//! The forecast for a job's owner. specs/jobs.md §12.

use crate::clock::wall;
use pocketmesh_api::Estimate;
use pocketmesh_protocol::{Peer, compute::jobs::view::JobView};
use std::time::Duration;

/// A younger job gets no estimate: few of its tasks have ended, and it is not known yet whether it
/// needs the help of strangers. Guess.
const AGE_MIN: Duration = Duration::from_secs(1);

/// How long a job takes. `None` while that is unknown, and when the job has ended. `cores` are
/// those that the owner allows for own jobs.
pub fn estimate(peer: &Peer, view: JobView<'_>, cores: u16) -> Option<Estimate> {
    let is_young = wall() < view.submitted_at() + AGE_MIN;
    // The first auction decides who works for the job.
    let is_first_auction = view.is_offered() && view.auctioned().is_empty();
    if !view.is_running() || is_young || is_first_auction {
        return None;
    }
    let figures = peer.figures_of(&view.id(), cores)?;
    let runs = view.own_runs();
    let task = runs.usual().map_or(figures.each, |it| it.as_secs_f64());
    // For short tasks, most of the time goes into fetching and compiling the program.
    let age_ms = wall().0.saturating_sub(view.submitted_at().0);
    let has_strangers = figures.strangers > 0.0;
    Some(Estimate {
        task_us: millis(task * 1e3).max(1),
        runs: runs.timed(),
        here_ms: millis(figures.alone()),
        fleet_ms: (figures.members > 0.0).then(|| millis(figures.in_fleet())),
        mesh_ms: has_strangers.then(|| millis(figures.in_mesh()).max(age_ms)),
        strangers_ms: if has_strangers {
            millis(figures.paid_runs() * task)
        } else {
            0
        },
    })
}

fn millis(seconds: f64) -> u64 {
    (seconds * 1e3).round() as u64
}
