//! The memory that a program's warm-up leaves, from which its tasks start.
//! specs/protocol/memory.md §3.
//!
//! Every task of such a program starts from a snapshot, also the one that has just taken it. So a
//! warm executor and a cold one differ only in whether the snapshot comes from the cache.

use crate::cache::Cacheable;
use crate::contents::{self, Contents};
use crate::mappings::{Mappings, PAGE};
use crate::shared_bytes::SharedBytes;
use crate::task::{Stdin, Task};
use crate::wasi::{self, Host, Recorder};
use pocketmesh_types::{BlobId, Fuel, Hash, TaskFolder, UnixTime};
use std::sync::Arc;
use std::time::Duration;
use wasmtime::{AsContextMut, Instance, Store};

/// The function with which a program declares a warm-up.
pub(crate) const WARM_UP: &str = "pocketmesh_warm_up";
/// The function with which it prepares for the beginning of its input.
pub(crate) const READ_AHEAD: &str = "pocketmesh_read_ahead";
/// How many snapshots an engine keeps: those of the jobs that take turns on one core. Guess.
pub(crate) const KEPT_MAX: usize = 4;
/// Their size together. The newest is kept even if it is larger.
pub(crate) const KEPT_BYTES_MAX: usize = 256 << 20;

static ZEROS: [u8; PAGE] = [0; PAGE];

/// What the warm-up sees of a task: nothing that differs between the tasks of a job.
pub(crate) fn warm_up_task(task: &Task) -> Task {
    Task {
        program: task.program,
        name: task.name.clone(),
        args: Vec::new(),
        env: task.env.clone(),
        stdin: Stdin::default(),
        files: Arc::clone(&task.files),
        input_name: String::new(),
        folder: task.folder.as_ref().map(|folder| TaskFolder {
            returns: Vec::new(),
            ..folder.clone()
        }),
        tap: None,
        limits: task.limits,
        epoch: UnixTime(0),
        clock_offset: Duration::ZERO,
        seed: [0; 32],
    }
}

/// The hash of everything that [`warm_up_task`] takes from the task, except the time limit.
pub(crate) fn key(program: BlobId, task: &Task) -> BlobId {
    let files = contents::id(&task.files);
    let limits = [task.limits.fuel.0, task.limits.memory, task.limits.output].map(u64::to_le_bytes);
    let mut parts: Vec<&[u8]> = vec![
        program.as_bytes(),
        files.as_bytes(),
        limits.as_flattened(),
        task.name.as_bytes(),
    ];
    let folder = task
        .folder
        .as_ref()
        .map(|folder| format!("{}/{}", folder.records_lookups, folder.left_out.join("/")));
    parts.push(folder.as_deref().unwrap_or_default().as_bytes());
    for (name, value) in &task.env {
        parts.extend([name.as_bytes(), value.as_bytes()]);
    }
    BlobId(Hash::of_parts("pocketmesh snapshot 1", &parts))
}

/// The pages in which a memory differs after the warm-up from a fresh one. Clones share them.
#[derive(Clone)]
pub(crate) struct Snapshot {
    fuel_left: Fuel,
    /// How long the program has slept so far, in nanoseconds.
    slept: u64,
    /// What the program has looked for so far. Every task that starts here relies on that.
    lookups: Option<Arc<Recorder>>,
    /// The size of the memory.
    pages: u64,
    extents: Arc<[Extent]>,
    /// The pages that are in no input file.
    own: SharedBytes,
}

/// Pages that follow each other, both in the memory and in their source.
struct Extent {
    at: usize,
    len: usize,
    source: Source,
    offset: usize,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Source {
    Own,
    /// The tree's contents. Each task brings them, so a snapshot keeps no files alive.
    Files,
}

impl Snapshot {
    /// `fresh` has the [`page_hashes`] of the instance from before it ran.
    pub(crate) fn take(
        store: &mut Store<Host>,
        instance: Instance,
        fresh: &[blake3::Hash],
        files: &Contents,
    ) -> wasmtime::Result<Self> {
        let memory = Host::memory_of(store, instance)?;
        wasi::charge(store.as_context_mut(), 0)?;

        let (bytes, host) = memory.data_and_store_mut(&mut *store);
        let extents = changes(bytes, fresh, host.mappings(), files);
        let own = || extents.iter().filter(|extent| extent.source == Source::Own);
        let own = SharedBytes::new(own().map(|extent| extent.len).sum(), &|to| {
            own().try_for_each(|extent| to.write_all(&bytes[extent.at..][..extent.len]))
        })?;
        Ok(Self {
            fuel_left: Fuel(store.get_fuel()?),
            slept: store.data().clocks.total_sleep(),
            lookups: store.data().lookups.clone().map(Arc::new),
            pages: memory.size(store),
            extents: extents.into(),
            own,
        })
    }

    /// The same memory, with the fuel and the time of a later instance.
    pub(crate) fn with_fuel_of(&self, store: &mut Store<Host>) -> wasmtime::Result<Self> {
        wasi::charge(store.as_context_mut(), 0)?;
        Ok(Self {
            fuel_left: Fuel(store.get_fuel()?),
            slept: store.data().clocks.total_sleep(),
            lookups: store.data().lookups.clone().map(Arc::new),
            ..self.clone()
        })
    }

    /// Whether both were taken as one, and differ at most in their fuel and time.
    pub(crate) fn has_memory_of(&self, other: &Self) -> bool {
        Arc::ptr_eq(&self.extents, &other.extents)
    }

    /// What the warm-up left of the fuel limit.
    pub(crate) fn fuel_left(&self) -> Fuel {
        self.fuel_left
    }

    /// Gives a fresh instance this memory.
    pub(crate) fn restore(
        &self,
        store: &mut Store<Host>,
        instance: Instance,
        files: &Contents,
    ) -> wasmtime::Result<()> {
        let memory = Host::memory_of(store, instance)?;
        let growth = self.pages - memory.size(&*store);
        // The task's own input may have taken room that the warm-up had.
        memory.grow(&mut *store, growth).map_err(|error| {
            store
                .data_mut()
                .limiter()
                .shortage()
                .map_or(error, Into::into)
        })?;
        wasi::charge(store.as_context_mut(), 0)?;
        let (bytes, host) = memory.data_and_store_mut(store);
        host.clocks.resume(self.slept);
        host.lookups = self.lookups.as_deref().map(Recorder::for_task);
        for extent in self.extents.iter() {
            let source = match extent.source {
                Source::Own => &self.own,
                Source::Files => &files.0,
            };
            host.mappings()
                .put(bytes, extent.at, &source.slice(extent.offset, extent.len));
        }
        Ok(())
    }
}

impl Cacheable for Snapshot {
    fn bytes(&self) -> usize {
        self.own.len() + size_of_val(&*self.extents)
    }
}

pub(crate) fn page_hashes(
    store: &mut Store<Host>,
    instance: Instance,
) -> wasmtime::Result<Vec<blake3::Hash>> {
    let memory = Host::memory_of(store, instance)?;
    Ok(memory
        .data(&*store)
        .chunks(PAGE)
        .map(blake3::hash)
        .collect())
}

/// Finds the pages that have changed. `fresh` has the hashes of the initial ones.
fn changes(
    memory: &[u8],
    fresh: &[blake3::Hash],
    mappings: &Mappings,
    files: &Contents,
) -> Vec<Extent> {
    let mut extents: Vec<Extent> = Vec::new();
    let mut own_len = 0;
    for (number, page) in memory.chunks(PAGE).enumerate() {
        let at = number * PAGE;
        let (source, offset) = match (fresh.get(number), mappings.offset_of(at)) {
            (Some(hash), _) if blake3::hash(page) == *hash => continue,
            (None, Some(offset)) if files.0.get(offset..offset + PAGE) == Some(page) => {
                (Source::Files, offset)
            }
            (None, _) if page == ZEROS => continue,
            _ => {
                own_len += PAGE;
                (Source::Own, own_len - PAGE)
            }
        };
        let next = Extent {
            at,
            len: PAGE,
            source,
            offset,
        };
        match extents.last_mut() {
            Some(last) if last.is_followed_by(&next) => last.len += PAGE,
            _ => extents.push(next),
        }
    }
    extents
}

impl Extent {
    fn is_followed_by(&self, next: &Self) -> bool {
        self.source == next.source
            && self.at + self.len == next.at
            && self.offset + self.len == next.offset
    }
}
