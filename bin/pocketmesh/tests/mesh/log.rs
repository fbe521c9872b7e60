//! The log of a verbose daemon tells the story of each job, connection and transfer in its span.

use crate::program::{text_of, typed};
use crate::rig::{DAEMON, Testnet, guest};
use std::fs;
use std::time::Duration;

/// The last lines follow the end of a job within moments.
const LOGGED_WITHIN: Duration = Duration::from_secs(60);

/// Waits until each step is in a line of the peer's log that has `span`.
fn assert_told(mesh: &Testnet, peer: usize, span: &str, steps: &[&str]) {
    for step in steps {
        let what = format!("peer {peer} has logged `{step}` in `{span}`");
        mesh.wait_within(LOGGED_WITHIN, &what, || {
            let log = fs::read_to_string(mesh.home(peer).join("daemon.log")).expect("a log");
            log.lines()
                .any(|line| line.contains(span) && line.contains(step))
        });
    }
}

#[test]
fn one_id_finds_the_story_of_a_job_a_connection_or_a_transfer() {
    let mesh = Testnet::start(2);
    let daemons = [0, 1].map(|peer| {
        mesh.kill(peer);
        let mut daemon = match peer {
            0 => mesh.command(0, &DAEMON),
            _ => mesh.daemon_beside(1, 0),
        };
        daemon.arg("-vv").env_remove("RUST_LOG");
        Testnet::started(daemon)
    });
    let worker = text_of(&mesh.json(0, &["status"])["peer"]);
    let worker = format!("peer={}}}", &worker[worker.len() - 8..]);
    assert_told(&mesh, 1, "connection{", &["dialling"]);
    assert_told(&mesh, 1, &worker, &["connected"]);

    // The worker has to fetch the file.
    let data = mesh.dir().join("data");
    fs::create_dir(&data).expect("a folder");
    fs::write(data.join("private-name"), "line\n".repeat(10_000)).expect("a file");
    let input = format!("{}:data", data.display());
    let line = "run {} --range 0..2 -i {} -- /in/data/private-name";
    mesh.ok(1, &typed(line, &[&guest("filecopy"), &input]));
    let job = format!("job{{id={}", &text_of(&mesh.only_job(1)["id"])[..8]);
    assert_told(&mesh, 1, &job, &["sent lease", "received claim", "paying"]);
    assert_told(&mesh, 1, &job, &["all tasks have ended"]);
    assert_told(&mesh, 0, &job, &["received lease", "a task has ended"]);
    let fetch = format!("{job}}}:fetch{{blob=");
    assert_told(&mesh, 0, &fetch, &["asking a provider", "fetched"]);
    assert_told(&mesh, 1, &worker, &["asked for a blob"]);
    let log = fs::read_to_string(mesh.home(0).join("daemon.log")).expect("a log");
    assert!(!log.contains("private-name"), "{log}");

    let [of_worker, _of_requester] = daemons;
    drop(of_worker);
    assert_told(&mesh, 1, &worker, &["closed"]);
}
