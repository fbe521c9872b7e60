//! The folders that a borrower sends, and the files that return. specs/protocol/sent.md.

use crate::device::{Device, Memory, Network, wait_until};
use pocketmesh_native::{Blobs, Lane, Task, loans::Loan, sent::lists_of};
use pocketmesh_types::{BlobId, Hash, JobId, Native, Output, PeerId, Sent};
use serde_json::json;
use std::{
    env, fs,
    io::{Read, Write},
    os::unix::net::UnixStream,
    path::{Path, PathBuf},
    process::Command,
    sync::Arc,
};

/// ana borrows from ben.
pub struct Lab {
    pub network: Arc<Network>,
    pub ana: Device,
    pub ben: Device,
}

impl Lab {
    /// A line of the shell makes ana's files.
    pub fn new(line: &str) -> Self {
        let network = Arc::default();
        let [ana, ben] =
            [1, 2].map(|number| Device::in_network(&network, number, &env::temp_dir()));
        shell(&ana, line);
        Self { network, ana, ben }
    }

    /// A task of ana's for ben, which sends these paths.
    pub fn task(&self, paths: &[&str], line: &str) -> Task {
        self.task_of(&self.ana, paths, line)
    }

    /// The same, which returns these paths.
    pub fn returning(&self, paths: &[&str], returns: &[&str], line: &str) -> Task {
        let mut task = self.task(paths, line);
        task.setup.native.returns = returns.iter().map(|&path| path.into()).collect();
        let folders = self.ana.runner.folders();
        folders.index(&mut task.setup.native, &[], &[]).unwrap();
        self.lease(&task.setup.native);
        task
    }

    fn lease(&self, native: &Native) {
        let id = JobId(Hash::of(format!("{native:?}").as_bytes()));
        self.network.leases.lock().insert(id, native.clone());
    }

    fn task_of(&self, owner: &Device, paths: &[&str], line: &str) -> Task {
        let mut native = Native {
            working_folder: owner.path("").display().to_string(),
            sent: vec![Sent {
                paths: paths.iter().map(|&path| path.into()).collect(),
                ..Sent::default()
            }],
            ..Native::default()
        };
        owner.runner.folders().index(&mut native, &[], &[]).unwrap();
        self.lease(&native);
        // `$ROOT` is the owner's folder.
        let mut task = owner.task(line, Some(Loan::default()));
        task.job = JobId(Hash::of(line.as_bytes()));
        task.setup.requester = owner.id;
        task.setup.native = native;
        task.folder_bytes_max = u64::MAX;
        task
    }

    /// The same with a list that no honest daemon would write.
    fn forged(&self, path: &str, line: &str, forge: impl Fn(String) -> String) -> Task {
        let mut task = self.task(&[path], line);
        let place = |id: BlobId| self.ana.path(&format!("lent/data/native/sent/{id}"));
        let sent = &mut task.setup.native.sent[0];
        let text = forge(fs::read_to_string(place(sent.list.id)).unwrap());
        sent.list = Output::of(text.as_bytes());
        fs::write(place(sent.list.id), text).unwrap();
        self.lease(&task.setup.native);
        task
    }

    /// The bytes that a device has served since the last call.
    pub fn served_by(&self, device: &Device) -> u64 {
        self.network.served.lock().remove(&device.id).unwrap_or(0)
    }
}

/// Runs a line in the folder of a device, as its owner.
pub fn shell(device: &Device, line: &str) -> String {
    let mut command = Command::new("sh");
    let output = command.args(["-ec", line]).current_dir(device.path(""));
    let output = output.output().unwrap();
    assert!(output.status.success(), "{line}: {output:?}");
    String::from_utf8(output.stdout).unwrap()
}

fn cache_of(lender: &Device, borrower: &Device) -> PathBuf {
    lender.path(&format!("lent/data/native/received/{}", borrower.id))
}

pub fn a_folder_arrives_whole_at_its_own_path() {
    let lab = Lab::new(
        "mkdir -p env/bin env/empty env/many; cd env; echo 'echo ran' >bin/tool; chmod 750 bin/tool
         ln -s bin/tool link; ln -s $PWD/bin absolute; echo secret >'a b'; chmod 600 'a b'
         cd many; seq 5000 | xargs touch; seq 300000 >../large",
    );
    let look = "cd env && find . -type l -printf '%p %l\\n' -o -type f -printf '%p %m %s %Ts\\n' \
                -o -print | sort | cksum && cksum large";
    let line = format!("cd $ROOT && {look} && ./link && absolute/tool");
    let there = lab.ben.run(lab.task(&["env"], &line)).unwrap();
    assert_eq!(there, shell(&lab.ana, look) + "ran\nran\n");
    lab.ben
        .run(lab.task(&["env"], "ls $ROOT/lent"))
        .unwrap_err();
}

pub fn bytecode_that_is_being_written_is_not_sent() {
    let lab = Lab::new("mkdir -p env/__pycache__; cd env/*; echo 1 >a.pyc; echo 2 >b.pyc.1405");
    let task = lab.task(&["env"], "ls env/__pycache__");
    shell(&lab.ana, "cd env/*; mv b.pyc.1405 b.pyc");
    assert_eq!(lab.ben.run(task).unwrap(), "a.pyc\n");
}

pub fn equal_files_stay_two() {
    let lab = Lab::new("mkdir data; echo 1 | tee data/a data/b; touch -d 2020-01-01 data/*");
    let line = "cp -a data /tmp; echo 2 >>/tmp/data/a; cat /tmp/data/b";
    assert_eq!(lab.ben.run(lab.task(&["data"], line)).unwrap(), "1\n");
}

pub fn a_relative_path_is_no_link_and_a_returned_one_is_a_copy() {
    let lab = Lab::new(
        "mkdir -p db/in many; echo 1 | tee db/a db/in/b log; cd many; seq 300 | xargs touch",
    );
    let look = "find db log -type f | sort; grep -r 1 db | sort; tar c db log | tar t | sort";
    let there = lab.ben.run(lab.task(&["db", "log"], look));
    assert_eq!(there.unwrap(), shell(&lab.ana, look));
    let many = Vec::from_iter((1..=300).map(|number| format!("many/{number}")));
    let many = Vec::from_iter(many.iter().map(String::as_str));
    let count = lab.task(&many, "find many -type f | wc -l");
    assert_eq!(lab.ben.run(count).unwrap(), "300\n");

    for (sent, returned, file) in [
        ("log", "log", "log"),
        (".", "log", "log"),
        ("db", "db/a", "db/a"),
        ("db/in", "db", "db/in/b"),
    ] {
        let task = lab.returning(
            &[sent],
            &[returned],
            &format!("echo 2 >>{file}; cat {file}"),
        );
        assert_eq!(lab.ben.run(task).unwrap(), "1\n2\n", "{sent} {returned}");
    }
}

pub fn a_second_job_sends_only_what_has_changed_and_lenders_share() {
    let lab = Lab::new("mkdir data; head -c 8M /dev/urandom >data/large; cp data/large data/copy");
    lab.ben.run(lab.task(&["data"], "cmp data/*")).unwrap();
    assert!((8 << 20..9 << 20).contains(&lab.served_by(&lab.ana)));

    shell(&lab.ana, "mv data/copy data/moved; echo new >data/small");
    let second = || lab.task(&["data"], "cmp data/large data/moved && cat data/small");
    assert_eq!(lab.ben.run(second()).unwrap(), "new\n");
    let cem = Device::in_network(&lab.network, 3, &env::temp_dir());
    assert_eq!(cem.run(second()).unwrap(), "new\n");
    assert!(lab.served_by(&lab.ana) < 8 << 10);
    assert!(lab.served_by(&lab.ben) > 8 << 20);

    lab.ben.runner.folders().remove_cache(lab.ana.id).unwrap();
    assert!(!cache_of(&lab.ben, &lab.ana).exists());
}

pub fn no_link_and_no_path_shows_a_file_of_the_lender() {
    let lab = Lab::new("mkdir data; touch data/file");
    let private = lab.ben.path("private");
    let private = private.display();
    shell(
        &lab.ana,
        &format!(
            "ln -s {private} data/absolute; ln -s ../../../../../../../../..{private} data/up"
        ),
    );
    // The links must lead nowhere yet, or the borrower's own daemon refuses them.
    let task = lab.task(&["data"], "cat data/absolute data/up");
    shell(
        &lab.ben,
        "mkdir lent/data2; echo private | tee private lent/data2/private",
    );
    let said = lab.ben.run(task);
    shell(&lab.ana, "rm data/absolute data/up");
    assert_eq!(said.unwrap_err().matches("No such file").count(), 2);

    // The named path itself is a link to the lender's folder, or lies below one.
    let [ours, theirs] =
        [&lab.ana, &lab.ben].map(|it| it.path("").components().as_path().to_owned());
    let below = |path: &Path| path.strip_prefix("/").unwrap().display().to_string();
    for link in [below(&ours.join("data")), below(&ours)] {
        let list = format!("pocketmesh folder 1\n{link}\tlink\t{}\n", theirs.display());
        let task = lab.forged("data", "cat data/private", |_| list.clone());
        assert!(lab.ben.run(task).unwrap_err().contains("No such file"));
    }

    // The borrower has a folder at the same path as one that is lent.
    let lent = lab.ben.path("lent/data2");
    let mut task = lab.forged(
        "data",
        &format!("ls {0}; touch {0}/x", lent.display()),
        |_| format!("pocketmesh folder 1\n{}/theirs\tfolder\t\n", below(&lent)),
    );
    task.setup.native.sent[0].paths = vec![lent.display().to_string()];
    task.setup.confinement = Some(lab.ben.loan());
    let said = lab.ben.run(task).unwrap_err();
    assert!(
        said.starts_with("theirs\n") && !said.contains("private"),
        "{said}"
    );
    assert_eq!(shell(&lab.ben, "ls lent/data2"), "private\n");
}

pub fn no_file_keeps_its_set_user_id_bit() {
    let lab = Lab::new("mkdir data; cp /bin/true data/tool; chmod 6755 data/tool");
    let line = "stat -c %a data/tool";
    let forged = lab.forged("data", line, |list| list.replace(" 755 ", " 6755 "));
    for task in [lab.task(&["data"], line), forged] {
        assert_eq!(lab.ben.run(task).unwrap(), "755\n");
    }
    assert_eq!(
        shell(&lab.ben, "find lent/data/native/received -perm /6000"),
        ""
    );

    let line = "cp data/tool out/tool; chmod 755 out/tool; chmod 4755 out/tool; true";
    let ended = lab.ben.end_of(lab.task(&["data"], line)).unwrap();
    let list = std::io::read_to_string(Memory.open(ended.outcome.files.id).unwrap()).unwrap();
    assert!(list.contains(" 755 "), "{list}");
}

pub fn a_borrower_reaches_no_other_borrowers_cache() {
    let lab = Lab::new("echo patients >table");
    let first = lab.task(&["table"], "cat table");
    let sent = first.setup.native.clone();
    assert_eq!(lab.ben.run(first).unwrap(), "patients\n");

    let eve = Device::in_network(&lab.network, 3, &env::temp_dir());
    shell(&eve, "echo 12345678 >own");
    let cache = cache_of(&lab.ben, &lab.ana);
    let line = format!("grep -rsI patients /pocketmesh {} own", cache.display());
    let mut search = lab.task_of(&eve, &["own"], &line);
    search.setup.confinement = Some(lab.ben.loan());
    assert_eq!(lab.ben.run(search).unwrap_err(), "");

    // She knows the list, and so the hash of the file, but cannot deliver it.
    for list in lists_of(&sent).map(|list| format!("lent/data/native/sent/{list}")) {
        fs::copy(lab.ana.path(&list), eve.path(&list)).unwrap();
    }
    fs::remove_file(lab.ana.path("table")).unwrap();
    let mut theft = lab.task_of(&eve, &["own"], "cat table");
    theft.setup.native = sent;
    lab.ben.assert_fails(theft, "has changed or gone");
}

pub fn a_blob_is_served_only_through_its_list_and_by_its_owner_only_during_a_lease() {
    let lab = Lab::new("echo patients >table; echo weather >other");
    let [table, other] = ["table", "other"].map(|path| {
        let task = lab.task(&[path], "true");
        let list = task.setup.native.sent[0].list.id;
        lab.ben.run(task).unwrap();
        list
    });
    let eve = PeerId([3; 32]);
    let greet = |server: &Device, owner: PeerId, list: BlobId| {
        let mut stream = lab.network.connect(eve, server.id).unwrap();
        let hello = json!({ "owner": owner, "list": list, "has_question": false }).to_string();
        let len = (hello.len() as u32).to_le_bytes();
        stream
            .write_all(&[&len, hello.as_bytes()].concat())
            .unwrap();
        stream
    };
    // The request for the last part of a blob, and all that comes back up to a whole answer.
    let ask = |mut stream: &UnixStream| {
        let id = BlobId::of(b"patients\n");
        let request = [&b"pmb2\x02"[..], id.as_bytes(), &[9], &[0; 15]].concat();
        // The server may have hung up.
        let _ = stream.write_all(&request);
        let mut answer = Vec::new();
        let _ = stream.take(9).read_to_end(&mut answer);
        if answer.first() == Some(&0) {
            stream.take(9).read_to_end(&mut answer).unwrap();
        }
        answer
    };
    let not_here = [1, 0, 0, 0, 0, 0, 0, 0, 0];
    for server in [&lab.ana, &lab.ben] {
        assert!(ask(&greet(server, lab.ana.id, table)).ends_with(b"patients\n"));
        assert_eq!(ask(&greet(server, lab.ana.id, other)), not_here);
        assert_eq!(ask(&greet(server, eve, table)), not_here);
    }
    let hash_as_list = greet(&lab.ben, lab.ana.id, BlobId::of(b"patients\n"));
    assert_eq!(ask(&hash_as_list), not_here);

    let open = greet(&lab.ana, lab.ana.id, table);
    assert!(ask(&open).ends_with(b"patients\n"));
    lab.network.leases.lock().clear();
    assert_eq!(ask(&open), b"");
    assert_eq!(ask(&greet(&lab.ana, lab.ana.id, table)), b"");
}

pub fn a_stopped_transfer_goes_on_where_it_was() {
    let lab = Lab::new("head -c 8M /dev/urandom >large");
    let used = || lab.ben.runner.folders().bytes_of(lab.ana.id).unwrap();
    let outage = lab.network.outage.lock();
    let task = || lab.task(&["large"], "cksum large");
    lab.ben.runner.submit(1, Lane::Members, task());
    wait_until(|| used() > 512 << 10);
    lab.ben.runner.cancel(1);
    wait_until(|| !lab.ben.runner.is_busy());
    drop(outage);
    lab.served_by(&lab.ana);
    assert_eq!(lab.ben.run(task()).unwrap(), shell(&lab.ana, "cksum large"));
    assert!(lab.served_by(&lab.ana) < 8 << 20);
}

pub fn the_cache_stays_within_the_loan_and_the_disk() {
    let lab = Lab::new("for n in 1 2 3 4; do head -c 6M /dev/urandom >$n; done");
    let on_small_disk = Device::in_network(&lab.network, 3, &env::temp_dir().join("small"));
    for (lender, disk, lack) in [
        (&lab.ben, 16 << 20, "lend --disk"),
        (&on_small_disk, 1 << 30, "disk of this device has no room"),
    ] {
        let task = |paths: &[&str]| {
            let mut task = lab.task(paths, &format!("cksum {}", paths.join(" ")));
            task.setup.confinement.as_mut().unwrap().disk = disk;
            task
        };
        // Older files make room for newer ones.
        for file in ["1", "2", "3", "4", "1"] {
            let sum = shell(&lab.ana, &format!("cksum {file}"));
            assert_eq!(lender.run(task(&[file])).unwrap(), sum);
            let used = shell(lender, "du -sm lent/data/native/received | cut -f1");
            assert!(used.trim().parse::<u64>().unwrap() <= 16, "{used}");
        }
        lender.assert_lacks(task(&["1", "2", "3", "4"]), lack);
        lender.run(task(&["2"])).unwrap();
    }
    lab.ben.runner.folders().set_bounds(0, Some(1 << 20));
    lab.ben
        .assert_lacks(lab.task(&["3", "4"], "true"), "storage.quota");
}

pub fn a_changed_file_is_never_shown_as_the_old_one() {
    let lab = Lab::new("echo old >table");
    let task = lab.task(&["table"], "cat table");
    shell(&lab.ana, "echo new >table");
    lab.ben.assert_fails(task, "has changed or gone");
    assert_eq!(
        lab.ben.run(lab.task(&["table"], "cat table")).unwrap(),
        "new\n"
    );
    shell(&lab.ana, "echo newer >table");
    let task = lab.task(&["table"], "cat table");
    shell(&lab.ana, "rm table");
    lab.ben.assert_fails(task, "put it back if it has gone");
}

pub fn the_owners_device_neither_changes_nor_mixes_its_files() {
    let lab = Lab::new("mkdir raw; echo old >raw/a");
    for write in ["rm raw/a", "gzip raw/a", "echo >>$ROOT/raw/a"] {
        lab.ana.run(lab.task(&["raw"], write)).expect_err(write);
    }
    let task = lab.task(&["raw"], "cat raw/a");
    lab.ana.runner.folders().clear_cache(lab.ana.id).unwrap();
    assert_eq!(shell(&lab.ana, "cat raw/a; echo new >raw/a"), "old\n");
    lab.ana.assert_fails(task, "has changed or gone");
}

pub fn returned_links_are_never_followed() {
    let lab = Lab::new("touch nothing");
    shell(&lab.ben, "mkdir own; echo private >own/private");
    let own = lab.ben.path("own");
    let own = own.display();
    for (line, returned) in [
        (format!("ln -s {own} result"), "result"),
        (
            format!("ln -s {own}/private out/link; touch result"),
            "result",
        ),
        (
            format!("rmdir result; ln -s {own} result"),
            "result/private",
        ),
        (
            format!("rmdir out; ln -s {own} out; touch result"),
            "result",
        ),
    ] {
        let task = lab.returning(&["nothing"], &[returned], &line);
        let files = lab.ben.end_of(task).unwrap().outcome.files;
        let files = Memory.folder(files).unwrap();
        assert_eq!(files.bytes(), 0, "{line}");
    }
    assert_eq!(shell(&lab.ben, "cat own/private"), "private\n");
}

pub fn outputs_beyond_the_quota_fail_with_the_setting() {
    let lab = Lab::new("touch nothing");
    let task = lab.task(&["nothing"], "truncate -s 65M out/large");
    lab.ben.assert_fails(task, "storage.quota");
}
