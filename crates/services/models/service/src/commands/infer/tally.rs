//! Counts the items that had no whole answer, and names the first of them.

use pocketmesh_cli::format::terminal::one_line;

/// How many items are named, as many as failed tasks are.
const NAMED_MAX: usize = 5;

/// The items with one kind of flaw.
#[derive(Debug, Default)]
pub struct Tally {
    pub count: u64,
    /// A line for each of the first items whose place is known.
    pub named: Vec<String>,
}

impl Tally {
    /// Counts the item at `place`.
    pub fn add(&mut self, place: Option<String>, why: &str) {
        self.count += 1;
        if let Some(place) = place
            && self.named.len() < NAMED_MAX
        {
            self.named.push(one_line(&format!("{place}: {why:.300}")));
        }
    }
}
