//! What runs before `_start`, unless its snapshot is kept: the warm-up, and the steps in which a
//! program reads ahead. specs/protocol/memory.md §3.

use super::{Run, finish};
use crate::cache::MemoryCache;
use crate::snapshot::{self, READ_AHEAD, Snapshot, WARM_UP};
use crate::task::{Ended, Failure, Stdin, Task};
use crate::wasi::Host;
use pocketmesh_types::{BlobId, Fuel, Hash};
use wasmtime::{Instance, Store};

/// Each step sees so many more bytes of the input. Outcomes depend on this and the next number.
const STEP_BYTES: usize = 512;
/// A longer input is rarely one that grows.
const INPUT_BYTES_MAX: u64 = 32 << 10;
/// The conversations that take turns on one core. *Guess*.
const BEGINNINGS_MAX: usize = 2;

/// The snapshots that an engine keeps.
pub(crate) struct Snapshots {
    warm: MemoryCache<Snapshot>,
    /// After the beginning of an input. They change with each task, and would push the others out.
    ahead: MemoryCache<Snapshot>,
}

impl Default for Snapshots {
    fn default() -> Self {
        Self {
            warm: MemoryCache::new(snapshot::KEPT_MAX, snapshot::KEPT_BYTES_MAX),
            ahead: MemoryCache::new(BEGINNINGS_MAX, snapshot::KEPT_BYTES_MAX),
        }
    }
}

/// The error is the result of a task that has ended early.
type Prepared = Result<Snapshot, Box<Result<Ended, Failure>>>;

impl Run<'_> {
    pub(super) fn prepare(&self, task: &Task, kept: &Snapshots) -> Prepared {
        let key = snapshot::key(self.program.id(), task);
        // Programs run outside the cache's lock: a task that waited there could not be stopped.
        let warm = match kept.warm.get(key) {
            Some(warm) => warm,
            None => self.step(
                snapshot::warm_up_task(task),
                task.limits.fuel,
                |store, instance| {
                    let fresh = snapshot::page_hashes(store, instance)?;
                    instance
                        .get_typed_func::<(), ()>(&mut *store, WARM_UP)?
                        .call(&mut *store, ())?;
                    let warm = Snapshot::take(store, instance, &fresh, self.files)?;
                    kept.warm.get_or(key, || Ok(warm))
                },
            )?,
        };
        self.read_ahead(task, key, warm, &kept.ahead)
    }

    fn read_ahead(
        &self,
        task: &Task,
        key: BlobId,
        warm: Snapshot,
        kept: &MemoryCache<Snapshot>,
    ) -> Prepared {
        let reads_ahead = self.program.reads_ahead() && task.stdin.len() <= INPUT_BYTES_MAX;
        let (Stdin::Inline(input), true) = (&task.stdin, reads_ahead) else {
            return Ok(warm);
        };
        let (steps, _) = input.as_chunks::<STEP_BYTES>();
        let keys = Vec::from_iter(steps.iter().scan(key, |key, bytes| {
            *key = BlobId(Hash::of_parts(
                "pocketmesh read ahead 1",
                &[key.as_bytes(), bytes],
            ));
            Some(*key)
        }));
        let Some(&last) = keys.last() else {
            return Ok(warm);
        };
        let found = (1..=keys.len())
            .rev()
            .find_map(|steps| Some((steps, kept.get(keys[steps - 1])?)));
        let (done, mut before) = found.unwrap_or_else(|| (0, warm.clone()));
        for steps in done + 1..=keys.len() {
            let seen = Task {
                stdin: Stdin::Inline(input.slice(0, steps * STEP_BYTES)),
                ..snapshot::warm_up_task(task)
            };
            before = self.step(seen, before.fuel_left(), |store, instance| {
                let fresh = snapshot::page_hashes(store, instance)?;
                before.restore(store, instance, self.files)?;
                match instance
                    .get_typed_func(&mut *store, READ_AHEAD)?
                    .call(&mut *store, ())?
                {
                    0_i32 => before.with_fuel_of(store),
                    _ => Snapshot::take(store, instance, &fresh, self.files),
                }
            })?;
        }
        // A task that only counts tokens must not push out the chat that it counts.
        if before.has_memory_of(&warm) {
            return Ok(before);
        }
        if (1..keys.len()).contains(&done) {
            kept.remove(keys[done - 1]);
        }
        kept.get_or(last, || Ok(before))
    }

    /// The instance is gone afterwards, because a runner has only one slot for instances.
    fn step(
        &self,
        seen: Task,
        fuel: Fuel,
        body: impl FnOnce(&mut Store<Host>, Instance) -> wasmtime::Result<Snapshot>,
    ) -> Prepared {
        let limits = seen.limits;
        let mut store = self.store(seen, fuel).map_err(Err)?;
        let taken = self.call(&mut store, &limits, body).map_err(Err)?;
        Ok(taken.map_err(|end| finish(store, Err(end), &limits, self.started))?)
    }
}
