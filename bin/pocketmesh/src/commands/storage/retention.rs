//! `storage retention`: how long replaced and removed files stay readable.

use crate::{context::Context, exit::Outcome, report::report};
use pocketmesh_api::storage::{GET_RETENTION, SET_RETENTION, StorageRetention};
use serde_json::json;

pub async fn run(context: &Context, days: Option<u32>) -> Outcome {
    let client = context.client();
    if let Some(days) = days {
        client
            .call(SET_RETENTION, &StorageRetention { days })
            .await?;
    }
    let days = client.call(GET_RETENTION, ()).await?.days;
    report(
        context,
        json!({ "days": days }),
        format!("replaced and removed files stay readable for {days} days"),
    )
}
