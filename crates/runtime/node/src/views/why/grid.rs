//! The stages of a job's tasks.
//!
//! This runs in the event loop. Its cost grows with the cells and with the tasks under way, not
//! with the job: final tasks come in ranges, and the waiting ones are the rest.

use pocketmesh_api::{Grid, GridRange, TaskStage};
use pocketmesh_protocol::compute::{
    job::view::JobView,
    verification::task_state::{Stage, TaskState},
};
use pocketmesh_types::TaskIndex;
use std::ops::Range;

const CELLS_DEFAULT: u32 = 10_000;
const CELLS_MAX: u32 = 100_000;

/// The stages of a part of a job.
pub fn grid(job: JobView<'_>, range: GridRange) -> Grid {
    let mut cells = Cells::new(job.spec().tasks, range);
    for (start, end) in job.finals().ranges() {
        cells.mark(start..end, TaskStage::Final);
    }
    for (task, stage) in under_way(job, cells.tasks.clone()) {
        cells.mark(task..task + 1, stage);
    }
    cells.into_grid(job.spec().first_index)
}

/// Notes a final task that has not succeeded, if it is shown. Tasks must come in their order.
pub fn add_failure(grid: &mut Grid, task: TaskIndex) {
    if (grid.from..grid.from + grid.count).contains(&task) {
        let cell = (task - grid.from) / grid.tasks_per_cell;
        grid.failed += 1;
        if grid.failed_cells.last() != Some(&cell) {
            grid.failed_cells.push(cell);
        }
    }
}

/// The stage of one task.
pub fn stage(job: JobView<'_>, task: TaskIndex) -> TaskStage {
    match under_way(job, task..task + 1).next() {
        Some((_, stage)) => stage,
        None if job.finals().contains(task) => TaskStage::Final,
        None => TaskStage::Waiting,
    }
}

/// The tasks in a range that have begun and are not final, each once.
fn under_way(
    job: JobView<'_>,
    tasks: Range<TaskIndex>,
) -> impl Iterator<Item = (TaskIndex, TaskStage)> {
    // A job that has ended keeps some ballots, but only to pay late claims.
    let tasks = if job.is_over() { 0..0 } else { tasks };
    let held = job.held_in(tasks.clone()).map(move |task| {
        let stage = if is_audited(job, task) {
            TaskStage::Audited
        } else {
            TaskStage::Held
        };
        (task, stage)
    });
    let open = job
        .task_states()
        .range(tasks)
        .filter(move |&(&task, _)| job.held_in(task..task + 1).next().is_none())
        .map(|(&task, ballot)| (task, stage_of(ballot)));
    held.chain(open)
        .filter(move |&(task, _)| !job.finals().contains(task))
}

/// Whether the held result of this task was drawn for an audit.
pub fn is_audited(job: JobView<'_>, task: TaskIndex) -> bool {
    let numbers = [task].into_iter().chain(job.spec().check_of(task));
    numbers
        .filter_map(|number| job.task_states().get(&number))
        .any(|ballot| ballot.audit().is_some())
}

fn stage_of(ballot: &TaskState) -> TaskStage {
    let mut seats = ballot.assignments().values();
    if ballot.decided().is_some() || seats.any(|seat| seat.stage != Stage::Running) {
        TaskStage::Claimed
    } else if ballot.was_invalidated() {
        TaskStage::Void
    } else if ballot.is_checking() || !ballot.assignments().is_empty() {
        TaskStage::Running
    } else {
        TaskStage::Waiting
    }
}

/// The number of tasks in each stage.
type Counts = [u32; TaskStage::ALL.len()];

/// Counts the tasks of each cell by stage. A task waits until it is marked.
struct Cells {
    tasks: Range<TaskIndex>,
    tasks_per_cell: u32,
    cells: Vec<Counts>,
}

impl Cells {
    fn new(total: TaskIndex, range: GridRange) -> Self {
        let from = range.from.unwrap_or(0).min(total);
        let count = range.count.unwrap_or(total).min(total - from);
        let most = range.cells.unwrap_or(CELLS_DEFAULT).clamp(1, CELLS_MAX);
        let tasks_per_cell = count.div_ceil(most).max(1);
        let cells = (0..count).step_by(tasks_per_cell as usize).map(|first| {
            let mut counts = Counts::default();
            counts[TaskStage::Waiting as usize] = tasks_per_cell.min(count - first);
            counts
        });
        Self {
            tasks: from..from + count,
            tasks_per_cell,
            cells: cells.collect(),
        }
    }

    /// Marks those of these tasks that are shown. No task may be marked twice.
    fn mark(&mut self, tasks: Range<TaskIndex>, stage: TaskStage) {
        let mut next = tasks.start.saturating_sub(self.tasks.start);
        let end = tasks
            .end
            .min(self.tasks.end)
            .saturating_sub(self.tasks.start);
        while next < end {
            let cell = next / self.tasks_per_cell;
            let marked = end.min((cell + 1) * self.tasks_per_cell) - next;
            let counts = &mut self.cells[cell as usize];
            counts[TaskStage::Waiting as usize] -= marked;
            counts[stage as usize] += marked;
            next += marked;
        }
    }

    fn into_grid(self, first_index: u64) -> Grid {
        let cells = self.cells.iter();
        let counts = TaskStage::ALL
            .map(|stage| (stage, cells.clone().map(|cell| cell[stage as usize]).sum()));
        Grid {
            first_index,
            from: self.tasks.start,
            count: self.tasks.end - self.tasks.start,
            counts: counts.into(),
            tasks_per_cell: self.tasks_per_cell,
            cells: cells.map(|cell| shown(cell).letter()).collect(),
            failed: 0,
            failed_cells: Vec::new(),
        }
    }
}

/// The stage that stands for a cell. Few tasks are under way, so a majority would hide them.
fn shown(counts: &Counts) -> TaskStage {
    let under_way = TaskStage::ALL
        .into_iter()
        .filter(|stage| !matches!(stage, TaskStage::Waiting | TaskStage::Final))
        .filter(|&stage| counts[stage as usize] > 0)
        .max_by_key(|&stage| counts[stage as usize]);
    match under_way {
        Some(stage) => stage,
        None if counts[TaskStage::Waiting as usize] > 0 => TaskStage::Waiting,
        None => TaskStage::Final,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn shown_of(from: u32, count: u32, cells: u32) -> Grid {
        let range = GridRange {
            from: Some(from),
            count: Some(count),
            cells: Some(cells),
        };
        let mut cells = Cells::new(10_000_000, range);
        cells.mark(0..2_500_000, TaskStage::Final);
        cells.mark(2_500_001..2_500_002, TaskStage::Void);
        cells.mark(8_999_999..10_000_000, TaskStage::Final);
        cells.into_grid(0)
    }

    #[test]
    fn one_task_under_way_shows_among_ten_million() {
        let grid = shown_of(0, u32::MAX, 10);
        assert_eq!(grid.cells, "ffvwwwwwwf");
        assert_eq!(grid.counts[&TaskStage::Final], 3_500_001);
        assert_eq!(grid.counts[&TaskStage::Waiting], 6_499_998);
        assert_eq!(shown_of(2_499_998, 5, 10).cells, "ffwvw");
    }

    #[test]
    fn a_range_is_clamped_to_the_job() {
        assert_eq!(shown_of(u32::MAX, u32::MAX, 0).cells, "");
        assert_eq!(shown_of(9_999_995, 100, 2).cells, "ff");
        assert_eq!(shown_of(0, u32::MAX, u32::MAX).cells.len(), 100_000);
    }
}
