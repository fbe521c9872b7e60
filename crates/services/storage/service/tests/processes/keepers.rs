//! Keepers that cheat, die or fill up, and who pays them.

use super::{OWNER, Scene, noise};
use crate::{
    mesh::credit::{agree, audit, verify},
    program::{list, text_of},
};
use std::fs;

fn has_earned(scene: &Scene, peer: usize) -> bool {
    scene.json(peer, "wallet balance")["owed_to_us"] != "0"
}

#[test]
fn keepers_that_drop_or_alter_a_tenth_are_not_paid_and_are_replaced() {
    let scene = Scene::new(8);
    for number in 0..20 {
        scene.write(&format!("data/{number}"), &noise(number, 100_000));
        scene.ok(OWNER, "storage put data");
    }
    let keepers = scene.keepers(OWNER);
    let (cheats, honest) = keepers.split_at(2);
    for (dropped, altered) in scene
        .shards(cheats[0])
        .iter()
        .zip(&scene.shards(cheats[1]))
        .step_by(10)
    {
        fs::remove_file(dropped).unwrap();
        fs::write(altered, noise(0, fs::read(altered).unwrap().len())).unwrap();
    }
    scene.fails(OWNER, "storage check --all", 3, "had lost data");
    scene.wait_until_whole(OWNER);
    assert!(
        !scene
            .keepers(OWNER)
            .iter()
            .any(|peer| cheats.contains(peer))
    );
    scene.mesh.wait_until("the others are paid", || {
        honest.iter().all(|&peer| has_earned(&scene, peer))
    });
    assert!(!cheats.iter().any(|&peer| has_earned(&scene, peer)));

    scene.mesh.wait_until("all books agree", || {
        agree(&scene.mesh, &Vec::from_iter(0..9))
    });
    (0..9).for_each(|peer| drop(audit(&scene.mesh, peer)));
    scene.ok(OWNER, &format!("receipts export {:064} -o receipts", 0));
    let (code, account) = verify(&scene.path("receipts"));
    assert_eq!(code, Some(0), "{account}");
    // Only the two rebuilt shards are left.
    keepers.iter().for_each(|&peer| scene.mesh.kill(peer));
    scene.assert_has(OWNER, "data");
}

#[test]
fn a_custodian_pays_and_repairs_while_the_owner_is_away_and_cannot_read() {
    let scene = Scene::new(4);
    let nas = scene.newcomer;
    scene.fails(
        OWNER,
        &format!("storage custodian {}", scene.ids[nas]),
        2,
        "fleet",
    );
    let code = text_of(&scene.json(OWNER, "fleet invite")["code"]);
    scene.ok(nas, &format!("fleet join {code} --name nas"));
    scene.ok(nas, "config set rent.patience 1s");
    scene.ok(OWNER, "storage custodian nas");
    scene.write("data/file", &noise(1, 300_000));
    scene.ok(OWNER, "storage put data");
    let first = scene.keepers(OWNER);
    for peer in [OWNER, nas, first[0], first[1]] {
        scene.mesh.kill(peer);
    }
    // It takes one of the two places itself. Nobody asks it for anything.
    scene.ok(nas, "keep space 1GiB");
    let _nas = scene.mesh.restart_beside(nas, first[2]);
    let spare = (1..=4).find(|peer| !first.contains(peer)).unwrap();
    scene.mesh.wait_until("both are replaced", || {
        [nas, spare].iter().all(|&it| !scene.shards(it).is_empty())
    });
    scene.wait_until_whole(nas);
    scene.ok(nas, "storage check");
    scene
        .mesh
        .wait_until("the custodian pays", || has_earned(&scene, spare));
    scene.fails(nas, "storage ls", 2, "no storage");

    scene.mesh.kill(first[2]);
    let _owner = scene.mesh.restart_beside(OWNER, nas);
    scene
        .mesh
        .wait_until("the owner knows the new keepers", || {
            scene.keepers(OWNER).contains(&spare)
        });
    scene.assert_has(OWNER, "data");
}

#[test]
fn full_disks_and_full_keepers_lose_nothing_and_say_why() {
    let scene = Scene::new(3);
    scene.write("old/file", &noise(1, 100_000));
    scene.ok(OWNER, "storage put old");
    scene.write("new/file", &noise(2, 5_000_000));
    scene.mesh.limit_files(OWNER, Some(3 << 20));
    scene.fails(OWNER, "storage put new", 1, "is full");
    scene.mesh.limit_files(OWNER, None);

    scene.mesh.limit_files(1, Some(3 << 20));
    scene.ok(2, "keep space 1MiB");
    scene.fails(
        OWNER,
        "storage put new --timeout 2s --ignore-room",
        3,
        "no more room",
    );
    scene.assert_has(OWNER, "old");
    scene.mesh.limit_files(1, None);
    scene.ok(2, "keep space 1GiB");
    scene.ok(OWNER, "storage sync");
    scene.wait_until_whole(OWNER);

    let locker = text_of(&scene.locker(OWNER)["id"]);
    scene.ok(3, &format!("keep drop {locker:.12}"));
    scene.ok(scene.newcomer, "storage recover");
    scene.assert_has(scene.newcomer, "new");
    assert!(scene.shards(3).is_empty() && list(&scene.json(3, "keep list")["rentals"]).is_empty());
}

#[test]
fn a_keeper_without_room_for_commits_is_still_paid_and_a_former_custodian_lets_go() {
    let scene = Scene::new(3);
    scene.write("data/old", &noise(1, 2 << 20));
    scene.ok(OWNER, "storage put data");
    scene.ok(2, "keep space 1MiB");
    scene.ok(OWNER, "storage put words");
    scene.fails(OWNER, "storage check", 3, "ask its owner");
    assert!(!scene.ok(OWNER, "storage status").contains("silent"));
    scene
        .mesh
        .wait_until("it is paid", || has_earned(&scene, 2));

    let code = text_of(&scene.json(OWNER, "fleet invite")["code"]);
    scene.ok(1, &format!("fleet join {code} --name nas"));
    scene.ok(OWNER, "storage custodian nas");
    scene.ok(1, "storage status");
    scene.ok(scene.newcomer, "storage recover");
    scene.ok(scene.newcomer, "storage put words again");
    scene.mesh.wait_until("it has no locker", || {
        scene.run(1, "storage status").status.code() == Some(2)
    });
}

#[test]
fn both_sides_are_told_when_a_keeper_turns_private() {
    let scene = Scene::new(3);
    scene.write("old/file", &noise(1, 100_000));
    scene.ok(OWNER, "storage put old");
    for keeper in 1..=3 {
        scene.ok(keeper, "config set provide.private true");
        let findings = &scene.json(keeper, "keep list")["findings"];
        assert_eq!(findings[0]["code"], "keeping_restricted");
    }
    scene.write("new/file", &noise(2, 100_000));
    scene.fails(OWNER, "storage put new", 3, "their `keep list`");
    scene.assert_has(OWNER, "old");

    let owner = &scene.ids[OWNER];
    for keeper in 1..=3 {
        scene.ok(keeper, &format!("keep allow {owner}"));
    }
    scene.ok(OWNER, "storage put new");
}
