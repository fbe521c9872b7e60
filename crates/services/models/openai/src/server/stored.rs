//! Keeps files and batches. Each is two documents: `ID.json` describes it, and `ID` has its content.

use super::{Daemon, List, now};
use pocketmesh_api::{Answer, Code, Failure};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize, de::DeserializeOwned};

const DESCRIPTION: &str = ".json";
const PAGE_LEN_MAX: usize = 100;

/// The description of a file or a batch.
pub(super) trait Stored: Serialize + DeserializeOwned + Send + Sync {
    /// How its id begins.
    const PREFIX: &str;
}

/// Makes an id that sorts after those before it.
pub(super) fn new_id<T: Stored>() -> Answer<String> {
    let random = getrandom::u32().map_err(Failure::internal)?;
    Ok(format!(
        "{}{:014x}{random:08x}",
        T::PREFIX,
        now().as_micros()
    ))
}

/// The description comes last, so that a crash leaves none without its content.
pub(super) async fn create(
    daemon: &Daemon,
    id: &str,
    description: &impl Stored,
    content: Vec<u8>,
) -> Answer<()> {
    daemon.documents.write(id.into(), content).await?;
    update(daemon, id, description).await
}

pub(super) async fn update(daemon: &Daemon, id: &str, description: &impl Stored) -> Answer<()> {
    let bytes = serde_json::to_vec(description).map_err(Failure::internal)?;
    daemon
        .documents
        .write(format!("{id}{DESCRIPTION}"), bytes)
        .await
}

pub(super) async fn description<T: Stored>(daemon: &Daemon, id: &str) -> Answer<T> {
    if !id.starts_with(T::PREFIX) {
        let message = format!("no such id: give one that begins with `{}`", T::PREFIX);
        return Err(Failure::new(Code::NotFound, message));
    }
    let bytes = daemon.documents.read(format!("{id}{DESCRIPTION}")).await?;
    serde_json::from_slice(&bytes).map_err(Failure::internal)
}

pub(super) async fn content<T: Stored>(daemon: &Daemon, id: &str) -> Answer<Vec<u8>> {
    description::<T>(daemon, id).await?;
    daemon.documents.read(id.into()).await
}

pub(super) async fn remove<T: Stored>(daemon: &Daemon, id: &str) -> Answer<()> {
    description::<T>(daemon, id).await?;
    daemon
        .documents
        .remove(format!("{id}{DESCRIPTION}"))
        .await?;
    daemon.documents.remove(id.into()).await
}

/// Selects a part of a list.
#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct Page {
    /// The last id of the page before.
    after: Option<String>,
    /// From 1 to 100, which is the default.
    limit: Option<u32>,
}

/// Returns descriptions, newest first.
pub(super) async fn list<T: Stored>(daemon: &Daemon, page: Page) -> Answer<List<T>> {
    let names = daemon.documents.names().await?;
    let mut ids: Vec<&str> = names
        .iter()
        .filter_map(|name| name.strip_suffix(DESCRIPTION))
        .collect();
    ids.retain(|&id| {
        id.starts_with(T::PREFIX) && page.after.as_deref().is_none_or(|after| id < after)
    });
    ids.sort_unstable();
    let len = page
        .limit
        .map_or(PAGE_LEN_MAX, |len| (len as usize).clamp(1, PAGE_LEN_MAX));
    let mut data = Vec::new();
    for id in ids.iter().rev().take(len) {
        data.push(description(daemon, id).await?);
    }
    Ok(List::new(data, ids.len() > len))
}
