//! The arguments of `run` for native jobs.

use clap::Args;
use pocketmesh_cli::args::path;
use pocketmesh_home::Size;
use std::path::PathBuf;

/// The arguments of `run` that concern only the sandbox, or strangers.
const NOT_NATIVE: [&str; 13] = [
    "program",
    "confidence",
    "assume_saboteurs",
    "assume_independent",
    "answer_risk",
    "audit",
    "check",
    "check_trusted",
    "replicas",
    "max_price",
    "per_gib",
    "budget",
    "no_fleet_only",
];

/// What makes a job native, and the rows and paths that both kinds of job have.
#[derive(Debug, Args)]
pub struct NativeJob {
    /// Run ARGS as a command, outside the sandbox, on devices that allow it
    ///
    /// Your own devices need `native allow`. Other devices must `lend` to you, and you must `trust`
    /// them. Nobody checks the results, and a task may run twice. A task finds the files of -i
    /// SRC:DST in its current folder, and you get the files that it writes there. A local program such as
    /// ./simulate is uploaded with the job. By default a task may run for 30 days, and print 1GiB.
    #[arg(long, requires = "args", conflicts_with_all = NOT_NATIVE)]
    pub native: bool,
    /// Give a native command this Python, e.g. 3.12; each device needs uv
    #[arg(
        long,
        value_name = "VERSION",
        requires = "native",
        conflicts_with = "program"
    )]
    pub python: Option<String>,
    /// Give a native command a Python with the packages of this requirements.txt
    ///
    /// For a project of uv, write that file with `uv export --no-hashes --no-emit-project`.
    #[arg(long, value_name = "FILE", value_parser = path())]
    #[arg(requires = "native", conflicts_with = "program")]
    pub requirements: Option<PathBuf>,
    /// What each native task needs, e.g. cores=4,memory=8GiB,gpus=1,label=big,command=ffmpeg; can be repeated
    ///
    /// Tasks run only on devices that meet all requirements. A task that exceeds its memory is
    /// killed.
    #[arg(long, value_name = "LIST", value_delimiter = ',', value_parser = need)]
    #[arg(requires = "native", conflicts_with = "program")]
    pub needs: Vec<Need>,
    /// Pass the files in a native task's checkpoint/ folder to its next attempt
    ///
    /// That follows when the task loses its device, is retried, or is run by `job rerun --failed`.
    /// The task should look there when it starts, and close its files after each save.
    #[arg(long, requires = "native", conflicts_with = "program")]
    pub checkpoint: bool,
    /// Show the tasks this file or folder under the same path; can be repeated
    ///
    /// A task fails if it looks for another of your files. A folder's hidden files stay here, unless
    /// you name them, or write FOLDER/. In the sandbox, every task gets the files of all tasks: at
    /// most 4,096, within --memory.
    ///
    /// For a native task it may have any size, links, and programs. Of a large folder and of the
    /// current one, such a task fetches only what it reads. It fails if it changes a file that it
    /// does not --return. The commands of a conda or virtual environment come first on PATH, and R
    /// finds the packages of a library.
    #[arg(long, value_name = "PATH", value_parser = path())]
    pub send: Vec<PathBuf>,
    /// Write this file or folder of a task to the same path here; can be repeated
    ///
    /// The path is below the current folder. If the task succeeds, its files replace those of the
    /// same names, unless you have changed them since it began. A task that does not write the
    /// path fails. With --detach, `job get` or `job watch` writes it. {index} becomes the number of
    /// the task, and {input.stem} the name of its input without the extension.
    #[arg(id = "return", long, value_name = "PATH", conflicts_with = "custodian")]
    pub returns: Vec<String>,
    /// Run one task for each row of this CSV or TSV file
    ///
    /// Its first row names the columns. {NAME} becomes the task's cell of that column in ARGS, in
    /// --env, in --send and in --return. The task also gets its row as JSON on standard input. Empty
    /// rows are skipped.
    #[arg(long, value_name = "FILE", value_parser = path())]
    #[arg(conflicts_with_all = ["range", "split", "header", "tag", "named_outputs"])]
    pub rows: Option<PathBuf>,
    /// Run a native task that has failed up to N more times, on another device if there is one
    ///
    /// A task that could not start, or whose device has left, runs again without this flag.
    #[arg(
        long,
        value_name = "N",
        requires = "native",
        conflicts_with = "program"
    )]
    pub retries: Option<u16>,
    /// Give no native task to these devices; can be repeated
    #[arg(long, value_name = "NAME|PEER|self", value_delimiter = ',')]
    #[arg(requires = "native", conflicts_with = "program")]
    pub exclude: Vec<String>,
}

/// What `job rerun` can change in a native job.
#[derive(Debug, Args)]
pub struct NativeRerun {
    /// What each native task needs from now on, e.g. memory=16GiB; other needs stay
    #[arg(long, value_name = "LIST", value_delimiter = ',', value_parser = need)]
    pub needs: Vec<Need>,
    /// Run a native task that has failed up to N more times [default: as in the old job]
    #[arg(long, value_name = "N")]
    pub retries: Option<u16>,
    /// Give no native task to these devices either; can be repeated
    #[arg(long, value_name = "NAME|PEER|self", value_delimiter = ',')]
    pub exclude: Vec<String>,
}

/// One item of `--needs`.
#[derive(Debug, Clone)]
pub enum Need {
    Cores(u16),
    Memory(Size),
    Gpus(u16),
    Label(String),
    Command(String),
}

fn need(text: &str) -> Result<Need, String> {
    let (key, value) = text.split_once('=').unwrap_or_default();
    let value = value.trim();
    match key.trim() {
        "cores" => value
            .parse()
            .map(Need::Cores)
            .map_err(|_| "write a whole number of cores".into()),
        "memory" if value.parse::<u64>().is_ok_and(|bytes| bytes < 1 << 20) => {
            Err("add a unit, as in memory=8GiB".into())
        }
        "memory" => value
            .parse()
            .map(Need::Memory)
            .map_err(|error| error.to_string()),
        "gpus" | "gpu" => value
            .parse()
            .map(Need::Gpus)
            .map_err(|_| "write a whole number of cards, as in gpus=1".into()),
        "label" => Ok(Need::Label(value.into())),
        "command" => Ok(Need::Command(value.into())),
        _ => Err("write cores=N, memory=SIZE, gpus=N, label=NAME or command=NAME".into()),
    }
}
