//! Migrates the data folder of an earlier release. specs/housekeeping.md §4.
//!
//! A step can be repeated, and the version changes after it. So a crash only makes the next start
//! take the step again.

pub mod jobs;

use crate::{
    home::{Home, LAYOUT, OLDEST_LAYOUT},
    results::Results,
};
use pocketmesh_store::{Index, journal::BoxError};
use pocketmesh_types::{Hash, JobId};

/// The migration from one version to the next.
#[derive(Debug)]
pub struct Step {
    /// What changes, for people.
    pub change: &'static str,
    run: fn(&Home, &Index) -> Result<(), BoxError>,
}

/// The length makes a new version without a migration an error of compilation.
static STEPS: [Step; (LAYOUT - OLDEST_LAYOUT) as usize] = [Step {
    change: "the results of jobs move from the index into the folder `results`",
    run: move_results,
}];

/// The steps that the next start takes in this folder, in their order.
pub fn pending(home: &Home) -> &'static [Step] {
    &STEPS[(home.layout() - OLDEST_LAYOUT) as usize..]
}

/// Takes these steps. The caller holds the folder's lock.
pub(crate) fn migrate(home: &mut Home, index: &Index) -> Result<(), BoxError> {
    for step in pending(home) {
        tracing::warn!("upgrading the data folder: {}", step.change);
        (step.run)(home, index)?;
        home.raise_layout()?;
    }
    Ok(())
}

/// The start reads the results themselves from the journal. Only the notes on releases must move.
fn move_results(home: &Home, index: &Index) -> Result<(), BoxError> {
    let results = Results::new(home.results());
    for entry in index.tree("results")?.scan_prefix(b"released ") {
        if let Some(&job) = entry?.0.last_chunk() {
            results.release(&JobId(Hash(job)))?;
        }
    }
    Ok(index.drop_tree("results")?)
}
