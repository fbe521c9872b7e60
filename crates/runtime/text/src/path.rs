//! Paths as people type them where no shell reads them: in files, in quotes, or after `--flag=`.

use std::path::{Path, PathBuf};

/// Replaces a first component `~` with the user's home folder. `~name` and `./~` stay as they are.
pub fn expand_home(path: impl AsRef<Path>) -> PathBuf {
    let path = path.as_ref();
    match (path.strip_prefix("~"), std::env::home_dir()) {
        (Ok(rest), Some(home)) => home.join(rest),
        _ => path.to_owned(),
    }
}
