//! Channels of cumulative vouchers: what was promised, and for which receipts.
//! specs/protocol/settlement.md §3.
//!
//! A voucher is checked against everything before it on its channel. Its sum must be the earlier
//! sum plus the new receipts, and its root must cover the ids of all receipts. So a voucher can
//! neither decrease, nor pay for nothing, nor leave a receipt out.

use pocketmesh_types::{Credits, Hash, ReceiptId, Voucher, merkle::Frontier};

/// The state of one channel after its newest voucher. Its size does not grow with the channel.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Channel {
    cumulative: Credits,
    receipts: Frontier,
    /// The root of the newest voucher, if the first receipts of the channel were forgotten.
    resumed_at: Option<Hash>,
}

/// How a voucher relates to its channel.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Step {
    /// It is the next one. Holds the channel after it, and the amount that it adds.
    Next(Channel, Credits),
    /// It repeats the newest one.
    Same,
}

/// Why a voucher does not follow from its channel.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum Broken {
    /// It promises less than before, or the same sum with another root.
    #[error(
        "its sum is {found} atto-credits, and {before} were promised before",
        found = .found.0,
        before = .before.0
    )]
    NotMonotone { before: Credits, found: Credits },
    /// Its sum is not the earlier sum plus that of its receipts.
    #[error(
        "its sum is {found} atto-credits, but with its receipts it should be {expected}",
        found = .found.0,
        expected = .expected.0
    )]
    Sum { expected: Credits, found: Credits },
    #[error("its root does not cover the receipts of its lane")]
    Root,
    #[error("the sum of the lane would exceed the limit")]
    Overflow,
    #[error("it promises more and comes without receipts")]
    NoReceipts,
}

impl Channel {
    /// Restores a channel from a checkpoint. The frontier may lack receipts that were forgotten;
    /// see [`resumed_at`](Self::resumed_at).
    pub fn of(cumulative: Credits, receipts: Frontier, resumed_at: Option<Hash>) -> Self {
        Self {
            cumulative,
            receipts,
            resumed_at,
        }
    }

    /// The root of the newest voucher, if the first receipts of the channel were forgotten.
    pub fn resumed_at(&self) -> Option<Hash> {
        self.resumed_at
    }

    /// The ids of the known receipts.
    pub fn frontier(&self) -> &Frontier {
        &self.receipts
    }

    /// The sum of all receipts.
    pub fn cumulative(&self) -> Credits {
        self.cumulative
    }

    /// The number of known receipts.
    pub fn receipts(&self) -> u64 {
        self.receipts.len()
    }

    /// The root over the ids of all receipts.
    pub fn root(&self) -> Hash {
        self.resumed_at.unwrap_or_else(|| self.receipts.root())
    }

    /// The channel after these receipts are paid.
    pub fn with(
        &self,
        receipts: impl IntoIterator<Item = (ReceiptId, Credits)>,
    ) -> Result<Self, Broken> {
        let mut lane = self.clone();
        for (id, total) in receipts {
            lane.cumulative = lane.cumulative.checked_add(total).ok_or(Broken::Overflow)?;
            lane.receipts.push(id.0);
        }
        Ok(lane)
    }

    /// Checks a voucher that arrived with these receipts.
    pub fn step(
        &self,
        voucher: &Voucher,
        receipts: &[(ReceiptId, Credits)],
    ) -> Result<Step, Broken> {
        let before = self.cumulative;
        let found = voucher.cumulative;
        let is_begun = self.resumed_at.is_some() || !self.receipts.is_empty();
        // A retransmitted voucher is not an error: its acknowledgement may have been lost.
        if found == before && voucher.receipts_root == self.root() && is_begun {
            return Ok(Step::Same);
        }
        if found < before {
            return Err(Broken::NotMonotone { before, found });
        }
        if receipts.is_empty() {
            return Err(if found == before {
                Broken::NotMonotone { before, found }
            } else {
                Broken::NoReceipts
            });
        }
        let mut next = self.with(receipts.iter().copied())?;
        if next.cumulative != found {
            return Err(Broken::Sum {
                expected: next.cumulative,
                found,
            });
        }
        if self.resumed_at.is_some() {
            // The root also covers receipts that were forgotten, so it cannot be computed here.
            next.resumed_at = Some(voucher.receipts_root);
        } else if next.root() != voucher.receipts_root {
            return Err(Broken::Root);
        }
        let added = next
            .cumulative
            .checked_sub(before)
            .ok_or(Broken::Overflow)?;
        Ok(Step::Next(next, added))
    }

    /// A payee's channel after a voucher whose earlier receipts it does not know.
    pub fn at(voucher: &Voucher) -> Self {
        Self {
            cumulative: voucher.cumulative,
            receipts: Frontier::default(),
            resumed_at: Some(voucher.receipts_root),
        }
    }

    /// A client's channel after a voucher of its own whose receipts it has lost. The voucher's root
    /// stands for them as one leaf, so files of later receipts still verify.
    pub fn caught_up(mut self, voucher: &Voucher) -> Self {
        self.cumulative = voucher.cumulative;
        self.receipts.push(voucher.receipts_root);
        self
    }

    /// The channel before this voucher, for a client without accounts. Its earlier sum is the
    /// voucher's sum less these receipts, and is not booked. Stored journals have such payments.
    pub fn resumed(voucher: &Voucher, receipts: &[(ReceiptId, Credits)]) -> Self {
        let sum = receipts
            .iter()
            .try_fold(Credits::default(), |sum, (_, total)| {
                sum.checked_add(*total)
            });
        match sum.and_then(|sum| voucher.cumulative.checked_sub(sum)) {
            Some(cumulative) if cumulative > Credits::default() => Self {
                cumulative,
                resumed_at: Some(Hash::default()),
                ..Self::default()
            },
            _ => Self::default(),
        }
    }
}
