//! A device whose owner has chosen no mesh, and its neighbour. specs/protocol/admission.md §6.

use super::{start, wait_for_status};
use crate::member::Member;
use crate::program::{assert_contains, list, text_of};
use crate::rig::{LIMIT, poll};
use serde_json::{Value, json};

/// One core needs far more than the minute after which a job asks for help.
const LONG_JOB: &str = "run builtin:primes --range 0..40000 --detach -- {index} --text";

/// Two devices in the default network that are connected, as after multicast.
struct Neighbours {
    owner: Member,
    stranger: Member,
}

impl Neighbours {
    fn new() -> Self {
        let pair = Self {
            owner: Member::new(),
            stranger: Member::new(),
        };
        pair.owner.ok("config set jobs.cores 1");
        start(&pair.stranger.place, "daemon --dedicated");
        pair.start_owner();
        pair
    }

    fn start_owner(&self) {
        start(&self.owner.place, "daemon");
        let connect = format!("peers connect {}", self.stranger.address());
        self.owner.ok(&connect);
        wait_for_status(&self.owner.place, "1 connected");
    }

    fn offers_heard(&self) -> Value {
        ask(&self.stranger, "status")["offers"]["heard"].clone()
    }
}

fn ask(device: &Member, line: &str) -> Value {
    device.run(&format!("--json {line}")).json()
}

#[test]
fn a_long_job_stays_at_home_across_a_restart_until_a_mesh_is_chosen() {
    let pair = Neighbours::new();
    let owner = &pair.owner;
    let submitted = owner.run(LONG_JOB);
    assert_contains(&submitted.stderr, "until you choose a mesh");
    let job = submitted.succeeds().trim();
    let assert_stays = || {
        poll(LIMIT, "the job wants help", || {
            ask(owner, "job list")[0]["refused_for"] == "no_mesh"
        });
        // A probe would name the program.
        let explained = ask(owner, &format!("job explain {job}"));
        assert_eq!(explained["neighbours"], json!([]));
        assert_eq!(pair.offers_heard(), 0);
    };
    assert_stays();
    owner.ok("stop");
    pair.start_owner();
    assert_stays();

    owner.ok("config set network main");
    poll(LIMIT, "the job is offered", || pair.offers_heard() != 0);
}

#[test]
fn without_cores_a_job_fails_unless_it_asks_for_the_mesh() {
    let pair = Neighbours::new();
    let owner = &pair.owner;
    owner.ok("config set jobs.cores 0");
    for flags in ["--detach", "--no-fleet-only"] {
        let ended = owner.run(&format!("run builtin:primes {flags} -- 0 0 100 --text"));
        ended.fails(2, &["`jobs.cores` is 0", "pocketmesh join"]);
    }
    assert_eq!(pair.offers_heard(), 0);
    assert_eq!(
        owner.ok("run builtin:primes --mesh -- 0 0 100 --text"),
        "25"
    );
    assert_ne!(pair.offers_heard(), 0);
}

#[test]
fn a_neighbour_gets_no_file_traffic_or_backup_until_it_is_named() {
    let Neighbours { owner, stranger } = &Neighbours::new();
    let [owner_id, stranger_id] = [owner, stranger].map(|one| text_of(&ask(one, "id")["peer"]));

    let proxy = owner.run("proxy --port 0 --require country=DE");
    assert_contains(&proxy.stderr, "you have chosen no mesh");

    stranger.ok("keep space 1GiB");
    owner.ok("--json storage init");
    poll(LIMIT, "the search for keepers has ended", || {
        let status = owner.run("--json storage status").stdout;
        status.contains("has found room at 0 peers") && status.contains("chosen no mesh")
    });
    owner.ok(&format!("storage with {stranger_id}"));
    poll(LIMIT, "the neighbour is a keeper", || {
        !list(&ask(stranger, "keep list")["rentals"]).is_empty()
    });

    owner.place.file("letter", "for nobody yet");
    let blob = text_of(&ask(owner, "blob add letter")[0]["id"]);
    let get = format!("blob get {blob} --from {owner_id}");
    assert_eq!(stranger.run(&get).code, 2);
    owner.ok(&format!("trust {stranger_id}"));
    poll(LIMIT, "the file is served", || {
        stranger.run(&get).stdout == "for nobody yet"
    });
}

#[test]
fn an_address_or_a_name_chooses_a_mesh_even_in_the_default_network() {
    let lacks_mesh = |device: &Member| ask(device, "status")["lacks_mesh"] == true;
    let first = Member::new();
    start(&first.place, "daemon --private");
    assert!(lacks_mesh(&first));
    first.ok("stop");
    start(&first.place, "daemon --network main");
    first.ok("stop");
    start(&first.place, "daemon");
    assert!(!lacks_mesh(&first));

    let second = Member::new();
    let address = first.address();
    start(&second.place, &format!("daemon --bootstrap {address}"));
    assert!(!lacks_mesh(&second));
    second.ok(&format!("bootstrap rm {address}"));
    poll(LIMIT, "the choice is taken back", || lacks_mesh(&second));
}
