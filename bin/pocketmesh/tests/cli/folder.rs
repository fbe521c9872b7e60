//! A sandboxed task in its owner's folder. specs/protocol/working-folder.md.

use super::scripts::place_with_python;
use crate::lone::LoneDaemon;
use crate::program::{Ended, Place, assert_contains, names, text_of, typed};
use std::fs;

/// Runs the Python in its first argument.
const SCRIPT: &str = "import glob, os, sys\nexec(sys.argv[1])";

fn place() -> (Place, LoneDaemon) {
    let place = place_with_python();
    place.file("task.py", SCRIPT);
    let daemon = LoneDaemon::start(&place);
    (place, daemon)
}

fn run(place: &Place, flags: &str, code: &str) -> Ended {
    let line = format!("run task.py {flags} -- {{}}").replace("  ", " ");
    place.run(&typed(&line, &[code]))
}

fn read(place: &Place, path: &str) -> String {
    fs::read_to_string(place.path(path)).expect("a text")
}

#[track_caller]
fn assert_partial(ended: &Ended, part: &str) {
    assert_eq!(ended.code, 3, "{ended:?}");
    assert_contains(&ended.stderr, part);
}

#[test]
fn cells_fill_arguments_variables_and_paths_and_a_rerun_replaces_the_results() {
    let (place, _daemon) = place();
    place.file("runs.csv", "name,file\nleft lung,reads/a\nliver,reads/b\n");
    place.file("reads/b", "B");
    let flags = "--rows runs.csv --send {file} --return out/{name}.txt --env NAME={name}";
    let code = "open('out/{name}.txt', 'w').write(open('{file}').read() + os.environ['NAME'])";
    for text in ["first ", "second "] {
        place.file("reads/a", text);
        run(&place, flags, code).succeeds();
        assert_eq!(
            read(&place, "out/left lung.txt"),
            format!("{text}left lung")
        );
    }
    assert_eq!(read(&place, "out/liver.txt"), "Bliver");
}

#[test]
fn only_named_paths_are_written_here() {
    let (place, _daemon) = place();
    let ran = run(&place, "--return a", "open('a', 'w'); open('b', 'w')");
    ran.succeeds();
    assert_contains(&ran.stderr, "the tasks left 1 file");
    assert!(place.path("a").exists() && !place.path("b").exists());
    assert_partial(&run(&place, "--return c", "pass"), "has not written \"c\"");
    run(&place, "--range 0..2 --return c", "pass").fails(2, &["would both return"]);
}

#[test]
fn a_miss_fails_its_task_and_names_the_flag() {
    let (place, _daemon) = place();
    for path in ["config", "data/a", "data/b", "log", "src/table"] {
        place.file(path, "mine");
    }
    for (flags, code, advice) in [
        ("", "os.path.exists('config')", "`--send config`"),
        ("", "open('config')", "`--send config`"),
        ("", "glob.glob('data/*')", "`--send data`"),
        (
            "--send data/a",
            "os.listdir('data')",
            "where you have \"b\"",
        ),
        (
            "--return log",
            "open('log', 'a').write('x')",
            "`--send log`",
        ),
        (
            "--return log",
            "os.path.exists('log'); open('log', 'w')",
            "yours differs",
        ),
        (
            "",
            "os.path.exists(sys.path[0] + '/config')",
            "beside its script",
        ),
    ] {
        assert_partial(&run(&place, flags, code), advice);
    }
    assert_eq!(read(&place, "log"), "mine");
    let absolute = place.path("config").display().to_string();
    let code = format!("print(os.path.exists('{absolute}'))");
    assert_partial(&run(&place, "", &code), &format!("--send {absolute}"));
    assert_eq!(
        run(&place, &format!("--send {absolute}"), &code).succeeds(),
        "True\n"
    );

    let code = "os.path.exists('config')";
    let merged = run(&place, "--reduce builtin:wordmerge", code);
    assert_eq!((merged.code, &*merged.stdout), (1, ""), "{merged:?}");
    assert_contains(&merged.stderr, "`--send config`");
    (place.run(&["exec", "task.py", "--", code])).fails(1, &["`-i config:config`"]);
}

#[test]
fn a_job_is_judged_by_its_own_folder_wherever_it_is_fetched() {
    let (place, _daemon) = place();
    place.file("config-1", "");
    let code = "os.path.exists('config-{index}'); open('{index}.txt', 'w')";
    let job = run(&place, "--range 0..2 --return {index}.txt --id-only", code);
    let elsewhere = tempfile::tempdir().expect("a folder");
    let mut watch = place.command(&["job", "watch", job.succeeds().trim(), "-o", "result"]);
    let watched = Ended::from(watch.current_dir(&elsewhere).output().expect("it runs"));
    assert_partial(&watched, "task 1: it has looked for \"config-1\"");
    assert!(place.path("0.txt").exists() && !place.path("1.txt").exists());
    let result = elsewhere.path().join("result");
    assert_eq!(names(&result.join("tasks/1")), ["1.txt"]);
    let report = fs::read(result.join("report.json")).expect("a report");
    let report: serde_json::Value = serde_json::from_slice(&report).expect("JSON");
    assert_eq!(text_of(&report["state"]), "partial");
}

#[test]
fn what_a_local_run_would_not_notice_is_no_miss() {
    let (place, _daemon) = place();
    for path in ["data/a", "data/.DS_Store", "results/0", "results/1", "in/x"] {
        place.file(path, "same");
    }
    for (flags, code) in [
        ("", "os.path.exists('absent')"),
        ("--send data", "assert os.listdir('data') == ['a']"),
        ("", "os.path.isdir('results') or os.mkdir('results')"),
        (
            "--range 0..2 --return results/{index}",
            "os.listdir('results'); os.path.exists(p := 'results/{index}'); open(p, 'w').write('same')",
        ),
    ] {
        run(&place, flags, code).succeeds();
    }
    // Python's own search leaves no record, so an ordinary task has no file to fetch.
    place.file("kit/__init__.py", "import json, tempfile");
    let report = place.run(&["--json", "run", &place.file("plain.py", "import kit")]);
    assert_eq!(report.json().get("has_lookups"), None);
}

#[test]
fn a_detached_step_fails_if_it_looks_for_what_has_stayed_here() {
    let (place, _daemon) = place();
    place.file("config", "");
    for (path, code) in [("absent", 0), ("config", 1)] {
        let step =
            format!("[[step]]\nprogram = 'task.py'\nargs = ['os.path.exists(\"{path}\")']\n");
        place.file("job.toml", format!("{step}output = 'first'\n{step}"));
        let id = place.ok(&typed("job submit job.toml --id-only", &[]));
        let watched = place.run(&["job", "watch", id.trim()]);
        assert_eq!(watched.code, code, "{watched:?}");
        assert_eq!(watched.stderr.contains("leave out --detach"), code == 1);
    }
}

#[test]
fn paths_and_names_that_cannot_work_are_refused_without_a_daemon() {
    let place = Place::new();
    place.file("in/a.txt", "text");
    for (flags, why) in [
        ("--send in", "keeps the name `in`"),
        ("--return in/a", "keeps the name `in`"),
        ("--send ../a", "without `..`"),
        ("--send absent", "absent"),
        ("--return {input.stem}", "-i SRC"),
        ("-- {input.stem}", "-i SRC"),
        ("-i in -- {input.ext}", "no `{input.ext}`"),
        ("-i in --return {input.base}", "no `{input.base}`"),
    ] {
        place.refuses(&format!("run builtin:noop {flags}"), &[why]);
    }
    place.refuses(
        "run --native -i in -- cat {input.ext}",
        &["no `{input.ext}`"],
    );
}
