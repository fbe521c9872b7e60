//! What a reduction does with bytes: it gathers outputs. The protocol decides when.
//! specs/protocol/jobs.md §9.

mod gather;

pub use gather::without_lookups;

use crate::{
    compute::{pins, results::FilteredResults},
    shortage::Shortage,
};
use gather::Outputs;
use pocketmesh_api::Builtin;
use pocketmesh_blobs::Store;
use pocketmesh_io::spawn_blocking;
use pocketmesh_protocol::{FanIn, Gathered, Groups, Inputs};
use pocketmesh_types::{BlobId, JobId, Output, TaskInput};

/// How many outputs a run of this program reads. A count or a mean would change if the program
/// read its own output, so sizes decide only for a program that is known to allow that.
pub fn fan_in_for(program: BlobId, asked: FanIn) -> FanIn {
    match asked {
        FanIn::Sizes if program != Builtin::Wordmerge.id() => FanIn::All,
        asked => asked,
    }
}

/// Gathers the outputs of the job `from` for the reduction of `job`. Those that are copied are
/// pinned for that reduction. The inner error ends the reduction.
pub async fn gather(
    store: Store,
    results: FilteredResults,
    job: JobId,
    from: JobId,
    fan_in: FanIn,
) -> Result<Result<Gathered, String>, Shortage> {
    let gathered = spawn_blocking(move || {
        let outputs = Outputs {
            store: &store,
            results,
            job: from,
        };
        outputs.gather(fan_in, from != job, pins::gathered_for(&job))
    });
    match gathered.await {
        Ok(Ok(gathered)) => Ok(Ok(for_protocol(gathered))),
        Ok(Err(error)) => {
            let reason = error.to_string();
            error.into_shortage().map_or(Ok(Err(reason)), Err)
        }
        Err(panic) => Ok(Err(panic.to_string())),
    }
}

fn for_protocol(gathered: gather::Gathered) -> Gathered {
    match gathered {
        gather::Gathered::Reduced(outcome) => Gathered::Single(outcome),
        gather::Gathered::Joined(None) => Gathered::Joined(TaskInput::None),
        gather::Gathered::Joined(Some(Output { id, len })) => {
            Gathered::Joined(TaskInput::Blob(id, len))
        }
        gather::Gathered::Level(cut) => Gathered::Groups(Groups {
            table: cut.table,
            tasks: cut.tasks,
            inputs: Inputs::Cut {
                bytes: cut.sources.bytes(),
                longest: cut.longest,
                names: Output::default(),
            },
        }),
    }
}
