//! The encoding of results on disk, in the journal and in their own files.
//! specs/protocol/housekeeping.md §1.
//!
//! A batch names its workers once, and leaves out every hash that follows from bytes beside it. So
//! a usual result takes about 10 bytes besides its output, where its CBOR takes 260.
//!
//! The encoding is postcard, which has no field names. Any change to the types here, or to those
//! that they contain, needs a new version of the data folder.

use pocketmesh_protocol::FinalTask;
use pocketmesh_types::{Bytes, Exit, Fuel, Outcome, Output, PeerId, TaskIndex};
use serde::{Deserialize, Serialize};
use std::{io, ops::Range, sync::LazyLock};

/// The beginning of a batch: the distinct lists of workers in its rows.
#[derive(Debug, Deserialize)]
pub struct Head(Vec<Vec<PeerId>>);

/// Where in a batch the row of a task is.
#[derive(Debug)]
pub struct Span {
    pub task: TaskIndex,
    pub bytes: Range<usize>,
}

#[derive(Serialize, Deserialize)]
struct Row<'a> {
    task: TaskIndex,
    /// Two digits to the base of the [`Head`]'s length. The lower is the position of the workers.
    /// The higher is 0, or one more than the position of a list with only the trusted device.
    workers: usize,
    input_len: u64,
    fuel: u64,
    stdout: Option<&'a [u8]>,
    #[serde(borrow)]
    end: End<'a>,
}

/// How a task has ended. A new variant goes last, so that stored rows keep their meaning.
#[derive(Serialize, Deserialize)]
enum End<'a> {
    /// Stands for [`USUAL`].
    Usual,
    Other(#[serde(borrow)] Rest<'a>),
    /// With what the task has missed.
    Missed(#[serde(borrow)] Rest<'a>, &'a str),
}

/// The fields that are the same in most results. An [`Output`] is `None` if it is [`implied`].
#[derive(PartialEq, Serialize, Deserialize)]
struct Rest<'a> {
    /// `None` if the task has no outcome.
    exit: Option<Exit>,
    stderr: Option<&'a [u8]>,
    /// Standard output, standard error, and the list of files.
    outputs: [Option<Output>; 3],
    files_bytes: u64,
}

/// A task that succeeded, and wrote at most a short standard output.
const USUAL: Rest<'_> = Rest {
    exit: Some(Exit::Code(0)),
    stderr: None,
    outputs: [None; 3],
    files_bytes: 0,
};

/// Encodes results as one batch.
pub fn encode(results: &[FinalTask]) -> Vec<u8> {
    let mut head: Vec<&[PeerId]> = results.iter().map(|result| &result.workers[..]).collect();
    let trusted = results.iter().flat_map(|result| &result.trusted);
    head.extend(trusted.map(std::slice::from_ref));
    head.sort_unstable();
    head.dedup();
    let position = |list: &[PeerId]| head.partition_point(|&other| other < list);
    results
        .iter()
        .fold(append(Vec::new(), &head), |batch, result| {
            let trusted = result.trusted.map_or(0, |peer| position(&[peer]) + 1);
            let workers = trusted * head.len() + position(&result.workers);
            append(batch, &Row::new(result, workers))
        })
}

/// Decodes all results of a batch.
pub fn decode(batch: &[u8]) -> io::Result<Vec<FinalTask>> {
    let (head, spans) = split(batch)?;
    let rows = spans.into_iter().map(|span| &batch[span.bytes]);
    rows.map(|row| head.decode(row)).collect()
}

/// Finds the rows of a batch, without copying or hashing their outputs.
pub fn split(batch: &[u8]) -> io::Result<(Head, Vec<Span>)> {
    let (head, mut rows) = postcard::take_from_bytes(batch).map_err(io::Error::other)?;
    let mut spans = Vec::new();
    while !rows.is_empty() {
        let (Row { task, .. }, rest) = postcard::take_from_bytes(rows).map_err(io::Error::other)?;
        let bytes = batch.len() - rows.len()..batch.len() - rest.len();
        spans.push(Span { task, bytes });
        rows = rest;
    }
    Ok((head, spans))
}

impl Head {
    /// Decodes one row of this batch.
    pub fn decode(&self, row: &[u8]) -> io::Result<FinalTask> {
        let row: Row<'_> = postcard::from_bytes(row).map_err(io::Error::other)?;
        let base = self.0.len().max(1);
        let list = |at: usize| self.0.get(at).ok_or(io::ErrorKind::InvalidData);
        let workers = list(row.workers % base)?;
        let trusted = (row.workers / base).checked_sub(1).map(list).transpose()?;
        let (rest, miss) = match row.end {
            End::Usual => (USUAL, None),
            End::Other(rest) => (rest, None),
            End::Missed(rest, miss) => (rest, Some(miss.into())),
        };
        let [stdout, stderr, files] = rest.outputs;
        Ok(FinalTask {
            task: row.task,
            outcome: rest.exit.map(|exit| Outcome {
                exit,
                fuel: Fuel(row.fuel),
                stdout: stdout.unwrap_or_else(|| implied(row.stdout)),
                stderr: stderr.unwrap_or_else(|| implied(rest.stderr)),
                files: files.unwrap_or_else(|| implied(None)),
                files_bytes: rest.files_bytes,
            }),
            stdout: row.stdout.map(Bytes::from),
            stderr: rest.stderr.map(Bytes::from),
            workers: workers.clone(),
            input_len: row.input_len,
            trusted: trusted.and_then(|list| list.first().copied()),
            miss,
        })
    }
}

impl<'a> Row<'a> {
    fn new(result: &'a FinalTask, workers: usize) -> Self {
        let stdout = result.stdout.as_deref();
        let stderr = result.stderr.as_deref();
        let outcome = result.outcome.as_ref();
        let outputs = outcome.map(|outcome| {
            [
                (outcome.stdout, stdout),
                (outcome.stderr, stderr),
                (outcome.files, None),
            ]
            .map(|(output, inline)| (output != implied(inline)).then_some(output))
        });
        let rest = Rest {
            exit: outcome.map(|outcome| outcome.exit),
            stderr,
            outputs: outputs.unwrap_or_default(),
            files_bytes: outcome.map_or(0, |outcome| outcome.files_bytes),
        };
        Self {
            task: result.task,
            workers,
            input_len: result.input_len,
            fuel: outcome.map_or(0, |outcome| outcome.fuel.0),
            stdout,
            end: match &result.miss {
                Some(miss) => End::Missed(rest, miss),
                None if rest == USUAL => End::Usual,
                None => End::Other(rest),
            },
        }
    }
}

/// The output that a row need not state: that of its own bytes, or else the empty one.
fn implied(inline: Option<&[u8]>) -> Output {
    static EMPTY: LazyLock<Output> = LazyLock::new(|| Output::of(&[]));
    inline.map_or(*EMPTY, Output::of)
}

fn append(mut bytes: Vec<u8>, value: &impl Serialize) -> Vec<u8> {
    postcard::to_extend(value, &mut bytes)
        .expect("all lengths are known, and a Vec takes any bytes");
    bytes
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;

    /// The result of a task that succeeded.
    pub fn printed(task: TaskIndex, stdout: &[u8]) -> FinalTask {
        FinalTask {
            task,
            outcome: Some(Outcome {
                exit: Exit::Code(0),
                fuel: Fuel(10_000),
                stdout: Output::of(stdout),
                stderr: Output::of(b""),
                files: Output::of(b""),
                files_bytes: 0,
            }),
            stdout: Some(stdout.into()),
            stderr: None,
            workers: vec![PeerId([7; 32])],
            input_len: 64,
            trusted: None,
            miss: None,
        }
    }

    #[test]
    fn a_usual_result_takes_ten_bytes_besides_its_output() {
        let results: Vec<_> = (900_000..900_100)
            .map(|task| printed(task, &[1; 32]))
            .collect();
        assert_eq!(encode(&results).len() / results.len(), 32 + 10);
    }

    #[test]
    fn unusual_results_come_back_as_they_were() {
        let mut results = vec![printed(3, b"out"); 7];
        results[0].miss = Some("it has looked for more".into());
        results[1].outcome = None;
        results[2].stdout = None;
        results[3].stderr = Some(b"not what the outcome states"[..].into());
        results[4].workers.clear();
        results[4].trusted = Some(PeerId([8; 32]));
        results[5].trusted = Some(PeerId([7; 32]));
        results[5].workers.insert(0, PeerId([9; 32]));
        results[6].outcome = Some(Outcome {
            exit: Exit::Code(-1),
            fuel: Fuel(u64::MAX),
            stdout: Output::default(),
            stderr: Output::of(b"long"),
            files: Output::of(b"list"),
            files_bytes: 5,
        });
        assert_eq!(decode(&encode(&results)).expect("decoded"), results);
    }
}
