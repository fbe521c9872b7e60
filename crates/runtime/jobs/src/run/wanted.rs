//! Which results of a job a person wants, where, and in which form.

use crate::{args::Layout, result_folder::ResultFolder};
use pocketmesh_api::ResultScope;
use pocketmesh_cli::outcome::Error;
use std::path::Path;

/// What a command fetches.
pub struct Wanted {
    pub which: ResultScope,
    /// Without a folder, the standard output is printed.
    pub folder: Option<ResultFolder>,
    pub layout: Layout,
    /// Whether the paths that a job returns go below its working folder.
    pub go_home: bool,
    /// Whether the command runs in a copy of the job's folder, perhaps on another person's device.
    pub is_detached_step: bool,
}

impl Wanted {
    /// The final results. Fails at once if they could not be written.
    pub fn new(dir: Option<&Path>, layout: Layout) -> Result<Self, Error> {
        layout.check(dir, false)?;
        Ok(Self {
            which: ResultScope::Final,
            folder: dir.map(ResultFolder::begin).transpose()?,
            layout,
            go_home: true,
            is_detached_step: false,
        })
    }
}
