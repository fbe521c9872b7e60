//! The commands for submitted jobs, as clap parses them.

use super::Task;
use clap::{Args, Subcommand};
use std::path::PathBuf;

/// `job`
#[derive(Debug, Subcommand)]
pub enum Job {
    /// List all jobs, newest first
    List {
        /// Show also how much of the disk is kept because of each job
        #[arg(long)]
        wide: bool,
    },
    /// Show everything about a job
    Describe {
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
        #[arg(short, long, value_name = "DIR")]
        output: Option<PathBuf>,
    },
    /// Stop a job
    Stop {
        /// The job's id, or at least its first six digits
        job: String,
    },
    /// Run a job again with the same input
    Rerun(Box<Rerun>),
    /// Remove jobs that have ended, with their results
    ///
    /// Results that were fetched are removed after a day, and others after a month. The
    /// configuration can change both.
    Rm {
        /// The jobs' ids, or at least the first six digits of each
        #[arg(required = true, value_name = "JOB")]
        jobs: Vec<String>,
    },
}

/// `job rerun`
#[derive(Debug, Args)]
pub struct Rerun {
    /// The job's id, or at least its first six digits
    pub job: String,
    /// Run this program instead of the job's own
    #[arg(value_name = "PROG.wasm")]
    pub program: Option<PathBuf>,
    /// Run only the tasks that failed or have no result, and take over the other results
    #[arg(long)]
    pub failed: bool,
    /// Write the result to this folder, which must be empty or new
    #[arg(short, long, value_name = "DIR", conflicts_with = "detach")]
    pub output: Option<PathBuf>,
    /// Submit the job and return at once
    #[arg(long)]
    pub detach: bool,
    #[command(flatten)]
    pub task: Task,
}
