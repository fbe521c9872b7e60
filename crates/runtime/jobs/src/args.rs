//! The arguments of `run`, as clap parses them. They are also the keys of a job file, which have
//! the names of these fields.

mod native;

pub use native::{NativeJob, NativeRerun, Need};

use clap::Args;
use pocketmesh_api::{Chance, Split, Step};
use pocketmesh_cli::args::Global;
use pocketmesh_cli::{args::path, format::quantity};
use pocketmesh_home::Size;
use pocketmesh_types::factors::Requirements;
use pocketmesh_types::limits::REPLICAS_MAX;
use pocketmesh_types::{Auditors, Credits, Hash, Policy, Target};
use std::num::NonZeroU32;
use std::ops::Range;
use std::path::PathBuf;
use std::time::Duration;

/// The command line with no command but `run`, which is much quicker to build than the whole.
pub fn only_run() -> clap::Command {
    let run = Run::augment_args(clap::Command::new("run"));
    Global::augment_args(clap::Command::new("pocketmesh")).subcommand(run)
}

/// `run`
#[derive(Debug, Args)]
pub struct Run {
    /// The program: a Python script, a WebAssembly command built for wasm32-wasip1, or one that
    /// `pocketmesh programs` lists
    ///
    /// A script takes along the modules beside it that it imports, and the packages of pure Python
    /// that your `python3` has. It can use the standard library and numpy.
    #[arg(value_name = "PROGRAM", value_parser = path(), required = true)]
    pub program: Option<PathBuf>,
    /// The job's name in lists; the program gets it as argument 0 [default: that of the program]
    #[arg(long, value_parser = clap::builder::NonEmptyStringValueParser::new())]
    pub name: Option<String>,
    /// Input for the tasks; can be repeated
    ///
    /// SRC goes to the tasks' standard input. It is a file, a folder, a pattern such as
    /// 'logs/**/*.txt', `-` for this command's standard input, or the id of a blob that the daemon
    /// or one of its peers has. A folder's hidden files are left out, unless you write FOLDER/.
    ///
    /// SRC:DST is a file, a folder or a blob of the daemon that every task finds as DST in its
    /// working folder, and as /in/DST. If DST is empty, the file (or the folder's contents) goes
    /// directly there. A colon belongs to a name if the whole value names or matches a file, or if
    /// you write `\:`.
    ///
    /// storage:PATH is a file or a folder of your storage, in the place of SRC.
    #[arg(short, long, value_name = "SRC[:DST]", value_parser = path())]
    pub input: Vec<PathBuf>,
    /// How to split the input into tasks: lines=N, records=N, block=SIZE, raw-lines=N, bytes=SIZE,
    /// file for one task per file, or files=N and tar=N for several [default: file]
    ///
    /// Records are the rows of CSV with any separator; a quoted cell stays whole. A block ends with
    /// the line in which it reaches SIZE. files=N joins N texts. With these and lines, tasks read
    /// UTF-8 whose lines end in LF, however the file was saved. The others change no byte; tar=N
    /// gives each task an archive of N files with their paths.
    #[arg(long, value_name = "HOW", value_parser = split, requires = "input")]
    pub split: Option<Split>,
    /// Repeat the first row of each table in all of its parts; lines and blocks then end at records
    #[arg(long, requires = "split")]
    pub header: bool,
    /// Run one task for each number from A up to, but not including, B, e.g. 0..100; `{index}` in
    /// ARGS becomes the number
    #[arg(long, value_name = "A..B", value_parser = quantity::range)]
    pub range: Option<Range<u64>>,
    /// Merge the standard output of all tasks with this program or Python script
    ///
    /// It runs once, on this device, and reads the outputs joined in task order: up to 1GiB. It has
    /// the limits of a task.
    #[arg(long, value_name = "PROGRAM", value_parser = path())]
    #[arg(conflicts_with_all = ["tag", "one_header", "named_outputs"])]
    pub reduce: Option<PathBuf>,
    /// Arguments for the reduce program, quoted as for a shell, e.g. '--top 10'; can be repeated
    #[arg(
        long,
        value_name = "ARGS",
        requires = "reduce",
        allow_hyphen_values = true
    )]
    pub reduce_args: Vec<String>,
    /// Merge large outputs in a tree on the mesh, in which a run reads N of them [default: all, in
    /// one run; builtin:wordmerge gets a tree by itself]
    ///
    /// The reduce program then also reads its own outputs. That suits a sum or a maximum, but makes
    /// a count or a mean wrong.
    #[arg(long, value_name = "N|all", value_parser = quantity::fan_in, requires = "reduce")]
    pub fan_in: Option<u32>,
    /// Merge the outputs even if some of the tasks failed, or have no result
    ///
    /// Without this flag, such a job returns its outputs unmerged, because merging would hide the
    /// gaps.
    #[arg(long, requires = "reduce")]
    pub reduce_partial: bool,
    /// The exit codes that count as success, e.g. 0,10,20 [default: 0]
    ///
    /// For programs that answer with their exit code, as solvers do. Tasks with other codes have
    /// failed.
    #[arg(
        long,
        value_name = "CODES",
        value_delimiter = ',',
        allow_negative_numbers = true
    )]
    pub ok_codes: Vec<i32>,
    /// Write the result to this folder, which must be empty or new
    ///
    /// The folder gets the standard output, the report, and under tasks/INDEX/ each task's files
    /// and what failed tasks wrote to standard error. Without this flag, standard output is printed
    /// and the files stay with the daemon. storage:PATH is a new folder of your storage.
    #[arg(short, long, value_name = "DIR", conflicts_with_all = ["detach", "id_only"])]
    #[arg(value_parser = path())]
    pub output: Option<PathBuf>,
    #[command(flatten)]
    pub layout: Layout,
    /// Leave all tasks to other peers
    ///
    /// By default this device runs tasks too. With its fleet, it finishes alone what it can within
    /// a minute, and asks others for help with everything larger.
    #[arg(long)]
    pub mesh: bool,
    /// Hand the job to this device, so that yours may go offline
    ///
    /// It is a member of your fleet, or a peer that has agreed with `custody`. It hires, checks and
    /// pays, so you have to trust it fully. `job list`, `get` and `stop` ask it later.
    #[arg(long, value_name = "NAME", conflicts_with = "native")]
    pub custodian: Option<String>,
    /// Use strangers only if their measurements match, e.g. 'country=DE,uptime>=0.95,speed>=2'
    #[arg(long, value_name = "LIST")]
    pub require: Option<Requirements>,
    #[command(flatten)]
    pub privacy: Privacy,
    #[command(flatten)]
    pub trusted: crate::args::TrustedWorkers,
    #[command(flatten)]
    pub command: crate::args::NativeJob,
    #[command(flatten)]
    pub trust: Trust,
    /// Return as soon as every task has a result, even if some are not final yet
    ///
    /// The job continues in the daemon. The exit code is 3 if any result is not final.
    #[arg(long, conflicts_with_all = ["detach", "id_only", "reduce"])]
    pub provisional: bool,
    /// The highest price to pay, in nano-credits per gigafuel [default: 1000]
    #[arg(long, value_name = "X")]
    pub max_price: Option<u64>,
    /// What to pay for each GiB that a task moves, in nano-credits [default: 25000]
    ///
    /// A task's input, its output and the list of its files count. The default is what a core
    /// earns, at the default asking price of 100, while a 100 Mbit/s connection transfers one GiB.
    #[arg(long, value_name = "X")]
    pub per_gib: Option<u64>,
    /// The most to spend on the job's tasks, in nano-credits, e.g. 250 or 0.5
    ///
    /// When the limit is reached, the job ends with the results it has. A reduce tree may spend
    /// what the tasks have left.
    #[arg(long, value_name = "X", value_parser = quantity::amount)]
    pub budget: Option<Credits>,
    /// How long the job may take, e.g. 2h
    ///
    /// After that it ends with the results it has, and says what kept it from finishing.
    #[arg(long, value_name = "T", value_parser = quantity::duration)]
    pub deadline: Option<Duration>,
    /// End the job when N tasks have failed [default: run all]
    ///
    /// It keeps the results it has, and stops the tasks that still run. A stranger's failure counts
    /// once it is checked, and a native task's after its last retry.
    #[arg(long, value_name = "N")]
    pub max_failures: Option<NonZeroU32>,
    #[command(flatten)]
    pub task: Task,
    #[command(flatten)]
    pub submitting: Submitting,
    /// Set by `job submit` for a file with several steps.
    #[arg(skip)]
    pub step: Option<Step>,
    /// Set for a detached step, which runs in a copy of its files within the data folder.
    #[arg(skip)]
    pub ticket: Option<Hash>,
    /// Arguments for the program, after `--`
    ///
    /// `{index}` becomes the task's number. `{input}` becomes the path of a file under /in that
    /// holds the task's standard input; it has the extension of its SRC. `{{index}}` becomes
    /// `{index}`, and all other braces stay as they are.
    ///
    /// `{input.path}` becomes the task's input file as you named it, such as logs/a.txt,
    /// `{input.name}` its last part, and `{input.stem}` that without the extension. Workers then see
    /// the paths of all input files. Any other `{input.…}` is refused.
    #[arg(last = true, value_name = "ARGS")]
    pub args: Vec<String>,
}

/// The flags that `run` and `job submit` share, and that no job file can set.
#[derive(Debug, Clone, Copy, Args)]
pub struct Submitting {
    /// Do not ask, even if the job may cost more than the setting jobs.ask_above, or has a new custodian
    #[arg(short, long)]
    pub yes: bool,
    /// Submit the job and return at once
    #[arg(long)]
    pub detach: bool,
    /// Submit the job and print only its id
    #[arg(long)]
    pub id_only: bool,
    /// Check the job without running it; `run` also prints it as a job file
    #[arg(long, conflicts_with_all = ["detach", "id_only"])]
    pub dry_run: bool,
}

/// Who may see a job.
#[derive(Debug, Clone, Copy, Args)]
pub struct Privacy {
    /// Use only this device and its fleet; otherwise strangers may read the input and the results
    /// [default: the setting jobs.fleet_only]
    #[arg(long)]
    pub fleet_only: bool,
    /// Let strangers help, even if the setting jobs.fleet_only is on
    #[arg(long, conflicts_with = "fleet_only")]
    pub no_fleet_only: bool,
}

impl Privacy {
    /// Whether the job stays in the fleet. `None` leaves that to the daemon's setting.
    pub fn choice(self) -> Option<bool> {
        (self.fleet_only || self.no_fleet_only).then_some(self.fleet_only)
    }
}

/// How the outputs of the tasks are put together. The daemon keeps them as they were written.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Args)]
pub struct Layout {
    /// Begin each line of output with its input file and a tab; without input, with the task's
    /// number
    #[arg(long)]
    pub tag: bool,
    /// Keep the first row of the output only once, if each task writes a table with a header
    #[arg(long)]
    pub one_header: bool,
    /// Name outputs after their inputs: DIR/outputs/PATH gets the standard output for the input
    /// file PATH, and DIR/tasks/PATH/ the files
    #[arg(long)]
    pub named_outputs: bool,
}

/// How results are checked: by audits after delivery, or by replicas.
#[derive(Debug, Args)]
pub struct Trust {
    /// The share of accepted results that must be correct, e.g. 0.9999 or 99.99% [default: 0.999]
    ///
    /// If this device can run the whole job within a minute, it checks every result.
    #[arg(long, value_name = "P", value_parser = quantity::confidence)]
    pub confidence: Option<u32>,
    /// The share of the addresses that bid or work which may belong to saboteurs who all work
    /// together, e.g. 30% or 0.3 [default: 20%]
    #[arg(long, value_name = "F", value_parser = quantity::saboteurs)]
    pub assume_saboteurs: Option<u32>,
    /// Let workers at one address check each other, as on a testnet; one person may own them all
    #[arg(long)]
    pub assume_independent: bool,
    /// Check the job as a whole, and accept at most this chance that colluders change any result,
    /// e.g. 0.05 or 5% [default with --reduce: 1%]
    ///
    /// Every result of another person's device then runs at least twice, so one cheat changes
    /// nothing. A lower chance takes more checks; with 0, this device repeats every task. The flag
    /// implies --check-trusted. In a job file, the chance covers the steps before this one too.
    #[arg(long, value_name = "P", value_parser = quantity::chance, conflicts_with = "replicas")]
    pub answer_risk: Option<Chance>,
    /// Who repeats the tasks drawn for audits: own for this device, mesh for other workers, auto
    /// for other workers if there are enough [default: auto]
    #[arg(long, value_name = "own|mesh|auto", value_parser = auditors)]
    pub audit: Option<Auditors>,
    /// Audit results with this checking program instead of running their tasks again
    ///
    /// It gets a task's arguments and files. On standard input it reads a line with the length of
    /// the task's input, that input, and the claimed output. It exits with 0 if the output is
    /// right. Otherwise this device runs the task, and that decides.
    #[arg(long, value_name = "PROG.wasm", conflicts_with = "replicas")]
    #[arg(value_parser = path())]
    pub check: Option<PathBuf>,
    /// Use replicas instead of audits: K unrelated peers run each task and must agree
    #[arg(long, value_name = "K", conflicts_with_all = ["confidence", "assume_saboteurs", "audit"],
        value_parser = replicas)]
    pub replicas: Option<u8>,
}

impl Trust {
    /// The policy that these flags select.
    pub fn policy(&self) -> Policy {
        let default = Target::default();
        match self.replicas {
            Some(count) => Policy::Replicas(count),
            None => Policy::Audited(Target {
                error_ppb: self.confidence.unwrap_or(default.error_ppb),
                saboteurs_ppm: self.assume_saboteurs.unwrap_or(default.saboteurs_ppm),
                by: self.audit.unwrap_or(default.by),
            }),
        }
    }
}

/// How a job deals with the devices that its owner trusts.
#[derive(Debug, Clone, Copy, Args)]
pub struct TrustedWorkers {
    /// Use only this device, its fleet, and the devices that `pocketmesh trust` lists
    #[arg(long, conflicts_with_all = ["fleet_only", "no_fleet_only"])]
    pub trusted_only: bool,
    /// Check the results of trusted devices like those of strangers
    ///
    /// --check, two or more replicas, and audits other than the default ones imply this.
    #[arg(long)]
    pub check_trusted: bool,
}

/// What a task may use, on the mesh and in `exec`.
#[derive(Debug, Args)]
pub struct Task {
    /// Memory for a task, including its files under /in and /out, e.g. 64MiB [default: 256MiB]
    #[arg(long, value_name = "M")]
    pub memory: Option<Size>,
    /// Fuel for a task, e.g. 50G; about one unit per instruction [default: 1T, raised by --timeout]
    #[arg(long, value_name = "F", value_parser = quantity::fuel)]
    pub fuel: Option<u64>,
    /// Processor time for a task, e.g. 90s; a run that exceeds it is stopped and has no result
    /// [default: 10m]
    ///
    /// For a native task it is time by the clock, 30 days by default, and the task keeps its files.
    #[arg(long, value_name = "T", value_parser = quantity::duration)]
    pub timeout: Option<Duration>,
    /// The most a task may write to standard output, standard error and /out together, e.g. 64MiB
    /// [default: 16MiB]
    #[arg(long, value_name = "SIZE")]
    pub output_limit: Option<Size>,
    /// Set an environment variable for the tasks, e.g. LEVEL=3; can be repeated
    ///
    /// The tasks' environment has no other variables. Of two with the same name, the last one
    /// counts.
    #[arg(long, value_name = "K=V", value_parser = variable)]
    pub env: Vec<(String, String)>,
}

/// Parses `K=V`.
fn variable(text: &str) -> Result<(String, String), String> {
    match text.split_once('=') {
        Some((key, _)) if key.is_empty() || text.contains('\0') => {
            Err("the variable has no name: write NAME=VALUE".into())
        }
        Some((key, value)) => Ok((key.into(), value.into())),
        None => Err("there is no `=`: write NAME=VALUE".into()),
    }
}

/// Parses the number of replicas.
fn replicas(text: &str) -> Result<u8, String> {
    let count = text
        .parse()
        .ok()
        .filter(|count| (1..=REPLICAS_MAX).contains(count));
    count.ok_or_else(|| format!("write a number from 1 to {REPLICAS_MAX}"))
}

/// Parses who audits.
fn auditors(text: &str) -> Result<Auditors, String> {
    Auditors::of_name(text).ok_or_else(|| "write own, mesh or auto".into())
}

/// Parses the value of `--split`.
fn split(text: &str) -> Result<Split, String> {
    const FORMS: &str =
        "write lines=N, records=N, block=SIZE, raw-lines=N, bytes=SIZE, files=N, tar=N or file";
    if text == "file" {
        return Ok(Split::File);
    }
    let (unit, amount) = text.split_once('=').ok_or(FORMS)?;
    let amount = match unit {
        "bytes" | "block" => amount.parse::<Size>().map_err(|error| error.to_string())?.0,
        _ => amount.parse().map_err(|_| FORMS)?,
    };
    let how = match unit {
        "lines" => Split::Lines,
        "records" => Split::Records,
        "block" => Split::Block,
        "raw-lines" => Split::RawLines,
        "bytes" => Split::Bytes,
        "files" => Split::Files,
        "tar" => Split::Tar,
        _ => return Err(FORMS.into()),
    };
    match amount {
        0 => Err("a part cannot be empty: use 1 or more".into()),
        _ => Ok(how(amount)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn variables_have_a_name_and_a_value() {
        assert_eq!(variable("A=b=c"), Ok(("A".into(), "b=c".into())));
        assert_eq!(variable("A="), Ok(("A".into(), String::new())));
        for bad in ["", "A", "=b"] {
            assert!(variable(bad).is_err(), "{bad}");
        }
    }

    #[test]
    fn the_flags_for_trust_select_a_policy() {
        let trust = Trust {
            check: None,
            confidence: Some(100),
            assume_saboteurs: Some(3),
            assume_independent: false,
            answer_risk: None,
            audit: None,
            replicas: None,
        };
        let target = Target {
            error_ppb: 100,
            saboteurs_ppm: 3,
            by: Auditors::Auto,
        };
        assert_eq!(trust.policy(), Policy::Audited(target));
    }

    #[test]
    fn splits_are_read() {
        assert_eq!(split("lines=100"), Ok(Split::Lines(100)));
        assert_eq!(split("bytes=64KiB"), Ok(Split::Bytes(65_536)));
        assert_eq!(split("file"), Ok(Split::File));
        for bad in [
            "", "lines", "lines=", "lines=0", "bytes=0", "bytes=x", "files", "file=3", "words=3",
        ] {
            assert!(split(bad).is_err(), "{bad}");
        }
    }
}
