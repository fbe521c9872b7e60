//! Pins the bytes of every request and answer, with its framing: specs/vectors/storage.txt.

#[path = "../../../../runtime/io/tests/frames/mod.rs"]
mod frames;

use crate::{
    Contacts,
    format::{
        keys::Keys,
        papers::{Deed, Papers, Pass, Roster},
    },
    request::{Answer, Ask, Code, FRAMING, Gather, Heads, Merges, Request, Source},
};
use frames::Vectors;
use pocketmesh_io::Words;
use pocketmesh_types::{
    Hash, PeerId, UnixTime,
    rental::{Head, Place, Quote, Refusal, Set},
};
use pocketmesh_wire::{Key, Signed, Signer};

#[tokio::test]
async fn the_stream_has_its_golden_bytes() {
    let heading = "# The frames of specs/protocol/storage.md §3: a name, and the bytes.\n";
    let mut vectors = Vectors::new(FRAMING, heading);
    add_requests(&mut vectors).await;
    add_answers(&mut vectors).await;
    add_transfers(&mut vectors).await;
    add_history(&mut vectors).await;
    add_passing(&mut vectors).await;
    vectors.assert_golden("storage.txt");
}

fn keys() -> Keys {
    let words: Words = ("abandon ".repeat(11) + "about").parse().unwrap();
    Keys::of(&words)
}

/// The key of the peer with this number: 1 is the writer, and 2 the custodian and a keeper.
fn key(number: u8) -> Key {
    Key::from_seed(&[number; 32])
}

fn papers() -> Box<Papers> {
    let deed = Deed {
        v: 1,
        term: 1_700_000_000_000,
        writer: key(1).peer(),
        custodian: key(2).peer(),
        chosen: vec![key(2).peer()],
    };
    let head = Head {
        term: deed.term,
        serial: 7,
        commit: Hash([8; 32]),
    };
    let deed = Signed::new(deed, &keys().signing);
    let places = vec![
        Place {
            keeper: key(2).peer(),
            before: None,
        },
        Place {
            keeper: PeerId([3; 32]),
            before: Some(PeerId([4; 32])),
        },
    ];
    let roster = Roster {
        deed: deed.clone(),
        serial: 5,
        sets: vec![Set { needed: 1, places }],
    };
    Box::new(Papers {
        deed,
        roster: Some(Signed::new(roster, &key(2))),
        head: Some(Signed::new(head, &keys().signing)),
    })
}

async fn add_requests(vectors: &mut Vectors) {
    let locker = keys().locker();
    let block = Hash([9; 32]);
    let pass = Some(Signed::new(Pass(key(1).peer()), &keys().signing));
    let at = Some(UnixTime(1_700_000_000_001));
    let only_deed = Papers {
        roster: None,
        head: None,
        ..*papers()
    };
    for (name, ask) in [
        ("show", Ask::Show(papers())),
        ("show-deed", Ask::Show(Box::new(only_deed))),
        ("look", Ask::Look { at: None }),
        ("look-at", Ask::Look { at }),
        ("lacks", Ask::Lacks { pass: None }),
        ("lacks-pass", Ask::Lacks { pass: pass.clone() }),
        (
            "put",
            Ask::Put {
                block,
                len: 300,
                spare: 1 << 20,
            },
        ),
        (
            "read",
            Ask::Read {
                block,
                groups: 1..65,
                pass,
            },
        ),
        ("verify", Ask::Verify { block }),
        (
            "appoint",
            Ask::Appoint {
                papers: papers(),
                mask: keys().mask,
            },
        ),
    ] {
        vectors
            .add(&format!("request-{name}"), &Request { locker, ask })
            .await;
    }
}

async fn add_answers(vectors: &mut Vectors) {
    let quote = Quote {
        price: 1000,
        room: 1 << 40,
        arrears: 24,
        keeps_for: Some(86_400),
        is_leaving: true,
    };
    for (name, answer) in [
        ("done", Answer::Done),
        ("send", Answer::Send),
        (
            "standing",
            Answer::Standing {
                papers: Some(papers()),
                quote,
                bulk: 16,
            },
        ),
        (
            "standing-empty",
            Answer::Standing {
                papers: None,
                quote: Quote::default(),
                bulk: 0,
            },
        ),
        (
            "groups",
            Answer::Groups {
                len: 40_000,
                bulk: 23_712,
            },
        ),
        ("off", Answer::Refused(Refusal::Off)),
        ("not-admitted", Answer::Refused(Refusal::NotAdmitted)),
        ("no-room", Answer::Refused(Refusal::NoRoom)),
        ("paused", Answer::Refused(Refusal::Paused)),
        ("missing", Answer::Refused(Refusal::Missing)),
        ("invalid", Answer::Refused(Refusal::Invalid)),
        ("disk", Answer::Refused(Refusal::Disk)),
    ] {
        vectors.add(&format!("answer-{name}"), &answer).await;
    }
}

async fn add_history(vectors: &mut Vectors) {
    let locker = keys().locker();
    let head = papers().head.unwrap();
    let merges = Some(Merges {
        head: head.body,
        branches: vec![head.body],
    });
    let address = vec![4, 192, 0, 2, 1, 6, 15, 161];
    let contacts = Contacts([(key(2).peer(), vec![address.into()])].into());
    let known = contacts.clone();
    let until = UnixTime(1_700_000_000_002);
    for (name, ask) in [
        ("request-heads", Ask::Heads { merges }),
        ("request-displaced", Ask::Displaced { until }),
        ("request-contacts", Ask::Contacts { pass: None, known }),
    ] {
        vectors.add(name, &Request { locker, ask }).await;
    }
    let heads = Heads {
        papers: Some(papers()),
        branches: vec![head],
        places: vec![0, 2],
        time: Some(UnixTime(1_700_000_000_002)),
    };
    vectors.add("answer-heads", &Answer::Heads(heads)).await;
    vectors
        .add("answer-contacts", &Answer::Contacts(contacts))
        .await;
}

/// The requests that move and find blocks.
async fn add_transfers(vectors: &mut Vectors) {
    let locker = keys().locker();
    let block = Hash([9; 32]);
    let upload = Ask::Upload {
        block,
        len: 300,
        spare: 1 << 20,
        is_draft: true,
    };
    let discard = Ask::Discard {
        blocks: vec![block],
    };
    let find = Ask::Find {
        blocks: vec![block],
        pass: None,
    };
    for (name, ask) in [
        ("request-upload", upload),
        ("request-discard", discard),
        ("request-inspect", Ask::Inspect { block }),
        ("request-find", find),
    ] {
        vectors.add(name, &Request { locker, ask }).await;
    }
    for (name, answer) in [
        ("answer-send-from", Answer::SendFrom { offset: 1 << 17 }),
        ("answer-receiving", Answer::Receiving),
        ("answer-absent", Answer::Absent(vec![block])),
    ] {
        vectors.add(name, &answer).await;
    }
}

/// The requests that pass blocks between keepers.
async fn add_passing(vectors: &mut Vectors) {
    let locker = keys().locker();
    let block = Hash([9; 32]);
    let keeper = PeerId([3; 32]);
    let copy = Gather {
        block,
        len: 320,
        spare: 1 << 20,
        is_draft: true,
        sources: vec![Source { keeper, block }],
        code: None,
    };
    let shard = Gather {
        block: Hash([10; 32]),
        code: Some(Code {
            key: keys().mask.stream_key(Hash([11; 32])),
            from: vec![1],
            place: 0,
        }),
        ..copy.clone()
    };
    let keepers = vec![keeper];
    for (name, ask) in [
        ("request-meet", Ask::Meet { keepers }),
        ("request-lend", Ask::Lend { block, to: keeper }),
        ("request-gather-copy", Ask::Gather(copy)),
        ("request-gather-shard", Ask::Gather(shard)),
    ] {
        vectors.add(name, &Request { locker, ask }).await;
    }
    let gathering = Answer::Gathering { bytes: 1 << 17 };
    vectors.add("answer-gathering", &gathering).await;
}
