//! Characters that web pages, word processors and Windows put in the place of plain ones. The error
//! of a parser of TOML points at them, but its reader sees nothing wrong there.

/// Names such a character in the line of `text` that holds the byte `at`, with its remedy.
pub fn lookalike(text: &str, at: usize) -> Option<&'static str> {
    let start = text.get(..at)?.rfind('\n').map_or(0, |end| end + 1);
    let line = text[start..].lines().next()?;
    let of_windows = "in double quotes a backslash begins an escape: write a path with /";
    let named = line.chars().find_map(|next| match next {
        '\u{a0}' | '\u{202f}' => Some("the line has a no-break space: type a plain one"),
        '\u{200b}' | '\u{feff}' => Some("the line has an invisible character: type it again"),
        '‘' | '’' | '“' | '”' | '„' => {
            Some("the line has a curly quote: type a straight one")
        }
        _ => None,
    });
    named.or(line.contains('\\').then_some(of_windows))
}
