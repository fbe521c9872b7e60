//! The discrete Gaussian, with integers only: noise in floating point leaks through its last bits.
//! Canonne, Kamath and Steinke 2020, algorithms 1 to 3.

use rand_chacha::{
    ChaCha20Rng,
    rand_core::{Rng, SeedableRng},
};

/// Random numbers that nobody else knows.
pub struct Dice(pub(crate) ChaCha20Rng);

impl Dice {
    /// From the system's generator. Without one, the daemon could not have started.
    pub fn secret() -> Self {
        let mut seed = [0; 32];
        getrandom::fill(&mut seed).expect("the system has random numbers");
        Self::seeded(seed)
    }

    pub fn seeded(seed: [u8; 32]) -> Self {
        Self(ChaCha20Rng::from_seed(seed))
    }

    pub fn bytes(&mut self) -> [u8; 32] {
        let mut bytes = [0; 32];
        self.0.fill_bytes(&mut bytes);
        bytes
    }

    /// Exactly uniform.
    pub fn below(&mut self, bound: u128) -> u128 {
        let mask = bound.next_power_of_two() - 1;
        loop {
            let high = if mask >> 64 > 0 { self.0.next_u64() } else { 0 };
            let drawn = (u128::from(high) << 64 | u128::from(self.0.next_u64())) & mask;
            if drawn < bound {
                return drawn;
            }
        }
    }

    pub fn shuffle<T>(&mut self, items: &mut [T]) {
        for last in (1..items.len()).rev() {
            items.swap(last, self.below(last as u128 + 1) as usize);
        }
    }

    /// True with the chance exp(−`above` ÷ `below`).
    fn decays(&mut self, mut above: u128, below: u128) -> bool {
        while above > below {
            if !self.decays(1, 1) {
                return false;
            }
            above -= below;
        }
        let mut throws = 1;
        while self.below(below * throws) < above {
            throws += 1;
        }
        throws % 2 == 1
    }

    /// Each x has a chance in proportion to exp(−x² ÷ 2σ²). σ is at least 1, and below 2⁴⁸.
    pub fn gaussian(&mut self, sigma: u64) -> i64 {
        let sigma = u128::from(sigma);
        loop {
            // A discrete Laplace of the scale σ is the proposal.
            let mut size = self.below(sigma);
            if !self.decays(size, sigma) {
                continue;
            }
            while self.decays(1, 1) {
                size += sigma;
            }
            let is_negative = self.below(2) == 1;
            if !(is_negative && size == 0)
                && self.decays(size.abs_diff(sigma).pow(2), 2 * sigma * sigma)
            {
                return if is_negative {
                    -(size as i64)
                } else {
                    size as i64
                };
            }
        }
    }
}
