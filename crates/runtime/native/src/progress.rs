//! What a running task has written and used, until the daemon takes it.
//! specs/protocol/native.md §7.

use parking_lot::Mutex;
use std::{
    collections::VecDeque,
    time::{Duration, Instant},
};

/// The newest bytes of a stream that wait. Older ones are left out, and come with the outcome.
pub const TAIL_BYTES_MAX: usize = 64 << 10;

/// What has happened in a run since its last news.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Progress {
    /// How long its command has run.
    pub ran: Duration,
    /// The most memory that its processes were seen to hold, in bytes.
    pub peak_memory: u64,
    /// A position in standard output, and the bytes from there on.
    pub stdout: (u64, Vec<u8>),
    pub stderr: (u64, Vec<u8>),
    /// What its owner should know at once.
    pub notes: Vec<String>,
}

/// Collects the progress of one run.
#[derive(Default)]
pub struct Live(Mutex<State>);

#[derive(Default)]
struct State {
    has_news: bool,
    began: Option<Instant>,
    ended: Option<Instant>,
    peak_memory: u64,
    stdout: Tail,
    stderr: Tail,
    notes: Vec<String>,
}

#[derive(Default)]
struct Tail {
    end: u64,
    bytes: VecDeque<u8>,
}

impl Live {
    /// The command starts now.
    pub fn begin(&self) {
        self.change(|state| state.began = Some(Instant::now()));
    }

    pub fn end(&self) {
        self.change(|state| state.ended = Some(Instant::now()));
    }

    pub fn add_stdout(&self, piece: &[u8]) {
        self.change(|state| state.stdout.add(piece));
    }

    pub fn add_stderr(&self, piece: &[u8]) {
        self.change(|state| state.stderr.add(piece));
    }

    pub fn note(&self, text: impl Into<String>) {
        self.change(|state| state.notes.push(text.into()));
    }

    pub fn on_memory(&self, bytes: u64) {
        let mut state = self.0.lock();
        state.has_news |= bytes > state.peak_memory;
        state.peak_memory = state.peak_memory.max(bytes);
    }

    /// The news, with at most so many bytes of each stream. `None` if there is none.
    pub fn take(&self, bytes_max: usize) -> Option<Progress> {
        let mut state = self.0.lock();
        let until = state.ended.unwrap_or_else(Instant::now);
        std::mem::take(&mut state.has_news).then(|| Progress {
            ran: state.began.map_or(Duration::ZERO, |began| until - began),
            peak_memory: state.peak_memory,
            stdout: state.stdout.take(bytes_max),
            stderr: state.stderr.take(bytes_max),
            notes: std::mem::take(&mut state.notes),
        })
    }

    fn change(&self, act: impl FnOnce(&mut State)) {
        let mut state = self.0.lock();
        state.has_news = true;
        act(&mut state);
    }
}

impl Tail {
    fn add(&mut self, piece: &[u8]) {
        self.end += piece.len() as u64;
        self.bytes.extend(piece);
        self.keep(TAIL_BYTES_MAX);
    }

    fn keep(&mut self, bytes: usize) {
        self.bytes.drain(..self.bytes.len().saturating_sub(bytes));
    }

    fn take(&mut self, bytes_max: usize) -> (u64, Vec<u8>) {
        self.keep(bytes_max);
        let bytes = Vec::from(std::mem::take(&mut self.bytes));
        (self.end - bytes.len() as u64, bytes)
    }
}
