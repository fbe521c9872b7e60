//! Rewrites WebAssembly so that its floats have the same bits on every machine.
//!
//! Processors agree on every result of float arithmetic, except on the sign and payload of a NaN.
//! An engine can replace each such NaN with the canonical one at once. That *eager*
//! canonicalisation makes arithmetic several times slower. But further arithmetic cannot tell one
//! NaN from another. So [`canonicalise`] is *lazy*: it replaces a NaN only where the program could
//! see its bits. The program sees exactly what it would see under the eager rule.
//!
//! For each function, `flow` follows the values through the code and builds a `graph` of them. It
//! learns from `role` what each instruction does with a NaN. The graph decides where a `fix` goes.
//! Then `unroll` makes the fuel checks of short float loops rarer.
//!
//! See `specs/protocol/floats.md`.

mod fix;
mod flow;
mod graph;
mod role;
mod unroll;

use module_encoder::{CodeSection, Module, RawSection, SectionId};
use module_parser::{
    BinaryReaderError, FuncValidatorAllocations, Parser, ValidPayload, Validator, WasmFeatures,
};
use std::borrow::Cow;
use unroll::Unroller;

/// Part of the execution profile. Inserted instructions cost fuel, so every change to the output of
/// [`canonicalise`] needs a new version.
pub const VERSION: u32 = 2;

/// The proposals whose arithmetic and control flow this crate knows. It rejects all others.
const FEATURES: WasmFeatures = WasmFeatures::WASM2
    .union(WasmFeatures::EXCEPTIONS)
    .union(WasmFeatures::EXTENDED_CONST)
    .union(WasmFeatures::TAIL_CALL);

/// The rewritten code may have this many bytes for each byte of the module, and [`SPARE_BYTES`].
const GROWTH_MAX: usize = 3;
const SPARE_BYTES: usize = 1 << 20;

/// Why a module cannot be rewritten. Every machine finds the same reason.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error("{0}")]
    Invalid(BinaryReaderError),
    #[error(
        "exact floats would make it more than {GROWTH_MAX} times as large: build it with less \
         unrolling and inlining"
    )]
    Growth,
}

impl From<BinaryReaderError> for Error {
    fn from(error: BinaryReaderError) -> Self {
        Self::Invalid(error)
    }
}

/// Returns a module that behaves as if each NaN that arithmetic produces were the canonical one.
///
/// Only the bodies of functions change, so all indices and names stay. The input may be hostile:
/// it is validated, and the analysis and the output are bounded in proportion to its length.
pub fn canonicalise(wasm: &[u8]) -> Result<Cow<'_, [u8]>, Error> {
    let code_bytes_max = GROWTH_MAX
        .saturating_mul(wasm.len())
        .saturating_add(SPARE_BYTES);
    // Validating the output alone would not do: an invalid function could use the locals we add.
    let mut validator = Validator::new_with_features(FEATURES);
    let mut allocations = FuncValidatorAllocations::default();
    let mut code = CodeSection::new();
    let mut unroller = Unroller::new(wasm.len());
    let mut is_changed = false;
    for payload in parser().parse_all(wasm) {
        let ValidPayload::Func(function, body) = validator.payload(&payload?)? else {
            continue;
        };
        let mut function = function.into_validator(allocations);
        if let Some(fixes) = flow::fixes(&mut function, &body)? {
            let room = code_bytes_max.saturating_sub(code.byte_len());
            let fixed = fix::apply(&body, function.len_locals(), &fixes, room)?;
            code.raw(&unroller.unroll(&fixed)?);
            is_changed = true;
        } else {
            code.raw(body.as_bytes());
        }
        allocations = function.into_allocations();
    }
    if code.byte_len() > code_bytes_max {
        Err(Error::Growth)
    } else if is_changed {
        replace_code(wasm, &code).map(Cow::Owned)
    } else {
        Ok(Cow::Borrowed(wasm))
    }
}

fn parser() -> Parser {
    let mut parser = Parser::new(0);
    parser.set_features(FEATURES);
    parser
}

fn replace_code(wasm: &[u8], code: &CodeSection) -> Result<Vec<u8>, Error> {
    let mut module = Module::new();
    for payload in parser().parse_all(wasm) {
        let Some((id, range)) = payload?.as_section() else {
            continue;
        };
        if id == u8::from(SectionId::Code) {
            module.section(code);
        } else {
            let data = &wasm[range];
            module.section(&RawSection { id, data });
        }
    }
    Ok(module.finish())
}
