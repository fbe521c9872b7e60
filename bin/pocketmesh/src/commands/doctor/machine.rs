//! Checks the data folder's permissions, the disk, and the shared cores and memory.

use pocketmesh_cli::{finding::Finding, format::quantity};
use pocketmesh_home::{Home, Provide, Size, Storage, space::DiskSpace};
use pocketmesh_types::limits::{DEFAULT_TASK_MEMORY_BYTES, TASK_MEMORY_BYTES_MAX};
use pocketmesh_types::text::quoted;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;

/// Checks that only its owner can enter the data folder, and that its key is usable.
pub fn privacy(home: &Home) -> Finding {
    let what = "data folder";
    let shown = home.dir().display();
    let mode = std::fs::metadata(home.dir()).map(|metadata| metadata.permissions().mode() & 0o777);
    match (mode, home.seed()) {
        (Err(error), _) => Finding::fails(what, format!("cannot read {shown}: {error}")),
        (_, Err(error)) => Finding::fails(what, error.to_string()),
        (Ok(mode), _) if mode & 0o077 != 0 => Finding::fails(
            what,
            format!("other users can enter {shown} (mode {mode:o})"),
        )
        .remedy(format!(
            "run `chmod 700 {}`",
            quoted(&home.dir().to_string_lossy())
        )),
        (Ok(_), Ok(seed)) => Finding::ok(
            what,
            format!("{shown}, private to you; peer {}", seed.peer()),
        ),
    }
}

/// Checks the free space on the disk that holds the data folder, or will hold it.
pub fn disk(dir: &Path, storage: &Storage) -> Finding {
    let what = "disk";
    let existing = dir
        .ancestors()
        .find(|folder| folder.exists())
        .unwrap_or(Path::new("/"));
    let room = match DiskSpace::of(existing, storage.keep_free) {
        Ok(room) => room,
        Err(error) => {
            return Finding::lacks(what, format!("cannot determine the free space: {error}"));
        }
    };
    if let Some(shortage) = room.shortage(false) {
        return Finding::fails(what, shortage).remedy(
            "free some space, or reserve less with `pocketmesh config set storage.keep_free SIZE`",
        );
    }
    let free = Size(room.free);
    let quota = storage.quota;
    let shown = format!(
        "{free} free; the peer may use {quota}, and leaves at least {} free",
        Size(room.keep_free)
    );
    match room.quota(0) {
        0 => Finding::lacks(what, room.refusal()),
        usable if usable < quota.0 => Finding::lacks(what, shown).remedy(
            "the quota does not fit: free some space, or lower it with \
                `pocketmesh config set storage.quota SIZE`",
        ),
        _ => Finding::ok(what, shown),
    }
}

/// Checks how many cores and how much memory other people's tasks get.
pub fn sharing(provide: &Provide) -> Vec<Finding> {
    if !provide.enabled {
        return vec![Finding::ok(
            "cores, memory",
            "not shared: `pocketmesh config set provide.enabled true` shares them",
        )];
    }
    let cores = provide.cores();
    let memory = provide.memory();
    let available = std::thread::available_parallelism().map_or(1, |cores| cores.get() as u64);
    let tasks = quantity::count(cores.into(), "task");
    let text = format!("{cores} of {available} shared: {tasks} at once");
    let cores_finding = if u64::from(cores) <= available {
        Finding::ok("cores", text)
    } else {
        Finding::lacks("cores", text).remedy(format!(
            "tasks would be late: run `pocketmesh config set provide.cores {available}`"
        ))
    };
    let per_task = memory.min(TASK_MEMORY_BYTES_MAX);
    let text = format!(
        "up to {} shared, at most {} per task",
        Size(memory),
        Size(per_task)
    );
    let is_enough = per_task >= DEFAULT_TASK_MEMORY_BYTES;
    let memory = if is_enough {
        Finding::ok("memory", text)
    } else {
        Finding::lacks("memory", text)
    };
    let usual = Size(DEFAULT_TASK_MEMORY_BYTES);
    let remedy = format!(
        "most jobs need {usual} per task, so this peer will not bid for them: share more memory"
    );
    vec![
        cores_finding,
        if is_enough {
            memory
        } else {
            memory.remedy(remedy)
        },
    ]
}
