//! The compiler thread: has programs compiled, one after another, while tasks of other programs
//! run.

use super::link::wait_for;
use super::queue::Shared;
use crate::LoadError;
use crate::executor::catch_panic;
use crate::task::Failure;
use std::io;

/// The main loop of the thread. The compilers it starts die with it.
pub(in crate::sealed) fn compile_programs(shared: &Shared) {
    let number = shared.wakers.len() - 1;
    let is_interrupted = || {
        shared.finish_stopped();
        shared.is_closed()
    };
    while !is_interrupted() {
        let Some(id) = shared.next_to_compile() else {
            let _woken = wait_for(None, Some(&shared.wakers[number]), None);
            continue;
        };
        let wait = shared.wait(
            number,
            shared.programs.compile_deadline(id),
            &is_interrupted,
        );
        let loaded = catch_panic(|| Ok(shared.programs.load(id, &*shared.loader, &wait)?));
        match loaded {
            Ok(_) => shared.on_compiled(id, None),
            Err(failure) => shared.on_compiled(id, Some(&|| copy_of(&failure))),
        }
    }
}

/// A copy of the failure, for each task that waited for the program.
fn copy_of(failure: &Failure) -> Failure {
    match failure {
        Failure::Load(LoadError::Program(error)) => LoadError::Program(error.clone()).into(),
        Failure::Load(LoadError::Read(error)) => {
            LoadError::Read(io::Error::new(error.kind(), error.to_string())).into()
        }
        Failure::Load(LoadError::WrongBytes(id)) => LoadError::WrongBytes(*id).into(),
        Failure::Panicked(why) => Failure::Panicked(why.clone()),
        other => Failure::Host(other.to_string()),
    }
}
