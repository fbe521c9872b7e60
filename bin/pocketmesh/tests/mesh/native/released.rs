//! Trust, a loan and a sent folder of releases. `fixtures/make-grants` wrote them.

use super::device::Device;
use crate::mesh::housekeeping::{assert_includes, restamp, unpack};
use crate::program::{list, text_of};
use crate::rig::{LIMIT, poll};
use pocketmesh_io::consent;
use serde_json::{Map, Value};
use std::{
    fs,
    os::unix::fs::{MetadataExt, chown},
    path::Path,
    process::Command,
};

const CONSENTS: [&str; 4] = ["grants", "trust", "native/lent", "sharing/shares"];

/// Starts a member of the fixture as after an upgrade in place, and asserts that each command says
/// all that it said in the release.
fn upgraded(fixture: &Path, name: &str) -> Device {
    let mut device = Device::stopped();
    let home = device.place.home();
    let user = fs::metadata(&home).expect("a data folder").uid();
    fs::remove_dir_all(&home).expect("removed");
    fs::rename(fixture.join(name), &home).expect("moved");
    let given = Command::new("chown")
        .args(["-R", &user.to_string()])
        .arg(&home)
        .status();
    assert!(given.expect("chown runs").success());
    for folder in CONSENTS {
        for file in consent::list(&home.join(folder)) {
            restamp(&file);
            chown(file, Some(user), None).expect("given away");
        }
    }
    device.restart();

    let said = fs::read(fixture.join(format!("{name}.json"))).expect("read");
    let said: Map<String, Value> = serde_json::from_slice(&said).expect("JSON");
    for (line, then) in &said {
        assert_includes(&device.json(line), then, line);
    }
    assert_eq!(device.json("status")["damage"][0], Value::Null);
    device
}

#[test]
fn trust_and_a_loan_of_release_2440a13f_are_still_in_force() {
    assert_loan_goes_on("grants-2440a13f.tar.gz");
}

#[test]
fn a_waiting_job_of_release_26bad121_finds_its_sent_folder_at_the_lender() {
    let [ana, _ben] = assert_loan_goes_on("grants-26bad121.tar.gz");
    // The folder itself is gone, so only the lender's cache has these files.
    let waiting = text_of(&ana.json("job list")[1]["id"]);
    ana.ok("job watch {}", &[&waiting]);
    assert_eq!(ana.ok("job get {}", &[&waiting]), "sent\n");
}

/// Returns the borrower and the lender.
fn assert_loan_goes_on(archive: &str) -> [Device; 2] {
    let fixture = unpack(archive);
    let [ana, ben] = ["ana", "ben"].map(|name| upgraded(fixture.path(), name));
    let address = text_of(&ben.json("status")["addresses"][0]);
    ana.ok("peers connect {}", &[&address]);

    let jobs = ana.json("job list");
    let oldest = text_of(&list(&jobs).last().expect("a job")["id"]);
    assert_eq!(ana.ok("job get {}", &[&oldest]), "hello\n");
    poll(LIMIT, "the lender offers its device", || {
        ana.json("native list")["lent_slots"].as_u64() > Some(0)
    });
    let report = ana.json("run --native --needs label=big -- true");
    assert_eq!(report["results"][0]["trusted"], ben.json("id")["peer"]);
    [ana, ben]
}
