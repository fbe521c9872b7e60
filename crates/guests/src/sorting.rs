//! Sorts lines, and checks the order in one pass.
//!
//! Each line of the output begins with its position in the input. With this certificate, a check
//! need not search to see that no line was lost or invented.

/// The lines in the order of their bytes, each behind its position and a tab. Equal lines keep
/// their order.
pub fn sorted(input: &str) -> String {
    let mut lines: Vec<(&str, usize)> = input.lines().zip(0..).collect();
    lines.sort_unstable();
    lines
        .iter()
        .map(|(line, position)| format!("{position}\t{line}\n"))
        .collect()
}

/// Whether `output` is what [`sorted`] returns.
pub fn is_sorted(input: &str, mut output: &str) -> bool {
    let lines: Vec<&str> = input.lines().collect();
    let mut last = None;
    for _ in &lines {
        let row = take_row(&lines, &mut output);
        // The order is strict, so no position occurs twice. `None` is the least.
        if row <= last {
            return false;
        }
        last = row;
    }
    output.is_empty()
}

/// Removes the first row of the output, if it has the line that it names.
fn take_row<'a>(lines: &[&'a str], output: &mut &str) -> Option<(&'a str, usize)> {
    let (number, rest) = output.split_once('\t')?;
    let is_plain = number == "0" || !number.starts_with(['0', '+']);
    let position: usize = number.parse().ok().filter(|_| is_plain)?;
    let line = *lines.get(position)?;
    *output = rest.strip_prefix(line)?.strip_prefix('\n')?;
    Some((line, position))
}
