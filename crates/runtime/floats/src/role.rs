//! What each instruction does with a NaN. specs/protocol/floats.md §3.
//!
//! The list of arithmetic must be complete. Any other instruction that is missing here counts as
//! seeing all bits of its operands, which only costs time.

use crate::fix::Width::{self, F32, F64};
use crate::graph::Nans;
use module_parser::Operator as O;

/// What an instruction does with the NaNs in its operands, and which NaNs its result may hold.
#[derive(Clone, Copy)]
pub(crate) enum Role {
    /// Treats all NaNs alike, and may produce a raw one.
    Arithmetic {
        from: Width,
        to: Width,
        is_vector: bool,
    },
    /// Treats all NaNs alike, and produces integers.
    Read(Width),
    /// Passes floats on. A NaN stays a NaN, and the canonical one stays canonical.
    Move(Width),
    /// Passes its first operand on with another sign. Sees the bits of the second, if there is one.
    Sign(Width),
    /// Sees the bits of its operands, and produces these NaNs at most.
    Make(Nans),
    /// Passes one of its first two operands on.
    Select,
    Get(u32),
    Set(u32),
    Tee(u32),
    Drop,
    /// Sees the bits of its operands, and may produce any.
    Observe,
}

#[rustfmt::skip] // A table: one instruction per line would fill three screens.
pub(crate) fn of(operator: &O<'_>) -> Role {
    let scalar = |from, to| Role::Arithmetic { from, to, is_vector: false };
    let vector = |from, to| Role::Arithmetic { from, to, is_vector: true };
    match *operator {
        O::F32Add | O::F32Sub | O::F32Mul | O::F32Div | O::F32Min | O::F32Max | O::F32Sqrt
        | O::F32Ceil | O::F32Floor | O::F32Trunc | O::F32Nearest => scalar(F32, F32),
        O::F32x4Add | O::F32x4Sub | O::F32x4Mul | O::F32x4Div | O::F32x4Min | O::F32x4Max
        | O::F32x4Sqrt | O::F32x4Ceil | O::F32x4Floor | O::F32x4Trunc | O::F32x4Nearest
        => vector(F32, F32),
        O::F64Add | O::F64Sub | O::F64Mul | O::F64Div | O::F64Min | O::F64Max | O::F64Sqrt
        | O::F64Ceil | O::F64Floor | O::F64Trunc | O::F64Nearest => scalar(F64, F64),
        O::F64x2Add | O::F64x2Sub | O::F64x2Mul | O::F64x2Div | O::F64x2Min | O::F64x2Max
        | O::F64x2Sqrt | O::F64x2Ceil | O::F64x2Floor | O::F64x2Trunc | O::F64x2Nearest
        => vector(F64, F64),
        O::F32DemoteF64 => scalar(F64, F32),
        O::F64PromoteF32 => scalar(F32, F64),
        O::F32x4DemoteF64x2Zero => vector(F64, F32),
        O::F64x2PromoteLowF32x4 => vector(F32, F64),

        O::F32Eq | O::F32Ne | O::F32Lt | O::F32Le | O::F32Gt | O::F32Ge | O::F32x4Eq | O::F32x4Ne
        | O::F32x4Lt | O::F32x4Le | O::F32x4Gt | O::F32x4Ge | O::I32TruncF32S | O::I32TruncF32U
        | O::I32TruncSatF32S | O::I32TruncSatF32U | O::I64TruncF32S | O::I64TruncF32U
        | O::I64TruncSatF32S | O::I64TruncSatF32U | O::I32x4TruncSatF32x4S | O::I32x4TruncSatF32x4U
        => Role::Read(F32),
        O::F64Eq | O::F64Ne | O::F64Lt | O::F64Le | O::F64Gt | O::F64Ge | O::F64x2Eq | O::F64x2Ne
        | O::F64x2Lt | O::F64x2Le | O::F64x2Gt | O::F64x2Ge | O::I32TruncF64S | O::I32TruncF64U
        | O::I32TruncSatF64S | O::I32TruncSatF64U | O::I64TruncF64S | O::I64TruncF64U
        | O::I64TruncSatF64S | O::I64TruncSatF64U | O::I32x4TruncSatF64x2SZero
        | O::I32x4TruncSatF64x2UZero => Role::Read(F64),

        O::F32Abs | O::F32x4Abs | O::F32x4PMin | O::F32x4PMax | O::F32x4Splat
        | O::F32x4ExtractLane { .. } | O::F32x4ReplaceLane { .. } => Role::Move(F32),
        O::F64Abs | O::F64x2Abs | O::F64x2PMin | O::F64x2PMax | O::F64x2Splat
        | O::F64x2ExtractLane { .. } | O::F64x2ReplaceLane { .. } => Role::Move(F64),
        O::F32Neg | O::F32x4Neg | O::F32Copysign => Role::Sign(F32),
        O::F64Neg | O::F64x2Neg | O::F64Copysign => Role::Sign(F64),

        O::F32ConvertI32S | O::F32ConvertI32U | O::F32ConvertI64S | O::F32ConvertI64U
        | O::F32x4ConvertI32x4S | O::F32x4ConvertI32x4U => Role::Make(Nans::numbers(F32)),
        O::F64ConvertI32S | O::F64ConvertI32U | O::F64ConvertI64S | O::F64ConvertI64U
        | O::F64x2ConvertLowI32x4S | O::F64x2ConvertLowI32x4U => Role::Make(Nans::numbers(F64)),
        O::F32Const { value } => Role::Make(Nans::of_constant(value.bits().into())),
        O::F64Const { value } => Role::Make(Nans::of_constant(value.bits().into())),
        O::V128Const { value } => Role::Make(Nans::of_constant(value.into())),

        O::Select | O::TypedSelect { .. } => Role::Select,
        O::LocalGet { local_index } => Role::Get(local_index),
        O::LocalSet { local_index } => Role::Set(local_index),
        O::LocalTee { local_index } => Role::Tee(local_index),
        O::Drop => Role::Drop,
        _ => Role::Observe,
    }
}
