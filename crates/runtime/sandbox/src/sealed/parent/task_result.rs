//! Receives the result of a task from its runner. Output is passed on as it arrives, so a large one
//! is never in memory as a whole.

use super::link::{Link, LinkError, Wait};
use super::queue::Entry;
use crate::executor::OutputStore;
use crate::sealed::answer;
use crate::sealed::frame::{BULK_BYTES_MAX, Malformed};
use crate::task::{Executed, Failure, OutputData};
use pocketmesh_types::limits;
use std::io::{self, Read};

/// If a task wrote more than this in total, even its small files are stored one by one.
const LARGE_BYTES: usize = 64 << 10;

/// What a runner says about its running task.
#[expect(clippy::large_enum_variant, reason = "it is never stored")]
pub(super) enum Received {
    /// More of its standard output.
    Piece(Vec<u8>),
    /// More of its standard error.
    Stderr(Vec<u8>),
    End(Result<Executed<OutputData>, Failure>),
}

/// Receives the next answer about the running task.
///
/// Until the answer begins, `wait` can interrupt this, and it can be called again. Once it has
/// begun, `rest_wait` applies.
pub(super) fn receive(
    link: &mut Link,
    entry: &Entry,
    expected: u64,
    outputs: Option<&OutputStore>,
    wait: &Wait<'_>,
    rest_wait: &Wait<'_>,
) -> Result<Received, LinkError> {
    let limits = &entry.task.limits;
    let output_max = usize::try_from(limits.output)
        .unwrap_or(usize::MAX)
        .min(BULK_BYTES_MAX);
    let (frame, bytes) = link.receive_head(output_max, wait)?;
    let done = match frame.kind {
        answer::kind::DONE => answer::decode_done(frame.fields(), bytes, expected, limits)?,
        answer::kind::FAILED if bytes == 0 => {
            return Ok(Received::End(Err(answer::decode_failed(
                frame.fields(),
                expected,
            )?)));
        }
        answer::kind::PIECE if bytes == 0 => return Ok(Received::Piece(frame.fields().0.to_vec())),
        answer::kind::STDERR if bytes == 0 => {
            return Ok(Received::Stderr(frame.fields().0.to_vec()));
        }
        _ => return Err(Malformed.into()),
    };
    let take = |len: u64, is_file: bool| {
        // Small outputs stay in memory. But a task may leave thousands of small files, so if it
        // wrote much in total, they are stored too.
        let is_small = len <= limits::INLINE_BYTES_MAX as u64 && !(is_file && bytes > LARGE_BYTES);
        let mut part = Part {
            link,
            left: len,
            wait: rest_wait,
            error: None,
        };
        let outputs = outputs.filter(|_| !is_small && len > 0);
        let kept = match outputs {
            Some(outputs) => outputs(&mut part, len).map(OutputData::Stored),
            None => {
                let mut here = Vec::new();
                part.read_to_end(&mut here)
                    .map(|_| OutputData::Inline(here))
            }
        };
        part.error.map_or(Ok(()), Err)?;
        kept.map_err(LinkError::StoreFailed)
    };
    Ok(Received::End(Ok(done.into_executed(limits, take)?)))
}

/// A part of the answer's bulk, as a reader.
struct Part<'a> {
    link: &'a mut Link,
    left: u64,
    wait: &'a Wait<'a>,
    /// Why reading failed, if it did.
    error: Option<LinkError>,
}

impl Read for Part<'_> {
    fn read(&mut self, into: &mut [u8]) -> io::Result<usize> {
        let most = into
            .len()
            .min(usize::try_from(self.left).unwrap_or(usize::MAX));
        if most == 0 {
            return Ok(0);
        }
        match self.link.receive_into(&mut into[..most], self.wait) {
            Ok(len) => {
                self.left -= len as u64;
                Ok(len)
            }
            Err(error) => {
                self.error = Some(match error {
                    // A part of the answer is lost, so nobody may wait for it again: the rest of
                    // the task's output would be read as frames.
                    LinkError::TimedOut => LinkError::StoreFailed(io::ErrorKind::TimedOut.into()),
                    LinkError::Interrupted => LinkError::Abandoned,
                    error => error,
                });
                Err(io::ErrorKind::BrokenPipe.into())
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::super::{launch::Launch, throttle::Throttle, waker::Waker};
    use super::*;
    use crate::{Backend, Priority};
    use std::time::Instant;

    #[test]
    fn an_interruption_within_the_output_ends_the_link() {
        let silent = Launch {
            threads: 1,
            command: "/bin/cat".into(),
            args: Vec::new(),
            backend: Backend::Pulley,
            scarce_address_space: false,
            priority: Priority::Normal,
            runner_bytes: 0,
            compiler_bytes: 0,
        };
        let waker = Waker::new().expect("a waker");
        let throttle = Throttle::unlimited();
        let mut part = Part {
            link: &mut Link::open(&silent).expect("a child"),
            left: 1,
            wait: &Wait::new(Instant::now(), &waker, &throttle, &|| true),
            error: None,
        };
        assert!(part.read(&mut [0]).is_err());
        assert!(matches!(part.error, Some(LinkError::Abandoned)));
    }
}
