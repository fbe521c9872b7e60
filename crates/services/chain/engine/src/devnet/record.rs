//! The file from which a lasting devnet is built again: one line of JSON for each block.

use alloy_primitives::{Address, Bytes};
use serde::{Deserialize, Serialize};
use std::{
    fs::File,
    io::{self, Read, Write},
    path::Path,
};

/// What has made a block, and at which time.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Step {
    pub time: u64,
    #[serde(flatten)]
    pub change: Change,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Change {
    /// A signed transaction.
    Transaction(Bytes),
    /// An address has got a coin for gas.
    Funded(Address),
}

/// The open file.
#[derive(Debug)]
pub struct Record {
    file: File,
    /// The length of its whole lines.
    len: u64,
}

impl Record {
    /// Opens or creates the file, and returns its steps. A last line that a crash has cut short was
    /// never answered, and is dropped.
    pub fn open(path: &Path) -> io::Result<(Self, Vec<Step>)> {
        let mut file = File::options()
            .read(true)
            .append(true)
            .create(true)
            .open(path)?;
        file.try_lock()
            .map_err(|_| io::Error::other("another testnet uses it"))?;
        let mut bytes = Vec::new();
        file.read_to_end(&mut bytes)?;
        let len = bytes
            .iter()
            .rposition(|&byte| byte == b'\n')
            .map_or(0, |at| at + 1);
        let steps = serde_json::Deserializer::from_slice(&bytes[..len]).into_iter();
        let steps = steps.collect::<Result<_, _>>()?;
        let len = len as u64;
        Ok((Self { file, len }, steps))
    }

    /// Its length in bytes.
    pub fn bytes(&self) -> u64 {
        self.len
    }

    /// Returns when the step is on disk.
    pub fn append(&mut self, step: &Step) -> io::Result<()> {
        let line = serde_json::to_string(step)? + "\n";
        // A crash or a full disk may have left a part of a line.
        self.file.set_len(self.len)?;
        self.file.write_all(line.as_bytes())?;
        self.file.sync_data()?;
        self.len += line.len() as u64;
        Ok(())
    }
}
