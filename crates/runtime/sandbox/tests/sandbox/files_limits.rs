//! The limits on files: memory, number, fuel and output. Each is exact, and the same on every
//! machine.

use crate::calls::wasi_call;
use crate::files_script::{
    BUFFER, BUFFER_BYTES, CREATE, DIRECTORY, FINE, NOSPC, READ, Script, WRITE, names, value,
};
use crate::preview1::{FUNCTIONS, import};
use crate::rig::{ENGINE, limited, load, outcome, task, wat, with_files};
use pocketmesh_sandbox::{Contents, Executed, Failure, LoadError, ProgramError, Task};
use pocketmesh_types::{Exit, Fuel, limits};

const BOTH: u64 = READ | WRITE;
/// The initial memory of a script's program.
const PROGRAM_BYTES: u64 = 64 * 65536;
/// How much a file or directory takes, besides its name and bytes.
const NODE_BYTES: u64 = 512;

/// A task whose memory limit leaves this many bytes for files.
fn with_room(bytes: u64) -> Task {
    limited(|limits| limits.memory = PROGRAM_BYTES + bytes)
}

fn run(script: &Script, task: Task) -> Executed {
    script.run_with(task, Contents::default())
}

#[test]
fn files_share_the_memory_limit_to_the_byte() {
    let mut script = Script::default();
    // An empty file with a name of one letter takes 513 bytes.
    script.open("tmp/f", CREATE, BOTH, value(4));
    script.write_bulk(4, 1, 60_000, value(60_000));
    script.write_bulk(4, 2, 60_000, value(40_000));
    script.write(4, "x", NOSPC);
    script.mkdir("tmp/d", NOSPC);
    script.open("tmp/g", CREATE, WRITE, NOSPC);
    script.set_size(4, 100_001, NOSPC);
    script.rename("tmp/f", "tmp/ff", NOSPC);
    script.stat("tmp/f", value(100_000));
    script.pwrite(4, 99_999, "yz", value(1));
    script.pwrite(4, 100_000, "z", NOSPC);
    script.pread(4, 99_998, 10, value(2));
    // Freed memory can be used again: after truncating, removing, or renaming to a shorter name.
    script.set_size(4, 99_000, FINE);
    script.rename("tmp/f", "tmp/1234567890", FINE);
    script.write_bulk(4, 3, 2000, NOSPC);
    script.set_size(4, 99_990, FINE);
    script.set_size(4, 99_992, NOSPC);
    script.unlink("tmp/1234567890", FINE);
    script.mkdir("tmp/d", NOSPC);
    script.close(4, FINE);
    script.mkdir("tmp/d", FINE);
    script.rmdir("tmp/d", FINE);
    script.open("tmp/f", CREATE, WRITE, value(4));
    script.set_size(4, 100_000, FINE);
    script.set_size(4, 100_001, NOSPC);
    let run = run(&script, with_room(NODE_BYTES + 1 + 100_000));
    assert_eq!(run.written.stderr, b"\x02y");
}

#[test]
fn a_gap_is_filled_with_zeros_only_if_they_fit() {
    let mut script = Script::default();
    script.open("out/f", CREATE, BOTH, value(4));
    for at in [100_000, 1 << 20, 1 << 40, (1 << 63) - 2] {
        script.pwrite(4, at, "x", NOSPC);
        script.set_size(4, at, if at == 100_000 { FINE } else { NOSPC });
        script.set_size(4, 0, FINE);
    }
    script.pwrite(4, 99_990, "1234567890 and more", value(10));
    script.pread(4, 99_985, 100, value(15));
    let run = run(&script, with_room(NODE_BYTES + 1 + 100_000));
    assert_eq!(run.written.stderr, b"\0\0\0\0\x001234567890");
}

#[test]
fn memory_and_files_take_from_each_other() {
    let grow = |pages: i32, result: i32| {
        format!(
            "(if (i32.ne (memory.grow (i32.const {pages})) (i32.const {result})) \
                (then (call $proc_exit (i32.const 1))))"
        )
    };
    let mut script = Script::default();
    script.open("tmp/f", CREATE, BOTH, value(4));
    script.set_size(4, 65536, FINE);
    script.raw(&grow(1, 64));
    script.raw(&grow(1, -1));
    script.set_size(4, 65537, NOSPC);
    script.set_size(4, 0, FINE);
    script.raw(&grow(1, 65));
    script.set_size(4, 1, NOSPC);
    run(&script, with_room(NODE_BYTES + 1 + 2 * 65536));
}

#[test]
fn a_directory_snapshot_takes_memory_while_it_exists() {
    let mut script = Script::default();
    let room = |script: &mut Script, bytes: u64| {
        script.set_size(4, bytes + 1, NOSPC);
        script.set_size(4, bytes, FINE);
        script.set_size(4, 0, FINE);
    };
    script.open("out/f", CREATE, BOTH, value(4));
    script.mkdir("tmp/a", FINE);
    script.mkdir("tmp/b", FINE);
    script.open("tmp", DIRECTORY, READ, value(5));
    script.readdir(5, 60, 0, value(60));
    room(&mut script, 10_000 - 2 * 65);
    script.readdir(5, 60, 2, value(50));
    room(&mut script, 10_000);
    script.readdir(5, 60, 0, value(60));
    script.readdir(5, 60, 0, value(60));
    room(&mut script, 10_000 - 2 * 65);
    script.close(5, FINE);
    room(&mut script, 10_000);
    // Without room for a snapshot, the entries are listed as they are.
    script.set_size(4, 9_900, FINE);
    script.open("tmp", DIRECTORY, READ, value(5));
    script.readdir(5, 60, 0, value(60));
    script.set_size(4, 10_000, FINE);
    script.readdir(5, 60, 2, value(50));
    let run = run(&script, with_room(3 * (NODE_BYTES + 1) + 10_000));
    assert_eq!(
        names(&run.written.stderr[run.written.stderr.len() - 50..]),
        ["a", "b"]
    );
}

/// A command that makes `tmp/aaaa`, `tmp/aaab` and so on until that fails. It writes the number
/// made, and exits with the errno.
fn flood(call: &str) -> Vec<u8> {
    let imports: String = FUNCTIONS.iter().map(import).collect();
    wat(&format!(
        r#"(module {imports}
            (memory (export "memory") 1)
            (data (i32.const 100) "tmp/aaaa")
            (func (export "_start") (local $made i32) (local $errno i32) (local $digit i32)
                (loop $more
                    (i32.store8 (i32.const 104)
                        (i32.add (i32.const 97) (i32.shr_u (local.get $made) (i32.const 12))))
                    (i32.store8 (i32.const 105)
                        (i32.add (i32.const 97)
                            (i32.and (i32.const 15) (i32.shr_u (local.get $made) (i32.const 8)))))
                    (i32.store8 (i32.const 106)
                        (i32.add (i32.const 97)
                            (i32.and (i32.const 15) (i32.shr_u (local.get $made) (i32.const 4)))))
                    (i32.store8 (i32.const 107)
                        (i32.add (i32.const 97) (i32.and (i32.const 15) (local.get $made))))
                    (local.set $errno {call})
                    (if (i32.eqz (local.get $errno))
                        (then (local.set $made (i32.add (local.get $made) (i32.const 1)))
                            (br $more))))
                (i32.store (i32.const 0) (local.get $made))
                (i32.store (i32.const 16) (i32.const 0)) (i32.store (i32.const 20) (i32.const 4))
                (drop (call $fd_write (i32.const 1) (i32.const 16) (i32.const 1) (i32.const 24)))
                (call $proc_exit (local.get $errno))))"#
    ))
}

#[test]
fn a_flood_of_files_ends_at_a_number() {
    let wasm = flood(&wasi_call("path_create_directory 3 100 8"));
    let run = outcome(&wasm, task());
    assert_eq!(run.outcome.exit, Exit::Code(51));
    assert_eq!(run.written.stdout, 65_536u32.to_le_bytes().to_vec());
}

#[test]
fn a_flood_of_files_ends_at_the_memory_limit() {
    let open = wasi_call("path_open 3 0 100 8 1 64 0 0 8");
    let wasm = flood(&(open + " (drop (call $fd_close (i32.load (i32.const 8))))"));
    let task = limited(|limits| limits.memory = 65536 + 1000 * (NODE_BYTES + 4));
    let run = outcome(&wasm, task);
    assert_eq!(run.outcome.exit, Exit::Code(51));
    assert_eq!(run.written.stdout, 1000u32.to_le_bytes().to_vec());
}

#[test]
fn input_files_that_leave_the_program_no_memory_are_refused_before_the_start() {
    let (inputs, contents) = with_files(&[("a/b", &[1; 1000]), ("a/c", &[2; 500])]);
    // Three nodes with names of one letter, and the input if it has a name.
    let takes = 3 * (NODE_BYTES + 1) + 1500;
    let script = Script::default().wasm();
    let result = |memory: u64, name: &str| {
        let program = load(&ENGINE, &script);
        let mut task = inputs.clone();
        task.limits.memory = memory;
        task.input_name = name.into();
        task.stdin = vec![3; 100].into();
        ENGINE.run(&program, task, contents.clone())
    };
    for (name, takes) in [("", takes), ("in.txt", takes + NODE_BYTES + 6 + 100)] {
        let run = result(PROGRAM_BYTES + takes, name).expect("an outcome");
        assert_eq!(run.outcome.exit, Exit::Code(0));
        for allowed in [PROGRAM_BYTES + takes - 1, PROGRAM_BYTES] {
            let refused = result(allowed, name).expect_err("too little memory");
            let expected = ProgramError::Files {
                files: takes,
                allowed,
            };
            assert!(
                matches!(&refused, Failure::Load(LoadError::Program(error)) if *error == expected),
                "{refused:?}"
            );
            assert!(
                refused.to_string().ends_with("raise the memory limit"),
                "{refused}"
            );
        }
    }
}

#[test]
fn the_deepest_tree_that_a_job_can_have_is_laid_out() {
    // As many directories as fit the list of a tree: each file is 1,022 levels deep, in directories
    // of its own.
    let paths: Vec<String> = (0..480)
        .map(|number| format!("{number:03}{}", "/d".repeat(1022)))
        .collect();
    let files: Vec<(&str, &[u8])> = paths
        .iter()
        .map(|path| (path.as_str(), b"x".as_slice()))
        .collect();
    let (mut task, contents) = with_files(&files);
    let mut script = Script::default();
    script.stat(format!("in/{}", paths[479]), value(1));
    let takes = 480 * (NODE_BYTES + 3 + 1022 * (NODE_BYTES + 1) + 1);
    task.limits = with_room(takes).limits;
    script.run_with(task.clone(), contents.clone());
    task.limits = with_room(takes - 1).limits;
    let result = ENGINE.run(&load(&ENGINE, &script.wasm()), task, contents);
    assert!(matches!(result, Err(Failure::Load(_))));
}

#[test]
fn standard_input_without_a_name_takes_no_memory() {
    let task = Task {
        stdin: vec![1; 1 << 20].into(),
        ..with_room(0)
    };
    run(&Script::default(), task);
}

/// Two files of 100 bytes under `/out`.
fn two_files() -> Script {
    let mut script = Script::default();
    for (fd, path) in [(4, "out/a"), (5, "out/b")] {
        script.open(path, CREATE, WRITE, value(fd));
        script.write_bulk(fd as u32, 7, 100, value(100));
    }
    script
}

#[test]
fn streams_and_files_share_the_output_limit() {
    let exits = |output| {
        let task = limited(|limits| limits.output = output);
        outcome(&two_files().wasm(), task)
    };
    // Each of the four calls leaves 12 bytes on standard output.
    let exact = exits(48 + 200);
    assert_eq!(exact.outcome.exit, Exit::Code(0));
    assert_eq!(exact.written.files.len(), 2);
    let less = exits(48 + 199);
    assert_eq!(less.outcome.exit, Exit::OutputLimit);
    assert_eq!(less.written.files.len(), 0);
    assert_eq!(less.written.stdout.len(), 48);
    assert_eq!(exact.outcome.files_bytes, 200);
    assert_eq!(less.outcome.files_bytes, 0);
    assert_eq!(less.outcome.files, pocketmesh_types::Output::of(b""));
}

#[test]
fn oversized_output_files_are_never_assembled() {
    let mut script = Script::default();
    script.open("out/f", CREATE, WRITE, value(4));
    script.set_size(4, 3 << 30, FINE);
    let task = limited(|limits| limits.memory = limits::WASM_MEMORY_BYTES_MAX);
    let run = outcome(&script.wasm(), task);
    assert_eq!(run.outcome.exit, Exit::OutputLimit);
    assert_eq!(run.written.files.len(), 0);
}

#[test]
fn more_files_than_a_tree_may_have_exceed_the_output_limit() {
    let made = |count: usize| {
        let mut script = Script::default();
        script.open("out", DIRECTORY, READ, value(4));
        for number in 0..count {
            script.open_at(4, &number.to_string(), CREATE, WRITE, 0, value(5));
            script.close(5, FINE);
        }
        outcome(&script.wasm(), task())
    };
    let most = made(limits::TREE_FILES_MAX);
    assert_eq!(most.outcome.exit, Exit::Code(0));
    assert_eq!(most.written.files.len(), limits::TREE_FILES_MAX);
    let many = made(limits::TREE_FILES_MAX + 1);
    assert_eq!(many.outcome.exit, Exit::OutputLimit);
    assert_eq!(many.written.files.len(), 0);
}

#[test]
fn files_are_part_of_every_outcome_however_it_ends() {
    for (end, exit) in [
        ("unreachable", Exit::Trap),
        ("(call $proc_exit (i32.const 3))", Exit::Code(3)),
        ("(loop $more (br $more))", Exit::OutOfFuel),
        (
            "(loop $more (drop (call $fd_sync (i32.const 4))) (br $more))",
            Exit::OutOfFuel,
        ),
    ] {
        let mut script = two_files();
        script.raw(end);
        let task = limited(|limits| limits.fuel = Fuel(4_000_000));
        let run = outcome(&script.wasm(), task);
        assert_eq!(
            (run.outcome.exit, run.written.files.len()),
            (exit, 2),
            "{end}"
        );
        assert_ne!(run.outcome.files, pocketmesh_types::Output::of(b""));
    }
}

#[test]
fn zeros_are_charged_before_they_are_allocated() {
    let starts = two_files();
    let needs = outcome(&starts.wasm(), task()).outcome.fuel.0;
    for call in [
        "fd_filestat_set_size 4 10000000",
        "fd_allocate 4 9000000 1000000",
        "fd_pwrite 4 16 1 9999900 32",
    ] {
        let mut script = two_files();
        script.call(call, FINE);
        let run = |fuel| {
            let task = limited(|limits| (limits.fuel, limits.output) = (Fuel(fuel), 1 << 30));
            outcome(&script.wasm(), task)
        };
        let short = run(needs + 9_990_000);
        let enough = run(needs + 10_100_000);
        assert_eq!(short.outcome.exit, Exit::OutOfFuel, "{call}");
        assert_eq!(short.written.files[0].bytes.len(), 100, "{call}");
        assert_eq!(enough.outcome.exit, Exit::Code(0), "{call}");
        assert_eq!(enough.written.files[0].bytes.len(), 10_000_000, "{call}");
    }
}

#[test]
fn moving_costs_fuel_for_each_byte_and_renaming_does_not() {
    let fuel = |change: &dyn Fn(&mut Script)| {
        let mut script = two_files();
        change(&mut script);
        let task = limited(|limits| limits.output = 1 << 30);
        outcome(&script.wasm(), task).outcome.fuel.0
    };
    let write = |len: usize| fuel(&move |script| script.write_bulk(4, 1, len, FINE));
    // `memory.fill` costs one unit for each byte, too.
    assert_eq!(
        write(BUFFER_BYTES) - write(1),
        2 * (BUFFER_BYTES as u64 - 1)
    );
    let renamed = |len: u64| {
        let size = move |script: &mut Script| script.set_size(4, len, FINE);
        let both = move |script: &mut Script| {
            size(script);
            script.rename("out/a", "out/c", FINE);
        };
        fuel(&both) - fuel(&size)
    };
    assert_eq!(renamed(100), renamed(50_000_000));
}

#[test]
fn one_call_moves_a_limited_number_of_bytes() {
    const LIST: usize = 0x38_0000;
    let mut script = Script::default();
    script.open("tmp/f", CREATE, BOTH, value(4));
    // The same MiB, 1,024 times.
    script.raw(&format!(
        "(loop $more
            (i32.store (i32.add (i32.const {LIST}) (i32.mul (local.get $i) (i32.const 8)))
                (i32.const {BUFFER}))
            (i32.store offset=4 (i32.add (i32.const {LIST}) (i32.mul (local.get $i) (i32.const 8)))
                (i32.const {BUFFER_BYTES}))
            (br_if $more (i32.lt_u (local.tee $i (i32.add (local.get $i) (i32.const 1)))
                (i32.const 1024))))"
    ));
    let moved = value(64 << 20);
    script.call(&format!("fd_write 4 {LIST} 1024 32"), moved);
    script.call(&format!("fd_write 4 {LIST} 1024 32"), moved);
    script.stat("tmp/f", value(128 << 20));
    script.call(&format!("fd_pread 4 {LIST} 1024 1 32"), moved);
    run(&script, limited(|limits| limits.memory = 256 << 20));
}

#[test]
fn loops_of_file_calls_end() {
    let loops = [
        "path_create_directory 3 4096 4096",
        "path_open 3 0 0 0 0 0 0 0 0",
        "fd_readdir 3 4096 4096 0 0",
        "fd_seek 4 0 0 0",
        "fd_read 4 0 0 0",
        "fd_renumber 4 5",
        "fd_filestat_set_size 4 0",
    ];
    for call in loops {
        let mut script = two_files();
        let instruction = wasi_call(call);
        script.raw(&format!("(loop $more (drop {instruction}) (br $more))"));
        let task = limited(|limits| limits.fuel = Fuel(4_000_000));
        let run = outcome(&script.wasm(), task);
        assert_eq!(run.outcome.exit, Exit::OutOfFuel, "{call}");
        let wasm = script.wasm();
        let task =
            limited(|limits| (limits.fuel, limits.wall_ms) = (Fuel(limits::TASK_FUEL_MAX), 20));
        assert!(
            matches!(crate::rig::run(&wasm, task), Err(Failure::WallClock)),
            "{call}"
        );
    }
}
