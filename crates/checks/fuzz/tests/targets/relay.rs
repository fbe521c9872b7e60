//! `relay`: a relay's notice that it has reached a limit.

// As in `frames`, this spares the fuzzer the crate of the network.
#[path = "../../../../runtime/network/src/driver/relay_limits/notice.rs"]
mod notice;

use futures::FutureExt;
use notice::Notice;
use pocketmesh_types::{
    PeerId,
    rental::{DAY, HOUR},
};

const NOTICE_BYTES: usize = 40;

pub fn run(bytes: &[u8]) {
    let read = Notice::read(bytes).now_or_never().expect("memory is ready");
    assert_eq!(
        read.is_ok(),
        bytes.len() >= NOTICE_BYTES,
        "only a cut notice is refused"
    );
    let Ok(notice) = read else { return };
    assert!(notice.left <= DAY, "a limit lasts a day at most");
    if notice.left < DAY {
        assert_eq!(
            notice.encode(),
            bytes[..NOTICE_BYTES],
            "a notice has one encoding"
        );
    }
}

pub fn seeds() -> Vec<Vec<u8>> {
    let client = PeerId([7; 32]);
    [HOUR, DAY]
        .map(|left| Notice { client, left }.encode())
        .into()
}
