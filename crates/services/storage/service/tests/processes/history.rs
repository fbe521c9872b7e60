//! What a restore tells its user. `simulations/tests/sim/histories` covers the merges themselves.

use super::{OWNER, Scene};

#[test]
fn a_rehearsal_leaves_the_writer_alone_and_says_if_it_has_heard_no_quorum() {
    let scene = Scene::new(3);
    let reader = scene.newcomer;
    scene.write("data/first", b"one");
    scene.ok(OWNER, "storage put data");
    assert!(
        !scene
            .ok(reader, "storage recover --read-only")
            .contains("no quorum")
    );
    scene.fails(reader, "storage rm data/first", 2, "only reads");

    scene.write("data/second", b"two");
    scene.ok(OWNER, "storage put data");
    scene.wait_until_whole(OWNER);
    scene.mesh.kill(1);
    scene.mesh.kill(2);
    scene.fails(reader, "storage recover --read-only", 0, "no quorum");
    scene.assert_has(reader, "data");
}
