//! What the caller sees of an answer before it is final.

use crate::lines::{is_dropped, is_token};
use pocketmesh_models_api::sharing::AskUpdate;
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
    /// The line that names the dropped fields. Each holder sends its own, before any token.
    dropped: Option<String>,
    is_over: bool,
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
        self.state.send_modify(|state| {
            let first = output.split_inclusive(|&byte| byte == b'\n').next();
            let first = str::from_utf8(first.unwrap_or_default()).unwrap_or_default();
            let mut output = output;
            if is_dropped(first) && first.ends_with('\n') {
                state.dropped.get_or_insert_with(|| first.trim_end().into());
                output = &output[first.len()..];
            }
            let tokens = &mut state.tokens;
            let rest = output.strip_prefix(tokens.as_bytes()).unwrap_or_default();
            let lines = rest.split_inclusive(|&byte| byte == b'\n');
            let lines = lines.map_while(|line| str::from_utf8(line).ok());
            tokens.extend(lines.take_while(|line| is_token(line) && line.ends_with('\n')));
        });
    }

    pub fn has_shown(&self) -> bool {
        !self.state.borrow().tokens.is_empty()
    }

    pub fn end(&self) {
        self.state.send_modify(|state| state.is_over = true);
    }

    /// Passes each change on, up to the [`end`](Self::end).
    pub async fn report(&self, updates: &mpsc::Sender<AskUpdate>) {
        let mut states = self.state.subscribe();
        let mut told = State::default();
        loop {
            let news = told.catch_up(&states.borrow_and_update());
            for update in news {
                let _ = updates.send(update).await;
            }
            if told.is_over {
                return;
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
        if self.dropped.is_none() {
            self.dropped.clone_from(&now.dropped);
            news.extend(now.dropped.clone().map(|line| AskUpdate::Token { line }));
        }
        self.is_over = now.is_over;
        let fresh = &now.tokens[self.tokens.len()..];
        news.extend(fresh.lines().map(|it| AskUpdate::Token { line: it.into() }));
        self.tokens += fresh;
        news
    }
}
