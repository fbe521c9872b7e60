//! The native versions of `primes` and `mandelbrot`, which the examples compare with WebAssembly.
//! Each call does the work of one task.

/// Simple trial division. It uses wrapping arithmetic, so that overflow checks of the build are not
/// measured.
pub fn primes(task: u32) -> u64 {
    let low = 20_000_000 + task * 140_000;
    let is_prime = |n: u32| {
        if n.is_multiple_of(2) {
            return false;
        }
        let mut divisor = 3u32;
        while divisor.wrapping_mul(divisor) <= n {
            if n.is_multiple_of(divisor) {
                return false;
            }
            divisor = divisor.wrapping_add(2);
        }
        true
    };
    (low..low + 140_000).map(|n| u64::from(is_prime(n))).sum()
}

/// The sum of the escape times, computed pixel by pixel.
pub fn mandelbrot(task: u32) -> u64 {
    let step = 2.5 / 3200.0;
    let mut sum = 0;
    for row in task * 16..task * 16 + 16 {
        let ci = -1.25 + step * f64::from(row);
        for x in 0..3200 {
            let cr = -2.0 + step * f64::from(x);
            let mut zr = 0.0f64;
            let mut zi = 0.0f64;
            let mut rounds = 0u16;
            while rounds < 1400 {
                let rr = zr * zr;
                let ii = zi * zi;
                if rr + ii > 4.0 {
                    break;
                }
                zi = (zr + zr) * zi + ci;
                zr = (rr - ii) + cr;
                rounds += 1;
            }
            sum += u64::from(rounds);
        }
    }
    sum
}
