//! The forecast for a job's owner. specs/protocol/jobs.md §12.

use pocketmesh_api::{Estimate, builtin::Runtime};
use pocketmesh_io::now;
use pocketmesh_protocol::{
    Peer,
    compute::{
        dispatch::leases::lease::Relation, job::view::JobView, lifecycle::estimate::Figures,
    },
};
use std::time::Duration;

/// A younger job gets no estimate: few of its tasks have ended, and it is not known yet whether it
/// needs the help of strangers. Guess.
const AGE_MIN: Duration = Duration::from_secs(1);

/// How many times as long as CPython the sandbox's Python takes. *Measured*: the geometric mean in
/// specs/protocol/python.md §5. A job's own code cannot be timed, because it must stay in the sandbox.
const PYTHON_SLOWDOWN: f64 = 2.7;

/// The milliseconds that native Python would have taken on this device, if the job ran in Python.
pub fn native_ms(view: JobView<'_>) -> Option<u64> {
    let alone_ms = view.alone_ms()?;
    Runtime::with_any_id(view.spec().program)?;
    Some(millis(alone_ms as f64 / 1e3 / PYTHON_SLOWDOWN).max(1))
}

/// How long a job takes. `None` while that is unknown, and when the job has ended. `cores` are
/// those that the owner allows for own jobs.
pub fn estimate(peer: &Peer, view: JobView<'_>, cores: u16) -> Option<Estimate> {
    let is_young = now() < view.submitted_at() + AGE_MIN;
    // The first auction decides who works for the job.
    let is_first_auction = view.is_offered() && view.auctioned().is_empty();
    // Native tasks that have outlasted a restart would pass for very short ones.
    let is_resumed = view.spec().is_native() && view.is_restored() && view.own_runs().timed() == 0;
    if !view.is_running() || is_resumed || is_young || is_first_auction {
        return None;
    }
    let figures = peer.figures_of(&view.id(), cores)?;
    let runs = view.own_runs();
    let task = runs.usual().map_or(figures.each, |it| it.as_secs_f64());
    // For short tasks, most of the time goes into fetching and compiling the program.
    let age_ms = now().0.saturating_sub(view.submitted_at().0);
    let has_strangers = figures.strangers > 0.0;
    let has_trusted = slots_of(view, &[Relation::Lender, Relation::Trusted]) > 0.0;
    let (shared, checked_runs) = if has_strangers {
        (figures.in_mesh(), figures.paid_runs())
    } else {
        (figures.in_fleet(), 0.0)
    };
    Some(Estimate {
        task_us: millis(task * 1e3).max(1),
        runs: runs.timed(),
        here_ms: millis(figures.alone()),
        fleet_ms: (figures.members > 0.0 && !has_trusted).then(|| millis(figures.in_fleet())),
        mesh_ms: (has_strangers || has_trusted).then(|| millis(shared).max(age_ms)),
        strangers_ms: millis((checked_runs + trusted_runs(view, &figures)) * task),
    })
}

/// The runs of trusted workers. The figures count them with the fleet, but they are paid.
fn trusted_runs(view: JobView<'_>, figures: &Figures) -> f64 {
    let believed = slots_of(
        view,
        &[Relation::Member, Relation::Lender, Relation::Trusted],
    );
    let rate = figures.members * slots_of(view, &[Relation::Trusted]) / believed.max(1.0);
    let here = if figures.takes_part {
        figures.here
    } else {
        0.0
    };
    figures.tasks * rate / (here + figures.members + figures.strangers).max(f64::MIN_POSITIVE)
}

fn slots_of(view: JobView<'_>, relations: &[Relation]) -> f64 {
    let leases = view
        .live()
        .filter(|(_, it)| relations.contains(&it.relation()));
    leases.map(|(_, it)| f64::from(it.slots())).sum()
}

fn millis(seconds: f64) -> u64 {
    (seconds * 1e3).round() as u64
}
