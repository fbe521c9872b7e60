//! The requests for what a job has produced.

use super::{ControlServer, blobs, damage, files, handing_out, live, provisional, receipts};
use crate::{
    compute::results::FilteredResults,
    control::{outputs::reduced_output, stream::pieces},
    driver::Driver,
    views::{detail, report::TaskLister},
};
use pocketmesh_api::endpoint::Items;
use pocketmesh_api::result::{
    FOLLOW_PROVISIONAL, FOLLOW_STDOUT, GET_OUTPUTS, GET_RECEIPTS, GET_REPORT, GET_STDOUT,
    LIST_FILES,
};
use pocketmesh_api::{Answer, Api, Chunks, Code, Failure, Report, ResultScope, TaskFiles};
use pocketmesh_blobs::Store;
use pocketmesh_io::spawn_blocking;
use pocketmesh_types::JobId;
use std::sync::Arc;

pub(super) fn register(api: &mut Api, server: &Arc<ControlServer>) {
    api.on(GET_STDOUT, server, stdout);
    api.on(FOLLOW_STDOUT, server, live::stdout);
    api.on(FOLLOW_PROVISIONAL, server, provisional::stdout);
    api.on(GET_OUTPUTS, server, super::outputs::outputs);
    api.on(LIST_FILES, server, list_files);
    api.on(GET_REPORT, server, report);
    api.on(GET_RECEIPTS, server, receipts::receipts);
}

pub(super) async fn stdout(
    server: &ControlServer,
    (id, scope): (JobId, ResultScope),
) -> Answer<Chunks> {
    let look = move |driver: &Driver| Some(reduced_output(driver, &id));
    let found = handing_out::outputs(server, id, scope, look).await;
    let (results, reduced) = if found.is_err() && damage::is_set_aside(server, id).await? {
        let merged = server.results.merged(&id).map(|outcome| outcome.stdout);
        (damage::salvage(server, id).await?, merged)
    } else {
        found?
    };
    match reduced {
        Some(output) => blobs::get(server, output.id).await,
        None => Ok(joined(results, server.store.clone(), id)),
    }
}

async fn list_files(
    server: &ControlServer,
    (id, scope): (JobId, ResultScope),
) -> Answer<Items<TaskFiles>> {
    let look = move |driver: &Driver| Some(driver.peer().jobs().get(&id)?.spec().clone());
    let found = handing_out::outputs(server, id, scope, look).await;
    let store = server.store.clone();
    if found.is_err() && damage::is_set_aside(server, id).await? {
        let results = damage::salvage(server, id).await?;
        return Ok(files::lists(
            results,
            store,
            id,
            0,
            files::Returns::default(),
        ));
    }
    let (results, spec) = found?;
    let first_index = spec.first_index;
    let returns = spawn_blocking(move || files::Returns::of(&store, spec)).await;
    let returns = returns
        .map_err(Failure::internal)?
        .map_err(Failure::internal)?;
    Ok(files::lists(
        results,
        server.store.clone(),
        id,
        first_index,
        returns,
    ))
}

pub(super) async fn report(
    server: &ControlServer,
    (id, scope): (JobId, ResultScope),
) -> Answer<Report> {
    let report = read_report(server, id, scope).await;
    // That has opened the standard output of each task, but neither files nor a merged output.
    let is_checked = report.as_ref().is_ok_and(|report| {
        report.files == 0 && report.reduce.is_none() && damage::is_recent(report.finished)
    });
    if !is_checked && damage::check(server, id).await? {
        return read_report(server, id, scope).await;
    }
    report
}

async fn read_report(server: &ControlServer, id: JobId, scope: ResultScope) -> Answer<Report> {
    let look = move |driver: &Driver| {
        let is_released = driver.peer().jobs().releases().get(&id).is_some();
        let lister = TaskLister::of(driver.peer(), &id, driver.compute().notes(&id))?;
        Some((
            detail::report(driver.job_facts(), &id)?,
            lister,
            is_released,
        ))
    };
    let (results, (report, lister, is_released)) = server.with_result(id, scope, look).await?;
    let store = server.store.clone();
    let followed = server.followed.lock().clone();
    let complete = move || lister.complete(report, &results, &store, followed);
    let completed = spawn_blocking(complete).await;
    completed.map_err(Failure::internal)?.map_err(|error| {
        if is_released {
            let message = "the result was fetched before, and its space was needed since: \
                           `pocketmesh job rerun` computes it again";
            Failure::new(Code::NoResult, message)
        } else {
            Failure::internal(error)
        }
    })
}

/// Streams the standard output of all tasks in task order.
fn joined(results: FilteredResults, store: Store, id: JobId) -> Chunks {
    pieces(Box::new(move || Ok(Box::new(results.stdout(&id, store)))))
}
