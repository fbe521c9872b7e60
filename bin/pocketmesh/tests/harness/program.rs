//! Runs the binary in a folder of its own.

use crate::rig::BINARY;
use pocketmesh_home::Home;
use std::ffi::OsStr;
use std::path::{Path, PathBuf};
use std::process::{Command, Output, Stdio};

/// A temporary folder, with a data folder in it.
pub struct Place {
    folder: tempfile::TempDir,
    /// The data folder, relative to the folder.
    home: &'static str,
    /// `None` if the cache is `.cache` in the folder.
    cache: Option<PathBuf>,
}

/// The output and exit code of a command.
#[derive(Debug)]
pub struct Ended {
    pub code: i32,
    pub stdout: String,
    pub stderr: String,
}

/// The smallest WebAssembly module.
pub const MODULE: &[u8] = b"\0asm\x01\0\0\0";

/// The path of a guest program of this repository.
pub fn guest(name: &str) -> String {
    format!(
        "{}/../../crates/guests/wasm/{name}.wasm",
        env!("CARGO_MANIFEST_DIR")
    )
}

/// The value of `XDG_CACHE_HOME` with which a command finds this user's compiled programs.
pub fn shared_cache() -> PathBuf {
    let compiled = Home::shared_cache().expect("a home folder");
    let base = compiled.ancestors().nth(2);
    base.expect("it ends in pocketmesh/compiled").into()
}

/// The arguments of a command line. Each `{}` stands for the next value, which may have spaces.
pub fn typed<'a>(line: &'a str, values: &[&'a str]) -> Vec<&'a str> {
    let mut values = values.iter().copied();
    let fill = |word| match word {
        "{}" => values.next().expect("a value"),
        _ => word,
    };
    line.split(' ').map(fill).collect()
}

/// The items of a JSON list.
#[track_caller]
pub fn list(value: &serde_json::Value) -> &[serde_json::Value] {
    value.as_array().expect("a list")
}

/// The text of a JSON string.
#[track_caller]
pub fn text_of(value: &serde_json::Value) -> String {
    value.as_str().expect("a text").to_owned()
}

#[track_caller]
pub fn assert_contains(text: &str, part: &str) {
    assert!(text.contains(part), "{part:?} in {text}");
}

impl Place {
    /// A place that shares this user's compiled programs.
    pub fn new() -> Self {
        Self {
            cache: Some(shared_cache()),
            ..Self::cold()
        }
    }

    /// A place where nothing is compiled or downloaded yet.
    pub fn cold() -> Self {
        Self {
            folder: tempfile::tempdir().expect("a folder"),
            home: "home",
            cache: None,
        }
    }

    /// Gives the data folder another name.
    pub fn with_home(self, home: &'static str) -> Self {
        Self { home, ..self }
    }

    pub fn dir(&self) -> &Path {
        self.folder.path()
    }

    pub fn home(&self) -> PathBuf {
        self.path(self.home)
    }

    pub fn path(&self, name: &str) -> PathBuf {
        self.folder.path().join(name)
    }

    pub fn file(&self, name: &str, bytes: impl AsRef<[u8]>) -> String {
        let path = self.path(name);
        std::fs::create_dir_all(path.parent().expect("a folder")).expect("made");
        std::fs::write(&path, bytes).expect("written");
        path.display().to_string()
    }

    pub fn run(&self, args: &[&str]) -> Ended {
        let output = self.command(args).output().expect("it runs");
        Ended::from(output)
    }

    /// The same with one more variable.
    pub fn run_with(&self, variable: (&str, &str), args: &[&str]) -> Ended {
        Ended::from(
            self.command(args)
                .envs([variable])
                .output()
                .expect("it runs"),
        )
    }

    /// A function that runs `beginning`, followed by the words of a line.
    pub fn runner(&self, beginning: &[&str]) -> impl Fn(&str) -> Ended + use<'_> {
        let beginning: Vec<String> = beginning.iter().map(|&word| word.into()).collect();
        move |line: &str| {
            let words = beginning.iter().map(String::as_str).chain(line.split(' '));
            self.run(&Vec::from_iter(words))
        }
    }

    /// Runs a command that must succeed; returns its output.
    #[track_caller]
    pub fn ok(&self, args: &[&str]) -> String {
        self.run(args).succeeds().to_owned()
    }

    /// Runs a command line that is a wrong use, with an error that contains all `parts`.
    #[track_caller]
    pub fn refuses(&self, line: &str, parts: &[&str]) {
        self.run(&typed(line, &[])).fails(2, parts);
    }

    pub fn command(&self, args: &[&str]) -> Command {
        let mut command = self.program(BINARY);
        command.args(args);
        command
    }

    /// Any program, in this folder and with only the variables of this place.
    pub fn program(&self, program: impl AsRef<OsStr>) -> Command {
        let mut command = Command::new(program);
        command
            .env_clear()
            .env("POCKETMESH_HOME", self.home())
            .envs(self.cache.iter().map(|cache| ("XDG_CACHE_HOME", cache)))
            .env("HOME", self.folder.path());
        command.current_dir(self.folder.path()).stdin(Stdio::null());
        command
    }

    /// `None` if no daemon answers.
    pub fn uptime_ms(&self) -> Option<u64> {
        let status = self.run(&["--json", "status"]).stdout;
        serde_json::from_str::<serde_json::Value>(&status).ok()?["uptime_ms"].as_u64()
    }

    /// The names in the folder, sorted.
    pub fn names(&self) -> Vec<String> {
        names(self.folder.path())
    }
}

/// The names in a folder, sorted.
pub fn names(folder: &Path) -> Vec<String> {
    let entries = std::fs::read_dir(folder).expect("listed");
    let mut names: Vec<_> = entries
        .map(|entry| entry.expect("an entry").file_name().display().to_string())
        .collect();
    names.sort();
    names
}

impl From<Output> for Ended {
    fn from(output: Output) -> Self {
        Self {
            code: output.status.code().expect("an exit code"),
            stdout: String::from_utf8(output.stdout).expect("text"),
            stderr: String::from_utf8(output.stderr).expect("text"),
        }
    }
}

impl Ended {
    /// Asserts that the command failed with this code and printed one line that contains all
    /// `parts`.
    #[track_caller]
    pub fn fails(&self, code: i32, parts: &[&str]) {
        assert_eq!(self.code, code, "{self:?}");
        assert_eq!(self.stdout, "", "nothing on standard output");
        // On a busy machine, a command first says that it loads a runtime.
        let lines = self.stderr.lines();
        let lines = Vec::from_iter(lines.skip_while(|line| line.starts_with("loading ")));
        assert_eq!(lines.len(), 1, "one line: {}", self.stderr);
        assert!(lines[0].starts_with("error: "), "{self:?}");
        for part in parts {
            assert!(self.stderr.contains(part), "{part:?} in {:?}", self.stderr);
        }
    }

    /// Asserts that the command succeeded; returns its output.
    #[track_caller]
    pub fn succeeds(&self) -> &str {
        assert_eq!(self.code, 0, "{self:?}");
        &self.stdout
    }

    /// Asserts that the command succeeded; returns its output as JSON.
    #[track_caller]
    pub fn json(&self) -> serde_json::Value {
        serde_json::from_str(self.succeeds()).expect("JSON")
    }
}
