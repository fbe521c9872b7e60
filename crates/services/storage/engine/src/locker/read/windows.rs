//! Plans a read, so that it fetches neighbouring and repeated extents together.
//!
//! Each pack has fixed *borders*, about one request apart. A *window* is what a read fetches at once
//! between two of them.

use crate::{
    format::{
        block::GROUP_BYTES,
        commit::Extent,
        frames::{FRAME_BYTES, Frames},
        pack::PackId,
    },
    request::GROUPS_MAX,
};
use std::{
    collections::{HashMap, VecDeque},
    ops::Range,
};

const REQUEST_BYTES: u32 = GROUPS_MAX * GROUP_BYTES as u32;
/// Frames begin anywhere in a group, and must still fit into one request.
const STORED_BYTES_MAX: u32 = REQUEST_BYTES - GROUP_BYTES as u32;
/// What a window of a compressed pack may unpack to.
const PLAIN_BYTES_MAX: u32 = 4 << 20;
/// The most windows that a reader holds for later extents. *Guess:* an edited file alternates
/// between a few packs.
const HELD_MAX: usize = 8;

/// Plain bytes of a pack.
#[derive(Clone)]
pub struct Window {
    pub pack: PackId,
    pub range: Range<u32>,
    /// The number of slices that need it.
    pub uses: usize,
    /// The next border.
    limit: u32,
}

/// The next bytes of the result. The range counts from the start of their pack.
pub struct Slice {
    pub window: usize,
    pub range: Range<u32>,
}

#[derive(Default)]
pub struct Plan {
    /// In the order of their first use.
    pub windows: Vec<Window>,
    pub slices: VecDeque<Slice>,
    /// The windows that further slices may use, the most recently used first.
    held: VecDeque<usize>,
}

impl Plan {
    pub fn new(extents: Vec<Extent>, frames_of: impl Fn(PackId) -> Option<Frames>) -> Self {
        let mut plan = Self::default();
        let mut known = HashMap::new();
        for Extent(pack, mut start, len) in extents {
            let borders = known
                .entry(pack)
                .or_insert_with(|| frames_of(pack).as_ref().map(borders));
            let end = start.saturating_add(len);
            while start < end {
                let limit = match borders {
                    Some(borders) => borders.iter().copied().find(|&border| border > start),
                    None => (start + 1).checked_next_multiple_of(REQUEST_BYTES),
                };
                let limit = limit.unwrap_or(u32::MAX);
                plan.push(pack, start..end.min(limit), limit);
                start = limit;
            }
        }
        plan
    }

    fn push(&mut self, pack: PackId, range: Range<u32>, limit: u32) {
        let number = self.window_for(pack, &range, limit);
        self.held.push_front(number);
        self.held.truncate(HELD_MAX);
        let window = &mut self.windows[number];
        window.range = window.range.start.min(range.start)..window.range.end.max(range.end);
        match self.slices.back_mut() {
            Some(last) if last.window == number && last.range.end == range.start => {
                last.range.end = range.end;
            }
            _ => {
                window.uses += 1;
                self.slices.push_back(Slice {
                    window: number,
                    range,
                });
            }
        }
    }

    /// Takes a window near these bytes out of `held`, or begins one.
    fn window_for(&mut self, pack: PackId, range: &Range<u32>, limit: u32) -> usize {
        let near = self.held.iter().position(|&number| {
            let window = &self.windows[number];
            let later_start = window.range.start.max(range.start);
            let gap = later_start.saturating_sub(window.range.end.min(range.end));
            // A smaller gap has no frame that the read could leave out.
            window.pack == pack && window.limit == limit && gap < FRAME_BYTES
        });
        near.and_then(|at| self.held.remove(at)).unwrap_or_else(|| {
            self.windows.push(Window {
                pack,
                range: range.clone(),
                uses: 0,
                limit,
            });
            self.windows.len() - 1
        })
    }
}

/// The borders inside a compressed pack, as plain offsets.
fn borders(frames: &Frames) -> Vec<u32> {
    let mut borders = Vec::new();
    let mut plain_start = 0;
    let mut stored_start = 0;
    for span in frames.spans() {
        if span.stored.end - stored_start > STORED_BYTES_MAX
            || span.plain.end - plain_start > PLAIN_BYTES_MAX
        {
            plain_start = span.plain.start;
            stored_start = span.stored.start;
            borders.push(plain_start);
        }
    }
    borders
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_reader_holds_a_bounded_number_of_windows() {
        let windows_of_two_rounds = |packs: usize| {
            let round = Vec::from_iter((0..packs).map(|pack| Extent(pack as u64, 0, 10)));
            Plan::new(round.repeat(2), |_| None).windows.len()
        };
        assert_eq!(windows_of_two_rounds(HELD_MAX), HELD_MAX);
        assert_eq!(windows_of_two_rounds(HELD_MAX + 1), 2 * (HELD_MAX + 1));
    }
}
