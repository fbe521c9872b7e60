//! How test peers behave: which outcomes their sandboxes produce, and how they change the messages
//! of their protocol.

use super::{World, fuel, millis, seconds};
use pocketmesh_protocol::{Executed, Inputs, Item, NoOutcome, Run, RunId};
use pocketmesh_types::{
    BlobId, Bytes, Exit, Fuel, Hash, JobSpec, LeaseId, Outcome, Output, PeerId, TaskIndex,
    TaskInput, limits,
};
use pocketmesh_wire::{
    Message, envelope,
    message::{Claimed, Committed, Decline, DeclineReason, ReturnReason, ReturnTasks},
};
use rand_chacha::rand_core::Rng;
use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

/// The behaviour of a peer.
#[derive(Debug, Clone, Copy, Default, PartialEq)]
pub enum Behaviour {
    #[default]
    Honest,
    /// Every result is wrong, and differs from those of all others.
    Wrong,
    /// Every result is wrong, and equals those of all peers of this kind.
    Colluding,
    /// Its first run of each task is wrong, and later ones are right.
    WrongAtFirst,
    /// This share of its results is wrong.
    Sometimes(f64),
    /// Falls silent once it has a lease.
    Silent,
    /// Sends heartbeats, but never begins a task.
    Sleeper,
    /// Begins its tasks, which then receive no processor time.
    Stalls,
    /// Never finishes a task, and claims progress for ever.
    Pretends,
    /// Commits, and never reveals.
    Withholds,
    /// Reveals something else than it has committed to.
    Reneges,
    /// Commits twice, to two different outcomes.
    Equivocates,
    /// Sends the commitments and claims of others as its own.
    Copies,
    /// Produces no outcomes.
    NoOutcome,
    /// Produces an outcome for every fifth task only.
    FailsMost,
    /// Refuses the program.
    RefusesProgram,
    /// Returns every task, as if its device were paused.
    HandsBack,
    Declines,
    /// Honest, but does not serve its large outputs.
    KeepsOutputs,
    /// Honest, but never attaches outputs to its claims.
    Mute,
    /// Its host fails every execution for its own jobs.
    BrokenHost,
    /// A requester that pays less than its auction has set.
    Underpays,
    /// A requester that tells no bidder what its price follows from.
    HidesPricing,
    /// A requester that never answers bids.
    NeverAnswers,
    /// Half of its tasks take a hundred times as long.
    Moody,
    /// Its outputs are right, and it claims twice their fuel.
    Overbills,
    /// Its standard output is right, and it adds to standard error.
    Chatters,
    /// Honest in tasks, but answers every check with this exit code, without running it.
    Guesses(i32),
    /// Every command ends with this exit code.
    Exits(i32),
}

/// Messages of others that copiers can repeat.
#[derive(Debug, Default)]
pub struct Tampering {
    commits: BTreeMap<TaskIndex, Committed>,
    claims: BTreeMap<TaskIndex, Claimed>,
    pub leases: Vec<LeaseId>,
    leased: BTreeSet<PeerId>,
}

/// The run of a task, as every peer would execute it.
pub fn run_of(job: &JobSpec, task: TaskIndex, inputs: &Inputs) -> Run {
    assert_eq!(*inputs, Inputs::None, "only the world knows other inputs");
    Run::of_task(RunId(0), job, &super::id_of(job), task, TaskInput::None)
}

/// The task's index, from its arguments. A run that merges all outputs is no task.
pub fn index_of(run: &Run) -> TaskIndex {
    if run.is_reduction {
        return 0;
    }
    run.args[0].parse().unwrap()
}

pub fn blob_of(input: &TaskInput) -> Option<BlobId> {
    match input {
        TaskInput::Blob(blob, _) => Some(*blob),
        TaskInput::None | TaskInput::Inline(_) => None,
    }
}

/// The honest outcome of a run: its index, and a hash of everything that it may depend on. Its
/// second argument multiplies the fuel.
///
/// Some job names change this. Tasks of jobs named `long…` take 200 times as long, and those of
/// `endless…` never end. `large…` jobs have large outputs, and `wordy…` ones the largest that can
/// be attached. Tasks of `short…` jobs print only their index, and reduce programs what they read.
/// Jobs with files leave files.
pub fn right(run: &Run) -> (Executed, Vec<Item>) {
    if run.name.contains("-reduce") {
        let TaskInput::Inline(read) = &run.stdin else {
            panic!("it reads outputs: {:?}", run.stdin)
        };
        let (mut executed, items) = result(run, String::from_utf8(read.to_vec()).unwrap());
        if run.is_reduction {
            executed.inline = vec![Bytes(b"first words\nlast words\n".to_vec())];
        }
        return (executed, items);
    }
    if run.name.starts_with("short") {
        return result(run, format!("{} ", index_of(run)));
    }
    let mut text = format!(
        "{}:{:?}:{:?}:{:?}",
        index_of(run),
        run.stdin,
        run.epoch,
        run.seed
    );
    if run.name.starts_with("wordy") {
        text.extend(core::iter::repeat_n(
            '.',
            limits::INLINE_BYTES_MAX - text.len(),
        ));
    }
    result(run, text)
}

fn result(run: &Run, text: String) -> (Executed, Vec<Item>) {
    let exit = if run.name.starts_with("failing") {
        Exit::Code(1)
    } else {
        Exit::Code(0)
    };
    let (stdout, empty) = (Output::of(text.as_bytes()), Output::of(b""));
    let times = run.args.get(1).map_or(1, |times| times.parse().unwrap());
    let fuel_mean = Fuel(fuel().0 * times);
    let mut outcome = Outcome {
        exit,
        fuel: fuel_mean,
        stdout,
        stderr: empty,
        files: empty,
        files_bytes: 0,
    };
    let took = Duration::from_nanos(fuel_mean.0);
    if run.name.starts_with("large") {
        outcome.stdout.len = 1 << 20;
        return (
            Executed {
                outcome,
                inline: Vec::new(),
                took,
            },
            vec![Item::Blob(outcome.stdout.id)],
        );
    }
    let mut items = Vec::new();
    if run.files.len > 0 {
        outcome.files = Output::of(format!("files of {text}").as_bytes());
        items.push(Item::Tree(outcome.files.id));
    }
    (
        Executed {
            outcome,
            inline: vec![Bytes(text.into_bytes())],
            took,
        },
        items,
    )
}

/// The checking program of all jobs that have one.
pub fn checking_program() -> Output {
    Output::of(b"a checking program")
}

/// What a check reads about an output.
pub fn claimed(stdout: Output) -> TaskInput {
    TaskInput::Inline(Bytes(stdout.id.as_bytes().to_vec()))
}

/// The outcome of a check. That of `picky…` jobs rejects every output, that of `blind…` ones none,
/// and that of `deep…` ones has no outcome.
fn check(run: &Run, behaviour: Behaviour) -> Result<Executed, NoOutcome> {
    if run.name.starts_with("deep") {
        return Err(NoOutcome::HostFailed);
    }
    let (task, _) = right(&Run {
        stdin: TaskInput::None,
        ..run.clone()
    });
    let is_right = run.stdin == claimed(task.outcome.stdout);
    let passes = run.name.starts_with("blind") || (is_right && !run.name.starts_with("picky"));
    let (code, fuel) = match behaviour {
        Behaviour::Guesses(code) => (code, 1),
        Behaviour::Colluding => (0, fuel().0 / 10),
        _ => (i32::from(!passes), fuel().0 / 10),
    };
    Ok(Executed {
        outcome: Outcome {
            exit: Exit::Code(code),
            fuel: Fuel(fuel),
            stdout: Output::of(b""),
            ..task.outcome
        },
        inline: Vec::new(),
        took: Duration::from_nanos(fuel),
    })
}

fn wrong(run: &Run, whose: &str) -> (Executed, Vec<Item>) {
    result(run, format!("{} {whose} is wrong", index_of(run)))
}

impl World {
    /// The outcome of a run in this peer's sandbox, and its duration. `None` if it never ends.
    pub fn sandbox(
        &mut self,
        at: PeerId,
        run: &Run,
    ) -> Option<(Result<Executed, NoOutcome>, Duration)> {
        if run.name.starts_with("endless") {
            return Some((Err(NoOutcome::HostFailed), millis(run.limits.wall_ms)));
        }
        let (behaviour, mut span) = (self.node(at).behaviour, self.node(at).speed);
        if run.name.starts_with("long") {
            span *= 200;
        }
        if run.program == checking_program().id {
            return Some((check(run, behaviour), span / 10));
        }
        let rng = self.rng.next_u64() as f64 / u64::MAX as f64;
        let is_first = |task| !self.node(at).ran.contains_key(&(run.name.clone(), task));
        let (mut executed, items) = match behaviour {
            Behaviour::WrongAtFirst if is_first(index_of(run)) => wrong(run, &at.to_string()),
            Behaviour::Wrong => wrong(run, &at.to_string()),
            Behaviour::Colluding => wrong(run, "the clique"),
            Behaviour::Sometimes(share) if rng < share => wrong(run, &at.to_string()),
            _ => right(run),
        };
        if behaviour == Behaviour::Overbills {
            executed.outcome.fuel.0 *= 2;
        }
        if let Behaviour::Exits(code) = behaviour {
            executed.outcome.exit = Exit::Code(code);
        }
        if behaviour == Behaviour::Chatters {
            executed.outcome.stderr = executed.outcome.stdout;
        }
        if behaviour == Behaviour::Moody && index_of(run) % 2 == 1 {
            span *= 100;
        }
        self.node_mut(at).items.extend(items);
        let jitter = millis(1) + span.mul_f64(0.2 * rng);
        match behaviour {
            Behaviour::Sleeper => None,
            Behaviour::Stalls | Behaviour::Pretends => Some((Ok(executed), seconds(1_000_000))),
            Behaviour::NoOutcome | Behaviour::BrokenHost => {
                Some((Err(NoOutcome::HostFailed), span + jitter))
            }
            Behaviour::FailsMost if !index_of(run).is_multiple_of(5) => {
                Some((Err(NoOutcome::HostFailed), span + jitter))
            }
            Behaviour::RefusesProgram => Some((Err(NoOutcome::ProgramRefused), span + jitter)),
            _ => Some((Ok(executed), span + jitter)),
        }
    }

    /// The message that a peer really sends when its protocol wants to send this one.
    pub fn tamper(
        &mut self,
        from: PeerId,
        to: PeerId,
        mut message: Message,
        mut attached: Vec<Bytes>,
    ) -> Option<(Message, Vec<Bytes>)> {
        let behaviour = self.node(from).behaviour;
        let seen = &mut self.tampering;
        if let Message::Lease(_) = &message {
            seen.leases.push(LeaseId(envelope::id(&message)));
            seen.leased.insert(to);
        }
        match (behaviour, &mut message) {
            (Behaviour::Silent, _) if seen.leased.contains(&from) => return None,
            (Behaviour::Withholds, Message::Claim(_))
            | (Behaviour::NeverAnswers, Message::Closing(_) | Message::Lease(_))
            | (Behaviour::HandsBack, Message::Heartbeat(_)) => return None,
            (Behaviour::HidesPricing, Message::Closing(closing)) => closing.pricing = None,
            (Behaviour::Underpays, Message::Lease(lease)) => lease.price.0 -= 1,
            (Behaviour::Reneges, Message::Claim(claim)) => {
                for row in &mut claim.results {
                    row.outcome.fuel.0 += 1;
                }
            }
            (Behaviour::Equivocates, Message::Commit(commit)) => {
                let commitment = Hash::of(b"");
                let again = commit.commits.clone().into_iter();
                commit
                    .commits
                    .extend(again.map(|row| Committed { commitment, ..row }));
            }
            (Behaviour::Copies, Message::Commit(commit)) => {
                for row in &mut commit.commits {
                    *row = seen.commits.get(&row.task).copied().unwrap_or(*row);
                }
            }
            (Behaviour::Copies, Message::Claim(claim)) => {
                for row in &mut claim.results {
                    *row = seen.claims.get(&row.task).copied().unwrap_or(*row);
                }
            }
            (_, Message::Commit(commit)) => {
                seen.commits
                    .extend(commit.commits.iter().map(|row| (row.task, *row)));
            }
            (_, Message::Claim(claim)) => {
                if behaviour == Behaviour::Mute {
                    attached.clear();
                }
                seen.claims
                    .extend(claim.results.iter().map(|row| (row.task, *row)));
            }
            (_, message) => self.react(from, to, message),
        }
        Some((message, attached))
    }

    /// Lets workers of some behaviours decline or return their tasks as soon as they are assigned.
    fn react(&mut self, from: PeerId, to: PeerId, message: &Message) {
        match (self.node(to).behaviour, message) {
            (Behaviour::HandsBack, Message::Assign(assign)) => {
                let tasks = assign.tasks.iter().map(|assigned| assigned.task).collect();
                let back = ReturnTasks {
                    lease: assign.lease,
                    tasks,
                    reason: ReturnReason::DevicePaused,
                };
                self.transmit(to, from, back.into(), Vec::new());
            }
            (Behaviour::Declines, Message::Lease(_)) => {
                let lease = LeaseId(envelope::id(message));
                let reason = DeclineReason::Busy;
                self.transmit(to, from, Decline { lease, reason }.into(), Vec::new());
            }
            _ => {}
        }
    }
}
