//! Inputs above their limits, and text that a terminal would obey. specs/guides/limits.md.

use crate::lone::LoneDaemon;
use crate::program::{Ended, MODULE, Place, assert_contains, guest};
use std::fs::{self, File};

/// Makes a file of zeros that takes no space.
fn sparse(place: &Place, name: &str, len: u64) {
    let file = File::create(place.path(name)).expect("a file");
    file.set_len(len).expect("its length");
}

/// A command that read its tebibyte would not end.
#[test]
fn a_large_file_is_refused_before_it_is_read_or_uploaded() {
    let place = Place::new();
    place.file("a.wasm", MODULE);
    let _daemon = LoneDaemon::start(&place);
    sparse(&place, "big", 1 << 40);
    for (line, limit, remedy) in [
        ("run big", "128 MiB", "strip it"),
        ("run a.wasm --reduce big", "128 MiB", "strip it"),
        ("run a.wasm -i big", "1 GiB", "--split"),
        ("run a.wasm -i big:data", "8 GiB", "several files"),
        ("run a.wasm -i big --split lines=1", "1 GiB", "bytes=SIZE"),
        ("run a.wasm -i big --split bytes=2GiB", "1 GiB", "smaller"),
        ("run a.wasm -i big --split bytes=1", "10000000", "more work"),
        ("exec a.wasm -i big", "1 GiB", "--split"),
        ("blob add big", "8 GiB", "split -b"),
        ("model add big", "8 GiB", "a smaller one"),
        ("job submit big", "4 MiB", "pattern"),
        ("receipts verify big", "128 MiB", "receipts export"),
    ] {
        place.refuses(line, &["big", limit, remedy]);
    }
}

#[test]
fn an_input_beyond_the_quota_is_refused_before_its_upload() {
    let place = Place::new();
    place.ok(&["init"]);
    place.ok(&["config", "set", "storage.quota", "30MiB"]);
    let _daemon = LoneDaemon::start(&place);
    sparse(&place, "first", 20 << 20);
    sparse(&place, "second", 21 << 20);
    let run = place.runner(&["-q", "run", &guest("noop")]);
    run("-i first -i second").fails(1, &["second", "41 MiB", "`storage.quota`"]);
}

#[test]
fn long_lists_and_patterns_are_refused_without_a_daemon() {
    let place = Place::new();
    place.file("a.wasm", MODULE);
    for (count, limit) in [(2_000, "12288"), (30_000, "24096")] {
        let variables: String = (0..count).map(|number| format!("'A{number}=1',")).collect();
        place.file(
            "job.toml",
            format!("program = 'a.wasm'\nenv = [{variables}]"),
        );
        place.refuses("job submit job.toml", &["job.toml", limit, "into a file"]);
    }
    let braces = format!("run a.wasm -i {}", "{a,b}".repeat(40));
    place.refuses(&braces, &["20000 alternatives", "use `*`"]);
}

/// With a limit on its memory, a command that took more would abort.
#[test]
#[cfg(target_os = "linux")]
fn a_job_file_or_a_table_above_its_limit_is_refused_within_100_mb() {
    let place = Place::new();
    let job = "job submit file";
    let rows = "run --native --rows file -- true";
    let inputs = format!("program = 'a'\ninput = ['{}']\n", "a".repeat(1 << 20));
    let names = Vec::from_iter((0..50_000).map(|number| format!("c{number}"))).join(",");
    for (line, text, said) in [
        (
            job,
            format!("args = [{}]", "1,".repeat(2_000_000)),
            "words and signs",
        ),
        (
            job,
            inputs + &"[[step]]\n".repeat(200),
            "the steps take more than",
        ),
        (
            rows,
            format!("{}\n{}", "a".repeat(80), "1\n".repeat(200_000)),
            "16 MiB",
        ),
        (
            rows,
            format!("a\n1{}", ",".repeat(17 << 20)),
            "line 2 is larger than",
        ),
        (rows, format!("{names},c7\n"), "two columns are called `c7`"),
    ] {
        place.file("file", text);
        let script = format!("ulimit -d 97000; exec \"$0\" {line} --dry-run");
        let mut shell = place.program("sh");
        // The limit also counts unused stack, of which there is one for each core.
        shell.env("RUST_MIN_STACK", "65536");
        shell
            .args(["-c", &script])
            .arg(place.command(&[]).get_program());
        Ended::from(shell.output().unwrap()).fails(2, &[said]);
    }
}

#[test]
fn a_job_file_may_have_more_than_a_thousand_steps() {
    let place = Place::new();
    place.file("a.wasm", MODULE);
    let mut text = String::from("program = 'a.wasm'\n[[step]]\noutput = 'out-0'\n");
    for step in 1..1_200 {
        let before = step - 1;
        text += &format!("[[step]]\ninput = ['out-{before}/stdout']\noutput = 'out-{step}'\n");
    }
    place.file("job.toml", &text);
    let checked = place.run(&["job", "submit", "job.toml", "--dry-run"]);
    checked.succeeds();
    assert!(checked.stderr.contains("200 steps checked"), "{checked:?}");
    place.file("job.toml", text + "[[step]]\noutput = 'out-7'");
    place.refuses(
        "job submit job.toml",
        &["job.toml:3602", "the same `output`"],
    );
}

#[test]
fn no_name_or_value_reaches_the_terminal_unescaped() {
    let place = Place::new();
    let _daemon = LoneDaemon::start(&place);
    let name = "a\u{1b}]0;title\u{7}\u{9b}2J\u{202e}\r";
    let in_toml = r"a\u001b]0;title\u0007\u009b2J\u202e\r";
    fs::copy(guest("filecopy"), place.path(&format!("{name}.wasm"))).unwrap();
    place.file(&format!("{name}.csv"), "id,sum\n1,2\n");
    let job = "program = \"@.wasm\"\ninput = [\"@.csv\"]\nsplit = 'records=1'\nheader = true\n\
         args = ['{input}']\nenv = [\"A=@\"]\noutput = \"@\"";
    place.file("job.toml", job.replace('@', in_toml));
    for line in [
        &format!("run {name}.wasm -i {name}.csv --dry-run -- {name}"),
        "job submit job.toml --yes",
        "job list",
    ] {
        let ended = place.runner(&[])(line);
        let said = format!("{}{}", ended.succeeds(), ended.stderr);
        assert_contains(&said, "]0;title");
        let obeyed = ['\u{1b}', '\u{7}', '\u{9b}', '\u{202e}', '\r'];
        assert!(!said.contains(obeyed), "{line}: {said:?}");
    }
    assert!(place.path(name).join("report.json").exists());
}
