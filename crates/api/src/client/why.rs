//! The client's requests for what happens in the mesh, and why.

use super::{Client, QUICK, Reply, job_path};
use crate::{Explanation, Grid, GridRange, Market, Ping, Pong, TaskSeats};
use axum::body::Body;
use pocketmesh_types::PeerId;

impl Client {
    /// Returns the recent auctions of this peer and of others.
    pub async fn market(&self) -> Reply<Market> {
        self.get("/v1/market").await
    }

    /// Returns how far the tasks of a job are.
    pub async fn job_grid(&self, id: &str, range: GridRange) -> Reply<Grid> {
        let GridRange { from, count, cells } = range;
        let query: Vec<String> = [("from", from), ("count", count), ("cells", cells)]
            .into_iter()
            .filter_map(|(name, value)| Some(format!("{name}={}", value?)))
            .collect();
        self.get(&job_path(id, &format!("/grid?{}", query.join("&")))?)
            .await
    }

    /// Returns who ran a task, and what each of them said. `index` is the value of `{index}`.
    pub async fn job_seats(&self, id: &str, index: u64) -> Reply<TaskSeats> {
        self.get(&job_path(id, &format!("/tasks/{index}/seats"))?)
            .await
    }

    /// Asks all connected peers whether they would bid for a job.
    pub async fn job_explain(&self, id: &str) -> Reply<Explanation> {
        self.post(&job_path(id, "/explain")?, Body::empty(), QUICK)
            .await
    }

    /// Measures one round trip to a connected peer.
    pub async fn ping(&self, peer: PeerId) -> Reply<Pong> {
        self.post_json("/v1/peers/ping", &Ping { peer }, QUICK)
            .await
    }
}
