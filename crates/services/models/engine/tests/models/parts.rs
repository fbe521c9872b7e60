//! The parts of a GGUF file become that file again.

use pocketmesh_models::parts::{Whole, names};
use pocketmesh_models::{describe, made};
use pocketmesh_nn::gguf::Gguf;
use std::fs;

/// One of two parts, with the keys that `llama-gguf-split` adds.
fn part(file: &[u8], number: usize) -> Vec<u8> {
    let layout = Gguf::parse(file).expect("a file").layout;
    let keys = [&layout.keys[..], &[]][number];
    let tensors = [&layout.tensors[..5], &layout.tensors[5..]][number];
    let long = |value: usize| (value as u64).to_le_bytes();
    let mut bytes = [&file[..8], &long(tensors.len()), &long(keys.len() + 3)].concat();
    bytes.extend(keys.iter().flat_map(|(_, entry)| *entry));
    for (key, kind, value) in [
        ("split.no", 2_u32, &long(number)[..2]),
        ("split.count", 2, &long(2)[..2]),
        ("split.tensors.count", 5, &long(layout.tensors.len())[..4]),
    ] {
        bytes.extend([&long(key.len()), key.as_bytes(), &kind.to_le_bytes(), value].concat());
    }
    let mut weights = Vec::new();
    for (entry, place) in tensors {
        bytes.extend([*entry, &long(weights.len())].concat());
        weights.extend(&file[place.start as usize..place.end.next_multiple_of(32) as usize]);
    }
    bytes.resize(bytes.len().next_multiple_of(32), 0);
    [bytes, weights].concat()
}

#[test]
fn only_the_right_parts_are_joined() {
    let file = made::thinker(1);
    let [first, second] = [0, 1].map(|number| part(&file, number));
    assert!(
        describe(&first)
            .unwrap_err()
            .to_string()
            .contains("one of 2 parts")
    );
    let folder = tempfile::tempdir().unwrap();
    let names = names("a-b-00002-of-00002.gguf").unwrap();
    assert_eq!(names[0], "a-b-00001-of-00002.gguf");
    let paths = Vec::from_iter(names.iter().map(|name| folder.path().join(name)));
    let error = || Whole::of(&paths).err().unwrap().to_string();
    fs::write(&paths[0], &first).unwrap();
    assert!(error().contains(&names[1]));
    for (wrong, reason) in [
        (&first[..], "its name says"),
        (&second[..second.len() - 40], "ends too early"),
        (&part(&made::llama(1), 1), "different models"),
    ] {
        fs::write(&paths[1], wrong).unwrap();
        assert!(error().contains(reason), "{}", error());
    }
    fs::write(&paths[1], second).unwrap();
    let whole = Whole::of(&paths).unwrap();
    let mut joined = Vec::new();
    whole.write(&mut joined).unwrap();
    assert!(joined == file && whole.bytes() == file.len() as u64);
}
