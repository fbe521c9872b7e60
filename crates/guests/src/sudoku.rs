//! Solves sudokus by backtracking, and checks solutions against the rules.
//!
//! A grid is a line of 81 cells, row by row. Each is a digit from 1 to 9, or `.` if it is empty.

type Grid = [u8; 81];

const EMPTY: u8 = b'.';

/// The first solution of a puzzle, if it has one.
pub fn answer(puzzle: &str) -> Option<String> {
    let mut grid: Grid = puzzle.as_bytes().try_into().ok()?;
    let is_valid = (0..81).all(|cell| grid[cell] == EMPTY || fits(&grid, cell));
    (is_valid && fill(&mut grid)).then(|| grid.map(char::from).iter().collect())
}

/// Whether this is a solution. If a puzzle has several, it need not be the [`answer`].
pub fn is_solution(puzzle: &str, solution: &str) -> bool {
    let [Ok(puzzle), Ok(grid)] = [puzzle, solution].map(|text| Grid::try_from(text.as_bytes()))
    else {
        return false;
    };
    (0..81).all(|cell| [EMPTY, grid[cell]].contains(&puzzle[cell]) && fits(&grid, cell))
}

fn fill(grid: &mut Grid) -> bool {
    let Some(cell) = grid.iter().position(|&digit| digit == EMPTY) else {
        return true;
    };
    for digit in b'1'..=b'9' {
        grid[cell] = digit;
        if fits(grid, cell) && fill(grid) {
            return true;
        }
    }
    grid[cell] = EMPTY;
    false
}

/// Whether a cell has a digit that occurs nowhere else in its row, its column and its box.
fn fits(grid: &Grid, cell: usize) -> bool {
    let row = cell / 9;
    let column = cell % 9;
    let corner = row / 3 * 27 + column / 3 * 3;
    let mut others = (0..9).flat_map(|i| [row * 9 + i, i * 9 + column, corner + i / 3 * 9 + i % 3]);
    matches!(grid[cell], b'1'..=b'9')
        && others.all(|other| other == cell || grid[other] != grid[cell])
}
