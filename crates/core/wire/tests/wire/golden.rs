//! The one comparison with the golden bytes in specs/vectors. Other crates include it by its path.

/// Compares `text` with a file of specs/vectors. With `UPDATE_VECTORS` set, writes it there first.
#[track_caller]
pub fn assert_golden(file: &str, text: &str) {
    let above = std::path::Path::new(env!("CARGO_MANIFEST_DIR")).ancestors();
    let mut folders = above.map(|folder| folder.join("specs/vectors"));
    let vectors = folders.find(|folder| folder.exists()).expect("a clone");
    let path = vectors.join(file);
    if std::env::var_os("UPDATE_VECTORS").is_some() {
        std::fs::write(&path, text).expect("vectors written");
    }
    let golden = std::fs::read_to_string(&path).expect(file);
    assert_eq!(
        text, golden,
        "the wire format changed: if that is meant, run with UPDATE_VECTORS=1"
    );
}
