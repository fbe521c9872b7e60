//! What the caller sees of an answer before it is final.

use crate::lines::is_token;
use pocketmesh_api::sharing::AskUpdate;
use std::convert::Infallible;
use tokio::sync::{mpsc, watch};

/// It outlasts a change of the holder, so the caller gets each token once.
#[derive(Default)]
pub struct Live {
    shows_tokens: bool,
    state: watch::Sender<State>,
}

#[derive(Default)]
struct State {
    place: u32,
    /// Whole lines of tokens. They only grow.
    tokens: String,
}

impl Live {
    pub fn new(shows_tokens: bool) -> Self {
        Self {
            shows_tokens,
            state: watch::Sender::default(),
        }
    }

    pub fn place(&self) -> u32 {
        self.state.borrow().place
    }

    pub fn set_place(&self, place: u32) {
        self.state.send_modify(|state| state.place = place);
    }

    /// Takes a holder's output so far. If it contradicts what was shown, the final answer decides.
    pub fn show(&self, output: &[u8]) {
        if !self.shows_tokens {
            return;
        }
        self.state.send_modify(|State { tokens, .. }| {
            let rest = output.strip_prefix(tokens.as_bytes()).unwrap_or_default();
            let lines = rest.split_inclusive(|&byte| byte == b'\n');
            let lines = lines.map_while(|line| str::from_utf8(line).ok());
            tokens.extend(lines.take_while(|line| is_token(line) && line.ends_with('\n')));
        });
    }

    pub fn has_shown(&self) -> bool {
        !self.state.borrow().tokens.is_empty()
    }

    /// Passes each change on.
    pub async fn report(&self, updates: &mpsc::Sender<AskUpdate>) -> Infallible {
        let mut states = self.state.subscribe();
        let mut told = State::default();
        loop {
            let news = told.catch_up(&states.borrow_and_update());
            for update in news {
                let _ = updates.send(update).await;
            }
            states.changed().await.expect("this has the sender");
        }
    }
}

impl State {
    fn catch_up(&mut self, now: &Self) -> Vec<AskUpdate> {
        let mut news = Vec::new();
        if std::mem::replace(&mut self.place, now.place) != now.place {
            news.push(AskUpdate::Queued { place: now.place });
        }
        let fresh = &now.tokens[self.tokens.len()..];
        news.extend(fresh.lines().map(|it| AskUpdate::Token { line: it.into() }));
        self.tokens += fresh;
        news
    }
}
