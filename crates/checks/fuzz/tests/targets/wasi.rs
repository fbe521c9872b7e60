//! `wasi`: a program that calls the host with any arguments, on any contents of its memory.
//!
//! The program is always the same. It reads a list of calls from its standard input and executes
//! them.

use crate::targets::module::ENGINE;
use pocketmesh_sandbox::{Contents, Engine, Executed, Failure, Program, Task};
use pocketmesh_types::{
    BlobId, Fuel, Output, UnixTime,
    job::TaskLimits,
    tree::{File, Tree},
};
use std::sync::{Arc, LazyLock};
use std::time::Duration;
use wasm_encoder::{
    BlockType, CodeSection, ConstExpr, DataSection, EntityType, ExportKind, ExportSection,
    Function, FunctionSection, GlobalSection, GlobalType, ImportSection, InstructionSink, MemArg,
    MemArgTarget, MemorySection, MemoryType, Module, TypeSection, ValType,
};

/// All functions of WASI preview 1 with the types of their parameters: `i` has 32 bits, `l` has 64.
const FUNCTIONS: [(&str, &str); 46] = [
    ("args_get", "ii"),
    ("args_sizes_get", "ii"),
    ("clock_res_get", "ii"),
    ("clock_time_get", "ili"),
    ("environ_get", "ii"),
    ("environ_sizes_get", "ii"),
    ("fd_advise", "illi"),
    ("fd_allocate", "ill"),
    ("fd_close", "i"),
    ("fd_datasync", "i"),
    ("fd_fdstat_get", "ii"),
    ("fd_fdstat_set_flags", "ii"),
    ("fd_fdstat_set_rights", "ill"),
    ("fd_filestat_get", "ii"),
    ("fd_filestat_set_size", "il"),
    ("fd_filestat_set_times", "illi"),
    ("fd_pread", "iiili"),
    ("fd_prestat_dir_name", "iii"),
    ("fd_prestat_get", "ii"),
    ("fd_pwrite", "iiili"),
    ("fd_read", "iiii"),
    ("fd_readdir", "iiili"),
    ("fd_renumber", "ii"),
    ("fd_seek", "ilii"),
    ("fd_sync", "i"),
    ("fd_tell", "ii"),
    ("fd_write", "iiii"),
    ("path_create_directory", "iii"),
    ("path_filestat_get", "iiiii"),
    ("path_filestat_set_times", "iiiilli"),
    ("path_link", "iiiiiii"),
    ("path_open", "iiiiillii"),
    ("path_readlink", "iiiiii"),
    ("path_remove_directory", "iii"),
    ("path_rename", "iiiiii"),
    ("path_symlink", "iiiii"),
    ("path_unlink_file", "iii"),
    ("poll_oneoff", "iiii"),
    ("proc_exit", "i"),
    ("proc_raise", "i"),
    ("random_get", "ii"),
    ("sched_yield", ""),
    ("sock_accept", "iii"),
    ("sock_recv", "iiiiii"),
    ("sock_send", "iiiii"),
    ("sock_shutdown", "ii"),
];

/// The address of some file names, which are 16 bytes apart.
const NAMES_AT: i32 = 256;
const NAMES: [&str; 8] = [
    "in/x", "in/d/y", "out/a", "out/b", "out", "out/a/b", "..", "tmp",
];
/// The address of the calls that were read from standard input.
const CALLS_AT: i32 = 1024;
const CALLS_BYTES_MAX: i32 = 16 << 10;

static PROGRAM: LazyLock<Program> = LazyLock::new(|| {
    let wasm = program();
    ENGINE
        .load(BlobId::of(&wasm), &|_| Ok(wasm.clone()))
        .expect("the program is a command")
});

/// The input is a list of calls: the number of a function, then its arguments.
pub fn run(bytes: &[u8]) {
    let first = execute(&ENGINE, &PROGRAM, bytes);
    assert_eq!(
        first,
        execute(&ENGINE, &PROGRAM, bytes),
        "every execution has the same outcome"
    );
}

pub fn execute(engine: &Engine, program: &Program, calls: &[u8]) -> Executed {
    let file = |path: &str| File {
        path: path.into(),
        content: Output::of(path.as_bytes()),
    };
    let files = Tree::new(vec![file("d/y"), file("x")]).expect("two files");
    let contents = Contents::on_heap(&files, &|id| {
        let file = files.files().iter().find(|file| file.content.id == id);
        Ok(file
            .expect("a file of the tree")
            .path
            .clone()
            .into_bytes()
            .into())
    });
    let task = Task {
        program: program.id(),
        name: "program".into(),
        args: vec!["argument".into()],
        env: vec![("KEY".into(), "value".into())],
        stdin: calls.to_vec().into(),
        files: Arc::new(files),
        input_name: "input".into(),
        folder: None,
        tap: None,
        limits: TaskLimits {
            fuel: Fuel(5_000_000),
            memory: 1 << 20,
            output: 64 << 10,
            wall_ms: 600_000,
        },
        epoch: UnixTime(1_700_000_000_000),
        clock_offset: Duration::ZERO,
        seed: [7; 32],
    };
    match engine.run(program, task, contents.expect("four bytes")) {
        Ok(executed) => executed,
        Err(failure @ (Failure::Host(_) | Failure::Panicked(_))) => {
            panic!("a program made the host fail: {failure}")
        }
        Err(failure) => panic!("a program ended without an outcome: {failure}"),
    }
}

/// Sequences of calls that belong together, such as creating, writing and reading a file.
pub fn seeds() -> Vec<Vec<u8>> {
    let name = |at: i16| NAMES_AT as i16 + 16 * at;
    let open =
        |at: i16, len: i16, how: i16| call("path_open", &[3, 0, name(at), len, how, 66, 66, 0, 8]);
    let write = call("fd_write", &[4, 0, 1, 8]);
    let list = call("fd_readdir", &[3, 512, 100, 0, 8]);
    let made = [
        open(2, 5, 1),
        write.clone(),
        call("fd_seek", &[4, 0, 0, 16]),
        call("fd_read", &[4, 0, 1, 8]),
    ];
    let moved = [
        call("path_create_directory", &[3, name(3), 5]),
        open(2, 5, 1),
        call("path_rename", &[3, name(2), 5, 3, name(3), 5]),
        call("path_unlink_file", &[3, name(2), 5]),
        call("path_remove_directory", &[3, name(3), 5]),
    ];
    let read = [
        open(0, 4, 0),
        call("fd_pread", &[4, 0, 1, 0, 8]),
        call("fd_filestat_get", &[4, 512]),
        list,
    ];
    let sized = [
        open(2, 5, 1),
        call("fd_allocate", &[4, 0, 4096]),
        call("fd_filestat_set_size", &[4, 64]),
    ];
    let all = FUNCTIONS
        .iter()
        .flat_map(|(name, parameters)| call(name, &vec![3; parameters.len()]));
    let all = all.collect();
    [
        made.concat(),
        moved.concat(),
        read.concat(),
        sized.concat(),
        all,
        call("poll_oneoff", &[1024, 4096, 1, 8]),
    ]
    .to_vec()
}

/// Encodes a call in the form that [`program`] reads.
fn call(name: &str, arguments: &[i16]) -> Vec<u8> {
    let number = FUNCTIONS
        .iter()
        .position(|(of, _)| *of == name)
        .expect("all functions are there");
    let mut bytes = vec![number as u8];
    for (argument, kind) in arguments.iter().zip(FUNCTIONS[number].1.bytes()) {
        bytes.extend(argument.to_le_bytes());
        bytes.extend((kind == b'l').then_some(0));
    }
    bytes
}

/// Our own functions come after the imported ones.
const START: u32 = FUNCTIONS.len() as u32;
const NEXT_I32: u32 = START + 1;
const NEXT_I64: u32 = START + 2;
/// The only global variable: the address of the next call.
const CURSOR: u32 = 0;

/// The program that executes the calls.
pub fn program() -> Vec<u8> {
    let mut types = TypeSection::new();
    let mut imports = ImportSection::new();
    for (number, (name, parameters)) in FUNCTIONS.iter().enumerate() {
        let parameters = parameters.bytes().map(|kind| {
            if kind == b'l' {
                ValType::I64
            } else {
                ValType::I32
            }
        });
        types
            .ty()
            .function(parameters, returns_errno(name).then_some(ValType::I32));
        imports.import(
            "wasi_snapshot_preview1",
            name,
            EntityType::Function(number as u32),
        );
    }
    types.ty().function([], []);
    types.ty().function([], [ValType::I32]);
    types.ty().function([], [ValType::I64]);
    let mut functions = FunctionSection::new();
    functions
        .function(START)
        .function(NEXT_I32)
        .function(NEXT_I64);
    let mut memories = MemorySection::new();
    let pages = MemoryType {
        minimum: 1,
        maximum: None,
        memory64: false,
        shared: false,
        page_size_log2: None,
    };
    memories.memory(pages);
    let mut globals = GlobalSection::new();
    let cursor = GlobalType {
        val_type: ValType::I32,
        mutable: true,
        shared: false,
    };
    globals.global(cursor, &ConstExpr::i32_const(CALLS_AT));
    let mut exports = ExportSection::new();
    exports
        .export("memory", ExportKind::Memory, 0)
        .export("_start", ExportKind::Func, START);
    let mut code = CodeSection::new();
    code.function(&start())
        .function(&next_i32())
        .function(&next_i64());
    let mut data = DataSection::new();
    // The buffer descriptor for reading standard input. Calls may use it too.
    data.active(
        0,
        &ConstExpr::i32_const(0),
        [CALLS_AT.to_le_bytes(), CALLS_BYTES_MAX.to_le_bytes()].concat(),
    );
    for (at, name) in (NAMES_AT..).step_by(16).zip(NAMES) {
        data.active(0, &ConstExpr::i32_const(at), name.bytes());
    }
    let mut module = Module::new();
    module
        .section(&types)
        .section(&imports)
        .section(&functions)
        .section(&memories)
        .section(&globals);
    module.section(&exports).section(&code).section(&data);
    module.finish()
}

fn returns_errno(name: &str) -> bool {
    name != "proc_exit"
}

fn at(offset: u64) -> MemArg {
    MemArg {
        offset,
        align: 0,
        target: MemArgTarget::Memory(0),
        ordering: None,
    }
}

/// Reads the calls and executes them one by one.
fn start() -> Function {
    // The local variables of the function.
    let end = 0;
    let chosen = 1;
    let mut function = Function::new([(2, ValType::I32)]);
    let mut code = function.instructions();
    let read = FUNCTIONS
        .iter()
        .position(|(name, _)| *name == "fd_read")
        .expect("all functions are there");
    code.i32_const(0)
        .i32_const(0)
        .i32_const(1)
        .i32_const(8)
        .call(read as u32)
        .drop();
    code.i32_const(8)
        .i32_load(at(0))
        .i32_const(CALLS_AT)
        .i32_add()
        .local_set(end);
    code.loop_(BlockType::Empty);
    code.global_get(CURSOR)
        .local_get(end)
        .i32_ge_u()
        .if_(BlockType::Empty)
        .return_()
        .end();
    code.global_get(CURSOR)
        .i32_load8_u(at(0))
        .i32_const(FUNCTIONS.len() as i32)
        .i32_rem_u()
        .local_set(chosen);
    advance(&mut code, 1);
    for (number, (name, parameters)) in FUNCTIONS.iter().enumerate() {
        code.local_get(chosen)
            .i32_const(number as i32)
            .i32_eq()
            .if_(BlockType::Empty);
        for kind in parameters.bytes() {
            code.call(if kind == b'l' { NEXT_I64 } else { NEXT_I32 });
        }
        code.call(number as u32);
        if returns_errno(name) {
            code.drop();
        }
        code.end();
    }
    code.br(0).end().end();
    function
}

/// Reads two bytes as a signed number: a small number, an address in the first half of the memory,
/// or one far beyond it.
fn next_i32() -> Function {
    let mut function = Function::new([]);
    let mut code = function.instructions();
    code.global_get(CURSOR).i32_load16_s(at(0));
    advance(&mut code, 2);
    code.end();
    function
}

/// Reads two bytes as a signed number and rotates it by a third byte: a small number, or a large
/// one of any size.
fn next_i64() -> Function {
    let mut function = Function::new([]);
    let mut code = function.instructions();
    code.global_get(CURSOR)
        .i64_load16_s(at(0))
        .global_get(CURSOR)
        .i64_load8_u(at(2))
        .i64_rotl();
    advance(&mut code, 3);
    code.end();
    function
}

fn advance(code: &mut InstructionSink<'_>, bytes: i32) {
    code.global_get(CURSOR)
        .i32_const(bytes)
        .i32_add()
        .global_set(CURSOR);
}
