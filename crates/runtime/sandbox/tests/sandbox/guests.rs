//! The shipped programs: they match the manifest, and give correct results.

use crate::rig::{exit, guest, outcome, reading, with_args};
use pocketmesh_sandbox::Task;
use pocketmesh_types::Exit;
use sha2::{Digest as _, Sha256, Sha512};

#[path = "../../../../guests/src/mandelbrot.rs"]
mod mandelbrot;
#[path = "../../../../guests/src/primes.rs"]
mod primes;
#[path = "../../../../guests/src/text.rs"]
mod text;
#[path = "../../../../guests/src/words.rs"]
mod words;
#[path = "../../../../guests/src/zoom.rs"]
mod zoom;

fn hex(bytes: &[u8]) -> String {
    bytes.iter().map(|byte| format!("{byte:02x}")).collect()
}

/// Standard output of a shipped program that must succeed.
fn stdout(name: &str, task: Task) -> Vec<u8> {
    let run = outcome(&guest(name), task);
    assert_eq!(
        run.outcome.exit,
        Exit::Code(0),
        "{name}: {}",
        String::from_utf8_lossy(&run.written.stderr)
    );
    run.written.stdout
}

fn native_tile(size: u32, first: u32, rows: u32) -> Vec<u8> {
    mandelbrot::rows(size, first, rows)
        .into_iter()
        .flat_map(u16::to_le_bytes)
        .collect()
}

#[test]
fn the_committed_programs_are_those_of_the_manifest() {
    let manifest = concat!(env!("CARGO_MANIFEST_DIR"), "/../../guests/wasm/SHA256SUMS");
    let manifest = std::fs::read_to_string(manifest).expect("the manifest");
    for line in manifest.lines() {
        let (hash, file) = line.split_once("  ").expect("a hash and a name");
        assert_eq!(
            hex(&Sha256::digest(guest(file.trim_end_matches(".wasm")))),
            hash,
            "{file}: run crates/guests/build.sh"
        );
    }
    assert_eq!(manifest.lines().count(), 19);
}

/// Asserts that a program's check accepts the right output, and none of the others.
fn assert_checks(name: &str, input: &str, right: &str, wrong: &[&str]) {
    assert_eq!(stdout(name, reading(input)), right.as_bytes());
    let check = guest(&format!("{name}-check"));
    let twice = right.repeat(2);
    for &output in [right, "", right.trim_end(), &twice].iter().chain(wrong) {
        let task = reading(format!("{}\n{input}{output}", input.len()));
        let expected = Exit::Code((output != right).into());
        assert_eq!(exit(&check, task), expected, "{output}");
    }
}

#[test]
fn factors_must_be_prime_and_in_order() {
    assert_checks(
        "factor",
        "1\n12",
        "\n2 2 3\n",
        &[
            "\n3 4\n",
            "\n2 3 2\n",
            "1\n2 2 3\n",
            "\n2 2 03\n",
            "\n2 3\n",
        ],
    );
    // This number passes the Miller–Rabin test for all prime bases up to 31.
    let number = "3825123056546413051\n";
    assert_checks("factor", number, "149491 747451 34233211\n", &[number]);
}

#[test]
fn sorted_lines_must_be_those_of_the_input() {
    let wrong = [
        "0\tb\n1\ta\n2\tb\n",
        "1\ta\n0\tb\n0\tb\n",
        "1\ta\n0\tb\n2\tc\n",
        "01\ta\n0\tb\n2\tb\n",
    ];
    assert_checks("sort", "b\na\nb\n", "1\ta\n0\tb\n2\tb\n", &wrong);
}

#[test]
fn a_sudoku_must_keep_its_clues_and_the_rules() {
    let puzzle =
        "53..7....6..195....98....6.8...6...34..8.3..17...2...6.6....28....419..5....8..79\n";
    let right =
        "534678912672195348198342567859761423426853791713924856961537284287419635345286179\n";
    let other_clues = right.replace('1', "x").replace('2', "1").replace('x', "2");
    let broken = right.replacen("46", "64", 1);
    assert_checks("sudoku", puzzle, right, &[puzzle, &other_clues, &broken]);
}

#[test]
fn tiles_match_a_native_build() {
    for (index, size, rows) in [(0, 3200, 16), (5, 100, 10), (3, 65, 7), (0, 1, 1)] {
        let args = [index, size, rows].map(|number| number.to_string());
        let tile = stdout(
            "mandelbrot",
            with_args(&args.each_ref().map(String::as_str)),
        );
        assert_eq!(tile, native_tile(size, index * rows, rows), "{args:?}");
    }
    assert_eq!(
        stdout("mandelbrot", with_args(&["1"])),
        native_tile(3200, 16, 16)
    );
    let last = zoom::COLUMNS * zoom::ROWS - 1;
    let native = zoom::tile(last).into_iter().flat_map(u16::to_le_bytes);
    assert_eq!(
        stdout("zoom", with_args(&[&last.to_string()])),
        native.collect::<Vec<_>>()
    );
}

#[test]
fn prime_counts_match_a_native_build() {
    for (index, base, span) in [
        (0, 0, 100),
        (1, 0, 1000),
        (7, 20_000_000, 500),
        (0, 4_294_967_000, 295),
    ] {
        let args = [index, base, span].map(|number: u32| number.to_string());
        let low = base + index * span;
        let count = stdout("primes", with_args(&args.each_ref().map(String::as_str)));
        assert_eq!(
            count,
            primes::count(low, low + span).to_le_bytes(),
            "{args:?}"
        );
    }
    assert_eq!(
        stdout("primes", with_args(&["0", "0", "100", "--text"])),
        b"25\n"
    );
}

#[test]
fn words_of_parts_add_up_to_the_words_of_the_whole() {
    let parts: Vec<Vec<u8>> = (0..3)
        .map(|index| stdout("textgen", with_args(&[&index.to_string(), "20000"])))
        .collect();
    assert_eq!(parts[1], text::generate(1, 20000).into_bytes());
    let listings = parts
        .iter()
        .map(|part| stdout("wordcount", reading(part.clone())));
    let listings: Vec<u8> = listings.flatten().collect();
    assert_eq!(
        words::merge(&listings).map(|counts| words::list(&counts)),
        Ok(words::list(&words::count(&parts.concat())))
    );
    let merged = stdout("wordmerge", reading(listings));
    assert_eq!(merged, words::list(&words::count(&parts.concat())));
}

#[test]
fn the_no_op_does_next_to_nothing() {
    let stdin: Vec<u8> = [[0b1100; 32], [0b1010; 32]].concat();
    let run = outcome(&guest("noop"), reading(stdin));
    assert_eq!(run.outcome.exit, Exit::Code(0));
    assert_eq!(run.written.stdout, vec![0b0110; 32]);
    // Nearly all of this pays for 17 pages of memory. Most of them are the stack that the linker
    // reserves.
    assert!(run.outcome.fuel.0 < 600_000, "{:?}", run.outcome.fuel);
}

#[test]
fn bad_arguments_are_a_usage_message_and_code_2() {
    let bad: [(&str, &[&str]); 9] = [
        ("mandelbrot", &[]),
        ("mandelbrot", &["200"]),
        ("mandelbrot", &["4294967295", "100", "16"]),
        ("primes", &["x"]),
        ("primes", &["1", "2", "3", "4"]),
        ("primes", &["1", "4294967295", "2"]),
        ("textgen", &["-1"]),
        ("wordcount", &["file"]),
        ("zoom", &["96"]),
    ];
    for (name, args) in bad {
        let run = outcome(&guest(name), with_args(args));
        assert_eq!(run.outcome.exit, Exit::Code(2), "{name} {args:?}");
        assert!(
            run.written.stderr.starts_with(b"usage: ") && run.written.stdout.is_empty(),
            "{name} {args:?}"
        );
    }
}

#[test]
fn bad_input_is_an_error_and_code_1() {
    for (name, stdin) in [
        ("noop", b"short".to_vec()),
        ("wordmerge", b"no listing\n".to_vec()),
    ] {
        let run = outcome(&guest(name), reading(stdin));
        assert_eq!(run.outcome.exit, Exit::Code(1), "{name}");
        assert!(run.written.stderr.starts_with(b"error: "), "{name}");
    }
}

/// Compares digests with known ones, which are equal on every system. Takes 20 s of processor time:
/// `cargo test --release --test sandbox -- --ignored`.
#[test]
#[ignore = "takes half a minute"]
fn the_programs_have_their_known_digests() {
    let digest = |name: &str, tasks: u64, task_of: &dyn Fn(u64) -> Task| {
        let mut hasher = Sha256::new();
        (0..tasks).for_each(|index| hasher.update(stdout(name, task_of(index))));
        hex(&hasher.finalize())
    };
    let by_index = |index: u64| with_args(&[&index.to_string()]);
    let by_hash = |index: u64| reading(Sha512::digest(index.to_le_bytes()).to_vec());
    let works = [
        (
            digest("noop", 10_000, &by_hash),
            "6dd628f439a28d1c0e645b682838066bf6ae5f9026d8f0b0b9936635e4b14417",
        ),
        (
            digest("primes", 200, &by_index),
            "78925c680895e7ff63ac86bab09e973f258e4cefec74bdb438a975dc50c4bc0b",
        ),
        (
            digest("mandelbrot", 200, &by_index),
            "b1287151212ed3971750c4634424d68babbac4362a983d720221e41a8f3be78f",
        ),
    ];
    for (computed, known) in works {
        assert_eq!(computed, known);
    }
}
