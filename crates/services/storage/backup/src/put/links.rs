//! Names the links whose folders a run does not store. It blocks.

use super::tree::Tree;
use crate::paths;

/// More would hide the other lines.
const NAMED_MAX: usize = 10;

/// A sentence for each link to a folder outside of the source.
pub fn to_other_folders(tree: &Tree) -> Vec<String> {
    let links = tree.items.iter().filter(|it| it.is_link());
    let mut sentences = Vec::from_iter(links.filter_map(|item| {
        let link = tree.root.place_of(&item.path);
        let target = link.canonicalize().ok()?;
        (target.is_dir() && !target.starts_with(&tree.root.place)).then(|| {
            let (link, target) = (link.display(), target.display());
            format!("{link} is stored only as a link; for its files, name {target} as a source")
        })
    }));
    if let more @ 1.. = sentences.len().saturating_sub(NAMED_MAX) {
        sentences.truncate(NAMED_MAX);
        sentences.push(format!("the same holds for {more} more"));
    }
    sentences
}

/// Whether a run stores nothing but such links and folders.
pub fn are_all(tree: &Tree) -> bool {
    let mut files = tree.items.iter().filter(|it| paths::is_file(&it.path));
    files.all(|it| it.is_link())
}
