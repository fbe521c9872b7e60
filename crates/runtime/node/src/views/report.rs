//! What became of each task of a job: `report.json`, and the failed tasks in a job's details.
//!
//! Their reader wants to know which tasks are in the result, which input a failed one had,
//! and what it said.

use crate::{
    blobs::trees,
    compute::{
        followed::Prefix,
        input_names::InputParts,
        job_notes::JobNotes,
        names::device_name,
        pins,
        results::{FilteredResults, ResultFilter, stderr_end, stdout_of},
    },
};
use pocketmesh_api::{FailedTask, InputPart, JobDetail, Report, ResultRow, TaskResult, TaskState};
use pocketmesh_blobs::Store;
use pocketmesh_local::{last_words::take_reason, outlast};
use pocketmesh_protocol::{FinalTask, Peer, compute::jobs::reduction::Reduction};
use pocketmesh_types::{
    BlobId, Exit, Fuel, Hash, JobId, JobSpec, Lookups, Output, PeerId, TaskIndex, limits,
};
use std::{
    collections::BTreeMap,
    fmt::Display,
    io::{self, BufRead},
};

/// The most failed tasks that are described.
const FAILED_MAX: usize = 1000;
/// The most tasks of a job that are listed one by one: enough for a task for each file.
const LISTED_MAX: TaskIndex = limits::SOURCES_PER_JOB_MAX as TaskIndex;
/// The most tasks of a job whose results are searched for failed ones, for its details. It takes
/// some 100 ms.
const SEARCHED_MAX: TaskIndex = 100_000;
/// The most tasks, and the most bytes in total, whose outputs a result folder has twice: joined,
/// and each by itself. *Guess*: what nobody minds on a phone.
const APART_TASKS_MAX: TaskIndex = 1000;
const APART_BYTES_MAX: u64 = 64 << 20;

/// Describes the tasks of one job. It knows what the event loop knows, so that the results can be
/// read elsewhere.
pub struct TaskLister {
    job: JobId,
    spec: JobSpec,
    /// The names of the input files.
    names: Output,
    finals: ResultFilter,
    /// Whether a reduce program has merged the outputs.
    is_reduced: bool,
    /// The names of the devices that have worked for a native job.
    devices: BTreeMap<PeerId, String>,
}

impl TaskLister {
    /// `None` if there is no such job.
    pub fn of(peer: &Peer, job: &JobId, notes: Option<&JobNotes>) -> Option<Self> {
        let jobs = peer.jobs();
        let view = jobs.get(job)?;
        let members = peer.fleet().listed().map(|member| member.peer);
        let workers = view
            .workers()
            .into_iter()
            .map(|it| it.worker)
            .chain(members);
        let devices = workers.filter(|_| view.spec().is_native());
        let merged = jobs.reduction(job).and_then(Reduction::outcome);
        Some(Self {
            job: *job,
            spec: view.spec().clone(),
            names: notes.map(|notes| notes.inputs.names()).unwrap_or_default(),
            finals: ResultFilter::finals(view.finals()),
            is_reduced: matches!(merged, Some(Ok(_))),
            devices: devices.map(|it| (it, device_name(peer, &it))).collect(),
        })
    }

    /// Selects the final results of the job.
    pub fn finals(&self) -> ResultFilter {
        self.finals.clone()
    }

    /// Adds to a report what has to be read from the results: every task, the fuel, the number of
    /// files, and the hash of the standard output. `hashed` may spare reading the beginning of that.
    pub fn complete(
        &self,
        mut report: Report,
        results: &FilteredResults,
        store: &Store,
        hashed: Prefix,
    ) -> Result<Report, String> {
        let mut listing = self.listing(store);
        let mut joined = JoinedOutput::default();
        let mut skipped = 0;
        // The lines of a shorter output have to be counted.
        let is_long = hashed.bytes.count() > APART_BYTES_MAX;
        if is_long && hashed.begins(results, &self.job).map_err(text)? {
            joined.hasher = hashed.bytes;
            skipped = hashed.tasks;
        }
        let mut fuel = 0u64;
        for (number, result) in results.of_job(&self.job).enumerate() {
            let result = result.map_err(text)?;
            let state = self.state_of(&result);
            let input = listing.add(&result, state);
            if let Some(outcome) = result.outcome {
                fuel = fuel.saturating_add(outcome.fuel.0);
                let files = outlast(|| trees::read_folder(store, outcome.files)).map_err(text)?;
                report.files += trees::count_left(&files);
                report.has_lookups |= files.entries().contains_key(Lookups::FILE);
                if !self.is_reduced {
                    // Opened in any case, to notice if it is gone.
                    let stdout = stdout_of(&result, store).map_err(text)?;
                    if number >= skipped {
                        joined.add(stdout).map_err(text)?;
                    }
                }
            }
            if state == TaskState::Failed && report.failed.len() < FAILED_MAX {
                report.failed.push(self.describe(&result, input, store));
            }
        }
        report.fuel = Fuel(fuel);
        report.results = listing.finish();
        if !self.is_reduced {
            report.outputs_apart = joined.is_unclear(self.spec.tasks);
            report.stdout = joined.finish();
        } else if report.stdout.len > 0 && !store.contains(report.stdout.id) {
            return Err("the merged output is missing".into());
        }
        Ok(report)
    }

    /// Adds to a job's details what has to be read from its final results, and the space that the
    /// job takes.
    pub fn complete_detail(
        &self,
        mut detail: JobDetail,
        results: &FilteredResults,
        store: &Store,
    ) -> io::Result<JobDetail> {
        if let Some(rows) = &mut detail.results {
            for result in results.of_job(&self.job) {
                let FinalTask { task, workers, .. } = result?;
                rows.push(ResultRow {
                    task: self.spec.index_of(task),
                    is_final: true,
                    workers,
                });
            }
            rows.sort_by_key(|row| row.task);
        }
        if detail.summary.failed_tasks > 0 && self.spec.tasks <= SEARCHED_MAX {
            detail.failed = self.failed(results, store)?;
        }
        detail.summary.disk = Some(store.pinned_bytes(&pins::owners_of(&self.job)));
        Ok(detail)
    }

    /// The first tasks that did not succeed.
    fn failed(&self, results: &FilteredResults, store: &Store) -> io::Result<Vec<FailedTask>> {
        let mut listing = self.listing(store);
        let mut failed = Vec::new();
        for result in results.of_job(&self.job) {
            let result = result?;
            if self.state_of(&result) == TaskState::Failed {
                let input = listing.input_of(result.task);
                failed.push(self.describe(&result, input, store));
            }
            if failed.len() == FAILED_MAX {
                break;
            }
        }
        Ok(failed)
    }

    fn listing(&self, store: &Store) -> Listing<'_> {
        Listing {
            spec: &self.spec,
            inputs: InputParts::open(store, self.spec.inputs, self.names),
            rows: Vec::new(),
            next: 0,
        }
    }

    fn state_of(&self, result: &FinalTask) -> TaskState {
        let succeeded = result.has_succeeded(&self.spec);
        match (succeeded, self.finals.has(result.task)) {
            (true, true) => TaskState::Final,
            (true, false) => TaskState::Held,
            (false, _) => TaskState::Failed,
        }
    }

    fn describe(&self, result: &FinalTask, input: Option<InputPart>, store: &Store) -> FailedTask {
        // It is gone if the owner has fetched the result and its space was needed.
        let stderr = stderr_end(result, store, FailedTask::STDERR_BYTES_MAX).unwrap_or_default();
        let mut stderr = String::from_utf8_lossy(&stderr).into_owned();
        let exit = result.outcome.map(|outcome| outcome.exit.to_string());
        let has_program_failed = (result.outcome).is_some_and(|it| !self.spec.is_success(it.exit));
        let exit = match (exit, &result.miss) {
            // The miss is the likely cause of the failure.
            (Some(exit), Some(miss)) if has_program_failed => Some(format!("{exit}; {miss}")),
            (_, Some(miss)) => Some(miss.clone()),
            (exit, None) => exit.or_else(|| take_reason(&mut stderr)),
        };
        FailedTask {
            index: self.spec.index_of(result.task),
            exit: exit.unwrap_or_else(|| "no device could finish it".into()),
            stderr,
            input,
            device: self.device_of(result),
        }
    }

    fn device_of(&self, result: &FinalTask) -> Option<String> {
        result.outcome.filter(|_| self.spec.is_native())?;
        let name_of = |id: &PeerId| self.devices.get(id).cloned().unwrap_or_else(|| id.short());
        Some(result.workers.first().map_or("self".into(), name_of))
    }
}

fn text(error: impl Display) -> String {
    error.to_string()
}

/// The list of a job's tasks, as far as it is written.
struct Listing<'a> {
    spec: &'a JobSpec,
    inputs: Option<InputParts>,
    rows: Vec<TaskResult>,
    /// The first task that is not listed yet.
    next: TaskIndex,
}

impl Listing<'_> {
    /// Adds a task, and those before it as missing. Returns its input, if it is listed or has
    /// failed.
    fn add(&mut self, result: &FinalTask, state: TaskState) -> Option<InputPart> {
        let task = result.task;
        if self.spec.tasks > LISTED_MAX {
            let has_failed = state == TaskState::Failed;
            return has_failed.then(|| self.input_of(task)).flatten();
        }
        self.skip_to(task);
        self.push(task, state, Some(result))
    }

    fn skip_to(&mut self, task: TaskIndex) {
        while self.next < task {
            self.push(self.next, TaskState::Missing, None);
        }
    }

    fn push(
        &mut self,
        task: TaskIndex,
        state: TaskState,
        result: Option<&FinalTask>,
    ) -> Option<InputPart> {
        let outcome = result.and_then(|result| result.outcome);
        let input = self.input_of(task);
        self.rows.push(TaskResult {
            index: self.spec.index_of(task),
            state,
            exit_code: match outcome.map(|outcome| outcome.exit) {
                Some(Exit::Code(code)) => Some(code),
                _ => None,
            },
            stdout: outcome.map_or(0, |outcome| outcome.stdout.len),
            trusted: result.and_then(|result| result.trusted),
            input: input.clone(),
        });
        self.next = task + 1;
        input
    }

    fn input_of(&mut self, task: TaskIndex) -> Option<InputPart> {
        self.inputs.as_mut()?.of(task)
    }

    /// Returns the list, with the tasks behind the last result.
    fn finish(mut self) -> Vec<TaskResult> {
        if self.spec.tasks <= LISTED_MAX {
            self.skip_to(self.spec.tasks);
        }
        self.rows
    }
}

/// The standard output of all tasks, joined.
#[derive(Default)]
struct JoinedOutput {
    hasher: blake3::Hasher,
    /// The number of tasks that wrote exactly one line.
    single_lines: u32,
}

impl JoinedOutput {
    fn add(&mut self, mut from: impl BufRead) -> io::Result<()> {
        let mut lines = 0;
        let mut is_whole = false;
        loop {
            let piece = from.fill_buf()?;
            let Some(last) = piece.last() else {
                break;
            };
            is_whole = *last == b'\n';
            lines += memchr::memchr_iter(b'\n', piece).count();
            self.hasher.update(piece);
            let len = piece.len();
            from.consume(len);
        }
        self.single_lines += u32::from(is_whole && lines == 1);
        Ok(())
    }

    /// Whether nobody can see which part is whose, and the outputs are small enough to be shown one
    /// by one. If each task wrote one line, the number of the line tells.
    fn is_unclear(&self, tasks: TaskIndex) -> bool {
        self.single_lines < tasks
            && (2..=APART_TASKS_MAX).contains(&tasks)
            && (1..=APART_BYTES_MAX).contains(&self.hasher.count())
    }

    fn finish(self) -> Output {
        Output {
            id: BlobId(Hash(*self.hasher.finalize().as_bytes())),
            len: self.hasher.count(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::compute::{pins::tests::job, results::Results};
    use pocketmesh_types::Outcome;
    use pocketmesh_types::{Bytes, RangeSet};

    /// Lists a job with the tasks 100 to 104, of which those with an outcome in `ended` have a
    /// result.
    fn listed(ended: &[(TaskIndex, Exit, &[u8])]) -> Vec<(u64, TaskState)> {
        let spec = JobSpec {
            tasks: 5,
            first_index: 100,
            ok_codes: vec![0, 10],
            ..job(0)
        };
        let mut finals = RangeSet::default();
        finals.insert(1);
        let lister = TaskLister {
            job: JobId::default(),
            spec,
            names: Output::default(),
            finals: ResultFilter::finals(&finals),
            is_reduced: false,
            devices: BTreeMap::new(),
        };
        let folder = tempfile::tempdir().expect("a folder");
        let store = Store::open(folder.path(), 1 << 20).expect("a store");
        let mut listing = lister.listing(&store);
        for &(task, exit, stderr) in ended {
            let result = result(task, exit, stderr);
            listing.add(&result, lister.state_of(&result));
            let failed = lister.describe(&result, None, &store);
            assert_eq!(failed.index, 100 + u64::from(task));
            assert_eq!(failed.stderr.as_bytes(), stderr);
        }
        let rows = listing.finish().into_iter();
        rows.map(|row| (row.index, row.state)).collect()
    }

    fn result(task: TaskIndex, exit: Exit, stderr: &[u8]) -> FinalTask {
        let outcome = Outcome {
            exit,
            fuel: Fuel(1),
            stdout: Output::of(b""),
            stderr: Output::of(stderr),
            files: Output::of(b""),
            files_bytes: 0,
        };
        FinalTask {
            task,
            outcome: Some(outcome),
            stdout: None,
            stderr: Some(Bytes(stderr.to_vec())),
            workers: Vec::new(),
            input_len: 0,
            trusted: None,
            miss: None,
        }
    }

    #[test]
    fn every_task_is_listed_by_the_number_that_its_program_saw() {
        let ended: [(TaskIndex, Exit, &[u8]); 3] = [
            (1, Exit::Code(10), b""),
            (2, Exit::Code(0), b"done\n"),
            (3, Exit::Code(7), b"row 17 has no date\n"),
        ];
        let expected = [
            (100, TaskState::Missing),
            (101, TaskState::Final),
            (102, TaskState::Held),
            (103, TaskState::Failed),
            (104, TaskState::Missing),
        ];
        assert_eq!(listed(&ended), expected);
    }

    #[test]
    fn outputs_are_told_apart_by_their_lines_if_each_has_one() {
        let is_unclear = |outputs: &[&str], tasks| {
            let mut joined = JoinedOutput::default();
            for output in outputs {
                joined.add(output.as_bytes()).expect("read");
            }
            let is_unclear = joined.is_unclear(tasks);
            assert_eq!(joined.finish(), Output::of(outputs.concat().as_bytes()));
            is_unclear
        };
        assert!(!is_unclear(&["1\n", "2\n"], 2));
        assert!(!is_unclear(&["one\ntask\n"], 1));
        assert!(!is_unclear(&["", ""], 2), "there is nothing to tell apart");
        for outputs in [["1\n2\n", "3\n"], ["1", "2\n"], ["", "2\n"]] {
            assert!(is_unclear(&outputs, 2), "{outputs:?}");
        }
        assert!(is_unclear(&["1\n", "2\n"], 3), "one has no result yet");
        assert!(!is_unclear(&["1\n2\n"], APART_TASKS_MAX + 1));
    }

    #[test]
    fn a_report_names_failed_tasks_and_what_they_said() {
        let folder = tempfile::tempdir().expect("a folder");
        let results = Results::new(folder.path().join("results"));
        let store = Store::open(folder.path().join("blobs"), 1 << 20).expect("a store");
        let lister = TaskLister {
            job: JobId::default(),
            spec: JobSpec {
                tasks: 2,
                first_index: 7,
                ..job(0)
            },
            names: Output::default(),
            finals: ResultFilter::all(),
            is_reduced: false,
            devices: BTreeMap::new(),
        };
        let ended = [
            result(0, Exit::Code(0), b""),
            result(1, Exit::Trap, b"wasm trap\n"),
        ];
        results.put(&lister.job, &ended).expect("put");
        let results = results.filtered(lister.finals());
        let failed = lister.failed(&results, &store).expect("read");
        let [failed] = &failed[..] else {
            panic!("one task failed: {failed:?}")
        };
        assert_eq!(failed.index, 8);
        assert_eq!(&*failed.exit, "trapped");
        assert_eq!(&*failed.stderr, "wasm trap\n");
    }
}
