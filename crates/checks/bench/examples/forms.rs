//! `forms PROGRAM MODEL < INPUT` runs a guest in every form of the kernels that this processor has,
//! on 1, 2 and 4 threads. It prints the hash of each output, the fuel and the time.
#![expect(clippy::print_stdout, reason = "it prints what it measures")]

use pocketmesh_sandbox::{Config, Contents, Deadline, Engine, Form, Task};
use pocketmesh_types::tree::{File, Tree};
use pocketmesh_types::{BlobId, Fuel, Output, UnixTime, job::TaskLimits};
use std::io::{Read, stdin};
use std::time::{Duration, Instant};
use std::{env, fs};

fn main() -> anyhow::Result<()> {
    let [program, model] = &Vec::from_iter(env::args().skip(1))[..] else {
        anyhow::bail!("usage: forms PROGRAM MODEL < INPUT");
    };
    let [wasm, model] = [fs::read(program)?, fs::read(model)?];
    let mut input = Vec::new();
    stdin().read_to_end(&mut input)?;
    let engine = Engine::new(&Config {
        deadline: Deadline::Outside,
        slots: 1,
        ..Config::default()
    })?;
    let program = engine.load(BlobId::of(&wasm), &|_| Ok(wasm.clone()))?;
    let files = Tree::new(vec![File {
        path: "model".into(),
        content: Output::of(&model),
    }])?;
    let contents = Contents::load(&files, &|_| Ok(model.clone().into()))?;
    let task = Task {
        program: program.id(),
        name: "program".into(),
        args: Vec::new(),
        env: vec![("CONTEXT".into(), "32768".into())],
        stdin: input.into(),
        files: files.into(),
        input_name: String::new(),
        folder: None,
        tap: None,
        limits: TaskLimits {
            fuel: Fuel(1 << 50),
            memory: 4 << 30,
            output: 1 << 30,
            wall_ms: u64::MAX,
        },
        epoch: UnixTime(0),
        clock_offset: Duration::ZERO,
        seed: [0; 32],
    };
    for form in Form::available() {
        for threads in [1, 2, 4] {
            let engine = engine
                .with_form(form)
                .with_threads(threads, move || threads);
            let began = Instant::now();
            let ran = engine.run(&program, task.clone(), contents.clone())?;
            let outcome = ran.outcome;
            let is_answer = outcome.is_success() && !ran.written.stdout.starts_with(b"{\"error\"");
            anyhow::ensure!(
                is_answer,
                "no answer: {}",
                String::from_utf8_lossy(&ran.written.stderr)
            );
            println!(
                "{} {} {form:?} × {threads}: {:.2?}",
                outcome.stdout.id,
                outcome.fuel.0,
                began.elapsed()
            );
        }
    }
    Ok(())
}
