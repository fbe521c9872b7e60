//! The file in which an identity moves to another data folder.
//!
//! An exported key is one line of text, so that it fits into a password manager: [`LABEL`], the
//! network, the peer's id, and the seed in hexadecimal. The id shows if the seed was mistyped.

use crate::{KeyError, Seed};
use std::fmt::Write;
use std::fs::File;
use std::io::Read;
use std::path::Path;
use zeroize::Zeroizing;

const LABEL: &str = "pocketmesh-secret-key-1";
/// More than the longest line, even in UTF-16. A buffer of this size never moves, so it leaves no
/// copy behind.
const LINE_BYTES_MAX: usize = 1024;

/// Writes an identity to a new file that only its owner can read.
pub(super) fn write(path: &Path, network: &str, seed: &Seed) -> Result<(), KeyError> {
    let mut line = Zeroizing::new(String::with_capacity(LINE_BYTES_MAX));
    let secret = Zeroizing::new(hex::encode(seed.bytes()));
    // Writing to a string cannot fail.
    let _ = writeln!(line, "{LABEL} {network} {} {}", seed.peer(), *secret);
    crate::key::write_secret(path, line.as_bytes())
}

/// Reads the network and the identity of an exported key.
pub(super) fn read(path: &Path) -> Result<(String, Seed), KeyError> {
    let mut line = Zeroizing::new(Vec::with_capacity(LINE_BYTES_MAX));
    File::open(path)
        .and_then(|file| file.take(LINE_BYTES_MAX as u64).read_to_end(&mut line))
        .map_err(|error| KeyError::Io(path.into(), error))?;
    let is_whole = line.len() < LINE_BYTES_MAX;
    let text = pocketmesh_text::clean(&line).map(Zeroizing::new);
    let text = text.ok().filter(|_| is_whole).unwrap_or_default();
    let (network, seed) = parse(&text).ok_or_else(|| KeyError::NotExported(path.into()))?;
    Ok((network.into(), seed))
}

fn parse(line: &str) -> Option<(&str, Seed)> {
    let words: Vec<_> = line.split_whitespace().collect();
    let [LABEL, network, peer, secret] = words[..] else {
        return None;
    };
    let seed = Seed::from_hex(secret)?;
    (seed.peer().to_string() == peer).then_some((network, seed))
}
