//! Which programs are rejected, and what the error messages say.

use crate::rig::{ENGINE, command, guest, outcome, task, wat};
use pocketmesh_sandbox::{LoadError, ProgramError, Proposal};
use pocketmesh_types::{BlobId, Exit};

fn refusal(wasm: &[u8]) -> ProgramError {
    ENGINE.check(wasm, &task().limits).expect_err("no program")
}

#[test]
fn a_program_passes() {
    assert_eq!(ENGINE.check(&guest("noop"), &task().limits), Ok(()));
}

#[test]
fn bytes_that_are_not_a_module_are_identified() {
    for (bytes, word) in [
        (b"hello".as_slice(), "does not begin like one"),
        (b"\0asm\x0d\0\x01\0", "component"),
        (b"(module)", "wat2wasm"),
        (b"\x7fELF", "machine code"),
        (b"", "empty"),
    ] {
        let text = refusal(bytes).to_string();
        assert!(
            text.starts_with("not a WebAssembly module: ") && text.contains(word),
            "{text}"
        );
    }
}

#[test]
fn garbage_after_a_valid_header_is_invalid() {
    let mut wasm = guest("noop");
    let middle = wasm.len() / 2;
    wasm.truncate(middle);
    assert!(matches!(refusal(&wasm), ProgramError::Invalid(_)));
    assert!(matches!(
        refusal(b"\0asm\x01\0\0\0\xff\xff\xff\xff\xff"),
        ProgramError::Invalid(_)
    ));
}

#[test]
fn an_unknown_function_traps_by_name_when_it_is_called() {
    for (module, name) in [("env", "system"), ("wasi_snapshot_preview1", "fd_open")] {
        let ending = |body: &str| {
            let text = format!(
                r#"(module (import "{module}" "{name}" (func $f))
                    (func $main (export "_start") {body}))"#
            );
            outcome(&wat(&text), task())
        };
        assert_eq!(ending("").outcome.exit, Exit::Code(0));
        let called = ending("(call $f)");
        assert_eq!(called.outcome.exit, Exit::Trap);
        assert_eq!(
            String::from_utf8_lossy(&called.written.stderr),
            format!("wasm trap: call of the missing import `{name}` from `{module}` in main\n")
        );
    }
}

#[test]
fn an_imported_memory_is_refused_by_name() {
    let memory = wat(r#"(module (import "env" "memory" (memory 1)) (func (export "_start")))"#);
    assert!(matches!(refusal(&memory), ProgramError::Import { name, .. } if name == "memory"));
}

#[test]
fn a_known_import_of_the_wrong_type_is_refused() {
    let wasm = wat(
        r#"(module (import "wasi_snapshot_preview1" "proc_exit" (func (param i64)))
            (func (export "_start")))"#,
    );
    assert!(matches!(refusal(&wasm), ProgramError::ImportType(text) if text.contains("proc_exit")));
}

#[test]
fn a_library_is_refused() {
    for wasm in [
        r#"(module)"#,
        r#"(module (func (export "_start") (param i32)))"#,
        r#"(module (memory (export "_start") 1))"#,
    ] {
        assert_eq!(refusal(&wat(wasm)), ProgramError::NoStart, "{wasm}");
    }
}

#[test]
fn proposals_that_are_off_are_refused_by_name() {
    let relaxed = "(func (drop (f32x4.relaxed_min (v128.const i64x2 0 0) (v128.const i64x2 0 0))))";
    for (fields, proposal) in [
        ("(memory 1 1 shared)", Proposal::Threads),
        // A program for wasm32-wasip1-threads imports its memory.
        (
            r#"(import "env" "memory" (memory 1 1 shared))"#,
            Proposal::Threads,
        ),
        ("(memory i64 1)", Proposal::Memory64),
        ("(memory 1) (memory 1)", Proposal::MultiMemory),
        ("(memory 1 (pagesize 1))", Proposal::CustomPageSizes),
        ("(type (struct))", Proposal::GarbageCollection),
        (relaxed, Proposal::RelaxedSimd),
        ("(func try catch_all end)", Proposal::LegacyExceptions),
        (
            "(func (param i64) (result i64 i64) (i64.mul_wide_u (local.get 0) (local.get 0)))",
            Proposal::WideArithmetic,
        ),
    ] {
        let wasm = wat(&format!(r#"(module {fields} (func (export "_start")))"#));
        let expected = ProgramError::Proposal(proposal);
        assert_eq!(refusal(&wasm), expected, "{fields}");
        assert!(expected.to_string().contains("/issues"), "{expected}");
    }
}

#[test]
fn exceptions_and_tail_calls_run() {
    let wasm = wat(r#"(module
            (import "wasi_snapshot_preview1" "proc_exit" (func $exit (param i32)))
            (tag $t (param i32))
            (func $throw (param i32) (throw $t (local.get 0)))
            (func $tail (return_call $throw (i32.const 5)))
            (func (export "_start")
                (block $caught (result i32)
                    (try_table (catch $t $caught) (call $tail))
                    (unreachable))
                (call $exit)))"#);
    assert_eq!(outcome(&wasm, task()).outcome.exit, Exit::Code(5));
}

#[test]
fn too_much_memory_or_too_many_tables_are_refused() {
    let mut limits = task().limits;
    limits.memory = 65536;
    let expected = ProgramError::Memory {
        needs: 131_072,
        allowed: 65536,
    };
    assert_eq!(ENGINE.check(&command(""), &limits), Err(expected));
    let tables = "(table 1 funcref) ".repeat(5);
    for tables in [tables.as_str(), "(table 200000 funcref)"] {
        let refused = refusal(&wat(&format!(
            r#"(module {tables} (func (export "_start")))"#
        )));
        // With pooling, the engine already refuses these while compiling.
        assert!(
            matches!(refused, ProgramError::Tables | ProgramError::Invalid(_)),
            "{refused}"
        );
    }
}

#[test]
fn the_name_of_a_function_has_a_bounded_length() {
    let named = |len| {
        let name = "x".repeat(len);
        wat(&format!(r#"(module (func ${name} (export "_start")))"#))
    };
    assert_eq!(ENGINE.check(&named(64 << 10), &task().limits), Ok(()));
    let refused = refusal(&named((64 << 10) + 1)).to_string();
    assert!(refused.contains("bytes in the name"), "{refused}");
}

#[test]
fn bytes_of_another_program_are_refused() {
    let result = ENGINE.load(BlobId::of(b"another"), &|_| Ok(guest("noop")));
    assert!(matches!(result, Err(LoadError::WrongBytes(_))));
}

#[test]
fn a_program_that_cannot_be_read_is_a_clear_error() {
    let result = ENGINE.load(BlobId::of(b"missing"), &|_| {
        Err(std::io::Error::other("no such blob"))
    });
    assert_eq!(
        result.expect_err("nothing to load").to_string(),
        "failed to read the program: no such blob"
    );
}
