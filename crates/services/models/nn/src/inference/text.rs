//! Turns the bytes of tokens into text that never has to be taken back.

use std::ops::ControlFlow;

pub(super) struct Text {
    stop: Vec<String>,
    pending: Vec<u8>,
}

impl Text {
    pub fn new(stop: Vec<String>) -> Self {
        Self {
            stop,
            pending: Vec::new(),
        }
    }

    /// Breaks if the bytes complete a stop word, with that word and all after it. The text then
    /// ends before it.
    pub fn push(&mut self, bytes: &[u8]) -> ControlFlow<Vec<u8>> {
        self.pending.extend(bytes);
        match self.find(|rest, word| rest.starts_with(word)) {
            Some(at) => ControlFlow::Break(self.pending.split_off(at)),
            None => ControlFlow::Continue(()),
        }
    }

    /// Takes the text, except for half a character, or an end that may still become a stop word.
    pub fn take(&mut self, is_last: bool) -> String {
        let mut len = self.pending.len();
        if !is_last {
            len = self
                .find(|rest, word| word.starts_with(rest))
                .unwrap_or(len);
        }
        let last = self.pending[..len].utf8_chunks().last();
        len -= last.map_or(0, |chunk| chunk.invalid().len());
        String::from_utf8_lossy(self.pending.drain(..len).as_slice()).into()
    }

    /// The first place from which the rest of the bytes matches a stop word.
    fn find(&self, matches: fn(&[u8], &[u8]) -> bool) -> Option<usize> {
        (0..self.pending.len()).find(|&at| {
            self.stop
                .iter()
                .any(|word| matches(&self.pending[at..], word.as_bytes()))
        })
    }
}
