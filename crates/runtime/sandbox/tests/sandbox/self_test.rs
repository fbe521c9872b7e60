//! Every build computes the same outcome, or none at all. specs/protocol/execution.md §2.

use crate::rig::{ENGINE, command, task, wat};
use pocketmesh_sandbox::sabotage::{Sabotage, Saboteur};
use pocketmesh_sandbox::self_test::{self, SelfTested};
use pocketmesh_sandbox::{
    Executor, Failure, Loader, Pool, PoolConfig, Priority, Submission, Task, Ticket,
};
use pocketmesh_types::{BlobId, Exit, PeerId};
use std::num::NonZeroUsize;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::{Receiver, sync_channel};
use std::sync::{Arc, Barrier};

fn program() -> Vec<u8> {
    command("(call $exit (i32.const 7))")
}

fn loader() -> Loader {
    self_test::loader(Arc::new(|_| Ok(program().into())))
}

fn pool(engine: pocketmesh_sandbox::Engine, loader: Loader) -> Arc<dyn Executor> {
    let config = PoolConfig {
        threads: NonZeroUsize::MIN,
        queue: 1,
    };
    Arc::new(Pool::start(config, engine, loader).expect("a thread"))
}

fn submit(executor: &SelfTested) -> (Ticket, Receiver<Result<Exit, Failure>>) {
    let (done, ended) = sync_channel(1);
    let ticket = executor.submit(Submission {
        task: Task {
            program: BlobId::of(&program()),
            ..task()
        },
        priority: Priority::Idle,
        on_done: Box::new(move |result| {
            let exit = result.map(|executed| executed.outcome.exit);
            done.send(exit).expect("the test listens");
        }),
    });
    (ticket.expect("room in the queue"), ended)
}

fn run(executor: &SelfTested) -> Result<Exit, Failure> {
    submit(executor).1.recv().expect("one result")
}

#[test]
fn the_program_is_its_text() {
    let text = include_str!("../../src/self_test.wat");
    assert_eq!(self_test::WASM, wat(text));
}

#[test]
fn both_backends_pass_and_then_run_tasks() {
    for engine in [&ENGINE, &crate::rig::PULLEY] {
        let executor = SelfTested::new(pool((*engine).clone(), loader()));
        for _ in 0..2 {
            assert_eq!(run(&executor).expect("an outcome"), Exit::Code(7));
        }
        assert!(!executor.has_failed_self_test());
    }
}

#[test]
fn an_executor_with_another_digest_gives_no_outcome() {
    let saboteur = Saboteur::new(Sabotage::Wrong, PeerId([1; 32]));
    let executor = SelfTested::new(saboteur.wrap(pool(ENGINE.clone(), loader()), loader()));
    for _ in 0..2 {
        assert!(matches!(run(&executor), Err(Failure::SelfTest)));
        assert!(executor.has_failed_self_test());
    }
}

#[test]
fn a_test_without_an_outcome_is_repeated() {
    let is_first = AtomicBool::new(true);
    let failing_once: Loader = Arc::new(move |id| {
        if is_first.swap(false, Ordering::Relaxed) {
            return Err(std::io::Error::other("too many open files"));
        }
        loader()(id)
    });
    let executor = SelfTested::new(pool(crate::rig::engine_with(|_| ()), failing_once));
    assert!(matches!(run(&executor), Err(Failure::Host(_))));
    assert!(!executor.has_failed_self_test());
    assert_eq!(run(&executor).expect("an outcome"), Exit::Code(7));
}

#[test]
fn a_task_can_be_stopped_while_it_waits_for_the_test() {
    let stopped = Arc::new(Barrier::new(2));
    let until_stopped = Arc::clone(&stopped);
    let slow: Loader = Arc::new(move |id| {
        until_stopped.wait();
        loader()(id)
    });
    let executor = SelfTested::new(pool(crate::rig::engine_with(|_| ()), slow));
    let (ticket, ended) = submit(&executor);
    ticket.stop();
    stopped.wait();
    assert!(matches!(ended.recv(), Ok(Err(Failure::Stopped))));
}

/// As on Android and macOS, where the engine makes no image of a memory from code in memory.
#[cfg(all(
    target_os = "linux",
    any(target_arch = "x86_64", target_arch = "aarch64")
))]
mod without_images {
    use crate::rig::{ENGINE, engine_with, load, outcome_in, task, wat};
    use pocketmesh_sandbox::{Backend, Config, Contents, self_test};
    use pocketmesh_types::Outcome;
    use seccompiler::{BpfProgram, SeccompAction, SeccompFilter};

    /// The engine has to set this one up in any case, and counts fuel for that.
    const WITH_START: &str = r#"(module
        (memory 1) (data (i32.const 5000) "data")
        (global $sum (mut i32) (i32.add (i32.const 1) (i32.const 2)))
        (func $first (global.set $sum (i32.load (i32.const 5000)))) (start $first)
        (func (export "_start")))"#;

    fn forbid_images_on_this_thread() {
        let calls = [(libc::SYS_memfd_create, Vec::new())].into();
        let missing = SeccompAction::Errno(libc::ENOSYS as u32);
        let processor = std::env::consts::ARCH.try_into().expect("a known one");
        let filter = SeccompFilter::new(calls, SeccompAction::Allow, missing, processor);
        let filter: BpfProgram = filter.and_then(TryInto::try_into).expect("a filter");
        seccompiler::apply_filter(&filter).expect("seccomp");
    }

    fn outcome(wasm: &[u8], change: impl FnOnce(&mut Config)) -> Outcome {
        let engine = engine_with(change);
        // The engine makes the image for the first task.
        let program = load(&engine, wasm);
        let thread = std::thread::spawn(move || {
            forbid_images_on_this_thread();
            assert!(Config::default().code_in_files);
            engine.run(&program, task(), Contents::default())
        });
        let executed = thread.join().expect("no panic");
        executed.expect("an outcome").outcome
    }

    #[test]
    fn code_in_a_file_burns_the_usual_fuel() {
        for wasm in [self_test::WASM, &wat(WITH_START)] {
            let usual = outcome_in(&ENGINE, wasm, task()).outcome;
            let copied = outcome(wasm, |config| config.code_in_files = false);
            assert!(copied.fuel > usual.fuel, "the imitation works");
            for (backend, pooling) in [(Backend::Cranelift, true), (Backend::Pulley, false)] {
                let mapped = outcome(wasm, |config| {
                    config.code_in_files = true;
                    config.backend = backend;
                    config.pooling = pooling;
                });
                assert_eq!(mapped, usual, "{backend:?}");
            }
        }
    }
}
