//! Outcomes and fuel as the profile's first engine gave them. An engine that gives the same may
//! keep the profile's name. specs/protocol/execution.md §2.

use pocketmesh_types::{Hash, ProfileId};
use std::collections::BTreeMap;
use std::fs;

/// If this variable is set, new cases are added. No recorded case of a profile ever changes.
const RECORD: &str = "RECORD_OUTCOMES";

/// The results of some cases. The name of a case includes the hash of its program, so a changed
/// program is a new case.
#[derive(Default)]
pub struct Results(BTreeMap<String, String>);

impl Results {
    pub fn add(&mut self, name: &str, program: &[u8], result: String) {
        let case = format!("{name} {}", Hash::of(program).short());
        assert!(self.0.insert(case, result).is_none(), "{name} is twice");
    }

    /// Compares them with the file of this set and this profile.
    pub fn assert_recorded(&self, set: &str, profile: ProfileId) {
        let folder = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/recorded");
        let path = format!("{folder}/{}-{set}.txt", profile.0.short());
        let text = fs::read_to_string(&path).unwrap_or_default();
        let recorded = BTreeMap::from_iter(text.lines().filter_map(|line| line.split_once(": ")));
        let mut new = Vec::new();
        for (case, result) in &self.0 {
            match recorded.get(case.as_str()) {
                Some(before) => assert_eq!(
                    result, before,
                    "{case} ends differently: this engine needs a new profile (`REFERENCE_ENGINE`)"
                ),
                None => new.push(format!("{case}: {result}\n")),
            }
        }
        if new.is_empty() {
            return;
        }
        assert!(
            std::env::var_os(RECORD).is_some(),
            "{path} lacks {} cases: add them with {RECORD}=1, before any change of the engine",
            new.len()
        );
        fs::write(&path, text + &new.concat()).expect("the file can be written");
    }
}
