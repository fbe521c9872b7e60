//! Executors on a system that forbids what Android may forbid.

use crate::Claim;
use crate::inside::an_executor_has_nothing_open_but_its_pipes;
use crate::rig::command;
use crate::watch::{config, honest, refusal, start, task_of};
use pocketmesh_sandbox::platform::Platform;
use pocketmesh_sandbox::{Backend, ProgramError};
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use seccompiler::{
    BpfProgram, SeccompAction, SeccompCmpArgLen, SeccompCmpOp, SeccompCondition, SeccompFilter,
    SeccompRule,
};

pub const CLAIMS: &[Claim] = claims![
    a_call_that_raises_sigsys_costs_only_its_seal,
    without_machine_code_the_interpreter_runs,
    scarce_address_space_is_detected_and_suffices,
    a_killed_compiler_does_not_blame_the_program,
];

/// Runs `test` on a thread that gets `action` for these calls, as does everything that it starts.
fn filtered(calls: &[i64], rules: &[SeccompRule], action: SeccompAction, test: fn()) {
    let rules = calls.iter().map(|&call| (call, rules.to_vec())).collect();
    let processor = std::env::consts::ARCH
        .try_into()
        .expect("a known processor");
    let filter = SeccompFilter::new(rules, SeccompAction::Allow, action, processor);
    let program: BpfProgram = filter.and_then(TryInto::try_into).expect("a filter");
    let thread = std::thread::spawn(move || {
        seccompiler::apply_filter(&program).expect("seccomp");
        test();
    });
    thread.join().expect("the test passes");
}

fn runs_a_task(backend: Backend, scarce_address_space: bool) -> bool {
    let wasm = command("");
    let mut config = honest(1);
    config.backend = backend;
    config.scarce_address_space = scarce_address_space;
    let sealed = start(config, &[&wasm]);
    sealed.run(task_of(&wasm)).is_ok()
}

fn a_call_that_raises_sigsys_costs_only_its_seal() {
    let calls = [libc::SYS_landlock_create_ruleset, libc::SYS_close_range];
    filtered(&calls, &[], SeccompAction::Trap, || {
        let seal = start(honest(1), &[]).seal().expect("an executor");
        assert!(seal.landlock.is_none() && seal.is_tight(), "{seal:?}");
        an_executor_has_nothing_open_but_its_pipes();
    });
    filtered(&[libc::SYS_seccomp], &[], SeccompAction::Trap, || {
        let seal = start(honest(1), &[]).seal().expect("an executor");
        assert!(!seal.is_tight(), "{seal:?}");
        assert!(runs_a_task(Backend::Cranelift, false));
    });
}

fn without_machine_code_the_interpreter_runs() {
    assert!(Platform::detect().allows_machine_code);
    let execute = libc::PROT_EXEC as u64;
    let has_bit = SeccompCmpOp::MaskedEq(execute);
    let condition = SeccompCondition::new(2, SeccompCmpArgLen::Dword, has_bit, execute);
    let rule = SeccompRule::new(vec![condition.expect("a condition")]).expect("a rule");
    let denied = SeccompAction::Errno(libc::EACCES as u32);
    filtered(&[libc::SYS_mprotect], &[rule], denied, || {
        assert!(!Platform::detect().allows_machine_code);
        assert!(!runs_a_task(Backend::Cranelift, false));
        assert!(runs_a_task(Backend::Pulley, false));
    });
}

fn scarce_address_space_is_detected_and_suffices() {
    let usual = getrlimit(Resource::As);
    let current = Some(1 << 39);
    setrlimit(Resource::As, Rlimit { current, ..usual }).expect("a lower limit");
    let platform = Platform::detect();
    let has_run = runs_a_task(Backend::Cranelift, platform.scarce_address_space);
    setrlimit(Resource::As, usual).expect("the old limit");
    assert!(platform.scarce_address_space && has_run);
    if cfg!(target_arch = "x86_64") && usual.current.is_none() {
        assert!(!Platform::detect().scarce_address_space);
    }
}

fn a_killed_compiler_does_not_blame_the_program() {
    let wasm = command("");
    let sealed = start(config(1, &["fake", "killed"]), &[&wasm]);
    let refused = refusal(&sealed, &wasm, &task_of(&wasm).limits);
    assert_eq!(
        refused,
        ProgramError::NoCompiler("the system killed the compiler".into())
    );
}
