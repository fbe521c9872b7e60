//! Finds how often saboteurs should cheat in a batch of n results with k audits. The parent module
//! has the formulas.

use super::AuditedBy;

/// A search for the number of wrong results that is best for the saboteurs.
pub(super) struct Worst {
    n: u32,
    k: u32,
    /// The probability that an auditor is a saboteur.
    f: f64,
    /// The share of the results that saboteurs deliver.
    share: f64,
    by: AuditedBy,
    seats: u8,
    /// The logarithm of the number of possible draws. Every step of the search needs it.
    ln_draws: f64,
}

impl Worst {
    /// For tasks with one assignment, and saboteurs that are as fast as the others.
    pub(super) fn new(n: u32, k: u32, f: f64, by: AuditedBy) -> Self {
        Self {
            n,
            k,
            f,
            share: f,
            by,
            seats: 1,
            ln_draws: ln_choose(n, k),
        }
    }

    /// For saboteurs that deliver this share of the results.
    pub(super) fn delivering(self, share: f64) -> Self {
        Self { share, ..self }
    }

    /// For tasks whose assignments must all agree.
    pub(super) fn with_replicas(self, seats: u8) -> Self {
        Self { seats, ..self }
    }

    /// The best count up to `most`, and its error.
    ///
    /// The error first rises with c, then falls, so a binary search finds its maximum. Proof: ln h
    /// is concave in c. Its image under x ↦ x − ln(1 − f + f·eˣ), which is concave and rising, is
    /// concave too. So is the logarithm of the error, which adds ln c. (If the requester audits, h
    /// is a product of falling factors. For auditing workers, the test `no_other_count_is_worse`
    /// compares this with a search through every c.)
    pub(super) fn find(&self, most: u32) -> (u32, f64) {
        if most == 0 || self.share == 0.0 {
            return (0, 0.0);
        }
        let rises = |c: u32| c < most && self.ln_error(c + 1) > self.ln_error(c);
        let mut high = 1;
        while rises(high) {
            high = high.saturating_mul(2).min(most);
        }
        let mut low = 1;
        while low < high {
            let middle = low + (high - low) / 2;
            (low, high) = if rises(middle) {
                (middle + 1, high)
            } else {
                (low, middle)
            };
        }
        (low, libm::exp(self.ln_error(low)))
    }

    /// The logarithm of the error with c wrong results in a batch.
    fn ln_error(&self, c: u32) -> f64 {
        let ln_h = self.ln_unexposed(c);
        let accepted = libm::log(1.0 - self.share + self.share * libm::exp(ln_h));
        let wrong = libm::log(self.share * f64::from(c) / f64::from(self.n));
        wrong + f64::from(self.seats) * (ln_h - accepted)
    }

    /// The logarithm of the probability that no audit exposes a batch with c wrong results.
    fn ln_unexposed(&self, c: u32) -> f64 {
        let Self { n, k, f, by, .. } = *self;
        // The fewest wrong results that a draw can contain.
        let least = (u64::from(c) + u64::from(k)).saturating_sub(u64::from(n)) as u32;
        if by == AuditedBy::Requester && least > 0 {
            return f64::NEG_INFINITY;
        }
        let first = ln_choose(c, least) + ln_choose(n - c, k - least) - self.ln_draws;
        if by == AuditedBy::Requester {
            return first;
        }
        first + f64::from(least) * libm::log(f) + self.ln_sum_from(c, least)
    }

    /// The logarithm of Σᵢ Hypergeom(i)·fⁱ, divided by its first term. Each term follows from the
    /// one before.
    fn ln_sum_from(&self, c: u32, least: u32) -> f64 {
        let mut term = 1.0;
        let mut sum = 1.0;
        let mut ln_scale = 0.0;
        let terms = (least..c.min(self.k)).map(f64::from);
        let [n, k, c] = [self.n, self.k, c].map(f64::from);
        for i in terms {
            let ratio = self.f * (c - i) * (k - i) / ((i + 1.0) * (n - c - k + i + 1.0));
            term *= ratio;
            sum += term;
            // The ratios fall, so the remaining terms are too small to change the last digit of the
            // sum.
            if ratio < 0.5 && term < sum * 1e-17 {
                break;
            }
            if sum > 1e200 {
                term /= sum;
                ln_scale += libm::log(sum);
                sum = 1.0;
            }
        }
        ln_scale + libm::log(sum)
    }
}

fn ln_choose(n: u32, k: u32) -> f64 {
    if k == 0 {
        return 0.0;
    }
    let ln_factorial = |m: u32| libm::lgamma(f64::from(m) + 1.0);
    ln_factorial(n) - ln_factorial(k) - ln_factorial(n - k)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_other_count_is_worse() {
        for by in [AuditedBy::Requester, AuditedBy::Workers] {
            for f in [0.001, 0.05, 0.3, 0.49, 0.9] {
                for n in [1, 2, 3, 10, 41, 130] {
                    for k in 0..=n {
                        let worst = Worst::new(n, k, f, by);
                        let all = (1..=n)
                            .map(|c| libm::exp(worst.ln_error(c)))
                            .fold(0.0, f64::max);
                        let found = worst.find(n).1;
                        assert!(
                            (found - all).abs() <= all * 1e-9,
                            "{by:?} f={f} n={n} k={k}: {found} {all}"
                        );
                    }
                }
            }
        }
    }

    #[test]
    fn probabilities_match_those_found_by_counting() {
        // Two wrong among four, two drawn: C(2,i)·C(2,2−i)/6 = 1/6, 4/6, 1/6.
        let of = |by, f| libm::exp(Worst::new(4, 2, f, by).ln_unexposed(2));
        assert!((of(AuditedBy::Requester, 0.5) - 1.0 / 6.0).abs() < 1e-12);
        assert!((of(AuditedBy::Workers, 0.5) - (1.0 + 4.0 * 0.5 + 0.25) / 6.0).abs() < 1e-12);
        // Three wrong among four, two drawn: at least one is.
        let three = libm::exp(Worst::new(4, 2, 0.5, AuditedBy::Workers).ln_unexposed(3));
        assert!((three - (0.5 * 0.5 + 0.5 * 0.25)).abs() < 1e-12);
        // Half of a million wrong, ten thousand drawn: nearly (1 − (1 − f)/2)^k, and e^6400 times
        // the first term.
        let many = Worst::new(1_000_000, 10_000, 0.9, AuditedBy::Workers).ln_unexposed(500_000);
        assert!((many - 10_000.0 * libm::log(0.95)).abs() < 0.2, "{many}");
    }
}
