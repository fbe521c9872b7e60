//! Numbers and words as people read them, in the sentences of the daemon and of the command line.

use alloc::{format, string::String};
use core::time::Duration;

/// The most decimals of a percentage.
const PLACES_MAX: usize = 9;

/// Formats a count with its noun: `1 file`, `3 files`.
pub fn count(number: u64, noun: &str) -> String {
    if number == 1 {
        format!("1 {noun}")
    } else {
        format!("{number} {noun}s")
    }
}

/// Quotes a word for a shell, if it needs that. So people can copy a command that contains it.
pub fn quoted(word: &str) -> String {
    let is_plain = |c: char| c.is_alphanumeric() || "%+,-./:=@_".contains(c);
    if !word.is_empty() && word.chars().all(is_plain) {
        word.into()
    } else {
        format!("'{}'", word.replace('\'', r"'\''"))
    }
}

/// The first characters of unchecked text, escaped so that an error can show them in a terminal.
pub fn excerpt(text: &str, chars_max: usize) -> String {
    let start = text.chars().take(chars_max);
    start.flat_map(char::escape_debug).collect()
}

/// Formats a share as a percentage: `20 %`, `0.1 %`, `0.00001 %`.
///
/// Below 10 %, two digits count. So a small share is not rounded to zero.
pub fn percent(share: f64) -> String {
    let percent = share * 100.0;
    let mut places = 0;
    let mut scaled = percent;
    while scaled != 0.0 && scaled < 10.0 && places < PLACES_MAX {
        scaled *= 10.0;
        places += 1;
    }
    let text = format!("{percent:.places$}");
    let text = if text.contains('.') {
        text.trim_end_matches('0').trim_end_matches('.')
    } else {
        &text
    };
    format!("{text} %")
}

/// Formats a duration in its one or two largest units.
pub fn span(span: Duration) -> String {
    match span.as_secs() {
        0 => format!("{} ms", span.as_millis()),
        seconds @ 1..10 => format!("{seconds}.{} s", span.subsec_millis() / 100),
        seconds @ 10..60 => format!("{seconds} s"),
        seconds @ 60..3_600 => format!("{} min {:02} s", seconds / 60, seconds % 60),
        seconds @ 3_600..172_800 => format!("{} h {:02} min", seconds / 3_600, seconds / 60 % 60),
        seconds => format!("{} days", seconds / 86_400),
    }
}

/// Lets serde read and write these types through `FromStr` and `Display`.
macro_rules! as_text {
    ($($name:ident),*) => {$(
        impl TryFrom<String> for $name {
            type Error = &'static str;

            fn try_from(text: String) -> Result<Self, Self::Error> {
                text.parse()
            }
        }

        impl From<$name> for String {
            fn from(value: $name) -> Self {
                format!("{value}")
            }
        }
    )*};
}

pub(crate) use as_text;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn spans_are_short() {
        let cases = [
            (0.25, "250 ms"),
            (7.24, "7.2 s"),
            (16.9, "16 s"),
            (75.0, "1 min 15 s"),
            (7_260.0, "2 h 01 min"),
            (1e6, "11 days"),
        ];
        for (seconds, text) in cases {
            assert_eq!(span(Duration::from_secs_f64(seconds)), text);
        }
    }

    #[test]
    fn shares_are_short_and_small_ones_are_not_rounded_to_zero() {
        let cases = [
            (0.2, "20 %"),
            (0.001, "0.1 %"),
            (0.0001, "0.01 %"),
            (0.0, "0 %"),
            (1e-9, "0.0000001 %"),
            (0.04, "4 %"),
            (1.0, "100 %"),
        ];
        for (share, text) in cases {
            assert_eq!(percent(share), text);
        }
        assert_eq!(percent(0.0083), "0.83 %");
    }

    #[test]
    fn only_words_that_a_shell_would_change_are_quoted() {
        for plain in ["/data/peer-1", "a=b", "größe.txt"] {
            assert_eq!(quoted(plain), plain);
        }
        for (word, expected) in [
            ("", "''"),
            ("my data", "'my data'"),
            ("$HOME", "'$HOME'"),
            ("~", "'~'"),
            ("it's", r"'it'\''s'"),
        ] {
            assert_eq!(quoted(word), expected);
        }
    }
}
