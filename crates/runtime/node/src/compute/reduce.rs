//! What a reduction does with bytes: it gathers outputs, and keeps the merged one. The protocol
//! decides when. specs/protocol/jobs.md §9.

mod gather;

use crate::{
    blobs::trees,
    compute::{pins, results::FilteredResults, runner::keep_files},
    shortage::Shortage,
};
use gather::Outputs;
use pocketmesh_api::Builtin;
use pocketmesh_blobs::{Durability, Store, store::PutError};
use pocketmesh_io::spawn_blocking;
use pocketmesh_local::outlast;
use pocketmesh_protocol::{Executed, FanIn, Gathered, Groups, Inputs};
use pocketmesh_sandbox::{self as sandbox, OutputData};
use pocketmesh_types::{BlobId, Bytes, JobId, Lookups, Outcome, Output, TaskInput, limits};
use std::io::{self, Read as _, Seek as _, SeekFrom};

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

/// Keeps what is needed of a reduce program that ran on this device: its standard output, synced,
/// the end of its standard error, and its files, which may have lookups to judge.
pub fn keep(store: &Store, executed: sandbox::Executed<OutputData>) -> Result<Executed, PutError> {
    keep_files(store, &executed.written)?;
    make_durable(store, executed.written.stdout)?;
    Ok(Executed {
        outcome: executed.outcome,
        inline: vec![Bytes(end_of(store, executed.written.stderr)?)],
        took: executed.took,
    })
}

/// The outcome of a reduce program whose lookups are judged, and so are no file that it has left.
pub fn without_lookups(store: &Store, outcome: Outcome) -> io::Result<Outcome> {
    let files = outlast(|| trees::read_folder(store, outcome.files))?;
    if Lookups::files_besides(&files) > 0 {
        return Ok(outcome);
    }
    Ok(Outcome {
        files: Output::of(&[]),
        files_bytes: 0,
        ..outcome
    })
}

fn make_durable(store: &Store, kept: OutputData) -> Result<BlobId, PutError> {
    match kept {
        OutputData::Inline(bytes) => store.put_durable(&bytes),
        OutputData::Stored(output) => {
            let (mut file, len) = store.open_file(output.id).map_err(io::Error::other)?;
            store.put_reader(&mut file, len, Durability::Durable)
        }
    }
}

/// Reads the end of an output, or all of it if it is short.
fn end_of(store: &Store, kept: OutputData) -> io::Result<Vec<u8>> {
    match kept {
        OutputData::Inline(bytes) => Ok(bytes),
        OutputData::Stored(output) => {
            let (mut file, len) = store.open_file(output.id).map_err(io::Error::other)?;
            file.seek(SeekFrom::Start(
                len.saturating_sub(limits::INLINE_BYTES_MAX as u64),
            ))?;
            let mut end = Vec::new();
            file.read_to_end(&mut end)?;
            Ok(end)
        }
    }
}
