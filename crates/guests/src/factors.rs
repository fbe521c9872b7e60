//! Factors numbers by trial division, and checks factors by multiplying them.

/// With these bases, the Miller–Rabin test is exact for all numbers of 64 bits.
const BASES: [u64; 12] = [2, 3, 5, 7, 11, 13, 17, 19, 23, 29, 31, 37];

/// The prime factors of a positive number, in ascending order.
pub fn answer(line: &str) -> Option<String> {
    let mut rest: u64 = line.parse().ok().filter(|&number| number > 0)?;
    let mut factors = Vec::new();
    let mut divisor = 2;
    while divisor <= rest / divisor {
        if rest.is_multiple_of(divisor) {
            factors.push(divisor);
            rest /= divisor;
        } else {
            divisor += 1;
        }
    }
    factors.extend((rest > 1).then_some(rest));
    Some(text_of(&factors))
}

/// Whether this is the [`answer`]. The product is not enough: a lazy worker would return the number
/// itself.
pub fn is_answer(line: &str, answer: &str) -> bool {
    let factors: Vec<u64> = answer.split(' ').flat_map(str::parse).collect();
    let product = factors.iter().copied().try_fold(1, u64::checked_mul);
    line.parse().is_ok_and(|number| product == Some(number))
        && text_of(&factors) == answer
        && factors.is_sorted()
        && factors.into_iter().all(is_prime)
}

fn text_of(factors: &[u64]) -> String {
    let words: Vec<String> = factors.iter().map(u64::to_string).collect();
    words.join(" ")
}

fn is_prime(n: u64) -> bool {
    if n < 2 || BASES.iter().any(|&base| n.is_multiple_of(base)) {
        return BASES.contains(&n);
    }
    let twos = (n - 1).trailing_zeros();
    BASES.iter().all(|&base| {
        let first = power(base, (n - 1) >> twos, n);
        let squares = std::iter::successors(Some(first), |&x| Some(multiply(x, x, n)));
        first == 1 || squares.take(twos as usize).any(|x| x == n - 1)
    })
}

fn power(base: u64, exponent: u64, modulus: u64) -> u64 {
    (0..=exponent.ilog2()).rev().fold(1, |result, bit| {
        let factor = if exponent >> bit & 1 == 1 { base } else { 1 };
        multiply(multiply(result, result, modulus), factor, modulus)
    })
}

fn multiply(a: u64, b: u64, modulus: u64) -> u64 {
    (u128::from(a) * u128::from(b) % u128::from(modulus)) as u64
}
