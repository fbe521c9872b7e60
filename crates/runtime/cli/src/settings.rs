//! Changes settings for a command such as `edge enable`, whether or not a daemon runs.

use crate::{context::Context, outcome::Error};
use pocketmesh_api::{ClientError, rules::CHECK_RULES};
use serde_json::Value;

/// Changes settings of a section together, and puts them in force. `null` restores a default, and
/// other values look the same in JSON and in TOML. Returns whether a daemon runs.
pub async fn apply(context: &Context, section: &str, settings: &Value) -> Result<bool, Error> {
    let changes = settings.as_object().into_iter().flatten();
    context
        .home()?
        .change_settings(changes.map(|(key, value)| {
            (
                format!("{section}.{key}"),
                (!value.is_null()).then(|| value.to_string()),
            )
        }))?;
    match context.client().call(CHECK_RULES, ()).await {
        Err(ClientError::NoDaemon(_)) => Ok(false),
        checked => Ok(checked.map(|_| true)?),
    }
}
