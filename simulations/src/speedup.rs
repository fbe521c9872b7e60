//! Compares the time of a job on a mesh with its time on the requester's laptop alone.

mod scene;

pub use scene::{Relation, Scene, Timing};

use pocketmesh_types::limits;
use std::ops::RangeInclusive;

/// The rows of the table: tasks, and the seconds of each.
const JOBS: [(u32, u64); 4] = [(20, 30), (100, 30), (1_000, 30), (20_000, 1)];
/// Its columns.
const WORKERS: [u32; 3] = [5, 20, 100];

/// How many times sooner a job ends than alone, as the mean of the first `seeds` seeds.
pub fn mean(scene: &Scene, seeds: u64) -> anyhow::Result<f64> {
    let mut sum = 0.0;
    for seed in 1..=seeds {
        sum += scene.run(seed)?.speedup();
    }
    Ok(sum / seeds as f64)
}

/// Prints the speed-ups as a table in Markdown, each row as soon as it is known.
pub fn table(relation: Relation, seeds: u64, mut print: impl FnMut(&str)) -> anyhow::Result<()> {
    let mut columns = WORKERS.to_vec();
    if relation == Relation::Fleet {
        columns.retain(|&workers| (workers as usize) < limits::FLEET_MEMBERS_MAX);
    }
    let heads: Vec<_> = columns.iter().map(|it| format!("{it} workers")).collect();
    print(&format!("| tasks | {} |", heads.join(" | ")));
    print(&format!("| --- |{}", " --- |".repeat(columns.len())));
    for (tasks, task_s) in JOBS {
        let mut row = format!("| {tasks} × {task_s} s |");
        for &workers in &columns {
            let scene = Scene::plain(relation, workers, tasks, task_s);
            row += &format!(" {:.1} |", mean(&scene, seeds)?);
        }
        print(&row);
    }
    Ok(())
}

/// Runs the random scene of each seed. Prints those whose job is delayed, and returns their number.
pub fn delayed(seeds: RangeInclusive<u64>, mut print: impl FnMut(&str)) -> anyhow::Result<usize> {
    let mut count = 0;
    for seed in seeds {
        let scene = Scene::random(seed);
        let timing = scene.run(seed)?;
        if timing.is_delayed() {
            count += 1;
            print(&format!("seed {seed}: {timing:.0?} in {scene:?}"));
        }
    }
    Ok(count)
}
