//! Gives a job that uses the names of its inputs what its workers need for them.

use super::{ControlServer, files::InputFiles, prepared::PreparedJob};
use crate::compute::input_names::InputParts;
use pocketmesh_api::{Answer, Code, Failure, Input, InputFile, Refusal};
use pocketmesh_host::answers::{on_disk, put_failure};
use pocketmesh_local::input_paths;
use pocketmesh_types::{
    job::check_names,
    placeholder::{fill_names, has_names},
};

/// Adds the paths of the input files to a job, if its arguments or paths ask for them. Other jobs
/// keep them secret.
pub(super) async fn name_inputs(
    server: &ControlServer,
    input: &Input,
    mut prepared: PreparedJob,
) -> Answer<PreparedJob> {
    let job = &mut prepared.job;
    // A table may have a column of any name.
    if !job.has_rows() {
        check_names(job.args.iter().chain(job.paths())).map_err(Refusal::Bounds)?;
    }
    let Input::Split { split, .. } = input else {
        return Ok(prepared);
    };
    if !job
        .args
        .iter()
        .chain(job.paths())
        .any(|text| has_names(text))
    {
        // No worker will undo the escape in `{{input.name}}`.
        job.args = job.args.iter().map(|arg| fill_names(arg, "")).collect();
        return Ok(prepared);
    }
    if split.joins_files() {
        return Err(Refusal::SeveralNames.into());
    }
    let store = server.store.clone();
    let names = prepared.inputs.names();
    let spec = job.clone();
    let write = move || {
        let paths = InputParts::open(&store, spec.inputs, names)
            .and_then(|parts| parts.into_paths(spec.tasks))
            .ok_or_else(|| {
                Failure::new(Code::Quota, "the input does not fit: raise `storage.quota`")
            })?;
        // The last task has the longest `{index}`.
        let list = paths
            .encode(&spec.args_of(spec.tasks - 1))
            .ok_or(Refusal::LongPaths)?;
        Answer::Ok(InputFile {
            path: input_paths::FILE.into(),
            blob: store
                .put_durable(&list)
                .map_err(|error| put_failure(&error))?,
            len: list.len() as u64,
        })
    };
    let list = on_disk(write).await??;
    let files = InputFiles::over(&server.store, job.files, vec![list]).await?;
    files.memory_left(
        job.limits.memory,
        &job.input_name,
        prepared.inputs.longest(),
    )?;
    job.files = files.list;
    job.profile = job.profile.with_input_names();
    Ok(prepared)
}
