//! Checks the name in a stranger's first message of TLS, before the exit dials anything.

use crate::tunnel::{Event, Tunnel};
use pocketmesh_types::site::Domain;
use rustls::server::Acceptor;

const HELLO_BYTES_MAX: usize = 32 << 10;

/// Returns all that it has read, if that begins with a ClientHello for `name`.
pub async fn read(tunnel: &mut Tunnel, name: &Domain) -> Option<Vec<u8>> {
    let mut acceptor = Acceptor::default();
    let mut all = Vec::new();
    let (mut silence, _open) = tokio::io::duplex(1);
    while all.len() < HELLO_BYTES_MAX && !tunnel.is_complete() {
        let known = all.len();
        let mut collector = tokio::io::join(&mut silence, &mut all);
        let Event::Progress { .. } = tunnel.next(&mut collector).await else {
            return None;
        };
        let mut rest = &all[known..];
        while !rest.is_empty() {
            acceptor.read_tls(&mut rest).ok().filter(|&read| read > 0)?;
            if let Some(hello) = acceptor.accept().ok()? {
                return (hello.client_hello().server_name()?.parse() == Ok(name.clone()))
                    .then_some(all);
            }
        }
    }
    None
}
