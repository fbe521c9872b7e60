//! A compiled program, and the reasons for rejecting one.

use crate::cache::{Cacheable, Needs};
use crate::limiter;
use crate::proposal::{self, Proposal};
use crate::snapshot::READ_AHEAD;
use crate::snapshot::WARM_UP;
use crate::wasi::Host;
use crate::wasi::KERNELS;
use pocketmesh_types::job::TaskLimits;
use pocketmesh_types::{BlobId, limits};
use std::sync::Arc;
use wasmtime::{InstancePre, Linker, Module, UnknownImportError};

/// A compiled program that was checked and is ready to run. Clones share it.
#[derive(Clone)]
pub struct Program(Arc<Inner>);

struct Inner {
    id: BlobId,
    ready: InstancePre<Host>,
    needs: Needs,
    has_warm_up: bool,
    reads_ahead: bool,
    compiled_bytes: usize,
}

/// Why some bytes cannot run as a program on the mesh.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ProgramError {
    #[error(
        "the program has {0} bytes; at most {max} are allowed",
        max = limits::PROGRAM_BYTES_MAX
    )]
    TooLarge(usize),
    #[error("not a WebAssembly module: {0}")]
    NotWasm(&'static str),
    /// The module is malformed or beyond a limit, or uses something so rare that it has no
    /// [`Proposal`].
    #[error("not a module that the mesh can run: {}", printable(.0))]
    Invalid(String),
    /// Follows "is not a program the mesh can run:" where people read it.
    #[error(
        "it uses {name}; {remedy}, or ask for it at {ask_at}",
        name = .0.name(),
        remedy = .0.remedy(),
        ask_at = proposal::ASK_AT
    )]
    Proposal(Proposal),
    /// An import of a memory, a table, a global or a tag.
    #[error(
        "the program imports `{}` from `{}`, which the mesh does not offer: build it for \
         wasm32-wasip1",
        printable(name),
        printable(module)
    )]
    Import { module: String, name: String },
    /// A function of the host, imported with the wrong type.
    #[error("the program imports a function with the wrong type: {}", printable(.0))]
    ImportType(String),
    #[error(
        "the program has no `_start` function: build it for wasm32-wasip1, as a command and not \
         as a library"
    )]
    NoStart,
    #[error(
        "the program needs {needs} bytes of memory from the start, and {allowed} are allowed: \
         raise the memory limit"
    )]
    Memory {
        /// Bytes that it starts with.
        needs: u64,
        /// The task's memory limit, in bytes.
        allowed: u64,
    },
    #[error(
        "the task's input files take {files} bytes of memory, which leaves too little of the \
         {allowed} allowed for the program: raise the memory limit"
    )]
    Files {
        /// Bytes that the files take.
        files: u64,
        /// The task's memory limit, in bytes.
        allowed: u64,
    },
    #[error(
        "the program has too many or too large tables: at most {max} with {elements} elements each \
         are allowed; link less code into it, or ask for more at {ask_at}",
        ask_at = proposal::ASK_AT,
        max = limiter::TABLES_MAX,
        elements = limiter::TABLE_ELEMENTS_MAX
    )]
    Tables,
    /// The compiler process was killed or died while compiling it.
    #[error(
        "compiling the program takes more time or memory than this device allows: \
         make it smaller, or split its largest functions"
    )]
    TooExpensive,
    /// The compiler could not be run. This says nothing about the program.
    #[error("this machine could not compile the program: {0}")]
    NoCompiler(String),
    /// A process did not start, or the disk has failed. Another attempt may succeed.
    #[error("{0}")]
    Device(String),
}

/// How many characters of a program's own text an error message shows.
const PRINTED_LETTERS_MAX: usize = 300;

/// Text that the program chose, made safe to print: shortened, and with control characters escaped
/// so that they cannot drive a terminal.
fn printable(words: &str) -> String {
    let (start, rest) = words.split_at(
        words
            .char_indices()
            .nth(PRINTED_LETTERS_MAX)
            .map_or(words.len(), |(at, _)| at),
    );
    let escaped = |letter: char| match letter {
        '\'' | '"' | '\\' => letter.to_string(),
        _ => letter.escape_debug().to_string(),
    };
    let start: String = start.chars().map(escaped).collect();
    if rest.is_empty() {
        start
    } else {
        start + "…"
    }
}

impl Program {
    /// Makes a module ready to run. The engine has inspected its bytes before it compiled them.
    pub(crate) fn new(
        id: BlobId,
        module: &Module,
        linker: &Linker<Host>,
    ) -> Result<Self, ProgramError> {
        let ready = check_imports(module, linker)?;
        let memory = module
            .resources_required()
            .max_initial_memory_size
            .unwrap_or(0)
            .saturating_mul(limits::WASM_PAGE_BYTES);
        let kernels = module.imports().any(|import| import.module() == KERNELS);
        let needs = Needs { memory, kernels };
        let range = module.image_range();
        let compiled_bytes = range.end as usize - range.start as usize;
        Ok(Self(Arc::new(Inner {
            id,
            ready,
            needs,
            has_warm_up: module.get_export(WARM_UP).is_some(),
            reads_ahead: kernels && reads_ahead(module)?,
            compiled_bytes,
        })))
    }

    /// The hash of the WebAssembly bytes.
    pub fn id(&self) -> BlobId {
        self.0.id
    }

    /// The size of the compiled code and data, in bytes.
    pub fn compiled_bytes(&self) -> usize {
        self.0.compiled_bytes
    }

    /// Checks that a task with these limits can start the program.
    pub fn check_limits(&self, limits: &TaskLimits) -> Result<(), ProgramError> {
        self.0.needs.check(limits)
    }

    pub(crate) fn needs(&self) -> Needs {
        self.0.needs
    }

    pub(crate) fn has_warm_up(&self) -> bool {
        self.0.has_warm_up
    }

    pub(crate) fn reads_ahead(&self) -> bool {
        self.0.reads_ahead
    }

    pub(crate) fn ready(&self) -> &InstancePre<Host> {
        &self.0.ready
    }
}

impl Needs {
    /// Checks that a task with these limits can start the program.
    pub(crate) fn check(self, limits: &TaskLimits) -> Result<(), ProgramError> {
        let needs = self.memory;
        let allowed = limits.memory;
        if needs > allowed {
            Err(ProgramError::Memory { needs, allowed })
        } else {
            Ok(())
        }
    }
}

impl Cacheable for Program {
    fn bytes(&self) -> usize {
        self.compiled_bytes()
    }
}

impl std::fmt::Debug for Program {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "Program({})", self.0.id.short())
    }
}

fn reads_ahead(module: &Module) -> Result<bool, ProgramError> {
    let Some(export) = module.get_export(READ_AHEAD) else {
        return Ok(false);
    };
    let fits = export.func().is_some_and(|function| {
        function.params().len() == 0 && function.results().map(|result| result.is_i32()).eq([true])
    });
    if fits && module.get_export(WARM_UP).is_some() {
        return Ok(true);
    }
    Err(ProgramError::Invalid(format!(
        "`{READ_AHEAD}` needs `{WARM_UP}`, no parameters and one `i32` as its result"
    )))
}

/// Rejects bytes that are not a WebAssembly module, with a hint at what they are instead.
pub(crate) fn check_bytes(wasm: &[u8]) -> Result<(), ProgramError> {
    check_beginning(wasm.len() as u64, wasm)
}

/// Like [`check_bytes`], given only the length and the first bytes.
pub(crate) fn check_beginning(len: u64, beginning: &[u8]) -> Result<(), ProgramError> {
    if len > limits::PROGRAM_BYTES_MAX {
        return Err(ProgramError::TooLarge(
            usize::try_from(len).unwrap_or(usize::MAX),
        ));
    }
    let text = beginning.trim_ascii_start();
    Err(ProgramError::NotWasm(match beginning {
        [] => "the file is empty",
        [0, b'a', b's', b'm', 1, 0, 0, 0, ..] => return Ok(()),
        [0, b'a', b's', b'm', _, _, 1, 0, ..] => {
            "it is a component; build a core module, for wasm32-wasip1"
        }
        [0, b'a', b's', b'm', ..] => "it has a version that is not known here",
        [0x7f, b'E', b'L', b'F', ..] | [b'M', b'Z', ..] | [0xcf, 0xfa, 0xed, 0xfe, ..] => {
            "it is machine code; build it for wasm32-wasip1"
        }
        _ if text.starts_with(b"(") || text.starts_with(b";;") => {
            "it looks like WebAssembly text; translate it with wat2wasm"
        }
        _ => "it does not begin like one",
    }))
}

/// Finds everything that a module imports. A function that the host lacks traps when it is called:
/// many programs import some that they never use.
pub(crate) fn check_imports(
    module: &Module,
    linker: &Linker<Host>,
) -> Result<InstancePre<Host>, ProgramError> {
    let ready = linker.instantiate_pre(module).or_else(|_| {
        let mut lenient = linker.clone();
        lenient.define_unknown_imports_as_traps(module)?;
        lenient.instantiate_pre(module)
    });
    ready.map_err(|error| import_error(&error))
}

/// Distinguishes an unknown import from a known one of the wrong type.
fn import_error(error: &wasmtime::Error) -> ProgramError {
    match error.downcast_ref::<UnknownImportError>() {
        Some(unknown) => ProgramError::Import {
            module: unknown.module().into(),
            name: unknown.name().into(),
        },
        // The engine speaks from the side of the program.
        None => ProgramError::ImportType(
            format!("{error:#}")
                .replace("expected type", "it declares")
                .replace("found type", "and the mesh has"),
        ),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn foreign_bytes_are_told_apart() {
        let says = |bytes: &[u8]| check_bytes(bytes).expect_err("no module").to_string();
        assert!(says(b"").contains("empty"));
        assert!(says(b"\0asm\x0d\0\x01\0").contains("component"));
        assert!(says(b"  (module)").contains("wat2wasm"));
        assert!(says(b"\x7fELF\x02").contains("machine code"));
        assert!(says(b"#!/bin/sh").contains("does not begin"));
        assert_eq!(check_bytes(b"\0asm\x01\0\0\0"), Ok(()));
    }

    #[test]
    fn a_programs_own_text_cannot_drive_the_terminal() {
        let import = |name: &str| {
            ProgramError::Import {
                module: "env".into(),
                name: name.into(),
            }
            .to_string()
        };
        assert!(import("\u{1b}[2J\n\u{202e}").contains(r"`\u{1b}[2J\n\u{202e}`"));
        assert!(import("it's").contains("`it's`"));
        assert!(import(&"ü".repeat(100_000)).len() < 2000);
    }

    #[test]
    fn an_oversized_program_is_refused_unread() {
        let len = limits::PROGRAM_BYTES_MAX as usize + 1;
        assert_eq!(check_bytes(&vec![0; len]), Err(ProgramError::TooLarge(len)));
    }
}
