//! Keeps later mounts of the device out of a cell. specs/protocol/confinement.md §2.
//!
//! Bubblewrap makes read-only what is mounted when it starts. But the device's later mounts
//! propagate into the cell with their own flags, and bubblewrap has no option against that.
//!
//! `init` has no right to change mounts, and on Ubuntu only `bwrap` may create a user namespace.
//! The daemon's user has all rights in the cell's namespaces, so a short process enters them from
//! outside, and makes every mount private.

use rustix::event::{PollFd, PollFlags, Timespec, poll};
use std::{
    fs::File,
    io,
    os::fd::{BorrowedFd, OwnedFd},
    process::{Child, Command, Stdio},
};

/// With this argument after [`INIT_COMMAND`](super::init::INIT_COMMAND), a process calls
/// [`make_private`] with its standard input.
pub const MAKE_PRIVATE: &str = "make-private";

/// Notices when the device mounts or unmounts anything.
pub struct Watch(File);

impl Watch {
    pub fn begin() -> io::Result<Self> {
        File::open("/proc/self/mountinfo").map(Self)
    }

    pub fn has_seen_change(self) -> io::Result<bool> {
        let mut table = [PollFd::new(&self.0, PollFlags::PRI)];
        let at_once = Timespec::default();
        Ok(rustix::io::retry_on_intr(|| poll(&mut table, Some(&at_once)))? > 0)
    }
}

/// Starts the process that calls [`make_private`]. The daemon cannot, because it has threads.
pub fn start_making_private(namespace: OwnedFd) -> io::Result<Child> {
    Command::new("/proc/self/exe")
        .args([super::init::INIT_COMMAND, MAKE_PRIVATE])
        .env_clear()
        .stdin(namespace)
        .stdout(Stdio::null())
        .stderr(Stdio::piped())
        .spawn()
}

/// Moves this process into a mount namespace, and ends all propagation into that.
#[cfg(target_os = "linux")]
#[expect(
    unsafe_code,
    reason = "rustix has no safe call for a namespace's owner"
)]
pub fn make_private(namespace: BorrowedFd<'_>) -> io::Result<()> {
    use rustix::thread::{LinkNameSpaceType, move_into_link_name_space};
    use std::{
        os::fd::{AsFd, AsRawFd, FromRawFd},
        ptr::null,
    };

    // It is not the user namespace of `init`: bubblewrap makes a second one after it has mounted.
    // SAFETY: this request takes no argument, and touches no memory.
    let owner = unsafe { libc::ioctl(namespace.as_raw_fd(), libc::NS_GET_USERNS) };
    if owner < 0 {
        return Err(io::Error::last_os_error());
    }
    // SAFETY: the descriptor is new, and nothing else owns it.
    let owner = unsafe { OwnedFd::from_raw_fd(owner) };
    move_into_link_name_space(owner.as_fd(), Some(LinkNameSpaceType::User))?;
    move_into_link_name_space(namespace, Some(LinkNameSpaceType::Mount))?;
    let flags = libc::MS_REC | libc::MS_PRIVATE;
    // SAFETY: with these flags, the call reads only the path, which ends with a zero.
    if unsafe { libc::mount(null(), c"/".as_ptr(), null(), flags, null()) } < 0 {
        return Err(io::Error::last_os_error());
    }
    Ok(())
}

#[cfg(not(target_os = "linux"))]
pub fn make_private(_: BorrowedFd<'_>) -> io::Result<()> {
    Err(io::ErrorKind::Unsupported.into())
}
