//! The system call filter: allows the calls needed to run a program, and no others.
//!
//! All others fail with "not permitted" instead of killing the process, because libraries try calls
//! that they can do without. No allowed call can open, connect, start or signal anything outside.

use seccompiler::{
    BpfProgram, SeccompAction, SeccompCmpArgLen as Width, SeccompCmpOp as Is,
    SeccompCondition as Condition, SeccompFilter, SeccompRule,
};
use std::collections::BTreeMap;

/// Calls that are allowed with any arguments.
const ALLOWED: &[libc::c_long] = &[
    // The pipes, and images of initial memory.
    libc::SYS_read,
    libc::SYS_write,
    libc::SYS_writev,
    libc::SYS_close,
    libc::SYS_memfd_create,
    // Memory: the allocator's, the programs' and their code.
    libc::SYS_mmap,
    libc::SYS_munmap,
    libc::SYS_mremap,
    libc::SYS_mprotect,
    libc::SYS_madvise,
    libc::SYS_brk,
    // Existing threads, which wait for one another and end.
    libc::SYS_futex,
    libc::SYS_sched_yield,
    libc::SYS_sched_getaffinity,
    libc::SYS_membarrier,
    libc::SYS_set_robust_list,
    libc::SYS_rseq,
    libc::SYS_exit,
    libc::SYS_exit_group,
    // A program's traps arrive as signals to its own thread.
    libc::SYS_rt_sigaction,
    libc::SYS_rt_sigprocmask,
    libc::SYS_rt_sigreturn,
    libc::SYS_sigaltstack,
    libc::SYS_restart_syscall,
    // Clocks and random numbers for our own use. Programs get neither.
    libc::SYS_clock_gettime,
    libc::SYS_clock_nanosleep,
    libc::SYS_getrandom,
    libc::SYS_getpid,
    libc::SYS_gettid,
];

/// Applies the filter to every thread of this process.
pub(super) fn filter() -> Result<(), Box<dyn std::error::Error>> {
    let mut rules: BTreeMap<i64, Vec<SeccompRule>> =
        ALLOWED.iter().map(|&call| (call, Vec::new())).collect();
    // The files of a tree arrive on standard input. Nothing can be sent back.
    rules.insert(libc::SYS_recvmsg, vec![argument(0, Is::Eq, 0)?]);
    // Seals make an image of initial memory read-only.
    rules.insert(
        libc::SYS_fcntl,
        vec![argument(1, Is::Eq, libc::F_ADD_SEALS as u64)?],
    );
    // A process aborts by sending a signal to one of its own threads.
    rules.insert(
        libc::SYS_tgkill,
        vec![argument(0, Is::Eq, u64::from(std::process::id()))?],
    );
    if crate::code_file::is_needed() {
        // The engine asks for the length of a file before it loads code from it.
        rules.insert(libc::SYS_fstat, Vec::new());
        let of_descriptor = argument(2, Is::Eq, libc::AT_EMPTY_PATH as u64)?;
        rules.insert(libc::SYS_statx, vec![of_descriptor]);
    }
    let refused = SeccompAction::Errno(libc::EPERM as u32);
    let filter = SeccompFilter::new(
        rules,
        refused,
        SeccompAction::Allow,
        std::env::consts::ARCH.try_into()?,
    )?;
    let program: BpfProgram = filter.try_into()?;
    seccompiler::apply_filter_all_threads(&program)?;
    Ok(())
}

/// A condition on one argument. The kernel compares its lower 32 bits.
fn argument(number: u8, is: Is, value: u64) -> Result<SeccompRule, seccompiler::BackendError> {
    SeccompRule::new(vec![Condition::new(number, Width::Dword, is, value)?])
}
