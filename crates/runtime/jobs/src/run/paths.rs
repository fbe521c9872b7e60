//! The paths of `--send` and `--return`, task by task. specs/protocol/working-folder.md.

use crate::{
    args::Run,
    input_files::{HiddenNames, InputFiles, Placement},
    result_folder::returned,
    sources::Source,
};
use pocketmesh_api::{Refusal, Split, submit::INDEXED_TASKS_MAX};
use pocketmesh_cli::outcome::Error;
use pocketmesh_types::job::check_names;
use pocketmesh_types::limits::TREE_FILES_MAX;
use pocketmesh_types::native::{InvalidNative, plain_path, returned_paths};
use pocketmesh_types::placeholder::{self, Row, fill_columns, has_names, with_index, with_names};
use pocketmesh_types::{folder::is_within, working_folder};
use std::collections::BTreeSet;
use std::ops::Range;
use std::path::{Path, PathBuf};

/// What a job sends and returns.
#[derive(Debug)]
pub struct Paths {
    /// As the person wrote them, with placeholders.
    pub sent: Vec<String>,
    pub returns: Vec<String>,
    is_native: bool,
    /// The sent paths of the sandboxed tasks so far. For a native job, the daemon reads them.
    filled: BTreeSet<String>,
}

impl Paths {
    pub fn of(args: &Run) -> Result<Self, Error> {
        let flags = &args.command;
        let paths = Self {
            returns: flags.returns.clone(),
            is_native: flags.native,
            ..Self::sending(&flags.send)?
        };
        // A table has its own check, because its columns may have any name.
        if flags.rows.is_none() {
            let unknown = check_names(paths.all().chain(&args.args));
            unknown.map_err(|invalid| Error::usage(Refusal::Bounds(invalid)))?;
            paths.all().try_for_each(|path| check_short_names(path))?;
        }
        Ok(paths)
    }

    /// Those of a sandboxed task that returns nothing.
    pub fn sending(paths: &[PathBuf]) -> Result<Self, Error> {
        let sent = paths.iter().map(|path| text_of(path));
        Ok(Self {
            sent: sent.collect::<Result<_, _>>()?,
            returns: Vec::new(),
            is_native: false,
            filled: BTreeSet::new(),
        })
    }

    pub fn all(&self) -> impl Iterator<Item = &String> {
        self.sent.iter().chain(&self.returns)
    }

    /// Checks the paths of the task with this row, and notes those that it needs.
    pub fn add_task(&mut self, row: &Row) -> Result<(), Error> {
        let returns = if self.is_native {
            returned_paths(&self.returns, row).map_err(Error::usage)?
        } else {
            working_folder::returns_of(&self.returns, row).map_err(Error::usage)?
        };
        for path in returns {
            returned::check_place(Path::new("."), &path)?;
            if self.runs_in_empty_folder() {
                returned::check_free(&path)?;
            }
        }
        if !self.is_native {
            let sent = self.sent.iter().map(|path| fill_columns(path, row));
            self.filled.extend(sent);
        }
        if self.filled.len() > TREE_FILES_MAX {
            return Err(Error::usage(format!(
                "a sandboxed job can send at most {TREE_FILES_MAX} files: divide it, or give each \
                 task its file with -i SRC"
            )));
        }
        Ok(())
    }

    /// The same for the tasks of a job without a table.
    pub fn add_tasks(
        &mut self,
        range: Option<Range<u64>>,
        streams: &[Source],
        split: Split,
    ) -> Result<(), Error> {
        if streams.is_empty() {
            if let Some(path) = self.all().find(|path| has_names(path)) {
                return Err(Error::usage(format!(
                    "{path} needs the name of an input: name the tasks' files with -i SRC"
                )));
            }
            let checked = if !self.is_native && self.sends_by_index() {
                usize::MAX
            } else if (self.returns.iter()).any(|path| placeholder::differs_by_task(path)) {
                INDEXED_TASKS_MAX as usize
            } else {
                1
            };
            let mut indices = range.unwrap_or(0..1).take(checked);
            return indices.try_for_each(|index| self.add_task(&with_index(Row::new(), index)));
        }
        if split != Split::File && !self.is_native && self.sends_by_index() {
            return Err(Error::usage(
                "--send cannot have {index} with --split in the sandbox: send the files' folder",
            ));
        }
        let differ = self.all().any(|path| placeholder::differs_by_task(path));
        let sources = streams.iter().take(if differ { usize::MAX } else { 1 });
        for (index, source) in (0..).zip(sources) {
            self.add_task(&with_names(with_index(Row::new(), index), &source.shown()))?;
        }
        Ok(())
    }

    fn runs_in_empty_folder(&self) -> bool {
        self.is_native && self.sent.is_empty()
    }

    fn sends_by_index(&self) -> bool {
        let row = with_index(Row::new(), 0);
        (self.sent.iter()).any(|path| fill_columns(path, &row) != *path)
    }

    /// Adds what the sandboxed tasks need to the job's `files`. Returns what that leaves out.
    pub fn send_with(&self, files: &mut InputFiles) -> Result<HiddenNames, Error> {
        let placements = self.filled.iter().map(|path| placement_of(path));
        let placements = placements.collect::<Result<Vec<_>, _>>()?;
        let sent = InputFiles::find_overlapping(&placements)?;
        if let Some(file) = sent
            .files()
            .iter()
            .find(|file| is_within(&file.place, "in"))
        {
            return Err(Error::usage(format!(
                "cannot send {}: the sandbox keeps the name `in` for itself; rename that folder",
                file.path.display()
            )));
        }
        files.add(sent.files())?;
        Ok(HiddenNames::find(&placements))
    }
}

/// Fails for `{stem}` and its like. In an argument, such a word may belong to a script.
fn check_short_names(path: &str) -> Result<(), Error> {
    let mut words = ["stem", "name", "path"].into_iter();
    match words.find(|word| path.contains(&format!("{{{word}}}"))) {
        None => Ok(()),
        Some(word) => Err(Error::usage(format!(
            "{{{word}}} in {path} is no placeholder: write {{input.{word}}} for that of a task's \
             input, or give a table with --rows"
        ))),
    }
}

/// A task starts in `/`, so an absolute path and a relative one both lead to this place.
fn placement_of(path: &str) -> Result<Placement, Error> {
    let place = match plain_path(path) {
        None if Path::new(path) == Path::new(".") => String::new(),
        place => place.ok_or_else(|| Error::usage(InvalidNative::SentPath(path.into())))?,
    };
    let source = Path::new(path);
    let real = source.canonicalize();
    let real = real.map_err(|error| Error::unreadable("the sent path", source, &error))?;
    let home = std::env::home_dir().and_then(|home| home.canonicalize().ok());
    if home.is_some_and(|home| home.starts_with(&real)) {
        return Err(Error::usage(format!(
            "cannot send {path}, which holds all of your home folder: name what the tasks need"
        )));
    }
    Placement::new(source, place.as_ref())
}

pub fn current_folder() -> Result<PathBuf, Error> {
    let unreadable = |error| Error::unreadable("the current folder", Path::new("."), &error);
    std::env::current_dir().map_err(unreadable)
}

pub fn text_of(path: &Path) -> Result<String, Error> {
    let refusal = || Error::usage(format!("{} is not UTF-8: rename it", path.display()));
    path.to_str().map(Into::into).ok_or_else(refusal)
}
