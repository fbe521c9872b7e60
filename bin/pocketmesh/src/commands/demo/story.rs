//! What the demo prints: few lines, of at most 80 columns.

use super::round::{Replay, Round};
use super::timeline::REQUESTER;
use crate::peers::mesh::{Books, Child, Mesh};
use pocketmesh_api::{CheckedBy, WorkerRow};
use pocketmesh_bench::mandelbrot::TILES;
use pocketmesh_cli::{
    context::Context,
    format::{quantity, table::Table},
    outcome::Error,
    output,
};
use pocketmesh_sandbox::sabotage::Sabotage;
use pocketmesh_types::{PeerId, Regime};
use serde_json::json;
use std::path::Path;
use std::thread::available_parallelism;
use std::time::Duration;

/// The files that the demo writes.
pub(super) const PICTURE: &str = "mandelbrot.png";
pub(super) const ANIMATION: &str = "mandelbrot-mesh.png";

/// Says how fast the peers found each other.
pub fn connected(took: Duration) -> String {
    let took = quantity::span(took);
    format!("   Each knows one address; {took} later, all are connected.\n")
}

/// Announces a round. `before` is the number of rounds before it.
pub fn submission(before: usize) -> String {
    if before > 0 {
        return "   Once more, because a cheat has had no task yet.".into();
    }
    format!(
        "2  peer-{REQUESTER} gives the mesh a job: a part of the Mandelbrot set, in {TILES} tasks."
    )
}

/// Whether a saboteur has had no task yet in which it cheats. True before the first round.
pub fn has_idle_saboteur(mesh: &Mesh, rounds: &[Round]) -> bool {
    let mut cheats = mesh.peers().iter().filter(|child| child.sabotage.is_some());
    rounds.is_empty() || cheats.any(|child| !has_cheated(child, rounds))
}

/// Whether a saboteur has run more tasks than those in which it is honest.
pub fn has_cheated(child: &Child, rounds: &[Round]) -> bool {
    let honest = match child.sabotage {
        Some(Sabotage::Sleeper(honest)) => honest,
        _ => 0,
    };
    row_of(rounds, &child.peer).is_some_and(|row| u64::from(row.done) > honest)
}

/// The sum of a worker's rows over all rounds.
pub fn row_of(rounds: &[Round], peer: &PeerId) -> Option<WorkerRow> {
    let rows = rounds
        .iter()
        .flat_map(|round| &round.detail.workers)
        .filter(|row| row.peer == *peer)
        .cloned();
    rows.reduce(|sum, row| WorkerRow {
        done: sum.done + row.done,
        accepted: sum.accepted + row.accepted,
        voided: sum.voided + row.voided,
        late: sum.late + row.late,
        owed: sum.owed.checked_add(row.owed).unwrap_or(row.owed),
        fees: sum.fees.checked_add(row.fees).unwrap_or(row.fees),
        note: sum.note.or(row.note.clone()),
        ..row
    })
}

/// Prints the command's answer: what each peer did, and whether it was caught.
pub fn table(
    context: &Context,
    mesh: &Mesh,
    rounds: &[Round],
    proofs: &[Replay],
    books: &Books,
) -> Result<(), Error> {
    let is_proved = |peer: &PeerId| {
        let mut holding = proofs.iter().filter(|proof| proof.holds);
        holding.any(|proof| proof.worker == *peer)
    };
    if context.json {
        let peers = mesh.peers().iter().map(|child| {
            json!({
                "peer": child.peer, "saboteur": child.sabotage.is_some(),
                "sabotage": child.sabotage.as_ref().map(ToString::to_string), "data_dir": child.dir,
                "work": row_of(rounds, &child.peer), "proved": is_proved(&child.peer),
            })
        });
        let jobs: Vec<_> = rounds
            .iter()
            .map(|Round { detail, .. }| json!({ "job": detail.summary, "cost": detail.cost }))
            .collect();
        let peers: Vec<_> = peers.collect();
        return output::json(&json!({ "jobs": jobs, "peers": peers, "books": books.json() }));
    }
    let checked: u64 = rounds
        .iter()
        .map(|round| round.detail.summary.own_runs)
        .sum();
    let own: u32 = rounds.iter().map(own_results).sum();
    let mut table = Table::new(&["  ", ">delivered", ">accepted", ">void", ">earned", ""]);
    for (index, child) in mesh.peers().iter().enumerate() {
        let row = row_of(rounds, &child.peer);
        let count = |of: fn(&WorkerRow) -> u32| {
            let count = row.as_ref().map(|row| of(row).to_string());
            count.unwrap_or_else(|| "–".into())
        };
        let earned = row.as_ref().map(|row| quantity::nano(row.owed));
        table.row([
            format!("   peer-{index}"),
            count(|row| row.done),
            if index == REQUESTER {
                own.to_string()
            } else {
                count(|row| row.accepted)
            },
            count(|row| row.voided),
            earned.unwrap_or_else(|| "–".into()),
            match row {
                _ if index == REQUESTER => format!("the requester: ran {checked} checks"),
                row => verdict(child.sabotage.as_ref(), row, is_proved(&child.peer)),
            },
        ]);
    }
    let agree = if books.agree() {
        "All accounts agree."
    } else {
        "The accounts do not agree yet."
    };
    let notes = notes(rounds);
    output::text(format!(
        "\n{table}{notes}   Earnings are in nano-credits. {agree}\n"
    ))
}

/// Says why the figures of the table differ from the number of tasks, if they do.
fn notes(rounds: &[Round]) -> String {
    let mut notes = String::new();
    let is_cross_checked =
        |round: &Round| round.detail.summary.regime == CheckedBy::Audits(Regime::Middle);
    if rounds.iter().any(is_cross_checked) {
        return "   Workers check each other's results. The requester settles their disputes.\n"
            .into();
    }
    if rounds.iter().any(|round| round.detail.cost.refuted > 0) {
        notes += "   The requester checks a wrong result twice, to be sure.\n";
    }
    if rounds.iter().any(|round| own_results(round) > 0) {
        notes += "   If a task has no right result from a worker, the requester's own counts.\n";
    }
    if rounds
        .iter()
        .any(|round| accepted(round) > round.detail.summary.done)
    {
        notes += "   A slow task is given to a second worker, and both are paid.\n";
    }
    notes
}

/// The tasks that the requester's own run has decided, such as the one that exposed a cheat.
fn own_results(round: &Round) -> u32 {
    round.detail.summary.done.saturating_sub(accepted(round))
}

fn accepted(round: &Round) -> u32 {
    round.detail.workers.iter().map(|row| row.accepted).sum()
}

fn verdict(sabotage: Option<&Sabotage>, row: Option<WorkerRow>, is_proved: bool) -> String {
    let (done, voided) = row.map_or((0, 0), |row| (row.done, row.voided));
    match (voided, sabotage) {
        (0, None) => String::new(),
        (_, None) => "honest, but BLAMED".into(),
        (0, Some(_)) if done == 0 => "a cheat without a task".into(),
        (0, Some(_)) => "a cheat, NOT CAUGHT".into(),
        (_, Some(_)) if is_proved => "a cheat: caught, with a proof".into(),
        (_, Some(_)) => "a cheat: caught".into(),
    }
}

/// Says what the mesh costs and what it brings. `alone` is the time that one core needs.
pub fn figures(round: &Round, alone: Duration) -> String {
    let cores = available_parallelism().map_or(1, usize::from);
    figures_of(alone, round.took, cores, round.detail.cost.all_per_result)
}

fn figures_of(alone: Duration, took: Duration, cores: usize, runs: f64) -> String {
    let cores = quantity::count(cores as u64, "core");
    format!(
        "\n3  One core alone takes {}. The mesh took {} on {cores}:\n   \
         it ran each task {runs:.1} times, to check the results.\n",
        quantity::span(alone),
        quantity::span(took),
    )
}

/// Names the files, and says how the picture compares with the native one.
pub fn files(identical: bool, folder: &Path) -> String {
    let comparison = if identical {
        "the picture, every pixel as computed here"
    } else {
        "the picture, which DIFFERS from the one computed here"
    };
    let [picture, animation] =
        [PICTURE, ANIMATION].map(|file| folder.join(file).display().to_string());
    let width = animation.chars().count();
    format!(
        "   {picture:<width$}  {comparison}\n   {animation}  who computed what; a browser plays it"
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn all_lines_fit_a_terminal() {
        let minutes = Duration::from_secs(754);
        let texts = [
            connected(minutes),
            submission(0),
            submission(1),
            figures_of(minutes, minutes, 128, 2.04),
            files(true, Path::new(".")),
            files(false, Path::new(".")),
        ];
        for line in texts.iter().flat_map(|text| text.lines()) {
            assert!(line.chars().count() <= 80, "{line}");
        }
    }
}
