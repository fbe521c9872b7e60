//! Generates modules that are too large to write down: the smallest command, with any number of
//! other parts.

use wasm_encoder::{
    BlockType, CodeSection, ConstExpr, CustomSection, DataSection, ElementSection, Elements,
    EntityType, ExportKind, ExportSection, Function, FunctionSection, GlobalSection, GlobalType,
    ImportSection, InstructionSink, MemorySection, MemoryType, Module, RefType, TableSection,
    TableType, TypeSection, ValType,
};

/// The parts of a module besides its `_start`.
#[derive(Debug, Clone, Copy, Default)]
pub struct Parts {
    /// Function types, all different.
    pub types: u32,
    pub imports: u32,
    /// Functions of type `(parameters) -> ()` that do nothing. `_start` is the first function after
    /// the imports, and these follow it.
    pub functions: u32,
    /// `i32` parameters of each function.
    pub parameters: usize,
    /// `i64` locals of each function.
    pub locals: u32,
    /// Targets of a `br_table` in each function.
    pub br_table: usize,
    /// `i32` results of type 1, for blocks.
    pub results: usize,
    /// Globals besides the first.
    pub globals: u32,
    pub exports: u32,
    /// Elements of a table. Each refers to `_start`.
    pub elements: usize,
    /// How the elements are written.
    pub placed: Placed,
    pub pages: u64,
    /// Bytes of data at address 0.
    pub data: usize,
    /// Whether each page also has a byte of data of its own.
    pub scattered: bool,
    /// Bytes of a custom section.
    pub custom: usize,
}

impl Parts {
    /// No parts but those that `set` sets.
    pub fn with(set: fn(&mut Self)) -> Self {
        let mut parts = Self::default();
        set(&mut parts);
        parts
    }
}

/// How elements get into their table.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Placed {
    /// As linkers write them: a list of functions, placed at the start.
    #[default]
    FromTheStart,
    /// Each as an expression that must be computed, in a passive segment.
    ByExpression,
    /// Beyond the end of the table, which is detected when the program starts.
    Outside,
}

/// A command with these parts. The body of its `_start` is compiled, but never reached.
pub fn command(
    parts: Parts,
    locals: &[(u32, ValType)],
    body: impl FnOnce(&mut InstructionSink<'_>),
) -> Vec<u8> {
    let mut module = Module::new();
    module
        .section(&types(parts))
        .section(&imports(parts))
        .section(&functions(parts));
    let mut tables = TableSection::new();
    if parts.elements > 0 {
        let minimum = parts.elements as u64;
        tables.table(TableType {
            element_type: RefType::FUNCREF,
            table64: false,
            minimum,
            maximum: None,
            shared: false,
        });
    }
    let mut memories = MemorySection::new();
    if parts.pages > 0 {
        memories.memory(memory(parts.pages, None));
    }
    module
        .section(&tables)
        .section(&memories)
        .section(&globals(parts))
        .section(&exports(parts));
    module
        .section(&elements(parts))
        .section(&bodies(parts, locals, body));
    let mut data = DataSection::new();
    if parts.data > 0 {
        data.active(0, &ConstExpr::i32_const(0), vec![7; parts.data]);
    }
    for page in (0..parts.pages as u32).filter(|_| parts.scattered) {
        data.active(0, &ConstExpr::i32_const((page << 16).cast_signed()), [7]);
    }
    let rubbish = vec![7; parts.custom];
    module.section(&data).section(&CustomSection {
        name: "rubbish".into(),
        data: rubbish.into(),
    });
    module.finish()
}

/// Type 0 is `() -> ()`, 1 has the results, 2 the parameters, 3 is `() -> i32`.
fn types(parts: Parts) -> TypeSection {
    let mut types = TypeSection::new();
    types.ty().function([], []);
    types.ty().function([], vec![ValType::I32; parts.results]);
    types
        .ty()
        .function(vec![ValType::I32; parts.parameters], []);
    types.ty().function([], [ValType::I32]);
    for number in 0..parts.types {
        // The number in base 4, encoded as parameters, so that all types differ.
        let digit = |at: u32| {
            [ValType::I32, ValType::I64, ValType::F32, ValType::F64][(number >> at) as usize % 4]
        };
        types.ty().function((0..20).step_by(2).map(digit), []);
    }
    types
}

fn imports(parts: Parts) -> ImportSection {
    let mut imports = ImportSection::new();
    for _ in 0..parts.imports {
        imports.import(
            "wasi_snapshot_preview1",
            "sched_yield",
            EntityType::Function(3),
        );
    }
    imports
}

fn functions(parts: Parts) -> FunctionSection {
    let mut functions = FunctionSection::new();
    functions.function(0);
    for _ in 0..parts.functions {
        functions.function(2);
    }
    functions
}

fn globals(parts: Parts) -> GlobalSection {
    let mut globals = GlobalSection::new();
    for _ in 0..=parts.globals {
        globals.global(
            GlobalType {
                val_type: ValType::I64,
                mutable: true,
                shared: false,
            },
            &ConstExpr::i64_const(0),
        );
    }
    globals
}

fn exports(parts: Parts) -> ExportSection {
    let mut exports = ExportSection::new();
    exports.export("_start", ExportKind::Func, parts.imports);
    for number in 0..parts.exports {
        exports.export(&format!("export {number}"), ExportKind::Func, parts.imports);
    }
    exports
}

fn elements(parts: Parts) -> ElementSection {
    let mut elements = ElementSection::new();
    let all = vec![parts.imports; parts.elements];
    match parts.placed {
        _ if all.is_empty() => {}
        Placed::FromTheStart | Placed::Outside => {
            let first = i32::from(parts.placed == Placed::Outside);
            let offset = ConstExpr::i32_const(first);
            elements.active(None, &offset, Elements::Functions(all.into()));
        }
        Placed::ByExpression => {
            let all: Vec<ConstExpr> = all.into_iter().map(ConstExpr::ref_func).collect();
            elements.passive(Elements::Expressions(RefType::FUNCREF, all.into()));
        }
    }
    elements
}

fn bodies(
    parts: Parts,
    locals: &[(u32, ValType)],
    start: impl FnOnce(&mut InstructionSink<'_>),
) -> CodeSection {
    let mut bodies = CodeSection::new();
    let mut body = Function::new(locals.iter().copied());
    return_at_once(&mut body.instructions(), locals);
    start(&mut body.instructions());
    body.instructions().end();
    bodies.function(&body);
    for _ in 0..parts.functions {
        bodies.function(&idle(parts));
    }
    bodies
}

/// Returns at once, so that a body is expensive to compile but not to run. No compiler can see
/// that: the condition is a local whose value, 0, it does not know.
fn return_at_once(code: &mut InstructionSink<'_>, locals: &[(u32, ValType)]) {
    match locals.first() {
        Some((_, ValType::I32)) => code.global_get(0).i32_wrap_i64().local_set(0),
        Some((_, ValType::I64)) => code.global_get(0).local_set(0),
        _ => code,
    };
    code.block(BlockType::Empty)
        .global_get(0)
        .i64_eqz()
        .i32_eqz()
        .br_if(0)
        .return_()
        .end();
}

/// A function that does nothing, as expensively as its parts allow.
fn idle(parts: Parts) -> Function {
    let mut body = Function::new(if parts.locals > 0 {
        vec![(parts.locals, ValType::I64)]
    } else {
        Vec::new()
    });
    let mut code = body.instructions();
    for local in 0..parts.locals {
        code.local_get(parts.parameters as u32 + local).drop();
    }
    if parts.br_table > 0 {
        repeat(&mut code, parts.br_table, |code| {
            code.block(BlockType::Empty)
        });
        code.i32_const(1).br_table(0..parts.br_table as u32, 0);
        repeat(&mut code, parts.br_table, |code| code.end());
    }
    code.end();
    body
}

/// Writes the same instructions `count` times.
pub fn repeat<'code>(
    code: &mut InstructionSink<'code>,
    count: usize,
    write: impl for<'a> Fn(&'a mut InstructionSink<'code>) -> &'a mut InstructionSink<'code>,
) {
    for _ in 0..count {
        write(code);
    }
}

/// A memory of 32 bits that is not shared.
pub fn memory(minimum: u64, maximum: Option<u64>) -> MemoryType {
    MemoryType {
        minimum,
        maximum,
        memory64: false,
        shared: false,
        page_size_log2: None,
    }
}
