//! Refuses inputs that cannot become tasks before they are uploaded, as far as a glance shows. The
//! daemon finds the rest while it splits.

use crate::sources::Source;
use pocketmesh_api::{Client, Refusal, Split, status::GET_STATUS};
use pocketmesh_cli::{outcome::Error, system::whole_file};
use pocketmesh_text::{Fault, Format, Limit};
use pocketmesh_types::limits::{BLOB_BYTES_MAX, TASKS_PER_JOB_MAX};
use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, Read};
use std::os::unix::fs::FileExt;

/// How much is searched for a line end at a time.
const WINDOW_BYTES: u64 = 64 << 10;
/// Less is uploaded without asking for the quota, which would take about as long. *Guess*.
const UNASKED_BYTES_MAX: u64 = 16 << 20;

/// What one task may read on its standard input.
pub const TASK_INPUT: Limit = Limit {
    bytes: BLOB_BYTES_MAX,
    of: "the input of one task",
    remedy: "cut it into smaller parts with `run --split`",
};

/// The same for a command, which can also read files of any size.
const NATIVE_INPUT: Limit = Limit {
    remedy: "give the task the file with --send, or cut it into parts with --split",
    ..TASK_INPUT
};

/// Checks the sources whose length is known.
pub fn check(sources: &[Source], split: Split, is_native: bool) -> Result<(), Error> {
    let limit = if is_native { NATIVE_INPUT } else { TASK_INPUT };
    if let Split::Files(count) | Split::Tar(count) = split {
        for group in sources.chunks(usize::try_from(count).unwrap_or(usize::MAX)) {
            let len = group.iter().filter_map(Source::len).sum();
            whole_file::check("the files from", group[0].shown(), len, limit)?;
        }
    }
    let mut tasks = 0;
    for source in sources {
        let (Source::File(path), Some(len)) = (source, source.len()) else {
            continue;
        };
        let cannot = |error| source.cannot_read(&error);
        match split {
            Split::File | Split::Files(_) | Split::Tar(_) => {
                whole_file::check("the input", path.display(), len, limit)?
            }
            Split::Bytes(size) => {
                whole_file::check("a part of", path.display(), len.min(size), TASK_INPUT)?;
                tasks += len.div_ceil(size);
                let max = TASKS_PER_JOB_MAX.into();
                if tasks > max {
                    let refusal = Error::usage(Refusal::TooManyTasks { tasks, max });
                    return Err(refusal.at(&source.shown()));
                }
            }
            Split::Lines(_) | Split::Records(_) | Split::RawLines(_) | Split::Block(_) => {
                let file = File::open(path).map_err(cannot)?;
                if !matches!(split, Split::RawLines(_))
                    && let Some(format) = format_of(&file).map_err(cannot)?
                {
                    let fault = Fault::Packed(format);
                    return Err(Error::usage(format!(
                        "cannot split {}: {fault}",
                        path.display()
                    )));
                }
                if has_long_line(&file, len, BLOB_BYTES_MAX).map_err(cannot)? {
                    return Err(long_line(source));
                }
            }
        }
    }
    Ok(())
}

/// Fails if the files cannot fit into the daemon's store together.
pub async fn check_room(client: &Client, files: impl Iterator<Item = Source>) -> Result<(), Error> {
    let lens = files.filter_map(|file| Some((file.shown(), file.len()?)));
    // A file that is named twice is stored once.
    let lens: BTreeMap<String, u64> = lens.collect();
    let bytes: u64 = lens.values().sum();
    let largest = lens.iter().max_by_key(|(_, len)| **len);
    let Some((largest, _)) = largest.filter(|_| bytes > UNASKED_BYTES_MAX) else {
        return Ok(());
    };
    let room = match client.call(GET_STATUS, ()).await {
        // A custodian shows its status to no guest, and limits the upload itself.
        Err(_) if client.custodian().is_some() => return Ok(()),
        status => status?.storage.quota,
    };
    if bytes <= room {
        return Ok(());
    }
    Err(Error::failed(format!(
        "with {largest} the input has {} MiB, but the daemon can store only {} MiB: raise \
         `storage.quota`, free some disk space, or divide the input among several jobs",
        bytes.div_ceil(1 << 20),
        room >> 20
    )))
}

/// The error for a source with a line that no task could read.
pub fn long_line(source: &Source) -> Error {
    Error::usage(format!(
        "cannot split {}: it has a line of more than {} GiB, the limit for the input of one task: \
         use --split bytes=SIZE",
        source.shown(),
        BLOB_BYTES_MAX >> 30
    ))
}

/// The place of the last line end in `bytes`.
pub fn last_line_end(bytes: &[u8]) -> Option<usize> {
    memchr::memrchr2(b'\n', b'\r', bytes)
}

fn format_of(file: &File) -> io::Result<Option<Format>> {
    let mut head = Vec::new();
    file.take(Format::HEAD_BYTES as u64)
        .read_to_end(&mut head)?;
    Ok(Format::of(&head))
}

/// Jumps `max` bytes ahead from the start of a line, and searches backwards for the start of
/// another. So it reads next to nothing of a file with ordinary lines.
fn has_long_line(file: &File, len: u64, max: u64) -> io::Result<bool> {
    let mut window = Vec::new();
    let mut line_start = 0;
    let mut end = max;
    while len - line_start > max {
        if end == line_start {
            return Ok(true);
        }
        let start = end.saturating_sub(WINDOW_BYTES).max(line_start);
        window.resize((end - start) as usize, 0);
        file.read_exact_at(&mut window, start)?;
        end = start;
        if let Some(at) = last_line_end(&window) {
            line_start = start + at as u64 + 1;
            end = line_start + max;
        }
    }
    Ok(false)
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::io::Write;

    #[test]
    fn a_long_line_is_found_wherever_it_is() {
        for (text, is_found) in [
            ("abc\nabc\rabcd", false),
            ("abcd\n", true),
            ("a\nb\nc\nabcd\nd\n", true),
            ("a\nb\nabcde", true),
        ] {
            let mut file = tempfile::tempfile().expect("a file");
            file.write_all(text.as_bytes()).expect("written");
            let found = has_long_line(&file, text.len() as u64, 4).expect("read");
            assert_eq!(found, is_found, "{text:?}");
        }
    }
}
