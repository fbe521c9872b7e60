//! Compiler bombs: small modules that are expensive to compile. They are compiled or abandoned in
//! time, and do not affect the daemon.
//!
//! These have function bodies that are hard for a compiler's algorithms. `counts` has modules with
//! a large number of something.

use crate::animal::{Animal, DONE, Expect, INVALID, MODEST};
use crate::made::{Parts, command, repeat};
use wasm_encoder::{BlockType, Catch, InstructionSink, MemArg, MemArgTarget, ValType};

pub fn animals() -> Vec<Animal> {
    [branches(), values(), thousands(), chains(), sizes()].concat()
}

fn bomb(name: &str, make: fn() -> Vec<u8>) -> Animal {
    let name = format!("bombs/shape: {name}");
    Animal::made(&name, make, Expect::UnlessTooExpensive(DONE))
        .with(|limits| limits.fuel.0 = MODEST.fuel.0 << 10)
}

fn refused(name: &str, make: fn() -> Vec<u8>) -> Animal {
    let name = format!("bombs/shape: {name}");
    Animal::made(&name, make, Expect::Always(INVALID))
}

/// A command whose one function has these locals and this body.
fn body(locals: &[(u32, ValType)], write: impl FnOnce(&mut InstructionSink<'_>)) -> Vec<u8> {
    command(Parts::default(), locals, write)
}

/// Many blocks and branches between them.
fn branches() -> Vec<Animal> {
    vec![
        bomb("a megabyte of br_table", || {
            body(&[], |code| {
                for _ in 0..16 {
                    code.block(BlockType::Empty).block(BlockType::Empty);
                    code.i32_const(1)
                        .br_table((0..65_520).map(|target| target % 2), 0)
                        .end()
                        .end();
                }
            })
        }),
        refused("a br_table of a million targets", || {
            body(&[], |code| {
                code.block(BlockType::Empty)
                    .i32_const(1)
                    .br_table(vec![0; 1_000_000], 0)
                    .end();
            })
        }),
        bomb("65,536 blocks in one another", || {
            body(&[], |code| {
                nest(code, 65_536, |code| code.block(BlockType::Empty))
            })
        }),
        bomb("65,536 loops in one another", || {
            body(&[], |code| {
                nest(code, 65_536, |code| code.loop_(BlockType::Empty))
            })
        }),
        bomb("20,000 ifs in one another", || {
            body(&[(1, ValType::I32)], |code| {
                nest(code, 20_000, |code| code.local_get(0).if_(BlockType::Empty))
            })
        }),
        bomb("20,000 ifs and elses in a row", || {
            body(&[(1, ValType::I32)], |code| {
                for number in 0..20_000 {
                    code.local_get(0)
                        .if_(BlockType::Empty)
                        .i32_const(number)
                        .local_set(0)
                        .else_()
                        .i32_const(-number)
                        .local_set(0)
                        .end();
                }
            })
        }),
        bomb("3,000 handlers around each of 3,000 calls", || {
            let parts = Parts::with(|parts| parts.functions = 1);
            command(parts, &[], |code| {
                for _ in 0..3000 {
                    code.try_table(BlockType::Empty, [Catch::All { label: 0 }]);
                }
                repeat(code, 3000, |code| code.call(1));
                repeat(code, 3000, |code| code.end());
            })
        }),
        bomb("a branch out of each of 5,000 blocks to every one", || {
            body(&[(1, ValType::I32)], |code| {
                nest(code, 5000, |code| code.block(BlockType::Empty));
                repeat(code, 5000, |code| code.block(BlockType::Empty));
                repeat(code, 10, |code| code.local_get(0).br_table(0..5000, 0));
                repeat(code, 5000, |code| code.end());
            })
        }),
    ]
}

/// Many values that are live at the same time, over many branches.
fn values() -> Vec<Animal> {
    vec![
        bomb("50,000 locals in each of 100 functions", || {
            let parts = Parts {
                functions: 100,
                locals: 50_000,
                ..Parts::default()
            };
            command(parts, &[], |_| {})
        }),
        bomb(
            "1,000 locals that change in each of 1,000 nested loops",
            || {
                body(&[(1000, ValType::I32)], |code| {
                    repeat(code, 1000, |code| code.loop_(BlockType::Empty));
                    for local in 0..1000 {
                        code.local_get(local)
                            .i32_const(1)
                            .i32_add()
                            .local_set(local);
                    }
                    repeat(code, 1000, |code| code.local_get(0).br_if(0).end());
                })
            },
        ),
        bomb("50,000 locals that change in each of 200 loops", || {
            body(&[(50_000, ValType::I32)], |code| {
                for number in 0..200 {
                    code.loop_(BlockType::Empty);
                    for local in (number % 7..50_000).step_by(50) {
                        code.local_get(local)
                            .i32_const(1)
                            .i32_add()
                            .local_set(local);
                    }
                    code.local_get(0).br_if(0).end();
                }
            })
        }),
        bomb("20,000 values on the stack", || {
            body(&[(1, ValType::I64)], |code| {
                for _ in 0..20_000 {
                    code.local_get(0).i64_const(3).i64_mul().local_tee(0);
                }
                repeat(code, 19_999, |code| code.i64_xor());
                code.drop();
            })
        }),
    ]
}

/// Functions and blocks with a thousand results or parameters.
fn thousands() -> Vec<Animal> {
    vec![
        refused("1,000 results along each of 2,000 branches", || {
            thousand_results(2000)
        }),
        refused("1,000 results along each of 200,000 branches", || {
            thousand_results(200_000)
        }),
        refused(
            "1,000 results to each of 1,000 targets of a br_table",
            || {
                let parts = Parts::with(|parts| parts.results = 1000);
                command(parts, &[(1, ValType::I32)], |code| {
                    let results = BlockType::FunctionType(1);
                    repeat(code, 1000, |code| code.block(results));
                    (0..1000).for_each(|number| {
                        code.i32_const(number);
                    });
                    code.local_get(0).br_table(0..1000, 0);
                    repeat(code, 1000, |code| code.end());
                    repeat(code, 1000, |code| code.drop());
                })
            },
        ),
        bomb("a call with 1,000 arguments, 1,000 times", || {
            let parts = Parts {
                functions: 1,
                parameters: 1000,
                ..Parts::default()
            };
            command(parts, &[(1, ValType::I32)], |code| {
                for _ in 0..1000 {
                    repeat(code, 1000, |code| code.local_get(0));
                    code.call(1);
                }
            })
        }),
    ]
}

fn thousand_results(branches: usize) -> Vec<u8> {
    let parts = Parts::with(|parts| parts.results = 1000);
    command(parts, &[(1, ValType::I32)], |code| {
        code.block(BlockType::FunctionType(1));
        (0..1000).for_each(|number| {
            code.i32_const(number);
        });
        repeat(code, branches, |code| code.local_get(0).br_if(0));
        code.end();
        repeat(code, 1000, |code| code.drop());
    })
}

/// Long chains in which each instruction needs the result of the previous one.
fn chains() -> Vec<Animal> {
    vec![
        bomb("a sum of 500,000 terms", || {
            body(&[(1, ValType::I64)], |code| {
                code.local_get(0);
                for number in 0..500_000 {
                    code.i64_const(number).i64_add();
                }
                code.drop();
            })
        }),
        bomb("a sum of 100,000 terms, from the inside out", || {
            body(&[(1, ValType::I32)], |code| {
                repeat(code, 100_000, |code| code.local_get(0));
                repeat(code, 99_999, |code| code.i32_add());
                code.drop();
            })
        }),
        bomb("100,000 divisions, each of the one before", || {
            body(&[(1, ValType::I64)], |code| {
                for _ in 0..100_000 {
                    code.i64_const(-1).local_get(0).i64_div_s().local_set(0);
                }
            })
        }),
        bomb("100,000 selections between vectors", || {
            body(&[(1, ValType::I32), (2, ValType::V128)], |code| {
                for _ in 0..100_000 {
                    code.local_get(1)
                        .local_get(2)
                        .i8x16_swizzle()
                        .local_get(1)
                        .local_get(0)
                        .select()
                        .local_set(1);
                }
            })
        }),
        bomb("100,000 products of vectors", || {
            body(&[(2, ValType::V128)], |code| {
                for _ in 0..100_000 {
                    code.local_get(0)
                        .local_get(1)
                        .i64x2_mul()
                        .local_get(1)
                        .i16x8_q15mulr_sat_s()
                        .local_set(0);
                }
            })
        }),
        bomb("100,000 loads and stores", || {
            let parts = Parts::with(|parts| parts.pages = 1);
            command(parts, &[(1, ValType::I32)], |code| {
                for number in 0..100_000 {
                    let at = MemArg {
                        offset: number % 60_000,
                        align: 0,
                        target: MemArgTarget::Memory(0),
                        ordering: None,
                    };
                    code.local_get(0).local_get(0).i64_load(at).i64_store(at);
                }
            })
        }),
    ]
}

/// Functions that are simply long.
fn sizes() -> Vec<Animal> {
    vec![
        bomb("a million nops", || {
            body(&[], |code| repeat(code, 1_000_000, |code| code.nop()))
        }),
        bomb("a million instructions behind unreachable", || {
            body(&[], |code| {
                code.unreachable();
                repeat(code, 1_000_000, |code| code.i32_add());
                code.drop();
            })
        }),
        bomb("a function of 4 MB", || long(1_000_000)),
        bomb(
            "a function of 7 MB, next to the largest there may be",
            || long(1_750_000),
        ),
        refused("a function of 8 MB", || long(2_000_000)),
    ]
}

/// A function body of about four bytes for each instruction.
fn long(instructions: u32) -> Vec<u8> {
    body(&[(2, ValType::I32)], |code| {
        for _ in 0..instructions / 2 {
            code.local_get(0).local_get(0).i32_mul().local_set(0).nop();
        }
    })
}

/// Opens `depth` blocks with `open`, and closes them all.
fn nest<'code>(
    code: &mut InstructionSink<'code>,
    depth: usize,
    open: impl for<'a> Fn(&'a mut InstructionSink<'code>) -> &'a mut InstructionSink<'code>,
) {
    repeat(code, depth, open);
    repeat(code, depth, |code| code.end());
}
