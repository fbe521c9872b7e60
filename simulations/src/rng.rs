//! Random numbers: one seed, and one independent stream for each purpose, so that a change to one
//! model does not change what the others draw.

use rand_chacha::{
    ChaCha8Rng,
    rand_core::{Rng, SeedableRng},
};

/// The 99th percentile of the standard normal distribution.
const Z99: f64 = 2.326_347_9;

/// A stream of random numbers.
#[derive(Debug)]
pub struct SimRng(ChaCha8Rng);

impl SimRng {
    /// The stream for `purpose` under `seed`.
    pub fn new(seed: u64, purpose: &str) -> Self {
        let mut hasher = blake3::Hasher::new_derive_key("pocketmesh simulation dice 1");
        hasher.update(&seed.to_le_bytes());
        hasher.update(purpose.as_bytes());
        Self(ChaCha8Rng::from_seed(*hasher.finalize().as_bytes()))
    }

    /// The stream of a task, which is the same on every device.
    pub fn of_task(seed: &[u8; 32]) -> Self {
        Self(ChaCha8Rng::from_seed(*seed))
    }

    /// 64 random bits.
    pub fn bits(&mut self) -> u64 {
        self.0.next_u64()
    }

    /// A number below `bound`, which is at least 1.
    pub fn below(&mut self, bound: u64) -> u64 {
        ((u128::from(self.bits()) * u128::from(bound)) >> 64) as u64
    }

    /// An index into a collection of `len` elements.
    pub fn index(&mut self, len: usize) -> usize {
        self.below(len as u64) as usize
    }

    /// A number from 0 to 1, without 1.
    pub fn unit(&mut self) -> f64 {
        (self.bits() >> 11) as f64 / (1u64 << 53) as f64
    }

    /// True with the given probability.
    pub fn chance(&mut self, chance: f64) -> bool {
        chance > 0.0 && self.unit() < chance
    }

    /// A number from `low` to `high`, both included.
    pub fn between(&mut self, low: u64, high: u64) -> u64 {
        low + self.below(high.saturating_sub(low) + 1)
    }

    /// An exponentially distributed waiting time with this mean.
    pub fn exponential(&mut self, mean: f64) -> f64 {
        -mean * (1.0 - self.unit()).ln()
    }

    /// A log-normally distributed number with this median and this 99th percentile.
    pub fn log_normal(&mut self, median: f64, p99: f64) -> f64 {
        let sigma = (p99 / median).ln() / Z99;
        median * (sigma * self.normal()).exp()
    }

    fn normal(&mut self) -> f64 {
        let radius = (-2.0 * (1.0 - self.unit()).ln()).sqrt();
        let angle = std::f64::consts::TAU * self.unit();
        radius * angle.cos()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn log_normal_numbers_have_the_requested_percentiles() {
        let mut rng = SimRng::new(1, "test");
        let mut numbers: Vec<f64> = (0..20_000).map(|_| rng.log_normal(20.0, 100.0)).collect();
        numbers.sort_by(f64::total_cmp);
        assert!((numbers[10_000] - 20.0).abs() < 1.0 && (numbers[19_800] - 100.0).abs() < 12.0);
    }

    #[test]
    fn streams_differ_by_purpose_and_repeat_exactly() {
        assert_ne!(SimRng::new(1, "a").bits(), SimRng::new(1, "b").bits());
        assert_eq!(SimRng::new(1, "a").bits(), SimRng::new(1, "a").bits());
    }
}
