//! The exit codes and the JSON of the commands in `session.txt`, run on a small mesh.

use super::{assert_finds, assert_kept, breaks};
use crate::program::{Place, guest};
use crate::rig::{Killed, Testnet};
use pocketmesh_models::made;
use serde_json::{Deserializer, Value, json};
use std::{fs, os::unix::fs::symlink};

const STUDY: &str = r#"
holders = 1
epsilon = 1
round_time = "1s"
statistics = [{ mean = "age" }]
columns.age = { min = 0, max = 100 }
"#;

/// Replaces each value by the name of its type, and the items of a list by their union.
pub fn shape(value: &Value) -> Value {
    match value {
        Value::Null => Value::Null,
        Value::Bool(_) => json!("boolean"),
        Value::Number(number) if number.is_f64() => json!("float"),
        Value::Number(_) => json!("integer"),
        Value::String(_) => json!("string"),
        Value::Array(items) => json!([items.iter().map(shape).fold(Value::Null, union)]),
        Value::Object(fields) => fields
            .iter()
            .map(|(key, field)| (key, shape(field)))
            .collect(),
    }
}

fn union(mut all: Value, next: Value) -> Value {
    match next {
        Value::Object(fields) if all.is_object() => {
            for (key, field) in fields {
                all[&key] = union(all[&key].take(), field);
            }
        }
        Value::Array(mut items) if all.is_array() => all[0] = union(all[0].take(), items.remove(0)),
        _ if all.is_null() => return next,
        _ => {}
    }
    all
}

/// The first JSON value that a command has printed, or `null`. Which kinds of records follow in a
/// journal depends on timing.
fn printed(stdout: &[u8]) -> Value {
    let first = Deserializer::from_slice(stdout).into_iter().next();
    first.and_then(Result::ok).unwrap_or_default()
}

fn describe(code: Option<i32>, printed: &Value) -> Value {
    let prints = shape(printed);
    // Otherwise a command that has stopped printing would pass as one whose values were not seen.
    let is_empty = prints.is_null() || prints == json!([null]);
    json!({ "exit": code, "prints": if is_empty { json!("nothing") } else { prints } })
}

#[test]
fn no_exit_code_or_field_of_a_release_is_lost() {
    let _turn = Testnet::turn();
    let place = Place::new();
    for name in ["noop", "primes", "textgen"] {
        symlink(guest(name), place.path(&format!("{name}.wasm"))).unwrap();
    }
    place.file("llama.gguf", made::llama(1));
    place.file("job.toml", "program = \"noop.wasm\"");
    fs::create_dir(place.path("site")).unwrap();
    place.file("site/index.html", "Hello");
    place.file("visits.csv", "age\n20\n70\n");
    place.file("ages.toml", STUDY);
    let mut testnet = place.command(&["testnet", "--json", "--peers", "3", "--dir", "net"]);
    let (_testnet, ready) = Killed::try_start(&mut testnet, "").unwrap();
    let mut last = printed(ready.as_bytes());
    let mut all = json!({ "testnet": describe(None, &last) });
    let mut variables: Vec<(&str, String)> = Vec::new();
    let session = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/interface/session.txt");
    let session = fs::read_to_string(session).unwrap();
    for line in session.lines().filter(|line| !line.starts_with('#')) {
        if let Some((name, pointer)) = line.split_once(" = ") {
            let value = last.pointer(pointer).and_then(Value::as_str);
            variables.push((name, value.expect(line).into()));
        } else if !line.is_empty() {
            let filled = variables
                .iter()
                .fold(line.to_owned(), |text, (name, value)| {
                    text.replace(name, value)
                });
            let mut command = place.command(&["--json"]);
            command
                .args(filled.split(' '))
                .env("POCKETMESH_HOME", place.path("net/peer-0"));
            let output = command.output().unwrap();
            // The test harness shows this only after a failure.
            println!("{filled}: {}", String::from_utf8_lossy(&output.stderr));
            last = printed(&output.stdout);
            all[line] = describe(output.status.code(), &last);
        }
    }
    assert_kept("outputs", &all);
}

#[test]
fn a_planted_change_of_an_output_is_found_unless_it_only_adds() {
    let old = r#"[{"id":"a","rtt":null},{"id":"b","rtt":0.5,"tags":[1]}]"#;
    for (code, new, found) in [
        (0, old.replace("id", "name"), Some("id > is gone")),
        (
            0,
            old.replace("0.5", "\"0.5\""),
            Some("\"float\" has become \"string\""),
        ),
        (
            0,
            old.replace("[1]", "1"),
            Some("[\"integer\"] has become \"integer\""),
        ),
        (0, "[]".into(), Some("has become \"nothing\"")),
        (0, "a table".into(), Some("has become \"nothing\"")),
        (1, old.into(), Some("exit > 0 has become 1")),
        (
            0,
            old.replace("0.5", "null,\"new\":true").replace("[1]", "[]"),
            None,
        ),
    ] {
        let new = describe(Some(code), &printed(new.as_bytes()));
        assert_finds(
            &breaks(&describe(Some(0), &printed(old.as_bytes())), &new),
            found,
        );
    }
}
