//! Job files, settings and keys as editors save them, and values as people type them.
//! specs/guides/text.md.

use crate::program::{MODULE, Place, assert_contains};
use std::fs;

/// The forms in which a text must give the same result as the clean file.
pub fn forms(text: &str) -> Vec<Vec<u8>> {
    let windows = format!("\u{feff}{}", text.replace('\n', "\r\n"));
    vec![
        windows.encode_utf16().flat_map(u16::to_le_bytes).collect(),
        windows.encode_utf16().flat_map(u16::to_be_bytes).collect(),
        windows.into(),
        text.replace('\n', "\r").into(),
        format!("\n{} \n", text.replace('\n', "\n\n")).into(),
        text.trim_end().into(),
    ]
}

#[test]
fn a_job_file_is_read_in_every_form_and_its_mistakes_keep_their_line() {
    let place = Place::new();
    place.file("café.wasm", MODULE);
    for form in forms("# mine\nprogram = 'café.wasm'\nrange = '0..2'\n") {
        place.file("job.toml", form);
        place.ok(&["job", "submit", "job.toml", "--dry-run"]);
    }
    for form in &forms("program = 'café.wasm'\nmemroy = 1\n")[..4] {
        place.file("job.toml", form);
        place.refuses("job submit job.toml", &["job.toml:2: there is no key"]);
    }
}

#[test]
fn a_job_file_that_cannot_be_read_is_refused_with_the_cause() {
    let place = Place::new();
    for (bytes, cause) in [
        (&b"\nprogram = 'caf\xe9.wasm'"[..], "line 2 is not UTF-8"),
        (b"\n\0#\0\n\0", "UTF-16 without a byte order mark"),
        (b"\x1f\x8b\x08\0", "gzip"),
        (&vec![b'#'; (4 << 20) + 1], "larger than 4 MiB"),
    ] {
        place.file("job.toml", bytes);
        place.refuses("job submit job.toml", &["job.toml", cause]);
    }
}

#[test]
fn a_character_that_only_looks_right_is_named() {
    let place = Place::new();
    place.ok(&["init"]);
    for (line, cause) in [
        ("name =\u{a0}'a'", "no-break space"),
        ("name\u{200b} = 'a'", "invisible character"),
        ("name = “a”", "curly quote"),
        (r#"name = "C:\Users""#, "backslash"),
    ] {
        let text = format!("# it’s mine\n{line}\n");
        place.file("job.toml", &text);
        place.refuses("job submit job.toml", &["job.toml:2", cause]);
        place.file("home/config.toml", &text);
        place.refuses("config list", &["line 2", cause]);
    }
}

#[test]
fn a_backslash_does_not_turn_a_path_into_another() {
    let place = Place::new();
    for line in [r#"output = "out\results""#, r#"input = ["data\t.txt"]"#] {
        place.file("job.toml", format!("program = 'p.wasm'\n{line}"));
        place.refuses("job submit job.toml", &["job.toml:2", "backslash"]);
    }
}

#[test]
fn a_tilde_is_the_home_folder_in_job_files_and_flags() {
    let place = Place::new();
    place.file("p.wasm", MODULE);
    place.file("data", "x");
    fs::create_dir(place.path("jobs")).unwrap();
    let steps = "program = '~/p.wasm'\n[[step]]\ninput = ['~/data']\noutput = '~/first'\n\
                 [[step]]\ninput = ['~/first/stdout']";
    place.file("jobs/job.toml", steps);
    place.ok(&["job", "submit", "~/jobs/job.toml", "--dry-run"]);
    place.ok(&["--data-dir=~/peer", "init"]);
    assert_eq!(place.names(), ["data", "jobs", "p.wasm", "peer"]);
}

#[test]
fn settings_are_read_in_every_form_and_a_change_keeps_them() {
    let place = Place::new();
    place.ok(&["init"]);
    let settings = "network = 'main'\nlisten = []\n# café\n[provide]\nenabled = false\n";
    for form in forms(settings) {
        let path = place.file("home/config.toml", form);
        place.ok(&["config", "set", "provide.price", "7"]);
        place.ok(&["bootstrap", "add", "/ip4/127.0.0.1/tcp/1"]);
        assert_eq!(place.ok(&["config", "get", "provide.enabled"]), "false\n");
        assert_eq!(place.ok(&["config", "get", "provide.price"]), "7\n");
        assert_contains(&fs::read_to_string(path).unwrap(), "# café\n");
    }
}

#[test]
fn settings_that_cannot_be_read_whole_stay_as_they_are() {
    let place = Place::new();
    place.ok(&["init"]);
    let start = "network = 'main'\nlisten = []\n";
    let full = format!("{start}{}\n", "#".repeat((1 << 20) - start.len() - 1));
    let long = format!("{full}provide.enabled = false\n");
    let ansi = [start.as_bytes(), b"# caf\xe9\n"].concat();
    for (bytes, cause) in [
        (long.as_bytes(), "is larger than 1 MiB"),
        (full.as_bytes(), "would become larger than 1 MiB"),
        (&ansi, "line 3 is not UTF-8"),
    ] {
        let path = place.file("home/config.toml", bytes);
        place.refuses("config set provide.price 7", &["config.toml", cause]);
        assert!(fs::read(path).unwrap() == bytes, "{cause}");
    }
}

#[test]
fn hours_may_have_minutes() {
    let place = Place::new();
    place.ok(&["init"]);
    for time in ["22:30", "7:05", "07:00", "22"] {
        place.ok(&["config", "set", "rules.start_hour", time]);
        let shown = place.ok(&["config", "get", "rules.start_hour"]);
        assert_eq!(shown.trim_end(), time);
    }
    for slip in ["22.30", "22,30", "2230", "10pm", "25"] {
        let line = format!("config set rules.end_hour {slip}");
        place.refuses(&line, &["rules.end_hour", "22:30"]);
    }
}

#[test]
fn an_exported_key_is_read_in_every_form() {
    let place = Place::new();
    place.ok(&["init"]);
    let id = place.ok(&["key", "export", "key"]);
    let key = fs::read_to_string(place.path("key")).unwrap();
    for (number, form) in forms(&key).into_iter().enumerate() {
        place.file("saved", form);
        let folder = format!("--data-dir=peer{number}");
        place.ok(&[&folder, "key", "import", "saved"]);
        assert_eq!(place.ok(&[&folder, "id"]), id);
    }
}
