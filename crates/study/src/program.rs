//! Runs a researcher's program for one unit after another, so that none can affect the next.
//! specs/studies.md §4.

use crate::{
    network,
    terms::{Embedding, Program},
};
use base64::{Engine, prelude::BASE64_STANDARD};
use pocketmesh_types::tree;
use std::{collections::BTreeMap, time::Duration};

const MODEL: &str = "model";
/// A runner keeps what such a program has read of one input for the next.
const READ_AHEAD: &[u8] = b"pocketmesh_read_ahead";

pub type Files = BTreeMap<String, Vec<u8>>;

/// Starts runners that share nothing with jobs, and store nothing. Errors are for people.
pub trait Sandbox: Send + Sync {
    /// Returns when the program is compiled.
    fn program(&self, program: &Program, files: Files) -> Result<Box<dyn Runner>, String>;
    fn embedder(&self, embedding: &Embedding) -> Result<Box<dyn Runner>, String>;
}

/// Its process ends when it is dropped.
pub trait Runner {
    /// The standard output of a fresh instance. All runs have the same seed and the same clock.
    fn run(&mut self, input: Vec<u8>, within: Duration) -> Result<Vec<u8>, Fault>;
}

#[derive(Debug, thiserror::Error)]
pub enum Fault {
    #[error("it takes too long")]
    Late,
    /// The runner may have to start again.
    #[error("{0}")]
    Lost(String),
    #[error("{0}")]
    Failed(String),
}

pub fn encode(bytes: &[u8]) -> String {
    BASE64_STANDARD.encode(bytes)
}

pub fn files(program: &Program) -> Result<Files, String> {
    let decode = |(path, text): (&String, &String)| match BASE64_STANDARD.decode(text) {
        Ok(bytes) if bytes.windows(READ_AHEAD.len()).any(|it| it == READ_AHEAD) => {
            Err("a study's program may not read ahead".into())
        }
        Ok(bytes) if tree::is_path(path) && path != MODEL => Ok((path.clone(), bytes)),
        _ => Err(format!("the program's file {path:.100} is invalid")),
    };
    program.files.iter().map(decode).collect()
}

/// A program whose runner is warm before each unit.
pub struct Warm {
    runner: Box<dyn Runner>,
    unit_time: Duration,
    length: usize,
}

impl Warm {
    /// Before it sees any data, the program has to show that it can start again in time.
    pub fn start(sandbox: &dyn Sandbox, program: &Program, model: &[f32]) -> Result<Self, String> {
        let mut files = files(program)?;
        files.insert(MODEL.into(), network::to_bytes(model));
        let mut runner = sandbox.program(program, files)?;
        let unit_time = Duration::from_millis(program.unit_ms);
        match runner.run(Vec::new(), unit_time / 2) {
            Err(Fault::Late) => {
                Err("without input, the program takes more than half of unit_time".into())
            }
            Err(Fault::Lost(why)) => Err(why),
            _ => Ok(Self {
                runner,
                unit_time,
                length: program.length,
            }),
        }
    }

    /// The error never leaves this device.
    pub fn vector(&mut self, rows: Vec<u8>) -> Result<Vec<f32>, String> {
        let output = self.runner.run(rows, self.unit_time).map_err(|fault| {
            if !matches!(fault, Fault::Failed(_)) {
                // Otherwise the next unit would lose its time to this one's fault.
                let _ = self.runner.run(Vec::new(), 20 * self.unit_time);
            }
            fault.to_string()
        })?;
        let text = String::from_utf8_lossy(&output);
        let words = text
            .split(|it: char| it.is_whitespace() || ",[]".contains(it))
            .filter(|it| !it.is_empty());
        let numbers: Option<Vec<f32>> = words
            .take(self.length + 1)
            .map(|it| it.parse().ok().filter(|it: &f32| it.is_finite()))
            .collect();
        numbers.filter(|it| it.len() == self.length).ok_or_else(|| {
            format!(
                "it printed `{:.80}` instead of {} numbers",
                text.trim(),
                self.length
            )
        })
    }
}
