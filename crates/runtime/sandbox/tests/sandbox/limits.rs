//! Limits: which of them lead to an outcome, and which to a failure.

use crate::large_stack::with_large_stack;
use crate::rig::{PULLEY, command, exit, exit_of, limited, load, outcome, run, task, wat};
use pocketmesh_sandbox::{Contents, Failure, LoadError, ProgramError};
use pocketmesh_types::{Exit, Fuel, limits};

const ENDLESS: &str = "(loop $more (br $more))";
const ENDLESS_CALLS: [&str; 5] = [
    "(loop $more (drop (call $yield)) (br $more))",
    "(loop $more (drop (call $time (i32.const 0) (i64.const 0) (i32.const 0))) (br $more))",
    "(loop $more (drop (call $random (i32.const 0) (i32.const 65536))) (br $more))",
    "(loop $more (drop (call $write (i32.const 7) (i32.const 0) (i32.const 0) (i32.const 0))) \
        (br $more))",
    "(loop $more (drop (call $poll (i32.const 1024) (i32.const 2048) (i32.const 1) (i32.const 8))) \
        (br $more))",
];

#[test]
fn running_out_of_fuel_is_an_outcome_that_costs_the_limit() {
    for body in ENDLESS_CALLS.into_iter().chain([ENDLESS]) {
        let wasm = command(&format!(
            "(call $put (i32.const 1) (i32.const 0) (i32.const 3)) {body}"
        ));
        let run = outcome(&wasm, limited(|limits| limits.fuel = Fuel(1_000_000)));
        assert_eq!(run.outcome.exit, Exit::OutOfFuel, "{body}");
        assert_eq!(run.outcome.fuel, Fuel(1_000_000), "{body}");
        assert_eq!(run.written.stdout, [0; 3], "earlier output is kept");
    }
}

#[test]
fn the_fuel_limit_is_exact_to_the_unit() {
    let wasm = command(
        "(drop (call $yield)) (loop $more (br_if $more \
            (i32.lt_u (local.tee $i (i32.add (local.get $i) (i32.const 1))) (i32.const 999))))",
    );
    let needs = outcome(&wasm, task()).outcome.fuel.0;
    let ends = |fuel| outcome(&wasm, limited(|limits| limits.fuel = Fuel(fuel))).outcome;
    assert_eq!(ends(needs + 1).exit, Exit::Code(0));
    assert_eq!(ends(needs + 1).fuel.0, needs);
    assert_eq!(ends(needs / 2).exit, Exit::OutOfFuel);
}

#[test]
fn the_time_limit_stops_every_kind_of_loop_and_is_a_failure() {
    for body in ENDLESS_CALLS.into_iter().chain([ENDLESS]) {
        let task =
            limited(|limits| (limits.fuel, limits.wall_ms) = (Fuel(limits::TASK_FUEL_MAX), 20));
        let result = run(&command(body), task);
        assert!(
            matches!(result, Err(Failure::WallClock)),
            "{body}: {result:?}"
        );
    }
}

#[test]
fn a_time_limit_of_zero_stops_the_task() {
    let task = limited(|limits| (limits.fuel, limits.wall_ms) = (Fuel(limits::TASK_FUEL_MAX), 0));
    assert!(matches!(
        run(&command(ENDLESS), task),
        Err(Failure::WallClock)
    ));
}

#[test]
fn stack_exhaustion_is_a_failure() {
    let wasm = wat(r#"(module (func $deep (param i32) (result i32)
            (i32.add (call $deep (i32.add (local.get 0) (i32.const 1))) (i32.const 1)))
        (func (export "_start") (drop (call $deep (i32.const 0)))))"#);
    let compiled = with_large_stack(|| run(&wasm, task()));
    assert!(matches!(compiled, Err(Failure::StackExhausted)));
    assert!(matches!(
        PULLEY.run(&load(&PULLEY, &wasm), task(), Contents::default()),
        Err(Failure::StackExhausted)
    ));
}

/// Grows the memory by `pages` until that fails, and exits with the number of successes.
fn grower(pages: u32) -> Vec<u8> {
    command(&format!(
        "(loop $more
            (if (i32.ne (memory.grow (i32.const {pages})) (i32.const -1))
                (then (local.set $i (i32.add (local.get $i) (i32.const 1))) (br $more))))
         (call $exit (local.get $i))"
    ))
}

#[test]
fn memory_grows_to_the_limit_and_never_beyond() {
    // The command starts with 2 pages and a table of one element. Both count.
    let grown = |bytes| exit(&grower(1), limited(|limits| limits.memory = bytes));
    assert_eq!(grown(10 * 65536 + 8), Exit::Code(8));
    assert_eq!(
        grown(10 * 65536),
        Exit::Code(7),
        "the table's element is missing"
    );
    assert_eq!(grown(11 * 65536), Exit::Code(8));
}

#[test]
fn memory_beyond_32_bits_is_refused_like_any_other() {
    let all = limited(|limits| limits.memory = limits::TASK_MEMORY_BYTES_MAX);
    assert_eq!(exit(&grower(65535), all), Exit::Code(0));
    assert_eq!(
        exit_of("(drop (memory.grow (i32.const 1))) (call $exit (memory.grow (i32.const 65535)))"),
        Exit::Code(-1)
    );
}

#[test]
fn memory_within_the_limit_is_available() {
    let wasm = command(
        "(drop (memory.grow (i32.const 4000))) (i32.store8 (i32.const 262000000) (i32.const 1))",
    );
    let within = |memory| exit(&wasm, limited(|limits| limits.memory = memory));
    assert_eq!(within(256 << 20), Exit::Code(0));
    assert_eq!(within(128 << 20), Exit::Trap);
}

#[test]
fn tables_grow_within_what_they_declare() {
    assert_eq!(
        exit_of("(call $exit (table.grow (ref.null func) (i32.const 7)))"),
        Exit::Code(1)
    );
    assert_eq!(
        exit_of("(call $exit (table.grow (ref.null func) (i32.const 8)))"),
        Exit::Code(-1)
    );
}

#[test]
fn a_program_that_needs_more_memory_than_allowed_does_not_start() {
    let result = run(&command(""), limited(|limits| limits.memory = 65536));
    let expected = ProgramError::Memory {
        needs: 131_072,
        allowed: 65536,
    };
    assert!(
        matches!(&result, Err(Failure::Load(LoadError::Program(error))) if *error == expected),
        "{result:?}"
    );
}

#[test]
fn output_is_cut_exactly_at_the_limit() {
    let flood = "(loop $more (call $put (i32.const 1) (i32.const 0) (i32.const 4096))
        (call $put (i32.const 2) (i32.const 0) (i32.const 1)) (br $more))";
    let run = outcome(&command(flood), limited(|limits| limits.output = 10_000));
    assert_eq!(run.outcome.exit, Exit::OutputLimit);
    assert_eq!(run.written.stdout.len(), 9_998);
    assert_eq!(run.written.stderr.len(), 2);
    let exact = command("(call $put (i32.const 1) (i32.const 0) (i32.const 100))");
    let within = |wasm: &[u8], output| exit(wasm, limited(|limits| limits.output = output));
    assert_eq!(within(&exact, 100), Exit::Code(0));
    assert_eq!(within(&exact, 99), Exit::OutputLimit);
    assert_eq!(within(&command(""), 0), Exit::Code(0));
}

#[test]
fn a_trap_keeps_the_output_before_it() {
    let run = outcome(
        &command("(call $put (i32.const 1) (i32.const 0) (i32.const 5)) unreachable"),
        task(),
    );
    assert_eq!(run.outcome.exit, Exit::Trap);
    assert_eq!(run.written.stdout.len(), 5);
}

#[test]
fn a_trap_says_which_it_was_and_in_which_functions() {
    let wasm = wat(r#"(module (global $zero (mut i32) (i32.const 0))
        (func $mean (result i32) (i32.div_u (i32.const 1) (global.get $zero)))
        (func $main (drop (call $mean)))
        (func (export "_start") (call $main)))"#);
    let line = "wasm trap: integer divide by zero in mean, called by main, called by function 2\n";
    for room in [1 << 20, 9, 0] {
        let task = limited(|limits| limits.output = room);
        let run = outcome(&wasm, task.clone());
        assert_eq!(run.outcome.exit, Exit::Trap);
        let fits = line.len().min(room as usize);
        assert_eq!(run.written.stderr, line.as_bytes()[..fits], "{room} bytes");
        assert!(run.outcome.is_possible(&task.limits));
    }
}

#[test]
fn a_panic_names_the_functions_of_its_author() {
    let wasm = wat(r#"(module (func $abort unreachable)
        (func $_RNvNtC4core9panicking9panic_fmt (call $abort))
        (func $_RNvC3sum5parse (call 1))
        (func $_ZN3sum4main17h0123456789abcdefE (export "_start") (call 2)))"#);
    let said = String::from_utf8(outcome(&wasm, task()).written.stderr).expect("text");
    assert!(
        said.ends_with("executed in sum::parse, called by sum::main\n"),
        "{said}"
    );
}

#[test]
fn an_exception_that_is_not_caught_is_a_trap() {
    let wasm =
        wat(r#"(module (tag $t) (func $parse (throw $t)) (func (export "_start") (call $parse)))"#);
    let run = outcome(&wasm, task());
    assert_eq!(run.outcome.exit, Exit::Trap);
    let line = "wasm trap: uncaught exception in parse, called by function 1\n";
    assert_eq!(String::from_utf8_lossy(&run.written.stderr), line);
}

#[test]
fn exceptions_share_the_memory_limit() {
    let wasm = wat(r#"(module (tag $t) (memory 1) (func (export "_start")
        (loop $more (block $h (try_table (catch $t $h) (throw $t))) (br $more))))"#);
    for (pages, thrown) in [(1, 0), (2, 4_095), (4, 8_191)] {
        // 16 bytes each, in a memory that begins with a page and doubles.
        let run = outcome(&wasm, limited(|limits| limits.memory = pages * 65536));
        assert_eq!(run.outcome.exit, Exit::Trap);
        let text = String::from_utf8_lossy(&run.written.stderr).into_owned();
        assert!(text.contains("no memory left for an exception"), "{text}");
        let expected = thrown * 250..(thrown + 2) * 260 + pages * 32_768;
        assert!(expected.contains(&run.outcome.fuel.0), "{pages} pages");
    }
}

#[test]
fn a_start_function_counts_as_part_of_the_program() {
    let started = |body: &str| {
        let wasm = wat(&format!(
            r#"(module (import "wasi_snapshot_preview1" "proc_exit" (func $exit (param i32)))
                (memory (export "memory") 1) (func $first {body}) (start $first)
                (func (export "_start")))"#
        ));
        exit(&wasm, limited(|limits| limits.fuel = Fuel(1_000_000)))
    };
    assert_eq!(started("unreachable"), Exit::Trap);
    assert_eq!(started("(call $exit (i32.const 5))"), Exit::Code(5));
    assert_eq!(started("(loop $more (br $more))"), Exit::OutOfFuel);
    assert_eq!(started(""), Exit::Code(0));
}

#[test]
fn data_that_does_not_fit_is_a_trap() {
    let wasm = wat(r#"(module (memory 1) (data (i32.const 65536) "x") (func (export "_start")))"#);
    assert_eq!(exit(&wasm, task()), Exit::Trap);
}

#[test]
fn a_task_sees_no_memory_of_the_previous_one() {
    // Exits with 1 if any byte of 12 pages or the table's second element differs from its initial
    // value. Then overwrites all of them.
    let soil = "(drop (memory.grow (i32.const 10)))
        (loop $more
            (if (i64.ne (i64.load (local.get $i)) (i64.const 0)) (then (call $exit (i32.const 1))))
            (i64.store (local.get $i) (i64.const -1))
            (br_if $more (i32.lt_u (local.tee $i (i32.add (local.get $i) (i32.const 8)))
                (i32.const 786432))))
        (if (i32.ne (table.grow (ref.func $put) (i32.const 3)) (i32.const 1))
            (then (call $exit (i32.const 2))))";
    let one = command(soil);
    let other = command(&format!("{soil} (drop (i32.const 0))"));
    for _ in 0..40 {
        for wasm in [&one, &other] {
            assert_eq!(exit(wasm, task()), Exit::Code(0));
        }
    }
}
