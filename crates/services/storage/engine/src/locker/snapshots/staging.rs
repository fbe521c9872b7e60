//! Where the files of a backup wait for their snapshot.
//!
//! They are hidden entries, so an interrupted run continues, also on a new device. No change removes
//! them: the index drops them when it gets the next snapshot of their folder.

/// Then come the stored path of the folder, a zero, and the rest of the file's path.
pub const STAGED: &str = "\0w";

/// How the hidden paths of one folder begin.
pub fn prefix(top: &str) -> String {
    format!("{STAGED}{top}\0")
}

/// The hidden path of a file. `None` unless its path begins with `top`.
pub fn path_in(top: &str, path: &str) -> Option<String> {
    Some(prefix(top) + path.strip_prefix(top)?)
}

/// The folder and the rest, if this is such a hidden path.
pub fn split(hidden: &str) -> Option<(&str, &str)> {
    hidden.strip_prefix(STAGED)?.split_once('\0')
}
