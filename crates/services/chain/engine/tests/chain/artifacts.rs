//! The committed artifacts and texts. `contracts/check` also compiles the sources again.

use alloy_primitives::hex;
use pocketmesh_chain::contracts::{PACKAGES_DISCLOSURE, POSITIONS_DISCLOSURE};
use sha2::{Digest, Sha256};
use std::{fs, path::Path};

#[test]
fn the_artifacts_name_the_sources_as_they_are() {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("contracts");
    let files = fs::read_dir(&folder).expect("a folder").flatten();
    let mut names: Vec<_> = files
        .filter_map(|file| file.file_name().into_string().ok())
        .collect();
    names.retain(|name| name.ends_with(".sol"));
    names.sort();
    let line = |name: &String| {
        let source = fs::read(folder.join(name)).expect("a source");
        format!("{}  {name}\n", hex::encode(Sha256::digest(source)))
    };
    let committed = fs::read_to_string(folder.join("artifacts/SHA256SUMS")).expect("sums");
    assert_eq!(
        committed,
        names.iter().map(line).collect::<String>(),
        "run `just contracts`"
    );
}

#[test]
fn a_disclosure_fits_one_screen() {
    for text in [PACKAGES_DISCLOSURE, POSITIONS_DISCLOSURE] {
        assert!(text.lines().count() <= 23 && text.lines().all(|line| line.len() <= 80));
    }
}
