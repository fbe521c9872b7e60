//! Finds the protocol of a stream in the bytes that we write to it.
//!
//! libp2p's relay reports no byte counts, so its streams are recognised from below. Each stream
//! begins with multistream-select: we write the name of the protocol, either to propose it or to
//! accept it. The peer cannot hide a stream from us, because only our own bytes are read here.

/// The first message of every negotiation.
const HEADER: &[u8] = b"/multistream/1.0.0";

/// The bytes of a negotiation that are not a whole message yet.
#[derive(Debug, Default)]
pub(super) struct Negotiation(Vec<u8>);

impl Negotiation {
    /// Takes the next bytes. Returns the name of the protocol as soon as it is complete.
    pub(super) fn feed(&mut self, bytes: &[u8]) -> Option<Vec<u8>> {
        self.0.extend_from_slice(bytes);
        loop {
            // The length of a message is a varint of one or two bytes.
            let (start, len) = match self.0[..] {
                [low @ ..0x80, ..] => (1, usize::from(low)),
                [low, high, ..] => (2, usize::from(low & 0x7f) | usize::from(high) << 7),
                _ => return None,
            };
            let line = self.0.get(start..start + len)?.trim_ascii_end();
            // The other messages are refusals, and lists of protocols with one line for each.
            if line.starts_with(b"/") && line != HEADER && !line.contains(&b'\n') {
                return Some(line.to_vec());
            }
            self.0.drain(..start + len);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn refusals_and_lists_do_not_hide_the_protocol() {
        let list = [&[0x80, 1][..], &b"//a\n".repeat(32)].concat();
        let header = b"\x13/multistream/1.0.0\n";
        let written = [header, &b"\x03na\n".repeat(99)[..], &list, b"\x05/hop\nxy"].concat();
        for size in [1, 7, written.len()] {
            let mut negotiation = Negotiation::default();
            let found = written.chunks(size).find_map(|part| negotiation.feed(part));
            assert_eq!(found.as_deref(), Some(&b"/hop"[..]));
        }
    }
}
