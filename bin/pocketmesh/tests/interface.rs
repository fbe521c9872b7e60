//! Programs keep working: this build still has every flag, exit code, field and request of the
//! promised release. `fixtures/interfaces/README.md` says how to change its snapshot.
//!
//! Each part of the interface is described as a JSON object. A fixture is the description of a
//! release, and this build's description must contain it.

mod commands;
mod openapi;
mod outputs;

pub use outputs::shape;

use serde_json::Value;
use std::{env, fs, path::Path};

/// The key of a list of what a caller must give. Unlike all else, it may shrink and must not grow.
const REQUIRES: &str = "caller must give";

/// Asserts that a description contains that of each release which has a fixture for `part`.
#[track_caller]
pub fn assert_kept(part: &str, current: &Value) {
    let releases = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/fixtures/interfaces");
    let file = format!("{part}.json");
    if let Some(name) = env::var_os("KEEP_RELEASE") {
        let entries = current.as_object().expect("an object").iter();
        let lines = Vec::from_iter(entries.map(|(key, value)| format!("{key:?}:{value}")));
        let text = format!("{{\n{}\n}}\n", lines.join(",\n"));
        fs::create_dir_all(releases.join(&name)).expect("a folder");
        fs::write(releases.join(&name).join(&file), text).expect("written");
    }
    let folders = fs::read_dir(releases).expect("the fixtures");
    let mut fixtures =
        Vec::from_iter(folders.map(|entry| entry.expect("listed").path().join(&file)));
    fixtures.retain(|fixture| fixture.exists());
    assert!(!fixtures.is_empty(), "no release has {file}");
    for fixture in fixtures {
        let released = serde_json::from_slice(&fs::read(&fixture).expect("read")).expect("JSON");
        let broken = breaks(&released, current).join("\n");
        assert!(
            broken.is_empty(),
            "{} is broken:\n{broken}",
            fixture.display()
        );
    }
}

/// What `old` has and `new` lacks. `null` stands for a value that is there, but was not seen.
fn breaks(old: &Value, new: &Value) -> Vec<String> {
    match (old, new) {
        (Value::Null, _) | (_, Value::Null) => Vec::new(),
        (Value::Object(old), Value::Object(new)) => {
            let inner = old.iter().flat_map(|(key, old)| {
                let found = match new.get(key) {
                    None => vec!["is gone".into()],
                    Some(new) if key == REQUIRES && breaks(new, old).is_empty() => Vec::new(),
                    Some(new) if key == REQUIRES => vec![format!("has grown to {new}")],
                    Some(new) => breaks(old, new),
                };
                found.into_iter().map(move |what| format!("{key} > {what}"))
            });
            inner.collect()
        }
        // A list is a set. For an item without a match, the nearest one says best what changed.
        (Value::Array(old), Value::Array(new)) => {
            let nearest = old.iter().flat_map(|old| {
                let others = new.iter().map(|new| breaks(old, new));
                others
                    .min_by_key(Vec::len)
                    .unwrap_or_else(|| vec![format!("{old} is gone")])
            });
            nearest.collect()
        }
        _ if old == new => Vec::new(),
        _ => vec![format!("{old} has become {new}")],
    }
}

/// Asserts that a planted change was found with these words, or for `None` that it has passed.
#[track_caller]
fn assert_finds(broken: &[String], words: Option<&str>) {
    match words {
        Some(words) => assert!(broken.concat().contains(words), "{words}: {broken:?}"),
        None => assert!(broken.is_empty(), "{broken:?}"),
    }
}
