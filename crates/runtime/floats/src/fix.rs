//! The instructions that replace a NaN with the canonical one. specs/protocol/floats.md §2.

use crate::Error;
use module_encoder::{Encode, Ieee32, Ieee64, InstructionSink, ValType};
use module_parser::FunctionBody;

pub(crate) const CANONICAL_32: u32 = 0x7fc0_0000;
pub(crate) const CANONICAL_64: u64 = 0x7ff8_0000_0000_0000;
const CANONICAL_32X4: i128 = 0x7fc00000_7fc00000_7fc00000_7fc00000;
const CANONICAL_64X2: i128 = 0x7ff8000000000000_7ff8000000000000;

/// The locals that a function gets for its fixes. WebAssembly cannot copy a value without one.
const SCRATCH: [ValType; 3] = [ValType::F32, ValType::F64, ValType::V128];

/// The width of a float, or of the lanes as which an instruction treats a vector.
#[derive(Clone, Copy)]
pub(crate) enum Width {
    F32,
    F64,
}

/// A place in the code where a value can be canonicalised.
#[derive(Clone, Copy)]
pub(crate) struct Site {
    /// The offset in the module, between two instructions.
    pub offset: usize,
    /// The local that holds the value. `None` if it is on top of the stack.
    pub local: Option<u32>,
    pub is_vector: bool,
}

/// One canonicalisation to insert.
pub(crate) struct Fix {
    pub site: Site,
    pub width: Width,
}

impl Fix {
    /// Writes `if x is a number { x } else { NaN }`. `scratch` is the first local of [`SCRATCH`].
    fn encode(&self, scratch: u32, code: &mut InstructionSink<'_>) {
        if let Some(local) = self.site.local {
            code.local_get(local);
        }
        // For scalars, x86-64 needs one jump for `x >= x` and two for `x == x`.
        match (self.site.is_vector, self.width) {
            (false, Width::F32) => {
                let x = scratch;
                code.local_tee(x).f32_const(Ieee32::new(CANONICAL_32));
                code.local_get(x).local_get(x).f32_ge().select();
            }
            (false, Width::F64) => {
                let x = scratch + 1;
                code.local_tee(x).f64_const(Ieee64::new(CANONICAL_64));
                code.local_get(x).local_get(x).f64_ge().select();
            }
            (true, Width::F32) => {
                let x = scratch + 2;
                code.local_tee(x).v128_const(CANONICAL_32X4);
                code.local_get(x).local_get(x).f32x4_eq().v128_bitselect();
            }
            (true, Width::F64) => {
                let x = scratch + 2;
                code.local_tee(x).v128_const(CANONICAL_64X2);
                code.local_get(x).local_get(x).f64x2_eq().v128_bitselect();
            }
        }
        if let Some(local) = self.site.local {
            code.local_set(local);
        }
    }
}

/// Inserts fixes, in the order of their offsets, into a valid function with `locals` parameters and
/// locals. Gives up when it has written more than `room` bytes.
pub(crate) fn apply(
    body: &FunctionBody<'_>,
    locals: u32,
    fixes: &[Fix],
    room: usize,
) -> Result<Vec<u8>, Error> {
    if fixes.is_empty() {
        return Ok(body.as_bytes().to_vec());
    }
    let mut old = body.get_binary_reader();
    let mut new = Vec::new();
    let declarations = old.read_var_u32()?;
    (declarations + SCRATCH.len() as u32).encode(&mut new);
    let first_instruction = body.get_operators_reader()?.original_position();
    new.extend(old.read_bytes(first_instruction - old.original_position())?);
    for ty in SCRATCH {
        1u32.encode(&mut new);
        ty.encode(&mut new);
    }
    for fix in fixes {
        new.extend(old.read_bytes(fix.site.offset - old.original_position())?);
        fix.encode(locals, &mut InstructionSink::new(&mut new));
        if new.len() > room {
            return Err(Error::Growth);
        }
    }
    new.extend(old.read_bytes(old.bytes_remaining())?);
    Ok(new)
}
