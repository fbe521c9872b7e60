//! The counts of empty and clamped cells, which show a researcher that a holder's codes do not fit.

use crate::{
    report::{counted, figure},
    sum::Total,
    table::Table,
    terms::Column,
};
use pocketmesh_types::study::Figure;

/// The two counts of each column. No cell is in both.
const KINDS: [&str; 2] = ["empty cells", "clamped cells"];

fn counted_columns(columns: &[Column]) -> impl Iterator<Item = (usize, &Column)> {
    columns
        .iter()
        .enumerate()
        .filter(|(_, column)| column.role.is_some())
}

pub fn len(columns: &[Column]) -> usize {
    KINDS.len() * counted_columns(columns).count()
}

/// For each count, the share of a unit's rows that are in it.
pub fn shares(columns: &[Column], table: &Table, rows: &[usize]) -> Vec<f32> {
    let counts = counted_columns(columns).flat_map(|(at, _)| {
        let empty = rows.iter().filter(|&&row| table.row(row)[at].is_nan());
        let clamped = rows.iter().filter(|&&row| table.is_clamped(row, at));
        [empty.count(), clamped.count()]
    });
    counts
        .map(|count| count as f32 / rows.len() as f32)
        .collect()
}

pub fn figures(columns: &[Column], total: &Total) -> Vec<Figure> {
    counted_columns(columns)
        .flat_map(|(_, column)| KINDS.map(|kind| (kind, &column.name)))
        .zip(&total.values)
        .map(|((kind, name), &count)| figure(kind, name, counted(count, total.error())))
        .collect()
}
