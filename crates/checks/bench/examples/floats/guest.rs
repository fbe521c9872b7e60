//! Float kernels as people write them, without regard to NaNs. `just long floats-speed` compiles
//! this file to WebAssembly, with and without SIMD. Each kernel returns a checksum.

mod bert;

use std::hint::black_box;

/// Four rows of the Mandelbrot set, one point at a time.
#[unsafe(no_mangle)]
pub extern "C" fn mandelbrot() -> f32 {
    let step = 2.5 / 3200.0;
    let mut total = 0u32;
    for row in black_box(1400..1404) {
        let ci = -1.25 + step * f64::from(row);
        for column in 0..3200 {
            let cr = -2.0 + step * f64::from(column);
            let [mut zr, mut zi] = [0.0f64; 2];
            let mut rounds = 0;
            while rounds < 1400 && zr * zr + zi * zi <= 4.0 {
                [zr, zi] = [zr * zr - zi * zi + cr, (zr + zr) * zi + ci];
                rounds += 1;
            }
            total += rounds;
        }
    }
    total as f32
}

/// Gradient descent on a network with one hidden layer. Every step stores every weight.
#[unsafe(no_mangle)]
pub extern "C" fn training() -> f32 {
    let mut first = numbers(64 * 784);
    let mut second = numbers(64);
    let samples = numbers(100 * 784);
    for sample in samples.chunks(black_box(784)).cycle().take(1000) {
        let hidden = layer(&first, sample, f32::tanh);
        let step = 0.01 * (sample[0] - dot(&second, &hidden));
        for ((row, weight), h) in first.chunks_mut(sample.len()).zip(&second).zip(&hidden) {
            add_scaled(row, step * weight * (1.0 - h * h), sample);
        }
        add_scaled(&mut second, step, &hidden);
    }
    second.iter().sum()
}

/// A bad case for the pass: each sum is stored, and so needs a fix.
#[unsafe(no_mangle)]
pub extern "C" fn stores() -> f32 {
    let x = numbers(2048);
    let mut y = numbers(2048);
    for _ in 0..40_000 {
        add_scaled(black_box(&mut y), 0.5, &x);
    }
    y.iter().sum()
}

fn layer(weights: &[f32], input: &[f32], activation: fn(f32) -> f32) -> Vec<f32> {
    let rows = weights.chunks(input.len());
    rows.map(|row| activation(dot(row, input))).collect()
}

fn dot(a: &[f32], b: &[f32]) -> f32 {
    let mut sums = [0.0; 16];
    for (a, b) in a.chunks_exact(16).zip(b.chunks_exact(16)) {
        for lane in 0..16 {
            sums[lane] += a[lane] * b[lane];
        }
    }
    sums.iter().sum()
}

fn add_scaled(y: &mut [f32], factor: f32, x: &[f32]) {
    for (y, x) in y.iter_mut().zip(x) {
        *y += factor * x;
    }
}

/// Numbers between -0.1 and 0.1.
fn numbers(count: u32) -> Vec<f32> {
    let number = |at: u32| (at.wrapping_mul(0x9e37_79b9) >> 16) as f32 / 327_680.0 - 0.1;
    black_box((0..count).map(number).collect())
}
