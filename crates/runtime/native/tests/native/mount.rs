//! A task in its owner's folder: what it sees, misses and changes. specs/protocol/sent.md.

use crate::{
    device::{Memory, PATIENCE, python, wait_until},
    sent::{Lab, shell},
};
use pocketmesh_native::{Blobs, Lane, Task, can_mount};
use pocketmesh_types::{BlobId, Exit, Hash, JobId};
use serde_json::{Value, json};
use std::{
    fs,
    io::{Read, Write},
    thread,
    time::Duration,
};

/// The paths that a task returns, which must succeed.
fn files_of(lab: &Lab, task: Task) -> Vec<String> {
    let ended = lab.ben.end_of(task).unwrap();
    assert_eq!(ended.outcome.exit, Exit::Code(0), "{ended:?}");
    let files = Memory.folder(ended.outcome.files).unwrap();
    files.entries().keys().cloned().collect()
}

pub fn a_task_sees_what_a_local_run_sees() {
    let lab = Lab::new(
        "mkdir -p reads/deep empty; seq 900000 >reads/a.fa; echo b >'reads/deep/b c.fa'
         ln -s reads/a.fa link; cp /bin/echo tool; touch .keep",
    );
    assert_eq!(can_mount(&lab.ben.path("lent/data")), Ok(()));
    let look =
        "pwd; realpath link reads/*; ls -A; cat .keep; ./tool ran; cksum link; tail -n 1 link
                find reads empty -type f -printf '%p %m %s %T@\\n' -o -print | sort";
    let local = shell(&lab.ana, look);
    for device in [&lab.ben, &lab.ana] {
        assert_eq!(device.run(lab.task(&["."], look)).unwrap(), local);
    }

    let mapped = python(
        "import fcntl, mmap; file = open('reads/a.fa'); fcntl.flock(file, fcntl.LOCK_SH)\n\
         print(mmap.mmap(file.fileno(), 0, prot=mmap.PROT_READ)[-7:])",
    );
    let look = format!("grep -rc 1 reads | sort; tar c reads | tar xO | sort | cksum; {mapped}");
    let there = lab.ben.run(lab.task(&["."], &look));
    assert_eq!(there.unwrap(), shell(&lab.ana, &look));

    // A named link stays one, and brings its target along.
    let look = "realpath link; stat -c %F link; cksum link";
    let there = lab.ben.run(lab.task(&["link"], look));
    assert_eq!(there.unwrap(), shell(&lab.ana, look));
}

pub fn a_task_starts_while_the_device_mounts_a_disk() {
    let lab = Lab::new("mkdir stick; echo 1 >a");
    let task = lab.task(&["."], "cat a");
    let stick = format!("{}\n", lab.ana.path("stick").display());
    thread::scope(|scope| {
        // Fewer mounts than a cell has attempts.
        scope.spawn(|| {
            for _ in 0..6 {
                thread::park_timeout(Duration::from_millis(15));
                fs::write("mounts", &stick).unwrap();
            }
        });
        assert_eq!(lab.ben.run(task).unwrap(), "1\n");
    });
}

pub fn only_what_a_task_reads_crosses_the_line_and_only_once() {
    let lab =
        Lab::new("mkdir data; truncate -s 20G data/huge; head -c 10M /dev/urandom >data/part");
    // A file that was just written is not cached, because it could change unnoticed.
    let part = lab.ana.path("data/part");
    wait_until(|| {
        part.metadata()
            .unwrap()
            .modified()
            .unwrap()
            .elapsed()
            .unwrap()
            .as_secs()
            > 2
    });
    let look = "head -c 10 data/huge | cksum; cksum data/part";
    for (sent, crossing) in [("data", 11 << 20..12 << 20), (".", 0..64 << 10)] {
        let there = lab.ben.run(lab.task(&[sent], look));
        assert_eq!(there.unwrap(), shell(&lab.ana, look));
        let bytes = lab.served_by(&lab.ana);
        assert!(crossing.contains(&bytes), "{sent}: {bytes}");
    }
    shell(&lab.ana, "echo changed | dd of=data/part conv=notrunc 2>&1");
    let mut task = lab.task(&["."], look);
    task.setup.confinement.as_mut().unwrap().disk = 3 << 20;
    assert_eq!(lab.ben.run(task).unwrap(), shell(&lab.ana, look));
    assert!(lab.ben.runner.folders().bytes_of(lab.ana.id).unwrap() <= 3 << 20);
}

pub fn tasks_that_share_a_mount_notice_nothing_of_each_other() {
    let lab = Lab::new("mkdir work; echo 1 | tee work/a other");
    let task = |line: &str| {
        let mut task = lab.task(&["work"], line);
        task.job = JobId(Hash::of(b"one job"));
        task
    };
    // Each cell has a scratch of its own. A busy device can take too long to share one.
    let cell = || {
        lab.ben
            .run(task("grep ' /tmp ' /proc/self/mountinfo"))
            .unwrap()
    };
    wait_until(|| cell() == cell());

    let look = "ls -A work; cat work/a; stat -c %a work/a";
    for earlier in [
        "true",
        "touch work/new",
        "rm work/a",
        "chmod 600 work/a",
        "cat other",
    ] {
        let _ = lab.ben.run(task(earlier));
        assert_eq!(
            lab.ben.run(task(look)),
            Ok(shell(&lab.ana, look)),
            "{earlier}"
        );
        lab.ben.assert_fails(task("cat other || true"), "--send");
    }
}

pub fn a_whole_cached_file_is_read_from_the_disk_while_it_is_the_owners() {
    let lab = Lab::new(
        "mkdir -p data/old; cd data; head -c 4M /dev/urandom | tee same changed gone old/a >swapped
         chmod 750 . same; touch -d 2020-01-01 same",
    );
    let newest = lab.ana.path("data/swapped").metadata().unwrap();
    wait_until(|| newest.modified().unwrap().elapsed().unwrap().as_secs() > 2);
    let look = "find data -printf '%p %y %m %T@\\n' | sort; find data -type f | sort | xargs cksum
                ls data/gone data/old/a 2>&1 | cat";
    let assert_same = || {
        let there = lab.ben.run(lab.task(&["."], look));
        assert_eq!(there.unwrap(), shell(&lab.ana, look));
    };
    assert_same();
    // The daemon's own files have one name each.
    let links = lab.task(&["."], "stat -c %h data/same data/old/a");
    assert_eq!(lab.ben.run(links).unwrap(), "2\n2\n");
    assert_same();

    let append = lab.returning(&["."], &["data/same"], "echo >>data/same; wc -c <data/same");
    assert_eq!(lab.ben.run(append).unwrap(), "4194305\n");
    lab.ben
        .assert_fails(lab.task(&["."], "echo >>data/same"), "would be lost");
    shell(
        &lab.ana,
        "cd data; echo new | dd of=changed conv=notrunc 2>&1; rm -r gone old swapped; mkdir swapped",
    );
    assert_same();
}

pub fn named_files_and_software_travel_ahead_of_a_working_folder() {
    let lab = Lab::new("mkdir -p env/conda-meta; truncate -s 257M env/large; echo 1 >input");
    let task = lab.task(&[".", "env", "input"], "true");
    let sent = task.setup.native.sent.iter();
    let ahead = sent.filter(|sent| sent.on_demand.is_none());
    let paths = Vec::from_iter(ahead.flat_map(|sent| &sent.paths));
    assert_eq!(paths, ["env", "input"]);
}

pub fn a_miss_fails_the_task_whatever_its_exit_code() {
    let lab = Lab::new(
        "mkdir -p in/.git refs big out; echo 1 | tee out/a out/b in/a in/.env in/.git/HEAD refs/a refs/b other .env
         truncate -s 1G big/file; ln -s ../refs big/refs; echo 'import json' >tool.py",
    );
    let glob = python("import glob; glob.glob('refs/*')");
    for (sent, line, missed) in [
        ("in", "cat other", "other"),
        ("in", "test -e other", "other"),
        ("refs/a", "cat refs/*", "refs"),
        ("out/a", "cat out/*", "out"),
        ("refs/a", &glob, "refs"),
        ("big", "cat big/refs/*", "refs"),
        ("in", "grep 1 in/.env", "in/.env"),
        ("in", "find in", "in/.git"),
        (".", "cat .env", ".env"),
        ("in", "cat in/.git/HEAD", "in/.git"),
        (".", "cat in/.git/HEAD", "in/.git"),
    ] {
        let advice = format!("add `--send {}`", lab.ana.path(missed).display());
        for device in [&lab.ben, &lab.ana] {
            device.assert_fails(lab.task(&[sent], &format!("{line} || true")), &advice);
        }
    }
    // That is the home folder.
    for device in [&lab.ben, &lab.ana] {
        device.assert_fails(lab.task(&["."], "ls .."), "cannot be sent");
    }
    for (sent, line) in [
        (&["in"][..], "test ! -e absent && ls -A in"),
        (&["refs/a", "refs/b"], "cat refs/*"),
        (&["tool.py"], "python3 tool.py"),
        (&[".", ".env"], "cat .env; test ! -e in/.git/absent"),
        (&[".", "in/.git"], "cat in/.git/HEAD"),
        (&["./."], "cat .env in/.git/HEAD"),
    ] {
        assert_eq!(lab.ben.run(lab.task(sent, line)), Ok(shell(&lab.ana, line)));
    }
}

pub fn python_misses_what_it_lists_or_imports_and_nothing_else() {
    let lab = Lab::new(
        "mkdir csv json __pycache__; touch a.csv b.csv ours.py json/__init__.py
         echo 'import csv, importlib.metadata as m; m.entry_points()' >tool.py",
    );
    let task = |line: &str| lab.task(&["tool.py", "a.csv"], &format!("{line} || true"));
    for (line, missed) in [
        ("python3 -c 'import os; os.listdir()'", ""),
        ("python3 -c 'import glob; glob.glob(\"*.csv\")'", ""),
        ("python3 -c 'import ours'", "/ours.py"),
        ("python3 -c 'import json'", "/json"),
        ("python3 -E tool.py", ""),
    ] {
        let folder = lab.ana.path("").components().as_path().to_owned();
        let advice = format!("add `--send {}{missed}`", folder.display());
        lab.ben.assert_fails(task(line), &advice);
    }
    // A new file makes Python list the folder again.
    let line = "python3 -c 'import tool, os, sys; open(\"new\", \"w\"); import fractions
print(sys.path, sys.modules[\"sitecustomize\"].__file__)'";
    let there = lab.ben.run(lab.task(&["tool.py"], line)).unwrap();
    assert_eq!(there, shell(&lab.ana, line));
}

pub fn an_editable_install_names_the_folder_that_it_lacks() {
    let lab = Lab::new(
        "python3 -m venv --without-pip .venv; mkdir src; echo 'print(7)' >src/ours.py
         echo $PWD/src >$(echo .venv/lib/*/site-packages)/ours.pth",
    );
    let line = "python -c 'import ours'";
    let advice = format!("--send {}`", lab.ana.path("src").display());
    lab.ben.assert_fails(lab.task(&[".venv"], line), &advice);
    for device in [&lab.ben, &lab.ana] {
        assert_eq!(
            device.run(lab.task(&[".venv", "src"], line)).unwrap(),
            "7\n"
        );
    }
}

pub fn a_change_returns_or_fails_the_task() {
    let lab =
        Lab::new("mkdir -p work/in disk; echo 1 | tee work/in/a work/log; ln -s disk results");
    shell(
        &lab.ana,
        &python("import sqlite3; sqlite3.connect('work/db').execute('create table t(a)')"),
    );
    let select = python("import sqlite3; sqlite3.connect('work/db').execute('select * from t')");
    for sent in ["work", "."] {
        for (line, said) in [
            ("echo 2 >>work/log", "--return work/log"),
            ("echo 2 >work/log", "--return work/log"),
            ("rm work/log", "deleted"),
            ("mv work/log work/moved", "deleted"),
            ("rm -r work/in; mkdir work/in", "--return work/in`"),
            ("chmod +x work/log", "changed the mode of"),
            ("chmod 700 work/in", "--return work/in`"),
            ("touch ../beside", "only paths below the working folder"),
        ] {
            lab.ben.assert_fails(lab.task(&[sent], line), said);
        }
        for line in ["touch work/log", &select] {
            assert!(files_of(&lab, lab.task(&[sent], line)).is_empty(), "{line}");
        }
        let line = "echo 2 >>work/log; echo 3 >results/a; echo 4 >out/b";
        let task = lab.returning(&[sent], &["work/log", "work/in", "results/a"], line);
        assert_eq!(files_of(&lab, task), ["b", "results/a", "work/log"]);
    }
    let line = "mkdir kept; echo 1 >kept/a; chmod 555 kept";
    assert_eq!(files_of(&lab, lab.task(&["work"], line)), ["kept/a"]);
    let line = "touch new; mkdir work/empty";
    assert_eq!(
        files_of(&lab, lab.task(&["work"], line)),
        ["new", "work/empty"]
    );
    assert_eq!(
        files_of(&lab, lab.task(&["."], "touch new")),
        [".pocketmesh-added/new"]
    );

    // A deleted file that is still open takes disk, not memory.
    let line = "exec 3>big; rm big; head -c 80M /dev/zero >&3; sleep 1";
    let mut task = lab.task(&["."], line);
    task.memory = Some(40 << 20);
    lab.ben.run(task).unwrap();
}

pub fn a_returned_file_that_was_not_sent_can_only_be_replaced() {
    let lab = Lab::new("mkdir -p results/deep; echo 1 | tee sent log results/deep/log");
    for device in [&lab.ben, &lab.ana] {
        let task = |line| lab.returning(&["sent"], &["log", "results"], line);
        for (line, said) in [
            ("echo 2 >>log", "log\", which was not sent"),
            ("cat results/deep/log; echo 2 >log", "deep/log\", which"),
            ("test -e log || echo 2 >log", "has not written \"log\""),
        ] {
            device.assert_fails(task(line), said);
        }
        let line = "find results -type f -size +0; echo 2 >log; cat log";
        assert_eq!(device.run(task(line)).unwrap(), "results/deep/log\n2\n");
    }
}

pub fn a_failed_fetch_leaves_no_result_and_no_process() {
    let lab = Lab::new("head -c 3M /dev/urandom >large");
    let is_fetching = || lab.network.served.lock().get(&lab.ana.id) > Some(&(1 << 20));
    let outage = lab.network.outage.lock();
    lab.ben
        .runner
        .submit(1, Lane::Members, lab.task(&["."], "cat large | wc -c"));
    wait_until(is_fetching);
    shell(&lab.ana, "echo >>large");
    drop(outage);
    let (_, ended) = lab.ben.done.recv_timeout(PATIENCE).unwrap();
    assert!(
        ended
            .unwrap_err()
            .to_string()
            .contains("large\" has changed")
    );

    lab.served_by(&lab.ana);
    let _outage = lab.network.outage.lock();
    lab.ben
        .runner
        .submit(2, Lane::Members, lab.task(&["."], "cat large"));
    wait_until(is_fetching);
    lab.ben.runner.cancel(2);
    let cells = lab.ben.path("lent/data/native/confined");
    wait_until(|| !lab.ben.runner.is_busy() && fs::read_dir(&cells).unwrap().count() == 0);
    assert!(lab.ben.done.try_recv().is_err());
}

pub fn a_failed_listing_leaves_no_result() {
    let lab = Lab::new("head -c 3M /dev/urandom >large; mkdir reads; touch reads/a reads/b");
    let outage = lab.network.outage.lock();
    let task = lab.task(&["."], "ls; cksum large; echo reads/*");
    lab.ben.runner.submit(1, Lane::Members, task);
    wait_until(|| lab.network.served.lock().get(&lab.ana.id) > Some(&(64 << 10)));
    shell(&lab.ana, "mv reads moved");
    drop(outage);
    let (_, ended) = lab.ben.done.recv_timeout(PATIENCE).unwrap();
    let said = ended.unwrap_err().to_string();
    assert!(said.contains("reads\" has changed"), "{said}");
}

/// Waits idly for the two minutes that a lender gives its borrower.
pub fn a_borrower_that_stops_in_mid_read_leaves_no_result_and_no_process() {
    let lab = Lab::new("head -c 8M /dev/urandom >large");
    let outage = lab.network.outage.lock();
    let task = lab.task(&["."], "sleep 611 & cat large | wc -c");
    lab.ben.runner.submit(1, Lane::Members, task);
    wait_until(|| lab.network.served.lock().get(&lab.ana.id) > Some(&(64 << 10)));
    // From here on, she hangs up on each question.
    lab.network.leases.lock().clear();
    drop(outage);
    let (_, ended) = lab.ben.done.recv_timeout(4 * PATIENCE).unwrap();
    let said = ended.unwrap_err().to_string();
    assert!(said.contains("cannot get the sent files"), "{said}");
    let is_sleeping = |process: fs::DirEntry| {
        fs::read(process.path().join("cmdline")).is_ok_and(|line| line == b"sleep\x00611\0")
    };
    wait_until(|| !fs::read_dir("/proc").unwrap().flatten().any(is_sleeping));
}

pub fn a_resident_process_returns_the_files_of_each_task() {
    let lab = Lab::new("echo 1 >sent");
    let line = "while [ $(head -c 8 | wc -c) = 8 ]; do cat sent >>out/a; head -c 8 /dev/zero; done";
    for _ in 0..2 {
        let mut task = lab.task(&["sent"], line);
        task.setup.native.resident = true;
        assert_eq!(files_of(&lab, task), ["a"]);
    }
}

pub fn a_lender_gets_only_what_is_granted_and_only_during_its_lease() {
    let lab = Lab::new(
        "mkdir -p work/.git work/conda-meta private; echo 1 | tee work/a work/.env private/key
         ln -s ../private work/folder; ln -s ../private/key work/file; ln -s secret work/.link",
    );
    let mut native = lab.task(&["private"], "true").setup.native;
    native.working_folder = lab.ana.path("work").display().to_string();
    native.sent[0].paths = vec![".".into()];
    let folders = lab.ana.runner.folders();
    folders.index(&mut native, &[], &[]).unwrap();
    let work = native.sent[0].on_demand.clone().unwrap();
    let grant = BlobId::of(
        json!([native.layout, [[work, false]]])
            .to_string()
            .as_bytes(),
    );
    *lab.network.leases.lock() = [(Default::default(), native)].into();

    let hello = json!({ "owner": lab.ana.id, "list": grant, "has_question": true });
    let ask_after = |question: Value, meanwhile: &dyn Fn()| {
        let mut ours = lab.network.connect(lab.ben.id, lab.ana.id).unwrap();
        for message in [&hello, &question].map(Value::to_string) {
            let len = (message.len() as u32).to_le_bytes();
            // The owner may have hung up.
            let _ = ours.write_all(&[&len, message.as_bytes()].concat());
            meanwhile();
        }
        let mut answer = Vec::new();
        let _ = ours.read_to_end(&mut answer);
        String::from_utf8_lossy(answer.get(4..).unwrap_or_default()).into_owned()
    };
    let ask = |question| ask_after(question, &|| {});
    let list = |path: &str| json!({ "List": format!("{work}{path}") });
    let listing: Value = serde_json::from_str(&ask(list(""))).unwrap();
    let kind = |name: &str| &listing["Entries"][name]["kind"];
    assert_eq!(
        [kind(".env"), kind(".link")],
        [&json!({ "File": null }), &json!({ "Link": null })]
    );
    let version = &kind("a")["File"]["id"];
    let read = |path: &str| {
        let place = format!("{work}{path}");
        json!({ "Read": { "place": place, "version": version, "offset": 0, "len": 2 } })
    };
    assert!(ask(read("/a")).ends_with("1\n"));
    for path in [
        "/.env",
        "/.git",
        "/..",
        "/../private",
        "/../private/key",
        "/./.env",
        "x",
    ] {
        assert_eq!(
            [ask(list(path)), ask(read(path))],
            ["\"Refused\""; 2],
            "{path}"
        );
    }
    for path in ["/folder", "/folder/key", "/file"] {
        assert_eq!(
            [ask(list(path)), ask(read(path))],
            ["\"Changed\""; 2],
            "{path}"
        );
    }

    // Misses tell that a path exists, but not for long.
    let guess = |number: u8| {
        let place = format!("{work}/../private");
        ask(json!({ "Misses": [{ "place": place, "seen": [Hash::of(&[number])] }] }))
    };
    assert_eq!(
        (0..100)
            .filter(|&number| guess(number).contains("Miss"))
            .count(),
        64
    );

    assert_eq!(
        ask_after(read("/a"), &|| lab.network.leases.lock().clear()),
        ""
    );
}
