//! The requests of [`ConfigControl`](crate::ConfigControl).

use super::{api::Api, input::Json};
use crate::Control;

pub(super) fn declare<C: Control>(api: &mut Api<C>) {
    api.get("/v1/config", "List the settings", async |daemon, ()| {
        daemon.config().await
    });
    api.post(
        "/v1/config",
        "Change one setting",
        async |daemon, Json(change)| daemon.change_config(change).await,
    );
}
