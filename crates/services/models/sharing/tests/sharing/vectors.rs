//! The golden bytes of the stream. A job's are in `messages.txt`.

#[path = "../../../../../runtime/io/tests/frames/mod.rs"]
mod frames;

use frames::Vectors;
use pocketmesh_models_api::{ModelKind, sharing::ServerRoute};
use pocketmesh_sharing::message::{
    Call, FRAMING, Facts, Identity, Offer, Question, Refusal, Reply, Request, Weights,
};
use pocketmesh_types::{BlobId, Hash, Output};
use pocketmesh_wire::{Key, Signed, Signer, task_receipt::Claim};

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
    let mut vectors = Vectors::new(FRAMING, "");
    vectors.add("ask-offers", &Request::Offers).await;
    vectors.add("ask", &Request::Ask(question)).await;
    for (name, reply) in [
        ("offers", Reply::Offers(offers.into())),
        ("place", Reply::Place(2)),
        ("output", Reply::Output(0, b"{}\n".to_vec().into())),
        ("done", Reply::Done(Signed::new(claim, &key).into())),
    ] {
        vectors.add(name, &reply).await;
    }
    for refusal in REFUSALS {
        let name = format!("refused-{refusal:?}").to_lowercase();
        vectors.add(&name, &Reply::Refused(refusal)).await;
    }
    add_calls(&mut vectors).await;
    vectors.assert_golden("sharing.txt");
}

async fn add_calls(vectors: &mut Vectors) {
    let facts = Facts {
        fingerprint: Some(Hash([3; 32])),
        context: 4096,
        dimensions: 0,
        abilities: ["tools".into()].into(),
        routes: [ServerRoute::Chat.path().into()].into(),
    };
    let call = Call {
        model: Hash([4; 32]),
        fingerprint: facts.fingerprint,
        route: Some(ServerRoute::Chat),
        defaults: None,
        input_len: 3,
    };
    vectors.add("ask-facts", &Request::Facts).await;
    vectors.add("call", &Request::Call(call)).await;
    let resume = Request::Resume { call: 7, offset: 9 };
    vectors.add("resume", &resume).await;
    for (name, reply) in [
        ("facts", Reply::Facts(vec![(Hash([4; 32]), facts)])),
        ("accepted", Reply::Accepted(7)),
        ("deflated", Reply::Deflated(vec![0, 0, 0, 255, 255].into())),
        ("explained", Reply::Explained(Refusal::Failed, "why".into())),
    ] {
        vectors.add(name, &reply).await;
    }
}
