//! Grants of the owner, and the messages of trusted workers, lenders and borrowers.

use super::messages::{self, Known, STRANGERS};
use arbitrary::{Result, Unstructured};
use pocketmesh_protocol::consent::Grants;
use pocketmesh_types::{Checkpoint, Output, PeerId, Price, UnixTime};
use pocketmesh_wire::{
    Message,
    message::{
        HeldTask, Inquiry, NativeForget, NativeOffer, NativeReport, NativeStop, NativeTerms, Quote,
        Recall,
    },
};

pub fn grants(rng: &mut Unstructured<'_>) -> Result<Grants> {
    let borrowers = STRANGERS.iter().skip(rng.choose_index(4)?);
    Ok(Grants {
        borrowers: borrowers.map(|&peer| (peer, Default::default())).collect(),
        trusted: STRANGERS.into_iter().skip(rng.choose_index(4)?).collect(),
    })
}

pub fn checkpoint(rng: &mut Unstructured<'_>) -> Result<Option<Checkpoint>> {
    let checkpoint = Checkpoint {
        files: Output::of(rng.choose(&["", "one", "two"])?.as_bytes()),
        bytes: *rng.choose(&[1, u64::MAX])?,
        progress_ms: *rng.choose(&[0, 1_000, u64::MAX])?,
        lender: None,
    };
    Ok(rng.arbitrary::<bool>()?.then_some(checkpoint))
}

pub fn message(
    rng: &mut Unstructured<'_>,
    known: &Known,
    wall: UnixTime,
) -> Result<(PeerId, Message)> {
    let message = match (rng.choose_index(6)?, messages::offer(0, 0, wall)) {
        (0, Message::Offer(offer)) => Inquiry(offer).into(),
        (1, _) => Quote {
            inquiry: *rng.choose(&known.offers)?,
            price: Price(*rng.choose(&[0, 100, u64::MAX])?),
            slots: rng.arbitrary()?,
            speed: rng.arbitrary()?,
        }
        .into(),
        (2, _) if rng.ratio(1, 8)? => NativeForget {
            is_answer: rng.arbitrary()?,
        }
        .into(),
        (2, _) => {
            let terms = NativeTerms {
                is_loan: rng.ratio(7, 8)?,
                cores: rng.arbitrary()?,
                memory: rng.arbitrary()?,
                speed: rng.arbitrary()?,
                labels: [].into(),
                lent_seconds: rng.arbitrary()?,
                gpus: rng.arbitrary()?,
                platform: String::new(),
                can_mount: rng.arbitrary()?,
                disk: rng.arbitrary()?,
            };
            let terms = rng.ratio(7, 8)?.then_some(terms);
            NativeOffer { terms }.into()
        }
        _ => return about_lease(rng, known),
    };
    Ok((*rng.choose(&STRANGERS)?, message))
}

fn about_lease(rng: &mut Unstructured<'_>, known: &Known) -> Result<(PeerId, Message)> {
    let granted = rng.choose(&known.leases)?;
    let lease = granted.id;
    let task = rng.int_in_range(0..=70)?;
    if rng.ratio(1, 8)? {
        return Ok((granted.with, NativeStop { lease }.into()));
    } else if rng.ratio(1, 3)? {
        let tasks = vec![task];
        return Ok((granted.with, Recall { lease, tasks }.into()));
    }
    let held = HeldTask {
        task,
        progress_ms: rng.arbitrary()?,
        checkpoint: checkpoint(rng)?,
    };
    let report = NativeReport {
        job: granted.job,
        lease,
        slots: rng.arbitrary()?,
        tasks: vec![held; 2],
    };
    Ok((granted.with, report.into()))
}
