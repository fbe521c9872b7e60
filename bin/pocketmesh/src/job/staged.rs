//! The names of stored files that pass through a temporary folder, on their way to or from a job.

use std::path::{Path, PathBuf};

/// Marks a stored path in a value of `-i` or `-o`.
pub const SCHEME: &str = "storage:";

/// How the name of such a folder begins.
pub const STAGE: &str = "pocketmesh-stored-";

/// The stored path of a file in a temporary folder.
pub fn unstaged(path: &Path) -> Option<PathBuf> {
    let mut names = path.iter();
    names.find(|name| name.as_encoded_bytes().starts_with(STAGE.as_bytes()))?;
    Some(names.as_path().into())
}

/// The folder of a result, as the person has named it.
pub fn shown(dir: &Path) -> PathBuf {
    unstaged(dir).map_or(dir.into(), |path| {
        format!("{SCHEME}{}", path.display()).into()
    })
}
