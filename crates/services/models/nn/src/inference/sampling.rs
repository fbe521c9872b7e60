//! Chooses the next token from the model's scores and a seed.

use super::Options;
use crate::math;
use std::cmp::Reverse;
use std::collections::BTreeMap;

/// The weight of the likeliest token. Weights are integers, so their sums are exact.
const WEIGHT_MAX: f32 = (1 << 30) as f32;

/// OpenAI gives its negative to tokens that are very unlikely.
const LOGPROB_LIMIT: f32 = 9999.0;

pub(super) struct Sampler {
    temperature: f32,
    top_p: f32,
    top_k: usize,
    min_p: f32,
    state: u64,
    frequency_penalty: f32,
    presence_penalty: f32,
    /// How often each token was chosen.
    counts: BTreeMap<u32, f32>,
}

impl Sampler {
    /// The prompt is part of the seed. Otherwise all items of a job would draw the same numbers.
    pub fn new(options: &Options, prompt: &[u32]) -> Self {
        Self {
            temperature: options.temperature,
            top_p: options.top_p,
            top_k: options.top_k,
            min_p: options.min_p,
            frequency_penalty: options.frequency_penalty,
            presence_penalty: options.presence_penalty,
            counts: BTreeMap::new(),
            state: prompt
                .iter()
                .fold(options.seed, |state, &token| mix(state) ^ u64::from(token)),
        }
    }

    pub fn choose(&mut self, scores: &mut [f32]) -> u32 {
        for (&token, count) in &self.counts {
            scores[token as usize] -= count * self.frequency_penalty + self.presence_penalty;
        }
        let token = self.draw(scores);
        *self.counts.entry(token).or_default() += 1.0;
        token
    }

    fn draw(&mut self, scores: &[f32]) -> u32 {
        let top = math::largest(scores, |score| score);
        if self.temperature == 0.0 || !top.is_finite() {
            return scores.iter().position(|&score| score == top).unwrap_or(0) as u32;
        }
        let weights = scores
            .iter()
            .map(|score| (math::exp((score - top) / self.temperature) * WEIGHT_MAX) as u32);
        let weights: Vec<u32> = weights.collect();
        let mut candidates: Vec<(u32, u32)> = (0..).zip(weights).collect();
        if (1..candidates.len()).contains(&self.top_k) {
            candidates.select_nth_unstable_by_key(self.top_k, rank);
            candidates.truncate(self.top_k);
            candidates.sort_unstable_by_key(rank);
        }
        if self.top_p < 1.0 {
            let total = total(&candidates);
            let wanted = (total as f64 * f64::from(self.top_p)) as u64;
            // The other tokens reach `wanted` without the lightest ones, which need no sorting.
            let least = (total - wanted) / candidates.len() as u64;
            candidates.retain(|&(_, weight)| u64::from(weight) >= least);
            candidates.sort_unstable_by_key(rank);
            candidates.truncate(reach(&candidates, wanted) + 1);
        }
        if self.min_p > 0.0 {
            let least = (self.min_p * WEIGHT_MAX) as u32;
            candidates.retain(|&(_, weight)| weight >= least);
        }
        self.state = mix(self.state);
        candidates[reach(&candidates, self.state % total(&candidates) + 1)].0
    }
}

/// The logarithms of the probabilities of `chosen`, and of the `count` likeliest tokens.
pub(super) fn logprobs(scores: &[f32], chosen: u32, count: usize) -> Vec<(u32, f32)> {
    let top = math::largest(scores, |score| score);
    let weights = Vec::from_iter(scores.iter().map(|score| math::exp(score - top)));
    let total = math::ln(math::sum(&weights, |weight| weight));
    // The clamp removes NaNs, whose bits differ between processors.
    let of = |token: u32| {
        (
            token,
            math::clamp(scores[token as usize] - top - total, LOGPROB_LIMIT),
        )
    };
    let mut best: Vec<(u32, f32)> = Vec::new();
    for next in (0..scores.len() as u32).map(of) {
        best.insert(best.partition_point(|other| other.1 >= next.1), next);
        best.truncate(count);
    }
    best.insert(0, of(chosen));
    best
}

/// The likeliest token comes first, and of equals the one with the lowest number.
fn rank(&(token, weight): &(u32, u32)) -> impl Ord + use<> {
    (Reverse(weight), token)
}

fn total(candidates: &[(u32, u32)]) -> u64 {
    candidates
        .iter()
        .map(|&(_, weight)| u64::from(weight))
        .sum()
}

/// The place of the candidate with which the sum of the weights reaches `wanted`.
fn reach(candidates: &[(u32, u32)], wanted: u64) -> usize {
    let mut sum = 0;
    let reached = candidates.iter().position(|&(_, weight)| {
        sum += u64::from(weight);
        sum >= wanted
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
