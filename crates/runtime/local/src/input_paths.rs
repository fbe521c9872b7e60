//! The values of `{input.name}`, `{input.stem}` and `{input.path}`. specs/protocol/jobs.md §8.
//!
//! They are in one of the job's files under `/in`. So the job's id covers them, and workers, proofs
//! and receipts get them like any other file.

use pocketmesh_protocol::Run;
use pocketmesh_types::{
    Output, TaskIndex, Tree, limits,
    placeholder::{fill_names, with_names},
    working_folder,
};
use serde::{Deserialize, Serialize};
use std::ops::Range;

/// The name of the list under `/in`.
pub const FILE: &str = working_folder::INPUT_PATHS;

/// For each input file in order, the position behind its last task, and its path.
#[derive(Debug, Default, Serialize, Deserialize)]
pub struct InputPaths(Vec<(TaskIndex, String)>);

impl InputPaths {
    /// Finds the list among the files of a job, which may be a stranger's.
    pub fn locate(files: &Tree) -> Option<Output> {
        let file = files.files().iter().find(|file| file.path == FILE)?;
        Some(file.content).filter(|list| list.len <= limits::INPUT_PATHS_BYTES_MAX)
    }

    /// `None` unless the list is in order, so that every peer finds the same path for a task.
    pub fn parse(bytes: &[u8]) -> Option<Self> {
        let paths: Self = serde_json::from_slice(bytes).ok()?;
        (paths.0.is_sorted_by_key(|(end, _)| end) && paths.are_short()).then_some(paths)
    }

    /// Encodes the list for a job with these arguments. `None` if workers would refuse it.
    pub fn encode(&self, args: &[String]) -> Option<Vec<u8>> {
        let bytes = serde_json::to_vec(self).ok()?;
        let fits = bytes.len() as u64 <= limits::INPUT_PATHS_BYTES_MAX
            && self.are_short()
            && self.0.iter().all(|(_, path)| filled(args, path).is_some());
        fits.then_some(bytes)
    }

    /// Adds the next task, which reads a new file or goes on with the last one.
    pub fn push(&mut self, path: &str, is_new: bool) {
        match self.0.last_mut() {
            Some((end, _)) if !is_new => *end += 1,
            last => {
                let start = last.map_or(0, |(end, _)| *end);
                self.0.push((start + 1, path.into()));
            }
        }
    }

    /// The path of the file that a task reads, and all tasks that read it.
    pub fn of(&self, task: TaskIndex) -> Option<(&str, Range<TaskIndex>)> {
        let (before, rest) = self
            .0
            .split_at(self.0.partition_point(|(end, _)| *end <= task));
        let (end, path) = rest.first()?;
        Some((path, before.last().map_or(0, |(start, _)| *start)..*end))
    }

    /// Replaces the names in the arguments of a task.
    pub fn fill(&self, args: &[String], task: TaskIndex) -> Option<Vec<String>> {
        filled(args, self.of(task)?.0)
    }

    /// The same for all of a run, also for the paths that it returns.
    pub fn complete(&self, run: &mut Run, task: TaskIndex) -> Option<()> {
        run.args = self.fill(&run.args, task)?;
        if let Some(plan) = &mut run.folder {
            plan.cells = with_names(std::mem::take(&mut plan.cells), self.of(task)?.0);
        }
        Some(())
    }

    fn are_short(&self) -> bool {
        self.0
            .iter()
            .all(|(_, path)| path.len() <= limits::PATH_BYTES_MAX)
    }
}

/// Completes the arguments of a single run. `None` if it needs a list, and has no valid one.
pub fn complete<B: AsRef<[u8]>>(
    mut run: Run,
    files: &Tree,
    read: impl FnOnce(Output) -> Option<B>,
) -> Option<Run> {
    if let Some(task) = run.named_input.take() {
        let list = read(InputPaths::locate(files)?)?;
        InputPaths::parse(list.as_ref())?.complete(&mut run, task)?;
    }
    Some(run)
}

fn filled(args: &[String], path: &str) -> Option<Vec<String>> {
    let args: Vec<_> = args.iter().map(|arg| fill_names(arg, path)).collect();
    let bytes: usize = args.iter().map(String::len).sum();
    (bytes <= limits::NAMED_ARGS_BYTES_MAX).then_some(args)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_list_from_a_stranger_is_in_order_complete_and_bounded() {
        let fill = |list: &str, times| {
            InputPaths::parse(list.as_bytes())?.fill(&["{input.path}".repeat(times)], 2)
        };
        assert_eq!(fill(r#"[[2,"a"],[3,"b"]]"#, 2), Some(vec!["bb".into()]));
        for bad in ["", "[]", r#"[[2,"a"]]"#, r#"[[4,"a"],[3,"b"]]"#] {
            assert_eq!(fill(bad, 1), None, "{bad}");
        }
        let long = |len| format!("[[3,{:?}]]", "a".repeat(len));
        assert_eq!(fill(&long(limits::PATH_BYTES_MAX + 1), 1), None);
        assert_eq!(fill(&long(limits::PATH_BYTES_MAX), 1000), None);
    }
}
