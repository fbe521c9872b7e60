//! The golden bytes of the stream, which released peers speak. A job's are in `messages.txt`.

use pocketmesh_api::ModelKind;
use pocketmesh_io::Framed;
use pocketmesh_sharing::message::{
    Claim, FRAMING, Identity, Offer, Question, Refusal, Reply, Request, Weights,
};
use pocketmesh_types::{BlobId, Hash, Output};
use pocketmesh_wire::{Key, Signed, Signer};
use serde::Serialize;
use std::io::Cursor;

const FILE: &str = concat!(
    env!("CARGO_MANIFEST_DIR"),
    "/../../specs/vectors/sharing.txt"
);
const REFUSALS: [Refusal; 8] = [
    Refusal::NotShared,
    Refusal::Paused,
    Refusal::Price,
    Refusal::Full,
    Refusal::Memory,
    Refusal::Malformed,
    Refusal::Failed,
    Refusal::Busy,
];

async fn line(name: &str, message: impl Serialize) -> String {
    let mut stream = Framed::new(Cursor::new(Vec::new()), FRAMING);
    stream.send(&message).await.expect("memory takes it");
    let bytes = stream.into_inner().into_inner();
    let hex = String::from_iter(bytes.iter().map(|byte| format!("{byte:02x}")));
    format!("{name} {hex}\n")
}

fn offer(weights: Weights) -> Offer {
    Offer {
        name: "tiny".into(),
        model: Identity {
            kind: ModelKind::Generate,
            weights,
            context: 2048,
            dimensions: 64,
        },
        price: 2,
        parallel: 1,
        load: 3,
        is_warm: true,
        is_paused: false,
    }
}

#[tokio::test]
async fn the_stream_has_its_golden_bytes() {
    let offers = [
        Weights::File(Output::of(b"w")),
        Weights::Label(Hash([1; 32])),
    ]
    .map(offer);
    let key = Key::from_seed(&[2; 32]);
    let question = Question {
        model: offers[1].model.id(),
        input: "{\"prompt\":\"Hi\"}\n".into(),
        defaults: Some(r##"{"schema":{"$ref":"#"}}"##.into()),
        price_max: 2,
        wants_output: true,
    };
    let claim = Claim {
        holder: key.peer(),
        model: question.model,
        input: BlobId::of(question.input.as_bytes()),
        output: Output::of(b"{}\n"),
        price: 0,
        execution: None,
    };
    let mut lines = line("ask-offers", Request::Offers).await;
    lines += &line("ask", Request::Ask(question)).await;
    lines += &line("offers", Reply::Offers(offers.into())).await;
    lines += &line("place", Reply::Place(2)).await;
    lines += &line("output", Reply::Output(0, b"{}\n".to_vec().into())).await;
    lines += &line("done", Reply::Done(Signed::new(claim, &key).into())).await;
    for refusal in REFUSALS {
        let name = format!("refused-{refusal:?}").to_lowercase();
        lines += &line(&name, Reply::Refused(refusal)).await;
    }
    if std::env::var_os("UPDATE_VECTORS").is_some() {
        std::fs::write(FILE, &lines).unwrap();
    }
    assert_eq!(
        lines,
        std::fs::read_to_string(FILE).unwrap(),
        "the wire format changed: if that is meant, run with UPDATE_VECTORS=1"
    );
}
