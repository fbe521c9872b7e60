//! Moves an identity to another data folder.
//!
//! An exported key is one line of text, so that it fits into a password manager: [`LABEL`], the
//! network, the peer's id, and the seed in hexadecimal. The id shows if the seed was mistyped.

use super::{Home, InitError, InitOptions, KeyError, Seed};
use pocketmesh_store::FolderLock;
use std::fmt::Write;
use std::fs::File;
use std::io::Read;
use std::path::Path;
use zeroize::Zeroizing;

const LABEL: &str = "pocketmesh-secret-key-1";
/// More than the longest line. A buffer of this size never moves, so it leaves no copy behind.
const LINE_BYTES_MAX: usize = 512;

impl Home {
    /// Writes the identity to a new file that only its owner can read.
    pub fn export_key(&self, path: &Path) -> Result<(), KeyError> {
        let seed = self.seed()?;
        let mut line = Zeroizing::new(String::with_capacity(LINE_BYTES_MAX));
        let secret = Zeroizing::new(hex::encode(seed.bytes()));
        // Writing to a string cannot fail.
        let _ = writeln!(
            line,
            "{LABEL} {} {} {}",
            self.config.network,
            seed.peer(),
            *secret
        );
        super::key::write_secret(path, line.as_bytes())
    }

    /// Creates a peer in `dir` with the identity and the network of an exported key.
    pub fn import_key(dir: &Path, path: &Path) -> Result<Self, InitError> {
        let mut line = Zeroizing::new(Vec::with_capacity(LINE_BYTES_MAX));
        File::open(path)
            .and_then(|file| file.take(LINE_BYTES_MAX as u64).read_to_end(&mut line))
            .map_err(|error| KeyError::Io(path.into(), error))?;
        let (network, seed) = parse(&line).ok_or_else(|| KeyError::NotExported(path.into()))?;
        let options = InitOptions {
            network: Some(network.into()),
        };
        Self::check_new(dir, &options)?;
        Self::create(&FolderLock::acquire(dir.to_owned())?, options, &seed)
    }
}

fn parse(line: &[u8]) -> Option<(&str, Seed)> {
    let words: Vec<_> = str::from_utf8(line).ok()?.split_whitespace().collect();
    let [LABEL, network, peer, secret] = words[..] else {
        return None;
    };
    let seed = Seed::from_hex(secret)?;
    (seed.peer().to_string() == peer).then_some((network, seed))
}
