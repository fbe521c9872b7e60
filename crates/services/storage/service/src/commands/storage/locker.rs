//! Asks the daemon about the own locker, as most commands do first.

use crate::reasons;
use pocketmesh_cli::{context::Context, outcome::Error, ui::activity::Activity};
use pocketmesh_storage_api::storage::{CHECK_STORAGE, CheckStorage, GET_STORAGE, Locker};
use std::time::Duration;
use tokio::time::timeout;

/// After this time, the daemon no longer counts a keeper that has not answered.
const ASK_WITHIN: Duration = Duration::from_secs(4);

pub fn none(context: &Context) -> Error {
    let program = &context.program;
    Error::usage(format!(
        "this device has no storage: begin with `{program} storage init`, or bring yours back \
         with `storage recover`"
    ))
}

pub async fn own(context: &Context) -> Result<Locker, Error> {
    context
        .client()
        .call(GET_STORAGE, ())
        .await?
        .own
        .ok_or_else(|| none(context))
}

/// Has the keepers asked now, since the daemon's last visit may be an hour old.
pub async fn refresh(context: &Context) -> Result<(), Error> {
    let activity = Activity::new(context, &[]);
    activity.show_unlogged("asking the keepers");
    let client = context.client();
    timeout(
        ASK_WITHIN,
        client.call(CHECK_STORAGE, &CheckStorage::default()),
    )
    .await
    .ok()
    .transpose()?;
    Ok(())
}

/// A device that only reads would otherwise learn of changes once an hour.
pub async fn refresh_if_read_only(context: &Context) -> Result<(), Error> {
    let findings = own(context).await?.findings;
    if findings.iter().any(|it| it.is(reasons::READ_ONLY)) {
        refresh(context).await?;
    }
    Ok(())
}

/// For commands that would otherwise find out much later.
pub async fn require_writer(context: &Context) -> Result<(), Error> {
    let findings = own(context).await?.findings;
    match findings.iter().find(|it| it.is(reasons::READ_ONLY)) {
        Some(it) => Err(Error::usage(format!("{}: {}", it.text, it.remedy))),
        None => Ok(()),
    }
}
