//! The picture that the mesh renders in `pocketmesh demo`, computed natively for comparison.
//!
//! The arithmetic is that of the guest program `zoom`, but written independently from its
//! description, so that a bug in one is not in the other.

/// Tiles in a row of the picture.
pub const COLUMNS: usize = 12;
/// Rows of tiles.
pub const ROWS: usize = 8;
/// Number of tiles, which is the number of tasks.
pub const TILES: usize = COLUMNS * ROWS;
/// Width and height of a tile, in pixels.
pub const SIDE: usize = 96;
/// Width of the picture, in pixels.
pub const WIDTH: usize = COLUMNS * SIDE;
/// Height of the picture, in pixels.
pub const HEIGHT: usize = ROWS * SIDE;

/// Points in each row and column of a pixel.
const POINTS: usize = 4;
/// Points that are computed together. A core computes two of them in the time of one, and hides the
/// latency of the others.
const TOGETHER: usize = 8;
/// Iterations after which a point counts as inside the set.
const ITERATIONS_MAX: usize = 1400;
/// Iterations between two checks for whether all points have escaped.
const UNCHECKED: usize = 10;

/// All pixels, row by row. Each is the sum of the escape times of 4 × 4 points.
pub fn pixels() -> Vec<u16> {
    let step = 0.0018 / (WIDTH * POINTS) as f64;
    let half = |row: usize, x: usize| {
        escape_times(std::array::from_fn(|at| {
            let (right, down) = (x * POINTS + at % POINTS, row + at / POINTS);
            (-0.7486 + step * right as f64, 0.1 + step * down as f64)
        }))
    };
    let pixel = |y: usize, x: usize| half(y * POINTS, x) + half(y * POINTS + POINTS / 2, x);
    (0..HEIGHT)
        .flat_map(|y| (0..WIDTH).map(move |x| pixel(y, x)))
        .collect()
}

/// The sum of the iterations of z² + c until |z| > 2, over all points c. Plain `f64` operations in
/// exactly this order, never fused, so that the result matches the guest's to the last bit.
fn escape_times(points: [(f64, f64); TOGETHER]) -> u16 {
    let mut re = [0.0f64; TOGETHER];
    let mut im = [0.0f64; TOGETHER];
    let mut inside = [1u64; TOGETHER];
    let mut times = [0u64; TOGETHER];
    for _ in 0..ITERATIONS_MAX / UNCHECKED {
        for _ in 0..UNCHECKED {
            for at in 0..TOGETHER {
                let (re2, im2) = (re[at] * re[at], im[at] * im[at]);
                inside[at] &= u64::from(re2 + im2 <= 4.0);
                // A check for overflow would keep the compiler from using vectors.
                times[at] = times[at].wrapping_add(inside[at]);
                im[at] = (re[at] + re[at]) * im[at] + points[at].1;
                re[at] = (re2 - im2) + points[at].0;
            }
        }
        if inside == [0; TOGETHER] {
            break;
        }
    }
    times.iter().sum::<u64>() as u16
}

/// Puts the tiles, which follow one another in `tiles`, at their places in the picture.
pub fn join(tiles: &[u16]) -> Vec<u16> {
    let strip = |y: usize, column: usize| {
        let tile = y / SIDE * COLUMNS + column;
        let start = (tile * SIDE + y % SIDE) * SIDE;
        &tiles[start..start + SIDE]
    };
    (0..HEIGHT)
        .flat_map(|y| (0..COLUMNS).flat_map(move |column| strip(y, column)))
        .copied()
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn points_inside_never_escape_and_distant_points_escape_at_once() {
        let all = (TOGETHER * ITERATIONS_MAX) as u16;
        assert_eq!(escape_times([(-1.0, 0.0); TOGETHER]), all);
        assert_eq!(escape_times([(2.0, 2.0); TOGETHER]), TOGETHER as u16);
    }

    #[test]
    fn tiles_come_to_their_places() {
        let tiles: Vec<u16> = (0..TILES)
            .flat_map(|tile| [tile as u16; SIDE * SIDE])
            .collect();
        let picture = join(&tiles);
        assert_eq!(picture.len(), WIDTH * HEIGHT);
        assert_eq!(picture[SIDE], 1);
        assert_eq!(picture[SIDE * WIDTH], COLUMNS as u16);
    }
}
