//! Measures what a large input costs each task in sealed runners: `just model-speed`.
//! specs/memory.md §4.
//!
//! Its arguments are builds of `crates/guests/examples/model.rs`.

use pocketmesh_sandbox::sealed::{Sealed, SealedConfig, executor_main};
use pocketmesh_sandbox::{Blob, Executor as _, Priority, Submission, Task};
use pocketmesh_types::tree::{File, Tree};
use pocketmesh_types::{BlobId, Exit, Output};
use std::error::Error;
use std::io;
use std::process::ExitCode;
use std::sync::Arc;
use std::sync::mpsc::sync_channel;
use std::time::Instant;

const MODEL_BYTES: u64 = 98_000_000;

fn main() -> Result<ExitCode, Box<dyn Error>> {
    for argument in std::env::args().skip(1) {
        if argument == "executor" {
            return Ok(executor_main());
        }
        println!("{argument}");
        measure(std::fs::read(argument)?)?;
    }
    Ok(ExitCode::SUCCESS)
}

fn measure(wasm: Vec<u8>) -> Result<(), Box<dyn Error>> {
    let program = BlobId::of(&wasm);
    let loader = Arc::new(move |id| {
        let model = Blob::new(MODEL_BYTES, io::repeat(1));
        Ok(if id == program {
            wasm.clone().into()
        } else {
            model
        })
    });
    let config = SealedConfig::new(
        std::env::current_exe()?,
        vec!["executor".into()],
        1.try_into()?,
    );
    let sealed = Sealed::start(config, loader, None)?;
    let files = Arc::new(Tree::new(vec![File {
        path: "model".into(),
        content: Output {
            id: BlobId::default(),
            len: MODEL_BYTES,
        },
    }])?);
    for (label, step, count) in [
        ("the first task, with compiling", MODEL_BYTES, 1),
        ("a task that reads one byte", MODEL_BYTES, 41),
        ("a task that reads every 4 KiB", 4096, 41),
    ] {
        let task = Task {
            program,
            name: "model".into(),
            args: vec![step.to_string()],
            env: Vec::new(),
            stdin: Default::default(),
            files: Arc::clone(&files),
            input_name: String::new(),
            tap: None,
            limits: Default::default(),
            epoch: Default::default(),
            seed: [0; 32],
        };
        let times = (0..count).map(|_| millis(&sealed, task.clone()));
        let mut times = times.collect::<Result<Vec<_>, _>>()?;
        times.sort_by(f64::total_cmp);
        println!("{:8.2} ms  {label}", times[count / 2]);
    }
    Ok(())
}

/// From the submission to the result.
fn millis(sealed: &Sealed, task: Task) -> Result<f64, Box<dyn Error>> {
    let (done, ends) = sync_channel(1);
    let start = Instant::now();
    let submission = Submission {
        task,
        priority: Priority::Normal,
        on_done: Box::new(move |end| drop(done.send(end))),
    };
    sealed.submit(submission).map_err(|_| "the queue is full")?;
    assert_eq!(ends.recv()??.outcome.exit, Exit::Code(0));
    Ok(start.elapsed().as_secs_f64() * 1e3)
}
