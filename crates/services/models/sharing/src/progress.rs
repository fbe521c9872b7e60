//! How far an answer is. The engine writes here, so a slow asker never keeps it waiting.

use crate::lines;
use crate::message::{HEARTBEAT, PIECE_BYTES, Reply};
use flate2::{Compression, write::DeflateEncoder};
use pocketmesh_io::Framed;
use std::{io, io::Write, time::Duration};
use tokio::{
    io::AsyncReadExt,
    sync::watch,
    time::{Instant, timeout, timeout_at},
};

/// Tokens share a packet if they come faster than this, because its headers outweigh them.
const PACE_FIRST: Duration = Duration::from_millis(100);
/// The pause grows to this, as the text runs ahead of its reader.
const PACE_LAST: Duration = Duration::from_millis(500);
const PACE_STEP: Duration = Duration::from_millis(20);

/// Clones share all state.
#[derive(Clone, Default)]
pub struct Progress(watch::Sender<State>);

#[derive(Default)]
struct State {
    place: u32,
    output: Vec<u8>,
    is_finished: bool,
    /// Those that a server has read and written, where the output does not show them.
    tokens: u64,
}

/// How an asker gets the output.
pub enum Form {
    /// It needs only the claim.
    Omitted,
    Plain,
    /// Each event of a server repeats most of the one before. The asker has `offset` bytes already.
    Deflated {
        offset: usize,
    },
}

/// Why [`Progress::report`] has ended.
#[derive(PartialEq, Eq)]
pub enum Reported {
    All,
    Cancelled,
}

impl Progress {
    pub fn set_place(&self, place: u32) {
        self.0.send_modify(|state| state.place = place);
    }

    /// Replaces the output from `offset` on.
    pub fn write(&self, offset: usize, bytes: &[u8]) {
        self.0.send_modify(|state| {
            state.place = 0;
            state.output.truncate(offset);
            state.output.extend(bytes);
        });
    }

    pub fn add_line(&self, line: &str) {
        self.0
            .send_modify(|state| state.output.extend(line.bytes().chain(*b"\n")));
    }

    pub fn set_tokens(&self, tokens: u64) {
        self.0.send_if_modified(|state| {
            state.tokens = tokens;
            false
        });
    }

    /// The tokens that the engine has spent so far on this input.
    pub fn tokens(&self, input: &str) -> u64 {
        let state = self.0.borrow();
        if state.tokens > 0 {
            return state.tokens;
        }
        let output = String::from_utf8_lossy(&state.output);
        lines::tokens(input, &output).unwrap_or_else(|| lines::written(&output))
    }

    pub fn finish(&self) {
        self.0.send_modify(|state| state.is_finished = true);
    }

    pub fn output(&self) -> Vec<u8> {
        self.0.borrow().output.clone()
    }

    /// Tells the asker until all is finished and sent. Fails as soon as the stream has ended.
    pub async fn report(&self, stream: &mut Framed, form: Form) -> io::Result<Reported> {
        let mut states = self.0.subscribe();
        let mut told = State::default();
        let with_output = !matches!(form, Form::Omitted);
        let mut deflate = None;
        if let Form::Deflated { offset } = form {
            let known = states.borrow().output.get(..offset).map(Vec::from);
            told.output = known.ok_or(io::ErrorKind::InvalidData)?;
            deflate = Some(DeflateEncoder::new(Vec::new(), Compression::default()));
        }
        let mut pace = PACE_FIRST;
        loop {
            let is_news = |now: &State| {
                now.is_finished
                    || now.place != told.place
                    || with_output && now.output.len() > told.output.len()
            };
            let news = async { drop(timeout(HEARTBEAT, states.wait_for(is_news)).await) };
            tokio::select! {
                () = news => {}
                byte = stream.get_mut().read_u8() => return byte.map(|_| Reported::Cancelled),
            }
            let next = Instant::now() + pace;
            let replies = told.catch_up(&states.borrow(), with_output);
            for mut reply in replies {
                if let (Reply::Output(_, piece), Some(deflate)) = (&reply, &mut deflate) {
                    deflate.write_all(piece)?;
                    deflate.flush()?;
                    reply = Reply::Deflated(std::mem::take(deflate.get_mut()).into());
                }
                stream.send(&reply).await?;
            }
            if told.is_finished {
                return Ok(Reported::All);
            } else if !told.output.is_empty() {
                drop(timeout_at(next, states.wait_for(|now| now.is_finished)).await);
                pace = (pace + PACE_STEP).min(PACE_LAST);
            }
        }
    }
}

impl State {
    /// Returns the messages that turn this state into the other. There is always one.
    fn catch_up(&mut self, now: &Self, with_output: bool) -> Vec<Reply> {
        let mut replies = Vec::new();
        if with_output {
            let pairs = self.output.iter().zip(&now.output);
            let same = pairs.take_while(|(old, new)| old == new).count();
            self.output.truncate(same);
            for piece in now.output[same..].chunks(PIECE_BYTES) {
                let offset = self.output.len() as u32;
                replies.push(Reply::Output(offset, piece.to_vec().into()));
                self.output.extend(piece);
            }
        }
        if replies.is_empty() || self.place != now.place {
            replies.insert(0, Reply::Place(now.place));
        }
        self.place = now.place;
        self.is_finished = now.is_finished;
        replies
    }
}
