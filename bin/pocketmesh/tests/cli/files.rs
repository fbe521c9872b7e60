//! `-i SRC:DST`: files for `/in`, which are checked before the daemon is asked.

use crate::program::{MODULE, Place, typed};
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

/// The comments of a dry run, which name the files that it found.
fn dry(place: &Place, args: &[&str]) -> Vec<String> {
    let ended = place.run(&[&args[..1], &["--dry-run"], &args[1..]].concat());
    let comments = ended
        .succeeds()
        .lines()
        .filter_map(|line| line.strip_prefix("# "));
    comments.map(String::from).collect()
}

#[test]
fn a_dry_run_shows_the_place_of_each_file() {
    let (place, program) = place();
    let job = dry(&place, &["run", &program, "-i", "data:x", "-i", "p.wasm:"]);
    assert_eq!(
        job,
        [
            "/in/p.wasm: p.wasm",
            "/in/x/a: data/a",
            "/in/x/b/c: data/b/c"
        ]
    );
}

#[test]
fn files_can_be_combined_with_a_range_or_standard_input() {
    let (place, program) = place();
    let job = dry(&place, &["run", &program, "--range", "0..9", "-i", "data:"]);
    assert_eq!(job.len(), 2);
    let args = typed("run {} -i data: -i data/a --split lines=1", &[&program]);
    assert_eq!(dry(&place, &args)[0], "standard input: data/a");
    let run = place.runner(&["run", &program]);
    run("--range 0..9 -i data/a").fails(2, &["cannot be used with --range"]);
    run("-i data: --split file").fails(2, &["--split", "name the input"]);
}

#[test]
fn a_tasks_input_gets_a_name_only_if_the_arguments_use_it() {
    let (place, program) = place();
    let png = place.file("a.png", "x");
    let other = place.file("b.png", "y");
    let line = "run {} -i {} -i {} -- --from={input}";
    let job = dry(&place, &typed(line, &[&program, &png, &other]));
    assert_eq!(job[2], "/in/input.png: standard input");
    let job = dry(
        &place,
        &["run", &program, "-i", &png, "-i", "data/a", "--", "{input}"],
    );
    assert_eq!(job[2], "/in/input: standard input");
    assert_eq!(
        dry(&place, &["run", &program, "-i", &png, "--", "x"]).len(),
        1
    );
    place
        .run(&["run", &program, "--range", "0..2", "--", "{input}"])
        .fails(2, &["`{input}`", "name one with -i SRC"]);
    let taken = typed(
        "run {} -i {} -i data/a:input.png -- {input}",
        &[&program, &png],
    );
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
    fails(&["none:x"], &["cannot read the input none", "no such file"]);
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
    let run = place.runner(&["run", &program]);
    run("-i large:x").fails(2, &["300 MiB together", "may use 256 MiB", "--memory"]);
    run("-i large:x --memory 512MiB").fails(4, &["no daemon is running"]);
    large.set_len(8193 << 20).unwrap();
    run("-i large:x --memory 9GiB").fails(2, &["large: it is larger than 8 GiB"]);
}

#[test]
fn an_existing_file_may_have_a_colon_in_its_name() {
    let (place, program) = place();
    place.file("10:30", "x");
    let job = dry(&place, &["run", &program, "-i", "10:30"]);
    assert_eq!(job, ["standard input: 10:30"]);
    let job = dry(&place, &["run", &program, "-i", "10:30:at"]);
    assert_eq!(job, ["/in/at: 10:30"]);
}

#[test]
fn a_colon_can_be_written_in_any_name() {
    let (place, program) = place();
    place.file("10:30.log", "x");
    let job = dry(&place, &["run", &program, "-i", r"10\:*.log"]);
    assert_eq!(job, ["standard input: 10:30.log"]);
    let job = dry(&place, &["run", &program, "-i", r"data/a:at 10\:30"]);
    assert_eq!(job, ["/in/at 10:30: data/a"]);
    place
        .run(&["run", &program, "-i", "10:*.txt"])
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
fn hidden_files_are_left_out_unless_they_are_named() {
    let (place, program) = place();
    fs::create_dir(place.path("data/b/.ipynb_checkpoints")).unwrap();
    place.file("data/b/.ipynb_checkpoints/c", "copy");
    place.file("data/.env", "secret");
    let found = |input| {
        let job = dry(&place, &["run", &program, "-i", input]);
        let paths = job.iter().filter_map(|line| line.split_once(": "));
        Vec::from_iter(paths.map(|(_, path)| path)).join(" ")
    };
    let all = "data/.env data/a data/b/.ipynb_checkpoints/c data/b/c";
    for (input, expected) in [
        ("data", "data/a data/b/c"),
        ("data:x", "data/a data/b/c"),
        ("data/**", "data/a data/b/c"),
        ("data/.env", "data/.env"),
        ("data/b/.ipynb_checkpoints:", "data/b/.ipynb_checkpoints/c"),
        ("data/.", all),
        ("data/.:x", all),
    ] {
        assert_eq!(found(input), expected, "{input}");
    }
}

#[test]
fn a_folder_leaves_no_linked_file_out() {
    let (place, program) = place();
    std::os::unix::fs::symlink("../p.wasm", place.path("data/linked")).unwrap();
    let job = dry(&place, &["run", &program, "-i", "data"]);
    let files = ["data/a", "data/b/c", "data/linked"];
    assert_eq!(job, files.map(|file| format!("standard input: {file}")));
    std::os::unix::fs::symlink("..", place.path("data/up")).unwrap();
    place.run(&["run", &program, "-i", "data"]).fails(
        2,
        &["data/up is a symbolic link to a folder", "-i of its own"],
    );
}
