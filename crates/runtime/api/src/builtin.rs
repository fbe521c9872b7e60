//! The programs that are part of every daemon. A job may name their ids without an upload.
//!
//! The Python runtimes are packed. Only [`Builtin::open`] touches their bytes, so they cost a
//! device that runs no Python neither memory nor time.

use crate::endpoint::Endpoint;
use lzma_rust2::XzReader;
use pocketmesh_types::BlobId;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::io::Read;
use std::sync::{LazyLock, OnceLock};

/// The Python runtimes come first, beginning with the smallest.
pub const LIST_PROGRAMS: Endpoint<(), Vec<BuiltinProgram>> =
    Endpoint::get("/v1/programs", "List the built-in programs");

/// The name under which the programs for models find theirs in `/in`.
pub const MODEL_PATH: &str = "model";

/// A program that a job may name without an upload.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct BuiltinProgram {
    /// On a command line, `builtin:` precedes it.
    pub name: String,
    pub id: BlobId,
    /// The size of the WebAssembly module in bytes.
    pub len: u64,
    pub summary: String,
    /// Set if the program is a Python runtime.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub python: Option<PythonRuntime>,
}

/// What a Python runtime contains.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct PythonRuntime {
    /// The version of CPython.
    pub version: String,
    /// The packages beyond the standard library, with their versions.
    pub packages: BTreeMap<String, String>,
    /// The top-level modules that a task can import.
    pub modules: BTreeSet<String>,
}

/// An entry of `runtimes.json`.
#[derive(Debug, PartialEq, Eq, Deserialize)]
pub struct Runtime {
    name: String,
    id: BlobId,
    len: u64,
    python: String,
    packages: BTreeMap<String, String>,
    modules: BTreeSet<String>,
}

impl Runtime {
    /// All of them, beginning with the smallest.
    pub fn all() -> &'static [Self] {
        static ALL: LazyLock<Vec<Runtime>> = LazyLock::new(|| {
            serde_json::from_str(include_str!("../../../guests/python/dist/runtimes.json"))
                .expect("a test reads this list")
        });
        &ALL
    }

    /// The runtime that has this id, or once had it.
    pub fn with_any_id(id: BlobId) -> Option<&'static Self> {
        let mut all = Self::all().iter();
        all.find(|runtime| runtime.id == id || former_ids(&runtime.name).contains(&id))
    }

    /// Whether a task can import this top-level module.
    pub fn has(&self, module: &str) -> bool {
        self.modules.contains(module)
    }

    /// With fewer bytes of memory, its compiler would work for minutes and then fail. *Measured*:
    /// specs/protocol/python.md §1, less a margin for other processors.
    pub fn compile_bytes_min(&self) -> u64 {
        if self.has("scipy") { 1200 << 20 } else { 0 }
    }

    fn summary(&self) -> String {
        let mut summary = format!("runs Python {} with its standard library", self.python);
        for (name, version) in &self.packages {
            summary += &format!(", {name} {version}");
        }
        summary
    }

    fn packed(&self) -> &'static [u8] {
        static PACKED: &[(&str, &[u8])] = include!(concat!(env!("OUT_DIR"), "/packed.rs"));
        let found = PACKED.iter().find(|(name, _)| *name == self.name);
        found.expect("a test unpacks every listed runtime").1
    }
}

/// The ids that each program had before it changed, by its name, the oldest first. Stored jobs,
/// studies and the owner's lists of programs name them.
static FORMER_IDS: LazyLock<BTreeMap<String, Vec<BlobId>>> = LazyLock::new(|| {
    serde_json::from_str(include_str!("../former-ids.json")).expect("a test reads this list")
});

fn former_ids(name: &str) -> &'static [BlobId] {
    FORMER_IDS.get(name).map_or(&[], Vec::as_slice)
}

/// The ids that stand for the same program in an owner's list, the oldest first.
pub fn versions_of(program: BlobId) -> Vec<BlobId> {
    Builtin::all()
        .filter(|builtin| FORMER_IDS.contains_key(builtin.name()))
        .map(|builtin| [former_ids(builtin.name()), &[builtin.id()]].concat())
        .find(|ids| ids.contains(&program))
        .unwrap_or(vec![program])
}

/// A program from `crates/guests/wasm`.
struct Guest {
    name: &'static str,
    summary: &'static str,
    bytes: &'static [u8],
    id: OnceLock<BlobId>,
}

enum Form {
    Plain(&'static Guest),
    Packed(&'static Runtime),
}

macro_rules! builtins {
    ($($variant:ident $name:literal $summary:literal,)+) => {
        /// A program in this binary.
        #[derive(Debug, Clone, Copy, PartialEq, Eq)]
        pub enum Builtin {
            Python(&'static Runtime),
            $($variant,)+
        }

        impl Builtin {
            const GUESTS: &[Self] = &[$(Self::$variant),+];

            fn form(self) -> Form {
                match self {
                    Self::Python(runtime) => Form::Packed(runtime),
                    $(Self::$variant => {
                        static GUEST: Guest = Guest {
                            name: $name,
                            summary: $summary,
                            bytes: include_bytes!(concat!("../../../guests/wasm/", $name, ".wasm")),
                            id: OnceLock::new(),
                        };
                        Form::Plain(&GUEST)
                    })+
                }
            }
        }
    };
}

builtins! {
    Wordcount "wordcount" "counts the words of its input",
    Wordmerge "wordmerge" "adds up the lists of wordcount; for --reduce",
    Textgen "textgen" "writes made-up prose: INDEX [BYTES]",
    Primes "primes" "counts primes: INDEX [BASE] [SPAN] [--text]",
    Factor "factor" "prints the prime factors of the number in each line",
    FactorCheck "factor-check" "checks the output of factor; for --check",
    Sudoku "sudoku" "solves the puzzle in each line: 81 cells, . if empty",
    SudokuCheck "sudoku-check" "checks the output of sudoku; for --check",
    Sort "sort" "sorts lines, and prints their former positions",
    SortCheck "sort-check" "checks the output of sort; for --check",
    Filecopy "filecopy" "copies files to /out in upper case: PATH...",
    Mandelbrot "mandelbrot" "computes rows of a fractal: INDEX [SIZE] [ROWS]",
    Zoom "zoom" "computes a tile of the demo's picture: INDEX",
    Noop "noop" "turns 64 bytes into 32; for benchmarks",
    Kernels "kernels" "runs the kernels of `pocketmesh bench`",
    Embed "embed" "runs the model of `pocketmesh embed`",
    Generate "generate" "runs the model of `pocketmesh generate` and `chat`",
    GenerateCheck "generate-check" "checks the output of generate; for --check",
    Classify "classify" "runs the model of `pocketmesh classify`",
}

impl Builtin {
    /// All of them, in the order of [`LIST_PROGRAMS`].
    pub fn all() -> impl Iterator<Item = Self> {
        let runtimes = Runtime::all().iter().map(Self::Python);
        runtimes.chain(Self::GUESTS.iter().copied())
    }

    /// The one with this hash.
    pub fn with_id(id: BlobId) -> Option<Self> {
        Self::all().find(|builtin| builtin.id() == id)
    }

    /// Its name, without `builtin:`.
    pub fn name(self) -> &'static str {
        match self.form() {
            Form::Plain(guest) => guest.name,
            Form::Packed(runtime) => &runtime.name,
        }
    }

    /// The hash of the module.
    pub fn id(self) -> BlobId {
        match self.form() {
            Form::Plain(guest) => *guest.id.get_or_init(|| BlobId::of(guest.bytes)),
            Form::Packed(runtime) => runtime.id,
        }
    }

    /// The size of the module in bytes.
    pub fn size(self) -> u64 {
        match self.form() {
            Form::Plain(guest) => guest.bytes.len() as u64,
            Form::Packed(runtime) => runtime.len,
        }
    }

    /// Reads the module. A runtime is unpacked meanwhile, which may take a second.
    pub fn open(self) -> Box<dyn Read + Send> {
        match self.form() {
            Form::Plain(guest) => Box::new(guest.bytes),
            Form::Packed(runtime) => Box::new(XzReader::new(runtime.packed(), false)),
        }
    }

    /// The whole module.
    pub fn to_vec(self) -> Vec<u8> {
        let mut bytes = Vec::new();
        let read = self.open().read_to_end(&mut bytes);
        read.expect("a test unpacks every listed runtime");
        bytes
    }

    /// Its entry in [`LIST_PROGRAMS`].
    pub fn describe(self) -> BuiltinProgram {
        let (summary, runtime) = match self.form() {
            Form::Plain(guest) => (guest.summary.into(), None),
            Form::Packed(runtime) => (runtime.summary(), Some(runtime)),
        };
        BuiltinProgram {
            name: self.name().into(),
            id: self.id(),
            len: self.size(),
            summary,
            python: runtime.map(|runtime| PythonRuntime {
                version: runtime.python.clone(),
                packages: runtime.packages.clone(),
                modules: runtime.modules.clone(),
            }),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_former_id_stands_for_a_built_in_program() {
        for (name, former) in &*FORMER_IDS {
            let builtin = Builtin::all().find(|it| it.name() == name).unwrap();
            assert!(!former.contains(&builtin.id()), "{name}");
            let ids = [former.as_slice(), &[builtin.id()]].concat();
            for id in &ids {
                assert_eq!(versions_of(*id), ids, "{name}");
            }
        }
    }
}
