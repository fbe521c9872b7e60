//! Folds lines that are too long for a terminal, so that columns stay columns and commands can
//! still be copied. Files and pipes get each line in one piece.

use console::measure_text_width;
use std::os::fd::AsFd;

/// The narrowest column that text is folded into.
const COLUMN_MIN: usize = 30;

/// Folds `text` to the width of `stream`, if that is a terminal.
pub fn for_stream(stream: impl AsFd, text: &str) -> String {
    let Some((width, _)) = terminal_size::terminal_size_of(stream) else {
        return text.to_owned();
    };
    let lines = text.split('\n').map(|line| fold(line, width.0.into()));
    lines.collect::<Vec<_>>().join("\n")
}

/// Folds one line. It continues under its last column, which begins after two spaces. If that
/// column is too narrow, all of its text goes below.
pub fn fold(line: &str, width: usize) -> String {
    if measure_text_width(line) <= width {
        return line.to_owned();
    }
    let (columns, text) = line.split_at(line.rfind("  ").map_or(0, |gap| gap + 2));
    let mut used = measure_text_width(columns);
    let is_column = used > 0 && used + COLUMN_MIN <= width;
    let indent = if is_column { used } else { 2 };
    let mut folded = columns.to_owned();
    if used > 0 && !is_column {
        let below = fold(&format!("  {text}"), width.max(indent + COLUMN_MIN));
        return match columns.trim_end() {
            "" => below,
            head => format!("{head}\n{below}"),
        };
    }
    let mut is_command = false;
    let mut is_number = true;
    let words = text.split_inclusive(|character| {
        is_command ^= character == '`';
        // A number stays with its unit.
        let is_break = character == ' ' && !is_command && !is_number;
        is_number = character == ' ' || is_number && matches!(character, '0'..='9' | '.' | ',');
        is_break
    });
    for word in words {
        if used > indent && used + measure_text_width(word.trim_end()) > width {
            folded = format!("{}\n{:indent$}", folded.trim_end(), "");
            used = indent;
        }
        folded += word;
        used += measure_text_width(word);
    }
    folded
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_long_line_continues_under_its_last_column() {
        let line = "state  no peer bids: their owners do not let them work now";
        let folded = "state  no peer bids: their owners do not\n       let them work now";
        assert_eq!(fold(line, 40), folded);
        assert_eq!(fold(line, 80), line);
        assert!(fold(line, 36).starts_with("state\n  no peer bids"));
    }

    #[test]
    fn a_number_stays_with_its_unit() {
        assert_eq!(fold("up to 0.37 % wrong", 10), "up to\n  0.37 %\n  wrong");
    }

    #[test]
    fn a_command_stays_in_one_piece() {
        let line = "fetch it with `pocketmesh job get 0123 -o DIR` later";
        let folded = "fetch it with\n  `pocketmesh job get 0123 -o DIR`\n  later";
        assert_eq!(fold(line, 30), folded);
    }
}
