//! What a module's bytes show before anything compiles it: whether it is a command, what it needs,
//! whether it uses a [proposal](crate::proposal) that is off, and whether its shape is within
//! limits.
//!
//! A module of half a megabyte can keep a compiler busy for minutes and fill gigabytes of memory.
//! Whether a program is valid cannot depend on compile time or memory, because these differ between
//! machines and peers would disagree. The shape is the same everywhere.
//!
//! The limits also keep a branch from moving more values than its fuel pays for. See
//! specs/protocol/execution.md §2.

use crate::cache::Needs;
use crate::limiter;
use crate::program::ProgramError;
use crate::proposal::{self, Proposal};
use crate::snapshot::WARM_UP;
use crate::wasi::KERNELS;
use module_parser::{
    BinaryReaderError, BlockType, ConstExpr, CustomSectionReader, DataKind, DataSectionReader,
    ElementItems, ElementKind, ElementSectionReader, Export, ExternalKind, FunctionBody,
    KnownCustom, MemorySectionReader, Name, Operator, Parser, Payload, TypeRef, TypeSectionReader,
};
use pocketmesh_types::limits::WASM_PAGE_BYTES;

/// A limit on something that a module has.
pub(crate) struct Bound {
    name: &'static str,
    most: u64,
}

impl Bound {
    fn check(&self, count: u64) -> Result<(), ProgramError> {
        if count <= self.most {
            return Ok(());
        }
        let Self { name, most } = self;
        Err(ProgramError::Invalid(format!(
            "it has {count} {name}, and at most {most} are allowed"
        )))
    }
}

/// A branch costs 1 unit of fuel and moves all of these values. Compilers of C, Rust and Go emit
/// one.
const VALUES: Bound = Bound {
    name: "values that a block, function or exception passes on",
    most: 16,
};
/// An exception is compared with each of these, one after another. Compilers of C++ emit up to two.
const CLAUSES: Bound = Bound {
    name: "catch clauses of one try_table",
    most: 16,
};
/// The compiler makes one function of all steps that set an instance up, and takes 40 to 400 µs for
/// each. Output of ordinary linkers needs no steps: its elements and data become an image of the
/// memory.
const STEPS: Bound = Bound {
    name: "steps to set its memory and tables up",
    most: 1_000,
};
/// When a program traps or calls `proc_exit`, the engine copies the names of up to
/// [`FUNCTIONS_MAX`](crate::trap::FUNCTIONS_MAX) running functions, and no fuel pays for that. The
/// format of WebAssembly does not bound a name.
const NAME_BYTES: Bound = Bound {
    name: "bytes in the name of a function",
    most: 64 << 10,
};

/// Data that spans less than this many bytes becomes an image, however large the gaps in it.
const IMAGE_BYTES: u64 = 16 << 20;

/// The function with which a command starts.
const START: &str = "_start";

/// Rejects modules that are no commands, have too many tables, or would be slow to compile. Returns
/// what the others need.
pub(crate) fn check(wasm: &[u8]) -> Result<Needs, ProgramError> {
    Shape::default().read(wasm)
}

/// The beginning of a module up to the end of its imports, which is a module too. `None` if it
/// imports nothing. Its types are within limits, so the beginning is quick to compile.
pub(crate) fn until_imports(wasm: &[u8]) -> Result<Option<&[u8]>, ProgramError> {
    for payload in Parser::new(0).parse_all(wasm) {
        match payload? {
            Payload::ImportSection(imports) => {
                let end = imports.range().end;
                for import in imports.into_imports() {
                    proposal::check_import(&import?.ty)?;
                }
                return Ok(wasm.get(..end));
            }
            Payload::TypeSection(types) => Shape::default().on_types(types)?,
            Payload::Version { .. } | Payload::CustomSection(_) => {}
            // Imports come before everything else.
            _ => break,
        }
    }
    Ok(None)
}

impl From<BinaryReaderError> for ProgramError {
    /// The engine uses the same parser, so it would reject the module too.
    fn from(error: BinaryReaderError) -> Self {
        Self::Invalid(error.to_string())
    }
}

/// The limits, as a line of the profile's description.
pub(crate) fn description() -> String {
    let bounds = [VALUES, CLAUSES, STEPS, NAME_BYTES];
    let bounds = bounds.map(|bound| format!(" {}={}", bound.name.replace(' ', "-"), bound.most));
    format!("shape{}\n", bounds.concat())
}

/// What has been read of a module so far.
#[derive(Default)]
struct Shape {
    types: Vec<Values>,
    /// The type of each function, imported ones first.
    functions: Vec<u32>,
    /// Whether the module exports a function without parameters and results under the right name.
    has_start: bool,
    has_warm_up: bool,
    has_kernels: bool,
    exports_memory: bool,
    has_start_section: bool,
    /// The initial number of elements of each table.
    tables: Vec<u64>,
    /// The initial size of the memory, in bytes.
    memory: u64,
    /// Steps needed to set memory and tables up.
    steps: u64,
}

/// How many values a function of some type takes and returns.
#[derive(Clone, Copy)]
struct Values {
    parameters: usize,
    results: usize,
}

impl Shape {
    fn read(mut self, wasm: &[u8]) -> Result<Needs, ProgramError> {
        for payload in Parser::new(0).parse_all(wasm) {
            match payload? {
                Payload::TypeSection(types) => self.on_types(types)?,
                Payload::ImportSection(imports) => {
                    for import in imports.into_imports() {
                        let import = import?;
                        self.has_kernels |= import.module == KERNELS;
                        if let TypeRef::Func(ty) = import.ty {
                            self.functions.push(ty);
                        }
                    }
                }
                Payload::FunctionSection(functions) => {
                    for ty in functions {
                        self.functions.push(ty?);
                    }
                }
                Payload::ExportSection(exports) => {
                    for export in exports {
                        self.on_export(&export?)?;
                    }
                }
                Payload::StartSection { .. } => self.has_start_section = true,
                Payload::TableSection(tables) => {
                    for table in tables {
                        let ty = table?.ty;
                        proposal::check_table(&ty)?;
                        self.tables.push(ty.initial);
                    }
                    self.check_tables()?;
                }
                Payload::MemorySection(memories) => self.on_memories(memories)?,
                Payload::TagSection(tags) => {
                    for tag in tags {
                        VALUES.check(self.parameters(tag?.func_type_idx))?;
                    }
                }
                Payload::GlobalSection(globals) => {
                    for global in globals {
                        self.on_expression(&global?.init_expr)?;
                    }
                }
                Payload::ElementSection(elements) => self.on_elements(elements)?,
                Payload::DataSection(data) => self.on_data(data)?,
                Payload::CodeSectionEntry(body) => self.on_body(&body)?,
                Payload::CustomSection(section) => check_names(&section)?,
                _ => {}
            }
            STEPS.check(self.steps)?;
        }
        // A start section would run a second time, before the memory is restored.
        if self.has_warm_up && (!self.exports_memory || self.has_start_section) {
            return Err(ProgramError::Invalid(format!(
                "a program with `{WARM_UP}` must export `memory`, and have no start section"
            )));
        }
        if self.has_start {
            Ok(Needs {
                memory: self.memory,
                kernels: self.has_kernels,
            })
        } else {
            Err(ProgramError::NoStart)
        }
    }

    fn on_export(&mut self, export: &Export<'_>) -> Result<(), ProgramError> {
        let is_start = export.kind == ExternalKind::Func && self.is_start(export.index);
        match export.name {
            START => self.has_start |= is_start,
            WARM_UP if is_start => self.has_warm_up = true,
            WARM_UP => {
                return Err(ProgramError::Invalid(format!(
                    "`{WARM_UP}` must be a function without parameters and results"
                )));
            }
            "memory" => self.exports_memory = export.kind == ExternalKind::Memory,
            _ => {}
        }
        Ok(())
    }

    fn check_tables(&self) -> Result<(), ProgramError> {
        let has_room = |&size: &u64| size <= limiter::TABLE_ELEMENTS_MAX as u64;
        if self.tables.len() <= limiter::TABLES_MAX as usize && self.tables.iter().all(has_room) {
            Ok(())
        } else {
            Err(ProgramError::Tables)
        }
    }

    /// Whether a command may start with this function.
    fn is_start(&self, function: u32) -> bool {
        let ty = self.functions.get(function as usize);
        ty.and_then(|&ty| self.types.get(ty as usize))
            .is_some_and(|values| values.parameters == 0 && values.results == 0)
    }

    fn on_types(&mut self, types: TypeSectionReader<'_>) -> Result<(), ProgramError> {
        for group in types {
            let ty = proposal::function_type(group?)?;
            VALUES.check(ty.results().len() as u64)?;
            self.types.push(Values {
                parameters: ty.params().len(),
                results: ty.results().len(),
            });
        }
        Ok(())
    }

    fn on_memories(&mut self, memories: MemorySectionReader<'_>) -> Result<(), ProgramError> {
        for (before, memory) in memories.into_iter().enumerate() {
            // A section that only announces more memories is malformed, and uses no proposal.
            let memory = memory?;
            if before > 0 {
                return Err(ProgramError::Proposal(Proposal::MultiMemory));
            }
            proposal::check_memory(&memory)?;
            self.memory = memory.initial.saturating_mul(WASM_PAGE_BYTES);
        }
        Ok(())
    }

    /// How many values a function of this type takes.
    fn parameters(&self, ty: u32) -> u64 {
        self.types
            .get(ty as usize)
            .map_or(0, |values| values.parameters as u64)
    }

    /// Counts the steps of a constant expression: a constant needs none, a sum of constants one per
    /// operator. Returns the value if the expression is a single `i32` constant.
    fn on_expression(&mut self, expression: &ConstExpr<'_>) -> Result<Option<u64>, ProgramError> {
        let mut operators = expression.get_operators_reader();
        let first = operators.read()?;
        let mut steps = 0;
        while !matches!(operators.read()?, Operator::End) {
            steps += 1;
        }
        self.steps += steps;
        Ok(match first {
            Operator::I32Const { value } if steps == 0 => Some(u64::from(value.cast_unsigned())),
            _ => None,
        })
    }

    /// Counts the steps of element segments. Functions that lie in a table from the start are part
    /// of an image and need no step, up to the first segment that is different.
    fn on_elements(&mut self, segments: ElementSectionReader<'_>) -> Result<(), ProgramError> {
        let mut is_image = true;
        for segment in segments {
            let segment = segment?;
            let (count, are_functions) = match &segment.items {
                ElementItems::Functions(functions) => (functions.count(), true),
                ElementItems::Expressions(_, expressions) => (expressions.count(), false),
            };
            let count = u64::from(count);
            let lies_within = match &segment.kind {
                ElementKind::Declared => continue,
                ElementKind::Passive => false,
                ElementKind::Active {
                    table_index,
                    offset_expr,
                } => {
                    let size = self
                        .tables
                        .get(table_index.unwrap_or(0) as usize)
                        .copied()
                        .unwrap_or(0);
                    self.on_expression(offset_expr)?
                        .is_some_and(|offset| offset + count <= size)
                }
            };
            is_image &= are_functions && lies_within;
            self.steps += if is_image { 0 } else { 1 + count };
        }
        Ok(())
    }

    /// Counts the steps of data segments. Data at constant addresses is an image and needs no step,
    /// unless the gaps are larger than the data.
    fn on_data(&mut self, segments: DataSectionReader<'_>) -> Result<(), ProgramError> {
        let count = u64::from(segments.count());
        let mut is_image = true;
        let mut bytes = 0;
        let mut start = u64::MAX;
        let mut end = 0;
        for segment in segments {
            let segment = segment?;
            let len = segment.data.len() as u64;
            let DataKind::Active { offset_expr, .. } = &segment.kind else {
                continue;
            };
            match self.on_expression(offset_expr)? {
                Some(offset) if offset + len <= self.memory => {
                    bytes += len;
                    if len > 0 {
                        start = start.min(offset);
                        end = end.max(offset + len);
                    }
                }
                _ => is_image = false,
            }
        }
        let is_dense = end.saturating_sub(start) < IMAGE_BYTES.max(2 * bytes);
        self.steps += if is_image && is_dense { 0 } else { count };
        Ok(())
    }

    fn on_body(&self, body: &FunctionBody<'_>) -> Result<(), ProgramError> {
        for operator in body.get_operators_reader()? {
            let operator = operator?;
            proposal::check_operator(&operator)?;
            let block = match operator {
                Operator::Block { blockty }
                | Operator::Loop { blockty }
                | Operator::If { blockty } => blockty,
                Operator::TryTable { try_table } => {
                    CLAUSES.check(try_table.catches.len() as u64)?;
                    try_table.ty
                }
                _ => continue,
            };
            if let BlockType::FuncType(ty) = block {
                VALUES.check(self.parameters(ty))?;
            }
        }
        Ok(())
    }
}

/// Checks the names of the functions. An error in their section ends the list for the engine too,
/// and does not make the module invalid.
fn check_names(section: &CustomSectionReader<'_>) -> Result<(), ProgramError> {
    let KnownCustom::Name(names) = section.as_known() else {
        return Ok(());
    };
    for subsection in names.map_while(Result::ok) {
        if let Name::Function(functions) = subsection {
            for function in functions {
                let Ok(function) = function else {
                    return Ok(());
                };
                NAME_BYTES.check(function.name.len() as u64)?;
            }
        }
    }
    Ok(())
}
