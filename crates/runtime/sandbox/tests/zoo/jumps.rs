//! Exceptions and tail calls: without end, past everything that ends a program, and until there is
//! no memory for them.

use crate::animal::{Animal, DONE, End, INVALID, OUT_OF_FUEL, TRAP, code};
use crate::text::module;

pub fn animals() -> Vec<Animal> {
    [endless().concat(), exceptions(), shapes()].concat()
}

/// A command with this body, and a tag `$t` without values.
fn command(body: &str) -> String {
    module(&format!(r#"(tag $t) (func (export "_start") {body})"#))
}

/// Throws an exception and catches it at once.
const CAUGHT: &str = "(block $h (try_table (catch $t $h) (throw $t)))";

fn endless() -> Vec<[Animal; 2]> {
    let again = "(local $e exnref)
        (block $h (result exnref) (try_table (catch_all_ref $h) (throw $t)) (unreachable))
        (local.set $e)
        (loop $more
            (block $h (result exnref)
                (try_table (catch_all_ref $h) (throw_ref (local.get $e)))
                (unreachable))
            (local.set $e)
            (br $more))";
    vec![
        Animal::endless(
            "jumps/a function that ends by calling itself",
            module(r#"(func $f (export "_start") (return_call $f))"#),
        ),
        Animal::endless(
            "jumps/a function that ends by calling a table",
            module(
                r#"(table 1 funcref) (elem (i32.const 0) $f)
                   (func $f (export "_start") (return_call_indirect (i32.const 0)))"#,
            ),
        ),
        Animal::endless(
            "jumps/exceptions that are caught at once",
            command(&format!("(loop $more {CAUGHT} (br $more))")),
        )
        .map(|animal| animal.with(|limits| limits.memory = 1 << 30)),
        Animal::endless(
            "jumps/one exception, thrown again and again",
            command(again),
        ),
    ]
}

fn exceptions() -> Vec<Animal> {
    let jump =
        |name: &str, text: String, end: End| Animal::text(&format!("jumps/{name}"), text, end);
    // An exception without values takes 16 bytes.
    let many = format!("(loop $more {CAUGHT} (br $more))");
    let past = |body: &str| command(&format!("(block $h (try_table (catch_all $h) {body}))"));
    let deep = r#"
        (tag $t)
        (func $down (param i32)
            (if (i32.eqz (local.get 0)) (then (throw $t)))
            (call $down (i32.sub (local.get 0) (i32.const 1))))
        (func (export "_start")
            (block $h (try_table (catch $t $h) (call $down (i32.const 5000)))))"#;
    let tail = r#"
        (func $f (param i32)
            (if (local.get 0) (then (return_call $f (i32.sub (local.get 0) (i32.const 1))))))
        (func (export "_start") (call $f (i32.const 1000000)))"#;
    vec![
        jump(
            "an exception that is not caught",
            command("(throw $t)"),
            TRAP,
        ),
        jump(
            "an exception in the start function",
            module(r#"(tag $t) (func $first (throw $t)) (start $first) (func (export "_start"))"#),
            TRAP,
        ),
        jump(
            "an exception that does not exist",
            command("(throw_ref (ref.null exn))"),
            TRAP,
        ),
        jump("exceptions until the memory is full", command(&many), TRAP)
            .with(|limits| limits.memory = 256 << 10),
        jump("an exception through 5,000 calls", module(deep), DONE),
        jump("a million tail calls", module(tail), DONE),
        jump("a trap is not caught", past("(unreachable)"), TRAP),
        jump(
            "the end is not caught",
            past("(call $proc_exit (i32.const 7))"),
            code(7),
        ),
        jump(
            "running out of fuel is not caught",
            past("(loop $more (br $more))"),
            OUT_OF_FUEL,
        ),
    ]
}

/// Fuel does not pay for more than this.
fn shapes() -> Vec<Animal> {
    let refused = |name: &str, text: String| Animal::text(&format!("jumps/{name}"), text, INVALID);
    let clauses = "(catch $t 0) ".repeat(17);
    let values = "i32 ".repeat(17);
    vec![
        refused("17 clauses", command(&format!("(try_table {clauses})"))),
        refused(
            "an exception of 17 values",
            module(&format!(
                r#"(tag (param {values})) (func (export "_start"))"#
            )),
        ),
    ]
}
