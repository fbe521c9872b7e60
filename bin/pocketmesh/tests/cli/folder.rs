//! A sandboxed task in its owner's folder. specs/protocol/working-folder.md.

use super::scripts::place_with_python;
use crate::lone::LoneDaemon;
use crate::program::{Ended, Place, assert_contains, list, names, text_of, typed};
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

/// Runs a command in the folder `project`. Unlike the place itself, that can be sent whole.
fn in_project(place: &Place, line: &str, code: &str) -> Ended {
    let mut command = place.command(&typed(&line.replace("  ", " "), &[code]));
    let ended = command.current_dir(place.path("project")).output();
    Ended::from(ended.expect("it runs"))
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
fn empty_folders_return_only_in_named_paths() {
    let (place, _daemon) = place();
    let code = "for it in 'a', 'b/c/d', 'other': os.makedirs(it)";
    run(&place, "--return a --return b", code).succeeds();
    assert!(place.path("a").is_dir() && place.path("b/c/d").is_dir());
    assert!(!place.path("other").exists());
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
    assert_eq!((merged.code, &*merged.stdout), (3, ""), "{merged:?}");
    assert_contains(&merged.stderr, "`--send config`");
    (place.run(&["exec", "task.py", "--", code])).fails(1, &["`--send config`"]);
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
fn the_daemon_keeps_a_miss_as_a_failure_and_a_rerun_repeats_only_its_task() {
    let (place, daemon) = place();
    place.file("config-1", "tuned");
    let code = "print(open(p).read() if os.path.exists(p := 'config-{index}') else 'usual')";
    assert_partial(&run(&place, "--range 0..2", code), "--failed");
    fs::rename(place.path("config-1"), place.path("away")).expect("moved");
    drop(daemon);
    let _daemon = LoneDaemon::start(&place);
    let jobs = place.run(&["--json", "job", "list"]).json();
    assert_eq!(jobs[0]["failed_tasks"], 1, "{jobs}");
    let id = text_of(&jobs[0]["id"]);
    let described = place.run(&["--json", "job", "describe", &id]).json();
    let [failed] = list(&described["failed"]) else {
        panic!("{described}");
    };
    assert_eq!(failed["index"], 1);
    assert_contains(&text_of(&failed["exit"]), "`--send config-1`");
    let fetched = place.run(&["job", "get", &id]);
    assert_partial(&fetched, "`--send config-1`");
    assert_contains(&fetched.stderr, " --send PATH`");
    let repeated = place.run(&["exec", "--job", &id, "--task", "1"]);
    repeated.fails(1, &["`--send config-1`"]);

    fs::rename(place.path("away"), place.path("config-1")).expect("moved");
    place.file("config-0", "too late");
    let rerun = typed("job rerun {} --failed --send config-1", &[&id]);
    assert_eq!(place.ok(&rerun), "usual\ntuned\n");
}

#[test]
fn misses_count_towards_the_limit_on_failures() {
    let (place, _daemon) = place();
    place.file("config", "");
    let flags = "--range 0..100000 --max-failures 2";
    assert_partial(&run(&place, flags, "os.path.exists('config')"), "config");
    let jobs = place.run(&["--json", "job", "list"]).json();
    assert!(jobs[0]["done"].as_u64().expect("a number") < 1000, "{jobs}");
}

#[test]
fn a_reduce_program_is_judged_too() {
    let (place, _daemon) = place();
    let merge = "import os\nprint(os.path.exists('weights'))";
    place.file("merge.py", merge);
    let merged = |flags| run(&place, &format!("--reduce merge.py {flags}"), "print(1)");
    assert_eq!(merged("").succeeds(), "False\n");
    place.file("weights", "");
    let advice = "looked for \"weights\", which you have and did not send: add `--send weights`";
    merged("--quiet").fails(1, &[advice]);
    assert_eq!(merged("--send weights").succeeds(), "True\n");
    let of_ours = typed(
        "run builtin:wordcount -i merge.py --reduce merge.py --quiet",
        &[],
    );
    place.run(&of_ours).fails(1, &["`--send weights`"]);
}

#[test]
fn a_listing_has_the_hidden_names_or_fails() {
    let (place, _daemon) = place();
    place.file("project/task.py", SCRIPT);
    for path in ["a.txt", ".env", ".git/config", "data/b", "data/.note"] {
        place.file(&format!("project/{path}"), "secret");
    }
    let run =
        |flags: &str, code: &str| in_project(&place, &format!("run task.py {flags} -- {{}}"), code);
    for (code, printed) in [
        (
            "print(*sorted(os.listdir()))",
            ".env .git a.txt data task.py\n",
        ),
        ("print(*glob.glob('**/*.txt', recursive=True))", "a.txt\n"),
        (
            "print(os.path.getsize('.env'), os.path.isdir('.git'))",
            "6 True\n",
        ),
    ] {
        assert_eq!(run("--send .", code).succeeds(), printed);
        let tried = in_project(&place, "exec task.py --send . -- {}", code);
        assert_eq!(tried.succeeds(), printed);
    }
    for (flags, code, advice) in [
        ("--send a.txt --send data", "os.listdir()", "`--send .`"),
        ("--send .", "open('.env').read()", "`--send .env`"),
        ("--send .", "list(os.walk('.'))", "`--send .git`"),
        ("--send .", "open('/in/.env')", "beside its script"),
    ] {
        let failed = run(flags, code);
        assert_partial(&failed, advice);
    }
    let code = "print(open('.env').read())";
    assert_eq!(run("--send . --send .env", code).succeeds(), "secret\n");
    run("--send data --return data", "pass").succeeds();
    assert_eq!(read(&place, "project/data/.note"), "secret");
}

#[test]
fn a_listing_beside_the_script_is_judged_and_an_import_is_not() {
    let (place, _daemon) = place();
    for (path, text) in [
        ("task.py", &*format!("import kit.part\n{SCRIPT}")),
        ("plain.py", SCRIPT),
        ("kit/__init__.py", ""),
        ("kit/part.py", ""),
        ("kit/notes.txt", ""),
        ("a.csv", "1"),
        (".git/config", ""),
    ] {
        place.file(&format!("project/{path}"), text);
    }
    let run = |flags: &str, code: &str| in_project(&place, &format!("run {flags} -- {{}}"), code);
    let search = "print(*map(os.path.basename, glob.glob(os.path.dirname(__file__) + '/*.csv')))";
    let careful = "os.path.isdir(d := os.path.dirname(__file__)) and os.listdir(d)";
    let optional = "for n in 'abc':\n try: __import__(n * 9)\n except ImportError: pass\n";
    for code in [search, careful, &format!("{optional}{search}")] {
        assert_partial(&run("task.py", code), "beside its script");
        assert_partial(&run("plain.py", code), "`--send .`");
    }
    assert_eq!(run("task.py --send .", search).succeeds(), "a.csv\n");
    let with_input = run(
        "task.py --send . -i a.csv",
        &format!("{search} # {{input}}"),
    );
    assert_partial(&with_input, "only the sandbox has");
    for code in [
        "import importlib.metadata as m; list(m.distributions(name='absent'))",
        "os.listdir('/in')",
    ] {
        run("task.py", code).succeeds();
    }
}

#[test]
fn a_rerun_refuses_a_corrected_table() {
    let (place, _daemon) = place();
    place.file("runs.csv", "rate\n1\n");
    let id = run(&place, "--rows runs.csv --id-only", "print({rate})");
    let id = id.succeeds().trim();
    place.ok(&["job", "watch", id]);
    place.file("runs.csv", "rate\n2\n");
    let rerun = |flag| place.run(&["job", "rerun", id, flag]);
    rerun("--changed").fails(2, &["runs.csv has changed", "use `run`"]);
    assert_eq!(rerun("--unchanged").succeeds(), "1\n");
}

#[test]
fn what_a_local_run_would_not_notice_is_no_miss() {
    let (place, _daemon) = place();
    for path in ["data/a", "data/.DS_Store", "results/0", "results/1", "in/x"] {
        place.file(path, "same");
    }
    for (flags, code) in [
        ("", "os.path.exists('absent')"),
        (
            "--send data",
            "assert os.listdir('data') == ['.DS_Store', 'a']",
        ),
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
