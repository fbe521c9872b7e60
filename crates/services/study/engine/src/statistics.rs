//! Statistics as sums. Each gives a row a vector no longer than 1, and they stand side by side.

mod measure;

pub use measure::Measure;

use crate::{
    report::figure,
    sum::Total,
    table::Table,
    terms::{Column, Kind},
};
use pocketmesh_types::study::Figure;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

const BINS_MAX: usize = 1000;

/// Columns are named by their place in the terms. Version 1 of the terms lacks `Grouped`, of which
/// all others are special cases.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Statistic {
    Count,
    Mean(usize),
    Histogram { column: usize, bins: usize },
    Quantiles(usize),
    Cross { columns: [usize; 2], bins: usize },
    Grouped(Grouped),
}

/// A measure for each combination of the categories or bins of up to two columns.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Grouped {
    pub measure: Measure,
    pub by: Vec<usize>,
    pub bins: Bins,
}

/// How a column of numbers is cut into groups.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Bins {
    Equal(usize),
    Borders(Vec<f64>),
}

/// Prefers the cases that every holder knows.
impl From<Grouped> for Statistic {
    fn from(grouped: Grouped) -> Self {
        match (grouped.measure, grouped.by.as_slice(), &grouped.bins) {
            (Measure::Count, [], _) => Self::Count,
            (Measure::Mean(at), [], _) => Self::Mean(at),
            (Measure::Quantiles(at), [], _) => Self::Quantiles(at),
            (Measure::Count, &[column], &Bins::Equal(bins)) => Self::Histogram { column, bins },
            (Measure::Count, &[down, across], &Bins::Equal(bins)) => Self::Cross {
                columns: [down, across],
                bins,
            },
            _ => Self::Grouped(grouped),
        }
    }
}

impl Statistic {
    fn grouped(&self) -> Grouped {
        let (measure, by, bins) = match *self {
            Self::Count => (Measure::Count, vec![], 1),
            Self::Mean(at) => (Measure::Mean(at), vec![], 1),
            Self::Quantiles(at) => (Measure::Quantiles(at), vec![], 1),
            Self::Histogram { column, bins } => (Measure::Count, vec![column], bins),
            Self::Cross { columns, bins } => (Measure::Count, columns.into(), bins),
            Self::Grouped(ref grouped) => return grouped.clone(),
        };
        Grouped {
            measure,
            by,
            bins: Bins::Equal(bins),
        }
    }

    /// What it needs, if it does not fit these columns.
    pub(crate) fn unmet_need(&self, columns: &[Column]) -> Option<&'static str> {
        let Grouped { measure, by, bins } = self.grouped();
        let kind = |at: usize| columns.get(at).map_or(&Kind::Text, |column| &column.kind);
        let is_number = |at: usize| matches!(kind(at), Kind::Number { .. });
        let (count, borders) = match bins {
            Bins::Equal(count) => (count, Vec::new()),
            Bins::Borders(borders) => (borders.len(), borders),
        };
        let is_within = |border: &f64| {
            by.iter().any(|&at| matches!(*kind(at), Kind::Number { min, max } if (min..=max).contains(border)))
        };
        if !measure.column().is_none_or(is_number) {
            Some("a column of numbers")
        } else if by.len() > 2
            || by.iter().any(|&at| *kind(at) == Kind::Text)
            || !(1..=BINS_MAX).contains(&count)
        {
            Some("numbers or categories, and 1 to 1000 bins")
        } else if !borders.is_sorted_by(|a, b| a < b) || !borders.iter().all(is_within) {
            Some("rising borders within the bounds of a column of numbers")
        } else {
            None
        }
    }

    pub fn title(&self, columns: &[Column]) -> String {
        let Grouped { measure, by, .. } = self.grouped();
        let what = match (measure, by.len()) {
            (Measure::Count, 0) => return measure.name().into(),
            (Measure::Count, 1) => "histogram",
            (Measure::Count, _) => "table",
            _ => measure.name(),
        };
        let names = measure
            .column()
            .into_iter()
            .chain(by)
            .map(|at| &*columns[at].name);
        format!("{what} of {}", Vec::from_iter(names).join(" by "))
    }
}

/// A column that divides rows into groups.
struct Axis {
    column: usize,
    /// Between the groups. A cell on a border is in the upper group.
    borders: Vec<f64>,
    /// How far a cell may be below a border, and still be on it.
    rounding: f64,
}

impl Axis {
    fn new(columns: &[Column], column: usize, bins: &Bins) -> Self {
        let kind = &columns[column].kind;
        let mut rounding = 0.0;
        let borders = match (kind, bins) {
            (Kind::Category(all), _) => (1..all.len()).map(|at| at as f64).collect(),
            (_, &Bins::Equal(count)) => {
                rounding = kind.rounding();
                (1..count)
                    .map(|at| kind.unscaled(at as f64 / count as f64))
                    .collect()
            }
            (_, Bins::Borders(all)) => {
                // In 32 bits, or a stored study could get another number of groups.
                let [min, max] = [0.0, 1.0].map(|share| kind.unscaled(share) as f32);
                let all = all.iter().copied();
                all.filter(|&border| min < border as f32 && max > border as f32)
                    .collect()
            }
        };
        Self {
            column,
            borders,
            rounding,
        }
    }

    fn groups(&self) -> usize {
        self.borders.len() + 1
    }

    fn group_of(&self, row: &[f64]) -> usize {
        self.borders
            .partition_point(|&border| border <= row[self.column] + self.rounding)
    }

    fn label(&self, columns: &[Column], group: usize) -> String {
        let kind = &columns[self.column].kind;
        if let Kind::Category(all) = kind {
            return all[group].clone();
        }
        let [min, max] = [0.0, 1.0].map(|share| kind.unscaled(share));
        let (below, above) = self.borders.split_at(group);
        format!(
            "{} to {}",
            border_text(*below.last().unwrap_or(&min), kind),
            border_text(*above.first().unwrap_or(&max), kind)
        )
    }
}

/// With the few digits of 32 bits, unless those would name another border.
fn border_text(border: f64, kind: &Kind) -> String {
    let short = (border as f32).to_string();
    let error_max = (1e-6 * kind.span()).min(0.01);
    match short.parse::<f64>() {
        Ok(read) if (read - border).abs() <= error_max => short,
        _ => border.to_string(),
    }
}

/// One statistic's part of the vector.
struct Part {
    title: String,
    measure: Measure,
    axes: Vec<Axis>,
}

impl Part {
    fn len(&self) -> usize {
        self.measure.len() * self.axes.iter().map(Axis::groups).product::<usize>()
    }

    fn is_filled(&self, row: &[f64]) -> bool {
        let axes = self.axes.iter().map(|axis| axis.column);
        axes.chain(self.measure.column())
            .all(|at| !row[at].is_nan())
    }

    fn group_of(&self, row: &[f64]) -> usize {
        self.axes
            .iter()
            .fold(0, |group, axis| group * axis.groups() + axis.group_of(row))
    }

    /// Whether the totals of a unit's rows in this column are no longer than one cell can be.
    fn bounds_total(&self, table: &Table, rows: &[usize], at: usize, kind: &Kind) -> bool {
        let mut totals = BTreeMap::<usize, f64>::new();
        for row in rows.iter().map(|&row| table.row(row)) {
            if self.is_filled(row) {
                *totals.entry(self.group_of(row)).or_default() += row[at];
            }
        }
        let length = totals.into_values().fold(0.0, f64::hypot);
        length <= kind.magnitude() + rows.len() as f64 * kind.rounding()
    }

    fn labels(&self, columns: &[Column], mut group: usize) -> Vec<String> {
        let mut labels = Vec::new();
        for axis in self.axes.iter().rev() {
            labels.insert(0, axis.label(columns, group % axis.groups()));
            group /= axis.groups();
        }
        labels
    }
}

/// The places of a study's checked statistics in its vector.
pub(crate) struct Layout<'a> {
    columns: &'a [Column],
    parts: Vec<Part>,
}

impl<'a> Layout<'a> {
    pub fn new(columns: &'a [Column], all: &[Statistic]) -> Self {
        let parts = all.iter().map(|statistic| {
            let Grouped { measure, by, bins } = statistic.grouped();
            Part {
                title: statistic.title(columns),
                measure,
                axes: by.iter().map(|&at| Axis::new(columns, at, &bins)).collect(),
            }
        });
        Self {
            columns,
            parts: parts.collect(),
        }
    }

    pub fn len(&self) -> usize {
        self.parts
            .iter()
            .map(Part::len)
            .fold(0, usize::saturating_add)
    }

    /// Whether the vector of a unit with several rows can be longer than that of one row.
    pub fn has_sums(&self) -> bool {
        self.parts.iter().any(|part| part.measure.is_sum())
    }

    /// A summed column in which the total of one of these units is beyond the bounds.
    pub fn exceeded(&self, table: &Table, units: &[Vec<usize>]) -> Option<&'a Column> {
        self.parts.iter().find_map(|part| {
            let Measure::Sum(at) = part.measure else {
                return None;
            };
            let column = &self.columns[at];
            let fits = |rows: &Vec<usize>| part.bounds_total(table, rows, at, &column.kind);
            (!units.iter().all(fits)).then_some(column)
        })
    }

    /// Adds a unit, with those of its rows that have the cells for a statistic. A sum gets their
    /// total, and any other statistic their mean.
    pub fn add(&self, table: &Table, rows: &[usize], mut vector: &mut [f64]) {
        for part in &self.parts {
            let filled = rows
                .iter()
                .map(|&row| table.row(row))
                .filter(|row| part.is_filled(row));
            let weight = if part.measure.is_sum() {
                1.0
            } else {
                1.0 / filled.clone().count() as f64
            };
            let len = part.measure.len();
            for row in filled {
                let group = part.group_of(row);
                part.measure
                    .add(self.columns, row, weight, &mut vector[group * len..][..len]);
            }
            vector = &mut vector[part.len()..];
        }
    }

    /// The rows of the researcher's table, each with its 95 % interval.
    pub fn figures(&self, total: &Total) -> Vec<Figure> {
        let mut values = total.values.as_slice();
        let mut figures = Vec::new();
        for part in &self.parts {
            for (at, group) in values[..part.len()].chunks(part.measure.len()).enumerate() {
                for (label, range) in part.measure.values(self.columns, group, total.error()) {
                    let mut labels = part.labels(self.columns, at);
                    labels.extend(label);
                    figures.push(figure(&part.title, &labels.join(", "), range));
                }
            }
            values = &values[part.len()..];
        }
        figures
    }
}
