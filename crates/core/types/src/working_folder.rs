//! The working folder of a sandboxed task, which stands for that of the job's owner.
//! specs/protocol/working-folder.md.

use crate::{
    JobSpec, TaskIndex, UnixTime,
    folder::is_within,
    limits,
    native::{InvalidNative, returned_paths},
    placeholder::{Row, fill_columns, with_index},
    tree,
};
use alloc::{format, string::String, vec::Vec};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// The file under `/in` that has the values of `{input.path}`.
pub const INPUT_PATHS: &str = ".input-paths.json";
/// The folder under `/in` whose files list the [`HiddenEntry`]s of the sent folders.
pub const HIDDEN_NAMES: &str = ".hidden-names";
/// The file of an outcome that has a line for each empty folder in a returned path.
pub const EMPTY_FOLDERS: &str = ".pocketmesh-folders";
/// The longest row whose cells a task gets, in bytes of JSON.
pub const ROW_BYTES_MAX: u64 = 1 << 20;

/// Makes the tasks of a sandboxed job start among its files, under their relative paths.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct WorkingFolder {
    /// Whether each task's input is a row of a table: a JSON object whose values are strings. Then
    /// `{column}` becomes that cell in the arguments, the variables and `returns`.
    #[serde(skip_serializing_if = "core::ops::Not::not")]
    pub rows: bool,
    /// Relative paths of files and folders that each task must write. They may have `{index}`,
    /// `{input.name}`, `{input.stem}` and `{input.path}`.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub returns: Vec<String>,
    /// Names directly under `/in` that the working folder lacks, such as a script's packages.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub left_out: Vec<String>,
    /// When the first job began whose results this one has taken over. The daemon sets it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub first_epoch: Option<UnixTime>,
}

/// The working folder as the sandbox gets it for one run.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct TaskFolder {
    /// See [`WorkingFolder::left_out`].
    pub left_out: Vec<String>,
    /// The paths that the run must write, in their plain form.
    pub returns: Vec<String>,
    /// The exit codes that count as success. If empty, only 0 does.
    pub ok_codes: Vec<i32>,
    /// Whether the outcome has the run's [`Lookups`](crate::Lookups). Those of a check would reach
    /// nobody.
    pub records_lookups: bool,
}

/// The same before the driver has read the task's input.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct FolderPlan {
    /// Its `returns` still have their placeholders.
    pub folder: TaskFolder,
    /// Whether the task's input is a row.
    pub has_row: bool,
    /// The values of `{index}` and of the input's names.
    pub cells: Row,
}

/// A hidden file or folder in a sent folder. Tasks see its name, and not its content.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct HiddenEntry {
    pub path: String,
    /// The length of a file in bytes. `None` for a folder.
    pub len: Option<u64>,
}

impl HiddenEntry {
    pub fn to_line(&self) -> String {
        match self.len {
            Some(len) => format!("{len}\t{}\n", self.path),
            None => format!("folder\t{}\n", self.path),
        }
    }

    /// Reads a line without its end. A stranger may have written it.
    pub fn from_line(line: &str) -> Option<Self> {
        let (len, path) = line.split_once('\t')?;
        tree::is_path(path).then(|| Self {
            path: path.into(),
            len: len.parse().ok(),
        })
    }
}

/// Why the working folder of a job was refused.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum InvalidFolder {
    #[error("a native job has its rows and paths in `native`: leave out `folder`")]
    Native,
    #[error("cannot return {0:?}: the sandbox keeps the name `in` for itself; use another folder")]
    In(String),
    #[error(
        "with the cells of its row, the arguments, variables and paths of a task take more than \
         {max} bytes: let the program read its row from standard input",
        max = limits::NAMED_ARGS_BYTES_MAX
    )]
    Text,
    /// A rule that native jobs have too.
    #[error(transparent)]
    Paths(#[from] InvalidNative),
}

impl WorkingFolder {
    /// The folder of a task, or of its check.
    pub fn plan(&self, job: &JobSpec, task: TaskIndex) -> FolderPlan {
        let mut plan = self.plan_for_reduction();
        plan.has_row = self.rows;
        plan.folder.records_lookups = job.checked_by(task).is_none();
        if job.checked_by(task).is_none() {
            plan.cells = with_index(Row::new(), job.index_of(task));
            plan.folder.returns.clone_from(&self.returns);
            plan.folder.ok_codes.clone_from(&job.ok_codes);
        }
        plan
    }

    /// The folder of a run that has no row, and returns no paths.
    pub fn plan_for_reduction(&self) -> FolderPlan {
        let folder = TaskFolder {
            left_out: self.left_out.clone(),
            records_lookups: true,
            ..TaskFolder::default()
        };
        FolderPlan {
            folder,
            ..FolderPlan::default()
        }
    }

    pub(crate) fn check(&self, job: &JobSpec) -> Result<(), InvalidFolder> {
        if job.is_native() {
            return Err(InvalidFolder::Native);
        }
        if self.rows && !job.has_inputs() {
            return Err(InvalidNative::NoRows.into());
        }
        let paths = self.returns.iter().chain(&self.left_out);
        let bytes = paths.map(|path| path.len() + 2).sum();
        if bytes > limits::NATIVE_PATHS_BYTES_MAX {
            return Err(InvalidNative::Paths(bytes).into());
        }
        returns_of(&self.returns, &Row::new()).map(drop)
    }
}

/// The paths that the sandboxed task with this row returns, in their plain form.
pub fn returns_of(returns: &[String], row: &Row) -> Result<Vec<String>, InvalidFolder> {
    let paths = returned_paths(returns, row)?;
    for path in &paths {
        if is_within(path, "in") {
            return Err(InvalidFolder::In(path.clone()));
        }
        if !tree::is_path(path) {
            return Err(InvalidNative::ReturnedPath(path.clone()).into());
        }
    }
    Ok(paths)
}

impl FolderPlan {
    /// Puts the cells of the task's row in the place of their columns. Changes nothing if it fails.
    pub fn fill(
        mut self,
        row: &Row,
        args: &mut [String],
        env: &mut [(String, String)],
    ) -> Result<TaskFolder, InvalidFolder> {
        self.cells.extend(row.clone());
        let values = env.iter_mut().map(|(_, value)| value);
        let texts = Vec::from_iter(args.iter_mut().chain(values));
        // A stranger's job could name one long cell thousands of times.
        let in_texts = texts.iter().map(|text| cell_bytes(text, row));
        let in_paths = (self.folder.returns.iter()).map(|path| cell_bytes(path, &self.cells));
        if in_texts.chain(in_paths).sum::<usize>() > limits::NAMED_ARGS_BYTES_MAX {
            return Err(InvalidFolder::Text);
        }
        self.folder.returns = returns_of(&self.folder.returns, &self.cells)?;
        if self.has_row {
            for text in texts {
                *text = fill_columns(text, row);
            }
        }
        Ok(self.folder)
    }
}

/// The most bytes that [`fill_columns`] adds to a text.
fn cell_bytes(text: &str, row: &Row) -> usize {
    let words = text.split('{').filter_map(|rest| rest.split_once('}'));
    words
        .filter_map(|(word, _)| row.get(word).map(String::len))
        .sum()
}

#[cfg(test)]
mod tests {
    use super::*;
    use alloc::vec;

    fn fill(cell: &str, arg: &str) -> Result<(String, Vec<String>), InvalidFolder> {
        let plan = FolderPlan {
            folder: TaskFolder {
                returns: vec!["./{name}/{index}.txt".into()],
                ..TaskFolder::default()
            },
            has_row: true,
            cells: with_index(Row::new(), 7),
        };
        let row = Row::from([("name".into(), cell.into())]);
        let mut args = [String::from(arg)];
        let folder = plan.fill(&row, &mut args, &mut [])?;
        let [arg] = args;
        Ok((arg, folder.returns))
    }

    #[test]
    fn a_cell_is_not_searched_for_placeholders() {
        let filled = ("-{index}".into(), vec!["{index}/7.txt".into()]);
        assert_eq!(fill("{index}", "-{name}"), Ok(filled));
    }

    #[test]
    fn no_cell_leads_out_of_the_folder_or_takes_unbounded_memory() {
        for cell in ["..", "in", "a\\b"] {
            assert!(fill(cell, "").is_err(), "{cell}");
        }
        let often = "{name}".repeat(1000);
        assert_eq!(fill(&"a".repeat(100), &often), Err(InvalidFolder::Text));
    }
}
