//! Commands that are asked to end before they are done. They leave nothing behind.

use crate::program::Place;
use rustix::process::{Pid, Signal, kill_process};
use std::fs;
use std::os::unix::net::UnixListener;
use std::process::Stdio;

#[test]
fn an_interrupted_fetch_removes_its_partial_result() {
    let place = Place::new();
    fs::create_dir(place.home()).unwrap();
    // In place of a daemon, this accepts requests and answers none.
    let mute = UnixListener::bind(place.home().join("api.sock")).unwrap();
    mute.set_nonblocking(true).unwrap();
    let blob = "ab".repeat(32);
    for [kind, id] in [["job", "abcdef01"], ["blob", &blob]] {
        let mut command = place.command(&[kind, "get", id, "-o", "out"]);
        let mut child = command.stderr(Stdio::null()).spawn().unwrap();
        let _request = loop {
            if let Ok(request) = mute.accept() {
                break request;
            }
            assert_eq!(
                child.try_wait().unwrap(),
                None,
                "{kind} get asks the daemon"
            );
            std::thread::yield_now();
        };
        assert_eq!(place.names().len(), 2, "the place of the result was tried");
        kill_process(Pid::from_child(&child), Signal::TERM).unwrap();
        assert_eq!(child.wait().unwrap().code(), Some(130), "{kind} get");
        assert_eq!(place.names(), ["home"]);
    }
}
