//! Fills the paths of inputs into the arguments of runs, from the list in the blob store.

use crate::blobs::trees;
use parking_lot::Mutex;
use pocketmesh_blobs::Store;
use pocketmesh_local::input_paths::InputPaths;
use pocketmesh_protocol::Run;
use pocketmesh_types::{Output, TaskIndex};
use std::io;

/// Completes the arguments of many runs. It keeps the paths for the last list of files, which all
/// tasks of a job share.
#[derive(Default)]
pub struct Namer(Mutex<Option<(Output, InputPaths)>>);

impl Namer {
    /// Fails unless the job's `files` have a valid list. Blocks on the disk for a new job.
    pub fn fill(
        &self,
        store: &Store,
        args: &[String],
        files: Output,
        task: TaskIndex,
    ) -> io::Result<Vec<String>> {
        self.with_paths(store, files, |paths| paths.fill(args, task))
    }

    /// The same for all of a sandboxed run, if its job has names.
    pub fn complete(&self, store: &Store, run: &mut Run) -> io::Result<()> {
        match run.named_input {
            Some(task) => self.with_paths(store, run.files, |paths| paths.complete(run, task)),
            None => Ok(()),
        }
    }

    /// The path of a task's input.
    pub fn path(&self, store: &Store, files: Output, task: TaskIndex) -> io::Result<String> {
        self.with_paths(store, files, |paths| Some(paths.of(task)?.0.into()))
    }

    fn with_paths<T>(
        &self,
        store: &Store,
        files: Output,
        read: impl FnOnce(&InputPaths) -> Option<T>,
    ) -> io::Result<T> {
        let invalid = || {
            let why = "the paths of its inputs cannot be read";
            io::Error::new(io::ErrorKind::InvalidData, why)
        };
        let mut last = self.0.lock();
        let (_, paths) = match &mut *last {
            Some(known) if known.0 == files => known,
            other => {
                let list = InputPaths::locate(&trees::read(store, files)?).ok_or_else(invalid)?;
                let paths = InputPaths::parse(&store.get(list.id, list.len)?);
                other.insert((files, paths.ok_or_else(invalid)?))
            }
        };
        read(paths).ok_or_else(invalid)
    }
}
