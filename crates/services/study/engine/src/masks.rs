//! Secure aggregation after Bonawitz et al. 2017, against a coordinator that lies.
//! specs/protocol/studies.md §5. Nobody has audited it.
//!
//! Each step of a holder consumes the state before it, so none can be asked twice:
//! [`Advertised`] → [`Shared`] → [`Masked`] → [`Confirmed`]. Holders are named by their place in the
//! list of adverts.

use crate::{noise::Csprng, sum::Sum};
use blahaj::{Share, Sharks};
use chacha20poly1305::{ChaCha20Poly1305, KeyInit, aead::Aead};
use pocketmesh_types::{Bytes, Hash, PeerId, StudyId, limits};
use pocketmesh_wire::{Key, Signer, Strict, Verifier, cbor};
use rand_chacha::rand_core::Rng;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use x25519_dalek::{X25519_BASEPOINT_BYTES, x25519};

/// A Shamir share has its x, and a byte for each byte of the secret.
const SHARE_BYTES: usize = 33;
/// A share of each of the two secrets, and a tag.
pub const ENVELOPE_BYTES: usize = 2 * SHARE_BYTES + 16;

/// Envelopes, signatures or shares, by the places of their holders.
pub type ByHolder = BTreeMap<usize, Bytes>;

/// The other side has broken the protocol. A holder says nothing more in this round.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum Breach {
    #[error("too few holders are left")]
    TooFew,
    #[error("the data holders received conflicting messages")]
    Disagreement,
    #[error("a key or a share is wrong")]
    Wrong,
}

/// What all holders of a round must have been told alike.
pub fn context(study: StudyId, round: u32, model: &[u8]) -> Hash {
    Hash::of_parts(
        "pocketmesh study round 1",
        &[study.as_bytes(), &round.to_le_bytes(), model],
    )
}

/// The holders that must agree. Two such groups share more than a third of all holders, so they
/// cannot be told different things.
pub fn threshold(holders: usize, least: usize) -> usize {
    least.max(2 * holders / 3 + 1)
}

/// A holder's keys for one round.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Advert {
    pub holder: PeerId,
    envelope_key: Hash,
    mask_key: Hash,
    seed_hash: Hash,
    signature: Bytes,
}

fn is_signed(signer: &PeerId, text: &[u8], signature: &[u8]) -> bool {
    signature
        .try_into()
        .is_ok_and(|signature| Strict.verify(signer, text, signature))
}

impl Advert {
    fn text(&self, context: Hash) -> Vec<u8> {
        [
            &b"pocketmesh/advert/1"[..],
            &context.0,
            &self.envelope_key.0,
            &self.mask_key.0,
            &self.seed_hash.0,
        ]
        .concat()
    }

    /// Whether its holder has signed it for this round.
    pub fn is_for(&self, context: Hash) -> bool {
        is_signed(&self.holder, &self.text(context), &self.signature)
    }
}

/// The holders of a round. Coordinator and holders make it from the same list.
pub struct Group {
    adverts: Vec<Advert>,
    id: Hash,
    pub threshold: usize,
}

impl Group {
    /// Checks that the adverts are signed, sorted by their holders, and no fewer than `least`.
    pub fn new(context: Hash, adverts: Vec<Advert>, least: usize) -> Result<Self, Breach> {
        if adverts.len() > limits::HOLDERS_MAX
            || !adverts.is_sorted_by(|a, b| a.holder < b.holder)
            || !adverts.iter().all(|advert| advert.is_for(context))
        {
            return Err(Breach::Disagreement);
        }
        let id = Hash::of_parts(
            "pocketmesh study group 1",
            &[&context.0, &cbor::encode(&adverts)],
        );
        let group = Self {
            threshold: threshold(adverts.len(), least),
            adverts,
            id,
        };
        group.require(group.adverts.len()).map(|()| group)
    }

    /// Fails below the threshold.
    pub fn require(&self, holders: usize) -> Result<(), Breach> {
        if holders >= self.threshold {
            Ok(())
        } else {
            Err(Breach::TooFew)
        }
    }

    /// Both holders of `pair` get the same key.
    fn agree(
        &self,
        purpose: &str,
        secret: [u8; 32],
        public: Hash,
        pair: [usize; 2],
    ) -> Result<[u8; 32], Breach> {
        let shared = Some(x25519(secret, public.0))
            .filter(|point| *point != [0; 32])
            .ok_or(Breach::Wrong)?;
        Ok(Hash::of_parts(
            purpose,
            &[&self.id.0, &shared, &pair.map(|place| place as u8)],
        )
        .0)
    }

    /// Adds what `owner` adds for `other`, which is what that one takes away.
    fn add_pair_mask(
        &self,
        sum: &mut Sum,
        secret: [u8; 32],
        owner: usize,
        other: usize,
    ) -> Result<(), Breach> {
        let seed = self.agree(
            "pocketmesh study mask 1",
            secret,
            self.adverts[other].mask_key,
            [owner.min(other), owner.max(other)],
        )?;
        add_mask(sum, seed, if owner < other { 1 } else { -1 });
        Ok(())
    }

    fn survivors_text(&self, sharers: &BTreeSet<usize>, survivors: &BTreeSet<usize>) -> Vec<u8> {
        [
            &b"pocketmesh/survivors/1"[..],
            &self.id.0,
            &cbor::encode(&(sharers, survivors)),
        ]
        .concat()
    }

    /// Takes all masks off the sum of the survivors' vectors, with the shares that holders have revealed.
    pub fn unmask(
        &self,
        mut sum: Sum,
        sharers: &BTreeSet<usize>,
        survivors: &BTreeSet<usize>,
        revealed: &[ByHolder],
    ) -> Result<Sum, Breach> {
        self.require(revealed.len())?;
        for &owner in sharers {
            let shares = revealed
                .iter()
                .filter_map(|shares| shares.get(&owner))
                .filter(|share| share.len() == SHARE_BYTES && share[0] > 0);
            let shares = BTreeMap::from_iter(
                shares.filter_map(|share| Some((share[0], Share::try_from(&share[..]).ok()?))),
            );
            let secret = Sharks(self.threshold as u8)
                .recover(shares.values().take(self.threshold))
                .ok();
            let secret: [u8; 32] = secret
                .and_then(|bytes| bytes.try_into().ok())
                .ok_or(Breach::Wrong)?;
            match survivors.contains(&owner) {
                true if Hash::of(&secret) == self.adverts[owner].seed_hash => {
                    add_mask(&mut sum, secret, -1)
                }
                false if public(secret) == self.adverts[owner].mask_key => {
                    survivors.iter().try_for_each(|&other| {
                        self.add_pair_mask(&mut sum, secret, owner, other)
                    })?;
                }
                _ => return Err(Breach::Wrong),
            }
        }
        Ok(sum)
    }
}

fn public(secret: [u8; 32]) -> Hash {
    Hash(x25519(secret, X25519_BASEPOINT_BYTES))
}

fn add_mask(sum: &mut Sum, seed: [u8; 32], sign: i64) {
    let mut stream = Csprng::from_seed(seed).0;
    sum.0.iter_mut().for_each(|value| {
        *value = value.wrapping_add((stream.next_u64() as i64).wrapping_mul(sign))
    });
}

/// The envelopes that were written for one holder, by their senders.
pub fn addressed_to(holder: usize, written: &BTreeMap<usize, ByHolder>) -> ByHolder {
    written
        .iter()
        .filter_map(|(&from, all)| Some((from, all.get(&holder)?.clone())))
        .collect()
}

/// A holder that has drawn its keys for a round.
pub struct Advertised {
    pub advert: Advert,
    context: Hash,
    envelope_secret: [u8; 32],
    mask_secret: [u8; 32],
    /// Of its own mask, which stays on if the coordinator only pretends that it is gone.
    seed: [u8; 32],
}

/// A holder that has split its secrets among the group.
pub struct Shared {
    own: Advertised,
    group: Group,
    me: usize,
}

/// A holder that has masked its sum.
pub struct Masked {
    group: Group,
    me: usize,
    /// For each holder that has shared: a share of its seed, and one of its mask's secret.
    shares: BTreeMap<usize, Vec<u8>>,
}

/// A holder that has signed the list of survivors.
pub struct Confirmed {
    masked: Masked,
    survivors: BTreeSet<usize>,
    text: Vec<u8>,
}

impl Advertised {
    pub fn new(key: &Key, context: Hash, rng: &mut Csprng) -> Self {
        let [envelope_secret, mask_secret, seed] = [(); 3].map(|()| rng.bytes());
        let mut advert = Advert {
            holder: key.peer(),
            envelope_key: public(envelope_secret),
            mask_key: public(mask_secret),
            seed_hash: Hash::of(&seed),
            signature: Bytes::default(),
        };
        advert.signature = key.sign(&advert.text(context)).to_vec().into();
        Self {
            advert,
            context,
            envelope_secret,
            mask_secret,
            seed,
        }
    }

    /// Returns an envelope for each holder, also for this one.
    pub fn share(
        self,
        adverts: Vec<Advert>,
        least: usize,
        rng: &mut Csprng,
    ) -> Result<(Shared, ByHolder), Breach> {
        let me = adverts
            .iter()
            .position(|advert| *advert == self.advert)
            .ok_or(Breach::Disagreement)?;
        let group = Group::new(self.context, adverts, least)?;
        let sharks = Sharks(group.threshold as u8);
        let [seeds, secrets] = [self.seed, self.mask_secret].map(|secret| {
            Vec::from_iter(
                sharks
                    .dealer_rng(&secret, &mut rng.0)
                    .take(group.adverts.len()),
            )
        });
        let shared = Shared {
            own: self,
            group,
            me,
        };
        let mut envelopes = ByHolder::new();
        for (to, (seed, secret)) in seeds.iter().zip(&secrets).enumerate() {
            let sealed = shared.cipher(to, [me, to])?.encrypt(
                &[0; 12].into(),
                &[Vec::from(seed), Vec::from(secret)].concat()[..],
            );
            envelopes.insert(to, sealed.map_err(|_| Breach::Wrong)?.into());
        }
        Ok((shared, envelopes))
    }
}

impl Shared {
    /// Each direction has its own key, for a single envelope. So the nonce can be zero.
    fn cipher(&self, other: usize, direction: [usize; 2]) -> Result<ChaCha20Poly1305, Breach> {
        let public = self
            .group
            .adverts
            .get(other)
            .ok_or(Breach::Wrong)?
            .envelope_key;
        Ok(ChaCha20Poly1305::new(
            &self
                .group
                .agree(
                    "pocketmesh study envelope 1",
                    self.own.envelope_secret,
                    public,
                    direction,
                )?
                .into(),
        ))
    }

    /// Adds its own mask to `sum`, and one for each holder that has sent an envelope.
    pub fn mask(self, envelopes: &ByHolder, sum: &mut Sum) -> Result<Masked, Breach> {
        self.group.require(envelopes.len())?;
        let mut shares = BTreeMap::new();
        for (&from, envelope) in envelopes {
            let opened = self
                .cipher(from, [from, self.me])?
                .decrypt(&[0; 12].into(), &envelope[..])
                .ok();
            shares.insert(
                from,
                opened
                    .filter(|plain| plain.len() == 2 * SHARE_BYTES)
                    .ok_or(Breach::Wrong)?,
            );
            if from != self.me {
                self.group
                    .add_pair_mask(sum, self.own.mask_secret, self.me, from)?;
            }
        }
        add_mask(sum, self.own.seed, 1);
        Ok(Masked {
            group: self.group,
            me: self.me,
            shares,
        })
    }
}

impl Masked {
    /// Signs who has shared, and whose vectors the coordinator says that it has.
    pub fn confirm(
        self,
        key: &Key,
        survivors: BTreeSet<usize>,
    ) -> Result<(Confirmed, Bytes), Breach> {
        self.group.require(survivors.len())?;
        let sharers = self.shares.keys().copied().collect();
        if !survivors.contains(&self.me) || !survivors.is_subset(&sharers) {
            return Err(Breach::Disagreement);
        }
        let text = self.group.survivors_text(&sharers, &survivors);
        let signature = key.sign(&text).to_vec().into();
        Ok((
            Confirmed {
                masked: self,
                survivors,
                text,
            },
            signature,
        ))
    }
}

impl Confirmed {
    /// Gives a share of each survivor's seed, and of each other's secret: never both of one holder.
    pub fn reveal(self, signatures: &ByHolder) -> Result<ByHolder, Breach> {
        let Masked { group, shares, .. } = &self.masked;
        let agrees = |at: &&usize| {
            signatures.get(at).is_some_and(|signature| {
                is_signed(&group.adverts[**at].holder, &self.text, signature)
            })
        };
        group
            .require(self.survivors.iter().filter(agrees).count())
            .or(Err(Breach::Disagreement))?;
        let share = |(&owner, both): (&usize, &Vec<u8>)| {
            let (seed, secret) = both.split_at(SHARE_BYTES);
            (
                owner,
                if self.survivors.contains(&owner) {
                    seed
                } else {
                    secret
                }
                .to_vec()
                .into(),
            )
        };
        Ok(shares.iter().map(share).collect())
    }
}
