//! Answers neighbours that ask whether this device has a file. specs/protocol/sources.md §2.

use crate::{compute::Effect, context::Context};
use pocketmesh_types::{
    BlobId, JobId, PeerId,
    fairness::{Buckets, Rate},
};
use pocketmesh_wire::message::{FileQuery, FileReply};

/// How often one neighbour can make us search the store. *Guess*.
const SEARCHES: Rate = Rate {
    burst: 16,
    per_second: 1,
};
/// The neighbours whose searches are counted.
const ASKERS_MAX: usize = 1024;

/// Decides for whom the driver searches. The driver knows which files are private.
#[derive(Debug)]
pub struct FileQueries(Buckets<PeerId>);

impl Default for FileQueries {
    fn default() -> Self {
        Self(Buckets::new(SEARCHES, ASKERS_MAX))
    }
}

impl FileQueries {
    pub fn on_query(
        &mut self,
        context: &mut Context,
        asker: PeerId,
        is_member: bool,
        query: FileQuery,
    ) {
        let is_admitted = is_member || context.admission.admits_client(&asker);
        if is_admitted && self.0.take(asker, 1, context.now) {
            context.emit(Effect::SearchFile { asker, query });
        } else {
            // Silence would keep its job waiting.
            reply(context, asker, query.job, None);
        }
    }
}

/// Tells the asker that this device has the `file`, or has none to tell of.
pub fn reply(context: &mut Context, asker: PeerId, job: JobId, file: Option<BlobId>) {
    if context.mesh.is_compatible(&asker) {
        context.send(asker, FileReply::new(context.config.me, job, file));
    }
}
