//! Writes the standard output of a job in a [`Layout`], and names outputs after their inputs.

use crate::{
    args::Layout,
    layout::{Joiner, Outputs, Piece},
    result_folder::task_files::{STDOUT, TASKS, ended_early},
};
use pocketmesh_api::result::OutputHead;
use pocketmesh_cli::{
    outcome::Error,
    system::fresh_folder::{FreshFolder, NewFile},
};
use pocketmesh_types::{BlobId, Hash, Output, tree};
use std::collections::{BTreeMap, BTreeSet};

/// The standard output for each input file, under that file's path.
const OUTPUTS: &str = "outputs";

/// What the outputs of tasks are called. A task without a name goes by its number.
#[derive(Default)]
pub struct Names {
    /// For the first task of each file, the number behind its last task, and its name.
    files: BTreeMap<u64, (u64, String)>,
    /// In lower case, because many file systems ignore case.
    taken: BTreeSet<String>,
}

impl Names {
    /// The folder for what a task left behind.
    pub fn folder(&self, index: u64) -> String {
        match self.files.range(..=index).next_back() {
            Some((&first, (end, name))) if index < *end => match end - first {
                1 => format!("{TASKS}/{name}"),
                _ => format!("{TASKS}/{name}/{index}"),
            },
            _ => format!("{TASKS}/{index}"),
        }
    }

    /// Names the input of a task. `None` if an earlier task had a part of the same file.
    fn add(&mut self, head: &OutputHead) -> Option<String> {
        let first = head.parts.start;
        let Some(path) = &head.path else {
            return Some(first.to_string());
        };
        if self.files.contains_key(&first) {
            return None;
        }
        let mut name = tree::contained(path);
        while !tree::is_path(&name) || !self.taken.insert(name.to_lowercase()) {
            name = if tree::is_path(&name) {
                format!("{name}.{first}")
            } else {
                first.to_string()
            };
        }
        self.files.insert(first, (head.parts.end, name.clone()));
        Some(name)
    }
}

/// Writes the outputs. Returns the hash and length of what the tasks wrote, and the names.
pub async fn write(
    mut outputs: Outputs,
    layout: Layout,
    fresh: &FreshFolder,
) -> Result<(Output, Names), Error> {
    let open = |below, name: &str| {
        fresh.create(below, name).map(|file| Text {
            file,
            joiner: Joiner::new(layout),
        })
    };
    let mut all = open("", STDOUT)?;
    let mut named: Option<Text> = None;
    let mut names = Names::default();
    let mut hasher = blake3::Hasher::new();
    while let Some(piece) = outputs.next().await.map_err(ended_early)? {
        match &piece {
            Piece::Begin(head) if layout.named_outputs => {
                if let Some(name) = names.add(head)
                    && let Some(last) = named.replace(open(OUTPUTS, &name)?)
                {
                    last.close(fresh)?;
                }
            }
            Piece::Bytes(bytes) => _ = hasher.update(bytes),
            Piece::Begin(_) | Piece::End => {}
        }
        for text in named.iter_mut().chain([&mut all]) {
            if let Some(batch) = text.joiner.push(&piece) {
                text.file.write(&batch)?;
            }
        }
        all.joiner.check().map_err(Error::failed)?;
    }
    for text in named.into_iter().chain([all]) {
        text.close(fresh)?;
    }
    let id = BlobId(Hash(*hasher.finalize().as_bytes()));
    let len = hasher.count();
    Ok((Output { id, len }, names))
}

/// A file in which outputs are joined.
struct Text {
    file: NewFile,
    joiner: Joiner,
}

impl Text {
    fn close(mut self, fresh: &FreshFolder) -> Result<(), Error> {
        self.file.write(&self.joiner.finish())?;
        fresh.close(self.file)
    }
}
