//! The arguments of `exec`, as clap parses them.

use clap::Args;
use pocketmesh_cli::args::path;
use pocketmesh_jobs::args::Task;
use std::path::PathBuf;

/// `exec`
#[derive(Debug, Args)]
pub struct Exec {
    /// The program: a Python script, a WebAssembly command built for wasm32-wasip1, or one that
    /// `pocketmesh programs` lists
    ///
    /// A script takes along the modules beside it that it imports, and the packages of pure Python
    /// that your `python3` has. It can use the standard library and numpy.
    #[arg(value_name = "PROGRAM", required_unless_present = "job")]
    #[arg(value_parser = path())]
    pub program: Option<PathBuf>,
    /// Repeat a task of this job, with the same input
    ///
    /// Its daemon must be running. With PROGRAM, that program runs instead of the job's own.
    #[arg(long, value_name = "ID", requires = "number",
        conflicts_with_all = ["input", "send", "index", "args"])]
    pub job: Option<String>,
    /// The number of the task to repeat: the value of its `{index}`
    #[arg(long = "task", value_name = "N", requires = "job")]
    pub number: Option<u64>,
    /// Input for the task; can be repeated
    ///
    /// SRC is a file for the task's standard input, or `-` for this command's own. Several are
    /// joined.
    ///
    /// SRC:DST is a file or folder that the task finds as DST in its working folder, and as
    /// /in/DST. If DST is empty, the file (or the folder's contents) goes directly there.
    #[arg(short, long, value_name = "SRC[:DST]", value_parser = path())]
    pub input: Vec<PathBuf>,
    /// Show the task this file or folder under the same path, as for `run`; can be repeated
    #[arg(long, value_name = "PATH", value_parser = path())]
    pub send: Vec<PathBuf>,
    /// Write the files that the task leaves to this folder, which must be empty or new
    #[arg(short, long, value_name = "DIR", value_parser = path())]
    pub output: Option<PathBuf>,
    /// The task's number: replaces `{index}` in ARGS, and seeds the task's random numbers
    #[arg(long, value_name = "N", default_value_t = 0)]
    pub index: u64,
    #[command(flatten)]
    pub task: Task,
    /// The cores for the program's matrix products; the outcome is the same with any number
    #[arg(long, value_name = "N", default_value_t = 1, value_parser = clap::value_parser!(u8).range(1..=16))]
    pub cores: u8,
    /// Run the task in this process instead of a sealed child process
    ///
    /// For systems that allow no child processes, and only for programs you trust: a flaw in the
    /// WebAssembly engine would expose everything that you can read and reach.
    #[arg(long)]
    pub in_process: bool,
    /// Interpret the program instead of compiling it to machine code
    ///
    /// For systems that forbid generated machine code. Many times slower; the outcome is the same.
    #[arg(long)]
    pub interpreted: bool,
    /// Arguments for the program, after `--`
    ///
    /// `{index}` becomes the number given with --index. `{input}` becomes the path of a file under
    /// /in that holds the task's standard input; it has the extension of its SRC. `{{index}}`
    /// becomes `{index}`, and all other braces stay as they are. `{input.path}` becomes SRC, and
    /// `{input.name}` its last part.
    #[arg(last = true, value_name = "ARGS")]
    pub args: Vec<String>,
}
