//! Migrates the data folder of an earlier release. specs/protocol/housekeeping.md §4.
//!
//! A step can be repeated, and the version changes after it. So a crash only makes the next start
//! take the step again.

mod grants;
pub mod jobs;
mod sent;

use crate::compute::results::Results;
use pocketmesh_home::{
    Home, LAYOUT, OLDEST_LAYOUT, Storage,
    services::{self, Change},
};
use pocketmesh_protocol::FinalTask;
use pocketmesh_store::{Index, journal::BoxError};
use pocketmesh_types::{Hash, JobId, RangeSet};
use pocketmesh_wire::cbor;
use std::{
    fs::{self, File},
    io,
    os::unix::fs::FileExt,
    path::Path,
};

/// In version 3, the file `slots` has this many bytes for each task: the offset, length and
/// checksum of its CBOR in the file `rows`.
const SLOT_BYTES: usize = 16;
/// The number of such rows that become one batch.
const ROWS_PER_BATCH: usize = 256;

/// The migration from one version to the next.
#[derive(Debug)]
pub struct Step {
    /// What changes, for people.
    pub change: &'static str,
    run: fn(&mut Home, &Index) -> Result<(), BoxError>,
}

/// The length makes a new version without a migration an error of compilation.
static STEPS: [Step; (LAYOUT - OLDEST_LAYOUT) as usize] = [
    Step {
        change: "`storage.keep_results` is set to 100 years, so that no result expires unfetched",
        run: keep_results,
    },
    Step {
        change: "the results of jobs move from the index into the folder `results`",
        run: move_results,
    },
    Step {
        change: "the results of jobs get a shorter encoding",
        run: encode_batches,
    },
    // Only the version changes. An older release then says why it cannot read the journal.
    Step {
        change: "the journal may get receipts for services, which older releases cannot read",
        run: |_, _| Ok(()),
    },
    Step {
        change: "the journal may get new kinds of jobs, which older releases cannot read",
        run: |_, _| Ok(()),
    },
    Step {
        change: "the journal may get rentals of storage, which older releases cannot read",
        run: |_, _| Ok(()),
    },
    Step {
        change: "the journal may get sites, exits and studies, which older releases cannot read",
        run: |_, _| Ok(()),
    },
    Step {
        change: "the journal may get paused jobs, which older releases cannot read",
        run: |_, _| Ok(()),
    },
    Step {
        change: "the journal may get cross-checks, which older releases would leave unfinished",
        run: |_, _| Ok(()),
    },
    Step {
        change: "consents move into the folder `grants`, and the journal may take back final \
                 results, which older releases cannot read",
        run: |home, _| Ok(grants::move_consents(home.dir())?),
    },
    Step {
        change: "the files that borrowers have sent become blobs, and the journal may get jobs of \
                 the profile `det-4`, which older releases would stop",
        run: |home, _| Ok(sent::move_received(home.dir())?),
    },
];

/// The steps that the next start takes in this folder, in their order.
pub fn pending(home: &Home) -> &'static [Step] {
    &STEPS[(home.layout() - OLDEST_LAYOUT) as usize..]
}

/// Takes these steps. The caller holds the folder's lock.
pub(crate) fn migrate(home: &mut Home, index: &Index) -> Result<(), BoxError> {
    for step in pending(home) {
        tracing::warn!("upgrading the data folder: {}", step.change);
        (step.run)(home, index)?;
        let to = home.layout() + 1;
        services::announce(home.dir(), Change::Upgrade { to })?;
        home.raise_layout()?;
    }
    Ok(())
}

/// Version 1 kept results permanently. With the default, the first start would remove those of
/// more than a month ago. The journal stays as it is: its readers translate the entries.
fn keep_results(home: &mut Home, _: &Index) -> Result<(), BoxError> {
    // Version 1 had no such setting, so any other value is the owner's choice for this release.
    if home.config().storage.keep_results == Storage::default().keep_results {
        home.change_setting("storage.keep_results", Some("36500d"))?;
    }
    Ok(())
}

/// The start reads the results themselves from the journal. Only the notes on releases must move.
fn move_results(home: &mut Home, index: &Index) -> Result<(), BoxError> {
    let results = Results::new(home.results());
    for entry in index.tree("results")?.scan_prefix(b"released ") {
        if let Some(&job) = entry?.0.last_chunk() {
            results.release(&JobId(Hash(job)))?;
        }
    }
    Ok(index.drop_tree("results")?)
}

/// Converts the results that have a manifest. The start reads all others from the journal.
/// The old files stay for now, so that the old release can still open the folder if this fails.
fn encode_batches(home: &mut Home, _: &Index) -> Result<(), BoxError> {
    let results = Results::new(home.results());
    for job in results.jobs() {
        let folder = results.folder_of(&job);
        let [slots, rows, manifest] = ["slots", "rows", "manifest"].map(|name| folder.join(name));
        if slots.exists() && rows.exists() && manifest.exists() {
            // An earlier attempt may have left a torn batch.
            remove(&folder, ["ranges", "batches"])?;
            let rows = File::open(rows)?;
            let mut tasks = RangeSet::default();
            for slots in fs::read(slots)?.as_chunks().0.chunks(ROWS_PER_BATCH) {
                let read = slots
                    .iter()
                    .filter_map(|slot| read_row(&rows, slot).transpose());
                let batch = read.collect::<io::Result<Vec<_>>>()?;
                results.put(&job, &batch)?;
                for result in batch {
                    tasks.insert(result.task);
                }
            }
            results.sync(&job, &tasks)?;
        }
    }
    Ok(())
}

/// Whether a job's results were converted just now. Damaged rows are missing among them.
pub(crate) fn has_old_rows(folder: &Path) -> bool {
    folder.join("rows").exists()
}

/// Removes a job's files of version 3, once a start has read the journal.
pub(crate) fn remove_old_rows(folder: &Path) -> io::Result<()> {
    remove(folder, ["slots", "rows"])
}

/// The result in a slot of version 3. `None` if there is none, or if it is damaged.
fn read_row(rows: &File, slot: &[u8; SLOT_BYTES]) -> io::Result<Option<FinalTask>> {
    let slot = u128::from_le_bytes(*slot);
    let offset = slot as u64;
    let len = (slot >> 64) as u16;
    let checksum = (slot >> 96) as u32;
    if offset.saturating_add(len.into()) > rows.metadata()?.len() {
        return Ok(None);
    }
    let mut row = vec![0; len.into()];
    rows.read_exact_at(&mut row, offset)?;
    let [a, b, c, d, ..] = Hash::of(&row).0;
    let result = cbor::decode::<FinalTask>(&row, row.len()).ok();
    Ok(result.filter(|result| u32::from_le_bytes([a, b, c, d]) ^ result.task == checksum))
}

fn remove(folder: &Path, names: [&str; 2]) -> io::Result<()> {
    let paths = names.iter().map(|name| folder.join(name));
    paths
        .filter(|path| path.exists())
        .try_for_each(fs::remove_file)
}
