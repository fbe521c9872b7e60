//! Inputs above their limits, and text that a terminal would obey. specs/guides/limits.md.

use crate::lone::LoneDaemon;
use crate::program::{MODULE, Place, assert_contains, guest};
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
        ("run big", "64 MiB", "strip it"),
        ("run a.wasm --reduce big", "64 MiB", "strip it"),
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
    for (count, limit) in [(2_000, "12288"), (50_000, "24096")] {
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

#[test]
fn a_job_file_has_as_many_steps_as_fit_into_it() {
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
    place.file(&format!("{name}.csv"), "Title\nid,sum\n");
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
