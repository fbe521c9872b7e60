//! Commands that meet the daemon of another release, as after the binary was replaced.

use crate::program::Place;
use std::io::{BufRead, BufReader, Write};
use std::os::unix::net::{UnixListener, UnixStream};
use std::{fs, io, thread};

/// Answers as a daemon that knows no path with this version, but can be stopped.
fn answer(mut stream: &UnixStream) -> io::Result<()> {
    let lines = BufReader::new(stream).lines().map_while(Result::ok);
    let head = Vec::from_iter(lines.take_while(|line| !line.is_empty()));
    let refusal = r#"{"error":{"code":"not_found","message":"no such request"}}"#;
    let (status, body) = match head.first().map(String::as_str) {
        Some("POST /v1/stop HTTP/1.1") => ("200 OK", "null"),
        _ => ("404 Not Found", refusal),
    };
    let len = body.len();
    write!(
        stream,
        "HTTP/1.1 {status}\r\ncontent-length: {len}\r\n\r\n{body}"
    )
}

#[test]
fn commands_say_to_restart_the_daemon_of_another_release_and_stop_ends_it() {
    let place = Place::new();
    fs::create_dir(place.home()).unwrap();
    let listener = UnixListener::bind(place.home().join("api.sock")).unwrap();
    thread::spawn(move || {
        for stream in listener.incoming().flatten() {
            // A command that has given up on an answer is no failure of the test.
            let _ = answer(&stream);
        }
    });
    for command in [&["status"][..], &["job", "list"], &["grants"]] {
        let advice = ["is of another release", "restart it with `pocketmesh stop"];
        place.run(command).fails(1, &advice);
    }
    place.ok(&["stop"]);
}
