//! What a confined task reaches. specs/protocol/confinement.md §1 and §2.

use crate::device::{Device, PATIENCE, python, wait_until};
use pocketmesh_native::{
    Lane, can_confine,
    loans::{self, Loan},
};
use pocketmesh_types::{Exit, Hash, JobId, PeerId};
use seccompiler::{BpfProgram, SeccompAction, SeccompFilter};
use std::{
    env,
    fs::{self, File},
    io::{Read, Write},
    net::TcpListener,
    os::{
        linux::net::SocketAddrExt,
        unix::fs::{OpenOptionsExt, symlink},
        unix::net::{SocketAddr, UnixDatagram, UnixListener},
    },
    path::Path,
    thread,
};

/// Lines of the shell that fail even with a named folder and the network.
fn forbidden() -> Vec<(&'static str, String)> {
    let get = |options| format!("curl -fsS --noproxy '' {options}:7000");
    let add_key = format!(
        "syscall({}, b'user', b'own', b'1', 1, -2)",
        libc::SYS_add_key
    );
    vec![
        ("read the home", "cat $ROOT/../isolate.sh".into()),
        ("read other settings", "test -e /etc/shells".into()),
        ("see /opt", "ls /opt".into()),
        (
            "read a private file",
            "grep -q secret /usr/local/src/file".into(),
        ),
        (
            "enter a private folder",
            "cat /usr/local/src/folder/file".into(),
        ),
        (
            "read a private file below many others",
            "grep -q secret /usr/local/src/many/deep/file".into(),
        ),
        ("write a named folder", "echo >$ROOT/lent/table".into()),
        (
            "see the environment",
            "grep -q secret /proc/1/environ /proc/self/environ".into(),
        ),
        (
            "see processes",
            "grep -q 'isolate[.]sh' /proc/[0-9]*/cmdline".into(),
        ),
        ("use the daemon's descriptor", "cat <&9".into()),
        ("see a terminal", "ls /dev/pts/[0-9]*".into()),
        ("find a GPU", "ls /sys/class".into()),
        (
            "see the data folder",
            "ls $ROOT/lent/data/native/log".into(),
        ),
        (
            "see another borrower",
            "find $ROOT/lent/ /pocketmesh -name theirs | grep .".into(),
        ),
        (
            "use a keyring",
            python(&format!("assert ctypes.CDLL(None).{add_key} > 0")),
        ),
        ("make a user namespace", "unshare --user true".into()),
        (
            "use an abstract socket",
            python("socket(AF_UNIX).connect(chr(0) + '$ROOT')"),
        ),
        (
            "use a socket",
            python("socket(AF_UNIX).connect('$ROOT/lent/stream')"),
        ),
        (
            "send a datagram",
            python("socketpair(type=SOCK_DGRAM)[0].sendto(b'1', '$ROOT/lent/datagram')"),
        ),
        (
            "go past the proxy",
            "curl -fsS --noproxy '*' 10.9.0.2:8000".into(),
        ),
        ("reach loopback", get("127.0.0.1")),
        ("reach loopback by name", get("--proxytunnel localhost")),
        ("reach any own address", get("0.0.0.0")),
        ("reach the own LAN address", get("--proxytunnel 10.9.0.1")),
    ]
}

pub fn each_forbidden_attempt_succeeds_only_unconfined() {
    let port = TcpListener::bind("0.0.0.0:7000").unwrap();
    thread::spawn(move || {
        for mut client in port.incoming().flatten() {
            let _ = client.read(&mut [0; 1024]);
            let _ = client.write_all(b"HTTP/1.0 200 OK\r\n\r\n");
        }
    });
    attempt_all();
    // On an older kernel, the filter of system calls must close the sockets.
    let without_landlock = thread::spawn(|| {
        let calls = [(libc::SYS_landlock_create_ruleset, vec![])].into();
        let absent = SeccompAction::Errno(libc::ENOSYS as u32);
        let architecture = env::consts::ARCH.try_into().unwrap();
        let filter = SeccompFilter::new(calls, SeccompAction::Allow, absent, architecture);
        seccompiler::apply_filter(&BpfProgram::try_from(filter.unwrap()).unwrap()).unwrap();
        attempt_all();
    });
    without_landlock.join().unwrap();
}

fn attempt_all() {
    let device = Device::new();
    let mut other = device.confined("touch theirs; sleep 600");
    let name = SocketAddr::from_abstract_name(&other.setup.env[0].1).unwrap();
    let _abstract = UnixListener::bind_addr(&name).unwrap();
    let _stream = UnixListener::bind(device.path("lent/stream")).unwrap();
    let _datagram = UnixDatagram::bind(device.path("lent/datagram")).unwrap();
    fs::write(device.path("lent/table"), "").unwrap();
    let _terminal = File::open("/dev/ptmx").unwrap();
    other.setup.requester = PeerId([2; 32]);
    device.runner.submit(1, Lane::Members, other);
    wait_until(|| {
        device
            .run(device.task("ls $ROOT/lent/data/*/*/*/theirs", None))
            .is_ok()
    });

    let loan = Loan {
        network: true,
        ..device.loan()
    };
    let pool = python("import multiprocessing as m; m.get_context('spawn').Pool(1).map(abs, [1])");
    device.run(device.task(&pool, Some(loan.clone()))).unwrap();
    device
        .run(device.confined("cat /usr/local/src/public"))
        .unwrap();
    let own = Loan {
        is_for_owner: true,
        ..device.loan()
    };
    let line = "ls /opt && grep -q secret /usr/local/src/file";
    device.run(device.task(line, Some(own))).unwrap();
    for (attempt, line) in forbidden() {
        device
            .run(device.task(&line, Some(loan.clone())))
            .expect_err(attempt);
        device.run(device.task(&line, None)).expect(attempt);
    }
}

pub fn a_private_file_that_appears_while_a_task_runs_stays_hidden() {
    let device = Device::new();
    let late = "/usr/local/src/open/late";
    let line = format!("echo up; until test -e $ROOT/lent/go; do sleep 0.05; done; cat {late}");
    let task = device.task(&line, Some(device.loan()));
    device.runner.submit(1, Lane::Members, task);
    wait_until(|| {
        let news = device.runner.take_news();
        news.iter().any(|(_, it)| it.stdout.1 == b"up\n")
    });
    let mut options = File::options();
    let file = options.write(true).create_new(true).mode(0o600).open(late);
    file.unwrap().write_all(b"secret\n").unwrap();
    fs::write(device.path("lent/go"), "").unwrap();
    let ended = device.done.recv_timeout(PATIENCE).unwrap().1.unwrap();
    assert_eq!(ended.outcome.exit, Exit::Code(1));

    let mut loan = device.loan();
    loan.folders.push("/usr/local/src/open".into());
    let said = device.run(device.task(&line, Some(loan))).unwrap();
    assert_eq!(said, "up\nsecret\n");
}

pub fn a_task_has_what_its_loan_names() {
    let device = Device::new();
    assert_eq!(can_confine(&device.path("lent/data")), Ok(()));
    fs::write(device.path("lent/table"), "").unwrap();
    let loan = Loan {
        network: true,
        gpu: true,
        ..device.loan()
    };
    for line in [
        "cat $ROOT/lent/table",
        "curl -fsS 10.9.0.2:8000",
        "curl -fsS --proxytunnel 10.9.0.2:8000",
        "ls /sys/class",
    ] {
        device.run(device.confined(line)).expect_err(line);
        device
            .run(device.task(line, Some(loan.clone())))
            .expect(line);
    }
    let line = "touch a ~/a /tmp/a /dev/shm/a && echo $POCKETMESH_CONFINED $(($(nice) > 0))";
    assert_eq!(device.run(device.confined(line)).unwrap(), "1 1\n");
    device
        .run(device.confined("touch /a || touch /dev/a || readlink /proc/1/fd/0"))
        .unwrap_err();
    device
        .run(device.confined(&python("import multiprocessing as m; m.Manager().dict()")))
        .unwrap();
}

/// The workers of PyTorch's `DataLoader` pass descriptors through such a socket.
pub fn a_lent_folder_leaves_a_task_its_unix_sockets() {
    let device = Device::new();
    let line = python("import multiprocessing as m; m.Manager().dict()");
    device.run(device.task(&line, Some(device.loan()))).unwrap();
}

pub fn a_task_finds_nothing_of_the_one_before_it() {
    let device = Device::new();
    let look = "ls -A . ~ /tmp /dev/shm; grep -l sleep /proc/[0-9]*/comm; echo $(cat); exit 7";
    let fresh = device.end_of(device.confined(look)).unwrap().outcome;
    assert_eq!(fresh.exit, Exit::Code(7));
    for line in [
        "true",
        "touch a",
        "touch ~/a",
        "touch /tmp/a",
        "touch /dev/shm/a",
        "setsid sleep 99 &",
    ] {
        device.run(device.confined(line)).unwrap();
        assert_eq!(
            device.end_of(device.confined(look)).unwrap().outcome,
            fresh,
            "{line}"
        );
    }
    // Tasks of one job may share a cell, in which the numbers of processes go on. Others never do.
    let mut other = device.confined("echo $$");
    other.job = JobId(Hash::of(b"another job"));
    assert!(device.run(other).unwrap().trim().parse::<u32>().unwrap() <= 3);
}

pub fn a_later_mount_is_never_writable() {
    let device = Device::new();
    let lent = device.path("lent/disk");
    fs::create_dir(&lent).unwrap();
    fs::write("disk/thesis", "").unwrap();
    // Landlock leaves modes to the mounts.
    let attempt = "! chmod 600 $ROOT/lent/disk/thesis && ! chmod 600 /usr/src/thesis";
    let line =
        format!("touch waits; until [ -e $ROOT/lent/mounted ]; do sleep 0.05; done; {attempt}");
    let running = device.task(&line, Some(device.loan()));
    device.runner.submit(1, Lane::Members, running);
    let look = || device.run(device.task("ls $ROOT/lent/data/*/*/*/waits", None));
    wait_until(|| look().is_ok());

    for place in [&lent, Path::new("/usr/src")] {
        fs::write("mounts", format!("{}\n", place.display())).unwrap();
        wait_until(|| place.join("thesis").exists());
    }
    fs::write(device.path("lent/mounted"), "").unwrap();
    let (_, ended) = device.done.recv_timeout(PATIENCE).unwrap();
    assert_eq!(ended.unwrap().outcome.exit, Exit::Code(0));

    let line = format!("cat $ROOT/lent/disk/thesis /usr/src/thesis && {attempt}");
    let mut later = device.task(&line, Some(device.loan()));
    later.job = JobId(Hash::of(b"a job with a new cell"));
    device.run(later).unwrap();
    let unconfined = device.task("chmod 600 $ROOT/lent/disk/thesis /usr/src/thesis", None);
    device.run(unconfined).unwrap();
}

pub fn a_link_leads_only_to_the_folder_that_was_lent() {
    let device = Device::new();
    for folder in ["disk", "private"] {
        fs::create_dir(device.path(folder)).unwrap();
        fs::write(device.path(folder).join("table"), folder).unwrap();
    }
    let mut loan = device.loan();
    // The second link lies in a lent folder, so the task has it already.
    for link in ["atlas", "lent/atlas"] {
        symlink(device.path("disk"), device.path(link)).unwrap();
        let paths = loans::paths_of(&device.path("lent/data"), &device.path(link).join(""));
        loan.folders.extend(paths.unwrap());
    }
    let run = |line: &str| {
        let mut task = device.task(line, Some(loan.clone()));
        task.job = JobId(Hash::of(line.as_bytes()));
        device.run(task)
    };
    let both = run("cat $ROOT/atlas/table $ROOT/lent/atlas/table");
    assert_eq!(both.unwrap(), "diskdisk");
    run("touch $ROOT/atlas/table").unwrap_err();

    fs::remove_file(device.path("atlas")).unwrap();
    symlink(device.path("private"), device.path("atlas")).unwrap();
    run("! cat $ROOT/atlas/table && ! cat $ROOT/private/table").unwrap();
}

pub fn the_daemon_survives_hostile_folders() {
    let device = Device::new();
    fs::write(device.path("private"), "kept").unwrap();
    for (line, reason) in [
        ("mkdir -p a/b; chmod 000 a/b a .", "cannot measure"),
        (
            &python("for _ in range(3000): os.mkdir('aa'); os.chdir('aa')"),
            "cannot measure",
        ),
    ] {
        device.assert_fails(device.confined(line), reason);
    }
    device.assert_fails(
        device.confined(r"ln -s $(printf '\377') out/odd"),
        "cannot travel",
    );
    assert_eq!(device.run(device.confined("mkfifo out/odd")).unwrap(), "");
    let resident = r#"for n in 1 2 3; do
        head -c 8 >/dev/null; rm -r input out; ln -s $ROOT/private input; ln -s $ROOT out
        printf '\1\0\0\0\0\0\0\0%s' $n
    done"#;
    for answer in ["1", "2"] {
        let mut task = device.confined(resident);
        task.setup.native.resident = true;
        task.input_name = "input".into();
        assert_eq!(device.run(task).unwrap(), answer);
    }
    device.runner.end(|_| true);
    wait_until(|| {
        device
            .path("lent/data/native/confined")
            .read_dir()
            .unwrap()
            .count()
            == 0
    });
    assert_eq!(fs::read(device.path("private")).unwrap(), b"kept");
}

pub fn private_and_missing_folders_are_not_lent() {
    let device = Device::new();
    let dir = device.path("original");
    fs::create_dir_all(dir.join("native")).unwrap();
    for folder in [
        dir.join("native"),
        device.path(".."),
        device.path("absent"),
        "/proc".into(),
    ] {
        loans::check_folder(&dir, &folder).unwrap_err();
    }
}
