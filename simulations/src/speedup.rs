//! Compares the time of a job on a mesh with its time on the requester's laptop alone.

mod chart;
mod scene;

pub use chart::chart;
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

/// What distinguishes all jobs of a table from plain ones.
#[derive(Debug, Clone, Copy, Default, clap::Args)]
pub struct Variation {
    /// Add as many phones as there are computers
    #[arg(long)]
    pub phones: bool,
    /// Merge the outputs, so that every result is checked
    #[arg(long)]
    pub merged: bool,
}

impl Variation {
    /// The same scene, varied so.
    pub fn of(self, plain: Scene) -> Scene {
        let phones = if self.phones { plain.workers } else { 0 };
        Scene {
            workers: plain.workers + phones,
            phones,
            is_merged: self.merged,
            ..plain
        }
    }
}

/// Prints the speed-ups as a table in Markdown, each row as soon as it is known.
pub fn table(
    (relation, variation): (Relation, Variation),
    seeds: u64,
    mut print: impl FnMut(&str),
) -> anyhow::Result<()> {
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
            let scene = variation.of(Scene::plain(relation, workers, tasks, task_s));
            row += &format!(" {:.1} |", mean(&scene, seeds)?);
        }
        print(&row);
    }
    Ok(())
}

/// What became of the jobs of some random scenes.
#[derive(Debug, Default)]
pub struct Survey {
    pub delayed: usize,
    /// The jobs that lasted long enough for a forecast.
    pub forecasts: usize,
    pub misjudged: usize,
}

impl Survey {
    /// Runs the scene of each seed, and prints those whose job is delayed or misjudged.
    pub fn of(seeds: RangeInclusive<u64>, mut print: impl FnMut(&str)) -> anyhow::Result<Self> {
        let mut survey = Self::default();
        for seed in seeds {
            let scene = Scene::random(seed);
            let timing = scene.run(seed)?;
            survey.delayed += usize::from(timing.is_delayed());
            survey.forecasts += usize::from(timing.forecast.is_some());
            survey.misjudged += usize::from(timing.is_misjudged());
            if timing.is_delayed() {
                print(&format!("delayed: {seed}: {timing:.1?} in {scene:?}"));
            } else if timing.is_misjudged() {
                print(&format!("misjudged: {seed}: {timing:.1?} in {scene:?}"));
            }
        }
        Ok(survey)
    }

    /// Whether no job was delayed, and nine of ten forecasts were good.
    pub fn has_passed(&self) -> bool {
        self.delayed == 0 && 10 * self.misjudged <= self.forecasts
    }
}
