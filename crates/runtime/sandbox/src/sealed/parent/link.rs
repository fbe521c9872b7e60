//! The daemon's end of a child process and its pipes. Every wait has a deadline, and every message
//! a size limit.
//!
//! Dropping a link kills the child and waits for it. So no child is left running, and none becomes
//! a zombie.

use super::launch::Launch;
use super::task_clock::ProcessClock;
use super::throttle::{SLICE, Throttle};
use super::waker::Waker;
use crate::sealed::frame::{Fields, HEADER_BYTES, Head, Header, Malformed, Outgoing};
use rustix::buffer::spare_capacity;
use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::io::{Errno, ioctl_fionbio};
use rustix::process::{Pid, Signal, kill_process};
use sendfd::SendWithFd as _;
use std::fs::File;
use std::io::{self, ErrorKind, Read, Write as _};
use std::net::Shutdown;
use std::os::fd::{AsFd, AsRawFd as _, BorrowedFd, OwnedFd};
use std::os::unix::net::UnixStream;
use std::os::unix::process::ExitStatusExt as _;
use std::process::{Child, ChildStderr, ChildStdout, ExitStatus};
use std::time::{Duration, Instant};

/// How much is read at a time.
const READ_BYTES: usize = 64 << 10;
/// How much of a bulk is passed on at a time.
const PIECE_BYTES: usize = 64 << 10;
/// How much of the buffer is kept after a large answer.
const KEPT_BYTES: usize = 1 << 20;
/// How much of a child's error output is logged.
const LAST_WORDS_BYTES: usize = 2 << 10;

/// Why an exchange with a child failed. Except after an interruption, the child can no longer be
/// used.
#[derive(Debug, thiserror::Error)]
pub(in crate::sealed) enum LinkError {
    /// It ended, or violated the protocol.
    #[error("{0}")]
    Died(String),
    #[error("it did not answer in time")]
    TimedOut,
    /// The data for it could not be read to the end. It has received only part of it.
    #[error("what it was sent could not be read: {0}")]
    ReadFailed(io::Error),
    /// Its output could not be stored. Part of it has not been received.
    #[error("what it wrote could not be stored: {0}")]
    StoreFailed(io::Error),
    /// The wait was interrupted. The child can still be used.
    #[error("it was stopped")]
    Interrupted,
    /// Its task was stopped while its output was being received.
    #[error("it was stopped in the middle of an answer")]
    Abandoned,
}

impl From<Malformed> for LinkError {
    fn from(malformed: Malformed) -> Self {
        Self::Died(format!("it sent {malformed}"))
    }
}

/// How long to wait, and what may interrupt the wait. Pauses of the throttle move the deadline.
pub(in crate::sealed) struct Wait<'a> {
    deadline: Instant,
    waker: Option<&'a Waker>,
    throttle: Option<&'a Throttle>,
    /// The sum of the throttle's pauses when the wait began.
    paused_before: Duration,
    /// Checked before waiting and after every wake-up. If it returns true, the wait is interrupted.
    is_interrupted: &'a dyn Fn() -> bool,
}

impl<'a> Wait<'a> {
    /// A wait of the thread that owns `waker` and `throttle`.
    pub(super) fn new(
        deadline: Instant,
        waker: &'a Waker,
        throttle: &'a Throttle,
        is_interrupted: &'a dyn Fn() -> bool,
    ) -> Self {
        Self {
            deadline,
            waker: Some(waker),
            throttle: Some(throttle),
            paused_before: throttle.paused(),
            is_interrupted,
        }
    }

    /// A wait that nothing interrupts.
    pub(in crate::sealed) fn until(deadline: Instant) -> Self {
        Self {
            deadline,
            waker: None,
            throttle: None,
            paused_before: Duration::ZERO,
            is_interrupted: &|| false,
        }
    }

    /// The same wait, but for at most `span` from now.
    pub(super) fn at_most(&self, span: Duration) -> Self {
        Self {
            deadline: self.deadline.min(Instant::now() + span - self.paused()),
            ..*self
        }
    }

    /// How long the throttle has paused the child since the wait began.
    pub(super) fn paused(&self) -> Duration {
        self.throttle.map_or(Duration::ZERO, Throttle::paused) - self.paused_before
    }

    /// The throttle, if it sets a limit now.
    fn limit(&self) -> Option<&'a Throttle> {
        self.throttle.filter(|throttle| throttle.is_limited())
    }

    /// Waits until `fd` is ready, the thread is woken, or the throttle is due.
    fn poll(&self, fd: BorrowedFd<'_>, flags: PollFlags) -> Result<(), LinkError> {
        let deadline = self.deadline + self.paused();
        let until = self
            .limit()
            .map_or(deadline, |_| deadline.min(Instant::now() + SLICE));
        match self.sleep(Some((fd, flags)), until)? {
            WaitEnd::TimedOut if until == deadline => Err(LinkError::TimedOut),
            _ => Ok(()),
        }
    }

    fn sleep(
        &self,
        fd: Option<(BorrowedFd<'_>, PollFlags)>,
        until: Instant,
    ) -> Result<WaitEnd, LinkError> {
        self.check_interruption()?;
        let end = wait_for(fd, self.waker, Some(until));
        let end = end.map_err(|error| LinkError::Died(error.to_string()))?;
        if end == WaitEnd::Woken {
            self.check_interruption()?;
        }
        Ok(end)
    }

    pub(super) fn check_interruption(&self) -> Result<(), LinkError> {
        if (self.is_interrupted)() {
            return Err(LinkError::Interrupted);
        }
        Ok(())
    }
}

/// How a wait ended.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(in crate::sealed) enum WaitEnd {
    Ready,
    Woken,
    TimedOut,
}

/// Waits until the descriptor is ready or closed, the waker is used, or the time is up.
pub(in crate::sealed) fn wait_for(
    fd: Option<(BorrowedFd<'_>, PollFlags)>,
    waker: Option<&Waker>,
    deadline: Option<Instant>,
) -> io::Result<WaitEnd> {
    let mut fds = Vec::with_capacity(2);
    fds.extend(waker.map(|waker| PollFd::new(waker, PollFlags::IN)));
    fds.extend(fd.map(|(fd, flags)| PollFd::from_borrowed_fd(fd, flags)));
    loop {
        let left = deadline.map(|deadline| deadline.saturating_duration_since(Instant::now()));
        match poll(&mut fds, left.map(rounded_up).as_ref()) {
            Ok(0) => return Ok(WaitEnd::TimedOut),
            Ok(_) => break,
            Err(Errno::INTR) => {}
            Err(error) => return Err(error.into()),
        }
    }
    match waker.filter(|_| !fds[0].revents().is_empty()) {
        Some(waker) => {
            waker.clear();
            Ok(WaitEnd::Woken)
        }
        None => Ok(WaitEnd::Ready),
    }
}

fn rounded_up(time: Duration) -> Timespec {
    Timespec {
        tv_sec: i64::try_from(time.as_secs()).unwrap_or(i64::MAX),
        tv_nsec: time.subsec_nanos().into(),
    }
}

/// A message of the child, without its bulk.
#[derive(Debug)]
pub(in crate::sealed) struct Frame<'a> {
    pub(in crate::sealed) kind: u8,
    head: &'a [u8],
}

impl<'a> Frame<'a> {
    pub(in crate::sealed) fn fields(&self) -> Fields<'a> {
        Fields(self.head)
    }
}

/// A child process and its pipes.
pub(in crate::sealed) struct Link {
    child: Child,
    clock: Option<ProcessClock>,
    /// The processor time that a throttle was charged for. `None` while there is no limit.
    charged: Option<Duration>,
    /// A socket, because a pipe cannot carry descriptors.
    stdin: UnixStream,
    stdout: ChildStdout,
    stderr: ChildStderr,
    outgoing: Outgoing,
    attached: Option<File>,
    /// Bytes that have been received. Those before `used` have been processed.
    incoming: Vec<u8>,
    used: usize,
}

impl Link {
    /// Starts a child. It dies with the calling thread.
    pub(super) fn open(launch: &Launch) -> io::Result<Self> {
        let (stdin, childs_end) = UnixStream::pair()?;
        stdin.shutdown(Shutdown::Read)?;
        let mut child = launch.command().stdin(OwnedFd::from(childs_end)).spawn()?;
        let stdout = child.stdout.take();
        let stderr = child.stderr.take();
        let (Some(stdout), Some(stderr)) = (stdout, stderr) else {
            unreachable!("the command asks for both pipes");
        };
        let link = Self {
            clock: ProcessClock::of(&child),
            charged: Some(Duration::ZERO),
            child,
            stdin,
            stdout,
            stderr,
            outgoing: Outgoing::default(),
            attached: None,
            incoming: Vec::new(),
            used: 0,
        };
        ioctl_fionbio(&link.stdin, true)?;
        ioctl_fionbio(&link.stdout, true)?;
        ioctl_fionbio(&link.stderr, true)?;
        Ok(link)
    }

    /// Queues a message. It is written by the next [`flush`](Self::flush), or at once if it is
    /// large.
    pub(in crate::sealed) fn push(
        &mut self,
        kind: u8,
        head: &Head,
        bulk: &[u8],
        wait: &Wait<'_>,
    ) -> Result<(), LinkError> {
        match self.outgoing.push(kind, head, bulk) {
            Ok(None) => Ok(()),
            Ok(Some(bulk)) => self.flush(wait).and_then(|()| self.write(bulk, wait)),
            Err(too_large) => Err(LinkError::Died(format!("it cannot be sent: {too_large}"))),
        }
    }

    /// Queues a message whose bulk of `len` bytes is read and written piece by piece.
    pub(in crate::sealed) fn push_from(
        &mut self,
        kind: u8,
        head: &Head,
        len: u64,
        mut bulk: impl Read,
        wait: &Wait<'_>,
    ) -> Result<(), LinkError> {
        let len = usize::try_from(len).unwrap_or(usize::MAX);
        let pushed = self.outgoing.push_head(kind, head, len);
        pushed.map_err(|too_large| LinkError::Died(format!("it cannot be sent: {too_large}")))?;
        let mut left = len;
        while left > 0 {
            let start = self.outgoing.0.len();
            let most = left.min(PIECE_BYTES);
            self.outgoing.0.resize(start + most, 0);
            bulk.read_exact(&mut self.outgoing.0[start..])
                .map_err(LinkError::ReadFailed)?;
            left -= most;
            if self.outgoing.0.len() >= PIECE_BYTES {
                self.flush(wait)?;
            }
        }
        Ok(())
    }

    /// Passes a file to the child, together with the next bytes that are written.
    pub(super) fn attach(&mut self, file: Option<File>) {
        self.attached = file;
    }

    /// Writes all queued messages. If this fails, the child can no longer be used.
    pub(in crate::sealed) fn flush(&mut self, wait: &Wait<'_>) -> Result<(), LinkError> {
        let outgoing = std::mem::take(&mut self.outgoing.0);
        let written = self.write(&outgoing, wait);
        self.outgoing.0 = outgoing;
        self.outgoing.0.clear();
        self.outgoing.0.shrink_to(KEPT_BYTES);
        written
    }

    fn write(&mut self, mut bytes: &[u8], wait: &Wait<'_>) -> Result<(), LinkError> {
        while !bytes.is_empty() {
            let written = match &self.attached {
                Some(file) => self.stdin.send_with_fd(bytes, &[file.as_raw_fd()]),
                None => self.stdin.write(bytes),
            };
            match written.map_err(|error| error.kind()) {
                Ok(written) => {
                    self.attached = None;
                    bytes = &bytes[written..];
                }
                Err(ErrorKind::WouldBlock) => {
                    self.keep_to_share(wait)?;
                    wait.poll(self.stdin.as_fd(), PollFlags::OUT)?;
                }
                Err(ErrorKind::Interrupted) => {}
                Err(_) => return Err(LinkError::Died("it closed its input".into())),
            }
        }
        Ok(())
    }

    /// Receives a message without a bulk. After an interruption, this can be called again.
    pub(in crate::sealed) fn receive(&mut self, wait: &Wait<'_>) -> Result<Frame<'_>, LinkError> {
        self.receive_head(0, wait).map(|(frame, _)| frame)
    }

    /// Receives a message except its bulk, whose length it returns. The caller must then take the
    /// bulk [in pieces](Self::receive_piece). It has at most `bulk_max` bytes.
    pub(in crate::sealed) fn receive_head(
        &mut self,
        bulk_max: usize,
        wait: &Wait<'_>,
    ) -> Result<(Frame<'_>, usize), LinkError> {
        self.wait_for_bytes(HEADER_BYTES, wait)?;
        let header = self.incoming[self.used..]
            .first_chunk()
            .expect("enough bytes have been received");
        let header = Header::decode(*header, bulk_max)?;
        self.wait_for_bytes(HEADER_BYTES + header.head, wait)?;
        let head = &self.take(HEADER_BYTES + header.head)[HEADER_BYTES..];
        Ok((
            Frame {
                kind: header.kind,
                head,
            },
            header.bulk,
        ))
    }

    /// The next bytes of a bulk: those that have been received, at most `most`.
    pub(in crate::sealed) fn receive_piece(
        &mut self,
        most: usize,
        wait: &Wait<'_>,
    ) -> Result<&[u8], LinkError> {
        self.wait_for_bytes(1, wait)?;
        Ok(self.take(most.min(self.incoming.len() - self.used)))
    }

    /// Like [`receive_piece`](Self::receive_piece), but spares a long piece the copy. Returns its
    /// length.
    pub(super) fn receive_into(
        &mut self,
        into: &mut [u8],
        wait: &Wait<'_>,
    ) -> Result<usize, LinkError> {
        if self.used == self.incoming.len() && into.len() >= PIECE_BYTES {
            return self.read_with(wait, |link| rustix::io::read(&link.stdout, &mut *into));
        }
        let piece = self.receive_piece(into.len(), wait)?;
        into[..piece.len()].copy_from_slice(piece);
        Ok(piece.len())
    }

    fn wait_for_bytes(&mut self, count: usize, wait: &Wait<'_>) -> Result<(), LinkError> {
        while self.incoming.len() - self.used < count {
            self.read(count, wait)?;
        }
        Ok(())
    }

    /// Takes bytes that have been received.
    fn take(&mut self, count: usize) -> &[u8] {
        self.used += count;
        &self.incoming[self.used - count..self.used]
    }

    /// Reads some of the `wanted` bytes, and perhaps more.
    fn read(&mut self, wanted: usize, wait: &Wait<'_>) -> Result<(), LinkError> {
        self.incoming.drain(..self.used);
        self.used = 0;
        if wanted < KEPT_BYTES {
            self.incoming.shrink_to(KEPT_BYTES);
        }
        // A header can claim any length. The buffer therefore grows only with the bytes that
        // actually arrive, at most to twice their number.
        self.incoming.reserve(READ_BYTES);
        let read =
            |link: &mut Self| rustix::io::read(&link.stdout, spare_capacity(&mut link.incoming));
        self.read_with(wait, read).map(drop)
    }

    /// Calls `read` until it yields bytes, and returns their number.
    fn read_with(
        &mut self,
        wait: &Wait<'_>,
        mut read: impl FnMut(&mut Self) -> Result<usize, Errno>,
    ) -> Result<usize, LinkError> {
        loop {
            self.keep_to_share(wait)?;
            match read(self) {
                Ok(0) => return Err(LinkError::Died("it ended".into())),
                Ok(count) => return Ok(count),
                Err(Errno::AGAIN) => {
                    let polled = wait.poll(self.stdout.as_fd(), PollFlags::IN);
                    // A child that is about to be killed has used processor time too.
                    polled.inspect_err(|_| _ = self.charge(wait))?;
                }
                Err(Errno::INTR) => {}
                Err(error) => return Err(LinkError::Died(error.to_string())),
            }
        }
    }

    /// Stops the child for as long as its work is ahead of its share of a core.
    fn keep_to_share(&mut self, wait: &Wait<'_>) -> Result<(), LinkError> {
        while let Some((pause, throttle)) = self.charge(wait).zip(wait.throttle) {
            let stopped_at = Instant::now();
            self.signal(Signal::STOP);
            let slept = wait.sleep(None, stopped_at + pause);
            self.signal(Signal::CONT);
            throttle.record_pause(stopped_at.elapsed());
            slept?;
        }
        Ok(())
    }

    /// Charges the child's processor time to the throttle. Returns how long it must pause.
    fn charge(&mut self, wait: &Wait<'_>) -> Option<Duration> {
        let before = self.charged.take();
        let throttle = wait.limit()?;
        let total = self.clock?.read()?;
        self.charged = Some(total);
        throttle.charge(
            total.saturating_sub(before.unwrap_or(total)),
            Instant::now(),
        )
    }

    /// What to poll while the child is idle. An idle child sends nothing, so this becomes ready
    /// only when it ends.
    pub(in crate::sealed) fn end_event(&self) -> (BorrowedFd<'_>, PollFlags) {
        (self.stdout.as_fd(), PollFlags::IN)
    }

    /// Kills the child. Returns its exit status and error output, for the log.
    pub(in crate::sealed) fn terminate(mut self) -> String {
        let status = self.reap();
        let mut words = vec![0; LAST_WORDS_BYTES];
        let len = rustix::io::read(&self.stderr, words.as_mut_slice()).unwrap_or(0);
        let words = String::from_utf8_lossy(&words[..len]).trim().to_owned();
        match status {
            Ok(status) if words.is_empty() => status.to_string(),
            Ok(status) => format!("{status}: {words}"),
            Err(error) => error.to_string(),
        }
    }

    /// Whether `SIGKILL` ended the child before it had used `processor_time`. Call this only after
    /// the child has died.
    pub(super) fn was_killed_before(&mut self, processor_time: Duration) -> bool {
        let used = self.clock.and_then(ProcessClock::read);
        self.was_killed() && used.is_some_and(|used| used < processor_time)
    }

    /// Whether `SIGKILL` ended the child. Call this only after the child has died.
    pub(super) fn was_killed(&mut self) -> bool {
        self.reap().ok().and_then(|status| status.signal()) == Some(libc::SIGKILL)
    }

    /// Counts the child's processor time. `None` if the system does not.
    pub(super) fn clock(&self) -> Option<ProcessClock> {
        self.clock
    }

    /// Sends the child a signal, to suspend or resume it.
    pub(in crate::sealed) fn signal(&self, signal: Signal) {
        // This fails if the child has died. The next exchange with it will notice.
        if let Err(error) = kill_process(Pid::from_child(&self.child), signal) {
            tracing::debug!(%error, "failed to send a signal to an executor");
        }
    }

    /// Kills the child without waiting for its end.
    pub(in crate::sealed) fn kill(&mut self) {
        if let Err(error) = self.child.kill() {
            tracing::error!(%error, "failed to kill an executor");
        }
    }

    fn reap(&mut self) -> io::Result<ExitStatus> {
        self.kill();
        self.child.wait()
    }
}

impl Drop for Link {
    fn drop(&mut self) {
        // If the child has already been waited for, both calls do nothing.
        if let Err(error) = self.reap() {
            tracing::error!(%error, "failed to wait for the end of an executor");
        }
    }
}

impl std::fmt::Debug for Link {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "Link({})", self.child.id())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_pauses_during_a_wait_move_its_deadline() {
        let hour = Duration::from_secs(3600);
        let waker = Waker::new().expect("a pipe");
        let (silent, _writer) = io::pipe().expect("a pipe");
        let throttle = Throttle::unlimited();
        throttle.set_share(25);
        throttle.record_pause(hour);
        let wait = Wait::new(Instant::now(), &waker, &throttle, &|| false);
        let poll = || wait.poll(silent.as_fd(), PollFlags::IN);
        assert!(matches!(poll(), Err(LinkError::TimedOut)));
        throttle.record_pause(hour);
        assert!(poll().is_ok());
    }
}
