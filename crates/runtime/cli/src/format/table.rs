//! Text tables for standard output: rows under headings, with columns as wide as their widest cell.
//!
//! On a terminal, the columns that do not fit move below their row, so put the important ones
//! first. Files and pipes get each row on one line.

use crate::format::{fold::fold, spending};
use console::{Alignment, measure_text_width, pad_str};
use pocketmesh_types::PeerId;

/// The space between two columns.
const GAP: &str = "  ";

/// A table. Add rows, then display it.
#[derive(Debug)]
pub struct Table {
    headings: Vec<&'static str>,
    rows: Vec<Vec<String>>,
}

struct Column {
    /// The position of its cell in each row.
    index: usize,
    name: &'static str,
    width: usize,
    alignment: Alignment,
}

/// A peer as a cell: its short name for a person, and its whole id for a script. A member of a
/// closed mesh has its name, which every command accepts.
pub fn peer(peer: &PeerId) -> String {
    if let Some(name) = crate::format::names::of_removed(peer) {
        return format!("{name} (removed)");
    }
    match (crate::format::names::of(peer), terminal_width()) {
        (Some(name), _) => name.into(),
        (None, Some(_)) => peer.short(),
        (None, None) => peer.to_string(),
    }
}

/// `None` unless standard output is a terminal.
pub fn terminal_width() -> Option<usize> {
    let (width, _) = terminal_size::terminal_size_of(std::io::stdout())?;
    // Unit tests must not depend on the terminal in which they run.
    (!cfg!(test)).then_some(width.0.into())
}

impl Table {
    /// A table with these headings. A heading that starts with `>` aligns its column to the right,
    /// for numbers.
    pub fn new(headings: &[&'static str]) -> Self {
        Self {
            headings: headings.to_vec(),
            rows: Vec::new(),
        }
    }

    /// Adds a row; missing cells stay empty. Text from other peers must have passed `one_line`
    /// first.
    pub fn row(&mut self, cells: impl IntoIterator<Item = String>) {
        // Later, the names would shift the columns.
        let named = cells
            .into_iter()
            .map(|it| crate::format::names::put_in(&it).into_owned());
        let mut row: Vec<_> = named.collect();
        row.resize(self.headings.len(), String::new());
        self.rows.push(row);
    }

    /// Drops the columns with these headings in a mesh without prices.
    pub fn with_prices_in(mut self, priced: &[&str]) -> Self {
        for heading in priced.iter().filter(|_| spending::are_gifts()) {
            if let Some(index) = self.headings.iter().position(|it| it == heading) {
                self.headings.remove(index);
                self.rows.iter_mut().for_each(|row| drop(row.remove(index)));
            }
        }
        self
    }

    fn column(&self, index: usize) -> Column {
        let heading = self.headings[index];
        let name = heading.trim_start_matches('>');
        let cells = self.rows.iter().map(|row| measure_text_width(&row[index]));
        Column {
            index,
            name,
            width: cells.fold(measure_text_width(name), usize::max),
            alignment: if name == heading {
                Alignment::Left
            } else {
                Alignment::Right
            },
        }
    }

    /// The lines for a terminal of this width. The first one has the headings.
    fn lines(&self, width: usize) -> Vec<String> {
        let columns: Vec<_> = (0..self.headings.len())
            .map(|index| self.column(index))
            .collect();
        let mut used = 0;
        let fitting = columns.iter().take_while(|column| {
            used += column.width + GAP.len();
            column.index == 0 || used - GAP.len() <= width
        });
        let (beside, below) = columns.split_at(fitting.count());
        let names: Vec<_> = columns
            .iter()
            .map(|column| column.name.to_uppercase())
            .collect();
        let mut lines = vec![aligned(beside, &names)];
        for row in &self.rows {
            lines.push(aligned(beside, row));
            lines.extend(labelled(below, row, width));
        }
        lines
    }
}

fn aligned(columns: &[Column], row: &[String]) -> String {
    let cells: Vec<_> = columns
        .iter()
        .map(|column| pad_str(&row[column.index], column.width, column.alignment, None))
        .collect();
    cells.join(GAP).trim_end().to_owned()
}

/// Indented lines in which each cell follows the name of its column.
fn labelled(columns: &[Column], row: &[String], width: usize) -> Vec<String> {
    let mut lines: Vec<String> = Vec::new();
    for column in columns {
        let cell = match (column.name, &*row[column.index]) {
            (_, "") => continue,
            ("", text) => format!("{GAP}{text}"),
            (name, text) => format!("{GAP}{name}: {text}"),
        };
        match lines.last_mut() {
            Some(line) if measure_text_width(line) + measure_text_width(&cell) <= width => {
                *line += &cell;
            }
            _ => lines.push(fold(&cell, width)),
        }
    }
    lines
}

impl std::fmt::Display for Table {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let lines = self.lines(terminal_width().unwrap_or(usize::MAX));
        writeln!(f, "{}", lines.join("\n"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn columns_are_as_wide_as_their_widest_cell() {
        let mut table = Table::new(&["peer", ">done", "state"]);
        table.row(["a".into(), "7".into(), "active".into()]);
        table.row(["longer".into(), "1234".into()]);
        assert_eq!(
            table.to_string(),
            "PEER    DONE  STATE\na          7  active\nlonger  1234\n"
        );
    }

    #[test]
    fn a_table_fits_every_terminal_and_loses_no_word() {
        let note = "returned wrong results, which our own execution refuted";
        let cells = [
            "P2MN7D9W",
            "日本語",
            "10997.079",
            "/ip4/203.0.113.7/udp/24001/quic-v1",
            note,
        ];
        let mut table = Table::new(&["peer", "name", ">owed to us", "address", ""]);
        table.row(cells.map(String::from));
        for width in 40..=130 {
            let text = table.lines(width).join("\n");
            assert!(
                text.lines().all(|line| measure_text_width(line) <= width),
                "{text}"
            );
            assert!(
                cells.join(" ").split(' ').all(|word| text.contains(word)),
                "{text}"
            );
        }
        assert_eq!(table.lines(46)[2], format!("  address: {}", cells[3]));
    }
}
