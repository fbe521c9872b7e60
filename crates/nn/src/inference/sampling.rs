//! Chooses the next token from the model's scores and a seed.

use super::Options;
use crate::math;
use alloc::vec::Vec;
use core::cmp::Reverse;

/// The weight of the likeliest token. Weights are integers, so their sums are exact.
const WEIGHT_MAX: f32 = (1 << 30) as f32;

pub(super) struct Sampler {
    temperature: f32,
    top_p: f32,
    state: u64,
}

impl Sampler {
    /// The prompt is part of the seed. Otherwise all items of a job would draw the same numbers.
    pub fn new(options: &Options, prompt: &[u32]) -> Self {
        Self {
            temperature: options.temperature,
            top_p: options.top_p,
            state: prompt
                .iter()
                .fold(options.seed, |state, &token| mix(state) ^ u64::from(token)),
        }
    }

    pub fn choose(&mut self, scores: &[f32]) -> u32 {
        let top = math::largest(scores, |score| score);
        if self.temperature == 0.0 || !top.is_finite() {
            return scores.iter().position(|&score| score == top).unwrap_or(0) as u32;
        }
        let weights = scores
            .iter()
            .map(|score| (math::exp((score - top) / self.temperature) * WEIGHT_MAX) as u32);
        let weights: Vec<u32> = weights.collect();
        let mut total: u64 = weights.iter().copied().map(u64::from).sum();
        let mut candidates: Vec<(u32, u32)> = (0..).zip(weights).collect();
        if self.top_p < 1.0 {
            let wanted = (total as f64 * f64::from(self.top_p)) as u64;
            // The other tokens reach `wanted` without the lightest ones, which need no sorting.
            let least = (total - wanted) / candidates.len() as u64;
            candidates.retain(|&(_, weight)| u64::from(weight) >= least);
            candidates.sort_unstable_by_key(|&(token, weight)| (Reverse(weight), token));
            (_, total) = reach(&candidates, wanted);
        }
        self.state = mix(self.state);
        reach(&candidates, self.state % total + 1).0
    }
}

/// The token with which the sum of the weights reaches `wanted`, and that sum.
fn reach(candidates: &[(u32, u32)], wanted: u64) -> (u32, u64) {
    let mut sum = 0;
    let reached = candidates.iter().find_map(|&(token, weight)| {
        sum += u64::from(weight);
        (sum >= wanted).then_some((token, sum))
    });
    reached.expect("nobody wants more than the total")
}

/// The output of SplitMix64 in the state `x` (Steele, Lea and Flood, 2014).
fn mix(x: u64) -> u64 {
    let x = x.wrapping_add(0x9e37_79b9_7f4a_7c15);
    let x = (x ^ x >> 30).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    let x = (x ^ x >> 27).wrapping_mul(0x94d0_49bb_1331_11eb);
    x ^ x >> 31
}
