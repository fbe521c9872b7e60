//! Judges the results of our own jobs on their way to the protocol, on other threads.

use super::read_lookups;
use crate::{
    blobs::{FetchEnded, trees},
    compute::{job_notes::NotesTable, reduce::without_lookups, runner::Finished, sent},
};
use parking_lot::Mutex;
use pocketmesh_api::Origin;
use pocketmesh_blobs::Store;
use pocketmesh_local::{
    misses::{
        folder::{OwnerFolder, has_inode},
        rules::{self, Written},
    },
    outlast,
};
use pocketmesh_protocol::{
    Item,
    compute::{Input, jobs::Jobs},
};
use pocketmesh_types::{
    BlobId, Exit, JobId, JobSpec, Lookups, Output, TaskIndex, UnixTime, folder::Entry, limits,
};
use std::{
    collections::{
        BTreeMap,
        btree_map::Entry::{Occupied, Vacant},
    },
    io,
    sync::Arc,
};

/// A worker chooses the paths in a miss, and a record has room only for so much.
const MISS_BYTES_MAX: usize = 1024;
/// What a task has seen is known only together with the folder.
const FOLDER_LOST: &str = "the daemon has lost the folder in which the job was submitted";

/// Files of a task that have reached this device.
pub enum Arrival {
    Fetched(FetchEnded),
    Ran(Finished),
}

/// An arrival, and what each job that it concerns has found in it so far.
pub struct Pending {
    pub arrival: Arrival,
    misses: BTreeMap<JobId, Option<String>>,
}

/// The judge of each job that has needed one, until the job ends.
#[derive(Default)]
pub struct Judges(BTreeMap<(JobId, Role), Arc<Mutex<Judge>>>);

/// Which of a job's programs has run.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Role {
    Task,
    Reduction,
}

/// Compares the lookups of one program with the folder of its job.
struct Judge {
    spec: JobSpec,
    role: Role,
    program: BlobId,
    args: Vec<String>,
    submitted: UnixTime,
    origins: Output,
    /// Set when the first task has lookups.
    sight: Option<Sight>,
}

/// Whether the daemon can see the folder of a job.
enum Sight {
    Seen {
        folder: Box<OwnerFolder>,
        origin: Origin,
    },
    /// It is on another device, or hidden from the daemon. The client judges the tasks then.
    Unseen,
}

impl From<Arrival> for Pending {
    fn from(arrival: Arrival) -> Self {
        let misses = BTreeMap::new();
        Self { arrival, misses }
    }
}

impl Pending {
    /// The list of the files. The length of a fetched one is only a bound.
    fn list(&self) -> Option<Output> {
        match &self.arrival {
            &Arrival::Fetched(FetchEnded {
                item: Item::Tree(id),
                found: true,
                ..
            }) => Some(Output {
                id,
                len: limits::TREE_BYTES_MAX,
            }),
            Arrival::Ran((_, Ok(ran))) => Some(ran.outcome.files).filter(|list| !list.is_empty()),
            _ => None,
        }
    }

    /// The jobs that wait for the files, with the task if that has run here.
    fn jobs(&self, jobs: &Jobs) -> Vec<(JobId, Option<TaskIndex>)> {
        match &self.arrival {
            Arrival::Fetched(ended) => jobs.awaiting(ended.item).map(|job| (job, None)).collect(),
            Arrival::Ran((run, _)) => {
                let of_task = jobs.task_of(run).map(|(job, task)| (job, Some(task)));
                Vec::from_iter(of_task.or_else(|| Some((jobs.reduced_by(run)?, None))))
            }
        }
    }

    /// What the protocol has to be told before the arrival.
    pub fn inputs(&self, jobs: &Jobs) -> Vec<Input> {
        let input = |(job, task)| {
            Some(Input::Missed {
                job,
                files: self.list()?.id,
                task,
                why: self.misses.get(&job)?.clone()?,
            })
        };
        if self.misses.is_empty() {
            return Vec::new();
        }
        self.jobs(jobs).into_iter().filter_map(input).collect()
    }

    /// The reduce program has run here, so its outcome is nobody's claim, and may be amended.
    fn amend_reduction(&mut self, store: &Store, miss: Option<String>) {
        let Arrival::Ran((_, Ok(ran))) = &mut self.arrival else {
            return;
        };
        if let Some(miss) = miss {
            if ran.outcome.is_success() {
                ran.outcome.exit = Exit::Code(125);
            }
            ran.inline = vec![miss.as_bytes().into()];
        } else if let Ok(outcome) = without_lookups(store, ran.outcome) {
            ran.outcome = outcome;
        }
    }
}

/// A step that pending files still need. It blocks on the disk.
pub struct Comparison {
    job: JobId,
    judge: Arc<Mutex<Judge>>,
    list: Output,
    is_reduced_here: bool,
}

impl Comparison {
    pub fn run(self, store: &Store, mut pending: Pending) -> Pending {
        let judged = self.judge.lock().miss(store, self.list);
        let unjudged = |error| Some(format!("its lookups cannot be judged: {error}"));
        let mut miss = judged.unwrap_or_else(unjudged);
        if let Some(text) = &mut miss {
            text.truncate(text.floor_char_boundary(MISS_BYTES_MAX));
        }
        if self.is_reduced_here {
            pending.amend_reduction(store, miss.take());
        }
        pending.misses.insert(self.job, miss);
        pending
    }
}

impl Judges {
    /// The next step for pending files. `None` if the protocol may learn of them. A further job may begin to
    /// wait for the same files during a step, so ask again after each.
    pub fn next(
        &mut self,
        pending: &Pending,
        jobs: &Jobs,
        notes: &NotesTable,
    ) -> Option<Comparison> {
        let list = pending.list()?;
        let mut open = pending.jobs(jobs).into_iter();
        open.find_map(|(job, task)| {
            let is_reduced_here = matches!(pending.arrival, Arrival::Ran(_)) && task.is_none();
            let has_folder = is_reduced_here || jobs.get(&job)?.spec().folder.is_some();
            if !has_folder || pending.misses.contains_key(&job) {
                return None;
            }
            let key = match jobs.parent_of(&job) {
                Some(parent) => (parent, Role::Reduction),
                None if is_reduced_here => (job, Role::Reduction),
                None => (job, Role::Task),
            };
            let judge = match self.0.entry(key) {
                Occupied(known) => known.into_mut(),
                Vacant(new) => new.insert(Arc::new(Mutex::new(Judge::new(key, jobs, notes)?))),
            };
            Some(Comparison {
                job,
                judge: Arc::clone(judge),
                list,
                is_reduced_here,
            })
        })
    }

    /// Drops the judges of the jobs that have ended.
    pub fn sweep(&mut self, jobs: &Jobs) {
        self.0.retain(|(job, _), _| {
            jobs.get(job).is_some_and(|job| !job.is_over()) || jobs.is_reducing(job)
        });
    }
}

impl Judge {
    fn new((id, role): (JobId, Role), jobs: &Jobs, notes: &NotesTable) -> Option<Self> {
        let job = jobs.get(&id)?;
        let spec = job.spec();
        let (program, args) = match role {
            Role::Task => (spec.program, &spec.args),
            Role::Reduction => {
                let reduce = jobs.reduction(&id)?.spec();
                (reduce.program, &reduce.args)
            }
        };
        Some(Self {
            spec: spec.clone(),
            role,
            program,
            args: args.clone(),
            submitted: job.submitted_at(),
            origins: notes.of(&id).map(|it| it.origins).unwrap_or_default(),
            sight: None,
        })
    }

    /// Why a task that has left the files of this `list` has no result, if that is so.
    fn miss(&mut self, store: &Store, list: Output) -> io::Result<Option<String>> {
        let files = outlast(|| trees::read_folder(store, list))?;
        let written = files
            .entries()
            .iter()
            .filter_map(|(path, entry)| match entry {
                Entry::File(file) => Some((path.as_str(), file.content)),
                Entry::Link(_) | Entry::Folder => None,
            });
        let written: Written<'_> = written.collect();
        let Some(&text) = written.get(Lookups::FILE) else {
            return Ok(None);
        };
        let lookups = read_lookups(store, text)?;
        let sight = match self.sight.take() {
            Some(sight) => sight,
            None => self.look(store)?,
        };
        match self.sight.insert(sight) {
            Sight::Seen { folder, origin } => {
                if !(origin.inode).is_some_and(|inode| has_inode(&origin.path, inode)) {
                    return Err(io::Error::other(FOLDER_LOST));
                }
                // The reduce program of a native job does not see what that has sent.
                let flag = if self.spec.is_native() {
                    "-i {}:{}"
                } else {
                    "--send {}"
                };
                Ok(rules::miss(&mut **folder, &lookups, &written).map(|miss| miss.text(flag)))
            }
            // No client sees the lookups of a reduction.
            Sight::Unseen if self.role == Role::Reduction => Ok(unseen(&lookups)),
            Sight::Unseen => Ok(None),
        }
    }

    fn look(&self, store: &Store) -> io::Result<Sight> {
        if self.origins.is_empty() {
            return Ok(Sight::Unseen);
        }
        let text = outlast(|| store.get(self.origins.id, self.origins.len));
        let text = text.map_err(|_| io::Error::other(FOLDER_LOST))?;
        let origins: Vec<Origin> = serde_json::from_slice(&text)?;
        let origin = Origin::find(&origins, Origin::WORKING_FOLDER);
        let Some(origin) = origin.filter(|origin| origin.inode.is_some()).cloned() else {
            return Ok(Sight::Unseen);
        };
        let mut folder = Box::new(OwnerFolder::new(&origins, self.program, &self.args));
        folder.ignore_newer_than(self.submitted);
        if !self.spec.returns().is_empty() {
            let mut rows = sent::rows_of(store, &self.spec).map_err(io::Error::other)?;
            rows.resize(rows.len().max(1), BTreeMap::new());
            let paths = rows.iter().flat_map(|row| self.spec.returns_of(row));
            paths.flatten().for_each(|path| folder.add_output(path));
        }
        Ok(Sight::Seen { folder, origin })
    }
}

/// Why a reduce program has no result at a daemon that cannot see the folder, if that is so.
fn unseen(lookups: &Lookups) -> Option<String> {
    let path = rules::first_open(lookups)?;
    Some(format!(
        "it has looked for {path:?}, and this daemon cannot see what you have there: use a daemon \
         of your own user, or merge the fetched outputs with `pocketmesh exec`"
    ))
}
