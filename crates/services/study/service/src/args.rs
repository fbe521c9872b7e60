//! The arguments of `data` and `study`.

use clap::{Args, Subcommand};
use pocketmesh_cli::args::path;
use pocketmesh_study::{
    table::{Decimal, Mapping},
    terms::Epsilon,
};
use std::path::PathBuf;

#[derive(Subcommand)]
pub enum Command {
    /// Compute statistics or train a model on data that never leaves its owners' devices
    #[command(subcommand)]
    Study(Study),
    /// Register data for studies, with a privacy budget
    #[command(subcommand)]
    Data(Data),
}

/// `data`
#[derive(Debug, Subcommand)]
pub enum Data {
    /// Register a CSV file or a folder, or change its settings; nothing leaves this device
    Add(AddData),
    /// List the data sets, and how much of each privacy budget is spent
    List,
    /// Show which answers were sent to which researchers
    Log {
        /// Show only this data set
        name: Option<String>,
    },
    /// Withdraw a data set from all studies; its files remain, and its budget is not reset
    Rm {
        /// The data set's name, as `data list` shows it
        name: String,
    },
}

#[derive(Debug, Args)]
pub struct AddData {
    /// A name for the data set
    pub name: String,
    /// A CSV file with a header, a folder of them, or a folder with LABEL/*.txt
    #[arg(value_parser = path())]
    pub path: PathBuf,
    /// The column that names a person; without it, each row is protected by itself
    #[arg(long, value_name = "COLUMN")]
    pub person: Option<String>,
    /// The total privacy budget for all studies, initially 4; `none` allows studies without noise
    #[arg(long, value_name = "E")]
    pub epsilon: Option<Epsilon>,
    /// Give the data set its own budget, because matches with earlier data sets are coincidental
    #[arg(long)]
    pub other_people: bool,
}

/// `study`
#[derive(Debug, Subcommand)]
pub enum Study {
    /// Run a study here on sample data, with the real noise
    Try(TryStudy),
    /// Create a study, and print the invitation for data holders
    New {
        /// The study, in TOML
        #[arg(value_parser = path())]
        file: PathBuf,
    },
    /// Run a study, and show the result; the study continues after Ctrl-C
    Run {
        /// The study's name, as `study status` shows it
        name: String,
        /// Write the model or table, the report and the plot into this new folder
        #[arg(short, long, value_name = "DIR", value_parser = path())]
        output: Option<PathBuf>,
        /// Show the result so far, without starting the study
        #[arg(long)]
        partial: bool,
    },
    /// List your studies, and those that you have joined
    Status {
        /// Show only this study, with its invitation and its result so far
        name: Option<String>,
    },
    /// End a study of yours, and delete its results
    Rm {
        /// The study's name, as `study status` shows it
        name: String,
        /// Do not ask for confirmation
        #[arg(short, long)]
        yes: bool,
    },
    /// Join a study, after reviewing what it can learn from your data
    Join {
        /// The researcher's invitation
        code: String,
        /// The data set to use, if you have added more than one
        #[arg(long, value_name = "NAME")]
        data: Option<String>,
        #[command(flatten)]
        mapping: MapTable,
        /// Agree without being asked
        #[arg(short, long)]
        yes: bool,
    },
    /// Leave a study; the researcher keeps the answers that were already sent
    Leave {
        /// The study's name or id, as `study status` shows it
        name: String,
    },
}

#[derive(Debug, Args)]
pub struct TryStudy {
    /// The study, in TOML
    #[arg(value_parser = path())]
    pub file: PathBuf,
    /// A CSV file or a folder, which is split among simulated data holders
    #[arg(value_parser = path())]
    pub sample: PathBuf,
    /// The number of data holders [default: as in the study file]
    #[arg(long, value_name = "N")]
    pub holders: Option<u8>,
    /// Show the spread over this many runs; 20 for a regression with noise, else 1
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u16).range(1..=1000))]
    pub runs: Option<u16>,
    /// The random seed, for reproducible noise
    #[arg(long, value_name = "N")]
    pub seed: Option<u64>,
    /// The column that names a person
    #[arg(long, value_name = "COLUMN")]
    pub person: Option<String>,
    /// Write the model or table, the report and the plot into this new folder
    #[arg(short, long, value_name = "DIR", value_parser = path())]
    pub output: Option<PathBuf>,
    #[command(flatten)]
    pub mapping: MapTable,
}

#[derive(Debug, Clone, Args)]
pub struct MapTable {
    /// Map a column of the study to a column of your file, e.g. age=years
    #[arg(long, value_name = "COLUMN=YOURS")]
    column: Vec<String>,
    /// Map a label of the study to a value in your file, e.g. ill:yes=1
    #[arg(long, value_name = "COLUMN:LABEL=YOURS")]
    label: Vec<String>,
    /// Treat a value as missing, e.g. age=999; without a column, it applies to all columns
    #[arg(long, value_name = "[COLUMN=]CODE", allow_negative_numbers = true)]
    missing: Vec<String>,
    /// Your decimal mark, `point` or `comma`; the other one separates thousands
    #[arg(long, value_name = "MARK")]
    decimal: Option<Decimal>,
}

impl From<MapTable> for Mapping {
    fn from(args: MapTable) -> Self {
        Self {
            columns: args.column,
            labels: args.label,
            missing: args.missing,
            decimal: args.decimal,
        }
    }
}
