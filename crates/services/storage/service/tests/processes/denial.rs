//! Denying a keeper or a client loses no file. specs/protocol/admission.md.

use super::{OWNER, Scene};
use crate::program::assert_contains;

/// Returns what the command has said.
fn deny(scene: &Scene, at: usize, verb: &str, peer: usize) -> String {
    let output = scene.mesh.ok(at, &["deny", verb, &scene.ids[peer]]);
    String::from_utf8_lossy(&output.stderr).into()
}

#[test]
fn a_denied_keeper_is_replaced_and_both_sides_are_told_what_becomes_of_the_files() {
    let scene = Scene::new(4);
    scene.write("papers/letter", &vec![7; 100_000]);
    scene.ok(OWNER, "storage put papers");
    scene.wait_until_whole(OWNER);
    let replaced = scene.keepers(OWNER)[0];
    deny(&scene, OWNER, "add", replaced);
    scene.mesh.wait_until("it is replaced", || {
        !scene.keepers(OWNER).contains(&replaced)
    });
    scene.wait_until_whole(OWNER);

    // No spare keeper is left now.
    let keepers = scene.keepers(OWNER);
    assert_contains(&deny(&scene, OWNER, "add", keepers[0]), "enough to rebuild");
    deny(&scene, OWNER, "add", keepers[1]);
    let last = keepers[2];
    assert_contains(&deny(&scene, OWNER, "add", last), "NOT READABLE");
    assert_contains(&deny(&scene, last, "add", OWNER), "its files stay until");

    deny(&scene, last, "rm", OWNER);
    deny(&scene, OWNER, "rm", last);
    scene.assert_has(OWNER, "papers");
}
