//! Files of the data folder that are lost or damaged: the daemon deletes nothing, names the file,
//! and says what to do. specs/protocol/housekeeping.md §7.

use super::keeping::{cause_checkpoint, finish, listed};
use crate::lone::LoneDaemon;
use crate::program::{Place, assert_contains, guest, list, text_of, typed};
use crate::rig::{LIMIT, poll};
use pocketmesh_models::made;
use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

/// Three tasks, whose outputs are long enough to be blobs.
const JOB: &str = "--range 0..3 -- {index} 20000";

/// The output of each of them.
fn outputs(place: &Place) -> [String; 3] {
    ["0", "1", "2"].map(|index| place.ok(&["exec", &guest("textgen"), "--", index, "20000"]))
}

fn path_of_blob(place: &Place, bytes: impl AsRef<[u8]>) -> PathBuf {
    let hash = blake3::hash(bytes.as_ref()).to_string();
    place.home().join("blobs").join(&hash[..2]).join(hash)
}

fn name_of(path: &Path) -> String {
    path.file_name().expect("a name").display().to_string()
}

/// Changes a byte in the middle of a file.
fn flip(path: &Path) {
    let mut bytes = fs::read(path).expect("read");
    let middle = bytes.len() / 2;
    bytes[middle] ^= 1;
    fs::set_permissions(path, fs::Permissions::from_mode(0o600)).expect("writable");
    fs::write(path, bytes).expect("written");
}

fn remove(path: &Path) {
    fs::remove_file(path).expect("removed");
}

/// The codes of what `status` reports. Asserts that its text and `doctor` say the same.
fn reported(place: &Place) -> Vec<String> {
    let status = place.run(&["--json", "status"]).json();
    let said = [place.ok(&["status"]), place.run(&["doctor"]).stdout];
    let said = said.map(|text| Vec::from_iter(text.split_whitespace()).join(" "));
    for finding in list(&status["damage"]) {
        for text in &said {
            assert_contains(text, &text_of(&finding["text"]));
            assert_contains(text, &text_of(&finding["remedy"]));
        }
    }
    let findings = list(&status["damage"]).iter();
    findings.map(|finding| text_of(&finding["code"])).collect()
}

/// Asserts that `job list` names the file, and that the commands which it gives make up for it.
fn assert_repairable(place: &Place, id: &str, file: &str, whole: &str) {
    let job = listed(place, id).expect("listed");
    assert_ne!(job["state"], "complete");
    let message = text_of(&job["message"]);
    assert_contains(&message, file);
    assert_eq!(reported(place), ["results_lost"]);
    place.ok(&["blob", "gc"]);
    let commands = message.split('`');
    let commands = commands.filter_map(|part| part.strip_prefix("pocketmesh "));
    let said: Vec<String> = commands.map(|line| place.ok(&typed(line, &[]))).collect();
    assert!(said[0] == whole, "{message}");
    poll(LIMIT, "the loss is gone", || {
        let status = place.run(&["--json", "status"]).json();
        list(&status["damage"]).is_empty()
    });
}

#[test]
fn results_that_the_journal_does_not_know_are_set_aside_until_it_is_back() {
    let place = Place::new();
    let [journal, index] = ["journal", "index"].map(|name| place.home().join(name));
    let daemon = LoneDaemon::start(&place);
    assert!(reported(&place).is_empty());
    let old = fs::read(&journal).expect("read");
    let id = finish(&place, JOB);
    let whole = outputs(&place).concat();
    drop(daemon);
    let sound = fs::read(&journal).expect("read");

    let faults: [(&dyn Fn(), &str); 5] = [
        (
            &|| fs::write(&journal, "").expect("written"),
            "journal_damaged",
        ),
        (
            &|| {
                fs::write(&journal, &sound).expect("written");
                flip(&journal)
            },
            "journal_damaged",
        ),
        (
            &|| fs::write(&journal, &old).expect("written"),
            "results_set_aside",
        ),
        (&|| remove(&journal), "journal_lost"),
        (
            &|| {
                remove(&journal);
                fs::remove_dir_all(&index).expect("removed");
            },
            "journal_lost",
        ),
    ];
    for (fault, code) in faults {
        fault();
        // The second start finds a journal that the first one may have made.
        drop(LoneDaemon::start(&place));
        let _daemon = LoneDaemon::start(&place);
        let codes = reported(&place);
        assert_eq!(codes[0], code);
        assert_eq!(codes[codes.len() - 1], "results_set_aside");
        place.ok(&["blob", "gc"]);
        let fetched = place.run(&["job", "get", &id[..8]]);
        assert_eq!(fetched.code, 3, "{}", fetched.stderr);
        assert!(fetched.stdout == whole);
        assert_contains(&fetched.stderr, "set aside");
    }

    fs::write(&journal, &sound).expect("written");
    fs::remove_dir_all(&index).expect("removed");
    let _daemon = LoneDaemon::start(&place);
    assert!(place.ok(&["job", "get", &id]) == whole);
}

#[test]
fn a_lost_journal_costs_neither_merged_outputs_nor_old_segments() {
    let place = Place::new();
    let daemon = LoneDaemon::start(&place);
    let (id, merged) = merge(&place);
    let large = cause_checkpoint(&place);
    drop(daemon);
    remove(&place.home().join("journal"));
    fs::remove_dir_all(place.home().join("index")).expect("removed");

    let _daemon = LoneDaemon::start(&place);
    place.ok(&["blob", "gc"]);
    assert_eq!(place.run(&["job", "get", &id, "-o", "out"]).code, 3);
    assert!(fs::read_to_string(place.path("out/stdout")).expect("read") == merged);
    let aside = place.home().join("journal-lost-1");
    assert!(aside.join(format!("journal.{:020}", 0)).exists());

    place.ok(&["job", "rm", &id, &large]);
    fs::remove_dir_all(aside).expect("removed");
    assert!(reported(&place).is_empty());
}

/// Runs a job whose outputs are merged. Returns its id, and the result that it must have.
fn merge(place: &Place) -> (String, String) {
    place.file("count.wasm", fs::read(guest("wordcount")).expect("read"));
    let id = finish(place, &format!("--reduce count.wasm {JOB}"));
    place.file("text", outputs(place).concat());
    (id, place.ok(&["exec", "count.wasm", "-i", "text"]))
}

#[test]
fn a_damaged_or_missing_output_is_named_and_its_task_can_run_again() {
    let faults: [fn(&Path); 2] = [flip, remove];
    for (fault, restarts) in faults.into_iter().flat_map(|it| [(it, true), (it, false)]) {
        let place = Place::new();
        let daemon = LoneDaemon::start(&place);
        let id = finish(&place, JOB);
        let outputs = outputs(&place);
        let blob = path_of_blob(&place, &outputs[1]);
        fault(&blob);
        let _daemon = if restarts {
            drop(daemon);
            LoneDaemon::start(&place)
        } else {
            daemon
        };
        for _ in 0..2 {
            let fetched = place.run(&["job", "get", &id]);
            assert_eq!(fetched.code, 3, "{}", fetched.stderr);
            assert!(fetched.stdout == format!("{}{}", outputs[0], outputs[2]));
            assert_contains(&fetched.stderr, "lost 1 result");
        }
        assert_repairable(&place, &id, &name_of(&blob), &outputs.concat());
    }
}

#[test]
fn a_check_of_all_blobs_finds_the_job_of_a_damaged_merged_output() {
    let place = Place::new();
    let _daemon = LoneDaemon::start(&place);
    let (id, merged) = merge(&place);
    let blob = path_of_blob(&place, &merged);
    flip(&blob);
    place.run(&["blob", "gc", "--check"]);
    assert_eq!(listed(&place, &id).expect("listed")["state"], "failed");
    let fetched = place.run(&["job", "get", &id]);
    assert_eq!(fetched.code, 3, "{}", fetched.stderr);
    assert!(fetched.stdout == outputs(&place).concat(), "not merged");
    assert_repairable(&place, &id, &name_of(&blob), &merged);
}

#[test]
fn a_damaged_list_of_results_is_named_and_counts_again_when_it_is_restored() {
    let place = Place::new();
    let mut daemon = LoneDaemon::start(&place);
    let id = finish(&place, JOB);
    let whole = outputs(&place).concat();
    cause_checkpoint(&place);
    for name in ["batches", "ranges"] {
        drop(daemon);
        let path = place.home().join("results").join(&id).join(name);
        let sound = fs::read(&path).expect("read");
        flip(&path);
        for _ in 0..2 {
            let _daemon = LoneDaemon::start(&place);
            let fetched = place.run(&["job", "get", &id]);
            assert_eq!(fetched.code, 3, "{name}: {}", fetched.stderr);
            assert_contains(&fetched.stderr, &format!("results/{id}"));
            assert_eq!(listed(&place, &id).expect("listed")["state"], "partial");
        }
        fs::write(&path, sound).expect("written");
        daemon = LoneDaemon::start(&place);
        assert!(reported(&place).is_empty());
    }
    drop(daemon);
    flip(&results_file(&place, &id, "manifest"));
    let _daemon = LoneDaemon::start(&place);
    assert!(place.ok(&["job", "get", &id]) == whole);
}

/// Asserts that a command exits with 3, and says all of this.
fn assert_partial(place: &Place, args: &[&str], parts: &[&str]) {
    let ended = place.run(args);
    assert_eq!(ended.code, 3, "{}", ended.stderr);
    for part in parts {
        assert_contains(&ended.stderr, part);
    }
}

fn results_file(place: &Place, id: &str, name: &str) -> PathBuf {
    place.home().join("results").join(id).join(name)
}

#[test]
fn a_check_finds_a_damaged_batch_and_keeps_the_other_results_and_the_input() {
    let place = Place::new();
    let daemon = LoneDaemon::start(&place);
    place.file("lines", "a line of input\n".repeat(2_400));
    let id = finish(&place, "-i lines --split lines=1 -- {index} 3900");
    let whole = place.ok(&["job", "get", &id]);
    poll(LIMIT, "the journal has dropped the results", || {
        let journal = place.home().join("journal").metadata();
        journal.is_ok_and(|it| it.len() < 1 << 20)
    });
    drop(daemon);
    flip(&results_file(&place, &id, "batches"));
    assert_partial(
        &place,
        &["data-dir", "backup", "copy"],
        &["batches is damaged"],
    );

    let daemon = LoneDaemon::start(&place);
    let checked = place.run(&["blob", "gc", "--check"]);
    assert_contains(&checked.stderr, "batches is damaged");
    let rest = place.run(&["job", "get", &id]).stdout;
    assert!(!rest.is_empty() && rest.len() < whole.len());
    let mut lines = whole.lines();
    assert!(rest.lines().all(|line| lines.any(|it| it == line)));
    drop(daemon);
    let _daemon = LoneDaemon::start(&place);
    assert!(place.run(&["job", "get", &id]).stdout == rest);
    assert_repairable(&place, &id, "batches", &whole);
}

#[test]
fn damaged_results_that_are_in_the_journal_are_named_until_a_restart() {
    let place = Place::new();
    let daemon = LoneDaemon::start(&place);
    let id = &finish(&place, JOB);
    let whole = outputs(&place).concat();
    flip(&results_file(&place, id, "batches"));
    assert_contains(&place.run(&["job", "get", id]).stderr, "batches is damaged");
    assert_eq!(listed(&place, id).expect("listed")["state"], "partial");
    assert_eq!(reported(&place), ["results_lost"]);
    drop(daemon);
    let _daemon = LoneDaemon::start(&place);
    assert!(place.ok(&["job", "get", id]) == whole);
}

#[test]
fn damage_in_a_job_that_is_set_aside_is_named() {
    let place = Place::new();
    let daemon = LoneDaemon::start(&place);
    let id = finish(&place, JOB);
    drop(daemon);
    remove(&place.home().join("journal"));
    let _daemon = LoneDaemon::start(&place);
    flip(&results_file(&place, &id, "batches"));
    assert_partial(
        &place,
        &["job", "get", &id, "-o", "out"],
        &["batches is damaged"],
    );
}

#[test]
fn a_backup_names_damaged_and_missing_outputs() {
    let place = Place::new();
    let _daemon = LoneDaemon::start(&place);
    finish(&place, JOB);
    place.ok(&["data-dir", "backup", "sound"]);
    let [changed, missing, _] = outputs(&place).map(|output| path_of_blob(&place, output));
    flip(&changed);
    remove(&missing);
    let faults = [
        format!("home/blobs/{0:.2}/{0} is damaged", name_of(&changed)),
        format!("home/blobs/{0:.2}/{0} is missing", name_of(&missing)),
    ];
    assert_partial(
        &place,
        &["data-dir", "backup", "copy"],
        &[&faults[0], &faults[1], "2 faults"],
    );
    assert_eq!(place.ok(&["--data-dir", "copy", "id"]), place.ok(&["id"]));
}

#[test]
fn a_damaged_copy_of_an_input_is_replaced_by_the_upload() {
    let place = Place::new();
    let _daemon = LoneDaemon::start(&place);
    let text = "a line\n".repeat(10_000);
    place.file("text", &text);
    let run = [
        "run",
        &guest("wordcount"),
        "-i",
        "text",
        "--split",
        "lines=6000",
    ];
    let counted = place.ok(&run);
    let blob = path_of_blob(&place, &text);
    for keeps_time in [false, true] {
        let time = blob.metadata().and_then(|it| it.modified());
        flip(&blob);
        if keeps_time {
            let file = fs::File::open(&blob).expect("opened");
            file.set_modified(time.expect("a time")).expect("set");
        }
        assert_eq!(place.ok(&run), counted);
    }
}

#[test]
fn a_damaged_key_version_or_network_is_named_with_its_repair() {
    let place = Place::new();
    drop(LoneDaemon::start(&place));
    let key = place.home().join("identity.key");
    flip(&key);
    assert_contains(
        &place.run(&["doctor"]).stdout,
        "identity.key does not match",
    );
    assert_contains(
        &place.run(&["daemon"]).stderr,
        "identity.key does not match",
    );
    flip(&key);
    for name in ["version", "network"] {
        fs::write(place.home().join(name), "").expect("written");
        let said = place.run(&["id"]).stderr;
        assert_contains(&said, &format!("{name} is damaged"));
        let repair = said.split('`').nth(1).expect("a command");
        let mut shell = std::process::Command::new("sh");
        shell.current_dir(place.path("")).args(["-c", repair]);
        assert!(shell.status().expect("a shell").success());
        place.ok(&["id"]);
    }
}

#[test]
fn a_damaged_model_or_kept_blob_is_named_and_can_be_added_again() {
    let place = Place::new();
    let _daemon = LoneDaemon::start(&place);
    let weights = made::bert(1);
    let add = [
        ["model", "add", &place.file("tiny.gguf", &weights)],
        ["blob", "add", &place.file("mine", "my only copy")],
    ];
    place.file("texts", "a text\n");
    let embed = ["embed", "-i", "texts", "-o", "vectors"];
    let hash = name_of(&path_of_blob(&place, "my only copy"));
    let get = ["blob", "get", &hash[..8]];
    add.iter().for_each(|add| drop(place.ok(add)));
    flip(&path_of_blob(&place, &weights));
    flip(&path_of_blob(&place, "my only copy"));

    assert_contains(&place.run(&embed).stderr, "pocketmesh model add");
    assert_contains(&place.run(&get).stderr, "is damaged");
    assert_eq!(reported(&place), ["model_lost", "blob_lost"]);
    add.iter().for_each(|add| drop(place.ok(add)));
    place.ok(&embed);
    assert_eq!(place.ok(&get), "my only copy");
    assert!(reported(&place).is_empty());
}
