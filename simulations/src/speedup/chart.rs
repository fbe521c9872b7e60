//! Draws README's chart: the speed-up over the number of workers, with and without checks.

use super::{Relation, Scene, mean};
use crate::svg::{self, Line, Panel};

const TASKS: u32 = 1_000;
const TASK_S: u64 = 30;
const WORKERS: [u32; 6] = [2, 5, 10, 20, 30, 40];
const LINES: [(Relation, &str); 4] = [
    (Relation::Trusted, "trusted"),
    (Relation::Strangers, "checked"),
    (
        Relation::RelayedWithCheat,
        "checked, with relays and a cheat",
    ),
    (Relation::Room, "checked, behind one router"),
];

/// Returns the chart as SVG, and prints each point as soon as it is known.
pub fn chart(seeds: u64, mut print: impl FnMut(&str)) -> anyhow::Result<String> {
    let mut lines = Vec::new();
    for (relation, name) in LINES {
        // Without workers, the laptop is compared with itself.
        let mut points = vec![(0.0, 1.0)];
        for workers in WORKERS {
            let speedup = mean(&Scene::plain(relation, workers, TASKS, TASK_S), seeds)?;
            print(&format!("{name}, {workers} workers: {speedup:.1}"));
            points.push((f64::from(workers), speedup));
        }
        let name = name.to_owned();
        lines.push(Line { name, points });
    }
    let panel = Panel {
        title: format!("{TASKS} tasks of {TASK_S} s, without input files"),
        x: "other devices, each giving two cores".into(),
        y: "times as fast".into(),
        lines,
    };
    let headline = "Speed-up over one laptop with four cores";
    let about = format!(
        "Simulated: default settings, equally fast cores, devices that stay online; mean of \
         {seeds} seeds"
    );
    Ok(svg::draw(headline, &about, &[panel]))
}
