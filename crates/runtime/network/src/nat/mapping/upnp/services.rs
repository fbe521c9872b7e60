//! Reads which services for connections a router lists. `igd-next` knows only the first one.

use igd_next::aio::{Gateway, tokio::Tokio};
use std::{io, net::SocketAddr, time::Duration};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::TcpStream,
    time::timeout,
};

/// All have the same actions for port mappings.
const TYPES: [&str; 3] = [
    "urn:schemas-upnp-org:service:WANIPConnection:1",
    "urn:schemas-upnp-org:service:WANIPConnection:2",
    "urn:schemas-upnp-org:service:WANPPPConnection:1",
];
const DESCRIPTION_BYTES_MAX: u64 = 256 << 10;
const DESCRIBED_WITHIN: Duration = Duration::from_secs(2);

/// The router's other services, in the order of its description.
pub(super) async fn beside(first: &Gateway<Tokio>) -> Vec<Gateway<Tokio>> {
    let mut description = Vec::new();
    let reading = read(first.addr, &first.root_url, &mut description);
    // A router may keep the connection open after its answer. What has arrived counts.
    let _ = timeout(DESCRIBED_WITHIN, reading).await;
    let description = String::from_utf8_lossy(&description);
    let services = description.split("<service>").skip(1).filter_map(|text| {
        let kind = element(text, "serviceType").filter(|kind| TYPES.contains(kind))?;
        let mut service = first.clone();
        service.service_type = kind.into();
        service.control_url = path_at(first.addr, element(text, "controlURL")?)?;
        Some(service)
    });
    let is_other = |service: &Gateway<Tokio>| {
        service.control_url != first.control_url || service.service_type != first.service_type
    };
    services.filter(is_other).collect()
}

/// An answer in HTTP/1.0 has no chunks.
async fn read(router: SocketAddr, path: &str, answer: &mut Vec<u8>) -> io::Result<usize> {
    let mut stream = TcpStream::connect(router).await?;
    let request = format!("GET {path} HTTP/1.0\r\nHost: {router}\r\n\r\n");
    stream.write_all(request.as_bytes()).await?;
    stream.take(DESCRIPTION_BYTES_MAX).read_to_end(answer).await
}

fn element<'a>(text: &'a str, name: &str) -> Option<&'a str> {
    let (_, rest) = text.split_once(&format!("<{name}>"))?;
    Some(rest.split_once('<')?.0.trim())
}

/// `None` for a link to another host, to which a description must not send us.
fn path_at(router: SocketAddr, link: &str) -> Option<String> {
    let own = format!("http://{router}/");
    let path = link.strip_prefix(&own).unwrap_or(link);
    (!path.contains("://")).then(|| format!("/{}", path.trim_start_matches('/')))
}
