//! Trust and loans among the members of a closed mesh, on real daemons. specs/protocol/trust.md.

use super::device::Device;
use crate::contract::grants::revoke_all;
use crate::program::{assert_contains, list, text_of};
use crate::rig::{LIMIT, poll};
use pocketmesh_home::grants::Table;
use serde_json::{Value, json};
use std::{
    cell::Cell,
    fs,
    path::Path,
    process::Command,
    time::{Duration, SystemTime},
};

const PRIMES: &str = "run builtin:primes --mesh --range 0..6 -- {index} 0 1000 --text";
/// The end of a grant reaches a running task "within seconds".
const SOON: Duration = Duration::from_secs(10);

/// Runs a command that starts a daemon, and replaces that by one that ends with the test.
pub fn entered(line: &str) -> Device {
    let mut device = Device::stopped();
    device.ok("config set mdns false", &[]);
    device.ok("config set port_mapping false", &[]);
    let ended = device.run(line, &[]);
    device.run("stop", &[]);
    ended.succeeds();
    device.restart();
    device
}

pub fn connect(from: &Device, to: &Device) {
    let address = text_of(&to.json("status")["addresses"][0]);
    from.ok("peers connect {}", &[&address]);
}

/// ana/pc and ben/pc.
fn lab() -> (Device, Device) {
    let ana = entered("mesh create lab --closed --owner ana --name pc");
    let code = ana.ok("invite ben", &[]);
    let ben = entered(&format!("join {} --yes --name pc", code.trim()));
    connect(&ben, &ana);
    (ana, ben)
}

fn submit(device: &Device, flags: &str, script: &str) -> String {
    let line = format!("run --native --id-only {flags} -- sh -c {{}}");
    device.ok(&line, &[script]).trim().into()
}

fn describe(device: &Device, job: &str) -> Value {
    device.json(&format!("job describe {job}"))
}

fn wait_for_reason(device: &Device, job: &str, code: &str) {
    poll(LIMIT, code, || {
        describe(device, job)["summary"]["waits_for"] == code
    });
}

/// The last arguments of the processes whose command lines begin with these words.
fn running(words: &[&str]) -> Vec<String> {
    let start = words.join("\0") + "\0";
    let all = fs::read_dir("/proc").expect("processes").flatten();
    let lines = all.flat_map(|entry| fs::read_to_string(entry.path().join("cmdline")));
    let rests = lines.filter_map(|line| Some(line.strip_prefix(&start)?.replace('\0', "")));
    rests.collect()
}

#[test]
fn trusted_results_are_reported_as_unchecked_until_one_is_wrong() {
    let (mut ana, mut ben) = lab();
    ana.ok("trust --all", &[]);
    let report = ana.json(PRIMES);
    let job = text_of(&report["job"]);
    assert_eq!(report["promise"]["error"], Value::Null);
    assert_eq!(report["results"][5]["trusted"], ben.json("id")["peer"]);

    ana.restart();
    connect(&ana, &ben);
    assert_eq!(
        ana.json(&format!("job get {job}"))["results"],
        report["results"]
    );
    let text = ana.ok("job describe {}", &[&job]);
    assert_contains(&text, "not checked: 6 results of ben/pc, whom you trust");
    let checked = ana.json(&format!("job rerun {job} --check-trusted"));
    assert_eq!(checked["unchecked"], json!([]));

    ben.restart_with(&["--sabotage"]);
    connect(&ben, &ana);
    ana.ok(&PRIMES.replace("--mesh", "--mesh --detach"), &[]);
    poll(LIMIT, "a spot check", || {
        let rows = Table::of(&ana.place.home()).read();
        rows.grants().next().is_none()
    });
    let next = "run builtin:primes -- 0 0 10";
    for line in ["trust", "status", &format!("job describe {job}"), next] {
        let ended = ana.run(line, &[]);
        let text = ended.succeeds().to_owned() + &ended.stderr;
        assert_contains(&text, "ben/pc has returned a wrong result");
        assert_contains(&text, "--check-trusted");
    }
    let doubted = ana.run("job get {}", &[&job]);
    assert_eq!(doubted.code, 3, "{doubted:?}");
    assert_contains(&doubted.stderr, "its 6 unchecked results may be wrong");
    ana.ok("trust --all", &[]);
    assert_contains(&ana.ok("trust", &[]), "suspended");
    ana.ok("trust ben", &[]);
    assert_contains(&ana.ok("status", &[]), "trusts     ben/pc");
}

#[test]
fn a_task_beyond_a_loan_fails_only_if_no_other_device_may_take_it() {
    let (ana, ben) = lab();
    ben.ok("lend ana --disk 1MiB --yes", &[]);
    ana.ok("trust ben", &[]);
    ana.ok("native allow self --yes", &[]);
    poll(LIMIT, "the loan is in force", || {
        ana.json("native list")["lent_slots"].as_u64() > Some(0)
    });
    let script = "head -c 3000000 /dev/zero >$TMPDIR/a; sleep 0.3; wc -c <$TMPDIR/a";
    let all = ana.ok("run --native --range 0..8 -- sh -c {}", &[script]);
    assert_eq!(all, "3000000\n".repeat(8));
    let said = ana.fails("run --native --exclude self -- sh -c {}", &[script]);
    assert_contains(&said, "exit code 122");
    assert_contains(&said, "1 MiB of disk");

    // The owner's name is enough.
    let report = ana.json("run --native --range 0..8 --exclude ben -- true");
    assert_eq!(report["unchecked"], json!([]));
}

#[test]
fn a_native_task_needs_trust_a_loan_and_a_device_that_fits() {
    let (ana, mut ben) = lab();
    assert_contains(&ben.fails("lend ana", &[]), "weaker than the sandbox");
    ben.ok("lend ana --yes", &[]);
    poll(LIMIT, "the refusal names the lender", || {
        ana.fails("run --native -- true", &[])
            .contains("pocketmesh trust ben/pc")
    });
    ben.ok("lend --remove ana", &[]);
    ana.ok("trust ben/pc", &[]);
    let job = submit(&ana, "--needs label=big,command=sh", "sleep 1; echo hello");
    wait_for_reason(&ana, &job, "no_consent");
    ben.ok("lend ana --yes", &[]);
    wait_for_reason(&ana, &job, "needs_unmet");
    assert_contains(
        &ana.ok("job describe {}", &[&job]),
        "ben/pc lacks the label `big`",
    );
    ben.ok("lend ana --label big --yes", &[]);
    ben.ok("lend --all --yes", &[]);
    assert_contains(&ben.ok("lend", &[]), "label big");
    ana.ok("job watch {}", &[&job]);
    assert_eq!(ana.ok("job get {}", &[&job]), "hello\n");

    let greedy = "run --native --needs memory=32MiB -- sh -c {}";
    let script = "x=$(yes | head -c 100000000); sleep 99";
    assert_contains(&ana.fails(greedy, &[script]), "memory");
    let job = submit(&ana, "--needs command=no-such-command", "true");
    wait_for_reason(&ana, &job, "needs_unmet");
    for (device, side) in [(&ben, "borrowers"), (&ana, "lenders")] {
        poll(LIMIT, side, || {
            device.json("lend")[side][0]["lent_seconds"].as_u64() >= Some(1)
        });
    }

    ben.ok("trust ana", &[]);
    ben.daemon = None;
    let original = ben.place.path("original");
    fs::rename(ben.place.home(), &original).expect("moved");
    let copied = Command::new("cp")
        .arg("-a")
        .args([original, ben.place.home()])
        .status();
    assert!(copied.expect("cp runs").success());
    ben.restart();
    let grants = ben.json("lend");
    assert_eq!(grants["trusted"], json!([]));
    assert!(
        list(&grants["borrowers"])
            .iter()
            .all(|it| it["loan"].is_null())
    );
}

#[test]
fn revoking_denying_and_removing_each_end_a_running_task() {
    let (ana, ben) = lab();
    ben.ok("trust ana", &[]);
    ana.ok("trust ben", &[]);
    let seconds = format!("999.{}", std::process::id());
    let is_running = || !running(&["sleep", &seconds]).is_empty();
    for (begin, end) in [
        ("lend ben --yes", "lend --remove ben"),
        ("lend ben --yes", "deny add ben"),
        ("deny rm ben", "mesh remove ben --yes"),
    ] {
        ana.ok(begin, &[]);
        let job = submit(&ben, "--trusted-only", &format!("sleep {seconds}"));
        poll(LIMIT, begin, is_running);
        ana.ok(end, &[]);
        poll(SOON, end, || !is_running());
        ben.ok("job stop {}", &[&job]);
    }
    let dir = ana.place.home();
    poll(SOON, "the grants are deleted", || {
        Table::of(&dir).read().0.is_empty()
    });
}

/// Whether any file below `folder` contains `text`.
fn has_text(folder: &Path, text: &str) -> bool {
    let mut entries = fs::read_dir(folder).into_iter().flatten().flatten();
    entries.any(|entry| match entry.file_type() {
        Ok(kind) if kind.is_dir() => has_text(&entry.path(), text),
        Ok(kind) if kind.is_file() => {
            fs::read(entry.path()).is_ok_and(|bytes| String::from_utf8_lossy(&bytes).contains(text))
        }
        _ => false,
    })
}

#[test]
fn all_data_of_a_borrower_is_counted_and_goes_at_once() {
    let (ana, mut ben) = lab();
    ana.ok("trust ben", &[]);
    let make = "mkdir study; yes patient-a | head -c 300000 >study/sent; \
                yes patient-b | head -c 300000 >input";
    let mut shell = ana.program("/bin/sh");
    assert!(
        shell
            .args(["-c", make])
            .status()
            .expect("it runs")
            .success()
    );
    let home = ben.place.home();
    let texts = ["patient-a", "patient-b", "PATIENT-A", "PATIENT-B"];
    let count_texts = || texts.iter().filter(|it| has_text(&home, it)).count();
    for (nth, end) in ["job rm", "idle", "lend --remove", "mesh remove"]
        .iter()
        .enumerate()
    {
        ben.ok("lend ana --yes", &[]);
        let flags = format!("--send study -i input:input --return made{nth}");
        let script = format!("tr a-z A-Z <study/sent >made{nth}; tr a-z A-Z <input");
        let job = submit(&ana, &flags, &script);
        ana.ok("job watch {}", &[&job]);
        assert_eq!(count_texts(), texts.len(), "{end}");
        match *end {
            "job rm" => {
                poll(LIMIT, "the data is counted", || {
                    ben.json("lend")["borrowers"][0]["kept_bytes"].as_u64() >= Some(1_200_000)
                });
                assert_contains(&ben.ok("status", &[]), "MiB for ana/pc");
                ben.daemon = None;
                ana.ok("job rm {}", &[&job]);
                ben.restart();
                connect(&ben, &ana);
            }
            "idle" => {
                ben.daemon = None;
                let marks = home.join("native/marks");
                let used = marks.join(text_of(&ana.json("id")["peer"])).join("used");
                let used = fs::File::create(used).expect("it is there");
                let week_ago = SystemTime::now() - Duration::from_secs(8 * 24 * 3600);
                used.set_modified(week_ago).expect("its time is set");
                ben.restart();
                connect(&ben, &ana);
            }
            "lend --remove" => _ = ben.ok("lend --remove ana", &[]),
            _ => _ = ana.ok("mesh remove ben --yes", &[]),
        }
        poll(LIMIT, end, || count_texts() == 0);
    }
    assert!(!ben.ok("status", &[]).contains("lends to"));
}

#[test]
fn a_task_with_checkpoints_outlives_three_devices_and_its_requester() {
    let (mut ana, mut ben) = lab();
    ana.ok("trust ben", &[]);
    ben.ok("lend ana --yes", &[]);
    // Each step shows its number in the command line of its `sleep`, as that many nanoseconds.
    let seconds = format!("1.2{}", std::process::id());
    let script = format!(
        "touch checkpoint/log; for n in $(seq $(($(wc -l <checkpoint/log) + 1)) 12); do \
         sleep {seconds} ${{n}}e-9; echo $n >>checkpoint/log; done; xargs <checkpoint/log"
    );
    let step = || -> Option<u32> {
        running(&["sleep", &seconds])
            .pop()?
            .strip_suffix("e-9")?
            .parse()
            .ok()
    };
    let step_from = |least| {
        let found = Cell::new(0);
        poll(LIMIT, "the next step", || {
            found.set(step().unwrap_or(0));
            found.get() >= least
        });
        found.get()
    };
    let job = submit(&ana, "--checkpoint", &script);
    for least in [3, 5, 9] {
        let lost = step_from(least);
        ben.daemon = None;
        poll(SOON, "the task ends with its device", || step().is_none());
        // The next run can get its checkpoint only from the requester.
        fs::remove_dir_all(ben.place.path("data/blobs")).expect("removed");
        ben.restart();
        connect(&ben, &ana);
        assert!(step_from(1) >= lost - 1, "more than one step is repeated");
        if least == 5 {
            ana.ok("stop", &[]);
            step_from(lost + 1);
            ana.restart();
            connect(&ana, &ben);
        }
    }
    ana.ok("job watch {}", &[&job]);
    assert_eq!(
        ana.ok("job get {}", &[&job]),
        "1 2 3 4 5 6 7 8 9 10 11 12\n"
    );
    assert_eq!(list(&ben.json("native log")).len(), 4);
}

#[test]
fn the_grants_of_a_founder_are_listed_and_revocable() {
    let (ana, _ben) = lab();
    assert_contains(&ana.fails("lend Ben --yes", &[]), "did you mean `ben`?");
    for line in [
        "native allow self --yes",
        "trust ben",
        "lend ben --yes --network",
        "mesh appoint ben",
        "invite cleo",
    ] {
        ana.ok(line, &[]);
    }
    assert_contains(
        &ana.ok("grants", &[]),
        "ben/pc may run confined native commands, use the network",
    );
    revoke_all(
        |line| ana.ok(line, &[]),
        &[
            "config set provide.enabled",
            "config set provide.private",
            "config set provide.members",
            "native deny",
            "trust --remove",
            "lend --remove",
            "mesh dismiss",
            "mesh withdraw cleo",
            "config set provide.relay",
        ],
    );
}
