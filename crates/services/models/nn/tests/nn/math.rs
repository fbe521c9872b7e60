//! Our elementary functions, against those of the system.

use pocketmesh_nn::math;

/// The largest error between two bounds, relative to the exact value or to `floor`.
fn error(ours: fn(f32) -> f32, exact: fn(f64) -> f64, [low, high]: [f32; 2], floor: f64) -> f64 {
    let errors = (0..=20_000).map(|step| {
        let x = low + (high - low) * step as f32 / 20_000.0;
        let exact = exact(x.into());
        (f64::from(ours(x)) - exact).abs() / exact.abs().max(floor)
    });
    errors.map(f64::abs).max_by(f64::total_cmp).expect("steps")
}

#[test]
fn functions_are_as_accurate_as_specified() {
    assert!(error(math::exp, f64::exp, [-60.0, 60.0], 0.0) < 3e-7);
    assert!(error(math::tanh, f64::tanh, [-40.0, 40.0], 1.0) < 3e-7);
    assert!(error(math::sin, f64::sin, [-1e5, 1e5], 1.0) < 1e-7);
    assert!(error(math::cos, f64::cos, [-1e5, 1e5], 1.0) < 1e-7);
    for range in [[1e-30, 1e-26], [0.01, 4.0], [1.0, 1e30]] {
        assert!(error(math::ln, f64::ln, range, 1.0) < 1e-7);
        assert!(error(math::sqrt, f64::sqrt, range, 0.0) < 1e-7);
    }
    assert_eq!(math::sqrt(0.0), 0.0);
}

#[test]
fn no_result_shows_the_bits_of_a_nan() {
    for function in [math::exp, math::ln, math::sqrt, math::tanh] {
        assert_eq!(function(f32::NAN), function(f32::from_bits(0xffc1_2345)));
    }
}

#[test]
fn a_sum_adds_every_sixteenth_value_first() {
    let mut values = [1.0; 33];
    values[0] = 1e30;
    values[16] = -1e30;
    assert_eq!(math::sum(&values, |value| value), 31.0);
}
