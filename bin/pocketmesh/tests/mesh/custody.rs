//! A phone hands jobs to a member of its fleet. specs/protocol/custody.md.

use super::{PRIMES, primes_expected, trap::Trap};
use crate::program::{assert_contains, text_of, typed};
use crate::rig::{Testnet, guest};

const NAS: usize = 0;
const PHONE: usize = 1;
const LAPTOP: usize = 2;

fn fleet() -> Testnet {
    let mesh = Testnet::start(3);
    for (peer, name) in [(PHONE, "phone"), (LAPTOP, "laptop")] {
        let code = text_of(&mesh.json(NAS, &["fleet", "invite", "--name", "nas"])["code"]);
        mesh.ok(peer, &["fleet", "join", &code, "--name", name]);
    }
    mesh
}

#[test]
fn a_job_runs_once_at_whichever_record_either_side_is_killed() {
    let mesh = fleet();
    let trap = Trap::new(&mesh);
    mesh.kill(NAS);
    let mut nas = trap.start(&mesh, NAS, LAPTOP, 2);
    let mut phone = None;
    let program = guest("primes");
    let run = [
        &typed("run {} --range 0..4 --custodian nas --detach", &[&program])[..],
        &PRIMES,
    ]
    .concat();
    for record in 0.. {
        // The records of both sides count, in their order.
        trap.set(record);
        let first = trap.fit(mesh.command(PHONE, &run)).output().unwrap();
        let has_killed = trap.clear();
        mesh.kill(PHONE);
        if has_killed && first.status.code().is_some() {
            drop(nas);
            nas = trap.start(&mesh, NAS, LAPTOP, 1);
        }
        phone.replace(mesh.restart_beside(PHONE, NAS));
        if !first.status.success() {
            mesh.ok(PHONE, &run);
        }
        mesh.kill(PHONE);
        assert_eq!(mesh.jobs(NAS).len(), record + 1, "at record {record}");
        mesh.wait_for_end(NAS);

        phone.replace(mesh.restart_beside(PHONE, NAS));
        let job = mesh.only_job(PHONE);
        assert_eq!(job["custodian"], "nas");
        assert_eq!(
            mesh.ok(PHONE, &["job", "get", &text_of(&job["id"])[..12]])
                .stdout,
            primes_expected(4)
        );
        if first.status.success() {
            return assert!(record >= 6, "only {record} records");
        }
    }
}

#[test]
fn a_member_reaches_only_its_own_jobs_and_runs_no_command() {
    let mesh = fleet();
    let input = mesh.dir().join("input.txt").display().to_string();
    let out = mesh.dir().join("out");
    std::fs::write(&input, "word\n".repeat(400_000)).unwrap();
    let line = "run builtin:filecopy -i {} --custodian nas -o {} -- {input}";
    mesh.ok(PHONE, &typed(line, &[&input, out.to_str().unwrap()]));
    assert!(
        std::fs::read_to_string(out.join("tasks/0/input.txt")).unwrap() == "WORD\n".repeat(400_000)
    );

    let long = typed(
        "run builtin:primes --range 0..100000 --custodian nas --detach",
        &[],
    );
    let id = text_of(&mesh.json(LAPTOP, &[&long[..], &PRIMES].concat())["id"]);
    assert_eq!(mesh.jobs(PHONE).len(), 1);
    let custodian = text_of(&mesh.json(NAS, &["id"])["peer"]).parse().unwrap();
    let home = mesh.home(PHONE);
    let client = pocketmesh_api::Client::new(pocketmesh_node::Home::socket_of(&home), home)
        .at(Some(custodian));
    let native = serde_json::json!({ "job": { "name": "x", "native": {}, "args": ["true"] } });
    let refusals = tokio::runtime::Runtime::new().unwrap().block_on(async {
        [
            (
                client
                    .call(pocketmesh_api::job::STOP_JOB, (&id, Default::default()))
                    .await
                    .err(),
                "no job",
            ),
            (
                client
                    .call(pocketmesh_api::storage::GET_STORAGE, ())
                    .await
                    .err(),
                "no such request",
            ),
            (
                client
                    .run(&serde_json::from_value(native).unwrap())
                    .await
                    .err(),
                "no native job",
            ),
        ]
    });
    for (refusal, words) in refusals {
        assert_contains(&refusal.expect(words).to_string(), words);
    }
    mesh.ok(LAPTOP, &["job", "stop", &id]);
    assert_eq!(mesh.wait_for_end(NAS)["state"], "stopped");

    mesh.ok(NAS, &["fleet", "remove", "phone"]);
    assert!(mesh.jobs(PHONE).is_empty());
}

#[test]
fn a_restart_makes_up_for_a_lost_pause_and_leaves_a_resumed_job_alone() {
    let mesh = fleet();
    let long = typed(
        "run builtin:primes --range 0..100000 --custodian nas --detach",
        &[],
    );
    let mut members = [(PHONE, "phone"), (LAPTOP, "laptop")].map(|(peer, name)| {
        let id = text_of(&mesh.json(peer, &["id"])["peer"]);
        let tickets = mesh.home(NAS).join(format!("custody-{id}.json"));
        let job = text_of(&mesh.json(peer, &[&long[..], &PRIMES].concat())["id"]);
        (tickets, name, job)
    });
    // The custodian goes through them in this order.
    members.sort();
    let [(tickets, name, resumed), (lost_tickets, lost_name, lost)] = members;
    let is_paused = |id: &str| {
        let jobs = mesh.jobs(NAS);
        jobs.iter()
            .any(|job| job["id"] == id && job["paused"] == true)
    };

    mesh.ok(NAS, &["fleet", "remove", name]);
    let mark = tickets.with_extension("paused");
    mesh.wait_until("the pause is noted", || mark.exists());
    mesh.ok(NAS, &["job", "resume", &resumed]);

    // Without the tickets, the custodian stores the removal and no pause, as if it had crashed.
    let hidden = mesh.dir().join("hidden");
    std::fs::rename(&lost_tickets, &hidden).unwrap();
    mesh.ok(NAS, &["fleet", "remove", lost_name]);
    assert!(!is_paused(&lost));
    mesh.kill(NAS);
    std::fs::rename(&hidden, &lost_tickets).unwrap();

    let _nas = mesh.restart(NAS);
    mesh.wait_until("the job is paused", || is_paused(&lost));
    assert!(!is_paused(&resumed));
}
