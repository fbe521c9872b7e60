//! The messages of a child to its parent.
//!
//! The program that a child runs may have taken it over, so the parent trusts nothing. It limits
//! every length by what the task may write, and the fuel by the task's limit. It computes the
//! outcome itself, from the bytes it received.

use super::frame::{Fields, Head, Malformed, Outgoing, TooLarge};
use super::seal::Seal;
use crate::cache::{Fingerprint, Needs};
use crate::engine::LoadError;
use crate::program::ProgramError;
use crate::proposal::Proposal;
use crate::task::{CollectedFile, Ended, Executed, Failure, OutputData, Written};
use pocketmesh_types::job::TaskLimits;
use pocketmesh_types::{Exit, Fuel, Hash, ProfileId, limits};
use std::time::Duration;

/// The kinds of frame.
pub(super) mod kind {
    pub(in crate::sealed) const READY: u8 = 129;
    pub(in crate::sealed) const COMPILED: u8 = 130;
    pub(in crate::sealed) const UNFIT: u8 = 131;
    pub(in crate::sealed) const HELD: u8 = 132;
    pub(in crate::sealed) const REFUSED: u8 = 133;
    pub(in crate::sealed) const DONE: u8 = 134;
    pub(in crate::sealed) const FAILED: u8 = 135;
    pub(in crate::sealed) const FIT: u8 = 136;
    pub(in crate::sealed) const PIECE: u8 = 137;
    pub(in crate::sealed) const STDERR: u8 = 138;
    pub(in crate::sealed) const PROGRESS: u8 = 139;
}

/// The length of a reason in words.
const REASON_BYTES_MAX: usize = 4 << 10;

/// The tags of failures that carry two numbers instead of a reason.
const FAILED_MEMORY: u8 = 3;
const FAILED_FILES: u8 = 4;

/// The size of a file's entry in the head of an outcome, without its path.
const FILE_FIELDS_BYTES: usize = 12;

/// Shortens a reason to what the parent accepts.
fn shortened(text: &str) -> &str {
    &text[..text.floor_char_boundary(REASON_BYTES_MAX)]
}

fn read_reason(mut fields: Fields<'_>) -> Result<String, Malformed> {
    let text = fields.text(REASON_BYTES_MAX)?.to_owned();
    fields.end()?;
    Ok(text)
}

/// The first answer, sent before the child has read any foreign byte.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Ready {
    pub(super) fingerprint: Fingerprint,
    /// Differs from the daemon's if the binary was replaced after the daemon started.
    pub(super) profile: ProfileId,
    pub(super) seal: Seal,
}

pub(super) fn encode_ready(ready: &Ready) -> Head {
    let Ready {
        fingerprint,
        profile,
        seal,
    } = ready;
    Head::default()
        .array(&fingerprint.0)
        .array(profile.as_bytes())
        .u64(seal.to_bits())
}

pub(super) fn decode_ready(mut fields: Fields<'_>) -> Result<Ready, Malformed> {
    let fingerprint = Fingerprint(fields.array()?);
    let profile = ProfileId(Hash(fields.array()?));
    let seal = Seal::from_bits(fields.u64()?);
    fields.end()?;
    Ok(Ready {
        fingerprint,
        profile,
        seal,
    })
}

/// Why the child cannot hold a program or tree.
pub(super) fn encode_refused(why: &str) -> Head {
    Head::default().text(shortened(why))
}

pub(super) fn decode_refused(fields: Fields<'_>) -> Result<String, Malformed> {
    read_reason(fields)
}

/// What a program needs: the head of the answer about one that was checked or compiled. The code of
/// a compiled one is the bulk.
pub(super) fn encode_needs(needs: Needs) -> Head {
    Head::default().u64(needs.to_bits())
}

pub(super) fn decode_needs(mut fields: Fields<'_>) -> Result<Needs, Malformed> {
    let needs = Needs::from_bits(fields.u64()?);
    fields.end()?;
    Ok(needs)
}

/// The percentage of a program's functions that a compiler has done.
pub(super) fn encode_progress(percent: u8) -> Head {
    Head::default().u8(percent)
}

/// It must exceed the one `before`, so a compiler cannot send these without end.
pub(super) fn decode_progress(mut fields: Fields<'_>, before: u8) -> Result<u8, Malformed> {
    let percent = fields.u8()?;
    fields.end()?;
    if percent <= before || percent > 100 {
        return Err(Malformed);
    }
    Ok(percent)
}

/// Why the bytes are not a program.
pub(super) fn encode_unfit(error: &ProgramError) -> Head {
    let head = Head::default();
    match error {
        ProgramError::Invalid(why) => head.u8(0).text(shortened(why)),
        ProgramError::ImportType(why) => head.u8(1).text(shortened(why)),
        ProgramError::NoStart => head.u8(2).text(""),
        ProgramError::Tables => head.u8(3).text(""),
        ProgramError::Import { module, name } => {
            head.u8(4).text(shortened(module)).text(shortened(name))
        }
        ProgramError::Proposal(proposal) => head.u8(6).text(proposal.name()),
        // The parent finds the other reasons before it starts a compiler, or they are not about the
        // program.
        other => head.u8(5).text(shortened(&other.to_string())),
    }
}

pub(super) fn decode_unfit(mut fields: Fields<'_>) -> Result<ProgramError, Malformed> {
    let tag = fields.u8()?;
    let text = fields.text(REASON_BYTES_MAX)?.to_owned();
    let error = match tag {
        0 => ProgramError::Invalid(text),
        1 => ProgramError::ImportType(text),
        2 => ProgramError::NoStart,
        3 => ProgramError::Tables,
        4 => ProgramError::Import {
            module: text,
            name: fields.text(REASON_BYTES_MAX)?.to_owned(),
        },
        5 => ProgramError::NoCompiler(text),
        6 => {
            let mut all = Proposal::ALL.into_iter();
            ProgramError::Proposal(all.find(|known| known.name() == text).ok_or(Malformed)?)
        }
        _ => return Err(Malformed),
    };
    fields.end()?;
    Ok(error)
}

/// Appends the result of a task. If the output is too large for a frame, appends a failure instead.
/// A large output is not copied but returned, and must be written next.
pub(super) fn push_result<'a>(
    to: &mut Outgoing,
    sequence: u64,
    result: &'a Result<Ended, Failure>,
) -> Vec<&'a [u8]> {
    let failure = match result.as_ref().map(|ended| push_done(to, sequence, ended)) {
        Ok(Ok(rest)) => return rest,
        Ok(Err(error)) => &Failure::Host(format!("failed to return its output: {error}")),
        Err(failure) => failure,
    };
    push_failed(to, sequence, failure).expect("a short reason is never too large");
    Vec::new()
}

fn push_done<'a>(
    to: &mut Outgoing,
    sequence: u64,
    ended: &'a Ended,
) -> Result<Vec<&'a [u8]>, TooLarge> {
    let written = &ended.written;
    let (tag, code) = match ended.exit {
        Exit::Code(code) => (0, code),
        Exit::Trap => (1, 0),
        Exit::OutOfFuel => (2, 0),
        Exit::OutputLimit => (3, 0),
    };
    let mut head = Head::default()
        .u64(sequence)
        .u8(tag)
        .u32(code.cast_unsigned())
        .u64(ended.fuel.0);
    head = head.u64(u64::try_from(ended.took.as_nanos()).unwrap_or(u64::MAX));
    head = head
        .u64(written.stdout.len() as u64)
        .u64(written.stderr.len() as u64)
        .u32(written.files.len() as u32);
    head = written.files.iter().fold(head, |head, file| {
        head.u64(file.bytes.len() as u64).text(&file.path)
    });
    let files = written.files.iter().map(|file| file.bytes.as_slice());
    let bulk = [written.stdout.as_slice(), written.stderr.as_slice()]
        .into_iter()
        .chain(files);
    to.push_parts(kind::DONE, &head, bulk)
}

fn push_failed(to: &mut Outgoing, sequence: u64, failure: &Failure) -> Result<(), TooLarge> {
    let (tag, why) = match failure {
        &Failure::Load(LoadError::Program(ProgramError::Memory { needs, allowed })) => {
            return push_memory_failure(to, sequence, FAILED_MEMORY, needs, allowed);
        }
        &Failure::Load(LoadError::Program(ProgramError::Files { files, allowed })) => {
            return push_memory_failure(to, sequence, FAILED_FILES, files, allowed);
        }
        Failure::StackExhausted => (0, String::new()),
        Failure::Host(why) => (1, why.clone()),
        Failure::Panicked(why) => (2, why.clone()),
        // The parent itself checks deadlines and loads programs, so a runner never reports these.
        other => (1, other.to_string()),
    };
    to.push(
        kind::FAILED,
        &Head::default().u64(sequence).u8(tag).text(shortened(&why)),
        &[],
    )
    .map(drop)
}

/// Appends a failure because the task needs more memory than it may have.
fn push_memory_failure(
    to: &mut Outgoing,
    sequence: u64,
    tag: u8,
    needs: u64,
    allowed: u64,
) -> Result<(), TooLarge> {
    to.push(
        kind::FAILED,
        &Head::default()
            .u64(sequence)
            .u8(tag)
            .u64(needs)
            .u64(allowed),
        &[],
    )
    .map(drop)
}

fn decode_memory_failure(mut fields: Fields<'_>, tag: u8) -> Result<Failure, Malformed> {
    let needs = fields.u64()?;
    let allowed = fields.u64()?;
    fields.end()?;
    let files = ProgramError::Files {
        files: needs,
        allowed,
    };
    let error = if tag == FAILED_FILES {
        files
    } else {
        ProgramError::Memory { needs, allowed }
    };
    Ok(LoadError::Program(error).into())
}

pub(super) fn decode_failed(mut fields: Fields<'_>, expected: u64) -> Result<Failure, Malformed> {
    let sequence = fields.u64()?;
    let tag = fields.u8()?;
    if sequence != expected {
        return Err(Malformed);
    }
    if tag == FAILED_MEMORY || tag == FAILED_FILES {
        return decode_memory_failure(fields, tag);
    }
    let why = read_reason(fields)?;
    match tag {
        0 => Ok(Failure::StackExhausted),
        1 => Ok(Failure::Host(why)),
        2 => Ok(Failure::Panicked(why)),
        _ => Err(Malformed),
    }
}

/// What a child claims about a finished task. The bytes that the task wrote follow in the order of
/// these fields.
pub(super) struct Done {
    exit: Exit,
    fuel: Fuel,
    took: Duration,
    stdout: u64,
    stderr: u64,
    files: Vec<(String, u64)>,
}

/// Checks a child's claim about the task number `expected`, which wrote `bytes` bytes in total.
///
/// A claim is malformed if no honest runner could make it: more fuel than the limit, "out of fuel"
/// with fuel left, unsorted files, or lengths that do not add up.
pub(super) fn decode_done(
    mut fields: Fields<'_>,
    bytes: usize,
    expected: u64,
    limits: &TaskLimits,
) -> Result<Done, Malformed> {
    let sequence = fields.u64()?;
    let tag = fields.u8()?;
    let code = fields.u32()?.cast_signed();
    let exit = match (tag, code) {
        (0, code) => Exit::Code(code),
        (1, 0) => Exit::Trap,
        (2, 0) => Exit::OutOfFuel,
        (3, 0) => Exit::OutputLimit,
        _ => return Err(Malformed),
    };
    let fuel = Fuel(fields.u64()?);
    if sequence != expected
        || fuel > limits.fuel
        || (exit == Exit::OutOfFuel && fuel != limits.fuel)
    {
        return Err(Malformed);
    }
    let took = Duration::from_nanos(fields.u64()?);
    let stdout = fields.u64()?;
    let stderr = fields.u64()?;
    let count = fields.count(FILE_FIELDS_BYTES)?;
    if count > limits::TREE_FILES_MAX {
        return Err(Malformed);
    }
    let mut files = Vec::with_capacity(count);
    for _ in 0..count {
        let len = fields.u64()?;
        files.push((fields.text(limits::PATH_BYTES_MAX)?.to_owned(), len));
    }
    fields.end()?;
    // Honest runners sort the files. Replicas are compared byte by byte.
    let sorted = files.windows(2).all(|pair| pair[0].0 < pair[1].0);
    let sum = files
        .iter()
        .map(|(_, len)| *len)
        .chain([stdout, stderr])
        .try_fold(0, u64::checked_add);
    if sum != Some(bytes as u64) || !sorted {
        return Err(Malformed);
    }
    Ok(Done {
        exit,
        fuel,
        took,
        stdout,
        stderr,
        files,
    })
}

impl Done {
    /// Computes the outcome from the bytes that follow. `take` receives the given number of them;
    /// its second argument says whether they are a file.
    pub(super) fn into_executed<E: From<Malformed>>(
        self,
        limits: &TaskLimits,
        mut take: impl FnMut(u64, bool) -> Result<OutputData, E>,
    ) -> Result<Executed<OutputData>, E> {
        let stdout = take(self.stdout, false)?;
        let stderr = take(self.stderr, false)?;
        let mut file = |(path, len)| {
            Ok::<_, E>(CollectedFile {
                path,
                bytes: take(len, true)?,
            })
        };
        let files = self
            .files
            .into_iter()
            .map(&mut file)
            .collect::<Result<_, E>>()?;
        let written = Written {
            stdout,
            stderr,
            files,
        };
        let ended = Ended {
            exit: self.exit,
            fuel: self.fuel,
            written,
            took: self.took,
        };
        let executed = ended.limited_to(limits.output).hash();
        // An honest runner has applied the same rules and arrived at the same exit.
        if executed.outcome.exit == self.exit {
            Ok(executed)
        } else {
            Err(Malformed.into())
        }
    }
}

#[cfg(test)]
mod tests {
    use super::super::frame::{HEADER_BYTES, Header};
    use super::*;

    const LIMITS: TaskLimits = TaskLimits {
        fuel: Fuel(100),
        memory: 0,
        output: 10,
        wall_ms: 0,
    };

    fn ended(exit: Exit, fuel: u64, stdout: &[u8], files: &[&str]) -> Ended {
        let files = files
            .iter()
            .map(|path| CollectedFile {
                path: (*path).into(),
                bytes: b"f".to_vec(),
            })
            .collect();
        let written = Written {
            stdout: stdout.to_vec(),
            stderr: b"e".to_vec(),
            files,
        };
        Ended {
            exit,
            fuel: Fuel(fuel),
            written,
            took: Duration::from_nanos(3),
        }
    }

    fn round_trip(result: &Result<Ended, Failure>, expected: u64) -> Result<Executed, Malformed> {
        let mut outgoing = Outgoing::default();
        push_result(&mut outgoing, 5, result);
        let header = Header::decode(*outgoing.0.first_chunk().expect("a header"), 1 << 20)?;
        let (head, bulk) = outgoing.0[HEADER_BYTES..].split_at(header.head);
        assert_eq!(header.kind, kind::DONE);
        let done = decode_done(Fields(head), bulk.len(), expected, &LIMITS)?;
        let mut rest = bulk;
        let executed = done.into_executed(&LIMITS, |len, _| {
            let (bytes, behind) = rest.split_at_checked(len as usize).ok_or(Malformed)?;
            rest = behind;
            Ok::<_, Malformed>(OutputData::Inline(bytes.to_vec()))
        })?;
        Ok(executed.into_inline().expect("all output is in memory"))
    }

    #[test]
    fn an_outcome_survives_the_round_trip() {
        for exit in [Exit::Code(-3), Exit::Trap, Exit::OutputLimit] {
            let sent = ended(exit, 7, b"out", &["a", "b/c"]);
            let came = round_trip(&Ok(sent.clone()), 5).expect("an outcome");
            assert_eq!((came.took, came), (sent.took, sent.hash()));
        }
    }

    #[test]
    fn impossible_results_are_malformed() {
        let honest = || ended(Exit::Code(0), 7, b"out", &[]);
        assert_eq!(
            round_trip(&Ok(honest()), 6),
            Err(Malformed),
            "another task's"
        );
        assert_eq!(
            round_trip(&Ok(ended(Exit::Code(0), 101, b"", &[])), 5),
            Err(Malformed),
            "more fuel than it had"
        );
        assert_eq!(
            round_trip(&Ok(ended(Exit::OutOfFuel, 99, b"", &[])), 5),
            Err(Malformed),
            "fuel was left"
        );
        assert_eq!(
            round_trip(&Ok(ended(Exit::Code(0), 1, &[0; 10], &[])), 5),
            Err(Malformed),
            "too much output"
        );
        assert_eq!(
            round_trip(&Ok(ended(Exit::Code(0), 1, b"", &["b", "a"])), 5),
            Err(Malformed),
            "not sorted"
        );
        let mut dots = honest();
        dots.written.files.push(CollectedFile {
            path: "../x".into(),
            bytes: Vec::new(),
        });
        assert_eq!(round_trip(&Ok(dots), 5), Err(Malformed), "an invalid path");
    }

    #[test]
    fn a_long_reason_is_cut_between_characters() {
        let why = "ä".repeat(REASON_BYTES_MAX);
        let mut outgoing = Outgoing::default();
        push_result(&mut outgoing, 1, &Err(Failure::Host(why)));
        let failure = decode_failed(Fields(&outgoing.0[HEADER_BYTES..]), 1).expect("a failure");
        assert!(matches!(failure, Failure::Host(why) if why.len() == REASON_BYTES_MAX));
        assert!(decode_failed(Fields(&outgoing.0[HEADER_BYTES..]), 2).is_err());
    }

    #[test]
    fn reasons_to_reject_a_program_survive_the_round_trip() {
        let import = ProgramError::Import {
            module: "m".into(),
            name: "n".into(),
        };
        for error in [
            ProgramError::NoStart,
            ProgramError::Tables,
            ProgramError::Invalid("x".into()),
            ProgramError::Proposal(Proposal::Threads),
            import,
        ] {
            let mut outgoing = Outgoing::default();
            outgoing
                .push(kind::UNFIT, &encode_unfit(&error), b"")
                .expect("small");
            assert_eq!(decode_unfit(Fields(&outgoing.0[HEADER_BYTES..])), Ok(error));
        }
    }
}
