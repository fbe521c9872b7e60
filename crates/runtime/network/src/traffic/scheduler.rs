//! Decides which stream of a connection writes next: messages first, and bulk in turn.
//! specs/protocol/transport.md §2.
//!
//! A stream never holds anything that another needs. So one whose reader has paused, or whose
//! writer has gone away in the middle of a write, delays nobody.

use crate::{muxer::FRAME_BYTES, uplink::Distance};
use futures::{AsyncRead, AsyncWrite};
use parking_lot::Mutex;
use std::{
    collections::BTreeMap,
    io,
    sync::Arc,
    task::{Context, Poll, Waker},
    time::Duration,
};
use tokio::time::Instant;

/// With the headers of a circuit, this fills two packets, which TCP acknowledges without delay.
const QUANTUM_MIN: usize = 2800;
const QUANTUM_MAX: usize = 1 << 20;
/// What Yamux and the encryption add to a quantum inside a circuit.
const CIRCUIT_HEADER_BYTES: usize = 34;
/// A quantum is what the connection carries in this time.
const QUANTUM_TIME: Duration = Duration::from_millis(15);
const RATE_MEMORY: Duration = Duration::from_millis(250);
/// Bytes with which a stream of messages may overtake at once.
const MESSAGE_CREDIT: usize = 64 << 10;
/// The same for a bulk stream: a question, a keystroke or a small page.
const BULK_CREDIT: usize = 4 << 10;

/// How a write stands to the unsent bytes of its connection.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Priority {
    /// It is accepted at once, and sent as early as possible.
    Urgent,
    /// It is accepted at once, because its stream has waited longest.
    Overdue,
    /// It waits until little is unsent. `quantum` bytes keep the line busy meanwhile.
    Bulk { quantum: usize },
}

/// A stream of a connection that bounds its unsent bytes.
pub(crate) trait Prioritised: AsyncRead + AsyncWrite + Unpin {
    /// Applies to the following writes. They still wait for the stream's own flow control.
    fn set_priority(&mut self, priority: Priority);

    /// Called once, if the stream turns out to carry bulk data.
    fn mark_as_bulk(&mut self) {}
}

/// What the streams of one connection share.
pub(super) struct Scheduler(Arc<Mutex<State>>);

struct State {
    quantum_min: usize,
    /// Written bytes, which fade within [`RATE_MEMORY`].
    recent_bytes: f64,
    faded_at: Instant,
    /// All bytes that were written as [`Priority::Bulk`]. Only they earn others the right to
    /// overtake, so overtaking cannot feed itself.
    clock: u64,
    /// The clock when a waiting stream was last called.
    called_at: u64,
    waiting: BTreeMap<u64, Waker>,
    next_ticket: u64,
}

impl Scheduler {
    pub(super) fn new(distance: Distance) -> Self {
        Self(Arc::new(Mutex::new(State {
            quantum_min: match distance {
                Distance::Loopback => QUANTUM_MAX,
                Distance::Home => FRAME_BYTES,
                Distance::Internet => QUANTUM_MIN,
            },
            recent_bytes: 0.0,
            faded_at: Instant::now(),
            clock: 0,
            called_at: 0,
            waiting: BTreeMap::new(),
            next_ticket: 0,
        })))
    }

    pub(super) fn writer(&self) -> Writer {
        Writer {
            state: Arc::clone(&self.0),
            credit: MESSAGE_CREDIT,
            credit_max: MESSAGE_CREDIT,
            credited_at: 0,
            ticket: None,
        }
    }
}

impl State {
    fn quantum(&mut self) -> usize {
        let now = Instant::now();
        self.recent_bytes /= 1.0 + (now - self.faded_at).div_duration_f64(RATE_MEMORY);
        self.faded_at = now;
        let bytes = (self.recent_bytes * QUANTUM_TIME.div_duration_f64(RATE_MEMORY)) as usize;
        (bytes - bytes % self.quantum_min).clamp(self.quantum_min, QUANTUM_MAX)
    }

    /// Streams race for free room, and the same one may always win. So for each quantum that is
    /// won, the stream that has waited longest gets one too.
    fn advance(&mut self, bytes: usize, quantum: usize) {
        self.clock += bytes as u64;
        if self.clock - self.called_at >= quantum.min(FRAME_BYTES) as u64
            && let Some((_, waker)) = self.waiting.pop_first()
        {
            self.called_at = self.clock;
            waker.wake();
        }
    }

    fn draw_ticket(&mut self) -> u64 {
        self.next_ticket += 1;
        self.next_ticket
    }
}

/// The standing of one stream. It counts as a stream of messages at first.
pub(super) struct Writer {
    state: Arc<Mutex<State>>,
    /// Bytes with which it may overtake. It earns one for each byte of other streams' bulk.
    credit: usize,
    credit_max: usize,
    credited_at: u64,
    /// Its place among the waiting streams. If that is no longer listed, it has been called.
    ticket: Option<u64>,
}

impl Writer {
    pub(super) fn mark_as_bulk(&mut self) {
        self.credit_max = BULK_CREDIT;
    }

    /// Has `write` write the start of `bytes`. Only one such call of a connection runs at a time.
    pub(super) fn poll_write(
        &mut self,
        cx: &mut Context<'_>,
        bytes: &[u8],
        write: impl FnOnce(&mut Context<'_>, &[u8], Priority) -> Poll<io::Result<usize>>,
    ) -> Poll<io::Result<usize>> {
        let mut state = self.state.lock();
        let quantum = state.quantum();
        let earned = state.clock - self.credited_at;
        let credit = (self.credit as u64 + earned).min(self.credit_max as u64) as usize;
        let is_called = self
            .ticket
            .is_some_and(|ticket| !state.waiting.contains_key(&ticket));
        let (priority, most) = if bytes.len() <= credit {
            (Priority::Urgent, credit)
        } else if is_called {
            (Priority::Overdue, quantum)
        } else {
            (Priority::Bulk { quantum }, quantum)
        };
        // The last bytes of a circuit's quantum would otherwise need a packet of their own.
        let fits = bytes.len() <= most + CIRCUIT_HEADER_BYTES;
        let piece = if fits { bytes } else { &bytes[..most] };
        let Poll::Ready(written) = write(cx, piece, priority)? else {
            if matches!(priority, Priority::Bulk { .. }) {
                let ticket = self.ticket.get_or_insert_with(|| state.draw_ticket());
                state.waiting.insert(*ticket, cx.waker().clone());
            }
            return Poll::Pending;
        };
        if let Some(ticket) = self.ticket.take() {
            state.waiting.remove(&ticket);
        }
        if matches!(priority, Priority::Bulk { .. }) {
            state.advance(written, quantum);
        }
        state.recent_bytes += written as f64;
        self.credit = credit.saturating_sub(written);
        self.credited_at = state.clock;
        Poll::Ready(Ok(written))
    }
}

impl Drop for Writer {
    fn drop(&mut self) {
        if let Some(ticket) = self.ticket {
            self.state.lock().waiting.remove(&ticket);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Writes pieces of `len` bytes until the stream must wait. Returns how much it has written.
    fn fill(writer: &mut Writer, len: usize, unsent: &mut usize) -> usize {
        let before = *unsent;
        let mut cx = Context::from_waker(Waker::noop());
        loop {
            let written = writer.poll_write(&mut cx, &vec![0; len], |_, bytes, priority| {
                if matches!(priority, Priority::Bulk { quantum } if *unsent >= quantum) {
                    return Poll::Pending;
                }
                *unsent += bytes.len();
                Poll::Ready(Ok(bytes.len()))
            });
            if written.is_pending() {
                return *unsent - before;
            }
        }
    }

    fn bulk(scheduler: &Scheduler) -> Writer {
        let mut writer = scheduler.writer();
        writer.mark_as_bulk();
        writer
    }

    #[tokio::test(start_paused = true)]
    async fn small_writes_overtake_a_full_connection_up_to_their_credit() {
        let scheduler = Scheduler::new(Distance::Internet);
        let unsent = &mut 0;
        assert_eq!(fill(&mut bulk(&scheduler), 16 << 10, unsent), QUANTUM_MIN);
        assert_eq!(fill(&mut bulk(&scheduler), 16 << 10, unsent), 0);
        assert_eq!(fill(&mut bulk(&scheduler), 1 << 10, unsent), BULK_CREDIT);
        assert_eq!(
            fill(&mut scheduler.writer(), 16 << 10, unsent),
            MESSAGE_CREDIT
        );
        assert!(scheduler.0.lock().waiting.is_empty());
    }

    #[tokio::test(start_paused = true)]
    async fn a_quantum_from_inside_a_circuit_is_not_split() {
        let mut circuit = bulk(&Scheduler::new(Distance::Internet));
        let len = QUANTUM_MIN + CIRCUIT_HEADER_BYTES;
        for _ in 0..3 {
            assert_eq!(fill(&mut circuit, len, &mut 0), len);
        }
    }

    #[tokio::test(start_paused = true)]
    async fn streams_that_lose_every_race_move_on_beside_one_that_was_abandoned() {
        let scheduler = Scheduler::new(Distance::Internet);
        let mut unsent = QUANTUM_MIN;
        let mut abandoned = bulk(&scheduler);
        assert_eq!(fill(&mut abandoned, 16 << 10, &mut unsent), 0);
        let mut writers = [(); 10].map(|()| bulk(&scheduler));
        let mut written = [0; 10];
        for _ in 0..220 {
            tokio::time::advance(Duration::from_millis(100)).await;
            unsent = unsent.saturating_sub(QUANTUM_MIN);
            for (writer, written) in writers.iter_mut().zip(&mut written) {
                *written += fill(writer, 16 << 10, &mut unsent) / QUANTUM_MIN;
            }
            assert!(unsent <= 3 * QUANTUM_MIN, "{unsent}");
        }
        assert!(written.iter().all(|quanta| *quanta >= 10), "{written:?}");
    }
}
