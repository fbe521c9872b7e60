//! Reads the lines of a file, of standard input or of a blob, however they were saved.

use futures::StreamExt;
use pocketmesh_api::{Chunks, Client, blob::GET_BLOB};
use pocketmesh_cli::outcome::Error;
use pocketmesh_jobs::sources::Source;
use pocketmesh_text::{Items, Limit};
use std::fs::File;
use std::io::{self, BufReader, Read, Seek, Write};

/// A task has as much memory for its input and output.
const LINE: Limit = Limit {
    bytes: 16 << 20,
    of: "a text or a prompt",
    remedy: "give each one a line of its own, and shorten it",
};

/// The lines of a source that are not blank.
pub fn lines_of<R: Read>(source: &Source, bytes: R) -> Items<R> {
    Items::new(name(source), bytes, LINE)
}

/// What messages call a source.
pub fn name(source: &Source) -> String {
    match source {
        Source::Stdin => "standard input".into(),
        _ => source.shown(),
    }
}

/// The bytes of a source, as they are stored. A blob must have been fetched.
pub async fn open(client: &Client, source: &Source) -> Result<Box<dyn Read + Send>, Error> {
    Ok(match source {
        Source::Stdin => Box::new(io::stdin()),
        Source::File(path) => {
            Box::new(File::open(path).map_err(|error| source.cannot_read(&error))?)
        }
        Source::Blob(blob) => Box::new(spool(client.call(GET_BLOB, *blob).await?).await?),
    })
}

/// Whether the lines that a task would see are the items already, so that the job can name the
/// file. `false` after an error too, which the next reading reports.
pub fn is_clean_file(source: &Source) -> bool {
    let Source::File(path) = source else {
        return false;
    };
    let compare = || {
        let mut stored = BufReader::new(File::open(path)?);
        for item in lines_of(source, File::open(path)?) {
            let text = item.map_err(io::Error::other)?.text;
            let mut line = Vec::new();
            let mut next = (&mut stored).take(text.len() as u64 + 1);
            next.read_to_end(&mut line)?;
            if line.trim_suffix(b"\n") != text.as_bytes() {
                return Ok(false);
            }
        }
        io::Result::Ok(stored.read(&mut [0])? == 0)
    };
    source.len().is_some() && compare().unwrap_or(false)
}

/// Writes a download to a file without a name, which is ready to be read.
pub async fn spool(mut chunks: Chunks) -> Result<File, Error> {
    let write = async {
        let mut file = tempfile::tempfile()?;
        while let Some(chunk) = chunks.next().await {
            file.write_all(&chunk?)?;
        }
        file.rewind()?;
        io::Result::Ok(file)
    };
    write.await.map_err(|error| {
        Error::failed(format!(
            "cannot copy from the daemon to a temporary file: {error}; TMPDIR names the folder"
        ))
    })
}
