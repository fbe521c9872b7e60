//! Holds an answer back until the keepers have what it tells.
//!
//! A write that has failed stays on this device, and is sent later. So listings and `HEAD` wait too:
//! otherwise a client that tries again would find the object, skip it, and report success.

use crate::{Result, multipart};
use pocketmesh_storage::{Locker, until_safe};
use s3s::{S3Error, S3Request, dto, s3_error};
use std::{sync::Arc, time::Duration};
use tokio::time::timeout;

/// Clients give up on a connection that is silent for a minute.
const SILENCE_MAX: Duration = Duration::from_secs(30);

/// Runs an operation on the paths that begin with `start`, and then waits for their keepers.
pub async fn confirmed<T>(
    locker: Arc<Locker>,
    start: String,
    operation: impl Future<Output = Result<T>>,
) -> Result<T> {
    let cancellations = locker.cancellations();
    let output = operation.await?;
    if is_lock(&start) {
        return send_unlocking(&locker, start).await.map(|()| output);
    }
    let is_meant = move |path: &str| path.starts_with(&start) && !is_lock(path);
    until_safe(&locker, is_meant).await?;
    if locker.cancellations() != cancellations {
        let cancelled = s3_error!(OperationAborted, "`storage cancel` has taken changes back");
        return Err(cancelled.into());
    }
    Ok(output)
}

/// Parts do not wait, so that they fill the line. This request waits for all of them, which may take
/// long. Like S3, it then sends blanks, and any error in the body.
pub async fn complete(
    locker: Arc<Locker>,
    request: S3Request<dto::CompleteMultipartUploadInput>,
) -> Result<dto::CompleteMultipartUploadOutput> {
    let path = format!("{}/{}", request.input.bucket, request.input.key);
    let joining = multipart::complete(Arc::clone(&locker), request);
    let mut completing = Box::pin(confirmed(locker, path, joining));
    if let Ok(completed) = timeout(SILENCE_MAX, &mut completing).await {
        return completed;
    }
    let rest = async move { completing.await.map_err(S3Error::from) };
    Ok(dto::CompleteMultipartUploadOutput {
        future: Some(Box::pin(rest)),
        ..Default::default()
    })
}

/// A lock may have reached the keepers with other changes. If its removal did not follow, it would
/// block restic on the next device. So the removal waits for keepers that work, and never fails.
async fn send_unlocking(locker: &Arc<Locker>, lock: String) -> Result<()> {
    let is_removed = locker.view(|index| index.get(&lock, None).is_none())?;
    let is_stuck = locker.backlog().borrow().obstacle.is_some();
    if is_removed && !is_stuck {
        drop(until_safe(locker, move |path| path == lock).await);
    }
    Ok(())
}

/// restic writes a lock even for a restore, which must work with fewer keepers than a write needs.
/// A lock is of no use once this device is lost.
fn is_lock(path: &str) -> bool {
    path.rsplit_once("/locks/")
        .is_some_and(|(_, name)| name.len() == 64 && name.bytes().all(|it| it.is_ascii_hexdigit()))
}
