//! `chat` on a terminal.

use crate::pair::{Checked, Pair, TIMEOUT, eventually};
use crate::rig::{Killed, Testnet};
use std::io::{self, BufRead, BufReader, Read, Write};
use std::net::{TcpListener, TcpStream};
use std::{process::Stdio, sync::mpsc, thread};

const MODELS: &str = "HTTP/1.1 200 OK\r\nConnection: close\r\n\r\n{\"data\":[{\"id\":\"big\"}]}";
const TRIAL: &str = "HTTP/1.1 200 OK\r\n\r\ndata: {\"choices\":[{\"finish_reason\":\"stop\"}]}\n";

/// Lists one model. It answers no asker's prompt, but passes each on with its connection.
fn serve(
    listener: &TcpListener,
    prompts: &mpsc::SyncSender<(String, TcpStream)>,
) -> io::Result<()> {
    loop {
        let (mut stream, _) = listener.accept()?;
        stream.set_read_timeout(Some(TIMEOUT))?;
        let mut reader = BufReader::new(&stream);
        let mut length = 0;
        let lines = reader.by_ref().lines().map_while(Result::ok);
        for header in lines.take_while(|line| !line.is_empty()) {
            if let Some(value) = header.to_lowercase().strip_prefix("content-length: ") {
                length = value.parse().expect("a number");
            }
        }
        let body = io::read_to_string(reader.take(length))?;
        if matches!(&*body, "" | "{}") {
            stream.write_all(MODELS.as_bytes())?;
        } else if body.contains("\"Hi\"") {
            stream.write_all(TRIAL.as_bytes())?;
        } else {
            prompts.send((body, stream)).map_err(io::Error::other)?;
        }
    }
}

#[test]
fn ctrl_c_ends_one_answer_and_the_chat_goes_on_without_it() -> Checked {
    let _turn = Testnet::turn();
    let Pair { provider, client } = &Pair::new()?;
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap();
    let (sender, prompts) = mpsc::sync_channel(1);
    thread::spawn(move || serve(&listener, &sender));
    provider.ok(&format!("model share big --mesh --from http://{address}"))?;
    eventually(|| client.ok("model use big"))?;

    let mut command = client.place.program("script");
    command.args(["-qec", "exec ./pocketmesh chat", "/dev/null"]);
    command.stdin(Stdio::piped()).stdout(Stdio::null());
    let mut chat = Killed(command.spawn().unwrap());
    let mut keyboard = chat.0.stdin.take().unwrap();
    for (message, other) in [("river", "lake"), ("lake", "river")] {
        writeln!(keyboard, "{message}").unwrap();
        let (body, mut stream) = prompts.recv_timeout(TIMEOUT).unwrap();
        assert!(body.contains(message) && !body.contains(other), "{body}");
        keyboard.write_all(b"\x03").unwrap();
        assert_eq!(stream.read(&mut [0]).unwrap(), 0, "the server is free");
    }
    writeln!(keyboard, "/bye").unwrap();
    assert!(chat.0.wait().unwrap().success());
    Ok(())
}
