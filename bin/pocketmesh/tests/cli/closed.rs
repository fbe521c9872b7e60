//! Invitations and closed meshes, from the command line. specs/protocol/membership.md.

use crate::harness::terminal;
use crate::member::{Member, founded};
use crate::program::{Ended, assert_contains, list, text_of, typed};
use crate::rig::{LIMIT, poll};
use serde_json::Value;
use std::{fs, process::Stdio};

#[test]
fn a_deputy_invites_and_removes_while_the_founder_is_off() {
    let (founder, _) = founded();
    let invitations = founder.ok("invite ana ben");
    let [ana, ben] = [0, 1].map(|nth| Member::joined(invitations.lines().nth(nth).unwrap()));
    ben.run("invite cleo")
        .fails(2, &["only the founder and the deputies"]);
    founder.ok("mesh appoint ana");
    ana.wait_for_neighbours(&["ben/pc", "founder/server"]);
    let page = founder.ok("mesh members");
    for part in [
        "ana/pc",
        "deputy",
        "core",
        env!("CARGO_PKG_VERSION"),
        "connected",
    ] {
        assert_contains(&page, part);
    }
    assert!(page.ends_with(" founder"), "{page}");
    poll(LIMIT, "the appointment", || ana.mesh()["role"] == "deputy");
    founder.ok("stop");

    let cleo = Member::joined(&ana.ok("invite cleo"));
    cleo.wait_for_neighbours(&["ana/pc", "ben/pc"]);
    ana.ok("mesh remove ben");
    cleo.wait_for_neighbours(&["ana/pc"]);
    ben.wait_for_neighbours(&[]);
    let knock = ben.run(&format!("-q peers connect {}", cleo.address()));
    knock.fails(1, &["was removed from the mesh"]);
    assert_contains(&ben.ok("status"), "was removed from the mesh");

    founder.ok(&format!("daemon --detach --bootstrap {}", cleo.address()));
    poll(LIMIT, "the founder's list", || {
        founder.members(|_| true) == ["ana/pc", "cleo/pc", "founder/server"]
    });
}

#[test]
fn a_person_loses_all_grants_at_once_and_others_keep_theirs() {
    let (founder, _) = founded();
    let _members = ["ben", "cleo"].map(|it| Member::joined(&founder.ok(&format!("invite {it}"))));
    founder.wait_for_neighbours(&["ben/pc", "cleo/pc"]);
    for line in ["trust ben cleo", "support ben --share 10"] {
        founder.ok(line);
    }
    founder.run("grants revoke ben -q").fails(2, &["--yes"]);
    assert_contains(&founder.ok("grants table"), "ben/pc");
    founder.ok("grants revoke ben --yes");
    let table = founder.ok("grants table");
    assert!(
        table.contains("cleo/pc") && !table.contains("ben"),
        "{table}"
    );
    founder
        .run("grants revoke ben")
        .fails(2, &["names no grant"]);
}

#[test]
fn a_verb_after_trust_or_lend_is_a_name_only_if_a_member_has_it() {
    let (founder, _) = founded();
    let _member = Member::joined(&founder.ok("invite ls"));
    founder.wait_for_neighbours(&["ls/pc"]);
    assert_contains(&founder.ok("trust list"), "only your fleet");
    founder.run("trust list ls").fails(2, &["id `list`"]);
    founder.run("lend revoke ls").fails(2, &["`ls` is not on"]);
    founder.run("trust revoke").fails(2, &["is missing"]);

    founder.ok("trust ls");
    assert_contains(&founder.ok("trust list"), "ls/pc");
    founder.ok("trust revoke ls");
    assert_contains(&founder.ok("trust list"), "only your fleet");

    founder.ok("trust ls");
    founder.ok("stop");
    assert_eq!(
        founder.run("--json trust rm ls").json()["is_trusted"],
        false
    );
}

#[test]
fn void_invitations_and_outsiders_are_refused_with_their_reasons() {
    let (founder, _) = founded();
    let newcomer = Member::new();
    let brief = founder.ok("invite --expires 1s");
    let used = founder.ok("invite ana");
    let _ana = Member::joined(&used);
    newcomer.join(&used).fails(1, &["used up"]);
    newcomer
        .join(&used[..used.len() - 1])
        .fails(2, &["copy the whole word"]);
    newcomer
        .run(&format!("-q join {used}"))
        .fails(2, &["--yes"]);
    poll(LIMIT, "the expiry", || {
        founder.mesh()["invited"] == Value::Array(Vec::new())
    });
    newcomer.join(&brief).fails(2, &["has expired"]);

    // Another mesh of the same name, whose invitations name this one's address.
    let (forger, _) = founded();
    let address = founder.address();
    let (host, _) = address.split_once("/p2p/").unwrap();
    forger.ok(&format!(r#"config set announce ["{host}"]"#));
    let forged = forger.ok("invite");
    forger.ok("stop");
    newcomer.join(&forged).fails(1, &["neither the founder"]);

    newcomer.ok(&format!("daemon --detach --bootstrap {address}"));
    poll(LIMIT, "the reason", || {
        newcomer.ok("status").contains("the mesh is closed")
    });
    assert_eq!(founder.members(|it| it["is_connected"] == true), ["ana/pc"]);
    let invitation = founder.ok("invite ben");
    newcomer.join(&invitation).fails(2, &["stop"]);
    newcomer.ok("stop");
    newcomer.join(&invitation).succeeds();
}

#[test]
fn the_words_make_a_new_device_the_founders() {
    let (lost, words) = founded();
    let ana = Member::joined(&lost.ok("invite ana"));
    lost.ok("stop");
    let new = Member::new();
    let recover = |words: &str| {
        let line = format!(
            "-q mesh recover lab --name new --bootstrap {}",
            ana.address()
        );
        let note = fs::File::open(new.place.file("words", words)).unwrap();
        let mut command = new.place.command(&typed(&line, &[]));
        Ended::from(command.stdin(Stdio::from(note)).output().unwrap())
    };
    recover(&("abandon ".repeat(11) + "about")).fails(2, &["not the words of this mesh"]);
    recover(&words).succeeds();
    poll(LIMIT, "the list", || new.members(|_| true).len() == 3);
    new.ok("mesh remove founder/server");
    poll(LIMIT, "the removal", || {
        ana.members(|_| true) == ["ana/pc", "founder/new"]
    });
}

#[test]
fn a_closed_mesh_stays_closed_whatever_happens_to_the_folder() {
    let (founder, _) = founded();
    let _ana = Member::joined(&founder.ok("invite ana"));
    let backup = founder.place.path("backup").display().to_string();
    founder.ok(&format!("data-dir backup {backup}"));
    founder.ok("mesh remove ana");
    founder.ok("stop");
    founder.ok(&format!("data-dir restore {backup}"));

    let pass = founder.place.home().join("mesh.pass");
    fs::write(&pass, "damaged").unwrap();
    founder.run("-q daemon --detach").fails(1, &["mesh.pass"]);
    fs::remove_file(pass).unwrap();
    founder.ok("daemon --detach");
    assert_eq!(founder.mesh()["is_closed"], true);
    assert!(!founder.members(|_| true).contains(&"ana/pc".into()));
}

#[test]
fn an_open_mesh_is_joined_with_one_string_too() {
    let founder = Member::new();
    founder.ok("mesh create lab");
    founder.run("invite ana").fails(2, &["--closed"]);
    founder.run("mesh remove ana").fails(2, &["is open"]);
    let invitation = founder.ok("invite");
    let [ana, _ben] = [(); 2].map(|()| Member::joined(&invitation));
    ana.join(&invitation).succeeds();
    assert_eq!(list(&founder.mesh()["members"]).len(), 3);
}

#[test]
fn a_member_with_an_accent_pastes_a_mail_renames_its_device_and_keeps_its_place() {
    let (founder, _) = founded();
    let invitation = founder.ok("invite Zoë");
    let (start, end) = invitation.split_at(70);
    let zoe = Member::joined(&format!("“{start} > {end}”."));
    zoe.ok("mesh rename Büro");
    founder.wait_for_neighbours(&["Zoe/Buro"]);

    founder.ok("invite Zoë");
    founder.ok("mesh withdraw Zoë");
    assert!(list(&founder.mesh()["invited"]).is_empty());

    // The line that upgrades a device has an invitation for a guest.
    zoe.ok("stop");
    zoe.ok(&format!("join {} --yes", founder.ok("invite")));
    founder.wait_for_neighbours(&["Zoe/Buro"]);
    assert_eq!(list(&founder.mesh()["invited"]).len(), 1);

    founder.ok("mesh remove Zoë");
    zoe.wait_for_neighbours(&[]);
    zoe.join(&founder.ok("invite again")).succeeds();
    founder.wait_for_neighbours(&["again/pc"]);
}

#[test]
fn a_device_switches_meshes_with_its_rules_and_loses_no_data() {
    let [(first, _), (second, _)] = [founded(), founded()];
    let ana = Member::joined(&first.ok("invite ana"));
    ana.ok("config set provide.cores 3");
    let withdrawn = second.ok("invite ana");
    second.ok("mesh withdraw ana");
    ana.join(&format!("{withdrawn} --switch"))
        .fails(1, &["withdrawn"]);
    ana.wait_for_neighbours(&["founder/server"]);

    let invitation = second.ok("invite ana");
    ana.join(&invitation).fails(2, &["mesh leave"]);
    ana.join(&format!("{invitation} --switch")).succeeds();
    second.wait_for_neighbours(&["ana/pc"]);
    assert_eq!(ana.ok("config get provide.cores"), "3");

    let id = ana.ok("id");
    ana.run("-q mesh leave").fails(2, &["--yes"]);
    let folder = text_of(&ana.run("--json mesh leave --yes").json()["folder"]);
    second.wait_for_neighbours(&[]);
    assert_ne!(ana.ok("id"), id);
    assert_eq!(ana.ok(&format!("id --data-dir {folder}")), id);
}

#[test]
fn grants_pass_to_the_device_that_replaces_a_lost_one() {
    let (founder, _) = founded();
    let _lost = Member::joined(&founder.ok("invite ana"));
    founder.ok("support ana --share 30");
    founder.ok("keep allow ana");
    founder.ok("mesh remove ana/pc");
    let new = Member::joined(&founder.ok("invite ana"));
    let id = new.ok("id");
    for key in ["support.projects", "keep.friends"] {
        poll(LIMIT, key, || {
            founder.ok(&format!("config get {key}")).contains(&id)
        });
    }
}

#[test]
fn the_code_of_a_fleet_is_sent_to_its_own_command() {
    let (founder, _) = founded();
    let code = text_of(&founder.run("--json fleet invite").json()["code"]);
    Member::new().join(&code).fails(2, &["fleet join"]);
}

#[test]
fn the_guest_of_a_thief_can_be_invited_again_while_the_thief_still_lets_it_in() {
    let (founder, _) = founded();
    let thief = Member::joined(&founder.ok("invite thief"));
    founder.ok("mesh appoint thief");
    poll(LIMIT, "the appointment", || {
        thief.mesh()["role"] == "deputy"
    });
    let guest = Member::joined(&thief.ok("invite guest"));
    founder.wait_for_neighbours(&["guest/pc", "thief/pc"]);
    founder.ok("mesh remove thief --stolen");
    guest.ok("stop");
    guest.join(&founder.ok("invite ben")).succeeds();
    founder.wait_for_neighbours(&["ben/pc"]);
}

/// The lines that a command takes on a terminal with 80 columns, to which `answers` are typed.
fn screen(device: &Member, line: &str, answers: &str) -> Vec<String> {
    let shown = terminal::run(device.place.command(&typed(line, &[])), answers).expect("it runs");
    assert!(shown.status.success(), "{shown:?}");
    let text = String::from_utf8_lossy(&shown.stderr).into_owned();
    // A line of progress is overwritten.
    let lines = text
        .lines()
        .filter_map(|it| it.trim_end().rsplit('\r').next());
    let letters = Vec::from_iter(lines.map(|it| Vec::from_iter(format!("{it} ").chars())));
    let rows = letters.iter().flat_map(|it| it.chunks(81));
    rows.map(String::from_iter).collect()
}

#[test]
fn the_first_screens_fit_a_terminal_and_show_no_price() {
    let [founder, ana] = [(); 2].map(|()| Member::new());
    let created = screen(&founder, "mesh create lab --closed --no-lookup", "");
    let join = format!("join {} --profile phone", founder.ok("invite ana"));
    let joined = screen(&ana, &join, "y\nn\n");
    for rows in [&created, &joined] {
        let page = rows.join("\n");
        assert!(rows.len() < 24, "{page}");
        // The phrase's random words may include these.
        let before_phrase = page.split("Mesh recovery phrase").next().expect("a text");
        for word in ["credit", "warning", "error"] {
            assert!(!before_phrase.contains(word), "{page}");
        }
    }
    let last = created.iter().rfind(|it| !it.trim().is_empty());
    assert_contains(last.expect("a line"), "12");
}

#[test]
fn members_give_to_each_other_until_one_sets_a_price() {
    let (founder, _) = founded();
    let ana = Member::joined(&founder.ok("invite ana"));
    founder.wait_for_neighbours(&["ana/pc"]);
    let run = || {
        let ended = founder.run("run builtin:primes --mesh --range 0..4 -- {index} 0 1000 --text");
        ended.succeeds();
        ended.stderr
    };
    let mut pages = vec![run()];
    poll(LIMIT, "the gift", || {
        ana.ok("earnings").contains("founder/server")
    });
    let job = text_of(&founder.run("--json job list").json()[0]["id"]);
    pages.push(founder.ok(&format!("job describe {job}")));
    for line in ["status", "earnings", "mesh members", "job list"] {
        pages.extend([&founder, &ana].map(|it| it.ok(line)));
    }
    for page in pages {
        for word in ["credit", "error", "warning"] {
            assert!(!page.contains(word), "{page}");
        }
    }
    poll(LIMIT, "no debt", || {
        ana.run("--json earnings").json()["credit"] == "0"
    });

    ana.ok("config set provide.price 150");
    poll(LIMIT, "the price", || {
        founder.run("--json status").json()["is_free"] == false
    });
    assert_contains(&run(), "credit");
}

#[test]
fn the_removal_of_the_last_keepers_is_warned_of() {
    let (founder, _) = founded();
    let invitations = founder.ok("invite ana ben cleo");
    let keepers = Vec::from_iter(invitations.lines().map(Member::joined));
    for keeper in &keepers {
        keeper.ok("keep space 1GiB");
    }
    founder.ok("storage init");
    founder.ok(&format!(
        "storage put {}",
        founder.place.file("letter", "text")
    ));
    for (owner, is_last) in [("ana", false), ("ben", false), ("cleo", true)] {
        founder.run("storage status");
        let said = founder.run(&format!("mesh remove {owner}")).stderr;
        assert_eq!(said.contains("NOT READABLE"), is_last, "{said}");
    }
}
