//! Tests of the sealed executor: as the daemon uses it, and as a program that has broken out sees
//! it.
//!
//! The tests start this same binary as a child process. It can act as an executor, as a child that
//! lies, or as a process that seals itself and attempts what it should not be able to do. That is
//! why it has a `main` of its own. Each file covers one concern; `rig` has what they share.
#![expect(clippy::print_stdout, reason = "tests print what they measure")]

/// A list of tests, each under the name of its function.
macro_rules! claims {
    ($($claim:ident),* $(,)?) => {
        &[$((stringify!($claim), $claim)),*]
    };
}

#[cfg(target_os = "linux")]
mod android;
mod attempts;
mod fake;
mod faults;
mod idle;
mod inside;
#[path = "../preview1/kernels.rs"]
mod kernel_calls;
mod memory;
#[path = "../sandbox/memory_vectors.rs"]
mod memory_vectors;
#[cfg(target_os = "linux")]
mod precompiled;
mod programs;
#[expect(
    dead_code,
    reason = "shared with the tests of the sandbox, which use all of it"
)]
#[path = "../sandbox/rig.rs"]
mod rig;
mod share;
#[path = "../../../../../.ci/skip.rs"]
mod skip;
mod tap;
mod tasks;
mod watch;

use libtest_mimic::{Arguments, Trial};
use std::{process::ExitCode, sync::LazyLock};

/// The name of a test, and its function.
type Claim = (&'static str, fn());

fn main() -> ExitCode {
    let mut args = std::env::args().skip(1);
    match args.next().as_deref() {
        Some("executor") => pocketmesh_sandbox::sealed::executor_main(),
        Some("daemon") => faults::daemon(),
        Some("fake") => fake::main(args),
        Some("attempt") => attempts::main(args),
        _ => test(),
    }
}

fn test() -> ExitCode {
    let mut arguments = Arguments::from_args();
    // The tests count the children of this process, so they cannot run at the same time.
    arguments.test_threads = Some(1);
    LazyLock::force(&watch::BUSY_TICKS);
    let claims = [
        tasks::CLAIMS,
        programs::CLAIMS,
        #[cfg(target_os = "linux")]
        precompiled::CLAIMS,
        faults::CLAIMS,
        inside::CLAIMS,
        memory::CLAIMS,
        share::CLAIMS,
        idle::CLAIMS,
        tap::CLAIMS,
        #[cfg(target_os = "linux")]
        android::CLAIMS,
    ]
    .concat();
    let trial = |(name, claim): Claim| {
        Trial::test(name, move || {
            claim();
            Ok(())
        })
    };
    let measurements = share::MEASUREMENTS
        .iter()
        .map(|&claim| trial(claim).with_ignored_flag(true));
    let trials = claims.into_iter().map(trial).chain(measurements);
    libtest_mimic::run(&arguments, trials.collect()).exit_code()
}
