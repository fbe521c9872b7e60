//! A compiler: checks or compiles one program and ends.
//!
//! Compiling foreign code is the one long computation that no fuel limits: a program can be written
//! to take hours, or all memory. A separate process contains that. The kernel limits its memory,
//! the parent limits its time, and neither the runners nor the next program are affected.

use super::super::answer;
use super::super::request::Request;
use super::{Outbox, progress};
use crate::cache::Artifact;
use crate::engine::Engine;
use crate::precompiled::Target;
use crate::program::ProgramError;
use std::io;
use std::sync::Arc;

/// A module with one function. Compiling it starts all threads that the compiler will ever use.
/// They must exist before the last seal, after which no thread can start, but after the seals that
/// apply to each thread by itself.
const TINY: &[u8] = b"\0asm\x01\0\0\0\x01\x04\x01\x60\0\0\x03\x02\x01\0\
      \x07\x0a\x01\x06_start\0\0\x0a\x04\x01\x02\0\x0b";

/// A compiler has one thread for this much of its memory. *Measured* with `builtin:python`: each
/// thread takes 20 MiB, so most of the memory is left for the code.
const BYTES_PER_THREAD: u64 = 128 << 20;

/// `memory` is the compiler's limit, in bytes.
pub(super) fn start_threads(engine: &Engine, cores: usize, memory: u64) -> io::Result<()> {
    let threads = (memory / BYTES_PER_THREAD).clamp(1, cores as u64);
    let pool = rayon::ThreadPoolBuilder::new().num_threads(threads as usize);
    pool.build_global().map_err(io::Error::other)?;
    drop(engine.artifact(TINY));
    Ok(())
}

/// Answers one request.
pub(super) fn serve(engine: &Engine, outbox: &Arc<Outbox>) -> io::Result<()> {
    match Request::read(&mut io::stdin().lock())? {
        Some(Request::Check(wasm)) => match engine.inspect(&wasm) {
            Ok(needs) => {
                let head = answer::encode_needs(needs);
                outbox.send(|to| super::push(to, answer::kind::FIT, &head, &[]), true)
            }
            Err(error) => refuse(outbox, &error),
        },
        Some(Request::Compile(wasm)) => {
            progress::report(&wasm, outbox);
            send(engine.artifact(&wasm), outbox)
        }
        Some(Request::Precompile(wasm)) => {
            let target = Target::of_host().ok_or(io::ErrorKind::Unsupported)?;
            progress::report(&wasm, outbox);
            send(target.artifact(&wasm), outbox)
        }
        Some(_) => Err(io::Error::other("this is a compiler")),
        None => Ok(()),
    }
}

fn send(compiled: Result<Artifact, ProgramError>, outbox: &Outbox) -> io::Result<()> {
    match compiled {
        Ok(artifact) => {
            let head = answer::encode_needs(artifact.needs);
            outbox.send(
                |to| super::push(to, answer::kind::COMPILED, &head, &artifact.code),
                true,
            )
        }
        Err(error) => refuse(outbox, &error),
    }
}

fn refuse(outbox: &Outbox, error: &ProgramError) -> io::Result<()> {
    let head = answer::encode_unfit(error);
    outbox.send(|to| super::push(to, answer::kind::UNFIT, &head, &[]), true)
}
