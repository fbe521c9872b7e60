//! Which files a folder stands for.

use pocketmesh_inputs::walk::{Links, Walk};
use std::{fs, os::unix::fs::symlink, path::Path};
use tempfile::TempDir;

/// Its own name is hidden, which must not matter.
fn folder_with(files: &[&str]) -> TempDir {
    let folder = tempfile::tempdir().expect("a folder");
    for file in files {
        let path = folder.path().join(file);
        fs::create_dir_all(path.parent().expect("a parent")).expect("made");
        fs::write(path, "").expect("written");
    }
    folder
}

fn files_in(folder: &Path, links: Links) -> Vec<String> {
    let entries = Walk::new(folder, links).map(|entry| entry.expect("an entry"));
    let files = entries.filter(|entry| !entry.file_type().is_dir());
    let inside = |path: &Path| {
        path.strip_prefix(folder)
            .expect("inside")
            .display()
            .to_string()
    };
    files.map(|file| inside(file.path())).collect()
}

#[test]
fn hidden_files_are_left_out_unless_the_folder_is_named_whole() {
    let all = [".env", ".git/config", "a", "b/.DS_Store", "b/__init__.py"];
    let folder = folder_with(&all);
    assert_eq!(files_in(&folder.path().join("."), Links::Keep), all);
    assert_eq!(
        files_in(&folder.path().join(".git"), Links::Keep),
        ["config"]
    );
    symlink("nowhere", folder.path().join(".#a")).expect("linked");
    symlink("b", folder.path().join(".linked")).expect("linked");
    for links in [Links::Keep, Links::Follow] {
        assert_eq!(files_in(folder.path(), links), ["a", "b/__init__.py"]);
    }
}

#[test]
fn software_and_stores_keep_their_hidden_files() {
    let needed = [
        "R/dplyr/.index",
        "R/dplyr/Meta/package.rds",
        "conda/conda-meta/history",
        "conda/share/.data/x",
        "node_modules/.bin/tsc",
        "numpy/.libs/libblas.so",
        "store/.zgroup",
        "store/a/.zarray",
        "store/a/.zattrs",
        "venv/lib/site-packages/plots/.style",
    ];
    let folder = folder_with(&[&needed[..], &[".env", "numpy/.env", "store/.env"]].concat());
    assert_eq!(files_in(folder.path(), Links::Keep), needed);
    let package = folder.path().join("venv/lib/site-packages/plots");
    assert_eq!(files_in(&package, Links::Keep), [".style"]);
}
