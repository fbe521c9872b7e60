//! Runs a command in a terminal of its own, for a question that only a person may answer.

#![expect(unsafe_code, reason = "the standard library has no terminals")]

use rustix::process::{ioctl_tiocsctty, setsid};
use std::{
    ffi::CStr,
    fs::File,
    io::{self, Read, Write},
    os::fd::AsRawFd,
    os::unix::{fs::OpenOptionsExt, process::CommandExt},
    process::{Command, Output},
};

/// Types `answer`. The output's `stderr` is all that the terminal has shown.
pub fn run(command: Command, answer: &str) -> io::Result<Output> {
    answer_later(command, "", || answer)
}

/// The same, but calls `answer` only when the terminal has shown `question`.
pub fn answer_later<'a>(
    mut command: Command,
    question: &str,
    answer: impl FnOnce() -> &'a str,
) -> io::Result<Output> {
    let (mut ours, theirs) = open()?;
    let terminal = theirs.try_clone()?;
    command.stdout(theirs.try_clone()?).stderr(theirs);
    // SAFETY: both calls are plain system calls, which take no lock and allocate nothing.
    unsafe {
        command.pre_exec(move || {
            setsid()?;
            Ok(ioctl_tiocsctty(&terminal)?)
        });
    }
    let mut child = command.spawn()?;
    // Reading ends, with an error, when only the child has had the other side and has closed it.
    drop(command);
    let mut shown = Vec::new();
    while !shown.ends_with(question.as_bytes()) {
        let mut byte = [0];
        ours.read_exact(&mut byte)?;
        shown.extend(byte);
    }
    ours.write_all(answer().as_bytes())?;
    drop(ours.read_to_end(&mut shown));
    Ok(Output {
        status: child.wait()?,
        stdout: Vec::new(),
        stderr: shown,
    })
}

/// Both sides of a new terminal. With `openpty`, the daemons of other tests would inherit them.
fn open() -> io::Result<(File, File)> {
    let mut options = File::options();
    options.read(true).write(true).custom_flags(libc::O_NOCTTY);
    let ours = options.open("/dev/ptmx")?;
    let mut name = [0_u8; 64];
    // SAFETY: the descriptor is open, and the length is that of the buffer.
    let has_failed = unsafe {
        libc::unlockpt(ours.as_raw_fd()) != 0
            || libc::ptsname_r(ours.as_raw_fd(), name.as_mut_ptr().cast(), name.len()) != 0
    };
    if has_failed {
        return Err(io::Error::last_os_error());
    }
    let name = CStr::from_bytes_until_nul(&name).map_err(io::Error::other)?;
    let theirs = options.open(&*name.to_string_lossy())?;
    Ok((ours, theirs))
}
