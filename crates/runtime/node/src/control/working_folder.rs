//! Checks the rows and the paths of a sandboxed job. specs/protocol/working-folder.md.

use super::{ControlServer, native::check_returns};
use crate::compute::sent;
use pocketmesh_api::{Answer, Code, Failure, Refusal};
use pocketmesh_host::answers::on_disk;
use pocketmesh_protocol::Inputs;
use pocketmesh_types::{JobSpec, placeholder::Row, working_folder::ROW_BYTES_MAX};

/// Fails if a task could not get its cells, or could not return a path.
pub(super) async fn check(server: &ControlServer, job: &JobSpec, inputs: Inputs) -> Answer<()> {
    if job.is_native() || (!job.has_rows() && job.returns().is_empty()) {
        return Ok(());
    }
    job.check().map_err(Refusal::Bounds)?;
    if job.has_rows() && inputs.longest() > ROW_BYTES_MAX {
        let max = ROW_BYTES_MAX >> 20;
        let message = format!("a row takes more than {max} MiB: put its long cells into files");
        return Err(Failure::new(Code::Invalid, message));
    }
    let store = server.store.clone();
    let job = job.clone();
    let checked = on_disk(move || {
        let rows = sent::rows_of(&store, &job)?;
        check_cells(&rows, &job)?;
        check_returns(&rows, &job)
    });
    let checked = checked.await?;
    checked.map_err(|message| Failure::new(Code::Invalid, message))
}

fn check_cells(rows: &[Row], job: &JobSpec) -> Result<(), String> {
    let Some(folder) = &job.folder else {
        return Ok(());
    };
    for (task, row) in (0..).zip(rows) {
        let plan = folder.plan(job, task);
        let filled = plan.fill(row, &mut job.args_of(task), &mut job.env.clone());
        filled.map_err(|error| format!("task {}: {error}", job.index_of(task)))?;
    }
    Ok(())
}
