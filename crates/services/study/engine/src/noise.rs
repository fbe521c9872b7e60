//! The discrete Gaussian, with integers only: noise in floating point leaks through its last bits.
//! Canonne, Kamath and Steinke 2020, algorithms 1 to 3.

use rand_chacha::{
    ChaCha20Rng,
    rand_core::{Rng, SeedableRng},
};

/// A cryptographically secure random number generator, for noise, keys and masks.
pub struct Csprng(pub(crate) ChaCha20Rng);

impl Csprng {
    /// From the system's generator. Without one, the daemon could not have started.
    pub fn from_os() -> Self {
        let mut seed = [0; 32];
        getrandom::fill(&mut seed).expect("the system has random numbers");
        Self::from_seed(seed)
    }

    /// The same seed gives the same numbers on every machine, as the two sides of a mask need.
    pub fn from_seed(seed: [u8; 32]) -> Self {
        Self(ChaCha20Rng::from_seed(seed))
    }

    pub fn bytes(&mut self) -> [u8; 32] {
        let mut bytes = [0; 32];
        self.0.fill_bytes(&mut bytes);
        bytes
    }

    /// An exactly uniform number in `0..bound`, by rejection sampling.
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

    /// The shuffle of Fisher and Yates.
    pub fn shuffle<T>(&mut self, items: &mut [T]) {
        for last in (1..items.len()).rev() {
            items.swap(last, self.below(last as u128 + 1) as usize);
        }
    }

    /// True with the chance exp(−`numerator` ÷ `denominator`).
    fn bernoulli_exp(&mut self, mut numerator: u128, denominator: u128) -> bool {
        while numerator > denominator {
            if !self.bernoulli_exp(1, 1) {
                return false;
            }
            numerator -= denominator;
        }
        let mut trials = 1;
        while self.below(denominator * trials) < numerator {
            trials += 1;
        }
        trials % 2 == 1
    }

    /// Each x has a chance in proportion to exp(−x² ÷ 2σ²). σ is at least 1, and below 2⁴⁸.
    pub fn gaussian(&mut self, sigma: u64) -> i64 {
        let sigma = u128::from(sigma);
        loop {
            // A discrete Laplace of the scale σ is the proposal.
            let mut size = self.below(sigma);
            if !self.bernoulli_exp(size, sigma) {
                continue;
            }
            while self.bernoulli_exp(1, 1) {
                size += sigma;
            }
            let is_negative = self.below(2) == 1;
            if !(is_negative && size == 0)
                && self.bernoulli_exp(size.abs_diff(sigma).pow(2), 2 * sigma * sigma)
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
