//! Checks the name in a stranger's first message of TLS, before the exit dials anything.

use crate::tunnel;
use pocketmesh_io::Stream;
use pocketmesh_types::site::Domain;
use rustls::server::Acceptor;

const HELLO_BYTES_MAX: usize = 32 << 10;

/// Returns all that it has read, if that begins with a ClientHello for `name`.
pub async fn read(stream: &mut impl Stream, name: &Domain) -> Option<Vec<u8>> {
    let mut acceptor = Acceptor::default();
    let mut all = Vec::new();
    let mut frame = Vec::new();
    while all.len() < HELLO_BYTES_MAX {
        tunnel::read_frame(stream, &mut frame)
            .await
            .ok()
            .filter(|()| !frame.is_empty())?;
        all.extend(&frame);
        let mut rest = &frame[..];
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
