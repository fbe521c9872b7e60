//! The files that the sources of an input make up.

use super::{
    SplitError,
    lines::{self, Layout, Rule},
};
use pocketmesh_api::Source;
use pocketmesh_blobs::Store;
use pocketmesh_types::{Hash, Output};

/// The sources of each file.
pub fn files(sources: &[Source]) -> impl Iterator<Item = &[Source]> {
    // If a client names no source, none of them continues another.
    let has_names = sources.first().is_some_and(|first| !first.name.is_empty());
    sources.chunk_by(move |_, next| has_names && next.name.is_empty())
}

pub fn divide_file(
    store: &Store,
    owner: Hash,
    file: &[Source],
    rule: Rule,
) -> Result<Layout, SplitError> {
    let uploaded = blobs_of(store, file)?;
    lines::divide(store, owner, &uploaded, rule).map_err(|error| match error {
        SplitError::Content(problem) => SplitError::File(shown(&file[0]), problem),
        error => error,
    })
}

pub fn blobs_of(store: &Store, sources: &[Source]) -> Result<Vec<Output>, SplitError> {
    let blob = |source: &Source| {
        let id = source.blob;
        let len = store.len(id).ok_or(SplitError::NoBlob(id))?;
        Ok(Output { id, len })
    };
    sources.iter().map(blob).collect()
}

pub fn shown(source: &Source) -> String {
    match &*source.name {
        "" => format!("blob {}", source.blob),
        "-" => "standard input".into(),
        name => name.into(),
    }
}
