//! Reads and writes the files of receipts and proofs, and prepares their replay.

use crate::cli::Replay;
use pocketmesh_cli::{
    context::Context,
    outcome::{Error, Exit, Outcome},
    output,
    system::whole_file,
};
use pocketmesh_home::{Sandbox, SandboxExecutor};
use pocketmesh_node::proofs::{self, Evidence, PROOF_BYTES_MAX};
use pocketmesh_text::Limit;
use pocketmesh_types::{JobId, limits::SHARED_FILE_BYTES_MAX};
use serde_json::json;
use std::fs::File;
use std::io::Write;
use std::path::Path;

pub(super) const EVIDENCE: Limit = Limit {
    bytes: PROOF_BYTES_MAX as u64,
    of: "a proof or the receipt of a task",
    remedy: "name the file that a daemon wrote",
};

const SUPPLIED: Limit = Limit {
    bytes: SHARED_FILE_BYTES_MAX,
    of: "a file that a task reads",
    remedy: "name the files of the job after --with",
};

/// Reads a proof and checks that it is intact.
pub fn read(path: &Path) -> Result<Evidence, Error> {
    let bytes = whole_file::read("the proof", path, EVIDENCE)?;
    proofs::read(&bytes).map_err(|error| Error::usage(format!("{}: {error}", path.display())))
}

/// Reads the files of `--with`.
pub(super) fn supplied(args: &Replay) -> Result<Vec<Vec<u8>>, Error> {
    args.with
        .iter()
        .map(|path| whole_file::read("the file", path, SUPPLIED))
        .collect()
}

pub(super) fn sandbox(args: &Replay) -> Sandbox {
    let mut sandbox = Sandbox::default();
    if args.in_process {
        sandbox.executor = SandboxExecutor::InProcess;
    }
    sandbox
}

/// Writes a new file about a job, and names the command that checks it.
pub(super) fn export(
    context: &Context,
    job: JobId,
    bytes: &[u8],
    path: &Path,
    command: &str,
) -> Outcome {
    File::create_new(path)
        .and_then(|mut file| file.write_all(bytes).and_then(|()| file.sync_all()))
        .map_err(|error| Error::failed(format!("cannot write {}: {error}", path.display())))?;
    if context.json {
        output::json(&json!({ "file": path, "job": job, "bytes": bytes.len() }))?;
    } else {
        context.note(format!(
            "wrote {}: check it with `pocketmesh receipts {command}`, on any machine",
            path.display()
        ));
    }
    Ok(Exit::Complete)
}
