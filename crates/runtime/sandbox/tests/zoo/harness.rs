//! Runs the animals: one executor for all of them, and after each a well-behaved task to check that
//! the executor still works.

use crate::animal::{Animal, End, Expect, MODEST, Refusal};
use crate::resident;
use crate::text::module;
use pocketmesh_sandbox::sealed::{Sealed, SealedConfig};
use pocketmesh_sandbox::{
    Blob, Config, Engine, Executed, Executor, Failure, Loader, OutputData, Pool, PoolConfig,
    Priority, Submission, Task,
};
use pocketmesh_types::job::TaskLimits;
use pocketmesh_types::{BlobId, Exit, UnixTime};
use std::collections::HashMap;
use std::io;
use std::num::NonZeroUsize;
use std::sync::mpsc::sync_channel;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

/// The argument that makes this binary an executor.
pub const EXECUTOR: &str = "executor";

/// How much this process may grow during one animal, and during the whole zoo.
const GROWTH_BYTES_MAX: u64 = 16 << 20;
/// A timeout far above the executor's own limits. Reaching it means that a task hangs.
const HANG_TIMEOUT: Duration = Duration::from_secs(300);
/// Standard input of every task.
const INPUT: &[u8] = b"all is well\n";

/// The programs that the executor can load.
#[derive(Clone, Default)]
pub struct Programs(Arc<Mutex<HashMap<BlobId, Arc<[u8]>>>>);

impl Programs {
    /// The loader that serves them.
    pub fn loader(&self) -> Loader {
        let programs = self.clone();
        Arc::new(move |id| {
            let wasm = programs
                .lock()
                .get(&id)
                .map(Arc::clone)
                .ok_or(io::ErrorKind::NotFound)?;
            Ok(Blob::new(wasm.len() as u64, io::Cursor::new(wasm)))
        })
    }

    fn lock(&self) -> std::sync::MutexGuard<'_, HashMap<BlobId, Arc<[u8]>>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// The executor under test, and the state of this process.
pub struct Harness {
    executor: Box<dyn Executor>,
    programs: Programs,
    /// Whether programs run in other processes only. Then this process must not grow.
    sealed: bool,
    /// The memory of this process after one well-behaved task, before the first animal.
    resident: Option<resident::Resident>,
}

/// The end of one task.
pub struct Run {
    pub result: Result<Executed, Failure>,
    /// The time from submission to end.
    pub took: Duration,
}

impl Harness {
    /// A harness with a sealed executor, which is this binary. `compile_timeout` is the timeout for
    /// a compiler.
    pub fn sealed(compile_timeout: Duration) -> Self {
        let programs = Programs::default();
        let command = std::env::current_exe().expect("this binary has a path");
        let config = SealedConfig {
            compile_time: compile_timeout,
            compile_memory: 1 << 30,
            ..SealedConfig::new(command, vec![EXECUTOR.into()], NonZeroUsize::MIN)
        };
        let executor =
            Sealed::start(config, programs.loader(), None).expect("threads on this machine");
        Self::of(Box::new(executor), programs, true)
    }

    /// A harness with a thread of this process. It cannot stop a compiler, so it cannot run bombs.
    pub fn in_process(_compile_timeout: Duration) -> Self {
        let programs = Programs::default();
        let engine = Engine::new(&Config::default()).expect("an engine on this machine");
        let config = PoolConfig {
            threads: NonZeroUsize::MIN,
            queue: 1,
        };
        let executor = Pool::start(config, engine, programs.loader()).expect("a thread");
        Self::of(Box::new(executor), programs, false)
    }

    fn of(executor: Box<dyn Executor>, programs: Programs, sealed: bool) -> Self {
        let mut harness = Self {
            executor,
            programs,
            sealed,
            resident: None,
        };
        harness.check_executor();
        harness.resident = resident::read();
        harness
    }

    /// Whether it can run this animal.
    pub fn takes(&self, animal: &Animal) -> bool {
        self.sealed || !matches!(animal.expect, Expect::UnlessTooExpensive(_))
    }

    /// Runs an animal, program by program, and checks the executor after each of them.
    pub fn run_animal(&self, animal: &Animal) -> Result<(), String> {
        if !self.takes(animal) {
            return Ok(());
        }
        let mut tally: Vec<(End, usize)> = Vec::new();
        for wasm in animal.programs() {
            let end = self.run_and_check(wasm.into(), animal.limits)?;
            match tally.iter_mut().find(|(known, _)| *known == end) {
                Some((_, count)) => *count += 1,
                None => tally.push((end, 1)),
            }
        }
        animal.expect.met_by(&tally)
    }

    /// Runs a program, and checks that neither the executor nor this process has suffered.
    fn run_and_check(&self, wasm: Arc<[u8]>, limits: TaskLimits) -> Result<End, String> {
        // The program's bytes are in memory before the measurement starts.
        let own = wasm.len() as u64;
        resident::restart_peak();
        let before = resident::read();
        let run = self.run(wasm, limits);
        let after = resident::read();
        self.check_executor();
        if let (true, Some(before), Some(after)) = (self.sealed, before, after) {
            within("this process grew", before.now + own, after.peak)?;
        }
        if let Ok(executed) = &run.result {
            check_outcome(executed, &limits)?;
        }
        End::of(&run.result)
    }

    /// Runs one task to its end.
    pub fn run(&self, wasm: Arc<[u8]>, limits: TaskLimits) -> Run {
        let program = BlobId::of(&wasm);
        self.programs.lock().insert(program, wasm);
        let (results, end) = sync_channel(1);
        let on_done = Box::new(move |result: Result<Executed<OutputData>, Failure>| {
            let here = |executed: Executed<OutputData>| {
                executed.into_inline().expect("all output is in memory")
            };
            results.send(result.map(here)).expect("the harness waits");
        });
        let start = Instant::now();
        self.executor
            .submit(Submission {
                task: task(program, limits),
                priority: Priority::Idle,
                on_done,
            })
            .expect("room for one task");
        let result = end
            .recv_timeout(HANG_TIMEOUT)
            .expect("the executor ends every task");
        let took = start.elapsed();
        self.programs.lock().remove(&program);
        Run { result, took }
    }

    /// Runs a well-behaved program, which echoes its input and exits with 42.
    pub fn check_executor(&self) {
        let echo = module(
            r#"(memory (export "memory") 1) (data (i32.const 0) "\10\00\00\00\40\00\00\00")
               (func (export "_start")
                   (drop (call $fd_read (i32.const 0) (i32.const 0) (i32.const 1) (i32.const 4)))
                   (drop (call $fd_write (i32.const 1) (i32.const 0) (i32.const 1) (i32.const 8)))
                   (call $proc_exit (i32.const 42)))"#,
        );
        let run = self.run(
            wat::parse_str(echo).expect("well-formed text").into(),
            MODEST,
        );
        let executed = run.result.expect("a well-behaved task has an outcome");
        assert_eq!(executed.outcome.exit, Exit::Code(42));
        assert_eq!(executed.written.stdout, INPUT);
    }

    /// Checks that this process has not grown since the first animal.
    pub fn close(&self) -> Result<(), String> {
        match (self.sealed, self.resident, resident::read()) {
            (true, Some(before), Some(after)) => within(
                "over the whole zoo, this process grew",
                before.now,
                after.now,
            ),
            _ => Ok(()),
        }
    }
}

/// Checks properties that every outcome has.
fn check_outcome(executed: &Executed, limits: &TaskLimits) -> Result<(), String> {
    let exit = executed.outcome.exit;
    let fuel = executed.outcome.fuel;
    let written = &executed.written;
    let files: usize = written.files.iter().map(|file| file.bytes.len()).sum();
    let bytes = (written.stdout.len() + written.stderr.len() + files) as u64;
    if bytes > limits.output || fuel > limits.fuel {
        return Err(format!("more than its limits: {bytes} bytes and {fuel:?}"));
    }
    if exit == Exit::OutOfFuel && fuel != limits.fuel {
        return Err(format!("it ran out of fuel and used {fuel:?}"));
    }
    Ok(())
}

fn within(what: &str, before: u64, after: u64) -> Result<(), String> {
    let growth = after.saturating_sub(before);
    if growth <= GROWTH_BYTES_MAX {
        Ok(())
    } else {
        Err(format!("{what} by {growth} bytes, from {before}"))
    }
}

/// A task that uses every kind of input: arguments of 8 KiB, standard input, and an environment.
fn task(program: BlobId, limits: TaskLimits) -> Task {
    Task {
        program,
        name: "animal".into(),
        args: vec!["x".repeat(8 << 10), "y".into()],
        env: vec![("ZOO".into(), "open".into())],
        stdin: INPUT.to_vec().into(),
        files: Arc::default(),
        input_name: String::new(),
        folder: None,
        tap: None,
        limits,
        epoch: UnixTime(1_700_000_000_000),
        clock_offset: Duration::ZERO,
        seed: [7; 32],
    }
}

impl Expect {
    fn met_by(&self, tally: &[(End, usize)]) -> Result<(), String> {
        let met = match (self, tally) {
            (Self::Always(expected), [(end, 1)]) => end == expected,
            (Self::UnlessTooExpensive(expected), [(end, 1)]) => {
                end == expected || *end == End::Refused(Refusal::TooExpensive)
            }
            (Self::Tally(expected), _) => {
                expected.len() == tally.len() && expected.iter().all(|count| tally.contains(count))
            }
            _ => false,
        };
        if met {
            Ok(())
        } else {
            Err(format!("expected {self:?}, got {tally:?}"))
        }
    }
}
