//! Why a holder's data cannot be read.

use pocketmesh_inputs::{table, walk};
use std::{
    io,
    path::{Path, PathBuf},
};

/// It may quote a cell, so it never leaves the holder's device, and is never logged.
#[derive(Debug, thiserror::Error)]
pub enum ReadError {
    #[error("{}: {cause}", path.display())]
    InFile {
        path: PathBuf,
        cause: Box<ReadError>,
    },
    #[error("line {line}: {cause}")]
    InLine { line: u64, cause: Box<ReadError> },
    #[error("{} has no data: name a CSV file, or a folder with .csv or .txt files", .0.display())]
    NoData(PathBuf),
    #[error("{} has no row below its header", .0.display())]
    NoRows(PathBuf),
    #[error("{} has more than 1 GiB: use a part of it", .0.display())]
    TooLarge(PathBuf),
    #[error("a study takes at most 5 million rows and 100 million cells")]
    TooManyCells,
    #[error("there is no column `{wanted}` among {found:.200}")]
    NoColumn { wanted: String, found: String },
    #[error("two columns are called `{0}`")]
    DuplicateColumn(String),
    #[error(
        "`{column}` has `{cell:.40}`, which is not a number: correct it, or name it with --missing"
    )]
    NoNumber { column: String, cell: String },
    #[error("`{column}` has `{cell}`, which may mean thousands: say --decimal point or comma")]
    AmbiguousNumber { column: String, cell: String },
    #[error("{0}; if yours has another name, say --column COLUMN=YOURS")]
    Unmapped(Box<ReadError>),
    #[error(
        "no cell of `{column}`, such as `{cell:.40}`, is within {min} to {max}: check its unit"
    )]
    NoNumberFits {
        column: String,
        cell: String,
        min: f64,
        max: f64,
    },
    #[error(
        "no cell of `{column}`, such as `{cell:.40}`, is one of {labels:.200}: \
         translate each with --label {column}:LABEL=YOURS"
    )]
    NoLabelFits {
        column: String,
        cell: String,
        labels: String,
    },
    #[error("`{option:.100}` names none of the study's {names:.200}: write {form}")]
    UnknownName {
        option: String,
        form: &'static str,
        names: String,
    },
    #[error("the study's `{0}` has no labels")]
    NoLabels(String),
    #[error("the options give `{0:.100}` two meanings")]
    MappedTwice(String),
    #[error("the data is being changed, and will be read again")]
    Changing,
    #[error("the person's id is missing")]
    NoPerson,
    #[error(transparent)]
    Table(#[from] table::Error),
    #[error(transparent)]
    Text(#[from] pocketmesh_text::Error),
    #[error(transparent)]
    Folder(#[from] walk::Error),
    #[error(transparent)]
    Io(#[from] io::Error),
}

impl ReadError {
    pub(super) fn in_file(self, path: &Path) -> Self {
        Self::InFile {
            path: path.into(),
            cause: Box::new(self),
        }
    }

    pub(super) fn in_line(self, line: u64) -> Self {
        Self::InLine {
            line,
            cause: Box::new(self),
        }
    }
}
