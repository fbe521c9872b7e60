//! Serves the requests of [`WhyControl`](crate::WhyControl).

use super::{
    api::Api,
    input::{Job, Json, Query, Task},
};
use crate::Control;

/// Declares these requests.
pub(super) fn declare<C: Control>(api: &mut Api<C>) {
    api.get(
        "/v1/market",
        "List the recent auctions of this peer and of others",
        async |daemon, ()| daemon.market().await,
    );
    api.get(
        "/v1/jobs/{id}/grid",
        "Show how far the tasks of a job are",
        async |daemon, (Job(id), Query(range))| daemon.job_grid(id, range).await,
    );
    api.get(
        "/v1/jobs/{id}/tasks/{index}/seats",
        "Show who ran a task, and what each of them said",
        async |daemon, Task(id, index)| daemon.job_seats(id, index).await,
    );
    api.post(
        "/v1/jobs/{id}/explain",
        "Ask all connected peers whether they would bid for a job",
        async |daemon, Job(id)| daemon.job_explain(id).await,
    );
    api.post(
        "/v1/peers/ping",
        "Measure one round trip to a connected peer",
        async |daemon, Json(ping)| daemon.ping(ping).await,
    );
}
