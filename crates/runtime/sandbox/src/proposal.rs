//! WebAssembly proposals that the profile does not have, and what an author can do about each.
//!
//! The engine refuses them too, but in the words of its validator, and instructions only while it
//! compiles. These checks find them while the module is read ([`shape`](crate::shape)), so that the
//! author gets one sentence at once. They are not complete: the engine has the last word.

use crate::program::ProgramError;
use module_parser::{
    CompositeInnerType, FuncType, MemoryType, Operator, RecGroup, TableType, TypeRef,
};

/// Where authors can ask for a proposal.
pub(crate) const ASK_AT: &str = concat!(env!("CARGO_PKG_REPOSITORY"), "/issues");

/// A proposal that compilers emit and the profile does not have: what people know it by, and how to
/// do without it. `specs/protocol/execution.md` §2 says why.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Proposal {
    CustomPageSizes,
    /// With typed references, which exist for its sake.
    GarbageCollection,
    /// The first form of exceptions, with `try` instead of `try_table`.
    LegacyExceptions,
    Memory64,
    MultiMemory,
    RelaxedSimd,
    /// With atomic instructions, which a program may have without threads. The interpreter lacks
    /// them.
    Threads,
    WideArithmetic,
}

impl Proposal {
    pub(crate) const ALL: [Self; 8] = [
        Self::CustomPageSizes,
        Self::GarbageCollection,
        Self::LegacyExceptions,
        Self::Memory64,
        Self::MultiMemory,
        Self::RelaxedSimd,
        Self::Threads,
        Self::WideArithmetic,
    ];

    /// What a program uses, in words that follow "it uses".
    pub fn name(self) -> &'static str {
        match self {
            Self::CustomPageSizes => "memory pages of another size than 64 KiB",
            Self::GarbageCollection => "garbage collection",
            Self::LegacyExceptions => "legacy exceptions",
            Self::Memory64 => "64-bit addresses",
            Self::MultiMemory => "more than one memory",
            Self::RelaxedSimd => "relaxed SIMD",
            Self::Threads => "threads or atomic instructions",
            Self::WideArithmetic => "wide arithmetic",
        }
    }

    /// How to build the program without it. The options are those of clang, wasm-ld and wasm-opt.
    pub fn remedy(self) -> &'static str {
        match self {
            Self::CustomPageSizes => "link it without `--page-size`",
            Self::GarbageCollection => {
                "build it with `-mno-gc`, or with a compiler that brings its own collector"
            }
            Self::LegacyExceptions => "build it with `-mllvm -wasm-use-legacy-eh=false`",
            Self::Memory64 => "build it with `--target=wasm32-wasip1`",
            Self::MultiMemory => "merge them with `wasm-opt --multi-memory-lowering`",
            Self::RelaxedSimd => "build it without `-mrelaxed-simd`",
            Self::Threads => {
                "build it with `--target=wasm32-wasip1`, and without `-pthread` and `-matomics`"
            }
            Self::WideArithmetic => "build it without `-mwide-arithmetic`",
        }
    }
}

fn refuse(proposal: Proposal) -> Result<(), ProgramError> {
    Err(ProgramError::Proposal(proposal))
}

pub(crate) fn check_import(ty: &TypeRef) -> Result<(), ProgramError> {
    match ty {
        TypeRef::Memory(memory) => check_memory(memory),
        TypeRef::Table(table) => check_table(table),
        _ => Ok(()),
    }
}

pub(crate) fn check_memory(memory: &MemoryType) -> Result<(), ProgramError> {
    if memory.shared {
        refuse(Proposal::Threads)
    } else if memory.memory64 {
        refuse(Proposal::Memory64)
    } else if memory.page_size_log2.is_some() {
        refuse(Proposal::CustomPageSizes)
    } else {
        Ok(())
    }
}

pub(crate) fn check_table(table: &TableType) -> Result<(), ProgramError> {
    if table.table64 {
        refuse(Proposal::Memory64)
    } else {
        Ok(())
    }
}

/// Returns the function type that `group` consists of. Compilers emit other types and larger groups
/// only for garbage collection.
pub(crate) fn function_type(group: RecGroup) -> Result<FuncType, ProgramError> {
    let mut types = group.into_types();
    let first = types
        .next()
        .filter(|ty| ty.is_final && ty.supertype_idx.is_none());
    match (first.map(|ty| ty.composite_type.inner), types.next()) {
        (Some(CompositeInnerType::Func(ty)), None) => Ok(ty),
        _ => Err(ProgramError::Proposal(Proposal::GarbageCollection)),
    }
}

pub(crate) fn check_operator(operator: &Operator<'_>) -> Result<(), ProgramError> {
    of_operator(operator).map_or(Ok(()), refuse)
}

/// The disabled proposal that introduced this instruction.
fn of_operator(operator: &Operator<'_>) -> Option<Proposal> {
    // The parser lists all instructions, each with its proposal.
    macro_rules! proposal {
        ($(@$group:ident $name:ident $({ $($field:ident: $ty:ty),* })?
            => $visit:ident ($($arity:tt)*))*) => {
            match operator {
                $(Operator::$name { .. } => proposal!(of $group),)*
                _ => None,
            }
        };
        (of custom_descriptors) => { Some(Proposal::GarbageCollection) };
        (of function_references) => { Some(Proposal::GarbageCollection) };
        (of gc) => { Some(Proposal::GarbageCollection) };
        (of legacy_exceptions) => { Some(Proposal::LegacyExceptions) };
        (of relaxed_simd) => { Some(Proposal::RelaxedSimd) };
        (of shared_everything_threads) => { Some(Proposal::Threads) };
        (of threads) => { Some(Proposal::Threads) };
        (of wide_arithmetic) => { Some(Proposal::WideArithmetic) };
        (of $other:ident) => { None };
    }
    module_parser::for_each_operator!(proposal)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_refusal_is_one_short_line_with_all_three_answers() {
        for proposal in Proposal::ALL {
            let text = ProgramError::Proposal(proposal).to_string();
            for part in [proposal.name(), proposal.remedy(), "https://"] {
                assert!(text.contains(part), "{text}");
            }
            assert!(!text.contains(". ") && text.len() < 250, "{text}");
        }
    }

    #[test]
    fn instructions_belong_to_their_proposals() {
        assert_eq!(of_operator(&Operator::AtomicFence), Some(Proposal::Threads));
        assert_eq!(
            of_operator(&Operator::Rethrow { relative_depth: 0 }),
            Some(Proposal::LegacyExceptions)
        );
        assert_eq!(of_operator(&Operator::ThrowRef), None);
        assert_eq!(
            of_operator(&Operator::ReturnCall { function_index: 0 }),
            None
        );
    }
}
