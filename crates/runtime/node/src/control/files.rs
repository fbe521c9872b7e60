//! Files in the control API: placed under `/in` for a job, and listed as its tasks left them under
//! `/out`.
//!
//! The files' bytes are blobs, which this module never reads. A list says which blob belongs to
//! which path.

mod added;

use crate::{
    blobs::trees,
    compute::{misses, results::FilteredResults, sent},
};
use futures::{StreamExt, TryStreamExt, stream};
use pocketmesh_api::{
    Answer, Failure, InputFile, OutputFile, Refusal, TaskFiles,
    endpoint::Items,
    files::{OutputLink, Seen},
};
use pocketmesh_blobs::Store;
use pocketmesh_host::answers::{on_disk, put_failure};
use pocketmesh_io::spawn_blocking;
use pocketmesh_local::{checks, outlast};
use pocketmesh_native::{self as native, Changes};
use pocketmesh_protocol::FinalTask;
use pocketmesh_types::tree::{self, File, Tree};
use pocketmesh_types::{
    JobId, JobSpec, Lookups, Native, Output, TaskIndex,
    folder::{ADDED, Entry, Folder},
    limits::{FOLDER_LIST_BYTES_MAX, TREE_FILES_MAX},
    placeholder::Row,
    working_folder::EMPTY_FOLDERS,
};
use std::{
    collections::{BTreeMap, BTreeSet},
    io,
};

/// The number of lists that are read in one batch.
const LISTS_AT_ONCE: usize = 256;
/// A line of files ends with the entry that makes it so long. That of any tree is shorter.
const LINE_BYTES: usize = 3 << 19;
/// What an entry takes in JSON besides its path.
const ENTRY_BYTES: usize = 192;
/// The most tasks whose files are counted for a job's details. It takes some 100 ms.
const COUNTED_MAX: TaskIndex = 100_000;

/// The files that every task of a job finds under `/in`.
#[derive(Debug)]
pub struct InputFiles {
    pub tree: Tree,
    /// Their list: a blob in the store, or the empty output if there are no files.
    pub list: Output,
}

impl InputFiles {
    /// Checks the files of a submitted job, and stores their list.
    pub async fn new(store: &Store, files: Vec<InputFile>) -> Answer<Self> {
        if files.is_empty() {
            return Ok(Self {
                tree: Tree::default(),
                list: Output::of(b""),
            });
        }
        let store = store.clone();
        let files = spawn_blocking(move || {
            let tree = tree_of(&store, files)?;
            let text = tree.to_text();
            store
                .put_durable(text.as_bytes())
                .map_err(|error| put_failure(&error))?;
            Ok(Self {
                list: Output::of(text.as_bytes()),
                tree,
            })
        });
        files.await.map_err(Failure::internal)?
    }

    /// The same for files that join those in an earlier `list`, or take their places.
    pub async fn over(store: &Store, list: Output, mut files: Vec<InputFile>) -> Answer<Self> {
        let reader = store.clone();
        let earlier = on_disk(move || trees::read(&reader, list)).await?;
        let replaced = BTreeSet::from_iter(files.iter().map(|file| file.path.clone()));
        for File { path, content } in earlier.map_err(Failure::internal)?.files() {
            if !replaced.contains(path) {
                files.push(InputFile {
                    path: path.clone(),
                    blob: content.id,
                    len: content.len,
                });
            }
        }
        Self::new(store, files).await
    }

    /// The memory that the files leave to a task with `memory` bytes, whose own input has
    /// `input_len` bytes and takes memory if it has a name.
    pub fn memory_left(
        &self,
        memory: u64,
        input_name: &str,
        input_len: u64,
    ) -> Result<u64, Refusal> {
        checks::memory_left(&self.tree, memory, input_name, input_len)
    }

    /// Fails if the job has a file or a folder where each task's own input, called `name`, would
    /// be.
    pub fn check_input_name(&self, name: &str) -> Result<(), Refusal> {
        let is_taken = |file: &File| file.path.split('/').next() == Some(name);
        if self.tree.files().iter().any(is_taken) {
            Err(Refusal::InputTaken(name.into()))
        } else {
            Ok(())
        }
    }
}

fn tree_of(store: &Store, files: Vec<InputFile>) -> Result<Tree, Refusal> {
    let file = |InputFile { path, blob, len }| match store.len(blob) {
        None => Err(Refusal::NoBlob(blob)),
        Some(actual) if actual != len => Err(Refusal::BlobLength {
            blob,
            actual,
            stated: len,
        }),
        Some(_) => Ok(File {
            path,
            content: Output { id: blob, len },
        }),
    };
    Ok(Tree::new(
        files.into_iter().map(file).collect::<Result<_, _>>()?,
    )?)
}

/// Streams the file lists of a job's tasks in task order. They are read as the caller takes them.
/// `returns` says which paths a result returns.
pub fn lists(
    results: FilteredResults,
    store: Store,
    id: JobId,
    first_index: u64,
    returns: Returns,
) -> Items<TaskFiles> {
    let lists = results.of_job(&id).flat_map(move |result| {
        let lines = result.and_then(|result| lines_of(&result, &store, first_index, &returns));
        lines.map_or_else(
            |error| vec![Err(error)],
            |it| it.into_iter().map(Ok).collect(),
        )
    });
    let batches = stream::try_unfold(lists, |mut lists| async {
        let read = move || {
            let batch: Vec<_> = lists.by_ref().take(LISTS_AT_ONCE).collect();
            (!batch.is_empty()).then(|| (stream::iter(batch), lists))
        };
        spawn_blocking(read).await.map_err(io::Error::other)
    });
    batches.try_flatten().boxed()
}

/// The paths that the tasks of a job return.
#[derive(Default)]
pub struct Returns(Option<(JobSpec, Vec<Row>)>);

impl Returns {
    /// Blocks on the disk.
    pub fn of(store: &Store, job: JobSpec) -> Result<Self, String> {
        let may_add = job
            .native
            .as_deref()
            .is_some_and(Native::sends_working_folder);
        if job.returns().is_empty() && !may_add {
            return Ok(Self(None));
        }
        let rows = sent::rows_of(store, &job)?;
        Ok(Self(Some((job, rows))))
    }

    /// They follow from the job alone, so no worker can choose where a file is written.
    fn of_result(&self, result: &FinalTask) -> Option<Vec<String>> {
        let (job, rows) = self.0.as_ref()?;
        let row = rows.get(result.task as usize).cloned().unwrap_or_default();
        let paths = job.returns_of(&row).ok();
        paths.filter(|_| result.has_succeeded(job))
    }

    /// Whether the removals and modes of this result count.
    fn may_change(&self, result: &FinalTask) -> bool {
        self.0.as_ref().is_some_and(|(job, _)| job.is_native()) && self.of_result(result).is_some()
    }

    /// Whether the new files of this result may join those of the working folder.
    fn may_add(&self, result: &FinalTask) -> bool {
        let native = self.0.as_ref().and_then(|(job, _)| job.native.as_ref());
        native.is_some_and(|it| it.sends_working_folder()) && self.of_result(result).is_some()
    }
}

/// The files of one task, in as many lines as they need.
fn lines_of(
    result: &FinalTask,
    store: &Store,
    first_index: u64,
    returns: &Returns,
) -> io::Result<Vec<TaskFiles>> {
    let list = result.outcome.map(|it| it.files).unwrap_or_default();
    let folder = outlast(|| trees::read_folder(store, list))?;
    let mut lines = Lines::like(TaskFiles {
        index: first_index.saturating_add(u64::from(result.task)),
        returned: returns.of_result(result).unwrap_or_default(),
        ..TaskFiles::default()
    });
    let may_add = returns.may_add(result);
    let entries = folder.entries().iter().map(|(path, entry)| {
        let added = path.strip_prefix(ADDED).and_then(|it| it.strip_prefix('/'));
        let is_added = may_add && added.is_some();
        (added.unwrap_or(path).to_owned(), (entry.clone(), is_added))
    });
    let mut changes = Changes::default();
    for (path, (entry, is_added)) in BTreeMap::from_iter(entries) {
        match entry {
            Entry::File(file) if path == Changes::FILE => {
                if returns.may_change(result) {
                    changes = serde_json::from_slice(&read_list(store, file.content)?)?;
                }
            }
            Entry::File(file) if path == EMPTY_FOLDERS => {
                let text = read_list(store, file.content)?;
                for path in empty_folders(&String::from_utf8_lossy(&text), &folder) {
                    lines.with_room(path.len()).folders.push(path.into());
                }
            }
            Entry::File(file) if path == Lookups::FILE => {
                lines.with_room(path.len()).lookups =
                    Some(misses::read_lookups(store, file.content)?);
            }
            Entry::File(file) => lines.with_room(path.len()).files.push(OutputFile {
                is_added: is_added && added::is_data(&path, file.mode),
                path,
                blob: file.content.id,
                len: file.content.len,
                mode: file.mode,
                modified_ns: file.modified.map(|time| time.as_nanos() as u64),
            }),
            Entry::Link(target) => {
                let line = lines.with_room(path.len() + target.len());
                line.links.push(OutputLink { path, target });
            }
            Entry::Folder => {
                let line = lines.with_room(2 * path.len());
                if is_added && added::is_data(&path, None) {
                    line.added_folders.push(path.clone());
                }
                line.folders.push(path);
            }
        }
    }
    lines.add_changes(changes);
    Ok(lines.all)
}

/// The lines of one task.
struct Lines {
    empty: TaskFiles,
    all: Vec<TaskFiles>,
    /// What the last of them takes.
    bytes: usize,
}

impl Lines {
    fn like(empty: TaskFiles) -> Self {
        Self {
            empty,
            all: Vec::new(),
            bytes: 0,
        }
    }

    /// The line for an entry with so many bytes of paths.
    fn with_room(&mut self, bytes: usize) -> &mut TaskFiles {
        if self.all.is_empty() || self.bytes > LINE_BYTES {
            self.all.push(self.empty.clone());
            self.bytes = 0;
        }
        self.bytes += ENTRY_BYTES + bytes;
        self.all.last_mut().expect("there is a line")
    }

    fn add_changes(&mut self, changes: Changes) {
        for (path, seen) in changes.removed {
            let mut bytes = path.len();
            let seen = match seen {
                native::Seen::Folder => Seen::Folder,
                native::Seen::Link(target) => {
                    bytes += target.len();
                    Seen::Link(target)
                }
                native::Seen::Content(Output { id, len }) => Seen::Content { blob: id, len },
                native::Seen::Stamp { len, modified } => Seen::Stamp {
                    len,
                    modified_ns: modified.as_nanos() as u64,
                },
            };
            self.with_room(bytes).removed.insert(path, seen);
        }
        for (path, mode) in changes.modes {
            self.with_room(path.len()).modes.insert(path, mode);
        }
    }
}

/// A stranger may have written the `text`. So its folders get the bounds of the task's `files`.
fn empty_folders<'a>(text: &'a str, files: &'a Folder) -> impl Iterator<Item = &'a str> {
    let is_free = |path: &&str| {
        let above = path.match_indices('/').map(|(end, _)| &path[..end]);
        let mut way = above
            .chain([*path])
            .filter_map(|it| files.entries().get(it));
        tree::is_path(path) && way.all(|entry| *entry == Entry::Folder)
    };
    text.lines().take(TREE_FILES_MAX).filter(is_free)
}

fn read_list(store: &Store, text: Output) -> io::Result<Vec<u8>> {
    outlast(|| store.get(text.id, text.len.min(FOLDER_LIST_BYTES_MAX)))
}

/// Counts the files that a job's tasks left. Returns `None` for a job with too many tasks to look
/// at.
pub async fn count(
    results: FilteredResults,
    store: Store,
    id: JobId,
    tasks: TaskIndex,
) -> Answer<Option<u64>> {
    if tasks > COUNTED_MAX {
        return Ok(None);
    }
    let counted = spawn_blocking(move || {
        results.of_job(&id).try_fold(0, |sum, task| {
            let outcome = task?.outcome;
            let tree = outcome
                .map(|outcome| trees::read_folder(&store, outcome.files))
                .transpose();
            io::Result::Ok(
                sum + tree
                    .map_err(io::Error::other)?
                    .map_or(0, |tree| trees::count_left(&tree)),
            )
        })
    });
    counted
        .await
        .map_err(Failure::internal)?
        .map(Some)
        .map_err(Failure::internal)
}

#[cfg(test)]
mod tests {
    use super::*;
    use pocketmesh_types::{BlobId, tree::TreeError};

    fn store() -> (tempfile::TempDir, Store) {
        let folder = tempfile::tempdir().expect("a folder");
        let store = Store::open(folder.path(), 1 << 30).expect("a store");
        (folder, store)
    }

    fn file(path: &str, blob: BlobId, len: u64) -> InputFile {
        InputFile {
            path: path.into(),
            blob,
            len,
        }
    }

    #[tokio::test]
    async fn stored_files_make_a_tree_whose_list_is_stored() {
        let (_folder, store) = store();
        let blob = store.put(b"abc").expect("stored");
        let empty = store.put(b"").expect("stored");
        let files = vec![
            file("b/c", blob, 3),
            file("a", blob, 3),
            file("empty", empty, 0),
        ];
        let files = InputFiles::new(&store, files).await.expect("files");
        let tree = trees::read(&store, files.list).expect("stored");
        assert_eq!(
            tree.files()
                .iter()
                .map(|file| &*file.path)
                .collect::<Vec<_>>(),
            ["a", "b/c", "empty"]
        );
        assert!(trees::is_whole(&store, files.list));
        let none = InputFiles::new(&store, vec![]).await.expect("files");
        assert_eq!(none.list, Output::of(b""));
    }

    #[test]
    fn missing_files_and_malformed_trees_are_refused() {
        let (_folder, store) = store();
        let blob = store.put(b"abc").expect("stored");
        let missing = BlobId::of(b"missing");
        let refused = |files: Vec<InputFile>| tree_of(&store, files).expect_err("refused");
        assert_eq!(
            refused(vec![file("a", missing, 7)]),
            Refusal::NoBlob(missing)
        );
        assert_eq!(
            refused(vec![file("a", blob, 4)]),
            Refusal::BlobLength {
                blob,
                actual: 3,
                stated: 4
            }
        );
        assert_eq!(
            refused(vec![file("../a", blob, 3)]),
            Refusal::Files(TreeError::Path("../a".into()))
        );
        let twice = Refusal::Files(TreeError::Twice("a/b".into()));
        assert_eq!(
            refused(vec![file("a", blob, 3), file("a/b", blob, 3)]),
            twice
        );
    }

    #[test]
    fn a_tasks_own_input_takes_a_path_and_memory() {
        let tree = Tree::new(vec![File {
            path: "data/a".into(),
            content: Output::of(b"abc"),
        }])
        .expect("a tree");
        let files = InputFiles {
            tree,
            list: Output::default(),
        };
        assert_eq!(files.check_input_name("input"), Ok(()));
        assert_eq!(
            files.check_input_name("data"),
            Err(Refusal::InputTaken("data".into()))
        );
        let alone = files.memory_left(1 << 20, "", 1000).expect("there is room");
        let with_input = files
            .memory_left(1 << 20, "input", 1000)
            .expect("there is room");
        assert!(with_input + 1000 < alone, "{with_input} {alone}");
        assert!(alone < 1 << 20, "{with_input} {alone}");
        assert!(matches!(
            files.memory_left(100, "", 0),
            Err(Refusal::FilesMemory { memory: 100, .. })
        ));
    }
}
