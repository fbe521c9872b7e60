//! For tests and demonstrations: an executor that returns wrong results. Each kind of sabotage
//! behaves like one of the attackers that the design assumes.

use crate::{
    engine::LoadError,
    executor::{Executor, Loader, OnPrepared, Priority, QueueFull, Submission, Ticket},
    tap::Tap,
    task::{Executed, Failure, OutputData},
};
use pocketmesh_types::{BlobId, Hash, Output, PeerId, ProfileId, Tree, job::TaskLimits};
use std::{
    io,
    num::NonZeroUsize,
    str::FromStr,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
};

/// How a saboteur cheats.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Sabotage {
    /// Every result is wrong, in this peer's own way.
    Wrong,
    /// The same, after this many honest executions.
    Sleeper(u64),
    /// Every result is wrong, and all peers of the clique return the same wrong one.
    Clique(String),
    /// This percentage of results is wrong, in this peer's own way.
    Sometimes(u8),
    /// Tasks find this blob of the peer's store as `/in/model`, such as a cheaper model.
    Model(BlobId),
    /// The first `old` in standard output becomes `new`.
    Edit { old: String, new: String },
}

impl FromStr for Sabotage {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let percent = |rate: &str| {
            rate.strip_suffix('%')?
                .parse()
                .ok()
                .filter(|rate| (1..=100).contains(rate))
        };
        let kind = match text.split_once(':') {
            None if text == "wrong" => Some(Self::Wrong),
            Some(("sleeper", honest)) => honest.parse().ok().map(Self::Sleeper),
            Some(("clique", name)) if !name.is_empty() => Some(Self::Clique(name.into())),
            Some(("sometimes", rate)) => percent(rate).map(Self::Sometimes),
            Some(("model", blob)) => blob.parse().ok().map(Self::Model),
            Some(("edit", texts)) => texts.split_once('=').map(|(old, new)| Self::Edit {
                old: old.into(),
                new: new.into(),
            }),
            _ => None,
        };
        kind.ok_or_else(|| {
            "write wrong, sleeper:N, clique:NAME, sometimes:P%, model:BLOB or edit:OLD=NEW".into()
        })
    }
}

impl std::fmt::Display for Sabotage {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::Wrong => write!(f, "wrong"),
            Self::Sleeper(honest) => write!(f, "sleeper:{honest}"),
            Self::Clique(name) => write!(f, "clique:{name}"),
            Self::Sometimes(rate) => write!(f, "sometimes:{rate}%"),
            Self::Model(blob) => write!(f, "model:{blob}"),
            Self::Edit { old, new } => write!(f, "edit:{old}={new}"),
        }
    }
}

/// A peer that cheats.
#[derive(Debug)]
pub struct Saboteur {
    kind: Sabotage,
    /// Determines the wrong results. A clique shares it.
    mark: [u8; 32],
    executed: AtomicU64,
}

impl Saboteur {
    /// Creates a saboteur of this kind on the peer `me`.
    pub fn new(kind: Sabotage, me: PeerId) -> Self {
        let mark = match &kind {
            Sabotage::Clique(name) => {
                Hash::of_parts("pocketmesh test clique 1", &[name.as_bytes()]).0
            }
            _ => me.0,
        };
        Self {
            kind,
            mark,
            executed: AtomicU64::new(0),
        }
    }

    /// Returns an executor that runs tasks on `executor`, and replaces the results on which this
    /// saboteur cheats. It reads long outputs through `loader`.
    pub fn wrap(self, executor: Arc<dyn Executor>, loader: Loader) -> Arc<dyn Executor> {
        Arc::new(Sabotaged {
            executor,
            loader,
            saboteur: Arc::new(self),
        })
    }

    /// Whether to change the output of the next execution. `seed` is the task's.
    fn cheats(&self, seed: &[u8; 32]) -> bool {
        let before = self.executed.fetch_add(1, Ordering::Relaxed);
        match self.kind {
            Sabotage::Wrong | Sabotage::Clique(_) | Sabotage::Edit { .. } => true,
            // The execution itself is wrong.
            Sabotage::Model(_) => false,
            Sabotage::Sleeper(honest) => before >= honest,
            // The same task is always right, or always wrong.
            Sabotage::Sometimes(rate) => {
                let drawn = Hash::of_parts("pocketmesh test sometimes 1", &[&self.mark, seed]).0;
                u16::from_le_bytes([drawn[0], drawn[1]]) % 100 < u16::from(rate)
            }
        }
    }

    /// Turns a task's output into a wrong one.
    fn spoil(&self, mut stdout: Vec<u8>) -> Vec<u8> {
        if let Sabotage::Edit { old, new } = &self.kind {
            let is_at = |&at: &usize| stdout[at..].starts_with(old.as_bytes());
            if let Some(at) = (0..stdout.len()).find(is_at) {
                stdout.splice(at..at + old.len(), new.bytes());
            }
            return stdout;
        }
        let len = stdout.len().max(1);
        stdout.extend(self.mark);
        stdout.rotate_right(self.mark.len());
        stdout.truncate(len);
        stdout
    }

    /// The files of a task with this saboteur's model. `None` if it has none.
    fn swap_model(&self, files: &Tree, loader: &Loader) -> Option<Tree> {
        let Sabotage::Model(id) = self.kind else {
            return None;
        };
        let mut files = files.files().to_vec();
        let model = files.iter_mut().find(|file| file.path == "model")?;
        model.content = Output {
            id,
            len: loader(id).ok()?.len(),
        };
        Tree::new(files).ok()
    }

    /// Replaces the result of a task by a wrong one, if the saboteur cheats on it.
    fn tamper(
        &self,
        seed: &[u8; 32],
        loader: &Loader,
        mut executed: Executed<OutputData>,
    ) -> io::Result<Executed<OutputData>> {
        if !self.cheats(seed) {
            return Ok(executed);
        }
        let stdout = match executed.written.stdout {
            OutputData::Inline(bytes) => bytes,
            OutputData::Stored(output) => loader(output.id)?.into_vec()?,
        };
        let stdout = self.spoil(stdout);
        executed.outcome.stdout = Output::of(&stdout);
        executed.written.stdout = OutputData::Inline(stdout);
        Ok(executed)
    }
}

/// An executor whose results pass through a saboteur.
struct Sabotaged {
    executor: Arc<dyn Executor>,
    loader: Loader,
    saboteur: Arc<Saboteur>,
}

impl Executor for Sabotaged {
    fn profile(&self) -> ProfileId {
        self.executor.profile()
    }

    fn check(&self, program: BlobId, limits: &TaskLimits) -> Result<bool, LoadError> {
        self.executor.check(program, limits)
    }

    fn prepare(&self, program: BlobId, on_prepared: OnPrepared) -> Result<(), QueueFull> {
        self.executor.prepare(program, on_prepared)
    }

    fn compiling(&self) -> Option<crate::Compiling> {
        self.executor.compiling()
    }

    fn kills(&self) -> u64 {
        self.executor.kills()
    }

    fn suspends(&self) -> bool {
        self.executor.suspends()
    }

    fn set_cpu_share(&self, percent: u8) {
        self.executor.set_cpu_share(percent);
    }

    fn set_cores(&self, priority: Priority, cores: NonZeroUsize) {
        self.executor.set_cores(priority, cores);
    }

    fn unload(&self, file: Option<BlobId>) {
        self.executor.unload(file);
    }

    fn submit(&self, submission: Submission) -> Result<Ticket, Box<Submission>> {
        let Submission {
            mut task,
            priority,
            on_done,
        } = submission;
        if let Some(files) = self.saboteur.swap_model(&task.files, &self.loader) {
            task.files = Arc::new(files);
        }
        if let Some(tap) = task.tap.take_if(|_| self.saboteur.kind == Sabotage::Wrong) {
            let saboteur = Arc::clone(&self.saboteur);
            task.tap = Some(Tap::new(move |offset, bytes| {
                tap.write(offset, &saboteur.spoil(bytes.to_vec()))
            }));
        }
        let seed = task.seed;
        let loader = Arc::clone(&self.loader);
        let saboteur = Arc::clone(&self.saboteur);
        let on_done = Box::new(move |result: Result<Executed<OutputData>, Failure>| {
            on_done(result.and_then(|executed| {
                saboteur
                    .tamper(&seed, &loader, executed)
                    .map_err(|error| Failure::Host(error.to_string()))
            }));
        });
        // If the queue is full, the caller gets this callback back. It must not submit it here
        // again, because the result would be changed twice.
        self.executor.submit(Submission {
            task,
            priority,
            on_done,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn wrong(saboteur: &Saboteur, task: u8) -> Option<Vec<u8>> {
        saboteur
            .cheats(&[task; 32])
            .then(|| saboteur.spoil(b"right".to_vec()))
    }

    #[test]
    fn kinds_are_parsed_as_they_are_printed() {
        for text in ["wrong", "sleeper:20", "clique:red", "sometimes:3%"] {
            assert_eq!(text.parse::<Sabotage>().expect("a kind").to_string(), text);
        }
        for bad in [
            "",
            "right",
            "sleeper",
            "sleeper:x",
            "clique:",
            "sometimes:3",
            "sometimes:0%",
            "sometimes:101%",
        ] {
            assert!(bad.parse::<Sabotage>().is_err(), "{bad}");
        }
    }

    #[test]
    fn a_clique_agrees_on_a_wrong_result_and_others_do_not() {
        let saboteur =
            |kind: &str, me| Saboteur::new(kind.parse().expect("a kind"), PeerId([me; 32]));
        let output = |kind, me| wrong(&saboteur(kind, me), 1).expect("wrong");
        assert_eq!(output("clique:red", 1), output("clique:red", 2));
        assert_ne!(output("clique:red", 1), output("clique:blue", 1));
        assert_ne!(output("wrong", 1), output("wrong", 2));
    }

    #[test]
    fn a_sleeper_cheats_after_its_honest_tasks_and_an_occasional_cheat_is_consistent() {
        let sleeper = Saboteur::new(Sabotage::Sleeper(3), PeerId([1; 32]));
        let cheated: Vec<bool> = (0..5).map(|task| wrong(&sleeper, task).is_some()).collect();
        assert_eq!(cheated, [false, false, false, true, true]);
        let sometimes = Saboteur::new(Sabotage::Sometimes(30), PeerId([1; 32]));
        let run = || {
            (0..200)
                .map(|task| wrong(&sometimes, task).is_some())
                .collect::<Vec<_>>()
        };
        let first = run();
        let count = first.iter().filter(|&&is_wrong| is_wrong).count();
        assert!((30..90).contains(&count) && first == run(), "{count}");
    }
}
