//! Messages from strangers and from partners in a lease, built from the fuzzer's choices.

use crate::targets::any_signer::AnySigner;
use arbitrary::{Error, Result, Unstructured};
use pocketmesh_ledger::{Accounts, payment_batches::Row};
use pocketmesh_types::{
    AgreementId, Auditors, BlobId, Bytes, Charge, ClaimId, Credits, Exit, Fuel, Hash, JobId,
    JobSpec, Lane, LeaseId, Native, NoBidReason, OfferId, Outcome, Output, PaymentAck, PeerId,
    PerGib, Policy, Price, ProfileId, RangeSet, Receipt, ReceiptId, Service, Statement, Target,
    TaskCharge, TaskIndex, TaskInput, UnixTime, Usage, Voucher, VoucherId, job::TaskLimits, limits,
    merkle,
};
use pocketmesh_wire::{
    Key, Message, Payment, envelope,
    fleet::{Member, MemberList, SignedList},
    message::{
        Assign, Assigned, Bid, Bill, Claim, ClaimAck, Claimed, Closing, Commit, Committed,
        DebtLimits, Decline, DeclineReason, EndReason, FileQuery, FileReply, FleetJoin, FleetList,
        Gift, Heartbeat, Lease, LeaseEnd, LeaseReport, NativeConsent, NativeLease, Needs, NoBid,
        Offer, OfferClosed, Piece, Pricing, Probe, ProbeReply, ReturnReason, ReturnTasks, Reveal,
        Standing, Verdicts, Void, verdict::commitment,
    },
    statement,
};
use std::{sync::LazyLock, time::Duration};

pub const ME: PeerId = PeerId([1; 32]);
pub const STRANGERS: [PeerId; 3] = [PeerId([2; 32]), PeerId([3; 32]), PeerId([4; 32])];
pub const WALL_AT_START: u64 = 1_700_000_000_000;
const MINUTE: Duration = Duration::from_secs(60);
const SALT: Hash = Hash([5; 32]);
/// The seed of the key with which fleets sign their lists.
pub const FLEET_KEY: [u8; 32] = [11; 32];

/// Jobs with their ids, one for each way to check results.
pub static JOBS: LazyLock<Vec<(JobId, JobSpec)>> = LazyLock::new(|| {
    let audited = |by| {
        Policy::Audited(Target {
            by,
            ..Target::default()
        })
    };
    let policies = [
        Policy::Replicas(1),
        Policy::Replicas(2),
        audited(Auditors::Own),
        audited(Auditors::Mesh),
    ];
    let named = |job: JobSpec| (JobId(envelope::id(&job.clone().into())), job);
    let jobs = (0..)
        .zip(policies)
        .map(|(nonce, policy)| job_of(nonce, policy));
    let checked = JobSpec {
        check: Some(Output::of(b"a check")),
        tasks: 30,
        ..job_of(100, audited(Auditors::Mesh))
    };
    jobs.chain([checked]).map(named).collect()
});

pub fn profile() -> ProfileId {
    ProfileId(Hash([6; 32]))
}

pub fn native_job() -> JobSpec {
    let native = Native {
        checkpoints: true,
        ..Native::default()
    };
    JobSpec {
        native: Some(native.into()),
        program: BlobId::default(),
        program_len: 0,
        args: vec!["true".into()],
        ..job_of(101, Policy::Replicas(1))
    }
}

fn job_of(nonce: u8, policy: Policy) -> JobSpec {
    JobSpec {
        program: BlobId(Hash([nonce; 32])),
        program_len: 7,
        name: "job".into(),
        args: vec!["{index}".into()],
        env: Vec::new(),
        files: if nonce.is_multiple_of(2) {
            Output::of(b"")
        } else {
            Output::of(b"a list of files")
        },
        inputs: Output::default(),
        input_name: String::new(),
        folder: None,
        tasks: 60,
        first_index: 0,
        check: None,
        stream: false,
        ok_codes: Vec::new(),
        native: None,
        limits: TaskLimits {
            wall_ms: 20_000,
            ..TaskLimits::default()
        },
        policy,
        max_price: Price(1_000),
        per_gib: PerGib(u64::from(nonce)),
        budget: None,
        profile: profile(),
        epoch: UnixTime(WALL_AT_START),
        nonce: [nonce; 16],
    }
}

pub fn job(number: usize) -> &'static JobSpec {
    &JOBS[number % JOBS.len()].1
}

pub fn job_id(number: usize) -> JobId {
    JOBS[number % JOBS.len()].0
}

/// A lease that the peer granted or received.
#[derive(Debug, Clone, Copy)]
pub struct Granted {
    pub id: LeaseId,
    pub job: JobId,
    pub with: PeerId,
    price: Price,
    per_gib: PerGib,
}

/// Everything that later messages can refer to.
#[derive(Debug, Default)]
pub struct Known {
    pub offers: Vec<OfferId>,
    pub leases: Vec<Granted>,
    /// The secrets of the peer's invitations to its fleet.
    pub secrets: Vec<Hash>,
    claims: Vec<ClaimId>,
    /// Results that the peer has claimed.
    done: Vec<(LeaseId, Row)>,
    /// Vouchers that the peer has sent.
    vouchers: Vec<(VoucherId, Voucher)>,
}

impl Known {
    /// Records a lease between the peer and `with`.
    pub fn grant(&mut self, id: LeaseId, with: PeerId, lease: &Lease) {
        let job = JobId(envelope::id(&lease.job.clone().into()));
        self.leases.push(Granted {
            id,
            job,
            with,
            price: lease.price,
            per_gib: lease.job.per_gib,
        });
    }

    /// Records a message that the peer sends.
    pub fn record(&mut self, to: PeerId, message: &Message) {
        match message {
            Message::Inquiry(inquiry) => self.offers.push(inquiry.id()),
            Message::Lease(lease) | Message::NativeLease(NativeLease(lease)) => {
                self.grant(LeaseId(envelope::id(message)), to, lease)
            }
            Message::Claim(claim) => {
                self.claims.push(ClaimId(envelope::id(message)));
                let rows = claim
                    .results
                    .iter()
                    .map(|row| (claim.lease, Row::of(row.task, &row.outcome, 0)));
                self.done.extend(rows);
            }
            Message::Payment(payment) => {
                let opened = payment
                    .statements
                    .iter()
                    .filter_map(|sealed| crate::targets::any_signer::open(sealed).ok());
                self.vouchers
                    .extend(opened.filter_map(|signed| match signed.statement {
                        Statement::Voucher(voucher) => Some((VoucherId(signed.id), voucher)),
                        _ => None,
                    }));
            }
            _ => {}
        }
    }
}

/// A message from a stranger to the peer.
pub struct Incoming {
    pub from: PeerId,
    pub message: Message,
    pub attached: Vec<Bytes>,
}

pub fn offer(number: usize, attempt: u32, wall: UnixTime) -> Message {
    let job = job(number);
    Offer {
        job: job_id(number),
        program: job.program,
        program_len: job.program_len,
        profile: job.profile,
        tasks: job.tasks,
        input_bytes: 0,
        limits: job.limits,
        ceiling: job.max_price,
        per_gib: job.per_gib,
        expected_fuel: (attempt % 2 == 1).then_some(Fuel(1_000)),
        seats: 2,
        bids_wanted: 3,
        depth: 0,
        fraction: u64::MAX,
        contacts: vec![Bytes(vec![1; 8])],
        nonce_hash: Hash([8; 32]),
        closes_ms: 1_000,
        expires: wall + MINUTE,
        attempt,
        ext: Default::default(),
    }
    .into()
}

pub fn closed(offer: OfferId, wall: UnixTime) -> Message {
    OfferClosed {
        offer,
        depth: 0,
        expires: wall + MINUTE,
    }
    .into()
}

pub fn bid(offer: OfferId, price: Price, wall: UnixTime) -> Message {
    Bid {
        offer,
        price,
        slots: 4,
        speed: 0,
        expires: wall + MINUTE,
        ext: Default::default(),
    }
    .into()
}

pub fn lease(number: usize, offer: OfferId, price: Price) -> Message {
    Lease {
        offer,
        worker: ME,
        job: job(number).clone(),
        price,
        heartbeat_ms: 1_000,
        commit_first: number % 2 == 1,
        slice_tasks: 4,
        hold_back_tasks: 20,
        fee: Credits(0),
        ext: Default::default(),
    }
    .into()
}

/// Units of one of a few agreements.
fn usage(rng: &mut Unstructured<'_>) -> Result<Usage> {
    let start = rng.int_in_range(0..=u64::MAX - 1)? >> rng.int_in_range(0..=63)?;
    let count = u64::from(rng.arbitrary::<u32>()?) + 1;
    Ok(Usage {
        service: *rng.choose(Service::ALL)?,
        agreement: AgreementId(Hash::of(&[rng.int_in_range(0..=2)?])),
        units: start..start.saturating_add(count),
        price: PerGib(rng.int_in_range(0..=20_000)?).into(),
    })
}

/// Any message that passes the checks of `wire`, because no other message reaches a peer.
pub fn any_message(
    rng: &mut Unstructured<'_>,
    known: &Known,
    accounts: &Accounts,
    wall: UnixTime,
) -> Result<Incoming> {
    let kind = rng.int_in_range(0..=26)?;
    let (from, message) = match kind {
        0..=3 => (
            *rng.choose(&STRANGERS)?,
            auction_message(rng, known, wall, kind)?,
        ),
        22 => (*rng.choose(&STRANGERS)?, Bill(usage(rng)?).into()),
        24.. => super::trust::message(rng, known, wall)?,
        23 => (*rng.choose(&STRANGERS)?, probe_message(rng, wall)?),
        20 | 21 => (*rng.choose(&STRANGERS)?, fleet_message(rng, known, wall)?),
        _ => {
            let lease = *rng.choose(&known.leases)?;
            let message = match kind {
                4..=9 => requester_message(rng, known, &lease, kind)?,
                10..=15 => worker_message(rng, &lease, kind)?,
                16 | 17 => payment(rng, known, accounts, &lease)?,
                _ if rng.ratio(1, 4)? => notice(rng, accounts, &lease)?,
                _ => ack(rng, known)?,
            };
            // Sometimes a peer sends a message that only its lease partner may send.
            (
                if rng.ratio(1, 16)? {
                    *rng.choose(&STRANGERS)?
                } else {
                    lease.with
                },
                message,
            )
        }
    };
    if message.check().is_err() || message.encode_body().len() > message.kind().bytes_max() {
        return Err(Error::IncorrectFormat);
    }
    let attached = if let Message::Claim(claim) = &message {
        claim
            .results
            .iter()
            .take(4)
            .map(|row| output_of(&row.outcome))
            .collect()
    } else {
        Vec::new()
    };
    Ok(Incoming {
        from,
        message,
        attached,
    })
}

fn auction_message(
    rng: &mut Unstructured<'_>,
    known: &Known,
    wall: UnixTime,
    kind: u8,
) -> Result<Message> {
    let offer = *rng.choose(&known.offers)?;
    let price = Price(*rng.choose(&[100, 0, 500, 5_000, u64::MAX])?);
    Ok(match kind {
        0 => bid(offer, price, wall),
        1 => NoBid {
            offer,
            reason: *rng.choose(&NoBidReason::ALL)?,
            limit: rng.arbitrary()?,
        }
        .into(),
        2 => lease(usize::from(rng.arbitrary::<u8>()?), offer, price),
        _ => {
            let standing = *rng.choose(&[Standing::Won, Standing::Late, Standing::SecondBid])?;
            let pricing = Pricing {
                bid: Hash([9; 32]),
                score: 9,
                delivery_ppm: 900_000,
                others: vec![rng.arbitrary()?],
                winners: STRANGERS.into(),
            };
            let pricing = rng.ratio(1, 2)?.then_some(pricing);
            Closing {
                offer,
                nonce: Hash([8; 32]),
                standing,
                pricing,
            }
            .into()
        }
    })
}

fn probe_message(rng: &mut Unstructured<'_>, wall: UnixTime) -> Result<Message> {
    let id = rng.arbitrary()?;
    if rng.ratio(1, 4)? {
        let job = JobId(Hash([1; 32]));
        let tag = Hash([rng.arbitrary()?; 32]);
        let proof = rng.ratio(1, 2)?.then_some(tag);
        let messages = [
            FileQuery { job, tag }.into(),
            FileReply { job, proof }.into(),
        ];
        return rng.choose(&messages).cloned();
    }
    if rng.ratio(1, 4)? {
        let refusal = Some((*rng.choose(&NoBidReason::ALL)?).into());
        return Ok(ProbeReply { id, refusal }.into());
    }
    let needs = Needs {
        job: JobId(Hash([1; 32])),
        program: BlobId(Hash([2; 32])),
        profile: profile(),
        limits: TaskLimits {
            fuel: Fuel(rng.arbitrary()?),
            ..TaskLimits::default()
        },
        ceiling: Price(rng.arbitrary()?),
        per_gib: PerGib(rng.int_in_range(0..=limits::PER_GIB_MAX)?),
        expires: *rng.choose(&[wall, UnixTime(0), UnixTime(u64::MAX)])?,
    };
    let needs = rng.ratio(3, 4)?.then_some(needs);
    Ok(Probe { id, needs }.into())
}

/// A message from a device that may have been invited, or may have the owner's key.
fn fleet_message(rng: &mut Unstructured<'_>, known: &Known, wall: UnixTime) -> Result<Message> {
    if rng.arbitrary()? {
        let secret = *rng.choose(&known.secrets)?;
        let name = "phone".into();
        return Ok(FleetJoin { secret, name }.into());
    }
    if rng.ratio(1, 4)? {
        let is_given = rng.arbitrary()?;
        return Ok(NativeConsent { is_given }.into());
    }
    if rng.ratio(1, 4)?
        && let Message::Lease(mut lease) = lease(0, *rng.choose(&known.offers)?, Price(0))
    {
        lease.job = native_job();
        return Ok(NativeLease(lease).into());
    }
    let member = |peer| Member {
        peer,
        name: "phone".into(),
    };
    let list = MemberList {
        serial: *rng.choose(&[0, wall.0, u64::MAX])?,
        members: vec![member(*rng.choose(&STRANGERS)?), member(ME)],
        expires: UnixTime(rng.arbitrary()?),
    };
    let owner = Key::from_seed(&FLEET_KEY);
    let list = rng
        .arbitrary::<bool>()?
        .then(|| SignedList::sign(&list, &owner));
    let slots = rng.int_in_range(0..=2)?;
    Ok(FleetList { list, slots }.into())
}

/// A message from the requester of a lease.
fn requester_message(
    rng: &mut Unstructured<'_>,
    known: &Known,
    lease: &Granted,
    kind: u8,
) -> Result<Message> {
    let job = lease.job;
    let lease = lease.id;
    Ok(match kind {
        4 | 5 => {
            let input = input(rng)?;
            let checkpoint = super::trust::checkpoint(rng)?;
            let assigned = |task| Assigned {
                checkpoint: checkpoint.map(Box::new),
                task,
                input: input.clone(),
            };
            Assign {
                lease,
                tasks: tasks(rng)?.into_iter().map(assigned).collect(),
            }
            .into()
        }
        6 => Reveal {
            lease,
            tasks: tasks(rng)?,
            digest_only: rng.arbitrary()?,
        }
        .into(),
        7 => ClaimAck {
            lease,
            claim: *rng.choose(&known.claims)?,
        }
        .into(),
        8 => Verdicts {
            job,
            lease,
            accepted: tasks(rng)?,
            owed: Credits(rng.arbitrary()?),
        }
        .into(),
        _ if rng.ratio(1, 8)? => Piece {
            lease,
            offset: rng.int_in_range(0..=2)?,
            bytes: vec![rng.arbitrary()?].into(),
        }
        .into(),
        _ if rng.arbitrary()? => LeaseEnd {
            lease,
            reason: EndReason::JobDone,
        }
        .into(),
        _ => {
            let claim = *rng.choose(&known.claims)?;
            Void {
                job,
                lease,
                task: task(rng)?,
                claim,
                input: input(rng)?,
                outcome: outcome(rng)?,
            }
            .into()
        }
    })
}

/// A message from the worker of a lease.
fn worker_message(rng: &mut Unstructured<'_>, lease: &Granted, kind: u8) -> Result<Message> {
    let (lease, job, with) = (lease.id, lease.job, lease.with);
    Ok(match kind {
        10 => {
            let outcome = outcome(rng)?;
            let committed = |task| Committed {
                task,
                commitment: commitment(&SALT, &job, &with, task, &outcome),
            };
            Commit {
                job,
                lease,
                commits: tasks(rng)?.into_iter().map(committed).collect(),
            }
            .into()
        }
        11 | 12 => {
            let outcome = outcome(rng)?;
            let salt = rng.arbitrary::<bool>()?.then_some(SALT);
            let claimed = |task| Claimed {
                task,
                input: None,
                outcome,
                salt,
            };
            Claim {
                job,
                lease,
                profile: profile(),
                results: tasks(rng)?.into_iter().map(claimed).collect(),
            }
            .into()
        }
        13 => {
            let report = LeaseReport {
                lease,
                unfinished: rng.arbitrary()?,
                running: rng.int_in_range(0..=1)?,
                processor_us: rng.arbitrary()?,
            };
            Heartbeat {
                leases: vec![report; rng.int_in_range(0..=2)?],
            }
            .into()
        }
        14 => {
            let reasons = [
                ReturnReason::NoOutcome,
                ReturnReason::DevicePaused,
                ReturnReason::InputUnavailable,
            ];
            ReturnTasks {
                lease,
                tasks: tasks(rng)?,
                reason: *rng.choose(&reasons)?,
            }
            .into()
        }
        _ => Decline {
            lease,
            reason: *rng.choose(&[DeclineReason::Busy, DeclineReason::ProgramRefused])?,
        }
        .into(),
    })
}

/// A payment for results that the peer has claimed under a lease. One in three is wrong in some
/// way.
fn payment(
    rng: &mut Unstructured<'_>,
    known: &Known,
    accounts: &Accounts,
    lease: &Granted,
) -> Result<Message> {
    let count = rng.int_in_range(1..=20)?;
    let mut rows: Vec<Row> = known
        .done
        .iter()
        .filter(|(of, _)| *of == lease.id)
        .map(|(_, row)| *row)
        .collect();
    rows.sort_by_key(|row| row.task);
    rows.dedup_by_key(|row| row.task);
    rows.truncate(count);
    let sum = |of: fn(&Row) -> u64| rows.iter().map(of).fold(0, u64::saturating_add);
    let mut lane = Lane(0);
    let mut charge = TaskCharge {
        job: lease.job,
        lease: lease.id,
        tasks: rows
            .iter()
            .map(|row| row.task)
            .collect::<RangeSet>()
            .ranges()
            .collect(),
        fuel: Fuel(sum(|row| row.fuel.0)),
        bytes: sum(|row| row.bytes),
        price: lease.price,
        per_gib: lease.per_gib,
        fee: Credits(0),
        results: merkle::results_root(rows.iter().map(|row| (row.task, row.digest))),
    };
    match rng.int_in_range(0..=15)? {
        0 => charge.tasks = vec![(task(rng)?, task(rng)?)],
        1 => charge.fuel = Fuel(rng.arbitrary()?),
        2 => charge.fee = Credits(rng.arbitrary()?),
        3 => lane = Lane(rng.arbitrary()?),
        4 => charge.job = job_id(usize::from(rng.arbitrary::<u8>()?)),
        _ => {}
    }
    let signer = AnySigner(lease.with);
    let charge = match rng.int_in_range(0..=7)? {
        0 => Charge::Usage {
            usage: usage(rng)?,
            evidence: Hash::default(),
        },
        _ => Charge::Tasks(charge),
    };
    let receipt = Receipt {
        client: lease.with,
        payee: ME,
        lane,
        charge,
    };
    let total = receipt.total();
    let receipt = Statement::Receipt(receipt);
    let paid = [(
        ReceiptId(statement::id(&receipt)),
        total.ok_or(Error::IncorrectFormat)?,
    )];
    let lane = accounts
        .received(&lease.with, Lane(0))
        .with(paid)
        .map_err(|_| Error::IncorrectFormat)?;
    let voucher = Voucher {
        client: lease.with,
        payee: ME,
        lane: Lane(0),
        cumulative: lane.cumulative(),
        receipts_root: lane.root(),
    };
    let mut statements = vec![
        statement::seal(&receipt, &signer),
        statement::seal(&Statement::Voucher(voucher), &signer),
    ];
    if rng.ratio(1, 16)? {
        statements.swap_remove(rng.int_in_range(0..=1)?);
    }
    Ok(Payment { statements }.into())
}

/// What the worker of a lease says about the peer's debts.
fn notice(rng: &mut Unstructured<'_>, accounts: &Accounts, lease: &Granted) -> Result<Message> {
    if rng.arbitrary()? {
        let reached = vec![None, Some(*rng.choose(Service::ALL)?)];
        return Ok(DebtLimits { reached }.into());
    }
    let paid = accounts.standing(&lease.with).given.0;
    let amount = Credits(*rng.choose(&[paid, paid / 2, paid + 1, u128::MAX])?);
    let time_ms = rng.arbitrary()?;
    Ok(Gift { amount, time_ms }.into())
}

/// An acknowledgement of one of the peer's vouchers.
fn ack(rng: &mut Unstructured<'_>, known: &Known) -> Result<Message> {
    let (id, voucher) = rng.choose(&known.vouchers)?;
    let mut cumulative = voucher.cumulative;
    if rng.ratio(1, 8)? {
        cumulative = Credits(rng.arbitrary()?);
    }
    let ack = Statement::PaymentAck(PaymentAck {
        voucher: *id,
        client: voucher.client,
        payee: voucher.payee,
        lane: voucher.lane,
        cumulative,
    });
    let statements = vec![statement::seal(&ack, &AnySigner(voucher.payee))];
    Ok(Payment { statements }.into())
}

fn task(rng: &mut Unstructured<'_>) -> Result<TaskIndex> {
    Ok(if rng.ratio(1, 32)? {
        rng.arbitrary()?
    } else {
        rng.int_in_range(0..=63)?
    })
}

/// One task, several in a row, or the same one repeatedly.
fn tasks(rng: &mut Unstructured<'_>) -> Result<Vec<TaskIndex>> {
    let first = task(rng)?;
    let count = *rng.choose(&[1, 4, 0, 30, 60, 1_024])?;
    let step = u32::from(!rng.ratio(1, 16)?);
    Ok((0..count).map(|at| first.wrapping_add(at * step)).collect())
}

fn input(rng: &mut Unstructured<'_>) -> Result<TaskInput> {
    Ok(match rng.int_in_range(0..=7)? {
        0 => TaskInput::Inline(Bytes(vec![7; 100])),
        1 => TaskInput::Blob(BlobId(Hash([10; 32])), rng.arbitrary()?),
        _ => TaskInput::None,
    })
}

/// One of two likely outcomes, so that results can agree. Sometimes an impossible one.
pub fn outcome(rng: &mut Unstructured<'_>) -> Result<Outcome> {
    let which = u8::from(rng.ratio(1, 8)?);
    let fuel = if rng.ratio(1, 32)? {
        rng.arbitrary()?
    } else {
        1_000_000
    };
    let mut stdout = Output::of(&[which]);
    if rng.ratio(1, 32)? {
        stdout.len = rng.arbitrary()?;
    }
    Ok(Outcome {
        exit: Exit::Code(0),
        fuel: Fuel(fuel),
        stdout,
        stderr: Output::of(b""),
        files: Output::of(b""),
        files_bytes: 0,
    })
}

/// The standard output to which [`outcome`] refers.
pub fn output_of(outcome: &Outcome) -> Bytes {
    let which = u8::from(outcome.stdout.id != BlobId::of(&[0]));
    Bytes(vec![which])
}
