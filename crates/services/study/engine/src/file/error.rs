//! The mistakes in a study file.

use crate::terms::{COLUMNS_MAX, ParseEpsilonError, TermsError};

/// Each message says what to write instead. The caller adds the path of the file.
#[derive(Debug, thiserror::Error)]
pub enum FileError {
    #[error("line {line}: {advice}")]
    Syntax { line: usize, advice: String },
    #[error("write one of `statistics = […]` above [columns], [model] and [program]")]
    Work,
    /// TOML takes each key below the heading for a column.
    #[error("move `{0}` above [columns]")]
    BelowColumns(String),
    #[error("column {0}: write {{ min = 0, max = 9 }}, [\"a\", \"b\"] or \"text\"")]
    Kind(String),
    #[error("columns: name at most {}", COLUMNS_MAX)]
    TooManyColumns,
    #[error("add `{0}` to [columns]")]
    NoColumn(String),
    #[error("`{0}` is not a statistic: write \"count\", or as in {{ mean = \"age\" }}")]
    Statistic(String),
    #[error(
        "each statistic has one of mean, variance, sum, quantiles and histogram, or cross without by"
    )]
    Measure,
    #[error("write either bins or borders, and only beside histogram, cross or by")]
    Bins,
    #[error("Newton's method needs no tuning: remove clip, optimizer, rate, epochs and local_rate")]
    TunedNewton,
    #[error("epsilon: {0}")]
    Epsilon(#[from] ParseEpsilonError),
    #[error("with noise, a round is one step: remove epochs and local_rate")]
    EpochsWithNoise,
    #[error("statistics are bounded by their columns: remove clip")]
    ClippedStatistics,
    #[error("rate: use a number above 0, and up to a million")]
    Rate,
    #[error(transparent)]
    Terms(#[from] TermsError),
}
