//! A study file and its rows, as a trial has them.

use pocketmesh_study::{
    file::{Draft, Inputs, StudyFile},
    program::{Files, Runner, Sandbox, SandboxError},
    table::Table,
    terms::{Embedding, Program, Terms},
};
use pocketmesh_types::{PeerId, UnixTime};

pub struct NoSandbox;

impl Sandbox for NoSandbox {
    fn program(&self, _: &Program, _: Files) -> Result<Box<dyn Runner>, SandboxError> {
        unreachable!("these studies have no program")
    }

    fn embedder(&self, _: &Embedding) -> Result<Box<dyn Runner>, SandboxError> {
        unreachable!("these studies have no texts")
    }
}

/// For three holders.
pub fn draft(keys: &str) -> Draft {
    draft_for(3, keys)
}

pub fn draft_for(holders: u8, keys: &str) -> Draft {
    let inputs = Inputs {
        default_name: "sample".into(),
        researcher: PeerId([1; 32]),
        now: UnixTime(0),
        embedding: None,
        executable: None,
        test: None,
    };
    StudyFile::parse(&format!("holders = {holders}\n{keys}"))
        .and_then(|file| file.draft(inputs))
        .expect("the file is valid")
}

/// A first column `id` names persons.
pub fn table(terms: &Terms, rows: &str) -> Table {
    let file = tempfile::NamedTempFile::with_suffix(".csv").expect("there is a folder for it");
    std::fs::write(&file, rows).expect("the disk has room");
    let person = rows.starts_with("id,").then_some("id");
    Table::read(file.path(), &terms.columns, person).expect("the rows fit")
}
