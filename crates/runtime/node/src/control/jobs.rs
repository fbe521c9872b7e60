//! The requests that submit, list and follow jobs.

use super::{ControlServer, damage, files, live, programs, rerun, submit, trial};
use crate::{
    compute::pins,
    driver::Driver,
    views::{detail, report::TaskLister},
};
use pocketmesh_api::attempt::LIST_ATTEMPTS;
use pocketmesh_api::builtin::LIST_PROGRAMS;
use pocketmesh_api::job::{DESCRIBE_JOB, FOLLOW_JOB, LIST_JOBS};
use pocketmesh_api::quote::{QUOTE_JOB, TRY_JOB};
use pocketmesh_api::submit::{CHECK_PROGRAMS, COMPILE_PROGRAMS, LIST_COMPILING, SUBMIT_JOB};
use pocketmesh_api::{
    Answer, Api, Failure, JobDetail, JobSummary, ResultScope,
    task::{LIST_ORIGINS, RERUN_JOB},
};
use pocketmesh_io::spawn_blocking;
use pocketmesh_types::JobId;
use std::sync::Arc;

pub(super) fn register(api: &mut Api, server: &Arc<ControlServer>) {
    api.on(LIST_PROGRAMS, server, programs::list);
    api.on(CHECK_PROGRAMS, server, programs::check);
    api.on(COMPILE_PROGRAMS, server, programs::compile);
    api.on(LIST_COMPILING, server, programs::compiling);
    api.on(QUOTE_JOB, server, submit::quote);
    api.on(TRY_JOB, server, trial::trial);
    api.on(SUBMIT_JOB, server, submit::submit);
    let shared = Arc::clone(server);
    api.route(RERUN_JOB, move |request| {
        rerun::rerun(Arc::clone(&shared), request)
    });
    api.on(LIST_ORIGINS, server, super::origins::list);
    api.on(LIST_ATTEMPTS, server, super::attempts::list);
    api.on(LIST_JOBS, server, list);
    api.on(DESCRIBE_JOB, server, describe);
    api.on(FOLLOW_JOB, server, live::updates);
}

pub(super) async fn list(server: &ControlServer, (): ()) -> Answer<Vec<JobSummary>> {
    let list = |driver: &Driver| -> Vec<JobSummary> {
        driver
            .peer()
            .jobs()
            .iter()
            .filter_map(|job| detail::summary(driver.job_facts(), &job.id()))
            .collect()
    };
    let mut jobs = server.with_driver(list).await?;
    jobs.sort_by_key(|job| std::cmp::Reverse((job.created, job.id)));
    let store = server.store.clone();
    let measure = move || {
        for job in &mut jobs {
            job.disk = Some(store.pinned_bytes(&pins::owners_of(&job.id)));
        }
        jobs
    };
    let measured = spawn_blocking(measure).await;
    measured.map_err(Failure::internal)
}

async fn describe(server: &ControlServer, id: JobId) -> Answer<JobDetail> {
    let detail = read_detail(server, id).await;
    if detail.is_err() && damage::check(server, id).await? {
        return read_detail(server, id).await;
    }
    detail
}

async fn read_detail(server: &ControlServer, id: JobId) -> Answer<JobDetail> {
    let look = move |driver: &Driver| {
        Some((
            detail::detail(driver.job_facts(), &id)?,
            TaskLister::of(driver.peer(), &id, driver.compute().notes(&id))?,
        ))
    };
    let (detail, lister) = server
        .with_driver(look)
        .await?
        .ok_or_else(|| Failure::no_job(&id))?;
    let finals = server.results.filtered(lister.finals());
    let store = server.store.clone();
    let complete = move || lister.complete_detail(detail, &finals, &store);
    let completed = spawn_blocking(complete).await;
    let detail = completed.map_err(Failure::internal)?;
    let detail = detail.map_err(Failure::internal)?;
    if !detail.summary.has_result() {
        return Ok(detail);
    }
    let (results, ()) = server
        .with_result(id, ResultScope::Final, |_| Some(()))
        .await?;
    // The lists of files may be gone, if the owner has fetched them before.
    let files = files::count(results, server.store.clone(), id, detail.summary.tasks).await;
    Ok(JobDetail {
        files: files.unwrap_or_default(),
        ..detail
    })
}
