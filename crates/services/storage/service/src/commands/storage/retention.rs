//! `storage retention`: how long replaced and removed files stay readable.

use pocketmesh_cli::{context::Context, outcome::Outcome, ui::report::report};
use pocketmesh_storage_api::storage::{GET_RETENTION, SET_RETENTION, StorageRetention};
use serde_json::json;

pub async fn run(context: &Context, days: Option<u32>) -> Outcome {
    let client = context.client();
    if let Some(days) = days {
        let before = client.call(GET_RETENTION, ()).await.map_or(0, |it| it.days);
        let request = StorageRetention {
            days,
            complete_since: None,
        };
        client.call(SET_RETENTION, &request).await?;
        super::tally::warn((days < before).then(|| {
            format!(
                "older versions go in a week; until then, `{} storage retention {before}d` keeps them",
                context.program
            )
        }));
    }
    let days = client.call(GET_RETENTION, ()).await?.days;
    report(
        context,
        json!({ "days": days }),
        format!("replaced and removed files stay readable for {days} days"),
    )
}
