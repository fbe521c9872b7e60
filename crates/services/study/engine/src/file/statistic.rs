//! One entry of `statistics` in a study file.

use super::{FileError, place};
use crate::{
    statistics::{Bins, Grouped, Measure, Statistic},
    terms::Column,
};
use serde::Deserialize;

const BINS: usize = 10;

#[derive(Deserialize)]
#[serde(
    untagged,
    expecting = "each statistic is \"count\", or has mean, variance, sum, quantiles, histogram or \
                 cross, and perhaps by, bins or borders"
)]
pub enum WrittenStatistic {
    Word(String),
    Keys(Box<Keys>),
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Keys {
    mean: Option<String>,
    variance: Option<String>,
    sum: Option<String>,
    quantiles: Option<String>,
    histogram: Option<String>,
    cross: Option<[String; 2]>,
    by: Option<String>,
    bins: Option<usize>,
    borders: Option<Vec<f64>>,
}

impl WrittenStatistic {
    pub fn resolve(&self, columns: &[Column]) -> Result<Statistic, FileError> {
        match self {
            Self::Word(word) if word == "count" => Ok(Statistic::Count),
            Self::Word(word) => Err(FileError::Statistic(word.clone())),
            Self::Keys(keys) => keys.resolve(columns).map(Statistic::from),
        }
    }
}

impl Keys {
    fn resolve(&self, columns: &[Column]) -> Result<Grouped, FileError> {
        let find =
            |name: &Option<String>| name.as_ref().map(|name| place(columns, name)).transpose();
        let measures = [
            find(&self.mean)?.map(Measure::Mean),
            find(&self.variance)?.map(Measure::Variance),
            find(&self.sum)?.map(Measure::Sum),
            find(&self.quantiles)?.map(Measure::Quantiles),
            self.histogram.as_ref().map(|_| Measure::Count),
            self.cross.as_ref().map(|_| Measure::Count),
        ];
        let names = self
            .cross
            .iter()
            .flatten()
            .chain(&self.histogram)
            .chain(&self.by);
        let by: Vec<usize> = names
            .map(|name| place(columns, name))
            .collect::<Result<_, _>>()?;
        let bins = match (self.bins, &self.borders) {
            (None, None) => Bins::Equal(BINS),
            (Some(count), None) if !by.is_empty() => Bins::Equal(count),
            (None, Some(borders)) if !by.is_empty() => Bins::Borders(borders.clone()),
            _ => return Err(FileError::Bins),
        };
        match Vec::from_iter(measures.into_iter().flatten())[..] {
            [measure] if by.len() <= 2 => Ok(Grouped { measure, by, bins }),
            _ => Err(FileError::Measure),
        }
    }
}
