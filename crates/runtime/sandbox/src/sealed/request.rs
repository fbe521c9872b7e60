//! The messages of the parent to its child.
//!
//! The parent is the daemon, so the child trusts it. It still checks every message, because
//! misreading one could produce a wrong outcome that the daemon would sign.

use super::frame::{BULK_BYTES_MAX, Fields, HEAD_BYTES_MAX, HEADER_BYTES, Head, Header, Malformed};
use crate::cache::Needs;
use crate::executor::Priority;
use crate::profile::Backend;
use crate::task::Task;
use pocketmesh_types::job::TaskLimits;
use pocketmesh_types::{BlobId, Fuel, TaskFolder, Tree, UnixTime};
use std::io::{self, Read};
use std::sync::Arc;
use std::time::Duration;

/// The kinds of frame.
pub(super) mod kind {
    pub(in crate::sealed) const START: u8 = 1;
    pub(in crate::sealed) const COMPILE: u8 = 2;
    pub(in crate::sealed) const PROGRAM: u8 = 3;
    pub(in crate::sealed) const TREE: u8 = 4;
    pub(in crate::sealed) const FORGET: u8 = 6;
    pub(in crate::sealed) const TASK: u8 = 7;
    pub(in crate::sealed) const RUN: u8 = 8;
    pub(in crate::sealed) const CHECK: u8 = 9;
    pub(in crate::sealed) const INPUT: u8 = 10;
    pub(in crate::sealed) const PRECOMPILE: u8 = 11;
}

/// More than a task's numeric fields take.
const TASK_FIELDS_BYTES: usize = 256;

/// The purpose of a child.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Role {
    /// Runs tasks, one at a time, until the parent closes the pipe.
    Runner,
    /// Checks or compiles one program.
    Compiler,
}

/// The first message, and the only one that the child reads before the seals are applied.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Start {
    pub(super) role: Role,
    pub(super) backend: Backend,
    /// See [`super::SealedConfig::scarce_address_space`].
    pub(super) scarce_address_space: bool,
    /// The parent's process id.
    pub(super) parent: u32,
    /// How much memory it may write to, in bytes.
    pub(super) data_bytes: u64,
    /// How much processor time it may use, in seconds; 0 means no limit.
    pub(super) cpu_s: u64,
    pub(super) priority: Priority,
    /// The most threads that kernels can use.
    pub(super) threads: u8,
}

impl Start {
    pub(super) fn encode(&self) -> Head {
        Head::default()
            .u8(u8::from(self.role == Role::Compiler))
            .u8(u8::from(self.backend == Backend::Pulley))
            .u8(u8::from(self.scarce_address_space))
            .u32(self.parent)
            .u64(self.data_bytes)
            .u64(self.cpu_s)
            .u8(u8::from(self.priority == Priority::Idle))
            .u8(self.threads)
    }

    fn decode(mut fields: Fields<'_>) -> Result<Self, Malformed> {
        let start = Self {
            role: if fields.bool()? {
                Role::Compiler
            } else {
                Role::Runner
            },
            backend: if fields.bool()? {
                Backend::Pulley
            } else {
                Backend::Cranelift
            },
            scarce_address_space: fields.bool()?,
            parent: fields.u32()?,
            data_bytes: fields.u64()?,
            cpu_s: fields.u64()?,
            priority: if fields.bool()? {
                Priority::Idle
            } else {
                Priority::Normal
            },
            threads: fields.u8()?,
        };
        fields.end()?;
        Ok(start)
    }
}

/// The head of a compiled program. Its code is the bulk. With the first one that imports kernels
/// comes the descriptor of the file that has the number of threads.
pub(super) fn encode_program(number: u64, id: BlobId, needs: Needs) -> Head {
    Head::default()
        .u64(number)
        .array(id.as_bytes())
        .u64(needs.to_bits())
}

/// The head of a tree. Its contents come with it as the descriptor of a file, unless they are
/// empty.
pub(super) fn encode_tree(number: u64, tree: &Tree) -> Head {
    Head::default().u64(number).text(&tree.to_text())
}

pub(super) fn encode_forget(number: u64) -> Head {
    Head::default().u64(number)
}

/// The head of a task for the next batch. Its standard input is the bulk.
pub(super) fn encode_task(sequence: u64, program: u64, tree: u64, task: &Task) -> Head {
    let mut head = Head::default()
        .u64(sequence)
        .u64(program)
        .u64(tree)
        .text(&task.name);
    head = head.u32(task.args.len() as u32);
    head = task.args.iter().fold(head, |head, arg| head.text(arg));
    head = head.u32(task.env.len() as u32);
    head = task
        .env
        .iter()
        .fold(head, |head, (key, value)| head.text(key).text(value));
    let TaskLimits {
        fuel,
        memory,
        output,
        wall_ms,
    } = task.limits;
    head = head
        .text(&task.input_name)
        .u64(fuel.0)
        .u64(memory)
        .u64(output)
        .u64(wall_ms);
    head = encode_folder(head, task.folder.as_ref());
    let tap = task.tap.as_ref();
    head.u64(task.epoch.0)
        .u64(task.clock_offset.as_nanos().try_into().unwrap_or(u64::MAX))
        .array(&task.seed)
        .u8(u8::from(tap.is_some_and(|tap| tap.stdout.is_some())))
        .u8(u8::from(tap.is_some_and(|tap| tap.stderr.is_some())))
}

fn encode_folder(mut head: Head, folder: Option<&TaskFolder>) -> Head {
    head = head.u8(folder.is_some().into());
    let Some(folder) = folder else {
        return head;
    };
    for texts in [&folder.left_out, &folder.returns] {
        head = head.u32(texts.len() as u32);
        head = texts.iter().fold(head, |head, text| head.text(text));
    }
    head = head.u32(folder.ok_codes.len() as u32);
    let codes = folder.ok_codes.iter();
    codes
        .fold(head, |head, code| head.u32(code.cast_unsigned()))
        .u8(folder.records_lookups.into())
}

fn decode_folder(fields: &mut Fields<'_>) -> Result<Option<TaskFolder>, Malformed> {
    if !fields.bool()? {
        return Ok(None);
    }
    Ok(Some(TaskFolder {
        left_out: decode_texts(fields)?,
        returns: decode_texts(fields)?,
        ok_codes: (0..fields.count(4)?)
            .map(|_| fields.u32().map(u32::cast_signed))
            .collect::<Result<_, _>>()?,
        records_lookups: fields.bool()?,
    }))
}

fn decode_texts(fields: &mut Fields<'_>) -> Result<Vec<String>, Malformed> {
    (0..fields.count(4)?)
        .map(|_| fields.text(HEAD_BYTES_MAX).map(str::to_owned))
        .collect()
}

/// The head of the last task's standard input, if that comes as the descriptor of a file.
pub(super) fn encode_input(len: u64) -> Head {
    Head::default().u64(len)
}

/// Whether a task fits into a frame.
pub(super) fn can_carry(task: &Task) -> bool {
    let args = task.args.iter().map(String::len);
    let env = task.env.iter().map(|(key, value)| key.len() + value.len());
    let count = task.args.len() + 2 * task.env.len();
    let text: usize = args.chain(env).sum::<usize>() + task.name.len() + task.input_name.len();
    let folder = encode_folder(Head::default(), task.folder.as_ref());
    text + folder.bytes() + count * size_of::<u32>() <= HEAD_BYTES_MAX - TASK_FIELDS_BYTES
        && task.stdin.len() <= BULK_BYTES_MAX as u64
}

/// A task as the child receives it: program and files are given by number.
pub(super) struct Assigned {
    pub(super) sequence: u64,
    pub(super) program: u64,
    pub(super) tree: u64,
    pub(super) task: Task,
    /// Whether the parent wants the standard output as it is written.
    pub(super) taps_stdout: bool,
    /// The same for standard error.
    pub(super) taps_stderr: bool,
}

/// A message of the parent.
pub(super) enum Request {
    Start(Start),
    Check(Vec<u8>),
    Compile(Vec<u8>),
    /// Compile for this processor's [`Target`](crate::Target), instead of for all its features.
    Precompile(Vec<u8>),
    Program {
        number: u64,
        id: BlobId,
        needs: Needs,
        code: Vec<u8>,
    },
    Tree {
        number: u64,
        tree: Tree,
    },
    Forget(u64),
    Task(Box<Assigned>),
    /// The length of a file that replaces the last task's standard input.
    Input(usize),
    Run,
}

impl Request {
    /// The next message; `None` if the parent has closed the pipe.
    pub(super) fn read(from: &mut impl Read) -> io::Result<Option<Self>> {
        let mut header = [0; HEADER_BYTES];
        if from.read(&mut header[..1])? == 0 {
            return Ok(None);
        }
        from.read_exact(&mut header[1..])?;
        let header = Header::decode(header, BULK_BYTES_MAX).map_err(io::Error::other)?;
        let head = read_vec(from, header.head)?;
        let bulk = read_vec(from, header.bulk)?;
        Self::decode(header.kind, &head, bulk)
            .map(Some)
            .map_err(io::Error::other)
    }

    fn decode(kind: u8, head: &[u8], bulk: Vec<u8>) -> Result<Self, Malformed> {
        let mut fields = Fields(head);
        let request = match kind {
            kind::START => return Start::decode(fields).map(Self::Start),
            kind::TASK => return decode_task(fields, bulk).map(Box::new).map(Self::Task),
            kind::CHECK => Self::Check(bulk),
            kind::COMPILE => Self::Compile(bulk),
            kind::PRECOMPILE => Self::Precompile(bulk),
            kind::PROGRAM => {
                let number = fields.u64()?;
                let id = fields.array()?;
                let needs = Needs::from_bits(fields.u64()?);
                Self::Program {
                    number,
                    id: BlobId(pocketmesh_types::Hash(id)),
                    needs,
                    code: bulk,
                }
            }
            kind::TREE => {
                let number = fields.u64()?;
                let text = fields.text(HEAD_BYTES_MAX)?;
                Self::Tree {
                    number,
                    tree: Tree::from_text(text).map_err(|_| Malformed)?,
                }
            }
            kind::FORGET => Self::Forget(fields.u64()?),
            kind::INPUT => Self::Input(fields.u64()?.try_into().map_err(|_| Malformed)?),
            kind::RUN => Self::Run,
            _ => return Err(Malformed),
        };
        fields.end()?;
        Ok(request)
    }
}

fn decode_task(mut fields: Fields<'_>, stdin: Vec<u8>) -> Result<Assigned, Malformed> {
    let sequence = fields.u64()?;
    let program = fields.u64()?;
    let tree = fields.u64()?;
    let text = |fields: &mut Fields<'_>| fields.text(HEAD_BYTES_MAX).map(str::to_owned);
    let name = text(&mut fields)?;
    let args = decode_texts(&mut fields)?;
    let env = (0..fields.count(8)?)
        .map(|_| Ok((text(&mut fields)?, text(&mut fields)?)))
        .collect::<Result<_, _>>()?;
    let input_name = text(&mut fields)?;
    let limits = TaskLimits {
        fuel: Fuel(fields.u64()?),
        memory: fields.u64()?,
        output: fields.u64()?,
        wall_ms: fields.u64()?,
    };
    let folder = decode_folder(&mut fields)?;
    let epoch = UnixTime(fields.u64()?);
    let clock_offset = Duration::from_nanos(fields.u64()?);
    let seed = fields.array()?;
    let taps_stdout = fields.bool()?;
    let taps_stderr = fields.bool()?;
    fields.end()?;
    let task = Task {
        // The runner sets program and files when it looks their numbers up.
        program: BlobId::default(),
        name,
        args,
        env,
        stdin: stdin.into(),
        files: Arc::default(),
        input_name,
        folder,
        tap: None,
        limits,
        epoch,
        clock_offset,
        seed,
    };
    Ok(Assigned {
        sequence,
        program,
        tree,
        task,
        taps_stdout,
        taps_stderr,
    })
}

fn read_vec(from: &mut impl Read, len: usize) -> io::Result<Vec<u8>> {
    let mut bytes = vec![0; len];
    from.read_exact(&mut bytes)?;
    Ok(bytes)
}

#[cfg(test)]
mod tests {
    use super::super::frame::Outgoing;
    use super::*;

    fn read(kind: u8, head: &Head, bulk: &[u8]) -> io::Result<Option<Request>> {
        let mut outgoing = Outgoing::default();
        outgoing.push(kind, head, bulk).expect("small");
        Request::read(&mut outgoing.0.as_slice())
    }

    fn task() -> Task {
        Task {
            program: BlobId::default(),
            name: "p".into(),
            args: vec!["a".into(), String::new()],
            env: vec![("K".into(), "v".into())],
            stdin: b"in".to_vec().into(),
            files: Arc::default(),
            input_name: "i".into(),
            folder: Some(TaskFolder {
                left_out: vec!["l".into()],
                returns: vec!["r".into(), "s".into()],
                ok_codes: vec![-1],
                records_lookups: true,
            }),
            tap: None,
            limits: TaskLimits {
                fuel: Fuel(1),
                memory: 2,
                output: 3,
                wall_ms: 4,
            },
            epoch: UnixTime(5),
            clock_offset: Duration::new(7, 8),
            seed: [6; 32],
        }
    }

    #[test]
    fn a_task_survives_the_round_trip() {
        let sent = task();
        let Ok(Some(Request::Task(got))) = read(kind::TASK, &encode_task(7, 8, 9, &sent), b"in")
        else {
            panic!("a task");
        };
        assert_eq!((got.sequence, got.program, got.tree), (7, 8, 9));
        assert_eq!(got.task.stdin, sent.stdin);
        assert_eq!(format!("{:?}", got.task), format!("{sent:?}"));
    }

    #[test]
    fn a_start_message_survives_the_round_trip() {
        let sent = Start {
            threads: 3,
            role: Role::Compiler,
            backend: Backend::Pulley,
            scarce_address_space: true,
            parent: 1,
            data_bytes: 2,
            cpu_s: 3,
            priority: Priority::Idle,
        };
        let Ok(Some(Request::Start(got))) = read(kind::START, &sent.encode(), b"") else {
            panic!("a start")
        };
        assert_eq!(got, sent);
    }

    #[test]
    fn a_closed_pipe_ends_the_requests_and_half_a_message_is_an_error() {
        assert!(Request::read(&mut [].as_slice()).is_ok_and(|request| request.is_none()));
        assert!(Request::read(&mut [kind::RUN, 0, 0].as_slice()).is_err());
        assert!(read(99, &Head::default(), b"").is_err());
        assert!(read(kind::RUN, &Head::default().u8(0), b"").is_err());
    }
}
