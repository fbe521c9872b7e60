//! The arguments of `data` and `study`.

use super::path;
use clap::{Args, Subcommand};
use pocketmesh_node::study::{
    table::{Decimal, Mapping},
    terms::Epsilon,
};
use std::path::PathBuf;

/// `data`
#[derive(Debug, Subcommand)]
pub enum Data {
    /// Register a CSV file or a folder, or change its settings; nothing leaves this device
    Add(AddData),
    /// List the data, and what is spent of each budget
    List,
    /// Show what has left, and to whom
    Log {
        /// Only of this data
        name: Option<String>,
    },
    /// Take data out of all studies; its files stay, and what is spent stays spent
    Rm {
        /// As `data list` shows it
        name: String,
    },
}

#[derive(Debug, Args)]
pub struct AddData {
    /// What you call it
    pub name: String,
    /// A CSV file with a header, a folder of them, or a folder with LABEL/*.txt
    #[arg(value_parser = path())]
    pub path: PathBuf,
    /// The column that names a person; without it, each row is protected by itself
    #[arg(long, value_name = "COLUMN")]
    pub person: Option<String>,
    /// The privacy budget of all studies together, at first 4; `none` allows studies without noise
    #[arg(long, value_name = "E")]
    pub epsilon: Option<Epsilon>,
    /// Its ids or rows match those of earlier data only by chance: give it a budget of its own
    #[arg(long)]
    pub other_people: bool,
}

/// `study`
#[derive(Debug, Subcommand)]
pub enum Study {
    /// Run a study here on sample data, with the real noise
    Try(TryStudy),
    /// Open a study, and print the invitation for its holders
    New {
        /// The study, in TOML
        #[arg(value_parser = path())]
        file: PathBuf,
    },
    /// Run its rounds, and show the result; they go on after Ctrl-C
    Run {
        /// As `study status` shows it
        name: String,
        /// Write the model or table, the report and the plot into this new folder
        #[arg(short, long, value_name = "DIR", value_parser = path())]
        output: Option<PathBuf>,
        /// Take the result so far, and begin nothing
        #[arg(long)]
        partial: bool,
    },
    /// List your studies, and those that you have joined
    Status {
        /// Only this one, with its invitation and its result so far
        name: Option<String>,
    },
    /// End a study of yours, and delete its results
    Rm {
        /// As `study status` shows it
        name: String,
        /// Do not ask
        #[arg(short, long)]
        yes: bool,
    },
    /// Check your data against a study, say what can leave, and ask
    Join {
        /// The researcher's invitation
        code: String,
        /// Which data, if you have added more than one
        #[arg(long, value_name = "NAME")]
        data: Option<String>,
        #[command(flatten)]
        mapping: MapTable,
        /// Agree without being asked
        #[arg(short, long)]
        yes: bool,
    },
    /// End your part at once; what has left stays with the researcher
    Leave {
        /// Its name or id, as `study status` shows them
        name: String,
    },
}

#[derive(Debug, Args)]
pub struct TryStudy {
    /// The study, in TOML
    #[arg(value_parser = path())]
    pub file: PathBuf,
    /// A CSV file or a folder, which is dealt out to made-up holders
    #[arg(value_parser = path())]
    pub sample: PathBuf,
    /// This many holders, instead of those in the file
    #[arg(long, value_name = "N")]
    pub holders: Option<u8>,
    /// Show the spread over this many runs; 20 for a regression with noise, else 1
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u16).range(1..=1000))]
    pub runs: Option<u16>,
    /// Draw the same noise each time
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
    /// What your file calls a column of the study, as in age=years
    #[arg(long, value_name = "COLUMN=YOURS")]
    column: Vec<String>,
    /// What your file writes for a label of the study, as in ill:yes=1
    #[arg(long, value_name = "COLUMN:LABEL=YOURS")]
    label: Vec<String>,
    /// A cell that counts as empty, as in age=999; without a column, in all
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
