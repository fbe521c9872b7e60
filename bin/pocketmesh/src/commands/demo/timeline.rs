//! Who delivered which tile, and when, as the requester's daemon tells it while the job runs.

use pocketmesh_api::{JobDetail, WorkerState};
use pocketmesh_bench::mandelbrot::TILES;
use pocketmesh_types::PeerId;
use std::time::Duration;

/// The peer that submits the job. Peer 0 introduces the others, and the last ones are the
/// saboteurs.
pub(super) const REQUESTER: usize = 1;

/// The state of a tile. Peers are named by their index in the mesh.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Tile {
    /// Nobody has delivered it.
    #[default]
    Missing,
    /// A worker has delivered it, and it is not confirmed yet.
    Delivered(usize),
    /// What this worker had delivered was just declared void.
    Void(usize),
    /// It is final, and this peer made it.
    Final(usize),
}

/// All tiles at one moment.
#[derive(Debug, Clone)]
pub struct Moment {
    /// The time since the job was submitted.
    pub at: Duration,
    pub tiles: Vec<Tile>,
}

/// The moments of a job, the oldest first.
#[derive(Debug, Default)]
pub struct Timeline(Vec<Moment>);

impl Timeline {
    /// Adds what the requester knows of its job now.
    pub fn record(&mut self, at: Duration, detail: &JobDetail, peers: &[PeerId]) {
        let index = |peer: &PeerId| peers.iter().position(|other| other == peer);
        let before = self.0.last().map(|moment| moment.tiles.as_slice());
        let before = before.unwrap_or_default();
        let mut tiles = vec![Tile::Missing; TILES];
        for row in detail.results.iter().flatten() {
            let task = row.task as usize;
            let workers: Vec<usize> = row.workers.iter().filter_map(index).collect();
            // Several workers may deliver a tile. It belongs to the first one that did.
            let first = match before.get(task) {
                Some(Tile::Delivered(by) | Tile::Final(by)) if workers.contains(by) => Some(*by),
                _ => workers.first().copied(),
            };
            // A result without a worker is the requester's own.
            let by = first.unwrap_or(REQUESTER);
            if let Some(tile) = tiles.get_mut(task) {
                *tile = if row.is_final {
                    Tile::Final(by)
                } else {
                    Tile::Delivered(by)
                };
            }
        }
        let caught = detail.workers.iter();
        let caught: Vec<usize> = caught
            .filter(|row| row.state == WorkerState::Caught)
            .filter_map(|row| index(&row.peer))
            .collect();
        for (tile, before) in tiles.iter_mut().zip(before) {
            if let Tile::Delivered(by) = *before
                && caught.contains(&by)
                && *tile != Tile::Final(by)
            {
                *tile = Tile::Void(by);
            }
        }
        self.0.push(Moment { at, tiles });
    }

    /// The moments, the oldest first.
    pub fn moments(&self) -> &[Moment] {
        &self.0
    }

    /// Whether a result was declared void.
    pub fn has_void(&self) -> bool {
        let mut tiles = self.0.iter().flat_map(|moment| &moment.tiles);
        tiles.any(|tile| matches!(tile, Tile::Void(_)))
    }
}
