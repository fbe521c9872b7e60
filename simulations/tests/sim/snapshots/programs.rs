//! The real git and SQLite, which write into the home folder and check what comes back.

use parking_lot::Mutex;
use std::{
    fs,
    io::{BufRead, BufReader, Write},
    path::Path,
    process::{Child, Command, Stdio},
};

pub const DATABASE: &str = "notes.db";
pub const REPOSITORY: &str = "code";

/// Whether a path in the home folder is the database or one of its logs.
pub fn is_of_database(path: &Path) -> bool {
    path.to_str().is_some_and(|it| it.starts_with(DATABASE))
}

/// All but `Check` add a row.
#[derive(Debug, Clone, Copy)]
pub enum Verb {
    /// The database stays open.
    Insert,
    /// The log moves into the database first.
    Checkpoint,
    Close,
    Check,
}

/// One Python serves all histories, because it is slow to start.
pub struct Sqlite(Mutex<Child>);

impl Sqlite {
    pub fn start() -> Self {
        let python = Command::new("python3")
            .args(["-c", include_str!("database.py")])
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .spawn();
        Self(Mutex::new(python.expect("this test needs python3")))
    }

    /// Returns the number of rows afterwards.
    pub fn tell(&self, verb: Verb, home: &Path) -> u64 {
        let mut python = self.0.lock();
        let verb = format!("{verb:?}").to_lowercase();
        let input = python.stdin.as_mut().unwrap();
        writeln!(input, "{verb} {}", home.join(DATABASE).display()).unwrap();
        let output = BufReader::new(python.stdout.as_mut().unwrap());
        let answer = output.lines().next().unwrap().unwrap();
        answer
            .parse()
            .unwrap_or_else(|_| panic!("SQLite: {answer}"))
    }
}

impl Drop for Sqlite {
    fn drop(&mut self) {
        // Waiting closes its input, which ends it.
        drop(self.0.get_mut().wait());
    }
}

fn git(home: &Path, command: &str) {
    // Neither the user's settings nor the variables of a hook may reach it.
    let output = Command::new("git")
        .env_clear()
        .envs(std::env::var_os("PATH").map(|path| ("PATH", path)))
        .env("GIT_CONFIG_NOSYSTEM", "1")
        .env("GIT_DIR", ".git")
        .env("GIT_AUTHOR_DATE", "1700000000 +0000")
        .env("GIT_COMMITTER_DATE", "1700000000 +0000")
        .args(["-c", "user.name=test", "-c", "user.email=test@example.org"])
        .args(["-c", "maintenance.auto=false"])
        .args(command.split(' '))
        .current_dir(home.join(REPOSITORY))
        .output()
        .expect("this test needs git");
    assert!(output.status.success(), "git {command}: {output:?}");
}

/// Every second commit packs the repository, which deletes its loose files.
pub fn commit(home: &Path) {
    if fs::create_dir(home.join(REPOSITORY)).is_ok() {
        git(home, "init --template=");
    }
    let file = home.join(REPOSITORY).join("text");
    let text = fs::read_to_string(&file).unwrap_or_default() + "x";
    fs::write(file, &text).unwrap();
    git(home, "add text");
    git(home, "commit -m more");
    if text.len().is_multiple_of(2) {
        git(home, "repack -adn");
        git(home, "pack-refs --all");
    }
}

pub fn check_repository(home: &Path) {
    git(home, "fsck --full --strict");
}
