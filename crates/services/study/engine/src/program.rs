//! Runs a researcher's program for one unit after another, so that none can affect the next.
//! specs/protocol/studies.md §4.

use crate::{
    network,
    terms::{Embedding, Program, TermsError},
};
use base64::{Engine, prelude::BASE64_STANDARD};
use pocketmesh_types::{BlobId, size::Size, tree};
use std::{collections::BTreeMap, time::Duration};

const MODEL: &str = "model";
/// A runner keeps what such a program has read of one input for the next.
const READ_AHEAD: &[u8] = b"pocketmesh_read_ahead";

/// The bytes of a program's files, by their paths under `/in`.
pub type Files = BTreeMap<String, Vec<u8>>;

/// Starts runners that share nothing with jobs, and store nothing.
pub trait Sandbox: Send + Sync {
    /// Returns when the program is compiled.
    fn program(&self, program: &Program, files: Files) -> Result<Box<dyn Runner>, SandboxError>;
    /// A runner that embeds a text, as `embed.wasm --json` does.
    fn embedder(&self, embedding: &Embedding) -> Result<Box<dyn Runner>, SandboxError>;
}

/// A loaded program. Its process ends when it is dropped.
pub trait Runner {
    /// The standard output of a fresh instance. All runs have the same seed and the same clock.
    fn run(&mut self, input: Vec<u8>, within: Duration) -> Result<Vec<u8>, Fault>;
}

/// Why one run gave no vector. It may quote private data, so it never leaves this device.
#[derive(Debug, thiserror::Error)]
pub enum Fault {
    #[error("it takes too long")]
    Late,
    /// The runner may have to start again.
    #[error("{0}")]
    Lost(String),
    /// How the program has ended, and its last line of standard error.
    #[error("{0}")]
    Failed(String),
    #[error("it printed `{printed}` instead of {length} numbers")]
    Output { printed: String, length: usize },
    #[error(transparent)]
    Input(#[from] csv::Error),
}

/// Why this device cannot give a study a runner.
#[derive(Debug, thiserror::Error)]
pub enum SandboxError {
    #[error("the study needs {0} of memory: raise the setting `provide.memory`")]
    Memory(Size),
    #[error(
        "the study needs the model `{name:.64}` ({}): add it with `pocketmesh model add`",
        blob.short()
    )]
    Model { name: String, blob: BlobId },
    #[error("the study needs the Python of another release")]
    Runtime,
    /// The executor did not start, or did not compile the program.
    #[error("{0}")]
    Executor(Box<dyn std::error::Error + Send + Sync>),
}

/// Why a program is given no data.
#[derive(Debug, thiserror::Error)]
pub enum StartError {
    #[error(transparent)]
    Files(#[from] TermsError),
    #[error(transparent)]
    Sandbox(#[from] SandboxError),
    #[error("without input, the program takes more than half of unit_time")]
    Slow,
    #[error(transparent)]
    Run(Fault),
}

/// Fills the sandbox's cache, so that no round has to wait for the compiler.
pub(crate) fn compile(sandbox: &dyn Sandbox, program: &Program) -> Result<(), StartError> {
    sandbox.program(program, files(program)?)?;
    Ok(())
}

/// A file as the terms hold it.
pub fn encode(bytes: &[u8]) -> String {
    BASE64_STANDARD.encode(bytes)
}

/// Decodes and checks the files of a program.
pub fn files(program: &Program) -> Result<Files, TermsError> {
    let decode = |(path, text): (&String, &String)| match BASE64_STANDARD.decode(text) {
        Ok(bytes)
            if bytes
                .windows(READ_AHEAD.len())
                .any(|window| window == READ_AHEAD) =>
        {
            Err(TermsError::Rule("a study's program may not read ahead"))
        }
        Ok(bytes) if tree::is_path(path) && path != MODEL => Ok((path.clone(), bytes)),
        _ => Err(TermsError::ProgramFile { path: path.clone() }),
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
    pub fn start(
        sandbox: &dyn Sandbox,
        program: &Program,
        model: &[f32],
    ) -> Result<Self, StartError> {
        let mut files = files(program)?;
        files.insert(MODEL.into(), network::to_bytes(model));
        let mut runner = sandbox.program(program, files)?;
        let unit_time = Duration::from_millis(program.unit_ms);
        match runner.run(Vec::new(), unit_time / 2) {
            Err(Fault::Late) => Err(StartError::Slow),
            Err(fault @ Fault::Lost(_)) => Err(StartError::Run(fault)),
            _ => Ok(Self {
                runner,
                unit_time,
                length: program.length,
            }),
        }
    }

    /// Runs the program over the rows of one unit, which are CSV with a header.
    pub fn vector(&mut self, rows: Vec<u8>) -> Result<Vec<f32>, Fault> {
        let output = self.runner.run(rows, self.unit_time).inspect_err(|fault| {
            if !matches!(fault, Fault::Failed(_)) {
                // Otherwise the next unit would lose its time to this one's fault.
                let _ = self.runner.run(Vec::new(), 20 * self.unit_time);
            }
        })?;
        let text = String::from_utf8_lossy(&output);
        let words = text
            .split(|mark: char| mark.is_whitespace() || ",[]".contains(mark))
            .filter(|word| !word.is_empty());
        let numbers: Option<Vec<f32>> = words
            .take(self.length + 1)
            .map(|word| word.parse().ok().filter(|number: &f32| number.is_finite()))
            .collect();
        numbers
            .filter(|numbers| numbers.len() == self.length)
            .ok_or_else(|| Fault::Output {
                printed: format!("{:.80}", text.trim()),
                length: self.length,
            })
    }
}
