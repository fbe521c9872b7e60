//! `-i SRC:DST`: files for `/in`, which are checked before the daemon is asked.

use crate::program::{MODULE, Place};
use std::fs;

/// A folder `data` with two files, and a file that passes for a program.
fn place() -> (Place, String) {
    let place = Place::new();
    fs::create_dir_all(place.path("data/b")).expect("made");
    place.file("data/a", "1");
    place.file("data/b/c", "2");
    let program = place.file("p.wasm", MODULE);
    (place, program)
}

fn dry(place: &Place, args: &[&str]) -> toml::Table {
    place
        .run(&[&args[..1], &["--dry-run"], &args[1..]].concat())
        .succeeds()
        .parse()
        .expect("TOML")
}

#[test]
fn a_dry_run_shows_the_place_of_each_file() {
    let (place, program) = place();
    let job = dry(
        &place,
        &[
            "run",
            &program,
            "-i",
            "data:x",
            "-i",
            "p.wasm:",
            "--env",
            "A=1",
            "--output-limit",
            "1MiB",
        ],
    );
    let files = job["files"].as_table().expect("files");
    assert_eq!(files.keys().collect::<Vec<_>>(), ["p.wasm", "x/a", "x/b/c"]);
    assert_eq!(files["x/b/c"].as_str(), Some("data/b/c"));
    assert_eq!(job["env"][0].as_str(), Some("A=1"));
    assert_eq!(job["limits"]["output"].as_integer(), Some(1 << 20));
    assert!(
        !job.contains_key("inputs") && !job.contains_key("input_name"),
        "{job}"
    );
}

#[test]
fn files_can_be_combined_with_a_range_or_standard_input() {
    let (place, program) = place();
    let job = dry(&place, &["run", &program, "--range", "0..9", "-i", "data:"]);
    assert_eq!(
        (
            job["range"].as_str(),
            job["files"].as_table().map(toml::Table::len)
        ),
        (Some("0..9"), Some(2))
    );
    let args = [
        "run", &program, "-i", "data:", "-i", "data/a", "--split", "lines=1",
    ];
    let job = dry(&place, &args);
    assert_eq!(
        (job["inputs"][0].as_str(), job["split"].as_str()),
        (Some("data/a"), Some("lines=1"))
    );
    place
        .run(&["run", &program, "--range", "0..9", "-i", "data/a"])
        .fails(2, &["cannot be used with --range"]);
    place
        .run(&["run", &program, "-i", "data:", "--split", "file"])
        .fails(2, &["--split", "name the input"]);
}

#[test]
fn a_tasks_input_gets_a_name_only_if_the_arguments_use_it() {
    let (place, program) = place();
    let png = place.file("a.png", "x");
    let other = place.file("b.png", "y");
    let job = dry(
        &place,
        &[
            "run",
            &program,
            "-i",
            &png,
            "-i",
            &other,
            "--",
            "--from={input}",
        ],
    );
    assert_eq!(job["input_name"].as_str(), Some("input.png"));
    let job = dry(
        &place,
        &["run", &program, "-i", &png, "-i", "data/a", "--", "{input}"],
    );
    assert_eq!(job["input_name"].as_str(), Some("input"));
    assert!(!dry(&place, &["run", &program, "-i", &png, "--", "x"]).contains_key("input_name"));
    place
        .run(&["run", &program, "--range", "0..2", "--", "{input}"])
        .fails(2, &["`{input}`", "name one with -i SRC"]);
    let taken = [
        "run",
        &program,
        "-i",
        &png,
        "-i",
        "data/a:input.png",
        "--",
        "{input}",
    ];
    place
        .run(&taken)
        .fails(2, &["/in/input.png is where", "place data/a elsewhere"]);
}

#[test]
fn files_without_a_valid_place_are_refused() {
    let (place, program) = place();
    let fails = |input: &[&str], parts: &[&str]| {
        let inputs: Vec<_> = input
            .iter()
            .map(|input| format!("--input={input}"))
            .collect();
        let args = ["run", &program]
            .into_iter()
            .chain(inputs.iter().map(String::as_str));
        place.run(&args.collect::<Vec<_>>()).fails(2, parts);
    };
    fails(&["none:x"], &["cannot read the input none", "No such file"]);
    fails(&["data:/in/x"], &["relative to /in"]);
    fails(
        &["data:../x"],
        &["cannot place data under /in", "is not a valid path"],
    );
    fails(&["./-:x"], &["cannot read the input ./-"]);
    fails(&["-:x"], &["standard input", "save it to a file first"]);
    fails(
        &["data/a:x", "data/b/c:x"],
        &["cannot place these files under /in", "\"x\" appears twice"],
    );
    fails(&["data/a:x", "data/b:x"], &["both a file and a folder"]);
    fs::create_dir(place.path("empty")).unwrap();
    fails(&["empty:"], &["there is no file in the folder empty"]);
    std::os::unix::fs::symlink("/etc", place.path("data/etc")).unwrap();
    fails(
        &["data:"],
        &["data/etc is a symbolic link that leads out of the folder, to /etc"],
    );
}

#[test]
fn files_larger_than_the_memory_limit_are_refused_unread() {
    let (place, program) = place();
    let large = fs::File::create(place.path("large")).unwrap();
    large.set_len(300 << 20).unwrap();
    place
        .run(&["run", &program, "-i", "large:x"])
        .fails(2, &["300 MiB together", "may use 256 MiB", "--memory"]);
    place
        .run(&["run", &program, "-i", "large:x", "--memory", "512MiB"])
        .fails(4, &["no daemon is running"]);
    large.set_len(1025 << 20).unwrap();
    place
        .run(&["run", &program, "-i", "large:x", "--memory", "2GiB"])
        .fails(2, &["large is larger than 1024 MiB"]);
}

#[test]
fn an_existing_file_may_have_a_colon_in_its_name() {
    let (place, program) = place();
    place.file("10:30", "x");
    let job = dry(&place, &["run", &program, "-i", "10:30"]);
    assert_eq!(job["inputs"][0].as_str(), Some("10:30"));
    let job = dry(&place, &["run", &program, "-i", "10:30:at"]);
    assert_eq!(job["files"]["at"].as_str(), Some("10:30"));
}

#[test]
fn a_colon_can_be_written_in_any_name() {
    let (place, program) = place();
    place.file("10:30.log", "x");
    let job = dry(&place, &["run", &program, "-i", r"10\:*.log"]);
    assert_eq!(job["inputs"][0].as_str(), Some("10:30.log"));
    let job = dry(&place, &["run", &program, "-i", r"data/a:at 10\:30"]);
    assert_eq!(job["files"]["at 10:30"].as_str(), Some("data/a"));
    place
        .run(&["run", &program, "-i", "10:*.log"])
        .fails(2, &["cannot read the input 10", r"write `\:` for a colon"]);
}

#[test]
fn urls_are_recognised_wherever_a_file_is_expected() {
    let (place, program) = place();
    let url = "https://example.org/data.csv";
    let calls: [&[&str]; 3] = [
        &["run", &program, "-i", url],
        &["exec", &program, "-i", url],
        &["run", url],
    ];
    for call in calls {
        place
            .run(call)
            .fails(2, &[url, "is a URL", "download the file first"]);
    }
}

#[test]
fn a_folder_leaves_no_linked_file_out() {
    let (place, program) = place();
    std::os::unix::fs::symlink("../p.wasm", place.path("data/linked")).unwrap();
    let job = dry(&place, &["run", &program, "-i", "data"]);
    let inputs = job["inputs"].as_array().expect("inputs");
    let inputs: Vec<_> = inputs.iter().filter_map(toml::Value::as_str).collect();
    assert_eq!(inputs, ["data/a", "data/b/c", "data/linked"]);
    std::os::unix::fs::symlink("..", place.path("data/up")).unwrap();
    place.run(&["run", &program, "-i", "data"]).fails(
        2,
        &["data/up is a symbolic link to a folder", "-i of its own"],
    );
}
