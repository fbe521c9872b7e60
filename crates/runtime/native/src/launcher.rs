//! Starts processes that cannot open the data folder.
//!
//! Landlock binds one thread and what it starts. So a thread of its own gives up the folder once,
//! and each command needs neither a helper program nor a fork of the whole daemon.

use std::{
    io,
    path::Path,
    process::{Child, Command},
    sync::mpsc::{Receiver, SyncSender, sync_channel},
    thread,
    time::Duration,
};

/// What an owner is told unless [`can_hide_folder`].
pub const UNHIDDEN: &str =
    "native tasks can open the data folder, because this kernel lacks version 2 of landlock";
/// How often to try a program that was just written. A process that another thread is starting may
/// still have it open.
const BUSY_ATTEMPTS: usize = 100;
const BUSY_PAUSE: Duration = Duration::from_millis(5);

/// The thread that starts processes. It ends when this is dropped.
pub struct Launcher {
    commands: SyncSender<Command>,
    children: Receiver<io::Result<Child>>,
}

impl Launcher {
    pub fn hiding(dir: &Path) -> io::Result<Self> {
        let dir = dir.canonicalize()?;
        let (commands, requests) = sync_channel::<Command>(1);
        let (replies, children) = sync_channel(1);
        thread::Builder::new()
            .name("launcher".into())
            .spawn(move || {
                if let Err(error) = hide(&dir) {
                    return replies.send(Err(error));
                }
                requests
                    .iter()
                    .try_for_each(|command| replies.send(spawn(command)))
            })?;
        Ok(Self { commands, children })
    }

    pub fn spawn(&self, command: Command) -> io::Result<Child> {
        // If the thread has ended, its last reply says why.
        let _ = self.commands.send(command);
        self.children.recv().map_err(io::Error::other)?
    }
}

/// Starts a process from this thread.
pub fn spawn(mut command: Command) -> io::Result<Child> {
    for _ in 1..BUSY_ATTEMPTS {
        match command.spawn() {
            Err(error) if error.kind() == io::ErrorKind::ExecutableFileBusy => {
                thread::park_timeout(BUSY_PAUSE)
            }
            spawned => return spawned,
        }
    }
    command.spawn()
}

/// Whether this kernel can keep native tasks from opening the data folder.
#[cfg(target_os = "linux")]
pub fn can_hide_folder() -> bool {
    use landlock::{AccessFs, CompatLevel, Compatible, Ruleset, RulesetAttr};

    // Version 1 cannot grant this right, and forbids every move between folders. uv needs those.
    Ruleset::default()
        .set_compatibility(CompatLevel::HardRequirement)
        .handle_access(AccessFs::Refer)
        .is_ok()
}

/// Whether this kernel can keep native tasks from opening the data folder.
#[cfg(not(target_os = "linux"))]
pub fn can_hide_folder() -> bool {
    false
}

/// Landlock can only grant. So this grants everything beside the way to `dir`.
#[cfg(target_os = "linux")]
fn hide(dir: &Path) -> io::Result<()> {
    use landlock::{
        ABI, Access, AccessFs, Ruleset, RulesetAttr, RulesetCreatedAttr, path_beneath_rules,
    };

    if !can_hide_folder() {
        warn_unhidden();
        return Ok(());
    }
    // Otherwise no folder above `dir` could be listed.
    let rights = AccessFs::from_all(ABI::V10) & !AccessFs::ReadDir;
    let mut listings = Vec::new();
    for folder in dir.ancestors().skip(1) {
        match std::fs::read_dir(folder) {
            Err(error) if pocketmesh_io::is_shortage(&error) => return Err(error),
            listing => listings.extend(listing.map(Vec::from_iter)),
        }
    }
    let granted = listings
        .into_iter()
        .flatten()
        .flatten()
        .map(|entry| entry.path())
        // A link may lead to `dir`. Any other target is granted where it really is.
        .filter(|path| !dir.starts_with(path) && !path.is_symlink())
        .chain([dir.join(crate::OPEN_FOLDER)]);
    let ruleset = Ruleset::default()
        .handle_access(rights)
        .and_then(Ruleset::create)
        .and_then(|ruleset| ruleset.add_rules(path_beneath_rules(granted, rights)));
    // The rules silently skip a path that they cannot open, also for lack of a descriptor.
    std::fs::File::open(dir)?;
    ruleset
        .and_then(|ruleset| ruleset.restrict_self())
        .map_err(io::Error::other)?;
    Ok(())
}

#[cfg(not(target_os = "linux"))]
fn hide(_: &Path) -> io::Result<()> {
    warn_unhidden();
    Ok(())
}

fn warn_unhidden() {
    static ONCE: std::sync::Once = std::sync::Once::new();
    ONCE.call_once(|| tracing::warn!("{UNHIDDEN}"));
}
