//! Runs one work on a mesh, checks its outputs, and computes its figures.

use crate::job::{DATA_BYTES, Program, Reference};
use crate::meter::{self, Meter, Usage};
use crate::timeline::{Span, Timeline};
use crate::{Policy, Sizes, Work, idle, median};
use anyhow::{Context, Result, ensure};
use rustix::process::{Pid, Signal, kill_process};
use serde::Deserialize;
use serde_json::{Value, json};
use sha2::{Digest, Sha256};
use std::fs;
use std::ops::Range;
use std::path::Path;
use std::process::Stdio;
use std::time::{Duration, Instant, UNIX_EPOCH};
use tokio::io::AsyncReadExt;
use tokio::process::Command;
use tokio::time::timeout;

/// How many times more tasks `primes-fine` has than `primes`, and `growth` than `noop`.
const SCALE: u32 = 100;
const PRIMES: Program = Program::Primes(140_000);
const PRIMES_FINE: Program = Program::Primes(140_000 / SCALE);
/// Runs of the baseline of `growth`. One takes a third of a second, and says little.
const SHORT_RUNS: usize = 9;
/// When a worker fails, as a share of the undisturbed makespan.
const FAULT_AT: f64 = 0.4;
/// A job that takes longer hangs. Measured: the longest takes four minutes on two cores.
const JOB_WITHIN: Duration = Duration::from_secs(30 * 60);
/// The pause after a job for each worker, in which its payments end. Guess.
const PAUSE_PER_WORKER: Duration = Duration::from_millis(10);
/// The name of the result folder.
const RESULT: &str = "result";

/// A fresh mesh, on which one work can be measured.
///
/// Its daemons must be children of this process, so that their processor time counts.
#[derive(Debug)]
pub struct Bench<'a> {
    /// The `pocketmesh` binary.
    pub binary: &'a Path,
    /// The folder of all data folders. Programs, inputs and results go there too.
    pub scratch: &'a Path,
    pub requester_dir: &'a Path,
    pub requester_pid: u32,
    /// Each worker runs one task at a time.
    pub worker_pids: &'a [u32],
    pub policy: Policy,
}

/// The part of `report.json` that becomes figures. Times are Unix milliseconds.
#[derive(Deserialize)]
struct Report {
    created: f64,
    finished: f64,
    cost: Value,
}

/// One `run` command, timed and checked.
struct Run {
    usage: Usage,
    /// From the job's submission until all results were final.
    job_s: f64,
    /// From then until the command ended.
    write_s: f64,
    figures: Value,
}

/// A signal for the first worker, some time after a command starts.
struct Fault {
    signal: Signal,
    after: Duration,
}

impl Bench<'_> {
    /// Returns the figures of `work` as a JSON object. Wrong outputs are no error: they make its
    /// field `right` false.
    pub async fn measure(mut self, work: Work, sizes: Sizes) -> Result<Value> {
        meter::keep_descendants()?;
        let (program, tasks) = match work {
            Work::Noop | Work::Growth => (Program::Noop, sizes.noop),
            Work::Idle => return self.idle(sizes.idle).await,
            Work::Latency | Work::Auction => (Program::Noop, sizes.latency),
            Work::Primes | Work::Failure | Work::Stall => (PRIMES, sizes.cpu),
            Work::PrimesFine | Work::Liar => (PRIMES_FINE, sizes.cpu * SCALE),
            Work::Mandel => (Program::Mandel, sizes.cpu),
            Work::MandelScalar => (Program::MandelScalar, sizes.cpu),
            Work::Data => (Program::Data, sizes.data),
        };
        // A warm-up would expose the liar before the clock runs.
        if work != Work::Liar {
            self.warm_up(program).await?;
        }
        let mut figures = match work {
            Work::Latency => self.latency(tasks).await?,
            Work::Auction => self.auction(tasks).await?,
            Work::Failure => self.disturb(tasks, Signal::KILL).await?,
            Work::Stall => self.disturb(tasks, Signal::STOP).await?,
            Work::Growth => self.growth(tasks).await?,
            _ => self.run(program, tasks, None).await?.figures,
        };
        figures["workers"] = self.worker_pids.len().into();
        Ok(figures)
    }

    /// Lets the peers compile the program. The other systems start warm too.
    async fn warm_up(&self, program: Program) -> Result<()> {
        // No measured input may be in a blob store already.
        let first = match program {
            Program::Noop | Program::Data => u32::MAX / 2,
            _ => 0,
        };
        let tasks = first..first + self.worker_pids.len() as u32;
        finish(self.command(program, tasks, &[])?).await.map(drop)
    }

    async fn latency(&self, tasks: u32) -> Result<Value> {
        let mut printed_ms = Vec::new();
        let mut ended_ms = Vec::new();
        let mut folder_ms = Vec::new();
        let mut right = true;
        let meter = Meter::start()?;
        for index in 0..2 * tasks {
            let to_folder = index >= tasks;
            let flags: &[_] = if to_folder { &["-o", RESULT] } else { &[] };
            let command = self.command(Program::Noop, index..index + 1, flags)?;
            let started = Instant::now();
            let (mut output, printed) = finish_timed(command).await?;
            let ms = started.elapsed().as_secs_f64() * 1e3;
            if to_folder {
                folder_ms.push(ms);
                output = self.take_result()?.0;
            } else {
                printed_ms.push((printed - started).as_secs_f64() * 1e3);
                ended_ms.push(ms);
            }
            right &= output == Program::Noop.output(index);
        }
        let mut figures = meter.stop()?.figures();
        printed_ms.sort_by(f64::total_cmp);
        ended_ms.sort_by(f64::total_cmp);
        folder_ms.sort_by(f64::total_cmp);
        figures["tasks"] = tasks.into();
        figures["right"] = right.into();
        figures["p50_ms"] = median(&printed_ms).into();
        figures["p99_ms"] = printed_ms[printed_ms.len() * 99 / 100].into();
        figures["ended_p50_ms"] = median(&ended_ms).into();
        figures["folder_p50_ms"] = median(&folder_ms).into();
        Ok(figures)
    }

    async fn idle(&self, time: Duration) -> Result<Value> {
        let pids = [&[self.requester_pid], self.worker_pids].concat();
        let mut figures = idle::measure(&pids, "lo", time).await?;
        figures["workers"] = self.worker_pids.len().into();
        figures["right"] = true.into();
        Ok(figures)
    }

    async fn auction(&mut self, jobs: u32) -> Result<Value> {
        let workers = self.worker_pids.len();
        let meter = Meter::start()?;
        // A job with replicas never gets a standing lease. With a task for each worker, its auction
        // waits for all of them.
        self.policy = Policy::Replicas(2);
        let (auctions, auctions_right) = self.one_by_one(jobs, workers as u32).await?;
        self.policy = Policy::Audits;
        let (repeats, repeats_right) = self.one_by_one(jobs, 1).await?;
        let mut figures = Timeline::read(self.scratch)?.figures(workers, &auctions, &repeats);
        figures["others_cores"] = meter.stop()?.others_cores.into();
        figures["right"] = (auctions_right && repeats_right).into();
        Ok(figures)
    }

    /// Runs jobs of no-ops. Returns when each ran, and whether all outputs were right.
    async fn one_by_one(&self, jobs: u32, tasks: u32) -> Result<(Vec<Span>, bool)> {
        let mut spans = Vec::new();
        let mut right = true;
        let expected = Program::Noop.reference(tasks)?.output;
        for _ in 0..jobs {
            let start = UNIX_EPOCH.elapsed()?;
            let output = finish(self.command(Program::Noop, 0..tasks, &[])?).await?;
            right &= output == expected;
            tokio::time::sleep(PAUSE_PER_WORKER * self.worker_pids.len() as u32).await;
            spans.push(start..UNIX_EPOCH.elapsed()?);
        }
        Ok((spans, right))
    }

    async fn disturb(&self, tasks: u32, signal: Signal) -> Result<Value> {
        let calm = self.run(PRIMES, tasks, None).await?;
        let after = Duration::from_secs_f64(FAULT_AT * calm.usage.s);
        let mut run = self
            .run(PRIMES, tasks, Some(Fault { signal, after }))
            .await?;
        // A frozen worker would delay the end of the mesh.
        self.signal(Signal::KILL)?;
        // A job that ended before the fault says nothing about it.
        if run.job_s > after.as_secs_f64() {
            run.figures["ratio"] = (run.usage.s / calm.usage.s).into();
            run.figures["job_ratio"] = (run.job_s / calm.job_s).into();
        }
        Ok(run.with_baseline(calm))
    }

    async fn growth(&self, tasks: u32) -> Result<Value> {
        let small = self.median_run(Program::Noop, tasks).await?;
        let before = meter::disk_bytes(self.requester_dir) as f64;
        let mut large = self.run(Program::Noop, tasks * SCALE, None).await?;
        let grown = meter::disk_bytes(self.requester_dir) as f64 - before;
        let outputs = Program::Noop.output(0).len() as f64 * f64::from(tasks * SCALE);
        large.figures["rss_MiB"] = meter::peak_rss_mib(self.requester_pid)?.into();
        large.figures["disk_MB"] = ((grown - outputs) / 1e6).into();
        large.figures["write_ratio"] = (large.write_s / large.job_s).into();
        large.figures["rate_ratio"] = (f64::from(SCALE) * small.job_s / large.job_s).into();
        Ok(large.with_baseline(small))
    }

    /// The run with the median `job_s`. It is right only if all runs were.
    async fn median_run(&self, program: Program, tasks: u32) -> Result<Run> {
        let mut runs = Vec::new();
        for _ in 0..SHORT_RUNS {
            runs.push(self.run(program, tasks, None).await?);
        }
        let right = runs.iter().all(|run| run.figures["right"] == true);
        runs.sort_by(|a, b| a.job_s.total_cmp(&b.job_s));
        let mut median = runs.swap_remove(SHORT_RUNS / 2);
        median.figures["right"] = right.into();
        Ok(median)
    }

    async fn run(&self, program: Program, tasks: u32, fault: Option<Fault>) -> Result<Run> {
        let command = self.command(program, 0..tasks, &["-o", RESULT])?;
        let meter = Meter::start()?;
        tokio::select! {
            ended = finish(command) => drop(ended?),
            Err(error) = self.inject(fault) => return Err(error),
        }
        let ended_s = UNIX_EPOCH.elapsed()?.as_secs_f64();
        let usage = meter.stop()?;
        let (output, report) = self.take_result()?;
        let job_s = (report.finished - report.created) / 1e3;
        let write_s = ended_s - report.finished / 1e3;

        let Reference {
            output: expected,
            cpu_s: native_s,
        } = program.reference(tasks)?;
        let mut figures = self.rates(program, tasks, &usage, native_s)?;
        let size = expected.len() / tasks as usize;
        let pairs = output.chunks(size).zip(expected.chunks(size));
        figures["wrong"] = (tasks as usize - pairs.filter(|(a, b)| a == b).count()).into();
        figures["right"] = (output == expected).into();
        figures["sha256"] = hex::encode(Sha256::digest(&output)).into();
        figures["tasks"] = tasks.into();
        figures["job_s"] = job_s.into();
        figures["write_s"] = write_s.into();
        figures["executions_per_task"] = report.cost["all_per_result"].clone();
        figures["own_runs"] = report.cost["own_runs"].clone();
        figures["refuted"] = report.cost["refuted"].clone();
        Ok(Run {
            usage,
            job_s,
            write_s,
            figures,
        })
    }

    /// The figures of `usage`, and the rates that suit the program.
    fn rates(&self, program: Program, tasks: u32, usage: &Usage, native_s: f64) -> Result<Value> {
        let mut figures = usage.figures();
        let tasks_per_s = f64::from(tasks) / usage.s;
        match program {
            Program::Noop => {
                figures["tasks_per_s"] = tasks_per_s.into();
                figures["cpu_us_per_task"] = (usage.cpu_s * 1e6 / f64::from(tasks)).into();
            }
            Program::Data => {
                figures["MB_per_s"] = (2.0 * DATA_BYTES as f64 * tasks_per_s / 1e6).into();
            }
            Program::Primes(_) | Program::Mandel | Program::MandelScalar => {
                let useful_s = native_s * self.policy.redundancy();
                let cores = self
                    .worker_pids
                    .len()
                    .min(std::thread::available_parallelism()?.get());
                figures["native_serial_cpu_s"] = native_s.into();
                figures["efficiency"] = (useful_s / (usage.s * cores as f64)).into();
                figures["cpu_efficiency"] = (useful_s / usage.cpu_s).into();
            }
        }
        Ok(figures)
    }

    async fn inject(&self, fault: Option<Fault>) -> Result<()> {
        let Some(fault) = fault else { return Ok(()) };
        tokio::time::sleep(fault.after).await;
        self.signal(fault.signal)
    }

    fn signal(&self, signal: Signal) -> Result<()> {
        let worker = self
            .worker_pids
            .first()
            .and_then(|&pid| Pid::from_raw(pid.cast_signed()));
        Ok(kill_process(
            worker.context("the mesh has no worker")?,
            signal,
        )?)
    }

    fn command(&self, program: Program, tasks: Range<u32>, flags: &[&str]) -> Result<Command> {
        let mut command = Command::new(self.binary);
        command
            .current_dir(self.scratch)
            .arg("--data-dir")
            .arg(self.requester_dir);
        command.arg("run").args(self.policy.flags()).args(flags);
        command.args(program.prepare(tasks, self.scratch)?.split(' '));
        Ok(command)
    }

    /// Reads the output and the report, and removes the result folder.
    fn take_result(&self) -> Result<(Vec<u8>, Report)> {
        let folder = self.scratch.join(RESULT);
        let output = fs::read(folder.join("stdout"))?;
        let report = serde_json::from_slice(&fs::read(folder.join("report.json"))?)?;
        fs::remove_dir_all(folder)?;
        Ok((output, report))
    }
}

impl Run {
    /// The figures of a run that is compared with an earlier one. Both must be right and quiet.
    fn with_baseline(self, baseline: Self) -> Value {
        let mut figures = self.figures;
        figures["others_cores"] = self
            .usage
            .others_cores
            .max(baseline.usage.others_cores)
            .into();
        figures["right"] = json!(figures["right"] == true && baseline.figures["right"] == true);
        figures["baseline"] = baseline.figures;
        figures
    }
}

/// Runs a command that must succeed, and returns its standard output.
pub async fn finish(command: Command) -> Result<Vec<u8>> {
    Ok(finish_timed(command).await?.0)
}

/// The same, and when the last byte of that output arrived.
async fn finish_timed(mut command: Command) -> Result<(Vec<u8>, Instant)> {
    let name = command.as_std().get_program().display().to_string();
    command.stdin(Stdio::null()).kill_on_drop(true);
    let spawned = command
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn();
    let mut child = spawned.with_context(|| format!("cannot start {name}"))?;
    let mut stdout = child.stdout.take().context("its output is a pipe")?;
    let mut output = Vec::new();
    let mut printed = Instant::now();
    let reading = async {
        while stdout.read_buf(&mut output).await? > 0 {
            printed = Instant::now();
        }
        Ok(())
    };
    let running = async { tokio::try_join!(child.wait_with_output(), reading) };
    let (ended, ()) = timeout(JOB_WITHIN, running)
        .await
        .context("the job takes too long; try fewer tasks")??;
    let stderr = String::from_utf8_lossy(&ended.stderr);
    let reason = stderr.lines().last().unwrap_or_default();
    ensure!(
        ended.status.success(),
        "{name} ended with {}: {reason}",
        ended.status
    );
    Ok((output, printed))
}
