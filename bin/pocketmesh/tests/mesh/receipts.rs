//! The receipts, proofs and paid relaying of releases. `fixtures/make-receipts` wrote them.

use super::housekeeping::{assert_includes, unpack};
use crate::rig::{DAEMON, Testnet, command};
use serde_json::{Map, Value};
use std::{fs, process::Command};
use tempfile::TempDir;

const RELEASES: [&str; 4] = ["997cdf6e", "df2e8502", "2440a13f", "26bad121"];

/// The files of a release, and its JSON for each of some commands.
struct Release {
    folder: TempDir,
    said: Map<String, Value>,
}

impl Release {
    fn unpack(commit: &str) -> Self {
        let folder = unpack(&format!("receipts/{commit}.tar.gz"));
        let said = fs::read(folder.path().join("said.json")).expect("read");
        let said = serde_json::from_slice(&said).expect("JSON");
        Self { folder, said }
    }

    fn command(&self, line: &str) -> Command {
        let mut command = command();
        command.current_dir(&self.folder).args(line.split(' '));
        command
    }

    fn ok(&self, line: &str) -> Vec<u8> {
        let output = self.command(line).output().expect("it runs");
        assert!(output.status.success(), "{line}: {output:?}");
        output.stdout
    }

    /// Asserts that a command says all that it said in the release.
    fn repeats(&self, line: &str) {
        let now = serde_json::from_slice(&self.ok(&format!("--json {line}"))).expect("JSON");
        assert_includes(&now, &self.said[line], line);
    }
}

#[test]
fn receipts_and_proofs_of_the_release_verify_and_replay() {
    for release in RELEASES.map(Release::unpack) {
        release.repeats("receipts verify tasks.cbor");
        release.repeats("receipts verify relaying.cbor");
        release.repeats("receipts replay task.cbor");
        release.repeats("receipts verify-fraud proof.cbor");
    }
}

#[test]
fn its_relay_and_both_clients_keep_their_balances_history_and_audit() {
    for release in RELEASES.map(Release::unpack) {
        for peer in ["relay", "requester", "worker"] {
            let accounts = ["wallet balance", "wallet export", "receipts list"];
            let accounts = accounts.map(|line| format!("--data-dir {peer} {line}"));
            accounts.iter().for_each(|line| release.repeats(line));
            release.repeats(&format!("--data-dir {peer} ledger audit"));

            // A daemon restores the accounts in its own way, and may append to the journal.
            let daemon = format!("--data-dir {peer} {}", DAEMON.join(" "));
            let _daemon = Testnet::started(release.command(&daemon));
            accounts.iter().for_each(|line| release.repeats(line));
            release.ok(&format!("--data-dir {peer} ledger audit"));
        }
    }
}

#[test]
fn its_receipts_are_exported_as_the_same_bytes() {
    for release in RELEASES.map(Release::unpack) {
        for file in ["tasks.cbor", "relaying.cbor"] {
            let job = release.said[&format!("receipts verify {file}")]["job"].as_str();
            let job = job.expect("an id");
            release.ok(&format!(
                "--data-dir requester receipts export {job} -o again-{file}"
            ));
            let [then, now] = ["", "again-"]
                .map(|prefix| fs::read(release.folder.path().join(format!("{prefix}{file}"))));
            assert!(now.expect("read") == then.expect("read"), "{file}");
        }
    }
}
