//! Computes how many audits a batch needs. specs/protocol/verification.md §4.
//!
//! A worker's batch holds n results, and c of them are wrong. After delivery, k of them are drawn
//! and executed once more, either by the requester or by other workers. Saboteurs hold a share f of
//! all leases. So an auditing worker is a saboteur with probability f, and then hides the wrong
//! result. With
//!
//! ```text
//! h(c)  = probability that no audit exposes the window
//!       = C(n−c, k) / C(n, k)                        audited by the requester
//!       = Σᵢ Hypergeom(i; n, c, k) · fⁱ              audited by workers
//! error = max_c  f·h·(c/n) / (1 − f + f·h)           voided results go back to the same pool
//! ```
//!
//! the number of audits is the smallest k whose error is at most the target, whichever c the
//! saboteurs choose.
//!
//! This holds if saboteurs are as fast as others. Faster ones hold a share f of the leases, but
//! deliver a larger share S of the results ([`delivered_by`]). Then S replaces f in the error,
//! while f stays in h, because auditors are drawn among leases:
//!
//! ```text
//! error = max_c  S·h·(c/n) / (1 − S + S·h)
//! ```
//!
//! Every machine must compute the same k. So logarithms and exponentials come from `libm`, which is
//! pure Rust, and the rest is IEEE arithmetic. There are no tables. Measured: 0.2 ms for a batch
//! of 10,000 results, 0.6 ms for one of 10,000,000. Batches longer than the largest job count as
//! that long, because differences of large logarithms lose their digits.

mod audited_by;
mod worst;

pub use audited_by::AuditedBy;

use core::cmp::Ordering;
use pocketmesh_types::limits;
use worst::Worst;

/// Parts per billion.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Ppb(pub u32);

/// Parts per million.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Ppm(pub u32);

impl Ppb {
    fn share(self) -> f64 {
        f64::from(self.0) / 1e9
    }
}

impl Ppm {
    /// As a share of one, at most 0.999999: some results must remain that can be accepted.
    fn share(self) -> f64 {
        f64::from(self.0.min(999_999)) / 1e6
    }
}

/// What audits must achieve.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Target {
    /// The largest acceptable share of wrong results among the accepted ones.
    pub error: Ppb,
    /// The share of the leases that saboteurs hold.
    pub saboteurs: Ppm,
}

/// The smallest number of audits with which a batch of n results meets the target. `None` if even
/// n audits do not.
pub fn audits(n: u32, target: Target, by: AuditedBy) -> Option<u32> {
    audits_of_fast(n, target, target.saboteurs, by)
}

/// Like [`audits`], for saboteurs that hold `target.saboteurs` of the leases but deliver a share
/// `delivered` of the results.
pub fn audits_of_fast(n: u32, target: Target, delivered: Ppm, by: AuditedBy) -> Option<u32> {
    let n = n.min(limits::TASKS_PER_JOB_MAX);
    let f = target.saboteurs.share();
    let share = delivered.share();
    let keeps = |k| {
        let (_, error) = Worst::new(n, k, f, by).delivering(share).find(n);
        error <= target.error.share()
    };
    if !keeps(n) {
        return None;
    }
    // The error falls as k grows, because a smaller draw is part of a larger one. So the answer
    // lies between the last power of two that misses the target and the first that meets it, or n,
    // which does.
    let mut high = 1.min(n);
    while !keeps(high) {
        high = high.saturating_mul(2).min(n);
    }
    let mut low = high / 2;
    while low < high {
        let middle = low + (high - low) / 2;
        (low, high) = if keeps(middle) {
            (low, middle)
        } else {
            (middle + 1, high)
        };
    }
    Some(low)
}

/// The mean number of wrong results that are accepted from a batch of n, at worst, if other
/// workers audit all of it.
pub fn wrong_at_least(n: u32, target: Target, delivered: Ppm) -> f64 {
    let n = n.clamp(1, limits::TASKS_PER_JOB_MAX);
    let f = target.saboteurs.share();
    let worst = Worst::new(n, n, f, AuditedBy::Workers).delivering(delivered.share());
    worst.find(n).1 * f64::from(n)
}

/// Whether auditing every result of a batch of n meets the target.
pub fn reachable(n: u32, target: Target, by: AuditedBy) -> bool {
    error(n, n, target.saboteurs, by) <= target.error.share()
}

/// The largest share of accepted results that can be wrong, with k audits in batches of n results.
pub fn error(n: u32, k: u32, saboteurs: Ppm, by: AuditedBy) -> f64 {
    worst_cheat(n, k, saboteurs, by).1
}

/// The number of wrong results in a batch of n that is best for the saboteurs, and the share of
/// accepted results that is wrong then.
pub fn worst_cheat(n: u32, k: u32, saboteurs: Ppm, by: AuditedBy) -> (u32, f64) {
    let n = n.min(limits::TASKS_PER_JOB_MAX);
    let f = saboteurs.share();
    Worst::new(n, k.min(n), f, by).find(n)
}

/// The largest share of accepted results that can be wrong, if each task needs `replicas` agreeing
/// assignments and each worker has batches of n results with k audits. Saboteurs are assumed to
/// know all of their assignments, and to cheat only in tasks whose assignments are all theirs.
///
/// Of a saboteur's results, a share of f^(r−1) belongs to such tasks. A wrong result is accepted if
/// all r batches that contain it pass. A right one is accepted if its assignments are honest or
/// their batches pass:
///
/// ```text
/// error = max_{c ≤ n·f^(r−1)}  f·(c/n)·hʳ / (1 − f + f·h)ʳ   ≤ fʳ
/// ```
///
/// This is `f·x(1−x)^(rk)` of the literature, with draws without replacement, lying auditors, and
/// invalidated results that are assigned again. For one assignment it equals [`error`].
pub fn replicas_bound(replicas: u8, n: u32, k: u32, saboteurs: Ppm, by: AuditedBy) -> f64 {
    let n = n.min(limits::TASKS_PER_JOB_MAX);
    let f = saboteurs.share();
    let others = libm::pow(f, f64::from(replicas.max(1) - 1));
    // Batches differ, so the count is rounded up. The promised error is never above that of the
    // vote alone.
    let most = libm::ceil(f64::from(n) * others) as u32;
    let worst = Worst::new(n, k.min(n), f, by).with_replicas(replicas.max(1));
    worst.find(most.clamp(1.min(n), n)).1.min(f * others)
}

/// The share of the results that saboteurs deliver if they hold a share f of the leases, and if
/// each of them is `pace` times as fast as the average of the others: `f·pace / (1 − f + f·pace)`.
/// Nobody counts as slower than the others.
pub fn delivered_by(saboteurs: Ppm, pace: f64) -> Ppm {
    let f = saboteurs.share();
    if f == 0.0 {
        return saboteurs;
    }
    // This is zero if the pace is infinite, because the others have delivered nothing.
    let honest = (1.0 - f) / pace.max(1.0);
    Ppm((f / (honest + f) * 1e6 + 0.5) as u32).max(saboteurs)
}

/// The share of a saboteur's batches that are invalidated if it cheats as often as is best for it:
/// 1 − 1/e. So the share of invalidated batches shows the share of saboteurs.
const VOIDED_BY_SABOTEURS: Ppm = Ppm(630_000);

/// The share of saboteurs to expect: the assumed one, or a larger one if the batches so far
/// contradict it.
///
/// They contradict the assumption if `voided` or more of `ended` batches would occur with a
/// probability below 5 %. The result is then so large that `voided` or fewer would occur with a
/// probability of 5 %. (These are the ends of the one-sided 95 % intervals of Clopper and Pearson,
/// divided by 0.63.) A few batches contradict nothing. Observations never lower the assumption,
/// because hidden cheats do not show.
pub fn observed(assumed: Ppm, voided: u64, ended: u64) -> Ppm {
    let voided = voided.min(ended);
    let chance = |saboteurs: u32, side| {
        let voids = Ppm(saboteurs).share() * VOIDED_BY_SABOTEURS.share();
        binomial_tail(voided, ended, voids, side)
    };
    if voided == 0 || chance(assumed.0, Ordering::Greater) >= 0.05 {
        return assumed;
    }
    let mut low = assumed.0;
    let mut high = 1_000_000.max(assumed.0);
    while low < high {
        let middle = low + (high - low) / 2;
        (low, high) = if chance(middle, Ordering::Less) > 0.05 {
            (middle + 1, high)
        } else {
            (low, middle)
        };
    }
    Ppm(low)
}

/// The probability of `count` or more successes (greater), or of `count` or fewer (less), among n
/// with probability p each. If `count` is not beyond the mean on that side, the probability is at
/// least about a half, and this returns 1.
fn binomial_tail(count: u64, n: u64, p: f64, side: Ordering) -> f64 {
    let [x, n] = [count, n].map(|number| number as f64);
    if x.partial_cmp(&(n * p)) != Some(side) {
        return 1.0;
    }
    let ln_first = libm::lgamma(n + 1.0) - libm::lgamma(x + 1.0) - libm::lgamma(n - x + 1.0);
    let mut term = libm::exp(ln_first + x * libm::log(p) + (n - x) * libm::log1p(-p));
    let mut sum = term;
    let mut at = x;
    let odds = p / (1.0 - p);
    // Away from the mean, every term is smaller than the one before.
    while term > sum * 1e-17 && (0.0..=n).contains(&at) {
        term *= if side == Ordering::Less {
            at / (n - at + 1.0) / odds
        } else {
            (n - at) / (at + 1.0) * odds
        };
        sum += term;
        at += if side == Ordering::Less { -1.0 } else { 1.0 };
    }
    sum
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Results in a batch.
    const WINDOWS: [u32; 3] = [100, 1_000, 10_000];
    /// In parts per billion.
    const ERRORS: [u32; 3] = [10_000_000, 1_000_000, 100_000];
    const SABOTEURS: [u32; 5] = [10_000, 50_000, 100_000, 200_000, 300_000];

    fn target(error: u32, saboteurs: u32) -> Target {
        Target {
            error: Ppb(error),
            saboteurs: Ppm(saboteurs),
        }
    }

    /// Found by an exhaustive search: the audits by [`WINDOWS`], [`ERRORS`] and [`SABOTEURS`].
    type Table = [[[Option<u32>; 5]; 3]; 3];

    const OWN: Table = [
        [
            [Some(0), Some(2), Some(4), Some(8), Some(13)],
            [Some(4), Some(17), Some(32), Some(56), Some(75)],
            [Some(31), Some(81), Some(91), Some(96), Some(98)],
        ],
        [
            [Some(0), Some(2), Some(4), Some(8), Some(14)],
            [Some(4), Some(19), Some(39), Some(81), Some(128)],
            [Some(36), Some(173), Some(323), Some(556), Some(741)],
        ],
        [
            [Some(0), Some(2), Some(4), Some(8), Some(14)],
            [Some(4), Some(19), Some(39), Some(84), Some(136)],
            [Some(37), Some(188), Some(385), Some(810), Some(1_283)],
        ],
    ];

    const SEATS: Table = [
        [
            [Some(0), Some(2), Some(4), Some(10), Some(18)],
            [Some(4), Some(18), Some(36), Some(70), None],
            [Some(31), Some(86), None, None, None],
        ],
        [
            [Some(0), Some(2), Some(4), Some(10), Some(19)],
            [Some(4), Some(20), Some(43), Some(101), Some(183)],
            [Some(37), Some(182), Some(359), Some(695), None],
        ],
        [
            [Some(0), Some(2), Some(4), Some(11), Some(20)],
            [Some(4), Some(20), Some(44), Some(105), Some(195)],
            [Some(37), Some(198), Some(428), Some(1_013), Some(1_833)],
        ],
    ];

    #[test]
    fn audits_are_as_many_as_in_the_tables() {
        for (by, table) in [(AuditedBy::Requester, OWN), (AuditedBy::Workers, SEATS)] {
            for (n, rows) in WINDOWS.into_iter().zip(table) {
                for (error, row) in ERRORS.into_iter().zip(rows) {
                    let found = SABOTEURS.map(|saboteurs| audits(n, target(error, saboteurs), by));
                    assert_eq!(found, row, "{by:?} n={n} error={error}");
                }
            }
        }
    }

    #[test]
    fn faster_saboteurs_need_more_audits() {
        let default = target(1_000_000, 200_000);
        let of = |pace| {
            let share = delivered_by(default.saboteurs, pace);
            audits_of_fast(10_000, default, share, AuditedBy::Workers)
        };
        assert_eq!(
            [of(0.1), of(1.0)],
            [Some(105); 2],
            "nobody counts as slower than the others"
        );
        // Half of the results at four times the pace; nine tenths at 36 times.
        assert_eq!(
            [4.0, 36.0].map(|pace| delivered_by(default.saboteurs, pace)),
            [Ppm(500_000), Ppm(900_000)]
        );
        let [twice, four, many] =
            [2.0, 4.0, 36.0].map(|pace| of(pace).expect("ten thousand are enough"));
        assert!(
            105 < twice && twice < four && four < many && many < 2_000,
            "{twice} {four} {many}"
        );
        assert_eq!(
            delivered_by(default.saboteurs, f64::INFINITY),
            Ppm(1_000_000)
        );
        assert_eq!(delivered_by(Ppm(0), f64::INFINITY), Ppm(0));
    }

    #[test]
    fn one_audit_fewer_would_not_keep_the_target() {
        for by in [AuditedBy::Requester, AuditedBy::Workers] {
            for (n, ppb, ppm) in [
                (50, 3_000_000, 70_000),
                (700, 900_000, 330_000),
                (123_456, 10_000, 490_000),
            ] {
                let target = target(ppb, ppm);
                let k = audits(n, target, by).expect("within reach");
                assert!(k > 0 && error(n, k, target.saboteurs, by) <= target.error.share());
                assert!(
                    error(n, k - 1, target.saboteurs, by) > target.error.share(),
                    "{by:?} {n} {k}"
                );
            }
        }
    }

    #[test]
    fn audits_grow_with_saboteurs_and_with_a_stricter_target() {
        let endless = |k: Option<u32>| k.unwrap_or(u32::MAX);
        for by in [AuditedBy::Requester, AuditedBy::Workers] {
            for n in [1, 2, 7, 100, 3_000] {
                for error in [50_000_000, 10_000_000, 1_000_000, 100_000, 1_000, 1] {
                    let by_saboteurs =
                        (0..50).map(|f| endless(audits(n, target(error, f * 10_000), by)));
                    assert!(by_saboteurs.is_sorted(), "{by:?} {n} {error}");
                }
                for saboteurs in SABOTEURS {
                    let by_error = (0..9)
                        .map(|e| endless(audits(n, target(10_u32.pow(8 - e), saboteurs), by)));
                    assert!(by_error.is_sorted(), "{by:?} {n} {saboteurs}");
                }
            }
        }
    }

    #[test]
    fn the_longest_windows_need_what_endless_ones_do() {
        // The least k with max_x f·x·h/(1 − f + f·h) ≤ ε, where h = (1 − x)^k, or (1 − x(1 − f))^k
        // for late assignments.
        for (by, endless) in [
            (AuditedBy::Requester, [8, 84, 845]),
            (AuditedBy::Workers, [11, 106, 1_056]),
        ] {
            for n in [limits::TASKS_PER_JOB_MAX, u32::MAX] {
                let found = ERRORS.map(|error| audits(n, target(error, 200_000), by));
                assert_eq!(found, endless.map(Some));
            }
        }
    }

    #[test]
    fn without_audits_every_saboteur_is_believed() {
        assert!((error(1_000, 0, Ppm(200_000), AuditedBy::Workers) - 0.2).abs() < 1e-12);
        assert_eq!(error(1_000, 0, Ppm(0), AuditedBy::Requester), 0.0);
        assert_eq!(error(1_000, 1_000, Ppm(900_000), AuditedBy::Requester), 0.0);
        assert_eq!(audits(0, target(1, 490_000), AuditedBy::Workers), Some(0));
        assert!(
            !reachable(100, target(1, 490_000), AuditedBy::Workers)
                && reachable(100, target(1, 490_000), AuditedBy::Requester)
        );
    }

    #[test]
    fn agreeing_seats_add_little_against_a_clique() {
        let of =
            |replicas, k| replicas_bound(replicas, 1_000, k, Ppm(200_000), AuditedBy::Requester);
        assert!((of(1, 81) - error(1_000, 81, Ppm(200_000), AuditedBy::Requester)).abs() < 1e-15);
        assert!((of(2, 0) - 0.04).abs() < 1e-12 && (of(3, 0) - 0.008).abs() < 1e-12);
        // One wrong result among ten is more than a share of 0.04: what counts is the vote.
        assert!(
            (replicas_bound(3, 10, 0, Ppm(200_000), AuditedBy::Requester) - 0.008).abs() < 1e-12
        );
        assert!(of(2, 40) < of(2, 20) && of(2, 20) < of(2, 0));
        // A clique has all assignments of 40 tasks in 990, and would cheat in more if it had more.
        let h: f64 = (0..5)
            .map(|drawn| f64::from(950 - drawn) / f64::from(990 - drawn))
            .product();
        let in_all_of_them = 0.2 * 40.0 / 990.0 * libm::pow(h / (0.8 + 0.2 * h), 3.0);
        let found = replicas_bound(3, 990, 5, Ppm(200_000), AuditedBy::Requester);
        assert!(
            (found - in_all_of_them).abs() < 1e-12,
            "{found} {in_all_of_them}"
        );
        // f·x(1−x)^(rk) is its limit for long batches, but for the invalidated results that are
        // assigned again.
        let (rk, f) = (2.0 * 100.0, 0.2);
        let limit = f / (rk + 1.0) * libm::pow(rk / (rk + 1.0), rk);
        let found = replicas_bound(2, 1_000_000, 100, Ppm(200_000), AuditedBy::Requester);
        assert!(
            limit < found && found < limit / (0.8 * 0.8),
            "{limit} {found}"
        );
    }

    #[test]
    fn binomial_tails_match_those_found_by_counting() {
        // Of four with chance ¼: C(4,i)·3^(4−i)/256 = 81, 108, 54, 12, 1 of 256; and of four with
        // chance ¾ the same, turned round.
        for (count, of_256) in [(2, 67.0), (3, 13.0), (4, 1.0)] {
            let more = binomial_tail(count, 4, 0.25, Ordering::Greater);
            let fewer = binomial_tail(4 - count, 4, 0.75, Ordering::Less);
            assert!(
                (more - of_256 / 256.0).abs() < 1e-12 && (fewer - of_256 / 256.0).abs() < 1e-12,
                "{more} {fewer}"
            );
        }
        assert_eq!(
            binomial_tail(1, 4, 0.25, Ordering::Greater),
            1.0,
            "the expected number"
        );
    }

    #[test]
    fn observations_raise_the_share_only_if_they_contradict_it() {
        let of = |voided, ended| observed(Ppm(200_000), voided, ended).0;
        for (voided, ended) in [(0, 0), (0, 10), (0, 1 << 40), (1, 1), (1, 5), (10, 100)] {
            assert_eq!(of(voided, ended), 200_000, "{voided} of {ended}");
        }
        // The upper end of 95 % for 30 of 100 is 0.3842206, and this divided by 0.63 is 0.609874.
        assert!((609_873..609_876).contains(&of(30, 100)), "{}", of(30, 100));
        assert!(of(300, 1_000) < of(30, 100) && of(40, 100) > of(30, 100));
        assert!((300_000 / 63 * 100..480_000).contains(&of(300_000_000, 1_000_000_000)));
        assert_eq!([of(100, 100), of(7, 3)], [1_000_000; 2]);
        assert!(observed(Ppm(0), 1, 1_000).0 > 0);
    }
}
