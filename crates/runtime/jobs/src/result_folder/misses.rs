//! Judges the lookups of a job whose daemon cannot see the owner's folder: a custodian, or a system
//! service. specs/protocol/working-folder.md §3.

pub mod copy;

use crate::custody;
use copy::CopiedFolder;
use futures::StreamExt;
use pocketmesh_api::report::TaskState;
use pocketmesh_api::{Client, FailedTask, JobState, Report, ResultScope};
use pocketmesh_api::{result::LIST_FILES, task::LIST_ORIGINS};
use pocketmesh_cli::{context::Context, format::quantity, outcome::Error};
use pocketmesh_local::misses::{
    folder::OwnerFolder,
    rules::{self, Written},
};
use pocketmesh_types::{Lookups, Output};
use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

/// As many as a report lists.
const DESCRIBED_MAX: usize = 1000;

/// The tasks of one job that have missed something, and that its daemon takes for successes.
pub struct Misses {
    context: Context,
    /// The folder of `-o`.
    output: Option<PathBuf>,
    is_detached_step: bool,
    tasks: BTreeSet<u64>,
}

/// What is known of the folder in which a job was submitted.
enum Known {
    Owner(OwnerFolder),
    Copied(CopiedFolder),
}

impl Misses {
    pub fn new(context: &Context, output: Option<&Path>, is_detached_step: bool) -> Self {
        Self {
            context: context.clone(),
            output: output.map(Into::into),
            is_detached_step,
            tasks: BTreeSet::new(),
        }
    }

    pub fn is_empty(&self) -> bool {
        self.tasks.is_empty()
    }

    /// Whether the task with this `{index}` is one of them.
    pub fn has(&self, index: u64) -> bool {
        self.tasks.contains(&index)
    }

    /// Finds them, and makes the report count them as failed. Fails if a reduce program has merged
    /// their outputs.
    pub async fn judge(
        &mut self,
        client: &Client,
        which: ResultScope,
        report: &mut Report,
    ) -> Result<(), Error> {
        if !report.has_lookups {
            return Ok(());
        }
        let Some(mut known) = self.known(client, which, report).await? else {
            return Ok(());
        };
        let mut reasons = BTreeMap::new();
        let id = report.job.to_string();
        let mut lists = client.call(LIST_FILES, (&id, which)).await?;
        while let Some(list) = lists.next().await.transpose()? {
            let written = list.files.iter().map(|file| {
                let content = Output {
                    id: file.blob,
                    len: file.len,
                };
                (file.path.as_str(), content)
            });
            let lookups = list.lookups.as_ref();
            if let Some(reason) = lookups.and_then(|all| known.miss(all, &written.collect())) {
                self.tasks.insert(list.index);
                if reasons.len() < DESCRIBED_MAX {
                    reasons.insert(list.index, reason);
                }
            }
        }
        // A job in which a task has failed is not merged.
        let is_merged = report.reduce.is_some() && !report.provisional;
        match reasons.first_key_value() {
            None => Ok(()),
            Some((index, reason)) if is_merged && report.failed.is_empty() => Err(Error::failed(
                format!("the job has no result, because of task {index}: {reason}"),
            )),
            Some(_) => {
                self.amend(report, reasons);
                Ok(())
            }
        }
    }

    /// `None` if the daemon has judged the tasks.
    async fn known(
        &self,
        client: &Client,
        which: ResultScope,
        report: &Report,
    ) -> Result<Option<Known>, Error> {
        if self.is_detached_step {
            return CopiedFolder::open().map(|copy| Some(Known::Copied(copy)));
        }
        let id = report.job.to_string();
        let origins = match self.context.custodian {
            Some(_) => custody::noted_origins(&self.context, report.job),
            None => client.call(LIST_ORIGINS, &id).await?,
        };
        let is_seen = origins.iter().any(|origin| origin.inode.is_some());
        if is_seen && self.context.custodian.is_none() {
            return Ok(None);
        }
        // Without an origin, the current folder counts: people fetch where they submit.
        let mut owner = OwnerFolder::new(&origins, report.program, &report.args);
        owner.ignore_newer_than(report.created);
        if let Some(output) = &self.output {
            owner.add_output(std::path::absolute(output).map_err(Error::failed)?);
        }
        if report.returns_since.is_some() {
            let mut lists = client.call(LIST_FILES, (&id, which)).await?;
            while let Some(list) = lists.next().await.transpose()? {
                for path in list.returned {
                    owner.add_output(path);
                }
            }
        }
        Ok(Some(Known::Owner(owner)))
    }

    fn amend(&self, report: &mut Report, mut reasons: BTreeMap<u64, String>) {
        // The miss is the likely cause of such a failure.
        for task in &mut report.failed {
            if let Some(reason) = reasons.remove(&task.index) {
                task.exit += &format!("; {reason}");
            }
        }
        let mut inputs = BTreeMap::new();
        for task in (report.results.iter_mut()).filter(|task| self.has(task.index)) {
            task.state = TaskState::Failed;
            inputs.insert(task.index, task.input.clone());
        }
        let missed = reasons.into_iter().map(|(index, reason)| FailedTask {
            index,
            exit: reason,
            stderr: String::new(),
            input: inputs.remove(&index).flatten(),
            device: None,
        });
        report.failed.extend(missed);
        report.failed.sort_by_key(|task| task.index);
        report.failed.truncate(DESCRIBED_MAX);
        if report.state == JobState::Complete {
            let tasks = quantity::count(self.tasks.len() as u64, "task");
            report.state = JobState::Partial;
            report.message = format!("{tasks} of {} missed files of yours", report.tasks);
        }
    }
}

impl Known {
    /// Why a task with these lookups has no result, if that is so.
    fn miss(&mut self, lookups: &Lookups, written: &Written<'_>) -> Option<String> {
        match self {
            Self::Owner(owner) => Some(rules::miss(owner, lookups, written)?.text("--send {}")),
            Self::Copied(copy) => copy.miss(lookups),
        }
    }
}
