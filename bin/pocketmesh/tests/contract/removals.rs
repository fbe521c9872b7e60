//! Every kind of grant goes through a removal, a theft, a replacement, a namesake and a copy of the
//! data folder, on real daemons. specs/protocol/grants.md.

use crate::{
    member::{Member, founded},
    program::{list, text_of},
    rig::{LIMIT, poll},
};
use pocketmesh_home::grants::{Class, Grant, Kind, Row, Table};
use std::{collections::BTreeSet, process::Command};

/// A mesh whose founder has given all kinds of grants to Ben's only device.
struct Scene {
    founder: Member,
    ben: Member,
}

impl Scene {
    fn new() -> Self {
        let (founder, _) = founded();
        let ben = Member::joined(&founder.ok("invite ben"));
        founder.wait_for_neighbours(&["ben/pc"]);
        let scene = Self { founder, ben };
        // A denied device could not join the fleet, and a member of that needs no trust.
        let mut kinds = Kind::ALL.to_vec();
        kinds.sort_by_key(|it| (it.class() == Class::Denial, it.class() == Class::Fleet));
        kinds.into_iter().for_each(|it| scene.give(it));
        scene.expect(&scene.ben, |_| true, |_| false);
        scene
    }

    fn give(&self, kind: Kind) {
        let Self { founder, ben } = self;
        let line = match kind {
            Kind::Deny => "deny add ben",
            Kind::Allow => "allow add ben",
            Kind::Support => "support ben --share 70",
            Kind::Keep => "keep allow ben",
            Kind::KeepForever => "keep allow ben --forever",
            Kind::Trust => "trust ben",
            Kind::Guest => "custody ben --yes",
            Kind::Fleet => {
                let code = text_of(&founder.run("--json fleet invite").json()["code"]);
                return drop(ben.ok(&format!("fleet join {code} --name pc")));
            }
            // Their commands refuse root, or need a model or a job. They write just such a row.
            Kind::Lend | Kind::Native | Kind::Exit | Kind::Model | Kind::Custodian => {
                let grant = Grant::new(ben.ok("id").parse().expect("an id"), kind);
                let given = Table::of(&founder.place.home()).give(&grant, &Row::default());
                return given.expect("written");
            }
        };
        founder.ok(line);
    }

    fn join(&self, invite: &str) -> Member {
        Member::joined(&self.founder.ok(invite))
    }

    /// Waits until a device has exactly the classes that are `active`, and those that are `offered`.
    #[track_caller]
    fn expect(&self, device: &Member, active: fn(Class) -> bool, offered: fn(Class) -> bool) {
        let id = device.ok("id");
        for (state, which) in [("active", active), ("awaits_confirmation", offered)] {
            let kinds = Kind::ALL.iter().filter(|it| which(it.class()));
            let kinds = BTreeSet::from_iter(kinds.map(|it| it.name().to_owned()));
            poll(LIMIT, &format!("{state}: {kinds:?}"), || {
                kinds_of(&self.founder, &id, state) == kinds
            });
        }
    }

    #[track_caller]
    fn expect_heir(&self, device: &Member) {
        self.expect(device, passes, |it| it == Class::Consent);
        self.expect(&self.ben, |_| false, |_| false);
    }
}

fn passes(class: Class) -> bool {
    matches!(class, Class::Denial | Class::Share)
}

fn kinds_of(giver: &Member, id: &str, state: &str) -> BTreeSet<String> {
    let table = giver.run("--json grants table").json();
    let rows = list(&table).iter();
    rows.filter(|it| it["key"]["peer"] == id && it["state"] == state)
        .map(|it| text_of(&it["key"]["kind"]))
        .collect()
}

#[test]
fn after_a_removal_no_consent_returns_with_the_device_until_it_is_confirmed() {
    let scene = Scene::new();
    let Scene { founder, ben } = &scene;
    founder.ok("mesh remove ben/pc");
    scene.expect(ben, |_| false, |_| false);
    ben.ok("stop");
    ben.join(&founder.ok("invite ben")).succeeds();
    scene.expect(ben, |it| it != Class::Consent, |it| it == Class::Consent);

    founder.ok("grants confirm ben");
    let awaited = kinds_of(founder, &ben.ok("id"), "awaits_confirmation");
    assert_eq!(awaited, [Kind::Native.name().into()].into());
    founder.ok("grants decline ben");
    assert!(kinds_of(founder, &ben.ok("id"), "active").contains(Kind::Trust.name()));
}

#[test]
fn after_a_theft_an_older_invitation_gets_nothing_and_a_new_one_what_passes() {
    let scene = Scene::new();
    let older = scene.founder.ok("invite ben");
    scene.founder.ok("mesh remove ben/pc --stolen");
    Member::new().join(&older).fails(1, &["withdrawn"]);
    scene.expect_heir(&scene.join("invite ben"));
}

#[test]
fn a_replacement_gets_the_shares_and_the_denial() {
    let scene = Scene::new();
    scene.expect_heir(&scene.join("invite ben --replaces ben/pc"));
}

#[test]
fn a_namesake_gets_nothing() {
    let scene = Scene::new();
    scene.founder.ok("mesh remove ben");
    let namesake = scene.join("invite ben");
    // Grants pass within the step that admits a device, so they would show by now.
    scene.founder.wait_for_neighbours(&["ben/pc"]);
    scene.expect(&namesake, |_| false, |_| false);
}

#[test]
fn a_copy_of_the_folder_has_every_denial_and_no_consent() {
    let scene = Scene::new();
    scene.founder.ok("stop");
    let copy = Member::new();
    let mut command = Command::new("cp");
    command.arg("-aT").arg(scene.founder.place.home());
    assert!(
        command
            .arg(copy.place.home())
            .status()
            .expect("cp")
            .success()
    );
    copy.ok("daemon --detach");
    let scene = Scene {
        founder: copy,
        ..scene
    };
    scene.expect(&scene.ben, |it| it != Class::Consent, |_| false);
}
