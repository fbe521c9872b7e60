//! The commands for submitted jobs, as clap parses them.

use clap::{Args, Subcommand};
use pocketmesh_cli::{args::path, format::quantity};
use pocketmesh_jobs::args::{Layout, Privacy, Submitting, Task};
use pocketmesh_types::{Credits, JobId};
use std::path::PathBuf;

/// `job`
#[derive(Debug, Subcommand)]
pub enum Job {
    /// Run the job in a file, or several steps one after the other
    ///
    /// The file is TOML, and its keys are the flags of `run`. `run --dry-run` prints one. Paths in
    /// it are relative to its folder. With --detach, your daemon or a custodian runs the steps.
    Submit(Submit),
    /// Print the JSON schema of job files, for editors
    Schema,
    /// Follow a job to its end and fetch its result, as `run` does
    Watch {
        /// The job's id, or at least its first six digits
        job: String,
        /// Write the result to this folder, which must be empty or new
        #[arg(short, long, value_name = "DIR", value_parser = path())]
        output: Option<PathBuf>,
        #[command(flatten)]
        layout: Layout,
    },
    /// Print what the tasks have written
    ///
    /// A task in the sandbox appears when its result is final, and a native task while it runs.
    Logs(Logs),
    /// List each run of a native job's tasks, with its device, time, memory and end
    Attempts(Attempts),
    /// Show what happened to a job, and when
    ///
    /// The daemon keeps the latest events of each job until it stops.
    History {
        /// The job's id, or at least its first six digits
        job: String,
    },
    /// List all jobs, newest first
    List {
        /// Also show the disk space that each job uses
        #[arg(long)]
        wide: bool,
        /// Has no effect: people type it out of habit, as in `docker ps -a`
        #[arg(short, long, hide = true)]
        all: bool,
    },
    /// Show everything about a job
    Describe {
        /// The job's id, or at least its first six digits
        job: String,
    },
    /// Show how a job found its workers, who bid what, who checked whom, and who was paid
    Story {
        /// The job's id, or at least its first six digits
        job: String,
    },
    /// Ask the connected peers why they work for a job, or do not
    ///
    /// They learn what an offer would tell them: the job's id, limits and prices, and the hash of
    /// its program.
    Explain {
        /// The job's id, or at least its first six digits
        job: String,
    },
    /// Fetch a job's result; while the job runs, what is final so far
    Get {
        /// The job's id, or at least its first six digits
        job: String,
        /// Write the result to this folder, which must be empty or new
        ///
        /// The folder gets the standard output, the report, and under tasks/INDEX/ each task's
        /// files from /out and what failed tasks wrote to standard error. Without this flag,
        /// standard output is printed.
        #[arg(short, long, value_name = "DIR", value_parser = path())]
        output: Option<PathBuf>,
        #[command(flatten)]
        layout: Layout,
    },
    /// Pause a job: start no new tasks until `job resume`
    ///
    /// Tasks that are under way are finished and audited. The pause outlasts a restart of the
    /// daemon. A deadline still holds.
    Pause {
        /// The job's id, or at least its first six digits
        job: String,
    },
    /// Continue a paused job, or change the budget of a running one
    Resume {
        /// The job's id, or at least its first six digits
        job: String,
        /// The most to spend in all, including the cost so far, in nano-credits
        #[arg(long, value_name = "X", value_parser = quantity::amount)]
        budget: Option<Credits>,
    },
    /// Stop a job, and keep the results that were delivered
    ///
    /// The command waits for their audits, which go on if you interrupt it. Native tasks get
    /// SIGTERM, and 10 seconds to end. Their output, files and checkpoints are kept.
    Stop {
        /// The job's id, or at least its first six digits
        job: String,
        /// Drop the results that wait for their audits, even paid ones, and kill native tasks
        #[arg(long)]
        now: bool,
    },
    /// Run a job again with the same input
    Rerun(Box<Rerun>),
    /// Remove jobs that have ended, with their results
    ///
    /// The daemon removes a result when it has run for a month since the job's end, or for a day
    /// since the result was fetched. The configuration can change both. Of the fetched results, it
    /// keeps only the last 256.
    Rm {
        /// The jobs' ids, or at least the first six digits of each
        #[arg(required = true, value_name = "JOB")]
        jobs: Vec<String>,
    },
}

/// `job submit`
#[derive(Debug, Args)]
pub struct Submit {
    /// The job file
    #[arg(value_name = "FILE.toml", value_parser = path())]
    pub file: PathBuf,
    /// Write the result of the last step to this folder, which must be empty or new
    #[arg(short, long, value_name = "DIR", conflicts_with_all = ["detach", "id_only"])]
    #[arg(value_parser = path())]
    pub output: Option<PathBuf>,
    /// Begin with this step, because the results of those before it are there already
    #[arg(long, value_name = "N", default_value_t = 1)]
    pub from: usize,
    /// Hand all steps to this device, as `run --custodian` does
    #[arg(long, value_name = "NAME")]
    pub custodian: Option<String>,
    /// Set by a daemon that runs detached steps: their id
    #[arg(long, hide = true)]
    pub handed_over: Option<JobId>,
    #[command(flatten)]
    pub submitting: Submitting,
}

/// `job logs`
#[derive(Debug, Args)]
pub struct Logs {
    /// The job's id, or at least its first six digits
    pub job: String,
    /// Print further output until the job ends; that of native tasks as it is written
    #[arg(short, long)]
    pub follow: bool,
    /// Print only this task, without its number before each line
    #[arg(long, value_name = "N")]
    pub task: Option<u64>,
}

/// `job attempts`
#[derive(Debug, Args)]
pub struct Attempts {
    /// The job's id, or at least its first six digits
    pub job: String,
    /// Only those at this task
    #[arg(long, value_name = "N")]
    pub task: Option<u64>,
    /// Write the output and the files of each attempt to this folder, which must be empty or new
    #[arg(short, long, value_name = "DIR", value_parser = path())]
    pub output: Option<PathBuf>,
}

/// `job rerun`
#[derive(Debug, Args)]
pub struct Rerun {
    /// The job's id, or at least its first six digits
    pub job: String,
    /// Run this program or script instead of the job's own
    #[arg(value_name = "PROGRAM", value_parser = path())]
    pub program: Option<PathBuf>,
    /// Put a file or folder under /in, in place of one that the job has there; can be repeated
    #[arg(short, long, value_name = "SRC:DST", value_parser = path())]
    pub input: Vec<PathBuf>,
    /// Send this file or folder too, as for `run`; only for a sandboxed job; can be repeated
    #[arg(long, value_name = "PATH", value_parser = path())]
    pub send: Vec<PathBuf>,
    /// Take the job's program or script, and its files for /in, as they are now
    ///
    /// If any of them has changed, the command needs this flag or --unchanged. With --failed, it
    /// also needs this flag if sent files have changed.
    #[arg(long)]
    pub changed: bool,
    /// Take them as they were when the job began
    #[arg(long, conflicts_with = "changed")]
    pub unchanged: bool,
    /// Run only the tasks that failed or have no result, and take over the other results
    ///
    /// If only the reduce program has failed, only that runs again.
    #[arg(long)]
    pub failed: bool,
    /// How many outputs one run of the reduce program reads, as for `run` [default: as in the old
    /// job]
    #[arg(long, value_name = "N|all", value_parser = quantity::fan_in)]
    pub fan_in: Option<u32>,
    /// The most to spend on the new job, in nano-credits [default: the old job's budget]
    #[arg(long, value_name = "X", value_parser = quantity::amount)]
    pub budget: Option<Credits>,
    /// Write the result to this folder, which must be empty or new
    #[arg(short, long, value_name = "DIR", conflicts_with = "detach")]
    #[arg(value_parser = path())]
    pub output: Option<PathBuf>,
    /// Submit the job and return at once
    #[arg(long)]
    pub detach: bool,
    #[command(flatten)]
    pub layout: Layout,
    #[command(flatten)]
    pub privacy: Privacy,
    #[command(flatten)]
    pub trusted: pocketmesh_jobs::args::TrustedWorkers,
    #[command(flatten)]
    pub task: Task,
    #[command(flatten)]
    pub command: pocketmesh_jobs::args::NativeRerun,
}
