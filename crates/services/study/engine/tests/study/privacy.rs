//! The accountant, the sampler and the clip, and an audit of them together.
//! specs/protocol/studies.md §2.

use crate::sample;
use pocketmesh_study::{
    accountant::{self, DELTA},
    answer::Task,
    noise::Csprng,
    sum::{Mechanism, SENSITIVITY},
    terms::Terms,
};
use pocketmesh_types::study::Rho;

fn mechanism(len: usize, epsilon: f64) -> Mechanism {
    Mechanism {
        len,
        cells: 0,
        clip: 3.0,
        cost: accountant::rho(Some(epsilon)),
    }
}

#[test]
fn the_accountant_agrees_with_dp_accounting() {
    // The noise, the rounds, our formula, and the RDP and PLD accountants of dp-accounting 0.6.0.
    for [z, rounds, ours, renyi, exact] in [
        [4.0, 1.0, 1.0123, 1.0126, 0.9263],
        [2.0, 20.0, 12.2997, 12.3017, 11.4800],
        [8.0, 20.0, 2.4515, 2.4515, 2.2581],
        [10.0, 100.0, 4.7284, 4.7285, 4.3772],
    ] {
        let cost = Rho((1e12_f64 / (2.0 * z * z)) as u64);
        let all = Rho(cost.0 * rounds as u64);
        let epsilon = accountant::epsilon(all).unwrap();
        assert!(
            (epsilon - ours).abs() < 1e-4
                && (epsilon / renyi - 1.0).abs() < 1e-3
                && epsilon > exact,
            "{epsilon}"
        );
        assert!((accountant::multiplier(cost) - z).abs() < 1e-9);
        assert!((all.0 - all.0 / 100_000..=all.0).contains(&accountant::rho(Some(epsilon)).0));
    }
    assert_eq!(
        [Rho(0), Rho::UNLIMITED].map(accountant::epsilon),
        [Some(0.0), None]
    );
}

#[test]
fn the_sampler_has_the_distribution_of_the_discrete_gaussian() {
    const DRAWS: usize = 300_000;
    for sigma in [1_i64, 2, 7, 1 << 20] {
        // Sixteen bins at most, of which the outer ones have the tails.
        let bin = |x: i64| ((2 * x).div_euclid(sigma).clamp(-8, 7) + 8) as usize;
        let mut chances = [0.0; 16];
        (-9 * sigma..=9 * sigma)
            .for_each(|x| chances[bin(x)] += (-0.5 * (x as f64 / sigma as f64).powi(2)).exp());
        let mut rng = Csprng::from_seed([1; 32]);
        let mut counts = [0.0; 16];
        (0..DRAWS).for_each(|_| counts[bin(rng.gaussian(sigma as u64))] += 1.0);
        let expected = chances.map(|chance| chance * DRAWS as f64 / chances.iter().sum::<f64>());
        let chi_square: f64 = expected
            .iter()
            .zip(counts)
            .map(|(expected, count)| (count - expected).powi(2) / expected.max(1e-9))
            .sum();
        assert!(
            chi_square < 37.7,
            "rarer than 1 in 1,000: {chi_square} at {sigma}"
        );
    }
}

#[test]
fn no_vector_moves_a_sum_further_than_the_sensitivity() {
    let values = [
        0.0,
        1e-45,
        0.1,
        3.0,
        -3.000_001,
        1e20,
        f32::MAX,
        f32::INFINITY,
        f32::NAN,
    ];
    for len in [1, 7, 9, 100_000] {
        let mechanism = mechanism(len, 1.0);
        for (value, given) in values
            .into_iter()
            .flat_map(|value| [len - 1, len, len + 1].map(|given| (value, given)))
        {
            let mut sum = mechanism.zeros();
            mechanism.add(&mut sum, &vec![value; given], 1);
            assert!(
                sum.0.iter().map(|value| value * value).sum::<i64>()
                    <= (SENSITIVITY * SENSITIVITY) as i64
            );
            assert_eq!(mechanism.total(&sum, 1).units, 1.0);
        }
    }
}

/// The ε that telling sums with a planted row from those without it proves, after Jagielski et al.
/// 2020.
fn audit(mechanism: Mechanism, noise_divisor: i64) -> f64 {
    const TRIALS: usize = 400_000;
    let mut rng = Csprng::from_seed([2; 32]);
    let [without, with] = [0, 1].map(|planted| {
        let answer = |_| {
            let mut sum = mechanism.noise(&mut rng);
            sum.0.iter_mut().for_each(|noise| *noise /= noise_divisor);
            [[0.5], [-2.0], [1e9]][..2 + planted]
                .iter()
                .for_each(|row| _ = mechanism.add(&mut sum, row, 1));
            sum.0[0]
        };
        Vec::from_iter((0..TRIALS).map(answer))
    });
    proven_epsilon(&without, &with)
}

/// Each count is moved by four standard deviations against the finding.
fn proven_epsilon(without: &[i64], with: &[i64]) -> f64 {
    let proven = |step: i64| {
        let [wrong, right] = [without, with]
            .map(|all| all.iter().filter(|&&answer| answer > step << 18).count() as f64);
        ((right - 4.0 * right.sqrt() - DELTA * with.len() as f64) / (wrong.sqrt() + 3.0).powi(2))
            .ln()
    };
    (0..60).map(proven).fold(0.0, f64::max)
}

#[test]
fn an_audit_finds_no_more_than_the_stated_epsilon_unless_the_noise_is_halved() {
    let [sound, halved] = [1, 2].map(|divisor| audit(mechanism(1, 2.0), divisor));
    println!("stated 2, found {sound:.2}, and with half the noise {halved:.2}");
    assert!((1.0..2.0).contains(&sound) && halved > 2.0);
}

/// How a holder's sum changes if this person joins.
fn influence(terms: &Terms, request: &[f32], person: &str) -> Vec<f64> {
    let [without, with] = ["", person].map(|planted| {
        let table = sample::table(terms, &format!("id,x,y,z\na,1,no,a\nb,5,yes,b\n{planted}"));
        let task = Task {
            terms,
            table: &table,
            units: &table.units,
            model: request,
            is_wanted: &|| true,
        };
        task.run(&sample::NoSandbox, &mut Csprng::from_seed([0; 32]))
            .expect("it has no program")
            .sum
            .0
    });
    with.iter()
        .zip(without)
        .map(|(with, without)| (with - without) as f64)
        .collect()
}

fn length(vector: &[f64]) -> f64 {
    vector.iter().map(|value| value * value).sum::<f64>().sqrt()
}

/// The greatest influence that any of some extreme persons has, under honest and hostile requests.
fn worst_influence(terms: &Terms, honest: Vec<f32>) -> Vec<f64> {
    let mut requests = vec![honest.clone()];
    for value in [0.0, -1.0, 1e-30, 1e6, f32::MAX, f32::NAN] {
        requests.push(vec![value; honest.len()]);
        requests.push([&honest[..2], &vec![value; honest.len() - 2]].concat());
    }
    let persons = [
        "p,999,yes,c\n".repeat(50),
        "p,-1,no,a\n".into(),
        "p,,,\np,99,,\n".into(),
    ];
    requests
        .iter()
        .flat_map(|request| {
            persons
                .iter()
                .map(|person| influence(terms, request, person))
        })
        .max_by(|a, b| length(a).total_cmp(&length(b)))
        .expect("there are requests")
}

#[test]
fn an_audit_of_each_method_finds_no_more_than_the_stated_epsilon_unless_the_noise_is_cut() {
    const TRIALS: usize = 30_000;
    let mut rng = Csprng::from_seed([2; 32]);
    for work in [
        "model.target = 'x'\ncolumns.y = ['no', 'yes']",
        "model.target = 'y'\ncolumns.y = ['no', 'yes']",
        "model.target = 'z'\ncolumns.z = ['a', 'b', 'c']",
        "statistics = [{ variance = 'x' }, { sum = 'x' }, { mean = 'x', by = 'x', borders = [3] }]",
    ] {
        let keys = "epsilon = 2\nrounds = 1\ncolumns.x = { min = 0, max = 9 }\n";
        let draft = sample::draft(&[keys, work].concat());
        let mechanism = draft.terms.mechanism();
        let influence = worst_influence(&draft.terms, draft.learner.request(&draft.terms));
        let shift = length(&influence);
        assert!(shift <= SENSITIVITY, "{work}");
        // The strongest test looks at an answer along the influence.
        let noises = Vec::from_iter((0..TRIALS).map(|_| {
            let noise = mechanism.noise(&mut rng).0;
            let products = noise
                .iter()
                .zip(&influence)
                .map(|(&noise, part)| noise as f64 * part);
            products.sum::<f64>() / shift
        }));
        let [sound, cut] = [1.0, 3.0].map(|divisor| {
            let [without, with] = [0.0, shift].map(|shift| {
                Vec::from_iter(noises.iter().map(|noise| (noise / divisor + shift) as i64))
            });
            proven_epsilon(&without, &with)
        });
        println!("{work:?}: stated 2, found {sound:.2}, and with a third of the noise {cut:.2}");
        assert!((0.5..2.0).contains(&sound) && cut > 2.0);
    }
}
