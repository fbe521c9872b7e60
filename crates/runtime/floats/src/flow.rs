//! Follows the values of one function through its stack, its locals and its branches.
//!
//! Compilers use one local for many unrelated values, so each assignment is a value of its own.
//! Only locals carry raw NaNs along a branch: the operands of blocks, branches and calls count as
//! observed.

use crate::fix::{Fix, Site};
use crate::graph::{Graph, Nans, Value};
use crate::role::{self, Role};
use module_parser::{
    Catch, FuncValidator, FunctionBody, Operator, Result, ValType, ValidatorResources,
};
use std::collections::BTreeSet;

type Validator = FuncValidator<ValidatorResources>;

/// Each block and branch takes a step for each float local, which is quadratic in a hostile
/// function. A function that needs more steps than this for each of its bytes is fixed eagerly.
const STEPS_PER_BYTE: usize = 32;
/// The most steps for one function. This bounds the memory: a step adds one value at most.
const STEPS_MAX: usize = 1 << 20;
/// Each local may need a fix behind each loop. A function that needs this many more fixes than it
/// has arithmetic is fixed eagerly.
const SURPLUS_FIXES_MAX: usize = 256;

/// Validates a function, and returns the fixes that it needs in the order of their offsets. `None`
/// if it has no float arithmetic.
pub(crate) fn fixes(
    validator: &mut Validator,
    body: &FunctionBody<'_>,
) -> Result<Option<Vec<Fix>>> {
    let Survey { eager, read } = Survey::of(body)?;
    if eager.is_empty() {
        return validator.validate(body).map(|()| None);
    }
    let parameters = validator.len_locals();
    validator.read_locals(&mut body.get_binary_reader())?;
    let is_float = |local: &u32| validator.get_local_type(*local).is_some_and(holds_floats);
    let floats: Vec<_> = read.into_iter().filter(is_float).collect();
    let steps = STEPS_MAX.min(STEPS_PER_BYTE.saturating_mul(body.as_bytes().len()));
    let mut flow = Some(Flow::new(&floats, parameters, steps));
    let mut operators = body.get_operators_reader()?;
    while !operators.eof() {
        let (operator, offset) = operators.read_with_offset()?;
        let kept = height_below(validator, &operator, offset);
        validator.op(offset, &operator)?;
        flow = flow.and_then(|mut flow| {
            flow.follow(&operator, kept?, operators.original_position(), validator)?;
            Some(flow)
        });
    }
    operators.finish()?;
    let lazy = flow.map(|flow| flow.graph.fixes());
    let lazy = lazy.filter(|lazy| lazy.len() <= eager.len() + SURPLUS_FIXES_MAX);
    Ok(Some(lazy.unwrap_or(eager)))
}

/// The height of the stack below the operands of the next instruction.
fn height_below(validator: &mut Validator, operator: &Operator<'_>, at: usize) -> Option<usize> {
    let (operands, _) = operator.operator_arity(&validator.visitor(at))?;
    let height = validator.operand_stack_height().saturating_sub(operands);
    // Code that is never reached may take more operands than its block has.
    Some(validator.get_control_frame(0)?.height.max(height as usize))
}

/// What a first look at a function shows.
struct Survey {
    /// A fix after each instruction of arithmetic.
    eager: Vec<Fix>,
    /// The locals that the function reads.
    read: BTreeSet<u32>,
}

impl Survey {
    fn of(body: &FunctionBody<'_>) -> Result<Self> {
        let mut eager = Vec::new();
        let mut read = BTreeSet::new();
        let mut operators = body.get_operators_reader()?;
        while !operators.eof() {
            match role::of(&operators.read()?) {
                Role::Arithmetic { to, is_vector, .. } => {
                    let site = Site {
                        offset: operators.original_position(),
                        local: None,
                        is_vector,
                    };
                    eager.push(Fix { site, width: to });
                }
                Role::Get(local) => {
                    read.insert(local);
                }
                _ => {}
            }
        }
        Ok(Self { eager, read })
    }
}

fn holds_floats(ty: ValType) -> bool {
    matches!(ty, ValType::F32 | ValType::F64 | ValType::V128)
}

fn site(offset: usize, local: Option<u32>, ty: Option<ValType>) -> Option<Site> {
    ty.filter(|&ty| holds_floats(ty)).map(|ty| Site {
        offset,
        local,
        is_vector: ty == ValType::V128,
    })
}

/// The state between two instructions. Its methods return `None` when the steps are used up.
struct Flow<'a> {
    graph: Graph,
    stack: Vec<Value>,
    /// The float and vector locals that the function reads, in ascending order.
    floats: &'a [u32],
    /// The value in each local of `floats`.
    locals: Vec<Value>,
    /// The open blocks, the function itself first.
    blocks: Vec<Block>,
    /// The positions in `blocks` to which an exception may branch from here.
    handlers: Vec<usize>,
    steps_left: usize,
}

struct Block {
    is_loop: bool,
    /// The locals where branches to this block arrive: at the start of a loop, or else at the end.
    label: Vec<Value>,
    /// For an `if` before its `else`: the locals if the condition is false.
    otherwise: Option<Vec<Value>>,
    /// The number of handlers around this block.
    outer_handlers: usize,
}

impl<'a> Flow<'a> {
    fn new(floats: &'a [u32], parameters: u32, steps: usize) -> Self {
        let initial = |&local: &u32| {
            if local < parameters {
                Value::UNKNOWN
            } else {
                Value::NOTHING
            }
        };
        let function = Block {
            is_loop: false,
            label: vec![Value::NOTHING; floats.len()],
            otherwise: None,
            outer_handlers: 0,
        };
        Self {
            graph: Graph::new(),
            stack: Vec::new(),
            floats,
            locals: floats.iter().map(initial).collect(),
            blocks: vec![function],
            handlers: Vec::new(),
            steps_left: steps,
        }
    }

    /// Follows an instruction that the validator has just accepted. It takes all but `kept` values
    /// from the stack, and ends at the offset `end`.
    fn follow(
        &mut self,
        operator: &Operator<'_>,
        kept: usize,
        end: usize,
        validator: &Validator,
    ) -> Option<()> {
        let height = validator.operand_stack_height() as usize;
        self.spend(height.saturating_sub(kept).max(1))?;
        let operands = self.stack.split_off(kept);
        let site = site(end, None, validator.get_operand_type(0).flatten());
        let result = self.compute(role::of(operator), &operands, site);
        self.stack.resize(height, result.unwrap_or(Value::UNKNOWN));
        self.control(operator, end, validator)
    }

    /// Notes what an instruction does with its operands. Returns its result, if it has one of which
    /// something is known. Operands may be missing in code that is never reached.
    fn compute(&mut self, role: Role, operands: &[Value], site: Option<Site>) -> Option<Value> {
        let (nans, sources): (_, &[_]) = match role {
            Role::Arithmetic { from, to, .. } => {
                self.graph.read(operands, from);
                (Nans::numbers(to) | Nans::raw(to), &[])
            }
            Role::Move(width) => {
                self.graph.read(operands, width);
                (Nans::numbers(width), operands)
            }
            Role::Sign(width) => {
                let (magnitude, sign) = operands.split_at_checked(1)?;
                self.graph.read(magnitude, width);
                self.graph.observe(sign);
                (Nans::numbers(width) | Nans::chosen(width), magnitude)
            }
            Role::Make(nans) => {
                self.graph.observe(operands);
                (nans, &[])
            }
            Role::Select => (Nans::NONE, operands.get(..2)?),
            Role::Get(local) => (Nans::NONE, &[self.locals[self.position(local)?]]),
            Role::Tee(local) => {
                self.assign(local, operands);
                (Nans::NONE, operands)
            }
            Role::Set(local) => {
                self.assign(local, operands);
                return None;
            }
            Role::Read(width) => {
                self.graph.read(operands, width);
                return None;
            }
            Role::Observe => {
                self.graph.observe(operands);
                return None;
            }
            Role::Drop => return None,
        };
        Some(self.graph.add(nans, sources, site))
    }

    fn position(&self, local: u32) -> Option<usize> {
        self.floats.binary_search(&local).ok()
    }

    fn assign(&mut self, local: u32, operands: &[Value]) {
        if let (Some(position), &[value]) = (self.position(local), operands) {
            self.locals[position] = value;
        }
    }

    /// Carries the locals to every place where the program may go on after this instruction.
    fn control(
        &mut self,
        operator: &Operator<'_>,
        end: usize,
        validator: &Validator,
    ) -> Option<()> {
        match operator {
            Operator::Block { .. } => self.open(None),
            Operator::If { .. } => self.open(Some(self.locals.clone())),
            Operator::Loop { .. } => self.open_loop(),
            Operator::TryTable { try_table } => self.open_try(&try_table.catches),
            Operator::Else => {
                self.branch(self.target(0))?;
                self.locals = self.blocks.last_mut()?.otherwise.take()?;
                Some(())
            }
            Operator::End if self.blocks.last()?.is_loop => self.close_loop(end, validator),
            Operator::End => self.close(),
            Operator::BrIf { relative_depth } => self.branch(self.target(*relative_depth)),
            Operator::Br { relative_depth } => {
                self.branch(self.target(*relative_depth))?;
                self.leave()
            }
            Operator::BrTable { targets } => {
                let mut depths = targets.targets().collect::<Result<BTreeSet<_>>>().ok()?;
                depths.insert(targets.default());
                for depth in depths {
                    self.branch(self.target(depth))?;
                }
                self.leave()
            }
            Operator::Call { .. } | Operator::CallIndirect { .. } => self.throw(),
            Operator::Throw { .. } | Operator::ThrowRef => {
                self.throw()?;
                self.leave()
            }
            Operator::Return
            | Operator::ReturnCall { .. }
            | Operator::ReturnCallIndirect { .. }
            | Operator::Unreachable => self.leave(),
            _ => Some(()),
        }
    }

    fn open(&mut self, otherwise: Option<Vec<Value>>) -> Option<()> {
        self.spend_on_locals()?;
        self.blocks.push(Block {
            is_loop: false,
            label: vec![Value::NOTHING; self.locals.len()],
            otherwise,
            outer_handlers: self.handlers.len(),
        });
        Some(())
    }

    fn open_try(&mut self, catches: &[Catch]) -> Option<()> {
        self.spend(catches.len())?;
        self.open(None)?;
        for catch in catches {
            let (Catch::One { label, .. }
            | Catch::OneRef { label, .. }
            | Catch::All { label }
            | Catch::AllRef { label }) = catch;
            // These labels count from outside the `try_table`.
            self.handlers.push(self.target(label + 1));
        }
        Some(())
    }

    /// Gives each local a new value, to which the branches back will add their sources.
    fn open_loop(&mut self) -> Option<()> {
        self.spend_on_locals()?;
        for value in &mut self.locals {
            *value = self.graph.add(Nans::NONE, &[*value], None);
        }
        self.blocks.push(Block {
            is_loop: true,
            label: self.locals.clone(),
            otherwise: None,
            outer_handlers: self.handlers.len(),
        });
        Some(())
    }

    fn close(&mut self) -> Option<()> {
        self.branch(self.target(0))?;
        if let Some(otherwise) = self.blocks.last_mut()?.otherwise.take() {
            self.locals = otherwise;
            self.branch(self.target(0))?;
        }
        let block = self.blocks.pop()?;
        self.handlers.truncate(block.outer_handlers);
        self.locals = block.label;
        Some(())
    }

    /// Gives each local a site behind the loop. A sum often merges with a loaded value next, for
    /// the case that the loop is skipped. Without this site, it would be fixed in every round.
    fn close_loop(&mut self, end: usize, validator: &Validator) -> Option<()> {
        self.spend_on_locals()?;
        self.blocks.pop();
        for (value, &local) in self.locals.iter_mut().zip(self.floats) {
            let site = site(end, Some(local), validator.get_local_type(local));
            *value = self.graph.add(Nans::NONE, &[*value], site);
        }
        Some(())
    }

    /// The position in `blocks` of a valid label.
    fn target(&self, depth: u32) -> usize {
        self.blocks.len() - 1 - depth as usize
    }

    fn branch(&mut self, target: usize) -> Option<()> {
        self.spend_on_locals()?;
        let block = &mut self.blocks[target];
        for (there, &here) in block.label.iter_mut().zip(&self.locals) {
            if block.is_loop {
                self.graph.connect(here, *there);
            } else {
                *there = self.graph.merge(here, *there);
            }
        }
        Some(())
    }

    fn throw(&mut self) -> Option<()> {
        (0..self.handlers.len()).try_for_each(|handler| self.branch(self.handlers[handler]))
    }

    /// Notes that the program does not go on with the next instruction.
    fn leave(&mut self) -> Option<()> {
        self.spend_on_locals()?;
        self.locals.fill(Value::NOTHING);
        Some(())
    }

    fn spend_on_locals(&mut self) -> Option<()> {
        self.spend(self.locals.len().max(1))
    }

    fn spend(&mut self, steps: usize) -> Option<()> {
        self.steps_left = self.steps_left.checked_sub(steps)?;
        Some(())
    }
}
