//! A glance at the cells of a row, for decisions that come before its separator is certain.

/// The usual separators. Of two that a row has equally often, the later one is less likely text.
pub const SEPARATORS: &[u8] = b"|,;\t";

/// The cells of a row, with their quotes.
pub fn of(row: &[u8], separator: u8) -> impl Iterator<Item = &[u8]> {
    let mut is_quoted = false;
    row.split(move |&byte| {
        is_quoted ^= byte == b'"';
        byte == separator && !is_quoted
    })
}

/// The usual separators that a row has outside of quotes. The most frequent one is the last.
pub fn separators(row: &[u8]) -> Vec<u8> {
    let count = |separator: &u8| of(row, *separator).count();
    let mut found = SEPARATORS.to_vec();
    found.retain(|separator| count(separator) > 1);
    found.sort_by_cached_key(count);
    found
}

/// The number of cells up to the last one that is not blank.
pub fn width<'a>(cells: impl Iterator<Item = &'a [u8]>) -> usize {
    let filled = (1..).zip(cells).filter(|(_, cell)| !is_blank(cell));
    filled.last().map_or(0, |(number, _)| number)
}

/// Whether a cell has only spaces, perhaps in quotes.
pub fn is_blank(cell: &[u8]) -> bool {
    str::from_utf8(cell).is_ok_and(|cell| {
        let cell = cell.trim();
        let inner = cell
            .strip_prefix('"')
            .and_then(|rest| rest.strip_suffix('"'));
        inner.unwrap_or(cell).trim().is_empty()
    })
}

/// Whether a cell begins like a number or a date, as the name of a column seldom does.
pub fn is_number(cell: &[u8]) -> bool {
    let first = cell.iter().find(|byte| !b" \"+-.$".contains(byte));
    first.is_some_and(u8::is_ascii_digit)
}

/// Whether all of a cell is a number, a date or a time, unlike the name `1.png`.
pub fn is_only_number(cell: &[u8]) -> bool {
    let is_allowed = |byte: &u8| byte.is_ascii_digit() || b" \n\"+-.,:/$%eE".contains(byte);
    is_number(cell) && cell.iter().all(is_allowed)
}

/// The number in a cell, with a decimal point or comma.
pub fn value(cell: &[u8]) -> Option<f64> {
    let text = str::from_utf8(cell).ok().filter(|_| is_number(cell))?;
    let text = text.trim().trim_matches('"');
    text.parse()
        .or_else(|_| text.replace(',', ".").parse())
        .ok()
}

/// A cell without the spaces, quotes and punctuation around it.
pub fn bare(cell: &[u8]) -> &[u8] {
    let is_kept = |byte: &u8| !byte.is_ascii_punctuation() && !byte.is_ascii_whitespace();
    let start = cell.iter().position(is_kept).unwrap_or(0);
    let end = cell.iter().rposition(is_kept).map_or(0, |last| last + 1);
    &cell[start..end]
}

/// Whether a cell is one of these words, in any case of their ASCII letters.
pub fn is_among(cell: &[u8], words: &[&str]) -> bool {
    let cell = bare(cell);
    words
        .iter()
        .any(|word| cell.eq_ignore_ascii_case(word.as_bytes()))
}
