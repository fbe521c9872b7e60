//! Repeats the bodies of short float loops, so that the engine checks the fuel less often.
//!
//! The check at the start of a loop contains a call, and no vector register survives a call. So the
//! compiler moves the loop's floats through memory in every round, which can take longer than the
//! round itself. specs/protocol/floats.md §4.

use crate::role::{self, Role};
use module_encoder::{BlockType, Encode, InstructionSink};
use module_parser::{BinaryReader, FunctionBody, Operator, OperatorsReader, Result};
use std::ops::Range;

/// Rounds for each check. Measured: specs/protocol/floats.md §6.
const COPIES: usize = 4;
/// In a longer loop, the check matters little. Guess.
const LOOP_BYTES_MAX: usize = 512;
/// The compiler may do the loads of all copies before their arithmetic, and run out of registers.
/// Measured: a dot product with eight loads takes 1.3 times as long if it is unrolled.
const LOADS_MAX: usize = 4;
/// A longer function is slow enough to compile as it is. Guess.
const FUNCTION_BYTES_MAX: usize = 64 << 10;
/// Loops may add this many bytes to a module, and a quarter of its length. Guess.
const SPARE_BYTES: usize = 256 << 10;

/// Unrolls the loops of one module, first come first served, while it has room for them.
pub(crate) struct Unroller {
    bytes_left: usize,
}

/// A loop without parameters and results.
struct Loop {
    /// The offset of the instruction `loop`.
    start: usize,
    /// What lies between `loop` and `end`.
    body: Range<usize>,
    has_arithmetic: bool,
    loads: usize,
    /// The number of blocks in it that are open, while it is being read.
    depth: u32,
    /// The labels of the branches that leave it: where each is, and its value.
    exits: Vec<(Range<usize>, u32)>,
}

impl Unroller {
    pub fn new(module_bytes: usize) -> Self {
        Self {
            bytes_left: SPARE_BYTES + module_bytes / 4,
        }
    }

    /// Takes the body of a valid function, and returns one that computes the same.
    pub fn unroll(&mut self, old: &[u8]) -> Result<Vec<u8>> {
        let mut new = Vec::new();
        let mut copied = 0;
        if old.len() <= FUNCTION_BYTES_MAX {
            let operators = FunctionBody::new(BinaryReader::new(old, 0)).get_operators_reader()?;
            for found in short_loops(operators)? {
                let unrolled = found.unrolled(old);
                let Some(left) = self.bytes_left.checked_sub(unrolled.len()) else {
                    break;
                };
                self.bytes_left = left;
                new.extend(&old[copied..found.start]);
                new.extend(unrolled);
                copied = found.body.end + 1;
            }
        }
        new.extend(&old[copied..]);
        Ok(new)
    }
}

/// The innermost loops that are short, have float arithmetic, and branch only by `br` and `br_if`.
/// A loop with a call would gain nothing.
fn short_loops(mut operators: OperatorsReader<'_>) -> Result<Vec<Loop>> {
    let mut loops = Vec::new();
    let mut current: Option<Loop> = None;
    while !operators.eof() {
        let (operator, start) = operators.read_with_offset()?;
        let end = operators.original_position();
        if let Operator::Loop { blockty } = operator {
            current = (blockty == module_parser::BlockType::Empty).then(|| Loop {
                start,
                body: end..end,
                has_arithmetic: false,
                loads: 0,
                depth: 0,
                exits: Vec::new(),
            });
            continue;
        }
        let Some(open) = &mut current else {
            continue;
        };
        match operator {
            Operator::Block { .. } | Operator::If { .. } => open.depth += 1,
            Operator::End if open.depth > 0 => open.depth -= 1,
            Operator::End => {
                open.body.end = start;
                loops.extend(current.take().filter(Loop::is_worth_unrolling));
            }
            Operator::Br { relative_depth } | Operator::BrIf { relative_depth }
                if relative_depth > open.depth =>
            {
                // The label follows an opcode of one byte.
                open.exits.push((start + 1..end, relative_depth));
            }
            Operator::BrTable { .. }
            | Operator::TryTable { .. }
            | Operator::Call { .. }
            | Operator::CallIndirect { .. } => current = None,
            Operator::F32Load { .. }
            | Operator::F64Load { .. }
            | Operator::V128Load { .. }
            | Operator::V128Load32Splat { .. }
            | Operator::V128Load64Splat { .. } => open.loads += 1,
            _ => open.has_arithmetic |= matches!(role::of(&operator), Role::Arithmetic { .. }),
        }
    }
    Ok(loops)
}

impl Loop {
    fn is_worth_unrolling(&self) -> bool {
        self.has_arithmetic && self.loads <= LOADS_MAX && self.body.len() <= LOOP_BYTES_MAX
    }

    /// Each copy but the last is in a block that takes the place of the loop. So a branch to the
    /// next round arrives at the next copy. A copy that runs to its end leaves the loop.
    fn unrolled(&self, function: &[u8]) -> Vec<u8> {
        let mut code = Vec::new();
        InstructionSink::new(&mut code)
            .block(BlockType::Empty)
            .loop_(BlockType::Empty);
        for _ in 1..COPIES {
            InstructionSink::new(&mut code).block(BlockType::Empty);
            self.copy(function, 2, &mut code);
            InstructionSink::new(&mut code).br(2).end();
        }
        self.copy(function, 1, &mut code);
        InstructionSink::new(&mut code).end().end();
        code
    }

    /// Writes the body for a place with `added` more blocks around it.
    fn copy(&self, function: &[u8], added: u32, code: &mut Vec<u8>) {
        let mut copied = self.body.start;
        for (place, label) in &self.exits {
            code.extend(&function[copied..place.start]);
            (label + added).encode(code);
            copied = place.end;
        }
        code.extend(&function[copied..self.body.end]);
    }
}
