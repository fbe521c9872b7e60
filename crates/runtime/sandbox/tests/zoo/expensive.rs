//! Programs that get much time for little fuel, and small programs that keep a compiler busy.
//!
//! `--figures` measures the first kind relative to [`ordinary`] code.

use crate::animal::{Animal, DONE, Expect, INVALID, OUT_OF_FUEL, Wasm, code};
use crate::made::{Parts, Placed};
use crate::text::{command, forever, module};

const CACHE_MISSES: &str = "dear/a chase of pointers through 128 MiB";
const UNWINDING: &str = "dear/an exception through 1,000 calls";

/// The price of fuel covers neither cache misses, nor the calls that an exception leaves, nor
/// subnormal numbers. Each worker measures such programs by its own clock.
/// specs/protocol/leases.md §3.
pub fn is_measured_by_workers(name: &str) -> bool {
    [CACHE_MISSES, UNWINDING].contains(&name) || name.contains("subnormal")
}

pub fn animals() -> Vec<Animal> {
    let unwinding = vec![unwinding()];
    [memory(), values(), subnormals(), unwinding, set_up()].concat()
}

/// Trial division: half arithmetic, half branches that are mostly predicted correctly.
pub fn ordinary() -> Animal {
    let body = "
        (local.set $j (i32.const 3))
        (loop $next
            (if (i32.eqz (i32.rem_u (i32.sub (i32.const 2147483647) (local.get $i)) (local.get $j)))
                (then (local.set $i (i32.add (local.get $i) (i32.const 1)))))
            (br_if $next (i32.lt_u (local.tee $j (i32.add (local.get $j) (i32.const 2)))
                (i32.const 46341))))";
    Animal::text("dear/ordinary code", forever(body), OUT_OF_FUEL)
        .with(|limits| limits.fuel.0 = 500_000_000)
}

fn memory() -> Vec<Animal> {
    let touch = "
        (drop (memory.grow (i32.const 16383)))
        (loop $more
            (i32.store8 (local.get $i) (i32.const 1))
            (br_if $more (i32.lt_u (local.tee $i (i32.add (local.get $i) (i32.const 4096)))
                (i32.const 0x3fff0000))))
        (call $proc_exit (memory.size))";
    // Each line of 64 bytes contains the address of another one. The path through all of them
    // follows a generator with full period.
    let chase = "
        (drop (memory.grow (i32.const 2047)))
        (loop $more
            (i32.store (i32.shl (local.get $i) (i32.const 6))
                (i32.shl (i32.and (i32.add (i32.mul (local.get $i) (i32.const 1664525))
                    (i32.const 1013904223))
                    (i32.const 0x1fffff)) (i32.const 6)))
            (br_if $more (i32.lt_u (local.tee $i (i32.add (local.get $i) (i32.const 1)))
                (i32.const 0x200000))))
        (local.set $i (i32.const 0))
        (loop $more (local.set $i (i32.load (local.get $i))) (br $more))";
    let large = |limits: &mut pocketmesh_types::job::TaskLimits| {
        (limits.memory, limits.fuel.0) = (1 << 30, 600_000_000);
    };
    vec![
        Animal::text(
            "dear/a write to each page of a GiB",
            command(touch),
            code(16384),
        )
        .with(large),
        Animal::text(CACHE_MISSES, command(chase), OUT_OF_FUEL)
            .with(large)
            .with(|limits| limits.fuel.0 = 200_000_000),
    ]
}

/// A branch that moves values, each to the place of its neighbour.
fn values() -> Vec<Animal> {
    let shift = |ty: &str, count: usize, end| {
        let (first, next) = match ty {
            "i64" => ("(i64.const 1)", "(i64.const 2)"),
            _ => ("(v128.const i64x2 1 1)", "(v128.const i64x2 2 2)"),
        };
        let parameters = format!("{ty} ").repeat(count);
        let values = first.repeat(count);
        let text = format!(
            r#"(func (export "_start") {values} (loop $more (param {parameters}) {next}
                (br $more)))"#
        );
        let name = format!("dear/a branch that shifts {count} values of {ty} by one");
        Animal::text(&name, module(&text), end).with(|limits| limits.fuel.0 = 100_000_000)
    };
    // Most iterations do not take the branch that shifts the locals. It is up to the compiler
    // whether they move anyway.
    let locals = |count: usize| {
        let each = |field: &dyn Fn(usize) -> String| (0..count).map(field).collect::<String>();
        let names = each(&|local| format!("(local $l{local} i64) "));
        let start = each(&|local| {
            format!(
                "(local.set $l{local} (i64.load offset={} (local.get $i))) ",
                8 * local
            )
        });
        let others = each(&|local| format!("(local.get $l{}) ", (local + 1) % count));
        let shifted = each(&|local| format!("(local.set $l{}) ", count - 1 - local));
        let end = each(&|local| {
            format!(
                "(i64.store offset={} (local.get $i) (local.get $l{local})) ",
                8 * local
            )
        });
        module(&format!(
            r#"(memory 2) (func (export "_start") (local $i i32) {names} {start}
                (loop $more
                    (if (i32.eqz (local.tee $i (i32.add (local.get $i) (i32.const 1))))
                        (then {others} {shifted}))
                    (br_if $more (i32.ne (local.get $i) (i32.const -5))))
                {end})"#
        ))
    };
    vec![
        shift("i64", 16, OUT_OF_FUEL),
        shift("v128", 16, OUT_OF_FUEL),
        shift("i64", 990, INVALID),
        shift("v128", 990, INVALID),
        Animal::text(
            "dear/1,000 locals that a rare branch shifts",
            locals(1000),
            OUT_OF_FUEL,
        ),
    ]
}

/// Some processors take a hundred cycles for a subnormal number.
fn subnormals() -> Vec<Animal> {
    let endless = |name: &str, ty: &str, tiny: &str, sum: &str| {
        let text = module(&format!(
            r#"(memory 1) (data (i32.const 0) "{}")
               (func (export "_start") (loop $more ({ty}.store (i32.const 1024) {sum})
                   (br $more)))"#,
            tiny.repeat(64)
        ));
        let name = format!("dear/subnormal numbers: {name}");
        Animal::text(&name, text, OUT_OF_FUEL).with(|limits| limits.fuel.0 = 50_000_000)
    };
    let narrow = r"\ff\ff\7f\00";
    let wide = r"\ff\ff\ff\ff\ff\ff\0f\00";
    // Each operation works on the result of the previous one. The initial number is read again in
    // every iteration.
    let chain = |op: &str, ty: &str, other: &str| {
        (0..50).fold(format!("({ty}.load (i32.const 0))"), |sum, _| {
            format!("({op} {sum} {other})")
        })
    };
    let scalar = |op: &str, other: &str| {
        let other = format!("(f64.const {other})");
        endless(op, "f64", wide, &chain(op, "f64", &other))
    };
    let vector = |op: &str, other: &str| {
        let other = format!("(v128.const f32x4 {other} {other} {other} {other})");
        endless(op, "v128", narrow, &chain(op, "v128", &other))
    };
    vec![
        scalar("f64.mul", "0.999"),
        scalar("f64.add", "1e-310"),
        scalar("f64.div", "1.001"),
        vector("f32x4.mul", "0.999"),
        vector("f32x4.div", "1.001"),
        endless(
            "f64.sqrt",
            "f64",
            wide,
            "(f64.sqrt (f64.load (i32.const 0)))",
        ),
        endless(
            "f64.promote_f32",
            "f64",
            narrow,
            "(f64.promote_f32 (f32.load (i32.const 0)))",
        ),
    ]
}

/// Calls cost little, and the engine looks for a handler in each of them.
fn unwinding() -> Animal {
    let text = module(
        r#"(tag $t)
        (func $down (param i32)
            (if (local.get 0) (then (call $down (i32.sub (local.get 0) (i32.const 1)))))
            (throw $t))
        (func (export "_start")
            (loop $more
                (block $h (try_table (catch $t $h) (call $down (i32.const 1000))))
                (br $more)))"#,
    );
    Animal::text(UNWINDING, text, OUT_OF_FUEL)
}

/// Steps that must run before a program starts. The compiler makes one function of all of them.
fn set_up() -> Vec<Animal> {
    let refused = |name: &str, set: fn(&mut Parts)| {
        let name = format!("dear/{name}");
        Animal::new(&name, Wasm::Parts(set), Expect::Always(INVALID))
    };
    let taken = |name: &str, set: fn(&mut Parts)| {
        let name = format!("dear/{name}");
        Animal::new(&name, Wasm::Parts(set), Expect::Always(DONE))
            .with(|limits| (limits.memory, limits.fuel.0) = (1 << 30, 1 << 30))
    };
    vec![
        refused("131,072 elements that are expressions", |parts| {
            parts.elements = 131_072;
            parts.placed = Placed::ByExpression;
        }),
        refused("100,000 elements outside of their table", |parts| {
            parts.elements = 100_000;
            parts.placed = Placed::Outside;
        }),
        refused("a byte of data on each of 49,000 pages", |parts| {
            parts.pages = 49_000;
            parts.scattered = true;
        }),
        taken("a byte of data on each of 900 pages", |parts| {
            parts.pages = 900;
            parts.scattered = true;
        }),
        taken("a table of 130,000 functions", |parts| {
            parts.elements = 130_000
        }),
    ]
}
