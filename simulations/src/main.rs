//! The simulator's command line.
//!
//! Only this file reads the machine's clock. The time that a run took is not part of its result.
#![expect(clippy::print_stdout, reason = "this is a command line")]

use anyhow::Context as _;
use clap::{Parser, Subcommand};
use pocketmesh_sim::{
    Plant, Report, Scenario, World, addresses, cliques, compare, favours, grid, plot,
    report::{RunInfo, number},
    speedup,
};
use std::{
    fs,
    path::{Path, PathBuf},
    process::ExitCode,
    time::Instant,
};

/// Runs the real protocol on thousands of simulated peers, in virtual time
#[derive(Parser)]
#[command(version)]
struct Cli {
    #[command(subcommand)]
    command: Command,
}

#[derive(Subcommand)]
enum Command {
    /// Run a scenario; the exit code is 1 if a checker found a violation or an expectation is not
    /// met
    Run {
        /// The scenario file, such as simulations/smoke.toml
        scenario: PathBuf,
        /// Seed for everything that is random
        #[arg(long, default_value_t = 1)]
        seed: u64,
        /// Write the report to this file, as JSON
        #[arg(long)]
        json: Option<PathBuf>,
        /// Draw the run into this file, as SVG
        #[arg(long)]
        svg: Option<PathBuf>,
        /// Plant a bug that a checker must find; `list` shows the names
        #[arg(long)]
        plant: Option<Plant>,
        /// Print what happened to this job; jobs are numbered from 0
        #[arg(long)]
        trace: Option<u32>,
        /// Run this many seeds, starting at --seed, and stop at the first that fails
        #[arg(long, default_value_t = 1)]
        seeds: u64,
    },
    /// Run every way to check results against every attacker; the exit code is 1 if a target is
    /// missed
    Grid {
        /// Simulate a tenth of the windows, to test a change quickly
        #[arg(long)]
        quick: bool,
        /// Seed for everything that is random
        #[arg(long, default_value_t = 1)]
        seed: u64,
        /// Write all rows to this file, as JSON
        #[arg(long)]
        json: Option<PathBuf>,
        /// Draw cost against error into this file, as SVG
        #[arg(long)]
        svg: Option<PathBuf>,
    },
    /// Print the wrong results in 1,000 that cheats get past cross-checks; the exit code is 1 if
    /// the target is missed
    CrossChecks {
        /// The number of jobs for each cell
        #[arg(long, default_value_t = 20_000, value_parser = clap::value_parser!(u32).range(1..))]
        jobs: u32,
    },
    /// The same with whole peers, and cheats that game the auction
    Cliques {
        /// The kinds of cheats [default: all]
        #[arg(value_enum, default_values_t = cliques::Attack::ALL, hide_default_value = true)]
        attacks: Vec<cliques::Attack>,
        /// The number of jobs for each kind of cheat
        #[arg(long, default_value_t = 1_000, value_parser = clap::value_parser!(u64).range(1..))]
        jobs: u64,
        /// The tasks of each job
        #[arg(long, default_value_t = 100, value_parser = clap::value_parser!(u32).range(1..))]
        tasks: u32,
    },
    /// The same among relays and cheats with many keys at one address, and the speed-ups there
    Addresses {
        /// The meshes in which wrong results are counted [default: all]
        #[arg(value_enum, default_values_t = addresses::Threat::ALL, hide_default_value = true)]
        threats: Vec<addresses::Threat>,
        /// The number of jobs for each of them, with 100 tasks each
        #[arg(long, default_value_t = 1_000, value_parser = clap::value_parser!(u64).range(1..))]
        jobs: u64,
        /// Take the mean of this many seeds for each speed-up
        #[arg(long, default_value_t = 10, value_parser = clap::value_parser!(u64).range(1..))]
        seeds: u64,
    },
    /// Print how long the jobs of members take on a busy mesh, beside those of fresh keys
    Favours(favours::Market),
    /// Print how much sooner a mesh ends a job than a laptop of four slots does
    Speedup {
        /// Take the mean of this many seeds for each cell
        #[arg(long, default_value_t = 5, value_parser = clap::value_parser!(u64).range(1..))]
        seeds: u64,
        /// How the workers are related
        #[arg(long, value_enum, default_value_t)]
        workers: speedup::Relation,
        #[command(flatten)]
        variation: speedup::Variation,
        /// Instead of the table, draw checked and trusted workers into this file, as SVG
        #[arg(long, conflicts_with_all = ["workers", "phones", "merged"])]
        svg: Option<PathBuf>,
    },
    /// Run one job each on random meshes of honest devices; the exit code is 1 if a mesh delays it
    NeverSlower {
        /// The number of meshes
        #[arg(long, default_value_t = 500)]
        scenes: u64,
    },
    /// Run years of storage while keepers come and go; the exit code is 1 at a violation
    Churn {
        /// The lockers for each row, which live five years; the rows of 6 of 18 get fewer
        #[arg(long, default_value_t = 400)]
        lockers: u64,
    },
    /// Compare the reports of two runs
    Compare {
        /// The first report, written by `run --json`
        before: PathBuf,
        /// The second report
        after: PathBuf,
    },
    /// List the scenarios and the planted bugs
    List {
        /// The folder with the scenario files
        #[arg(default_value = "simulations")]
        folder: PathBuf,
    },
}

fn main() -> anyhow::Result<ExitCode> {
    match Cli::parse().command {
        Command::Run {
            scenario,
            seed,
            json,
            svg,
            plant,
            trace,
            seeds,
        } => {
            for seed in seed..seed.saturating_add(seeds) {
                let (world, report) = run(&scenario, seed, plant, trace)?;
                world.trace.lines.iter().for_each(|line| print(line));
                print!("{}", report.table());
                if let Some(path) = &json {
                    write(path, &serde_json::to_string_pretty(&report)?)?;
                }
                if let Some(path) = &svg {
                    write(path, &plot::of(&world, &report.scenario))?;
                }
                if !report.passed() {
                    return Ok(ExitCode::FAILURE);
                }
            }
            Ok(ExitCode::SUCCESS)
        }
        Command::Grid {
            quick,
            seed,
            json,
            svg,
        } => {
            let size = if quick {
                grid::Size::QUICK
            } else {
                grid::Size::FULL
            };
            run_grid(size, seed, json.as_deref(), svg.as_deref())
        }
        Command::CrossChecks { jobs } => {
            let is_kept = grid::cross_checks::table(jobs, 1, print);
            Ok(ExitCode::from(u8::from(!is_kept)))
        }
        Command::Cliques {
            attacks,
            jobs,
            tasks,
        } => {
            let is_kept = cliques::table(&attacks, jobs, tasks, print)?;
            Ok(ExitCode::from(u8::from(!is_kept)))
        }
        Command::Addresses {
            threats,
            jobs,
            seeds,
        } => run_addresses(&threats, jobs, seeds),
        Command::Favours(market) => market.table(print).map(|()| ExitCode::SUCCESS),
        Command::Speedup {
            seeds,
            workers,
            variation,
            svg,
        } => run_speedup((workers, variation), seeds, svg.as_deref()).map(|()| ExitCode::SUCCESS),
        Command::NeverSlower { scenes } => {
            let survey = speedup::Survey::of(1..=scenes, print)?;
            println!("{survey:?} of {scenes} jobs");
            Ok(ExitCode::from(u8::from(!survey.has_passed())))
        }
        Command::Churn { lockers } => {
            pocketmesh_sim::churn::tables(lockers, |line| print(&line))?;
            Ok(ExitCode::SUCCESS)
        }
        Command::Compare { before, after } => {
            let read = |path: &Path| -> anyhow::Result<Report> {
                Ok(serde_json::from_str(&text_of(path)?)?)
            };
            print!("{}", compare::table(&read(&before)?, &read(&after)?));
            Ok(ExitCode::SUCCESS)
        }
        Command::List { folder } => list(&folder).map(|()| ExitCode::SUCCESS),
    }
}

fn print(line: &str) {
    println!("{line}");
}

fn run_addresses(threats: &[addresses::Threat], jobs: u64, seeds: u64) -> anyhow::Result<ExitCode> {
    let is_fast = addresses::speedups(seeds, print)?;
    println!();
    let is_kept = addresses::bounds(threats, jobs, print)?;
    Ok(ExitCode::from(u8::from(!is_fast || !is_kept)))
}

fn run_speedup(
    workers: (speedup::Relation, speedup::Variation),
    seeds: u64,
    svg: Option<&Path>,
) -> anyhow::Result<()> {
    match svg {
        Some(path) => write(path, &speedup::chart(seeds, print)?),
        None => speedup::table(workers, seeds, print),
    }
}

fn run_grid(
    size: grid::Size,
    seed: u64,
    json: Option<&Path>,
    svg: Option<&Path>,
) -> anyhow::Result<ExitCode> {
    let threads = std::thread::available_parallelism().map_or(1, usize::from);
    let rows = grid::run(
        &grid::cell::all(&grid::cell::SHARES),
        size,
        seed,
        threads,
        None,
    );
    println!("{}", grid::table::page(&rows, size, seed).trim_end());
    if let Some(path) = json {
        write(path, &grid::row::json(&rows)?)?;
    }
    if let Some(path) = svg {
        write(path, &grid::picture::draw(&rows, seed))?;
    }
    let is_kept = rows.iter().all(|row| row.broken().is_empty());
    Ok(if is_kept {
        ExitCode::SUCCESS
    } else {
        ExitCode::FAILURE
    })
}

fn run(
    path: &Path,
    seed: u64,
    plant: Option<Plant>,
    trace: Option<u32>,
) -> anyhow::Result<(World, Report)> {
    let scenario =
        Scenario::parse(&text_of(path)?).with_context(|| format!("{}", path.display()))?;
    let mut command = format!(
        "cargo run --release -p pocketmesh-sim -- run {} --seed {seed}",
        path.display()
    );
    if let Some(plant) = plant {
        command = format!("{command} --plant {}", plant.name());
    }
    let began = Instant::now();
    let mut world = World::new(scenario, seed, plant);
    world.trace.job = trace;
    world.run();
    let how = RunInfo {
        scenario: path
            .file_stem()
            .map(|stem| stem.to_string_lossy().into_owned())
            .unwrap_or_default(),
        command,
        took_s: began.elapsed().as_secs_f64(),
        rss_mib: peak_rss_mib(),
    };
    let report = Report::of(&world, how);
    Ok((world, report))
}

/// The peak memory of this process, in MiB; 0 if the system does not report it.
fn peak_rss_mib() -> f64 {
    let status = fs::read_to_string("/proc/self/status").unwrap_or_default();
    let line = status.lines().find_map(|line| line.strip_prefix("VmHWM:"));
    let kib: Option<f64> = line.and_then(|line| line.split_whitespace().next()?.parse().ok());
    kib.unwrap_or_default() / 1024.0
}

fn list(folder: &Path) -> anyhow::Result<()> {
    let mut paths: Vec<PathBuf> = fs::read_dir(folder)
        .with_context(|| format!("failed to list {}", folder.display()))?
        .filter_map(|entry| Some(entry.ok()?.path()))
        .filter(|path| {
            path.extension()
                .is_some_and(|extension| extension == "toml")
        })
        .collect();
    paths.sort();
    for path in paths {
        if let Ok(scenario) = Scenario::parse(&text_of(&path)?) {
            println!(
                "{:40} {:>8} peers  {}",
                path.display(),
                number(scenario.peer_count().into()),
                scenario.about
            );
        }
    }
    println!();
    for plant in Plant::ALL {
        println!(
            "--plant {:20} {}; found by `{}`",
            plant.name(),
            plant.about(),
            plant.found_by()
        );
    }
    Ok(())
}

fn text_of(path: &Path) -> anyhow::Result<String> {
    fs::read_to_string(path).with_context(|| format!("failed to read {}", path.display()))
}

fn write(path: &Path, text: &str) -> anyhow::Result<()> {
    fs::write(path, text).with_context(|| format!("failed to write {}", path.display()))
}
