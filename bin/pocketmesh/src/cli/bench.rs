//! `bench` and `bench compare`, as clap parses them.

use clap::{Args, Subcommand, value_parser};
use pocketmesh_bench::{Sizes, Work};
use pocketmesh_cli::args::path;
use std::path::PathBuf;
use std::time::Duration;

/// `bench`
#[derive(Debug, Args)]
#[command(args_conflicts_with_subcommands = true)]
pub struct Bench {
    #[command(subcommand)]
    pub command: Option<BenchCommand>,
    #[command(flatten)]
    pub load: Load,
    /// Use replicas instead of audits: K workers run each task
    #[arg(long, value_name = "K", value_parser = value_parser!(u8).range(1..))]
    pub replicas: Option<u8>,
    /// Let the requester run tasks itself, as `run` does without --mesh
    #[arg(long, conflicts_with = "replicas")]
    pub local: bool,
}

/// The commands below `bench`.
#[derive(Debug, Subcommand)]
pub enum BenchCommand {
    /// Time pocketmesh and another system in turn, and print the ratios
    Compare(Compare),
}

/// `bench compare`
#[derive(Debug, Args)]
pub struct Compare {
    /// The other system's script, from the source code
    #[arg(default_value = "crates/checks/bench/peers/bench_ray.py")]
    #[arg(value_parser = path())]
    pub script: PathBuf,
    /// The Python that has the other system installed
    #[arg(long, value_name = "PATH", default_value = "python3")]
    #[arg(value_parser = path())]
    pub python: PathBuf,
    /// How often each system runs each work
    #[arg(long, value_name = "N", default_value_t = 3,
        value_parser = value_parser!(u16).range(1..))]
    pub rounds: u16,
    /// Discard a pair of runs if other processes used more than this many cores
    #[arg(long, value_name = "CORES", default_value_t = 0.3)]
    pub others_max: f64,
    #[command(flatten)]
    pub load: Load,
}

/// What a benchmark runs.
#[derive(Debug, Args)]
pub struct Load {
    /// What to measure; there are also primes-fine, mandel-scalar, stall, liar, growth, auction
    /// and idle
    #[arg(
        long,
        value_delimiter = ',',
        default_value = "noop,latency,primes,mandel,data,failure"
    )]
    pub works: Vec<Work>,
    /// The number of workers, with one core each; failure, stall and liar start at least 4, and
    /// idle 8
    #[arg(long, value_name = "N", default_value_t = 2,
        value_parser = value_parser!(u16).range(2..=64))]
    pub workers: u16,
    /// The tasks of noop; growth has 100 times as many
    #[arg(long, value_name = "N", default_value_t = 10_000,
        value_parser = value_parser!(u32).range(1..=100_000))]
    tasks: u32,
    /// The jobs in each half of latency and of auction; the mesh takes 60 jobs a minute
    #[arg(long, value_name = "N", default_value_t = 25,
        value_parser = value_parser!(u32).range(1..=10_000))]
    latency_tasks: u32,
    /// The tasks of primes and mandel; primes-fine and liar have 100 times as many
    #[arg(long, value_name = "N", default_value_t = 200,
        value_parser = value_parser!(u32).range(1..=200))]
    cpu_tasks: u32,
    /// The tasks of data, with 4 MiB each
    #[arg(long, value_name = "N", default_value_t = 64,
        value_parser = value_parser!(u32).range(1..=256))]
    data_tasks: u32,
    /// How long idle watches, after a quarter of that time for joining
    #[arg(long, value_name = "SECONDS", default_value_t = 1200,
        value_parser = value_parser!(u64).range(1..=86_400))]
    idle_seconds: u64,
}

impl Load {
    /// The numbers of tasks.
    pub fn sizes(&self) -> Sizes {
        Sizes {
            noop: self.tasks,
            latency: self.latency_tasks,
            cpu: self.cpu_tasks,
            data: self.data_tasks,
            idle: Duration::from_secs(self.idle_seconds),
        }
    }
}
