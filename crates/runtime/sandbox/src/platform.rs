//! Finds out what the operating system allows, by trying it.
//!
//! The same static binary runs on servers and on phones, so its target says nothing about that. See
//! `specs/protocol/execution.md` §7.

/// All the address space that most Android kernels give a process.
const PHONE_ADDRESS_BYTES: u64 = 1 << 39;

/// Twice the address space that a task reserves: 4 GiB and guards for its memory, and as much for
/// its exceptions.
const TASK_ADDRESS_BYTES: u64 = 17 << 30;

/// What the system allows this process, and so its children. None of it changes any outcome.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Platform {
    /// Whether there is no more address space than on a phone.
    pub scarce_address_space: bool,
    /// Whether written memory may become executable. If not, programs must be interpreted.
    pub allows_machine_code: bool,
    /// Whether files can exist in memory alone. No program runs without that.
    pub has_unnamed_files: bool,
}

impl Platform {
    /// Takes a few system calls, and no memory.
    pub fn detect() -> Self {
        let is_ample = usize::try_from(PHONE_ADDRESS_BYTES).is_ok_and(|bytes| can_map(bytes, &[]));
        let write = libc::PROT_READ | libc::PROT_WRITE;
        let execute = libc::PROT_READ | libc::PROT_EXEC;
        Self {
            scarce_address_space: !is_ample,
            allows_machine_code: can_map(1, &[write, execute]) && can_publish_code(),
            has_unnamed_files: crate::cache::unnamed().is_ok(),
        }
    }
}

/// Whether this many tasks in one process can reserve all that they can address, and so need no
/// bounds checks. A phone has room for that, though not for a pool of instances.
pub fn has_address_space_for(tasks: usize) -> bool {
    let bytes = TASK_ADDRESS_BYTES.saturating_mul(tasks as u64);
    usize::try_from(bytes).is_ok_and(|bytes| can_map(bytes, &[]))
}

/// On ARM64, the engine makes new code visible to all cores with one of these barriers. Android 9
/// and older forbid them.
#[cfg(target_os = "linux")]
fn can_publish_code() -> bool {
    use rustix::thread::{MembarrierQuery, membarrier_query};

    let barriers = MembarrierQuery::PRIVATE_EXPEDITED_SYNC_CORE | MembarrierQuery::GLOBAL;
    cfg!(not(target_arch = "aarch64")) || membarrier_query().intersects(barriers)
}

#[cfg(not(target_os = "linux"))]
fn can_publish_code() -> bool {
    true
}

/// Whether the system reserves `bytes` of address space, and grants each protection in turn.
#[expect(unsafe_code, reason = "no crate offers a safe call for it")]
fn can_map(bytes: usize, protections: &[libc::c_int]) -> bool {
    let flags = libc::MAP_PRIVATE | libc::MAP_ANONYMOUS;
    // SAFETY: the system chooses unused addresses, and nothing reads, writes or executes them.
    unsafe {
        let start = libc::mmap(std::ptr::null_mut(), bytes, libc::PROT_NONE, flags, -1, 0);
        if start == libc::MAP_FAILED {
            return false;
        }
        let is_granted = protections
            .iter()
            .all(|&next| libc::mprotect(start, bytes, next) == 0);
        libc::munmap(start, bytes);
        is_granted
    }
}

/// From now on, a system call that an inherited filter traps fails with `ENOSYS`.
///
/// Android answers calls that are not on its list with `SIGSYS`, which would kill the process. With
/// `ENOSYS`, our code and our libraries fall back as they do on an old kernel.
pub fn survive_forbidden_calls() {
    #[cfg(all(
        target_os = "linux",
        any(target_arch = "x86_64", target_arch = "aarch64")
    ))]
    sigsys::handle();
}

#[cfg(all(
    target_os = "linux",
    any(target_arch = "x86_64", target_arch = "aarch64")
))]
#[expect(
    unsafe_code,
    reason = "only a signal handler can set the result of a trapped call"
)]
mod sigsys {
    /// The `si_code` of a signal that a filter raised.
    const SYS_SECCOMP: libc::c_int = 1;

    pub(super) fn handle() {
        // SAFETY: zeroes are a valid `sigaction`. The handler has the signature for `SA_SIGINFO`,
        // and touches nothing but its arguments.
        unsafe {
            let mut action: libc::sigaction = std::mem::zeroed();
            action.sa_sigaction = fail_call as *const () as libc::sighandler_t;
            action.sa_flags = libc::SA_SIGINFO;
            libc::sigaction(libc::SIGSYS, &raw const action, std::ptr::null_mut());
        }
    }

    unsafe extern "C" fn fail_call(
        _: libc::c_int,
        info: &libc::siginfo_t,
        context: *mut libc::ucontext_t,
    ) {
        // A signal from another process has interrupted code that still needs its registers.
        if info.si_code != SYS_SECCOMP {
            return;
        }
        let result = -i64::from(libc::ENOSYS);
        // SAFETY: the kernel passes the registers of this thread, which continues after the call.
        let registers = unsafe { &mut (*context).uc_mcontext };
        #[cfg(target_arch = "x86_64")]
        {
            registers.gregs[libc::REG_RAX as usize] = result;
        }
        #[cfg(target_arch = "aarch64")]
        {
            registers.regs[0] = result.cast_unsigned();
        }
    }
}
