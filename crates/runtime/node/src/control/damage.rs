//! What is damaged, lost or set aside in the data folder, as requests meet it.
//! specs/protocol/housekeeping.md §7.

use super::server::ControlServer;
use crate::{
    compute::{
        outputs::Outputs,
        pins,
        results::{
            FilteredResults,
            expected::Expected,
            loss::{Loss, RESTART},
        },
    },
    disk::set_aside,
    driver::{Driver, Request},
};
use pocketmesh_api::{Answer, Failure, Finding, reason};
use pocketmesh_blobs::Store;
use pocketmesh_host::answers::{on_disk, stopping};
use pocketmesh_io::now;
use pocketmesh_types::{BlobId, JobId, UnixTime};

/// Outputs were hashed when they were written. After this time they are hashed again for a report,
/// because a disk can change bytes without a trace.
const TRUSTED_MS: u64 = 60_000;

/// Whether the outputs of a job that ended at this time need not be hashed again.
pub(super) fn is_recent(end: UnixTime) -> bool {
    now().0.abs_diff(end.0) < TRUSTED_MS
}

/// Looks for damage in the results of a finished job, and returns whether it has lost any. Those
/// are not final any more, so the others can be read.
pub(super) async fn check(server: &ControlServer, id: JobId) -> Answer<bool> {
    match examine(server, id, true).await? {
        Some(loss) if loss.is_restorable() => {
            Err(Failure::internal(reason::line(&loss.finding(&id))))
        }
        loss => Ok(loss.is_some()),
    }
}

/// The same for all finished jobs, whose pinned blobs have just been hashed.
pub(super) async fn check_all(server: &ControlServer) -> Answer<()> {
    let all = |driver: &Driver| {
        let jobs = driver.peer().jobs();
        let ids = jobs.iter().map(|job| job.id());
        Vec::from_iter(ids.filter(|id| jobs.parent_of(id).is_none()))
    };
    for id in server.with_driver(all).await? {
        examine(server, id, false).await?;
    }
    Ok(())
}

/// Notes what a job has lost, and pins what makes up for it.
async fn examine(server: &ControlServer, id: JobId, rehashes: bool) -> Answer<Option<Loss>> {
    let look = move |driver: &Driver| {
        let jobs = driver.peer().jobs();
        Some((Expected::of(jobs, id)?, jobs.get(&id)?.closed_at()?))
    };
    let Some((expected, end)) = server.with_driver(look).await? else {
        return Ok(None);
    };
    let results = server.results.clone();
    let store = server.store.clone();
    let checked =
        on_disk(move || expected.check(&results, &store, rehashes && !is_recent(end))).await?;
    checked.map_err(|error| Failure::internal(format!("{error}; {RESTART}")))?;
    let Some(loss) = server.results.losses().all().get(&id).cloned() else {
        return Ok(None);
    };
    tracing::warn!("{}", loss.finding(&id).text);
    let store = server.store.clone();
    let pin = move |driver: &Driver| pins::pin_for_rerun(&store, driver.peer().jobs(), &id);
    server.with_driver(pin).await?;
    let sent = server.requests.send(Request::Lost(id, loss.clone())).await;
    sent.map(|()| Some(loss)).map_err(|_| stopping())
}

/// What can be read of a job that is set aside.
pub(super) async fn salvage(server: &ControlServer, id: JobId) -> Answer<FilteredResults> {
    let results = server.results.clone();
    let store = server.store.clone();
    let salvaged = on_disk(move || results.salvage_unknown(&id, &store)).await?;
    salvaged.map_err(Failure::internal)
}

/// Whether the journal does not know a job whose results are here.
pub(super) async fn is_set_aside(server: &ControlServer, id: JobId) -> Answer<bool> {
    Ok(!unknown_among(server, vec![id]).await?.is_empty())
}

/// All such jobs, in the order of their ids.
pub(super) async fn all_set_aside(server: &ControlServer) -> Answer<Vec<JobId>> {
    let results = server.results.clone();
    let mut ids: Vec<JobId> = on_disk(move || results.jobs().collect()).await?;
    ids.sort_unstable();
    unknown_among(server, ids).await
}

async fn unknown_among(server: &ControlServer, mut ids: Vec<JobId>) -> Answer<Vec<JobId>> {
    let unknown = server.with_driver(move |driver| {
        ids.retain(|id| driver.peer().jobs().get(id).is_none());
        ids
    });
    let mut unknown = unknown.await?;
    let results = server.results.clone();
    on_disk(move || {
        unknown.retain(|id| results.has_files(id));
        unknown
    })
    .await
}

/// Removes the results of a job that is set aside.
pub(super) async fn remove_set_aside(server: &ControlServer, id: JobId) -> Answer<()> {
    let outputs = Outputs::new(server.store.clone(), server.results.clone());
    let removed = on_disk(move || {
        outputs.remove(&id);
        outputs.results().forget(&id)
    });
    removed.await?.map_err(Failure::internal)
}

/// Everything that the owner has to look after. `unknown` are the jobs that are set aside.
pub(super) async fn findings(server: &ControlServer, unknown: &[JobId]) -> Answer<Vec<Finding>> {
    let mut findings = Vec::from_iter(server.with_driver(of_journal).await?);
    findings.extend(
        server
            .with_driver(|driver| driver.rules().device().damage())
            .await?,
    );
    let dir = server.home().dir().to_owned();
    findings.extend(on_disk(move || set_aside::lost_journals(&dir)).await?);
    findings.extend(set_aside::of_results(&server.results, unknown));
    findings.extend(server.results.losses().findings());
    let of_services = server.with_driver(|driver| driver.services().damage());
    findings.extend(of_services.await?.await?);
    let store = server.store.clone();
    let kept = on_disk(move || store.damaged_kept()).await?;
    findings.extend(kept.into_iter().map(|blob| of_kept(&server.store, blob)));
    Ok(findings)
}

fn of_journal(driver: &Driver) -> Option<Finding> {
    let knows_no_job = driver.peer().jobs().iter().next().is_none();
    let reason = driver.credit_stopped();
    let reason = reason.filter(|_| driver.disk().is_journal_broken() && knows_no_job)?;
    let text = format!("no job is known, because the journal cannot be used: {reason}");
    Some(reason::damage::JOURNAL_DAMAGED.saying(text))
}

fn of_kept(store: &Store, blob: BlobId) -> Finding {
    let cause = store.fate_of(blob);
    let text = format!("the disk has lost a blob that you keep, because {cause}");
    let remedy = format!(
        "add its file again with `pocketmesh blob add`, or fetch it from other peers with \
         `pocketmesh blob get {blob}`; to give it up, remove the damaged file"
    );
    Finding::new(reason::damage::BLOB_LOST, text, &remedy)
}
