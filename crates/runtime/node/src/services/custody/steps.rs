//! Runs the job files with steps that were handed over. specs/protocol/custody.md §4.
//!
//! A child process runs `job submit` in a folder with the file and its inputs, so the steps mean
//! what they mean in a terminal. It has the rights of the device that has handed them over. After a
//! kill, it finds finished steps by their folders, and the running one by its ticket.

use super::{
    account::JOBS_MAX,
    consents::Allowance,
    custodian::{Custodian, load},
    entries,
    record::{Record, Records, Running},
};
use pocketmesh_api::{
    Answer, Code, Failure, InputFile, Refusal,
    custody::{End, STEPS_MAX, Steps, SubmitSteps},
};
use pocketmesh_host::answers::on_disk;
use pocketmesh_io::{
    OnDamage, StateFile,
    atomic_file::{self, Access, PendingFile},
    now, spawn, spawn_blocking, this_binary,
};
use pocketmesh_types::{JobId, Output, PeerId, tree};
use std::{
    fs, io,
    os::unix::fs::MetadataExt,
    path::{Path, PathBuf},
    process::Stdio,
    sync::Arc,
    time::Duration,
};
use tokio::{process::Command, sync::oneshot, time::sleep};

/// The unfinished job files of one device or account. Each has a process. *Guess*.
const OPEN_MAX: usize = 8;
/// A process also fails if it is killed, or if the daemon is stopping. A further one pays nothing
/// twice, so only a failure that repeats ends the steps.
const ATTEMPTS: usize = 3;
const AGAIN_AFTER: Duration = Duration::from_secs(2);
/// How long the record of ended steps stays at least: as long as their results do by default.
const KEPT_FOR: Duration = Duration::from_secs(30 * 24 * 3600);
/// How much of the end of a process's errors is kept.
const ERRORS_BYTES_MAX: usize = 2 << 10;

fn records(custodian: &Custodian) -> StateFile<Records> {
    let path = custodian.context.path(entries::STEPS);
    let remedy = entries::STEPS.checks[0].remedy;
    StateFile::new(path, OnDamage::Refuse { remedy })
}

fn folder_of(custodian: &Custodian, id: JobId) -> PathBuf {
    let folders = custodian.context.path(entries::STEP_FOLDERS);
    folders.join(id.to_string())
}

/// Takes a new job file. The caller has the turn, and has checked the guest's limits.
pub async fn take(
    custodian: &Arc<Custodian>,
    peer: PeerId,
    allowance: Option<Allowance>,
    request: SubmitSteps,
) -> Answer<()> {
    let id = request.id(peer);
    let file = records(custodian);
    let mut all = load(file.clone()).await?;
    check(&request)?;
    all.retain(|_, old| old.is_open() || now() < old.steps.created + KEPT_FOR);
    let account = allowance.map(|allowance| allowance.account);
    let is_alike = |old: &&Record| old.account.unwrap_or(old.peer) == account.unwrap_or(peer);
    let alike = Vec::from_iter(all.values().filter(is_alike));
    if alike.len() >= JOBS_MAX || alike.iter().filter(|old| old.is_open()).count() >= OPEN_MAX {
        let message = format!(
            "at most {OPEN_MAX} job files run detached, and {JOBS_MAX} are kept: use `job stop` or \
             `job rm`"
        );
        return Err(Failure::new(Code::Quota, message));
    }
    custodian.context.event_loop.require_room().await?;
    let record = Record {
        steps: Steps {
            id,
            file: request.file,
            created: now(),
            jobs: vec![None; request.count],
            end: None,
        },
        peer,
        account,
        agreed: request.agreed,
        privacy: request.privacy,
    };
    all.insert(id, record.clone());
    let this = Arc::clone(custodian);
    let save = move || {
        let folder = folder_of(&this, id);
        let mut files = request.files.iter();
        let copied = files.try_for_each(|input| copy(&this, input, &folder));
        let saved = copied.and_then(|()| file.save(&all).map_err(Failure::internal));
        saved.inspect_err(|_| remove_folder(&folder))
    };
    on_disk(save).await??;
    start(custodian, record);
    Ok(())
}

/// No path may lead out of the folder.
fn check(request: &SubmitSteps) -> Answer<()> {
    let files = request.files.iter().map(|file| tree::File {
        path: file.path.clone(),
        content: Output {
            id: file.blob,
            len: file.len,
        },
    });
    tree::Tree::new(files.collect()).map_err(|error| Failure::malformed("files", error))?;
    if !tree::is_name(&request.file) || request.count > STEPS_MAX {
        let message = format!("a job file needs a plain name, and at most {STEPS_MAX} steps");
        return Err(Failure::new(Code::Invalid, message));
    }
    Ok(())
}

fn copy(custodian: &Custodian, input: &InputFile, folder: &Path) -> Answer<()> {
    let blob = custodian.jobs.open_blob(input.blob);
    let blob = blob.filter(|(_, len)| *len == input.len);
    let (mut blob, _) = blob.ok_or(Refusal::NoBlob(input.blob))?;
    let path = folder.join(&input.path);
    let parent = path.parent().unwrap_or(folder);
    let copied = atomic_file::create_folder(parent).and_then(|()| {
        let mut file = PendingFile::new_in(parent, Access::Owner)?;
        io::copy(&mut blob, &mut file)?;
        file.commit(&path)
    });
    copied.map_err(Failure::internal)
}

/// The next start removes what a failure leaves.
fn remove_folder(folder: &Path) {
    if let Err(error) = fs::remove_dir_all(folder) {
        tracing::debug!(%error, "failed to remove the folder of a job file");
    }
}

/// Continues the steps that the daemon's last run has left.
pub async fn resume(custodian: &Arc<Custodian>) -> Answer<()> {
    let _turn = custodian.turn.lock().await;
    let mut open = load(records(custodian)).await?;
    open.retain(|_, record| record.is_open());
    let needed = Vec::from_iter(open.keys().map(|&id| folder_of(custodian, id)));
    let folders = custodian.context.path(entries::STEP_FOLDERS);
    let remove_others = move || {
        let found = fs::read_dir(folders).into_iter().flatten().flatten();
        for folder in found.filter(|folder| !needed.contains(&folder.path())) {
            remove_folder(&folder.path());
        }
    };
    on_disk(remove_others).await?;
    open.into_values()
        .for_each(|record| start(custodian, record));
    Ok(())
}

fn start(custodian: &Arc<Custodian>, record: Record) {
    let id = record.steps.id;
    let mut all = custodian.running.lock();
    if all.contains_key(&id) {
        return;
    }
    let (ended, has_ended) = oneshot::channel();
    let running = Running {
        record: record.clone(),
        ended,
    };
    all.insert(id, running);
    let custodian = Arc::clone(custodian);
    spawn(async move {
        let finishing = async {
            if let Err(error) = finish(&custodian, &record).await {
                tracing::warn!(%error, steps = %id, "failed to note the end of a job file");
            }
            std::future::pending().await
        };
        let has_ended: Result<(), _> = tokio::select! {
            has_ended = has_ended => has_ended,
            never = finishing => never,
        };
        if has_ended.is_ok() {
            let folder = folder_of(&custodian, id);
            spawn_blocking(move || remove_folder(&folder));
        }
    });
}

/// Runs the steps to their end, and notes that.
async fn finish(custodian: &Custodian, record: &Record) -> Answer<()> {
    let id = record.steps.id;
    let mut first_failure = None;
    for _ in 0..ATTEMPTS {
        let failure = match attempt(custodian, record).await {
            Ok(End::Failed(errors)) => errors,
            Ok(other) => return end(custodian, id, other).await,
            Err(error) => format!("the steps cannot be started: {error}"),
        };
        tracing::info!(steps = %id, failure, "a run of a job file has failed");
        first_failure.get_or_insert(failure);
        sleep(AGAIN_AFTER).await;
    }
    // This fails if the daemon is stopping, which may be all that is wrong.
    custodian.context.event_loop.ask(|_| ()).await?;
    let failure = End::Failed(first_failure.unwrap_or_default());
    end(custodian, id, failure).await
}

async fn attempt(custodian: &Custodian, record: &Record) -> io::Result<End> {
    let Steps { id, file, .. } = &record.steps;
    let folders = std::path::absolute(custodian.context.path(entries::STEP_FOLDERS))?;
    let mut child = Command::new(this_binary()?)
        .arg("--data-dir")
        .args(folders.parent())
        .args(["--quiet", "--json", "job", "submit"])
        .arg(format!("--handed-over={id}"))
        .args(record.agreed.then_some("--yes"))
        .arg(format!("./{file}"))
        .current_dir(folder_of(custodian, *id))
        .env_clear()
        .process_group(0)
        .stdin(Stdio::piped())
        .stdout(Stdio::null())
        .stderr(Stdio::piped())
        .kill_on_drop(true)
        .spawn()?;
    // The child ends when this is closed, and so does not outlive a daemon that is killed.
    let _lifeline = child.stdin.take();
    let output = child.wait_with_output().await?;
    if output.status.success() {
        return Ok(End::Complete);
    }
    let errors = &output.stderr[output.stderr.len().saturating_sub(ERRORS_BYTES_MAX)..];
    Ok(End::Failed(match String::from_utf8_lossy(errors).trim() {
        "" => output.status.to_string(),
        errors => errors.trim_start_matches("error: ").into(),
    }))
}

/// Notes the end of steps, unless they have one. No further step begins, but a job may still run.
pub async fn end(custodian: &Custodian, id: JobId, how: End) -> Answer<()> {
    let _turn = custodian.turn.lock().await;
    let file = records(custodian);
    let mut all = load(file.clone()).await?;
    if let Some(record) = all.get_mut(&id).filter(|record| record.is_open()) {
        tracing::info!(steps = %id, ?how, "a job file has ended");
        record.steps.end = Some(how);
        file.save(&all).map_err(Failure::internal)?;
    }
    if let Some(running) = custodian.running.lock().remove(&id) {
        // The task is gone if the daemon is stopping.
        let _ = running.ended.send(());
    }
    Ok(())
}

pub async fn forget(custodian: &Custodian, id: JobId) -> Answer<()> {
    let _turn = custodian.turn.lock().await;
    let file = records(custodian);
    let mut all = load(file.clone()).await?;
    all.remove(&id);
    file.save(&all).map_err(Failure::internal)
}

/// The job files that a device has handed over.
pub async fn of_peer(custodian: &Custodian, peer: PeerId) -> Answer<Vec<Steps>> {
    // In this order, so that the jobs of complete steps are all there.
    let records = load(records(custodian)).await?.into_values();
    let tickets = load(custodian.tickets(peer)).await?;
    let own = records.filter(|record| record.peer == peer);
    let with_jobs = own.map(|Record { mut steps, .. }| {
        for (number, job) in (1..).zip(&mut steps.jobs) {
            *job = tickets.get(&Steps::ticket(steps.id, number)).copied();
        }
        steps
    });
    Ok(with_jobs.collect())
}

/// The running steps of an account.
pub fn of_account(custodian: &Custodian, account: PeerId) -> Vec<JobId> {
    let running = custodian.running.lock();
    let own = running
        .iter()
        .filter(|(_, running)| running.record.account == Some(account));
    own.map(|(id, _)| *id).collect()
}

/// What the folders of an account's steps take.
pub async fn bytes_of(custodian: &Custodian, account: PeerId) -> Answer<u64> {
    let ids = of_account(custodian, account).into_iter();
    let folders = Vec::from_iter(ids.map(|id| folder_of(custodian, id)));
    on_disk(move || folders.iter().map(|folder| bytes_in(folder)).sum()).await
}

fn bytes_in(folder: &Path) -> u64 {
    let entries = fs::read_dir(folder).into_iter().flatten().flatten();
    let sizes = entries.filter_map(|entry| {
        let about = entry.metadata().ok()?;
        let below = about.is_dir().then(|| bytes_in(&entry.path()));
        Some(about.blocks() * 512 + below.unwrap_or(0))
    });
    sizes.sum()
}
