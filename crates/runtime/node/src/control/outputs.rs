//! The standard output of each task by itself, in one stream for any number of tasks.

use super::{ControlServer, handing_out};
use crate::{
    compute::{
        input_names::InputParts,
        results::{chain, stdout_of},
    },
    control::stream::pieces,
    driver::Driver,
};
use pocketmesh_api::{Answer, Chunks, Code, Failure, ResultScope, result::OutputHead};
use pocketmesh_blobs::Store;
use pocketmesh_host::answers::on_disk;
use pocketmesh_local::input_paths::InputPaths;
use pocketmesh_protocol::FinalTask;
use pocketmesh_types::{JobId, JobSpec, Output};
use std::io::{self, BufRead, Cursor, Read};

pub(super) async fn outputs(
    server: &ControlServer,
    (id, scope): (JobId, ResultScope),
) -> Answer<Chunks> {
    let look = move |driver: &Driver| {
        let spec = driver.peer().jobs().get(&id)?.spec().clone();
        let names = driver
            .compute()
            .notes(&id)
            .map(|notes| notes.inputs.names());
        let is_merged = reduced_output(driver, &id).is_some();
        Some((spec, names.unwrap_or_default(), is_merged))
    };
    let (results, (spec, names, is_merged)) = handing_out::outputs(server, id, scope, look).await?;
    if is_merged {
        return Err(refusal(
            Code::Invalid,
            "a reduce program has merged the outputs",
        ));
    }
    let store = server.store.clone();
    let JobSpec { inputs, tasks, .. } = spec;
    let paths = if names.is_empty() {
        InputPaths::default()
    } else {
        let read = on_disk(move || InputParts::open(&store, inputs, names)?.into_paths(tasks));
        read.await?
            .ok_or_else(|| refusal(Code::NotFound, "the names of the inputs are no longer here"))?
    };
    let store = server.store.clone();
    let each = results
        .of_job(&id)
        .map(move |result| with_head(&result?, &spec, &paths, &store));
    Ok(pieces(Box::new(move || Ok(Box::new(chain(each))))))
}

fn with_head(
    result: &FinalTask,
    job: &JobSpec,
    paths: &InputPaths,
    store: &Store,
) -> io::Result<Box<dyn BufRead + Send>> {
    let Some(outcome) = result.outcome else {
        return Ok(Box::new(io::empty()));
    };
    let (path, tasks) = paths
        .of(result.task)
        .filter(|(path, _)| !path.is_empty())
        .unzip();
    let tasks = tasks.unwrap_or(result.task..result.task + 1);
    let mut line = serde_json::to_vec(&OutputHead {
        index: job.index_of(result.task),
        len: outcome.stdout.len,
        path: path.map(Into::into),
        parts: job.index_of(tasks.start)..job.index_of(tasks.end - 1) + 1,
        trusted: result.trusted,
    })?;
    line.push(b'\n');
    let stdout = stdout_of(result, store)?;
    Ok(Box::new(Cursor::new(line).chain(stdout)))
}

fn refusal(code: Code, why: &str) -> Failure {
    let remedy = "fetch the result without --tag, --one-header and --named-outputs";
    Failure::new(code, format!("{why}: {remedy}"))
}

pub(super) fn reduced_output(driver: &Driver, id: &JobId) -> Option<Output> {
    match driver.peer().jobs().reduction(id)?.outcome() {
        Some(Ok(outcome)) => Some(outcome.stdout),
        _ => None,
    }
}
