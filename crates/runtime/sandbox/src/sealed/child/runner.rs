//! A runner: holds programs and trees of files by number, and runs tasks one after another.
//!
//! It decides nothing. The parent tells it what to hold and what to forget, checks deadlines, and
//! stores the output.

use super::super::answer;
use super::super::frame::Head;
use super::super::request::{Assigned, Request};
use super::Outbox;
use super::inbox::Inbox;
use crate::cache::Artifact;
use crate::contents::{self, Contents};
use crate::deadline::StopFlag;
use crate::engine::Engine;
use crate::executor::catch_panic;
use crate::program::Program;
use crate::shared_bytes::SharedBytes;
use crate::tap::Tap;
use crate::task::{Ended, Failure, Stdin};
use pocketmesh_types::Tree;
use std::collections::BTreeMap;
use std::io::{self, BufReader};
use std::sync::Arc;

/// The files of a tree, shared by all tasks that use it.
struct Files {
    tree: Arc<Tree>,
    contents: Contents,
}

struct Runner<'a> {
    engine: &'a Engine,
    outbox: &'a Arc<Outbox>,
    programs: BTreeMap<u64, Program>,
    trees: BTreeMap<u64, Files>,
    inbox: BufReader<Inbox>,
    batch: Vec<Assigned>,
}

/// Serves requests until the parent closes the pipe.
pub(super) fn serve(engine: &Engine, outbox: &Arc<Outbox>) -> io::Result<()> {
    let programs = BTreeMap::new();
    let trees = BTreeMap::new();
    let mut runner = Runner {
        engine,
        outbox,
        programs,
        trees,
        inbox: BufReader::new(Inbox::of_stdin()),
        batch: Vec::new(),
    };
    while let Some(request) = Request::read(&mut runner.inbox)? {
        runner.on_request(request)?;
    }
    Ok(())
}

impl Runner<'_> {
    fn on_request(&mut self, request: Request) -> io::Result<()> {
        match request {
            Request::Program {
                number,
                id,
                needs,
                code,
            } => {
                self.inbox
                    .get_mut()
                    .take_file()
                    .map(super::threads::follow)
                    .transpose()?;
                // SAFETY: the parent sends only code from our own compiler, made for the engine
                // whose fingerprint this child has reported, or with a hash from the binary.
                #[expect(unsafe_code, reason = "the compiler is a process of its own")]
                let adopted = unsafe { self.engine.adopt(id, &Artifact { needs, code }) };
                let held = adopted.map(|program| drop(self.programs.insert(number, program)));
                self.answer(held)
            }
            Request::Tree { number, tree } => {
                let held = self.hold_tree(number, tree);
                self.answer(held.map_err(|error| error.to_string()))
            }
            Request::Forget(number) => {
                self.programs.remove(&number);
                self.trees.remove(&number);
                Ok(())
            }
            Request::Task(task) => {
                self.batch.push(*task);
                Ok(())
            }
            Request::Input(len) => self.map_input(len),
            Request::Run => self.run_batch(),
            Request::Start(_)
            | Request::Check(_)
            | Request::Compile(_)
            | Request::Precompile(_) => Err(io::Error::other("this is a runner")),
        }
    }

    fn hold_tree(&mut self, number: u64, tree: Tree) -> io::Result<()> {
        let contents = match (self.inbox.get_mut().take_file(), contents::len(&tree)) {
            (_, 0) => Contents::default(),
            (Some(file), len) => Contents(SharedBytes::of_file(file, len)?),
            (None, _) => return Err(io::Error::other("the files have not arrived")),
        };
        let tree = Arc::new(tree);
        self.trees.insert(number, Files { tree, contents });
        Ok(())
    }

    fn map_input(&mut self, len: usize) -> io::Result<()> {
        let both = self.inbox.get_mut().take_file().zip(self.batch.last_mut());
        let (file, last) = both.ok_or_else(|| io::Error::other("the input has not arrived"))?;
        last.task.stdin = Stdin::Inline(SharedBytes::map(file, len)?);
        Ok(())
    }

    fn answer(&self, held: Result<(), String>) -> io::Result<()> {
        let (kind, head) = match held {
            Ok(()) => (answer::kind::HELD, Head::default()),
            Err(why) => (answer::kind::REFUSED, answer::encode_refused(&why)),
        };
        self.outbox
            .send(|to| super::push(to, kind, &head, &[]), true)
    }

    fn run_batch(&mut self) -> io::Result<()> {
        let batch = std::mem::take(&mut self.batch);
        let last = batch.len().saturating_sub(1);
        for (index, assigned) in batch.into_iter().enumerate() {
            let sequence = assigned.sequence;
            let result = self.run(assigned);
            self.outbox.send(
                |to| answer::push_result(to, sequence, &result),
                index == last,
            )?;
        }
        Ok(())
    }

    /// A callback that sends the pieces of a stream to the parent, in frames of this kind.
    fn pass_on(&self, kind: u8) -> impl Fn(usize, &[u8]) + Send + Sync + use<> {
        let outbox = Arc::clone(self.outbox);
        move |_, bytes| {
            // The parent reads a head completely or not at all, so it can stop waiting at any time.
            let head = Head::default().array(bytes);
            // If the pipe is broken, sending the task's result fails too.
            let _ = outbox.send(|to| super::push(to, kind, &head, &[]), false);
        }
    }

    fn run(&self, assigned: Assigned) -> Result<Ended, Failure> {
        let Assigned {
            program,
            tree,
            mut task,
            taps_stdout,
            taps_stderr,
            ..
        } = assigned;
        let program = self
            .programs
            .get(&program)
            .ok_or_else(|| Failure::Host("the program is not here".into()))?;
        let files = self
            .trees
            .get(&tree)
            .ok_or_else(|| Failure::Host("the files are not here".into()))?;
        task.program = program.id();
        task.tap = taps_stdout.then(|| Tap::new(self.pass_on(answer::kind::PIECE)));
        if taps_stderr {
            let tap = task.tap.take().unwrap_or_default();
            task.tap = Some(tap.with_stderr(self.pass_on(answer::kind::STDERR)));
        }
        task.files = Arc::clone(&files.tree);
        let (contents, never) = (files.contents.clone(), StopFlag::default());
        catch_panic(|| self.engine.run_unhashed(program, task, contents, &never))
    }
}
