//! `envelope`: messages in their envelopes, sent directly or gossiped.

use crate::targets::{any_signer::AnySigner, vectors};
use pocketmesh_types::PeerId;
use pocketmesh_wire::{Envelope, Kind, Message, Verified, envelope};

/// The first byte of an input that holds a whole envelope.
const WHOLE: u8 = u8::MAX;

/// The first byte is the index of a kind, and the rest is a body of that kind; or the rest is a
/// whole envelope.
///
/// A fuzzing engine explores a body alone much faster than one behind the lengths and the seal of
/// an envelope.
pub fn run(bytes: &[u8]) {
    let Some((&kind, rest)) = bytes.split_first() else {
        return;
    };
    match Kind::ALL.get(usize::from(kind)) {
        Some(&kind) => take_body(kind, rest),
        None => take_envelope(rest),
    }
}

fn take_envelope(bytes: &[u8]) {
    let Ok(envelope) = Envelope::decode(bytes) else {
        return;
    };
    assert_eq!(envelope.encode(), bytes, "an envelope has one encoding");
    let stranger = PeerId([1; 32]);
    let gossiped = envelope.clone().open_sealed(&AnySigner(stranger));
    let sender = gossiped
        .as_ref()
        .map_or(stranger, |verified| verified.signer);
    let direct = envelope.open_direct(sender, &AnySigner(stranger));
    if let Ok(verified) = &gossiped {
        assert_eq!(
            direct.as_ref(),
            Ok(verified),
            "the signer of a message may also send it directly"
        );
    }
    if let Ok(verified) = direct {
        check(&verified);
    }
}

fn take_body(kind: Kind, bytes: &[u8]) {
    let Ok(message) = Message::decode_body(kind, bytes) else {
        return;
    };
    assert_eq!(message.encode_body(), bytes, "a body has one encoding");
    let author = AnySigner(PeerId([2; 32]));
    let is_good = message.check().is_ok();
    let sent = Envelope::seal(&message, Vec::new(), &author).encode();
    let opened =
        Envelope::decode(&sent).and_then(|envelope| envelope.open_direct(author.0, &author));
    assert_eq!(
        opened.is_ok(),
        is_good,
        "the receiver accepts exactly what the sender's check accepts"
    );
    if let Ok(verified) = opened {
        assert_eq!(verified.content, message);
        check(&verified);
    }
}

fn check(verified: &Verified<Message>) {
    assert!(
        verified.content.check().is_ok(),
        "an opened message is within its bounds"
    );
    assert_eq!(
        verified.id,
        envelope::id(&verified.content),
        "every peer computes the same id"
    );
}

/// The vectors, as whole envelopes and as bodies.
pub fn seeds() -> Vec<Vec<u8>> {
    let with = |first: u8, bytes: &[u8]| [&[first], bytes].concat();
    let of_envelope = |bytes: Vec<u8>| {
        let opened = Envelope::decode(&bytes).and_then(|envelope| {
            let sealed = envelope.clone().open_sealed(&AnySigner(PeerId([0; 32])));
            sealed.or_else(|_| envelope.open_direct(PeerId([0; 32]), &AnySigner(PeerId([0; 32]))))
        });
        let body = opened.ok().and_then(|verified| {
            let kind = Kind::ALL
                .iter()
                .position(|kind| *kind == verified.content.kind())?;
            Some(with(kind as u8, &verified.content.encode_body()))
        });
        [Some(with(WHOLE, &bytes)), body].into_iter().flatten()
    };
    vectors::bytes_of(vectors::MESSAGES)
        .flat_map(of_envelope)
        .collect()
}
