//! The parts of a task's cost, each by itself: `just long parts`.

use criterion::{Criterion, Throughput, criterion_group, criterion_main};
use pocketmesh_blobs::Store;
use pocketmesh_ledger::books::{Account, Book, Books, Series, Transfer};
use pocketmesh_protocol::compute::{market::auction, verification::audit::batches::AuditBatches};
use pocketmesh_sandbox::{Config, Contents, Engine, Task};
use pocketmesh_types::{
    BlobId, Credits, Exit, Fuel, Hash, Instant, JobId, LeaseId, OfferId, Outcome, Output, PeerId,
    Price, ProfileId, UnixTime, job::TaskLimits,
};
use pocketmesh_wire::message::{Claim, Claimed};
use pocketmesh_wire::{Envelope, Key, Message, Signer, Strict};
use std::hint::black_box;
use std::sync::Arc;
use std::time::Duration;

criterion_group!(parts, claims, auction, window, ledger, sandbox, blob);
criterion_main!(parts);

fn hash(seed: u32) -> Hash {
    Hash::of(&seed.to_le_bytes())
}

/// A claim of no-op tasks.
fn claim(results: u32) -> Message {
    let result = |task| Claimed {
        task,
        input: Some(BlobId(hash(task))),
        outcome: Outcome {
            exit: Exit::Code(0),
            fuel: Fuel(10_000),
            stdout: Output::of(&hash(task).0),
            stderr: Output::of(b""),
            files: Output::of(b""),
            files_bytes: 0,
        },
        salt: None,
    };
    Message::from(Claim {
        job: JobId(hash(0)),
        lease: LeaseId(hash(1)),
        profile: ProfileId(hash(2)),
        results: (0..results).map(result).collect(),
    })
}

/// The wire format without and with a signature, for the smallest claim and for a full one.
fn claims(criterion: &mut Criterion) {
    let key = Key::from_seed(&[1; 32]);
    for results in [1, 256] {
        let claim = claim(results);
        let sign = || Envelope::seal(black_box(&claim), Vec::new(), &key).encode();
        let bytes = sign();
        let envelope = || Envelope::decode(black_box(&bytes)).expect("an envelope");
        criterion
            .benchmark_group(format!("claim of {results}"))
            .throughput(Throughput::Elements(results.into()))
            .bench_function("encode and hash", |b| {
                b.iter(|| pocketmesh_wire::envelope::id(black_box(&claim)))
            })
            .bench_function("encode and sign", |b| b.iter(sign))
            .bench_function("decode", |b| {
                b.iter(|| envelope().preview().expect("a claim"))
            })
            .bench_function("decode and check", |b| {
                b.iter(|| {
                    envelope()
                        .open_direct(key.peer(), &Strict)
                        .expect("a signed claim")
                })
            });
    }
}

/// As many bids as a requester admits.
fn auction(criterion: &mut Criterion) {
    let (now, ceiling) = (Instant::default(), Price(1_000));
    let terms = auction::Terms {
        offer: OfferId(hash(0)),
        seats: 64,
        ceiling,
    };
    let mut book = auction::Book::new(hash(0), terms, now, Duration::from_secs(1));
    for seed in 0..256 {
        let bid = auction::SealedBid {
            bidder: PeerId(hash(seed).0),
            bid: hash(seed),
            ask: Price(100 + hash(seed).to_u64() % 100),
            delivery_ppm: auction::NEWCOMER_PPM,
            prefix: None,
            device: auction::Device::default(),
        };
        book.on_bid(now, bid).expect("it counts");
    }
    let prices = auction::PriceList::of(book.bids(), Price(100));
    criterion.bench_function("auction/clear 256 bids", |b| {
        b.iter(|| black_box(book.clone()).close(&prices, 0));
    });
}

/// The life of a window whose worker gets every other task, out of order.
fn window(criterion: &mut Criterion) {
    let mut tasks: Vec<_> = (0..20_000).step_by(2).collect();
    tasks.sort_by_cached_key(|&task| hash(task));
    criterion.bench_function("window/10,000 results, 100 audits", |b| {
        b.iter(|| {
            let mut windows = AuditBatches::default();
            let id = windows.of(PeerId([1; 32]));
            for &task in &tasks {
                windows.deliver(id, task..task + 1);
            }
            for task in windows.draw(id, 100, |bound| hash(bound).to_u64() as u32 % bound) {
                windows.agree(id, task);
            }
            windows.take_passed(id).expect("all audits agree")
        });
    });
}

fn ledger(criterion: &mut Criterion) {
    let peers: Vec<_> = (0..1_000).map(|seed| PeerId(hash(seed).0)).collect();
    let mut payees = peers.into_iter().cycle();
    let mut books = Books::default();
    criterion.bench_function("ledger/post among 1,000 peers", |b| {
        b.iter(|| {
            let payee = payees.next().expect("a cycle has no end");
            let transfer = Transfer {
                id: books.next_id(payee, Series::Given),
                debit: Account::Expense,
                credit: Account::With(payee, Book::Payable),
                amount: Credits(1),
            };
            books.post(transfer).expect("a valid transfer")
        });
    });
}

/// A fresh instance, its run and its outcome, without the way to a sealed process.
fn sandbox(criterion: &mut Criterion) {
    let wasm = include_bytes!("../../../guests/wasm/noop.wasm");
    let id = BlobId::of(wasm);
    let engine = Engine::new(&Config::default()).expect("an engine");
    let program = engine
        .load(id, &|_| Ok(wasm.to_vec()))
        .expect("a valid program");
    criterion.bench_function("sandbox/no-op", |b| {
        b.iter(|| {
            let task = Task {
                program: id,
                name: "noop".into(),
                args: Vec::new(),
                env: Vec::new(),
                stdin: vec![1; 64].into(),
                files: Arc::default(),
                input_name: String::new(),
                folder: None,
                tap: None,
                limits: TaskLimits::default(),
                epoch: UnixTime(0),
                clock_offset: Duration::ZERO,
                seed: [0; 32],
            };
            let ran = engine.run(&program, task, Contents::default());
            assert_eq!(ran.expect("an outcome").outcome.exit, Exit::Code(0));
        });
    });
}

/// Reads a blob from the page cache, and checks it against its name.
fn blob(criterion: &mut Criterion) {
    let bytes = vec![1; 4 << 20];
    let folder = tempfile::tempdir().expect("a folder");
    let store = Store::open(folder.path(), 1 << 30).expect("a store");
    let id = store.put(&bytes).expect("room");
    criterion
        .benchmark_group("blob")
        .throughput(Throughput::Bytes(bytes.len() as u64))
        .bench_function("verify 4 MiB", |b| {
            b.iter(|| store.verify(id).expect("intact"))
        });
}
