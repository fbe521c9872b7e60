//! The devices of a closed mesh, each with a daemon in the background.

use super::lone::Detached;
use super::program::{Ended, Place, assert_contains, list, text_of, typed};
use super::rig::{LIMIT, poll};
use serde_json::Value;

/// A device that meets only those whose addresses it is given.
pub struct Member {
    _daemon: Detached,
    pub place: Place,
}

impl Member {
    pub fn new() -> Self {
        let place = Place::new();
        Self {
            _daemon: Detached::init(&place),
            place,
        }
    }

    pub fn run(&self, line: &str) -> Ended {
        self.place.run(&typed(line, &[]))
    }

    pub fn ok(&self, line: &str) -> String {
        self.run(line).succeeds().trim().to_owned()
    }

    pub fn join(&self, invitation: &str) -> Ended {
        self.run(&format!("-q join {invitation} --yes --name pc"))
    }

    pub fn joined(invitation: &str) -> Self {
        let device = Self::new();
        assert_contains(device.join(invitation).succeeds(), "joined `lab`");
        device
    }

    pub fn mesh(&self) -> Value {
        self.run("--json mesh members").json()
    }

    pub fn members(&self, which: impl Fn(&Value) -> bool) -> Vec<String> {
        let mesh = self.mesh();
        let members = list(&mesh["members"]).iter().filter(|it| which(it));
        members.map(|it| text_of(&it["name"])).collect()
    }

    pub fn wait_for_neighbours(&self, names: &[&str]) {
        let connected = || self.members(|it| it["is_connected"] == true);
        poll(LIMIT, "the neighbours", || connected() == names);
    }

    pub fn address(&self) -> String {
        text_of(&self.run("--json status").json()["addresses"][0])
    }
}

pub fn founded() -> (Member, String) {
    let founder = Member::new();
    let words = founder.ok("mesh create lab --closed --name server");
    (founder, words)
}
