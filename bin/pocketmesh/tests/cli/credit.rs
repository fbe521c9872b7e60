//! `wallet`, `receipts` and `ledger` without a daemon, on a data folder and a file of receipts that
//! an earlier build has written.

use crate::program::{Place, list, names};
use pocketmesh_home::LAYOUT;
use serde_json::Value;
use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

const REDEEMABLE: &str = if cfg!(feature = "chain") {
    "redeemable only in a vault"
} else {
    "not redeemable"
};

fn fixture(name: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR"))
        .join("tests/fixtures")
        .join(name)
}

/// A place whose data folder is a copy of the fixture.
fn place() -> Place {
    let place = Place::new();
    fs::create_dir(place.home()).expect("made");
    for name in names(&fixture("folder-2")) {
        let to = place.home().join(&name);
        fs::copy(fixture("folder-2").join(&name), &to).expect("copied");
        fs::set_permissions(to, fs::Permissions::from_mode(0o600)).expect("set");
    }
    place
}

fn expected() -> Value {
    let said = fs::read(fixture("folder-2.json")).expect("read");
    let mut wallet: Value = serde_json::from_slice(&said).expect("JSON");
    // The build that wrote the folder had no such field.
    wallet["services"] = Value::Array(Vec::new());
    wallet
}

#[test]
fn a_folder_that_another_build_wrote_opens_with_its_balances() {
    let place = place();
    assert_eq!(
        place.run(&["wallet", "balance", "--json"]).json(),
        expected()
    );
    let audit = place.run(&["ledger", "audit", "--json"]).json();
    assert_eq!(audit["good"], true);
    assert_eq!(audit["wallet"], expected());
    assert_eq!(audit["records"].as_u64(), Some(RECORDS));
    assert_eq!(audit["credit_records"].as_u64(), Some(CREDIT));
    let elsewhere = Place::new();
    let named = elsewhere.run(&["ledger", "audit", &place.home().display().to_string()]);
    assert!(named.succeeds().contains("good: "), "{named:?}");
    assert!(named.stdout.contains(REDEEMABLE), "{named:?}");
    let before = fs::read(fixture("folder-2").join("journal")).expect("read");
    assert_eq!(
        fs::read(place.home().join("journal")).expect("read"),
        before,
        "an audit changes nothing"
    );
}

/// The fixture's journal: all its records, and those about credit. It has two jobs, with what was
/// paid, received and acknowledged for them.
const RECORDS: u64 = 48;
const CREDIT: u64 = 4;

#[test]
fn history_and_export_agree_and_end_with_the_balance() {
    let place = place();
    let rows = place.run(&["wallet", "export", "--json"]).json();
    let rows = rows.as_array().expect("a list");
    let csv = place.run(&["wallet", "export"]).succeeds().to_owned();
    assert_eq!(csv.lines().count(), rows.len() + 1);
    assert_eq!(
        rows.last().expect("a row")["owed_by_us"],
        expected()["owed_by_us"]
    );
    let history = place.run(&["wallet", "history", "--last", "2"]);
    assert!(history.succeeds().contains("nano-credits"), "{history:?}");
    assert!(history.stderr.contains("left out"), "{history:?}");
    let listed = place.run(&["receipts", "list", "--json"]).json();
    let kinds: Vec<_> = list(&listed)
        .iter()
        .map(|row| row["what"].clone())
        .collect();
    assert!(kinds.contains(&"paid".into()), "{listed}");
    assert!(kinds.contains(&"received".into()), "{listed}");
}

#[test]
fn receipts_can_be_verified_without_a_data_folder() {
    let place = Place::new();
    let file = place.file(
        "receipts.cbor",
        fs::read(fixture("receipts-1.cbor")).expect("read"),
    );
    let good = place.run(&["receipts", "verify", &file]);
    assert!(
        good.succeeds().contains("good: every signature") && good.stdout.contains(REDEEMABLE),
        "{good:?}"
    );
    assert_eq!(
        place.run(&["receipts", "verify", &file, "--json"]).json()["paid"][0]["tasks"],
        70
    );
    assert_eq!(
        place.names(),
        ["receipts.cbor"],
        "no data folder is needed, and none is made"
    );
    // The library's tests change every byte. This one only checks the command's answer.
    let bytes = fs::read(&file).expect("read");
    for at in (0..bytes.len()).step_by(61) {
        let mut changed = bytes.clone();
        changed[at] ^= 4;
        let changed = place.file("changed.cbor", changed);
        place
            .run(&["receipts", "verify", &changed])
            .fails(1, &["changed.cbor: it "]);
    }
}

#[test]
fn receipts_are_exported_but_never_overwrite_a_file() {
    let place = place();
    let job = place.run(&["receipts", "list", "--json"]).json();
    let job = list(&job)
        .iter()
        .find(|row| row["what"] == "paid")
        .expect("one")["job"]
        .clone();
    let job = job.as_str().expect("an id");
    place.ok(&["receipts", "export", job, "-o", "out.cbor"]);
    assert_eq!(
        fs::read(place.path("out.cbor")).expect("read"),
        fs::read(fixture("receipts-1.cbor")).expect("read")
    );
    place
        .run(&["receipts", "export", job, "-o", "out.cbor"])
        .fails(1, &["cannot write out.cbor"]);
}

#[test]
fn an_audit_exits_with_1_at_the_first_bad_record() {
    let place = place();
    let path = place.home().join("journal");
    let mut bytes = fs::read(&path).expect("read");
    let middle = bytes.len() / 2;
    bytes[middle] ^= 1;
    fs::write(&path, bytes).expect("written");
    place
        .run(&["ledger", "audit"])
        .fails(1, &["journal record ", "is damaged"]);
    let output = place.run(&["ledger", "audit", "--json"]);
    assert_eq!(output.code, 1);
    assert!(output.stdout.contains("\"good\": false"), "{output:?}");
    assert!(output.stdout.contains("is damaged"), "{output:?}");
    place.run(&["wallet", "balance"]).fails(1, &["is damaged"]);
}

#[test]
fn a_folder_of_a_later_version_is_refused() {
    let place = place();
    let later = LAYOUT + 1;
    fs::write(place.home().join("version"), format!("{later}\n")).expect("written");
    let refusal = format!("has version {later}, and this release opens 1 to {LAYOUT}");
    for command in [
        &["daemon"][..],
        &["ledger", "audit"],
        &["wallet", "balance"],
    ] {
        place
            .run(command)
            .fails(2, &[&refusal, "use the release that made it"]);
    }
}
