//! What the tasks compute: one source for our reference, the other systems and `kernels.wasm`.
//!
//! Do not optimise it, because its native speed is the unit of all efficiencies. For the same
//! reason the loops use wrapping arithmetic, which is equally fast with overflow checks on.

/// The width and the height of the Mandelbrot picture, in pixels.
const SIZE: u32 = 3200;
/// The rows of one task.
const ROWS: u32 = 16;
/// A pixel that has not escaped after this many rounds counts as inside.
const ROUNDS: u16 = 1400;

/// The first half of the input XOR the second.
pub fn noop(input: &[u8]) -> Vec<u8> {
    let (first, second) = input.split_at(input.len() / 2);
    first.iter().zip(second).map(|(a, b)| a ^ b).collect()
}

/// Every byte XOR 0x5a.
pub fn data(input: Vec<u8>) -> Vec<u8> {
    input.into_iter().map(|byte| byte ^ 0x5a).collect()
}

/// The number of primes in `low..high`, by trial division. `high` must be below 2³¹.
pub fn primes(low: u32, high: u32) -> u32 {
    (low..high).map(|n| u32::from(is_prime(n))).sum()
}

fn is_prime(n: u32) -> bool {
    if n < 2 || n.is_multiple_of(2) {
        return n == 2;
    }
    let mut divisor = 3_u32;
    while divisor.wrapping_mul(divisor) <= n {
        if n.is_multiple_of(divisor) {
            return false;
        }
        divisor = divisor.wrapping_add(2);
    }
    true
}

/// The escape times of the rows of task `index`, as little-endian `u16`.
pub fn mandel(index: u32) -> Vec<u8> {
    let step = 2.5 / f64::from(SIZE);
    let mut times = Vec::with_capacity((2 * ROWS * SIZE) as usize);
    for row in index * ROWS..(index + 1) * ROWS {
        let ci = -1.25 + step * f64::from(row);
        for x in 0..SIZE {
            times.extend(escape_time(-2.0 + step * f64::from(x), ci).to_le_bytes());
        }
    }
    times
}

fn escape_time(cr: f64, ci: f64) -> u16 {
    let (mut zr, mut zi) = (0.0, 0.0);
    for round in 0..ROUNDS {
        let (rr, ii) = (zr * zr, zi * zi);
        if rr + ii > 4.0 {
            return round;
        }
        // Another order of operations would round differently.
        zi = (zr + zr) * zi + ci;
        zr = (rr - ii) + cr;
    }
    ROUNDS
}
