//! Gathers outputs for the reduce program: all of them for a single run, or in groups for a level
//! of the tree.
//!
//! The bytes are copied from disk to disk, so memory does not grow with their number.

use crate::{
    blobs::trees,
    compute::{
        results::{FilteredResults, stdout_of},
        split::{SplitError, SplitInput, tabulate},
    },
    shortage::Shortage,
};
use pocketmesh_blobs::{
    Durability, Store,
    store::{GetError, PutError, Writer},
};
use pocketmesh_local::outlast;
use pocketmesh_protocol::{FanIn, FinalTask};
use pocketmesh_types::parts::{InvalidTable, Sources};
use pocketmesh_types::{BlobId, Hash, JobId, Lookups, Outcome, Output, TaskIndex, limits};
use std::io::{self, Read};

/// Outputs with no more bytes than this in total are reduced here whatever the fan-in, because
/// distributing them would take longer. *Guess*.
const HERE_BYTES_MAX: u64 = 8 << 20;
/// The input of one run of a level, if sizes decide: large enough to be worth a task, and small
/// enough to be sent. *Guess*.
const NODE_BYTES: u64 = 16 << 20;
/// The fewest outputs that a run merges, whatever their sizes. With fewer, the tree would never
/// end.
const GROUP_MIN: u32 = 2;
/// The size of the pieces in which outputs are copied.
const PIECE_BYTES: usize = 64 << 10;

/// The outputs of a job.
pub struct Outputs<'a> {
    pub store: &'a Store,
    pub results: FilteredResults,
    pub job: JobId,
}

/// How the reduction continues.
pub enum Gathered {
    /// It has ended: there is a single output, and it was reduced.
    Reduced(Outcome),
    /// A single run reads all outputs, joined in this blob. `None` if they are empty.
    Joined(Option<Output>),
    /// A level of the tree reads them in groups.
    Level(SplitInput),
}

/// Why outputs cannot be gathered.
#[derive(Debug, thiserror::Error)]
pub enum GatherError {
    /// A run of the previous level failed.
    #[error("its run {0} on the mesh failed: {1}")]
    Failed(TaskIndex, String),
    #[error(
        "one run would have to read more than {max} bytes, so it needs a --fan-in that lets it \
         read fewer outputs, and then its own",
        max = limits::BLOB_BYTES_MAX
    )]
    TooLarge,
    #[error(transparent)]
    Blob(#[from] GetError),
    #[error(transparent)]
    Put(#[from] PutError),
    #[error(transparent)]
    Table(#[from] SplitError),
    #[error("it has too many inputs: {0}")]
    Sources(#[from] InvalidTable),
    #[error("failed to read an output: {0}")]
    Io(#[from] io::Error),
}

impl GatherError {
    /// `None` if another attempt would fail too.
    pub fn into_shortage(self) -> Option<Shortage> {
        Shortage::of(&match self {
            Self::Blob(error) => error.into(),
            Self::Put(error) | Self::Table(SplitError::Store(error)) => error.into(),
            Self::Io(error) => error,
            _ => return None,
        })
    }
}

impl Outputs<'_> {
    /// Inspects the outputs and gathers them. New blobs are pinned for `owner`.
    pub fn gather(
        &self,
        fan_in: FanIn,
        is_level: bool,
        owner: Hash,
    ) -> Result<Gathered, GatherError> {
        let mut total = 0u64;
        let mut tasks = 0u32;
        let mut last = None;
        for task in self.tasks() {
            let FinalTask {
                task,
                outcome,
                stdout,
                miss,
                ..
            } = task?;
            if let Some(miss) = miss.filter(|_| is_level) {
                return Err(GatherError::Failed(task, miss));
            }
            let outcome = outcome.filter(|outcome| !is_level || outcome.is_success());
            if let Some(outcome) = outcome {
                total = total.saturating_add(outcome.stdout.len);
                last = Some((outcome, stdout));
            } else if is_level {
                return Err(GatherError::Failed(
                    task,
                    "it has no outcome, or an exit code other than 0".into(),
                ));
            }
            tasks += 1;
        }
        let is_merged_here = match fan_in {
            FanIn::All => true,
            // A level of one run would send all outputs away again, and do nothing in parallel.
            FanIn::Sizes => total <= NODE_BYTES,
            FanIn::Count(_) => total <= HERE_BYTES_MAX,
        };
        match last {
            // The last level had a single task, so its output is the result.
            Some((outcome, inline)) if is_level && tasks == 1 => {
                // A merged output is read from the store, and a short one has come with its claim.
                if inline.is_some() || outcome.stdout.is_empty() {
                    let id = self.store.put_durable(&inline.unwrap_or_default())?;
                    self.store.pin(id, owner);
                }
                Ok(Gathered::Reduced(without_lookups(self.store, outcome)?))
            }
            _ if is_merged_here => Ok(Gathered::Joined(self.join(total, owner)?)),
            _ => Ok(Gathered::Level(self.group(fan_in, owner)?)),
        }
    }

    fn tasks(&self) -> impl Iterator<Item = io::Result<FinalTask>> + '_ {
        self.results.of_job(&self.job)
    }

    /// Joins all outputs in one blob.
    fn join(&self, total: u64, owner: Hash) -> Result<Option<Output>, GatherError> {
        if total > limits::BLOB_BYTES_MAX {
            return Err(GatherError::TooLarge);
        }
        if total == 0 {
            return Ok(None);
        }
        let mut writer = self.store.writer(total)?;
        for task in self.tasks() {
            copy(stdout_of(&task?, self.store)?, |bytes| {
                Ok(writer.write(bytes)?)
            })?;
        }
        let len = writer.len();
        let id = writer.finish(Durability::Refetchable)?;
        self.store.pin(id, owner);
        Ok(Some(Output { id, len }))
    }

    /// Joins consecutive outputs to the inputs of a level's tasks.
    fn group(&self, fan_in: FanIn, owner: Hash) -> Result<SplitInput, GatherError> {
        let mut groups = Groups {
            store: self.store,
            owner,
            writer: None,
            sources: Vec::new(),
            parts: Vec::new(),
        };
        let mut group = Group::default();
        for task in self.tasks() {
            let task = task?;
            let len = task.outcome.map_or(0, |outcome| outcome.stdout.len);
            if group.is_full(fan_in, len) {
                groups.end(&mut group)?;
            }
            groups.take(&mut group, len, stdout_of(&task, self.store)?)?;
        }
        groups.end(&mut group)?;
        groups.finish()
    }
}

/// The group that is being written.
#[derive(Default)]
struct Group {
    hasher: blake3::Hasher,
    outputs: u32,
    len: u64,
}

impl Group {
    /// Whether the next output, with this length, belongs to a new group.
    fn is_full(&self, fan_in: FanIn, next: u64) -> bool {
        match fan_in {
            FanIn::Count(count) => self.outputs >= count.max(GROUP_MIN),
            FanIn::Sizes | FanIn::All => self.outputs >= GROUP_MIN && self.len + next > NODE_BYTES,
        }
    }
}

/// Writes the groups one after the other, into as few blobs as possible.
struct Groups<'a> {
    store: &'a Store,
    owner: Hash,
    writer: Option<Writer>,
    sources: Vec<Output>,
    parts: Vec<(BlobId, u64)>,
}

impl Groups<'_> {
    fn take(&mut self, group: &mut Group, len: u64, from: impl Read) -> Result<(), GatherError> {
        if group.len + len > limits::BLOB_BYTES_MAX {
            return Err(GatherError::TooLarge);
        }
        if self.writer.is_none() {
            self.writer = Some(self.store.writer(2 * limits::BLOB_BYTES_MAX)?);
        }
        let Some(writer) = &mut self.writer else {
            return Ok(());
        };
        copy(from, |bytes| {
            group.hasher.update(bytes);
            group.len += bytes.len() as u64;
            Ok(writer.write(bytes)?)
        })?;
        group.outputs += 1;
        Ok(())
    }

    fn end(&mut self, group: &mut Group) -> Result<(), GatherError> {
        let Group {
            hasher,
            outputs,
            len,
        } = std::mem::take(group);
        if outputs > 0 && len > 0 {
            self.parts
                .push((BlobId(Hash(*hasher.finalize().as_bytes())), len));
        }
        if self
            .writer
            .as_ref()
            .is_some_and(|writer| writer.len() >= limits::BLOB_BYTES_MAX / 2)
        {
            self.end_blob()?;
        }
        Ok(())
    }

    fn end_blob(&mut self) -> Result<(), GatherError> {
        let Some(writer) = self.writer.take() else {
            return Ok(());
        };
        let len = writer.len();
        let id = writer.finish(Durability::Durable)?;
        self.store.pin(id, self.owner);
        self.sources.push(Output { id, len });
        Ok(())
    }

    fn finish(mut self) -> Result<SplitInput, GatherError> {
        self.end_blob()?;
        let cut = tabulate(
            self.store,
            Sources::new(self.sources)?,
            self.parts.into_iter(),
        )?;
        self.store.pin(cut.table.id, self.owner);
        Ok(cut)
    }
}

fn copy(
    mut from: impl Read,
    mut to: impl FnMut(&[u8]) -> Result<(), GatherError>,
) -> Result<(), GatherError> {
    let mut piece = vec![0; PIECE_BYTES];
    loop {
        match from.read(&mut piece)? {
            0 => return Ok(()),
            read => to(&piece[..read])?,
        }
    }
}

/// The outcome of a reduce program whose lookups are judged, and so are no file that it has left.
pub fn without_lookups(store: &Store, outcome: Outcome) -> io::Result<Outcome> {
    let files = outlast(|| trees::read_folder(store, outcome.files))?;
    if Lookups::files_besides(&files) > 0 {
        return Ok(outcome);
    }
    Ok(Outcome {
        files: Output::of(&[]),
        files_bytes: 0,
        ..outcome
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::compute::parts::InputReader;
    use crate::compute::results::{ResultFilter, Results};
    use pocketmesh_types::{Bytes, Exit, Fuel, TaskInput};

    struct Rig {
        store: Store,
        results: Results,
        _folder: tempfile::TempDir,
    }

    impl Rig {
        fn new() -> Self {
            let folder = tempfile::tempdir().expect("a folder");
            let results = Results::new(folder.path().join("results"));
            let store = Store::open(folder.path().join("blobs"), 1 << 30).expect("a store");
            Self {
                store,
                results,
                _folder: folder,
            }
        }

        /// Creates a job with these outputs.
        fn outputs(&self, outputs: &[Vec<u8>], exit: Exit) -> Outputs<'_> {
            let job = JobId(Hash::of_parts("test job", &[&outputs.len().to_le_bytes()]));
            for (task, bytes) in (0..).zip(outputs) {
                let stdout = Output::of(bytes);
                let empty = Output::of(b"");
                let is_small = bytes.len() <= limits::INLINE_BYTES_MAX;
                self.store.put(bytes).expect("stored");
                let outcome = Some(Outcome {
                    exit,
                    fuel: Fuel(1),
                    stdout,
                    stderr: empty,
                    files: empty,
                    files_bytes: 0,
                });
                let stdout = is_small.then(|| Bytes(bytes.clone()));
                let result = FinalTask {
                    task,
                    outcome,
                    stdout,
                    stderr: None,
                    workers: vec![],
                    input_len: 0,
                    trusted: None,
                    miss: None,
                };
                self.results.put(&job, &[result]).expect("put");
            }
            Outputs {
                store: &self.store,
                results: self.results.filtered(ResultFilter::all()),
                job,
            }
        }

        fn inputs(&self, cut: &SplitInput) -> Vec<Vec<u8>> {
            let tasks: Vec<TaskIndex> = (0..cut.tasks).collect();
            let read =
                InputReader::new(self.store.clone()).read(Hash::default(), cut.table, &tasks);
            let parts = read.parts;
            let problem = read.problem;
            assert_eq!(problem, None);
            let bytes = |input: TaskInput| match input {
                TaskInput::None => Vec::new(),
                TaskInput::Inline(bytes) => bytes.0,
                TaskInput::Blob(id, len) => self.store.get(id, len).expect("here"),
            };
            parts
                .into_iter()
                .map(|(_, input)| bytes(input.expect("here")))
                .collect()
        }
    }

    #[test]
    fn outputs_that_fit_one_run_are_reduced_here() {
        let rig = Rig::new();
        let mut outputs: Vec<Vec<u8>> = (0..100u8).map(|n| vec![n; 1000]).collect();
        outputs.push(vec![0; 10 << 20]);
        let gathered =
            rig.outputs(&outputs, Exit::Code(0))
                .gather(FanIn::Sizes, false, Hash::default());
        let Ok(Gathered::Joined(Some(joined))) = gathered else {
            panic!("joined")
        };
        assert_eq!(
            rig.store.get(joined.id, joined.len).expect("here"),
            outputs.concat()
        );
    }

    #[test]
    fn large_outputs_make_a_level_that_reads_all_of_them_in_order() {
        let rig = Rig::new();
        let outputs: Vec<Vec<u8>> = (0..40u8).map(|n| vec![n; 1 << 20]).collect();
        for (fan_in, nodes) in [
            (FanIn::Sizes, 3),
            (FanIn::Count(7), 6),
            (FanIn::Count(1), 20),
        ] {
            let gathered =
                rig.outputs(&outputs, Exit::Code(0))
                    .gather(fan_in, false, Hash::default());
            let Ok(Gathered::Level(cut)) = gathered else {
                panic!("a level")
            };
            assert_eq!(cut.tasks, nodes, "{fan_in:?}");
            assert_eq!(rig.inputs(&cut).concat(), outputs.concat(), "{fan_in:?}");
        }
        let gathered =
            rig.outputs(&outputs, Exit::Code(0))
                .gather(FanIn::All, false, Hash::default());
        assert!(matches!(gathered, Ok(Gathered::Joined(_))));
    }

    #[test]
    fn a_tree_ends_even_if_its_program_does_not_shrink_its_input() {
        let rig = Rig::new();
        let mut outputs: Vec<Vec<u8>> = (0..4u8).map(|n| vec![n; 20 << 20]).collect();
        let whole = outputs.concat();
        for level in 0..3 {
            match rig.outputs(&outputs, Exit::Code(0)).gather(
                FanIn::Sizes,
                level > 0,
                Hash::default(),
            ) {
                Ok(Gathered::Level(cut)) => outputs = rig.inputs(&cut),
                Ok(Gathered::Reduced(outcome)) => assert_eq!(outcome.stdout, Output::of(&whole)),
                _ => panic!("a level, or the end"),
            }
            assert!(
                level < 2 || outputs.len() == 1,
                "{} after level {level}",
                outputs.len()
            );
        }
    }

    #[test]
    fn a_node_that_failed_ends_the_tree() {
        let rig = Rig::new();
        let outputs = vec![vec![1; 100], vec![2; 100]];
        let gathered =
            rig.outputs(&outputs, Exit::Trap)
                .gather(FanIn::Sizes, true, Hash::default());
        assert!(matches!(gathered, Err(GatherError::Failed(0, _))));
        let gathered =
            rig.outputs(&outputs, Exit::Trap)
                .gather(FanIn::Sizes, false, Hash::default());
        assert!(
            matches!(gathered, Ok(Gathered::Joined(_))),
            "the output of a failed task counts as well"
        );
    }
}
