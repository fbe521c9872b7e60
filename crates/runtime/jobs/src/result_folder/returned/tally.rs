//! Counts what has returned to the owner, and warns of what is left out.

use pocketmesh_cli::{format::terminal::one_line, output};

/// How many files, links and empty folders were returned.
#[derive(Debug, Clone, Copy, Default)]
pub struct Returned {
    pub written: u64,
    /// The links that lead to no returned path, and the files that would replace newer work.
    pub left_out: u64,
    /// The files that no path of the job names, and that stay with it.
    pub staying: u64,
    pub removed: u64,
    /// Those that a task has removed, and that stay.
    pub(super) kept: u64,
}

impl Returned {
    /// Whether the folder is as a local run would have left it.
    pub fn is_whole(self) -> bool {
        self.left_out == 0 && self.kept == 0
    }

    pub(super) fn leave_out_added(&mut self, path: &str) {
        output::note(one_line(&format!(
            "warning: left out a task's new file {path:?}, because that path is taken: give each \
             task a file of its own, and fetch this one with `job get -o DIR`"
        )));
        self.left_out += 1;
    }

    pub(super) fn leave_out_older(&mut self, path: &str) {
        output::note(one_line(&format!(
            "warning: kept {path:?}, which may have changed since its task ran: move it away and \
             repeat this command, or fetch the task's file with `job get -o DIR`"
        )));
        self.left_out += 1;
    }
}
