//! Announces this peer by mDNS where libp2p cannot, as on Android. specs/protocol/nat.md §5.
//!
//! It sends the answer that libp2p would give, without being asked. Peers next door then dial us.
//! Source: libp2p's specification of mDNS, and RFC 6762 §8.3.

use crate::address::Socket;
use hickory_proto::{
    op::{Message, OpCode},
    rr::{
        Name, RData, Record,
        rdata::{PTR, TXT},
    },
};
use libp2p::{Multiaddr, PeerId, mdns::IPV4_MDNS_MULTICAST_ADDRESS, multiaddr::Protocol};
use std::{error::Error, net::UdpSocket};

const SERVICE: &str = "_p2p._udp.local.";
const PORT: u16 = 5353;
/// libp2p reports an address again only after it has expired, in seconds.
const LIFE_S: u32 = 3;

/// The sockets have one IP address.
pub(crate) fn announce(me: PeerId, sockets: &[Socket]) -> Result<(), Box<dyn Error>> {
    let instance = Name::from_ascii(format!("{me}.{SERVICE}"))?;
    let mut message = Message::response(0, OpCode::Query);
    message.metadata.authoritative = true;
    let pointer = RData::PTR(PTR(instance.clone()));
    message.add_answer(Record::from_rdata(SERVICE.parse()?, LIFE_S, pointer));
    for &socket in sockets {
        let address = Multiaddr::from(socket).with(Protocol::P2p(me));
        let text = RData::TXT(TXT::try_from(format!("dnsaddr={address}"))?);
        message.add_additional(Record::from_rdata(instance.clone(), LIFE_S, text));
    }
    let own = sockets.first().ok_or("no address")?;
    let sender = UdpSocket::bind((own.ip, 0))?;
    sender.set_nonblocking(true)?;
    sender.send_to(&message.to_vec()?, (IPV4_MDNS_MULTICAST_ADDRESS, PORT))?;
    Ok(())
}
