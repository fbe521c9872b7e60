//! What a process can give up by itself on Linux: descriptors, rights, memory and priority. It also
//! asks to be killed when its parent dies.

use super::super::request::{Role, Start};
use super::Seal;
use crate::executor::Priority;
use crate::shared_bytes::file::RUNNER_FILE_BYTES_MAX;
use rustix::process::{DumpableBehavior, Resource, Rlimit, Signal};
use rustix::thread::{CapabilitySet, CapabilitySets};

/// Open files: the standard streams, and one for each program, tree and
/// snapshot held.
const OPEN_FILES_MAX: u64 = 128;
/// The scheduling policy that runs a thread only when no other wants to run.
const SCHED_IDLE: libc::c_int = 5;
const LOWEST_PRIORITY: i32 = 19;
/// The session's own priority, on kernels that share processor time between sessions, as desktops
/// do.
const SESSION_PRIORITY: &str = "/proc/self/autogroup";

/// The steps that must come before anything is opened or started.
pub(super) fn detach() -> Seal {
    crate::platform::survive_forbidden_calls();
    let descriptors_closed = close_descriptors().is_ok();
    let dies = rustix::process::set_parent_process_death_signal(Some(Signal::KILL));
    // If it still manages to create a file, other users cannot read it.
    rustix::process::umask(rustix::fs::Mode::RWXG | rustix::fs::Mode::RWXO);
    // Writing an error message must not block if the parent does not read it. This also affects the
    // other descriptors of the pipe, but nobody else uses them.
    let _ = rustix::io::ioctl_fionbio(std::io::stderr(), true);
    Seal {
        descriptors_closed,
        dies_with_parent: dies.is_ok(),
        ..Seal::default()
    }
}

/// Closes every descriptor but the three pipes.
#[expect(unsafe_code, reason = "no crate offers a safe call for it")]
fn close_descriptors() -> std::io::Result<()> {
    // SAFETY: the process has only just started, so nothing in it owns a descriptor from 3 on.
    if unsafe { libc::syscall(libc::SYS_close_range, 3, libc::c_uint::MAX, 0) } == 0 {
        return Ok(());
    }
    // Linux before 5.9 lacks that call, and older versions of Android forbid it.
    let mut open = Vec::new();
    for entry in std::fs::read_dir("/proc/self/fd")? {
        open.extend(entry?.file_name().to_string_lossy().parse::<libc::c_int>());
    }
    for descriptor in open.into_iter().filter(|&number| number >= 3) {
        // SAFETY: as above. The descriptor of the listing is closed already, and was not reused.
        unsafe { libc::close(descriptor) };
    }
    Ok(())
}

/// The steps that must come after the engine has read what it needs from the machine.
pub(super) fn restrict(seal: &mut Seal, start: &Start) {
    seal.resource_limits = limit_resources(start);
    // Ctrl-C at a terminal is for the daemon, which then ends its children in order.
    let has_own_session = rustix::process::setsid().is_ok();
    seal.idle_priority = start.priority == Priority::Idle && lower_priority(has_own_session);
    // After the priority: from here on, only root can write to this process's files in /proc.
    seal.undumpable = rustix::process::set_dumpable_behavior(DumpableBehavior::NotDumpable).is_ok();
    let none = CapabilitySet::empty();
    let sets = CapabilitySets {
        effective: none,
        permitted: none,
        inheritable: none,
    };
    seal.no_capabilities = rustix::thread::set_capabilities(None, sets).is_ok();
    // Landlock and seccomp require this of processes that are not root.
    seal.no_new_privileges = rustix::thread::set_no_new_privs(true).is_ok();
}

/// Sets limits that no honest program reaches. Reserved address space does not count towards any of
/// them.
fn limit_resources(start: &Start) -> bool {
    let limits = [
        (Resource::Core, 0),
        (Resource::Nofile, OPEN_FILES_MAX),
        (Resource::Fsize, RUNNER_FILE_BYTES_MAX),
        (Resource::Data, start.data_bytes),
        (Resource::Memlock, 0),
        (Resource::Msgqueue, 0),
    ];
    let cpu =
        (start.role == Role::Compiler && start.cpu_s > 0).then_some((Resource::Cpu, start.cpu_s));
    limits
        .into_iter()
        .chain(cpu)
        .all(|(resource, bound)| lower_limit(resource, bound))
}

/// Lowers a limit. A limit that is already lower stays.
fn lower_limit(resource: Resource, bound: u64) -> bool {
    let maximum = rustix::process::getrlimit(resource).maximum;
    let bound = Some(maximum.map_or(bound, |maximum| maximum.min(bound)));
    rustix::process::setrlimit(
        resource,
        Rlimit {
            current: bound,
            maximum: bound,
        },
    )
    .is_ok()
}

/// Lets the owner's own programs run first. This is permanent: without privileges, a process cannot
/// raise its priority again.
fn lower_priority(has_own_session: bool) -> bool {
    let nice = rustix::process::setpriority_process(None, LOWEST_PRIORITY).is_ok();
    // If processor time is shared between sessions, priority counts only within the session. So the
    // child's own session needs the lowest priority too. The file is missing on other kernels, and
    // the kernel may refuse the write if there are many. The other settings hold without it.
    if has_own_session {
        let _ = std::fs::write(SESSION_PRIORITY, LOWEST_PRIORITY.to_string());
    }
    // The kernel's `sched_param` is this one number. musl's has more fields.
    let param: libc::c_int = 0;
    // SAFETY: the pointer is to a live value of the right type. This is a direct call because
    // musl's wrapper always fails.
    #[expect(unsafe_code, reason = "no crate offers a safe call for it")]
    let idle = unsafe {
        libc::syscall(
            libc::SYS_sched_setscheduler,
            0,
            SCHED_IDLE,
            &raw const param,
        )
    };
    nice && idle == 0
}
