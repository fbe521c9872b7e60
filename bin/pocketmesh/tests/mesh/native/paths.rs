//! Rows, sent paths and returned files, as a user has them. specs/guides/pipelines.md.

use super::{device::Device, pair};
use crate::program::{Ended, assert_contains};
use crate::rig::{LIMIT, poll};
use std::{
    fs,
    os::unix::fs::PermissionsExt,
    time::{Duration, UNIX_EPOCH},
};

fn read(device: &Device, path: &str) -> String {
    fs::read_to_string(device.place.path(path)).expect(path)
}

/// Makes files as the device's user.
fn make(device: &Device, script: &str) {
    let ended = device.program("sh").args(["-ec", script]).status();
    assert!(ended.expect("sh runs").success(), "{script}");
}

/// Runs a line of the shell as a task, from the folder `project`.
fn run_in_project(device: &Device, flags: &str, script: &str) -> Ended {
    let line = "cd project; ../pocketmesh --data-dir ../data run --native $0 -- sh -c \"$1\"";
    let mut shell = device.program("sh");
    let output = shell.args(["-c", line, flags, script]).output();
    output.expect("sh runs").into()
}

/// The paths below a folder, with their kinds, modes and contents.
fn state_of(device: &Device, folder: &str) -> String {
    let line = "cd $0; find . -printf '%p %y %m %l\\n' | sort; grep -r '' . | sort";
    let output = device.program("sh").args(["-c", line, folder]).output();
    Ended::from(output.expect("sh runs")).succeeds().to_owned()
}

#[test]
fn each_row_gets_its_own_files_and_its_cells_stay_text() {
    let (laptop, _server) = pair();
    make(&laptop, "mkdir in; echo 1 >in/a; echo 2 >'in/b c'");
    let line = "run --native --rows table --send in/{name} --return got/{name}.txt --env NOTE={note} \
                -- sh -c {} - {name} {note}";
    let script = r#"{ echo "$1"; cat "in/$1"; echo "$2"; echo "$NOTE"; } >"got/$1.txt""#;
    for table in [
        "name,note\na,007\nb c,\"$(id); {name} {index} \"\"é\"\"\"\n",
        "\u{feff}name;note\r\n\r\na;007\r\nb c;\"$(id); {name} {index} \"\"é\"\"\"\r\n;\r\n",
        "NAME, Note\na, 007\nb c, $(id); {name} {index} \"é\"\n",
        "name\tnote\na\t007\nb c\t$(id); {name} {index} \"é\"",
    ] {
        make(&laptop, "rm -rf got");
        laptop.place.file("table", table);
        laptop.ok(line, &[script]);
        assert_eq!(read(&laptop, "got/a.txt"), "a\n1\n007\n007\n");
        let note = "$(id); {name} {index} \"é\"";
        assert_eq!(
            read(&laptop, "got/b c.txt"),
            format!("b c\n2\n{note}\n{note}\n")
        );
    }
}

#[test]
fn the_stem_of_an_input_names_what_its_task_gets_and_returns() {
    let device = Device::allowed();
    make(
        &device,
        "mkdir in; echo 1 >in/a.x; echo 2 >in/b.x; echo A >a.y; echo B >b.y",
    );
    let line = "run --native -i in --send {input.stem}.y --return got/{input.stem} -- sh -c {}";
    device.ok(line, &["cat - {input.stem}.y >got/{input.stem}"]);
    assert_eq!(
        read(&device, "got/a") + &read(&device, "got/b"),
        "1\nA\n2\nB\n"
    );
    let said = device.fails("run --native -i in --return got/{stem} -- true", &[]);
    assert_contains(&said, "write {input.stem}");
}

#[test]
fn a_table_or_a_path_that_cannot_work_is_refused_before_any_task_runs() {
    let device = Device::allowed();
    make(
        &device,
        "ln -s nowhere elsewhere; mkdir old; echo 1 >old/log; ln -s old/log link",
    );
    for (table, flags, said) in [
        ("a,b\n1\n", "-- true", "line 2"),
        ("a,a\n1,2\n", "-- true", "two columns"),
        ("a,b\n", "-- true", "no row"),
        (
            "Sales\na,b\n1,2\n",
            "-- echo {a}",
            "line 1 seems to be a title",
        ),
        (
            "a,b\n,1\n",
            "--send in/{a} -- true",
            "table:2: the cell for {a} is empty",
        ),
        ("a,b\n ,1\n", "--return {a}.txt -- true", "is empty"),
        ("a,b\n,1\n", "-- ls in/{a}", "is empty"),
        ("a\n1\n", "-- touch {b}.txt", "no column `b`"),
        ("a\n1\n", "-- echo {b}", "no column `b`"),
        ("index\n1\n", "-- echo {index}", "rename that column"),
        ("a\nx&y\n", "-- sh -c echo={a}", "--env"),
        ("a\nmissing\n", "--send {a} -- true", "missing"),
        (
            "a\n../up\n",
            "--return {a} -- true",
            "below the working folder",
        ),
        (
            "a\n/tmp/x\n",
            "--return {a} -- true",
            "below the working folder",
        ),
        ("a\nx\n", "--return elsewhere/{a} -- true", "is no folder"),
        (
            "a\nnew\nold\n",
            "--return {a}/log -- true",
            "add `--send old/log`",
        ),
        ("a\nold\n", "--return {a} -- true", "add `--send old`"),
        (
            "a\nlink\n",
            "--send old --return {a} -- true",
            "link to a file",
        ),
        ("a\nx\nx\n", "--return {a} -- true", "would both return"),
        ("a\nx\n", "--send data -- true", "private data folder"),
    ] {
        device.place.file("table", table);
        let line = format!("run --native --rows table {flags}");
        assert_contains(&device.fails(&line, &[]), said);
    }
    assert_eq!(device.json("native log"), serde_json::json!([]));
}

#[test]
fn every_device_sees_only_the_hidden_files_that_are_named_or_needed() {
    let device = Device::allowed();
    let (laptop, _server) = pair();
    for owner in [&device, &laptop] {
        make(
            owner,
            "mkdir -p in/.git in/z; for name in a .env .named .git/x z/.zarray; do echo 1 >in/$name; done",
        );
        for (flags, read) in [
            ("--send in", "in/a in/z/.zarray"),
            ("--send in --send in/.named", "in/.named"),
            ("--send in/.", "in/.env in/.git/x"),
        ] {
            owner.ok(&format!("run --native {flags} -- grep -q 1 {read}"), &[]);
        }
        let said = owner.fails("run --native --send in -- sh -c {}", &["cat in/.env; true"]);
        assert_contains(&said, "in/.env\", which was not sent");
    }
}

#[test]
fn new_files_join_a_sent_working_folder_and_none_is_lost() {
    let (laptop, _server) = pair();
    make(&laptop, "mkdir project; echo 1 >project/a");
    let run = |flags: &str, script| run_in_project(&laptop, &format!("--send . {flags}"), script);
    let ended = run(
        "--quiet",
        "mkdir new; cat a | tee new/copy .profile conftest.py; pwd >where",
    );
    ended.succeeds();
    assert_contains(&ended.stderr, "the tasks left 2 files");
    assert_eq!(read(&laptop, "project/new/copy"), "1\n");
    let project = laptop.place.path("project");
    assert_eq!(
        read(&laptop, "project/where").trim(),
        project.display().to_string()
    );
    assert_eq!(fs::read_dir(project).expect("listed").count(), 3);

    for (flags, said) in [("--range 0..2", "that path is taken"), ("", "--return log")] {
        let ended = run(flags, "echo line >>log");
        assert_ne!(ended.code, 0);
        assert_contains(&ended.stderr, said);
        assert_eq!(read(&laptop, "project/log"), "line\n");
    }
}

#[test]
fn removals_renames_modes_and_empty_folders_return_as_a_local_run_leaves_them() {
    let (laptop, _server) = pair();
    let files = "rm -rf project local; mkdir -p project/d; cd project; echo 0 >gone; cd d
        mkdir -p tree/deep anew/deep flat moved; ln -s a link
        for name in a b c e shared .hidden tree/deep/a anew/a anew/deep/a flat/a moved/a; do
            echo $name >$name
        done
        chmod 664 shared; cp -a .. ../../local";
    let script = "set -e; rm gone; cd d; rm -r a link .hidden tree anew flat e; mv b renamed
        mkdir -p anew/deep e empty; echo 1 | tee anew/deep/b flat e/a >>shared; mv moved there
        chmod 775 c; mkdir -m 700 private; chmod 750 .";
    let adding = format!(
        "{script}; cd ..; mkdir -m 700 new; mkdir -p new/a/b; echo 1 >new/c; chmod 660 new/c"
    );
    for (sent, script) in [("--send d --send gone", script), ("--send .", &adding)] {
        make(&laptop, files);
        make(&laptop, &format!("cd local; {script}"));
        let flags = format!("{sent} --return d --return gone");
        let ended = run_in_project(&laptop, &flags, script);
        ended.succeeds();
        assert_contains(&ended.stderr, "removed 15 files");
        assert_eq!(state_of(&laptop, "project"), state_of(&laptop, "local"));
    }
}

#[test]
fn no_removal_loses_a_later_change_or_a_file_that_has_moved() {
    let device = Device::allowed();
    for sent in ["d", "."] {
        make(
            &device,
            "rm -rf project other; mkdir -p project/d/grown project/d/linked
             cd project/d; echo 1 | tee edited same grown/a linked/a",
        );
        let flags = format!("--id-only --send {sent} --return d");
        let ended = run_in_project(&device, &flags, "rm -r d/*");
        let job = ended.succeeds().trim();
        poll(LIMIT, "the job ends", || {
            device.json(&format!("job describe {job}"))["summary"]["state"] == "complete"
        });
        make(
            &device,
            "cd project/d; echo 2 | tee edited grown/b; mv linked ../../other; ln -s ../../other linked",
        );
        let said = device.fails("job get {}", &[job]);
        assert_contains(&said, "kept \"d/edited\", which a task has removed");
        assert_contains(&said, "kept \"d/grown\"");
        let kept = ["project/d/edited", "project/d/grown/b", "other/a"];
        assert_eq!(kept.map(|path| read(&device, path)), ["2\n", "2\n", "1\n"]);
        for path in ["project/d/same", "project/d/grown/a"] {
            assert!(!device.place.path(path).exists(), "{path}");
        }

        make(&device, "echo 1 >project/d/same");
        assert_contains(&device.fails("job get {}", &[job]), "kept \"d/same\"");

        // No hidden file returns unnamed, so its old name stays.
        make(&device, "rm project/d/linked");
        let flags = format!("--send {sent} --return d");
        for (script, said) in [
            ("mv d/edited .moved", "name that with `--return`"),
            (
                "gzip <d/edited >.moved; rm d/edited",
                "name that with `--return`",
            ),
            ("mv d/edited ~", "may have moved \"d/edited\""),
        ] {
            let ended = run_in_project(&device, &flags, script);
            assert_ne!(ended.code, 0);
            assert_contains(&ended.stderr, said);
            assert_eq!(read(&device, "project/d/edited"), "2\n");
        }
    }
}

#[test]
fn a_folder_that_would_arrive_incomplete_is_refused() {
    let device = Device::allowed();
    for (script, said) in [
        ("touch other; ln -s ../other in/link", "would lead nowhere"),
        ("touch in/.key; ln -s .key in/link", "would lead nowhere"),
        ("mkfifo in/pipe", "neither a file nor a folder"),
        ("touch 'in/a\tb'", "rename it"),
    ] {
        make(&device, &format!("rm -rf in; mkdir in; {script}"));
        assert_contains(&device.fails("run --native --send in -- true", &[]), said);
    }
}

#[test]
fn only_the_named_paths_of_a_task_that_succeeds_are_written() {
    let (laptop, _server) = pair();
    let script =
        "cd {index} 2>/dev/null || { mkdir {index}; cd {index}; }; echo new | tee file ../secret
                  chmod 4751 file; mkdir empty; ln -s file near; exit {index}";
    let line = "run --native --id-only --range 0..2 --return {index} -- sh -c {}";
    let job = laptop.ok(line, &[script]);
    make(&laptop, "mkdir 0 1; echo old | tee 0/kept 1/file secret");
    assert_contains(
        &laptop.fails("job watch {}", &[job.trim()]),
        "task 1: exit code 1 on server",
    );
    let texts = ["0/near", "0/kept", "1/file", "secret"].map(|path| read(&laptop, path));
    assert_eq!(texts, ["new\n", "old\n", "old\n", "old\n"]);
    let about = |path| laptop.place.path(path).metadata().expect(path);
    assert_eq!(about("0/file").permissions().mode() & 0o7700, 0o700);
    assert!(about("0/empty").is_dir());

    for target in ["../secret", "/etc/passwd", "../0/../secret"] {
        let script = format!("mkdir links; ln -s {target} links/out");
        let said = laptop.fails("run --native --return links -- sh -c {}", &[&script]);
        assert_contains(&said, "left out the link");
        assert!(laptop.place.path("links/out").symlink_metadata().is_err());
    }
}

#[test]
fn returned_files_keep_their_times_also_behind_a_link_to_another_disk() {
    let device = Device::allowed();
    let disk = tempfile::tempdir_in("/dev/shm").expect("a folder");
    fs::set_permissions(disk.path(), fs::Permissions::from_mode(0o777)).expect("opened");
    make(&device, &format!("ln -s {} far", disk.path().display()));
    let script = "touch -d @1000.5 near far/data; touch -d @2000 far/index; touch -d tomorrow late";
    let line = "run --native --return near --return far/data --return far/index --return late \
                -- sh -c {}";
    device.ok(line, &[script]);
    let time = |path| {
        let about = device.place.path(path).metadata().expect(path);
        about.modified().expect("a time")
    };
    let times = [1_000_500, 1_000_500, 2_000_000].map(|ms| UNIX_EPOCH + Duration::from_millis(ms));
    assert_eq!(["near", "far/data", "far/index"].map(time), times);
    assert!(time("late").elapsed().is_ok() && disk.path().join("index").exists());
}

#[test]
fn no_later_fetch_replaces_what_the_owner_has_changed() {
    let device = Device::allowed();
    let line = "run --native --id-only --range 0..2 --return {index} -- sh -c {}";
    let job = device.ok(
        line,
        &["echo new >{index}; [ {index} = 0 ] || [ -n \"$FIXED\" ]"],
    );
    device.fails("job watch {}", &[job.trim()]);
    make(&device, "echo edited >old; touch -d @1000 old; mv old 0");
    for line in ["job get {}", "job rerun {} --failed --env FIXED=1"] {
        assert_contains(&device.fails(line, &[job.trim()]), "kept \"0\"");
    }
    assert_eq!(
        ["0", "1"].map(|path| read(&device, path)),
        ["edited\n", "new\n"]
    );
}

#[test]
fn a_rerun_mixes_results_of_old_and_new_sent_files_only_on_request() {
    let device = Device::allowed();
    make(&device, "mkdir project; echo old >project/0");
    let line = "run --native --id-only --range 0..2 --send project -- cat project/{index}";
    let job = device.ok(line, &[]);
    device.fails("job watch {}", &[job.trim()]);
    make(&device, "echo new | tee project/0 project/1");
    let said = device.fails("job rerun {} --failed", &[job.trim()]);
    assert_contains(&said, "sent files have changed since the job began");
    let mixed = device.ok("job rerun {} --failed --changed", &[job.trim()]);
    assert_eq!(mixed, "old\nnew\n");
    assert_eq!(device.ok("job rerun {}", &[job.trim()]), "new\nnew\n");
}

#[test]
fn a_disk_without_room_for_a_returned_file_keeps_the_old_ones() {
    let device = Device::allowed();
    make(&device, "echo old | tee a b");
    let line = "run --native --id-only --send a --send b --return a --return b -- sh -c {}";
    let job = device.ok(line, &["echo new >a; head -c 1M /dev/zero >b"]);
    // Writing fails at this limit as it does on a full disk.
    let script =
        format!("trap '' XFSZ; ulimit -f 100; ./pocketmesh --data-dir data job watch {job}");
    let limited = device.program("sh").args(["-c", &script]).output();
    let said = String::from_utf8(limited.expect("sh runs").stderr).expect("text");
    assert_contains(&said, "the result is still with the daemon");
    assert_eq!(["a", "b"].map(|path| read(&device, path)), ["old\n"; 2]);
    device.ok("job get {}", &[job.trim()]);
    assert_eq!(read(&device, "a"), "new\n");
}

#[test]
fn an_input_folder_with_many_files_is_sent() {
    let (laptop, _server) = pair();
    make(&laptop, "mkdir many; cd many; seq 4100 | xargs touch");
    let counted = laptop.ok(
        "run --native -i many:in -- sh -c {}",
        &["find in -type f | wc -l"],
    );
    assert_eq!(counted, "4100\n");
}
