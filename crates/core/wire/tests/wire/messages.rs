//! Which bytes are accepted from another peer, and which are refused. specs/protocol/wire.md.

use pocketmesh_types::{
    AgreementId, BlobId, Bytes, Checkpoint, ClaimId, Credits, Exit, Fuel, Hash, JobId, JobSpec,
    LeaseId, NoBidReason, OfferId, Outcome, Output, PeerId, PerGib, Policy, Price, ProfileId,
    Service, TaskInput, UnixTime, Usage, job::TaskLimits, limits,
};
use pocketmesh_wire::{
    Envelope, Key, Kind, Message, OpenError, Payment, Signer, Strict, cbor, envelope,
    fleet::{Invitation, Member, MemberList, SignedList},
    membership::{self, Fact},
    message::{
        Assign, Assigned, Bid, Bill, Card, Claim, ClaimAck, Claimed, Closing, Commit, Committed,
        DebtLimits, Decline, DeclineReason, EndReason, Ext, FileQuery, FileReply, FleetJoin,
        FleetList, Gift, Heartbeat, HeldTask, Inquiry, Lease, LeaseEnd, LeaseReport, MeshDigest,
        MeshSightings, MeshStatements, NativeConsent, NativeForget, NativeLease, NativeOffer,
        NativeProgress, NativeReport, NativeStop, NativeTerms, NoBid, Offer, OfferClosed, Piece,
        Pricing, Probe, ProbeReply, Quote, Recall, ReturnReason, ReturnTasks, Reveal, Sighting,
        Standing, TaskProgress, Turn, Verdicts, Void, verdict::commitment,
    },
};
use proptest::prelude::*;

fn hash(text: &str) -> Hash {
    Hash::of(text.as_bytes())
}

fn outcome() -> Outcome {
    Outcome {
        exit: Exit::Code(0),
        fuel: Fuel(1_000_000),
        stdout: Output::of(b"42\n"),
        stderr: Output::of(b""),
        files: Output::of(b""),
        files_bytes: 0,
    }
}

fn job() -> JobSpec {
    JobSpec {
        program: BlobId::of(b"program"),
        program_len: 7,
        name: "count".into(),
        args: vec!["{index}".into()],
        env: vec![("LANG".into(), "C".into())],
        files: Output::of(b""),
        inputs: Output::default(),
        input_name: String::new(),
        folder: None,
        tasks: 300,
        first_index: 0,
        check: None,
        stream: false,
        ok_codes: Vec::new(),
        native: None,
        limits: TaskLimits::default(),
        policy: Policy::Replicas(2),
        max_price: Price(1_000),
        per_gib: PerGib(25_000),
        budget: None,
        profile: ProfileId(hash("det-1")),
        epoch: UnixTime(1_700_000_000_000),
        nonce: [9; 16],
    }
}

fn offered() -> Offer {
    Offer {
        job: JobId(hash("job")),
        program: BlobId::of(b"program"),
        program_len: 7,
        profile: ProfileId(hash("det-1")),
        tasks: 300,
        input_bytes: 5_000_000,
        limits: TaskLimits::default(),
        ceiling: Price(1_000),
        per_gib: PerGib(25_000),
        expected_fuel: Some(Fuel(7_000_000)),
        seats: 4,
        bids_wanted: 64,
        depth: 3,
        fraction: u64::MAX,
        contacts: vec![Bytes(vec![4, 192, 0, 2, 1, 6, 15, 161])],
        nonce_hash: hash("nonce"),
        closes_ms: 400,
        expires: UnixTime(1_700_000_060_000),
        attempt: 1,
        ext: Ext::new(),
    }
}

fn assign(inputs: Vec<TaskInput>) -> Message {
    let assigned = |(task, input)| Assigned {
        task,
        input,
        checkpoint: None,
    };
    Message::from(Assign {
        lease: LeaseId(hash("lease")),
        tasks: (0..).zip(inputs).map(assigned).collect(),
    })
}

fn reveal(tasks: Vec<u32>, digest_only: bool) -> Message {
    Message::from(Reveal {
        lease: LeaseId(hash("lease")),
        tasks,
        digest_only,
    })
}

/// A bid with an unknown field in `ext`.
fn extended_bid(later: Vec<u8>) -> Message {
    Message::from(Bid {
        offer: OfferId(hash("o")),
        price: Price(1),
        slots: 1,
        speed: 0,
        expires: UnixTime(0),
        ext: Ext::from([("later".into(), Bytes(later))]),
    })
}

/// One message of each kind, the same in every run.
fn samples(worker: PeerId) -> Vec<Message> {
    let job_id = JobId(hash("job"));
    let lease = LeaseId(hash("lease"));
    let offer = OfferId(hash("offer"));
    let salt = hash("salt");
    vec![
        job().into(),
        offered().into(),
        OfferClosed {
            offer,
            depth: 3,
            expires: UnixTime(1_700_000_060_000),
        }
        .into(),
        Bid {
            offer,
            price: Price(900),
            slots: 2,
            speed: 0,
            expires: UnixTime(1_700_000_060_000),
            ext: Ext::new(),
        }
        .into(),
        NoBid {
            offer,
            reason: NoBidReason::MemoryTooLarge,
            limit: Some(64 << 20),
        }
        .into(),
        Closing {
            offer,
            nonce: hash("n"),
            standing: Standing::Won,
            pricing: Some(Pricing {
                bid: hash("bid"),
                score: 947,
                delivery_ppm: 950_000,
                others: vec![900, 1_000],
                winners: vec![worker],
            }),
        }
        .into(),
        Lease {
            offer,
            worker,
            job: job(),
            price: Price(950),
            heartbeat_ms: 5_000,
            commit_first: true,
            slice_tasks: 64,
            hold_back_tasks: 20,
            fee: Credits(65_536_000),
            ext: Ext::new(),
        }
        .into(),
        Decline {
            lease,
            reason: DeclineReason::Busy,
        }
        .into(),
        assign(vec![
            TaskInput::None,
            TaskInput::Inline(Bytes(b"text".to_vec())),
            TaskInput::Blob(BlobId::of(b"part"), 4),
        ]),
        ReturnTasks {
            lease,
            tasks: vec![7, 8],
            reason: ReturnReason::DevicePaused,
        }
        .into(),
        Heartbeat {
            leases: vec![LeaseReport {
                lease,
                unfinished: 12,
                running: 2,
                processor_us: 7_000_000,
            }],
        }
        .into(),
        Commit {
            job: job_id,
            lease,
            commits: vec![Committed {
                task: 3,
                commitment: commitment(&salt, &job_id, &worker, 3, &outcome()),
            }],
        }
        .into(),
        reveal(vec![3], true),
        Claim {
            job: job_id,
            lease,
            profile: ProfileId(hash("det-1")),
            results: vec![Claimed {
                task: 3,
                input: Some(BlobId::of(b"part")),
                outcome: outcome(),
                salt: Some(salt),
            }],
        }
        .into(),
        ClaimAck {
            lease,
            claim: ClaimId(hash("claim")),
        }
        .into(),
        Verdicts {
            job: job_id,
            lease,
            accepted: vec![3],
            owed: Credits(950_000_000),
        }
        .into(),
        Void {
            job: job_id,
            lease,
            task: 3,
            claim: ClaimId(hash("claim")),
            input: TaskInput::Blob(BlobId::of(b"part"), 4),
            outcome: outcome(),
        }
        .into(),
        LeaseEnd {
            lease,
            reason: EndReason::JobDone,
        }
        .into(),
        Payment {
            statements: vec![Bytes(b"receipt".to_vec()), Bytes(b"voucher".to_vec())],
        }
        .into(),
        FleetJoin {
            secret: hash("secret"),
            name: "phone".into(),
        }
        .into(),
        FleetList {
            list: Some(SignedList::sign(&members(2), &key())),
            slots: 0,
        }
        .into(),
        Probe {
            id: 7,
            needs: Some((&offered()).into()),
        }
        .into(),
        ProbeReply {
            id: 7,
            refusal: Some(NoBidReason::OnBattery.into()),
        }
        .into(),
        Piece {
            lease: LeaseId(Hash([4; 32])),
            offset: 5,
            bytes: b"token".to_vec().into(),
        }
        .into(),
        Bill(Usage {
            service: Service::Relay,
            agreement: AgreementId(hash("agreement")),
            units: 1 << 20..3 << 20,
            price: PerGib(5_000).into(),
        })
        .into(),
        NativeConsent { is_given: true }.into(),
        NativeLease(native_lease(worker)).into(),
        Gift {
            amount: Credits(7_000),
            time_ms: 3_600_000,
        }
        .into(),
        DebtLimits {
            reached: vec![None, Some(Service::Relay)],
        }
        .into(),
        MeshDigest {
            parts: vec![hash("part"); MeshDigest::PARTS],
        }
        .into(),
        MeshStatements {
            statements: statements_of_a_mesh(worker),
        }
        .into(),
        MeshSightings {
            sightings: vec![Sighting {
                peer: worker,
                at: UnixTime(1_700_000_000_000),
                card: Card {
                    version: "0.1.0".into(),
                    cores: 2,
                    services: vec!["relay".into()],
                },
            }],
            turn: Turn::Answer,
        }
        .into(),
    ]
    .into_iter()
    .chain(samples_of_trust(worker))
    .collect()
}

fn samples_of_trust(worker: PeerId) -> Vec<Message> {
    let lease = LeaseId(hash("lease"));
    let checkpoint = Checkpoint {
        files: Output::of(b"list"),
        bytes: 900,
        progress_ms: 60_000,
        lender: Some(worker),
    };
    let terms = NativeTerms {
        is_loan: true,
        cores: 4,
        memory: 8 << 30,
        speed: 1_000,
        labels: ["gpu".into()].into(),
        lent_seconds: 3_600,
        gpus: 2,
        platform: "linux-x86_64".into(),
        can_mount: true,
        disk: Some(20 << 30),
    };
    vec![
        Inquiry(offered()).into(),
        Quote {
            inquiry: Inquiry(offered()).id(),
            price: Price(100),
            slots: 2,
            speed: 1_000,
        }
        .into(),
        NativeOffer { terms: Some(terms) }.into(),
        NativeReport {
            job: JobId(hash("job")),
            lease,
            slots: 2,
            tasks: vec![HeldTask {
                task: 7,
                progress_ms: Some(61_000),
                checkpoint: Some(checkpoint),
            }],
        }
        .into(),
        Recall {
            lease,
            tasks: vec![7],
        }
        .into(),
        FileQuery::new(PeerId([1; 32]), JobId(hash("job")), BlobId::of(b"model")).into(),
        FileReply::new(
            PeerId([2; 32]),
            JobId(hash("job")),
            Some(BlobId::of(b"model")),
        )
        .into(),
        NativeStop { lease }.into(),
        NativeProgress {
            tasks: vec![(lease, 7, progress())],
        }
        .into(),
        NativeForget { is_answer: false }.into(),
    ]
}

fn progress() -> TaskProgress {
    TaskProgress {
        ran_ms: 61_000,
        peak_memory: 1 << 30,
        stdout: (4096, Bytes(b"step 9\n".to_vec())),
        stderr: (0, Bytes::default()),
        notes: vec!["warning: no checkpoint".into()],
    }
}

fn native_lease(worker: PeerId) -> Lease {
    let job = JobSpec {
        native: Some(Box::default()),
        program: BlobId::default(),
        program_len: 0,
        policy: Policy::Replicas(1),
        ..job()
    };
    Lease {
        offer: OfferId(hash("none")),
        worker,
        job,
        price: Price(0),
        heartbeat_ms: 5_000,
        commit_first: false,
        slice_tasks: 64,
        hold_back_tasks: 20,
        fee: Credits(0),
        ext: Ext::new(),
    }
}

#[test]
fn only_a_native_lease_can_carry_a_native_job() {
    let native = native_lease(key().peer());
    let mut with_program = native.clone();
    with_program.job.program_len = 7;
    let refused: [Message; 5] = [
        native.clone().into(),
        native.job.clone().into(),
        Offer {
            program_len: native.job.program_len,
            ..offered()
        }
        .into(),
        NativeLease(with_program).into(),
        NativeLease(Lease {
            job: job(),
            ..native
        })
        .into(),
    ];
    for message in refused {
        assert!(message.check().is_err(), "{message:?}");
    }
}

fn key() -> Key {
    Key::from_seed(&[42; 32])
}

/// A list with members that have the longest names.
fn members(count: usize) -> MemberList {
    let member = |number| Member {
        peer: PeerId(hash(&format!("device {number}")).0),
        name: format!("{number:0>width$}", width = limits::FLEET_NAME_BYTES_MAX),
    };
    MemberList {
        serial: 1_700_000_000_000,
        members: (0..count).map(member).collect(),
        expires: UnixTime(1_700_604_800_000),
    }
}

fn sealed(message: &Message) -> Envelope {
    Envelope::seal(message, vec![], &key())
}

fn sealed_bid() -> Envelope {
    let samples = samples(key().peer());
    let is_bid = |message: &&Message| message.kind() == Kind::Bid;
    sealed(samples.iter().find(is_bid).expect("a bid"))
}

/// Where a name begins in an encoded envelope.
fn position(bytes: &[u8], name: &str) -> usize {
    let is_name = |window: &[u8]| window == name.as_bytes();
    bytes.windows(name.len()).position(is_name).expect(name)
}

#[test]
fn only_envelopes_of_the_base_are_read_from_another_release() {
    let payment = Payment { statements: vec![] };
    let mut bytes = sealed(&payment.into()).encode();
    assert!(envelope::is_of_base(&bytes));
    let at = position(&bytes, "payment");
    bytes[at] = b'x';
    for other in [bytes, sealed_bid().encode(), b"garbage".to_vec()] {
        assert!(!envelope::is_of_base(&other));
    }
}

#[test]
fn a_preview_equals_the_opened_message() {
    let envelope = sealed(&offered().into());
    let preview = envelope.preview().expect("it is sealed");
    let opened = envelope.open_sealed(&Strict).expect("well signed");
    assert_eq!(
        (preview.signer, preview.id, preview.content),
        (opened.signer, opened.id, opened.content)
    );
    let unsealed = sealed(&Heartbeat { leases: vec![] }.into());
    assert_eq!(unsealed.preview(), Err(OpenError::Seal(true)));
}

#[test]
fn every_kind_round_trips_and_its_bytes_are_golden() {
    let key = key();
    let messages = samples(key.peer());
    assert_eq!(
        messages.iter().map(Message::kind).collect::<Vec<_>>(),
        Kind::ALL
    );
    let mut text = String::new();
    for message in &messages {
        let bytes = Envelope::seal(message, vec![Bytes(b"42\n".to_vec())], &key).encode();
        let opened = Envelope::decode(&bytes)
            .and_then(|sent| sent.open_direct(key.peer(), &Strict))
            .expect("opens");
        assert_eq!(&opened.content, message);
        assert_eq!(opened.id, envelope::id(message));
        let name = message.kind().name();
        text += &format!("{name} {} {}\n", opened.id, hex::encode(bytes));
    }
    crate::golden::assert_golden("messages.txt", &text);
}

#[test]
fn a_changed_byte_anywhere_is_refused() {
    let bytes = sealed_bid().encode();
    for at in 0..bytes.len() {
        for bit in [0x01, 0x80] {
            let mut changed = bytes.clone();
            changed[at] ^= bit;
            let opened =
                Envelope::decode(&changed).and_then(|sent| sent.open_direct(key().peer(), &Strict));
            assert!(opened.is_err(), "byte {at} changed and still accepted");
        }
    }
}

#[test]
fn a_seal_of_another_peer_is_refused() {
    let other = Key::from_seed(&[1; 32]);
    assert_eq!(
        sealed_bid().open_direct(other.peer(), &Strict),
        Err(OpenError::Signer)
    );
}

#[test]
fn a_kind_that_needs_a_seal_is_refused_without_one() {
    // Takes a message of an unsealed kind and renames the kind. Only the missing seal is wrong
    // then.
    let reveal = reveal(vec![1], false);
    let mut renamed = sealed(&reveal).encode();
    let at = position(&renamed, "reveal");
    renamed.splice(at - 1..at + 6, [0x65, b'c', b'l', b'a', b'i', b'm']);
    let opened =
        Envelope::decode(&renamed).and_then(|sent| sent.open_direct(key().peer(), &Strict));
    assert_eq!(opened, Err(OpenError::Seal(true)));
    let gossiped = sealed(&reveal).open_sealed(&Strict);
    assert_eq!(gossiped, Err(OpenError::Seal(true)));
}

#[test]
fn a_list_longer_than_its_bound_is_refused() {
    let tasks = vec![1; limits::TASKS_PER_MESSAGE_MAX + 1];
    let opened = sealed(&reveal(tasks, false)).open_direct(key().peer(), &Strict);
    assert!(matches!(opened, Err(OpenError::Bounds(_))), "{opened:?}");
}

#[test]
fn an_inline_input_that_should_be_a_blob_is_refused() {
    for (len, is_in_bounds) in [
        (limits::INLINE_BYTES_MAX, true),
        (limits::INLINE_BYTES_MAX + 1, false),
    ] {
        let inputs = vec![TaskInput::None, TaskInput::Inline(Bytes(vec![0; len]))];
        let opened = sealed(&assign(inputs)).open_direct(key().peer(), &Strict);
        assert_eq!(opened.is_ok(), is_in_bounds, "{opened:?}");
    }
}

#[test]
fn the_longest_list_of_a_fleet_fits_and_a_longer_one_is_refused() {
    let signed = |count| SignedList::sign(&members(count), &key());
    let longest = signed(limits::FLEET_MEMBERS_MAX);
    assert_eq!(
        longest.open(&Strict),
        Some(members(limits::FLEET_MEMBERS_MAX))
    );
    let message = Message::from(FleetList {
        list: Some(longest),
        slots: u16::MAX,
    });
    assert!(message.encode_body().len() <= message.kind().bytes_max());
    assert_eq!(signed(limits::FLEET_MEMBERS_MAX + 1).open(&Strict), None);
    assert_eq!(signed(0).open(&Strict), None);
}

#[test]
fn a_list_counts_only_with_the_signature_of_its_owner() {
    let mut list = SignedList::sign(&members(2), &Key::from_seed(&[1; 32]));
    list.owner = key().peer();
    assert_eq!(list.open(&Strict), None);
}

#[test]
fn an_invitation_survives_being_copied_as_one_word() {
    let invitation = Invitation {
        owner: key().peer(),
        device: PeerId([1; 32]),
        contacts: vec![Bytes(vec![7; limits::CONTACT_BYTES_MAX]); limits::CONTACTS_MAX],
        secret: hash("secret"),
        expires: UnixTime(u64::MAX),
    };
    let code = invitation.to_string();
    assert!(code.chars().all(char::is_alphanumeric), "{code}");
    assert_eq!(code.parse(), Ok(invitation));
    for bad in [
        "",
        "phone",
        &code[1..],
        &code[..code.len() - 1],
        &code.repeat(9),
    ] {
        assert!(bad.parse::<Invitation>().is_err(), "{bad}");
    }
}

#[test]
fn a_pricing_needs_sorted_scores_and_a_bounded_number_of_them() {
    let is_accepted = |others: Vec<u64>| {
        let closing = Message::from(Closing {
            offer: OfferId::default(),
            nonce: hash("n"),
            standing: Standing::Won,
            pricing: Some(Pricing {
                bid: hash("bid"),
                score: 947,
                delivery_ppm: 950_000,
                others,
                winners: Vec::new(),
            }),
        });
        let opened = sealed(&closing).open_direct(key().peer(), &Strict);
        opened.is_ok_and(|opened| opened.content == closing)
    };
    assert!(is_accepted(vec![1, 1, 2]) && is_accepted(vec![7; 257]));
    assert!(!is_accepted(vec![2, 1]) && !is_accepted(Vec::new()) && !is_accepted(vec![7; 258]));
}

#[test]
fn a_price_per_gib_above_the_limit_is_refused() {
    for (per_gib, is_in_bounds) in [
        (limits::PER_GIB_MAX, true),
        (limits::PER_GIB_MAX + 1, false),
    ] {
        let per_gib = PerGib(per_gib);
        let offer = Offer {
            per_gib,
            ..offered()
        };
        let job = JobSpec { per_gib, ..job() };
        assert_eq!(Message::from(offer).check().is_ok(), is_in_bounds);
        assert_eq!(Message::from(job).check().is_ok(), is_in_bounds);
    }
}

#[test]
fn a_body_too_long_for_its_kind_is_refused_before_it_is_decoded() {
    let bytes = sealed(&extended_bid(vec![0; limits::BID_BYTES_MAX])).encode();
    assert!(matches!(
        Envelope::decode(&bytes),
        Err(OpenError::Decode(cbor::DecodeError::TooLong { .. }))
    ));
}

#[test]
fn unknown_fields_are_accepted_in_ext_only() {
    let bid = extended_bid(vec![7]);
    let opened = sealed(&bid).open_direct(key().peer(), &Strict);
    assert_eq!(opened.expect("ext is ignored").content, bid);
    // The same body, with another pair in the outer map: {…, "x": 1}.
    let mut body = bid.encode_body();
    body[0] += 1;
    body.extend_from_slice(&[0x61, b'x', 0x01]);
    assert!(Message::decode_body(Kind::Bid, &body).is_err());
}

#[test]
fn a_commitment_is_valid_for_one_worker_and_one_task() {
    let salt = hash("salt");
    let job = JobId(hash("job"));
    let of = |worker, task| commitment(&salt, &job, &PeerId([worker; 32]), task, &outcome());
    assert_ne!(of(1, 3), of(2, 3));
    assert_ne!(of(1, 3), of(1, 4));
}

proptest! {
    #[test]
    fn arbitrary_bytes_never_panic(bytes in proptest::collection::vec(any::<u8>(), 0..600)) {
        let _ = Envelope::decode(&bytes);
        for &kind in Kind::ALL {
            let _ = Message::decode_body(kind, &bytes);
        }
    }

    #[test]
    fn mutated_messages_decode_to_their_own_bytes_or_not_at_all(
        which in 0..Kind::ALL.len(),
        cuts in proptest::collection::vec((any::<u16>(), any::<u8>()), 1..4),
    ) {
        let message = &samples(key().peer())[which];
        let mut body = message.encode_body();
        for (at, value) in cuts {
            let at = usize::from(at) % body.len();
            body[at] = value;
        }
        if let Ok(decoded) = Message::decode_body(message.kind(), &body) {
            prop_assert_eq!(decoded.encode_body(), body);
        }
    }
}

/// One of each kind.
fn statements_of_a_mesh(peer: PeerId) -> Vec<membership::Statement> {
    let (mesh, secret) = (Key::from_seed(&[1; 32]), Key::from_seed(&[2; 32]));
    let ticket = secret.peer();
    let facts = [
        Fact::Office {
            peer,
            serial: 7,
            is_deputy: true,
        },
        Fact::Invitation {
            ticket,
            owner: "ana".into(),
            devices: 2,
            expires: UnixTime(1_700_000_000_000),
        },
        Fact::entry(&mesh.peer(), &secret, &peer, "laptop".into()),
        Fact::Member {
            ticket,
            peer,
            name: "laptop".into(),
            owner: "ana".into(),
        },
        Fact::Removal {
            ticket,
            peer: Some(peer),
        },
    ];
    let sign = |fact| match fact {
        Fact::Entry { .. } => membership::Statement::sign(&mesh.peer(), fact, &key()),
        _ => membership::Statement::sign(&mesh.peer(), fact, &mesh),
    };
    facts.map(sign).into()
}
