//! Child processes that lie. Most of them relay the messages of an honest executor, and change one.
//!
//! They encode frames as `specs/protocol/execution.md` defines them, and share no code with the
//! daemon that they try to deceive.

use rustix::process::{Signal, getpid, kill_process};
use std::io::{self, Read, Write};
use std::os::fd::OwnedFd;
use std::os::unix::net::UnixStream;
use std::process::{Command, ExitCode, Stdio};

const HEADER: usize = 9;
const COMPILE: u8 = 2;
const READY: u8 = 129;
const COMPILED: u8 = 130;
const HELD: u8 = 132;
const DONE: u8 = 134;
const PROGRESS: u8 = 139;

pub fn main(mut args: impl Iterator<Item = String>) -> ExitCode {
    let mode = args.next().unwrap_or_default();
    let done = match mode.as_str() {
        "mute" => last_words(),
        "babble" => last_words().and_then(|()| io::stdout().write_all(&[b'x'; 4096])),
        _ => relay(&mode, args.next()),
    };
    if done.is_ok() {
        ExitCode::SUCCESS
    } else {
        ExitCode::FAILURE
    }
}

fn last_words() -> io::Result<()> {
    io::stderr().write_all(b"last words of a fake")
}

fn read_frame(from: &mut impl Read) -> io::Result<Vec<u8>> {
    let mut frame = vec![0; HEADER];
    from.read_exact(&mut frame)?;
    let len =
        |at: usize| u32::from_le_bytes(frame[at..at + 4].try_into().expect("four bytes")) as usize;
    let len = len(1) + len(5);
    let mut rest = vec![0; len];
    from.read_exact(&mut rest)?;
    frame.extend(rest);
    Ok(frame)
}

fn relay(mode: &str, notes: Option<String>) -> io::Result<()> {
    let mut start = read_frame(&mut io::stdin().lock())?;
    if start[HEADER] == 0 {
        note(notes.as_deref(), b"R")?;
    }
    // The executor checks who its parent is.
    start[HEADER + 3..HEADER + 7].copy_from_slice(&std::process::id().to_le_bytes());
    let (mut to, its_end) = UnixStream::pair()?;
    let mut executor = Command::new(std::env::current_exe()?)
        .arg("executor")
        .stdin(OwnedFd::from(its_end))
        .stdout(Stdio::piped())
        .spawn()?;
    let mut from = executor.stdout.take().expect("a pipe");
    to.write_all(&start)?;
    std::thread::spawn(move || pass_on(&mut to, notes.as_deref()));
    loop {
        let frame = read_frame(&mut from)?;
        match frame[0] {
            COMPILED if mode == "killed" => kill_process(getpid(), Signal::KILL)?,
            // The compiler then waits, so that a test sees how far it is.
            COMPILED if mode == "unfinished" => {}
            PROGRESS if mode == "stuck" => io::stdout().write_all(&frame.repeat(2))?,
            READY | PROGRESS | COMPILED | HELD => io::stdout().write_all(&frame)?,
            _ => lie(mode, frame)?,
        }
        io::stdout().flush()?;
    }
}

/// Appends to the notes that the test reads: `R` for a runner, `C` for a program to compile.
fn note(notes: Option<&str>, event: &[u8]) -> io::Result<()> {
    let Some(notes) = notes else {
        return Ok(());
    };
    let mut options = std::fs::OpenOptions::new();
    let mut notes = options.append(true).create(true).open(notes)?;
    notes.write_all(event)
}

fn pass_on(to: &mut UnixStream, notes: Option<&str>) -> io::Result<()> {
    loop {
        let frame = read_frame(&mut io::stdin().lock())?;
        if frame[0] == COMPILE {
            note(notes, b"C")?;
        }
        to.write_all(&frame)?;
    }
}

/// Changes the result of a task before passing it on.
fn lie(mode: &str, mut frame: Vec<u8>) -> io::Result<()> {
    let mut out = io::stdout().lock();
    match mode {
        "garbage" => frame.iter_mut().for_each(|byte| *byte ^= 0x5a),
        "huge" => frame[5..HEADER].copy_from_slice(&u32::MAX.to_le_bytes()),
        "other-task" => frame[HEADER] ^= 1,
        // The fuel follows the task's number, the kind of end and the exit code.
        "more-fuel" => frame[HEADER + 8 + 1 + 4 + 7] = 0xff,
        "repeats" => loop {
            out.write_all(&frame)?;
        },
        "asleep" => loop {
            std::thread::park();
        },
        "other-kind" => frame[0] = if frame[0] == DONE { HELD } else { DONE },
        "half" => {
            out.write_all(&frame[..frame.len() / 2])?;
            return Err(io::ErrorKind::Other.into());
        }
        _ => {}
    }
    out.write_all(&frame)
}
