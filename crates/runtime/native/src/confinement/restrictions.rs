//! What namespaces leave open, and `init` gives up for itself and the command.

use super::view::WRITABLE;
use crate::{can_hide_folder, family, watchdog::THREADS_MAX};
use landlock::{
    ABI, AccessFs, CompatLevel, Compatible, Ruleset, RulesetAttr, RulesetCreatedAttr, RulesetError,
    path_beneath_rules,
};
use libc::c_long;
use rustix::process::{
    DumpableBehavior, Resource, Rlimit, getpriority_process, getrlimit, set_dumpable_behavior,
    setpriority_process, setrlimit,
};
use seccompiler::{
    BpfProgram, SeccompAction, SeccompCmpArgLen,
    SeccompCmpOp::{self, Eq, MaskedEq, Ne},
    SeccompCondition, SeccompFilter, SeccompRule,
};
use std::{
    collections::BTreeMap,
    env, fs, io,
    path::{Path, PathBuf},
};

/// A tenth of a core that the owner wants too. With less, a task would take long even to die.
const NICENESS: i32 = 10;
/// The watchdog looks at each of them.
const OPEN_FILES_MAX: u64 = 16_384;
/// On x86-64, each call has a second number with this bit.
const X32: i64 = 0x4000_0000;
/// `FS_IOC_RESVSP`, `FS_IOC_RESVSP64` and `FS_IOC_ZERO_RANGE`, which do what `fallocate` does.
const RESERVING_IOCTLS: [i32; 3] = [0x4030_5828, 0x4030_582a, 0x4030_5839];
/// The bits of a socket's type without its flags.
const SOCKET_TYPE: u64 = 0xf;

/// Calls that this kernel seems to lack, so that programs use their fallbacks.
const ABSENT: [c_long; 12] = [
    // The user's keyrings belong to no namespace.
    libc::SYS_add_key,
    libc::SYS_keyctl,
    libc::SYS_request_key,
    // A filter cannot see what these are asked to do.
    libc::SYS_clone3,
    libc::SYS_io_uring_setup,
    // These hold memory that counts for no process.
    libc::SYS_msgget,
    libc::SYS_semget,
    libc::SYS_shmget,
    // These expose much of the kernel, and computations do without them.
    libc::SYS_bpf,
    libc::SYS_perf_event_open,
    libc::SYS_syslog,
    libc::SYS_userfaultfd,
];

/// A call, and the comparisons of its arguments that must all hold: position, operator and value.
type Case = (c_long, Vec<(u8, SeccompCmpOp, i32)>);

/// Binds this thread, and all that it starts.
pub fn restrict(may_see_sockets: bool, writable: &[PathBuf]) -> io::Result<()> {
    withhold_descriptors();
    // If memory runs out before the watchdog looks, the kernel chooses the task.
    fs::write("/proc/self/oom_score_adj", "1000")?;
    setpriority_process(None, getpriority_process(None)?.max(NICENESS))?;
    // Some kernels share the cores among sessions first. They accept ten such changes a second.
    let _ = fs::write("/proc/self/autogroup", NICENESS.to_string());
    lower(Resource::Nproc, 2 * THREADS_MAX as u64)?;
    lower(Resource::Nofile, OPEN_FILES_MAX)?;
    for resource in [Resource::Core, Resource::Nice, Resource::Rtprio] {
        lower(resource, 0)?;
    }
    // Now no task can trace this process, or take its channel.
    set_dumpable_behavior(DumpableBehavior::NotDumpable)?;
    if can_hide_folder() {
        restrict_writing(writable).map_err(io::Error::other)?;
    }
    let forbidden = forbidden(may_see_sockets && !can_guard_sockets());
    refuse(forbidden, libc::EPERM)
        .and_then(|()| refuse(ABSENT.map(|call| (call, vec![])).into(), libc::ENOSYS))
        // It would fill a disk between two looks of the watchdog.
        .and_then(|()| refuse(vec![(libc::SYS_fallocate, vec![])], libc::EOPNOTSUPP))
        .map_err(io::Error::other)
}

/// Bubblewrap passes on any descriptors that the daemon has inherited.
#[expect(unsafe_code, reason = "no safe call takes a descriptor by its number")]
fn withhold_descriptors() {
    for (number, _) in family::numbered(Path::new("/proc/self/fd")) {
        if number > libc::STDERR_FILENO {
            // SAFETY: the call touches no memory, and the descriptor stays open in this process.
            unsafe { libc::fcntl(number, libc::F_SETFD, libc::FD_CLOEXEC) };
        }
    }
}

fn lower(resource: Resource, most: u64) -> io::Result<()> {
    let now = getrlimit(resource);
    let lowered = Rlimit {
        current: Some(now.current.unwrap_or(most).min(most)),
        maximum: Some(now.maximum.unwrap_or(most).min(most)),
    };
    Ok(setrlimit(resource, lowered)?)
}

/// A read-only mount still lets a process write to its FIFOs, and connect to its sockets.
fn restrict_writing(writable: &[PathBuf]) -> Result<(), RulesetError> {
    let rights = AccessFs::from_write(ABI::V9);
    Ruleset::default()
        .handle_access(rights)?
        .create()?
        .add_rules(path_beneath_rules(WRITABLE, rights))?
        .add_rules(path_beneath_rules(writable, rights))?
        .restrict_self()
        .map(drop)
}

pub fn can_guard_sockets() -> bool {
    Ruleset::default()
        .set_compatibility(CompatLevel::HardRequirement)
        .handle_access(AccessFs::ResolveUnix)
        .is_ok()
}

fn forbidden(with_unix_sockets: bool) -> Vec<Case> {
    let new_user = (0, MaskedEq(libc::CLONE_NEWUSER as u64), libc::CLONE_NEWUSER);
    // Other families, such as that of a virtual machine's host, ignore the network namespace.
    let families = [
        libc::AF_UNIX,
        libc::AF_INET,
        libc::AF_INET6,
        libc::AF_NETLINK,
    ];
    let mut cases = vec![
        (libc::SYS_clone, vec![new_user.clone()]),
        (libc::SYS_unshare, vec![new_user]),
        (
            libc::SYS_socket,
            families.map(|family| (0, Ne, family)).into(),
        ),
        (libc::SYS_socketpair, vec![(0, Ne, libc::AF_UNIX)]),
        // It would hide a process's files from the watchdog.
        (
            libc::SYS_prctl,
            vec![(0, Eq, libc::PR_SET_DUMPABLE), (1, Eq, 0)],
        ),
    ];
    cases.extend(RESERVING_IOCTLS.map(|request| (libc::SYS_ioctl, vec![(1, Eq, request)])));
    if with_unix_sockets {
        cases.push((libc::SYS_socket, vec![(0, Eq, libc::AF_UNIX)]));
        // One of a pair of these can still send to any path.
        for kind in [libc::SOCK_DGRAM, libc::SOCK_RAW] {
            cases.push((libc::SYS_socketpair, vec![(1, MaskedEq(SOCKET_TYPE), kind)]));
        }
    }
    cases
}

/// Makes these cases fail with `errno`. A call of another architecture kills its process.
fn refuse(cases: Vec<Case>, errno: i32) -> seccompiler::Result<()> {
    let mut calls = BTreeMap::<i64, Vec<SeccompRule>>::new();
    for (call, comparisons) in cases {
        let rules = calls.entry(call as _).or_default();
        if !comparisons.is_empty() {
            let conditions = comparisons.into_iter().map(|(position, operator, value)| {
                SeccompCondition::new(position, SeccompCmpArgLen::Dword, operator, value as u64)
            });
            rules.push(SeccompRule::new(conditions.collect::<Result<_, _>>()?)?);
        }
    }
    calls.extend(calls.clone().into_keys().map(|call| (call | X32, vec![])));
    let refusal = SeccompAction::Errno(errno.cast_unsigned());
    let architecture = env::consts::ARCH.try_into()?;
    let filter = SeccompFilter::new(calls, SeccompAction::Allow, refusal, architecture)?;
    seccompiler::apply_filter(&BpfProgram::try_from(filter)?)
}
