//! The program that a person names: built in, a file of WebAssembly, or a Python script.

use crate::{
    inputs::InputArgs,
    script::{Packages, Script},
    sources::require_local,
};
use futures::{StreamExt, stream};
use pocketmesh_api::blob::PUT_BLOB;
use pocketmesh_api::builtin::LIST_PROGRAMS;
use pocketmesh_api::{Blob, Builtin, Client};
use pocketmesh_cli::{outcome::Error, system::whole_file};
use pocketmesh_local::Module;
use pocketmesh_text::Limit;
use pocketmesh_types::BlobId;
use pocketmesh_types::limits::PROGRAM_BYTES_MAX;
use std::path::{Path, PathBuf};

/// On a command line, this precedes the name of a [`Builtin`].
pub const BUILTIN: &str = "builtin:";
const NATIVE: &str = "is a native program, not WebAssembly: run it on your own devices with \
                      `pocketmesh run --native -- COMMAND`, or build it for wasm32-wasip1";
const PROGRAM: Limit = Limit {
    bytes: PROGRAM_BYTES_MAX,
    of: "a program",
    remedy: "build it with optimisation, and strip it",
};

/// A built-in program, or a file that begins like a WebAssembly module.
#[derive(Debug)]
pub struct Program {
    /// The file's name without its extension.
    pub name: String,
    pub id: BlobId,
    pub module: Module,
    /// What the program runs, if it is a Python runtime that stands for a script.
    pub script: Option<Script>,
}

impl Program {
    /// Like [`read`](Self::read), but also accepts a Python script. `inputs` are the values of `-i`.
    pub fn read_or_script(
        path: &Path,
        what: &str,
        inputs: &[PathBuf],
        packages: Packages,
    ) -> Result<Self, Error> {
        require_local(path)?;
        if !Script::is_at(path) {
            return Self::read(path, what);
        }
        let script = Script::read(path, &InputArgs::new(inputs)?.files()?, packages)?;
        let runtime = Self::builtin(Builtin::Python(script.runtime));
        Ok(Self {
            name: stem(path),
            script: Some(script),
            ..runtime
        })
    }

    /// Reads and checks a program. `what` names it in errors: "the program" or "the reduce
    /// program".
    pub fn read(path: &Path, what: &str) -> Result<Self, Error> {
        require_local(path)?;
        if let Some(name) = path.to_str().and_then(|path| path.strip_prefix(BUILTIN)) {
            return builtin_named(name).map(Self::builtin);
        }
        let shown = path.display();
        if let Some(is) = what_else_it_names(path) {
            return Err(Error::usage(format!("{what} {shown} {is}")));
        }
        let bytes = whole_file::read(what, path, PROGRAM).map_err(|error| {
            if what == "the program" && may_name_model(path) {
                error.advise("`pocketmesh chat --model NAME` runs a language model")
            } else {
                error
            }
        })?;
        if let Some(is) = why_not_a_module(&bytes) {
            return Err(Error::usage(format!("{what} {shown} {is}")));
        }
        Ok(Self {
            name: stem(path),
            id: BlobId::of(&bytes),
            module: Module::Bytes(bytes),
            script: None,
        })
    }

    fn builtin(builtin: Builtin) -> Self {
        Self {
            name: builtin.name().into(),
            id: builtin.id(),
            module: Module::Builtin(builtin),
            script: None,
        }
    }

    /// Whether it may look for files of its owner. Our own programs, except for Python, open only
    /// what their arguments name, and fail without it.
    pub fn may_search(&self) -> bool {
        matches!(
            self.module,
            Module::Bytes(_) | Module::Builtin(Builtin::Python(_))
        )
    }

    /// The files that make up the program which was read from `path`.
    pub fn files(&self, path: &Path) -> Vec<PathBuf> {
        match (&self.script, &self.module) {
            (Some(script), _) => script.files.iter().map(|file| file.path.clone()).collect(),
            (None, Module::Builtin(_)) => Vec::new(),
            (None, _) => vec![path.into()],
        }
    }

    /// Uploads the program, unless the daemon has it built in.
    pub async fn upload(&self, client: &Client) -> Result<Blob, Error> {
        if let Module::Builtin(_) = self.module
            && let Ok(listed) = client.call(LIST_PROGRAMS, ()).await
            && let Some(same) = listed.iter().find(|program| program.id == self.id)
        {
            return Ok(Blob {
                id: same.id,
                len: same.len,
            });
        }
        let chunks = stream::iter([Ok(self.module.to_vec().into())]);
        Ok(client.call(PUT_BLOB, chunks.boxed()).await?)
    }
}

/// The built-in program of this name, which lacks [`BUILTIN`].
pub fn builtin_named(name: &str) -> Result<Builtin, Error> {
    let found = Builtin::all().find(|builtin| builtin.name() == name);
    found.ok_or_else(|| {
        Error::usage(format!(
            "there is no built-in program `{name}`: `pocketmesh programs` lists them"
        ))
    })
}

fn stem(path: &Path) -> String {
    path.file_stem().unwrap_or_default().display().to_string()
}

/// Explains a name that means something else than a file of WebAssembly.
fn what_else_it_names(path: &Path) -> Option<String> {
    if Script::is_at(path) {
        return Some("is a Python script: here, name a WebAssembly program".into());
    }
    let name = path
        .to_str()
        .filter(|name| !name.contains('/') && !path.exists())?;
    let folders = std::env::var_os("PATH").unwrap_or_default();
    let is_command = std::env::split_paths(&folders).any(|folder| folder.join(name).is_file());
    if matches!(name, "python" | "python3") {
        Some("is not a file: name the script itself, as in `pocketmesh run task.py`".into())
    } else if is_command {
        Some(NATIVE.into())
    } else {
        let is_builtin = Builtin::all().any(|builtin| builtin.name() == name);
        is_builtin.then(|| format!("is not a file: write {BUILTIN}{name} for the built-in one"))
    }
}

/// Ollama's `run` takes the name of a model, such as `mistral` or `llama3.2`.
fn may_name_model(path: &Path) -> bool {
    let name = path.to_string_lossy();
    let mut endings = name.split('.').skip(1);
    let has_extension = endings.any(|it| it.starts_with(char::is_alphabetic));
    !has_extension && !name.contains('/') && !path.exists()
}

/// Explains what `bytes` are if they are no WebAssembly core module; `None` if they are.
fn why_not_a_module(bytes: &[u8]) -> Option<&'static str> {
    let starts_as_text = || bytes.iter().find(|byte| !byte.is_ascii_whitespace()) == Some(&b'(');
    match bytes {
        [] => Some("is empty: build it again"),
        [0, b'a', b's', b'm', 1, 0, 0, 0, ..] => None,
        [0, b'a', b's', b'm', _, _, 1, 0, ..] => Some(
            "is a WebAssembly component, not a module: build it for wasm32-wasip1 (WASI preview 1)",
        ),
        [0, b'a', b's', b'm', ..] => {
            Some("has an unknown WebAssembly version: build it for wasm32-wasip1 (WASI preview 1)")
        }
        [0x7f, b'E', b'L', b'F', ..] | [b'#', b'!', ..] => Some(NATIVE),
        _ if starts_as_text() => {
            Some("is WebAssembly text: convert it to a module with `wat2wasm` first")
        }
        _ => Some("is not WebAssembly: build it for wasm32-wasip1 (WASI preview 1)"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_core_module_is_accepted() {
        assert_eq!(why_not_a_module(b"\0asm\x01\0\0\0rest"), None);
        let others: [(&[u8], &str); 8] = [
            (b"", "is empty"),
            (b"\0asm\x0d\0\x01\0", "component"),
            (b"\0asm\x02\0\0\0", "version"),
            (b"\0asm", "version"),
            (b"\x7fELF\x02", "native program"),
            (b"\n  (module)", "wat2wasm"),
            (b"#!/bin/sh", "--native"),
            (b"text", "is not WebAssembly"),
        ];
        for (bytes, expected) in others {
            assert!(
                why_not_a_module(bytes).is_some_and(|is| is.contains(expected)),
                "{expected}"
            );
        }
    }
}
