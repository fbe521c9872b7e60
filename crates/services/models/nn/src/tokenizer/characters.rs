//! SentencePiece's table of replacements, which normalises a text.
//!
//! The reader of `tokenizers` copies the table, and panics on a damaged one.

use unicode_segmentation::UnicodeSegmentation;

/// Twice the longest of Unicode's decompositions.
const REPLACEMENT_BYTES_MAX: usize = 66;
/// `tokenizers` replaces a longer grapheme character by character.
const GRAPHEME_BYTES_MAX: usize = 5;

pub(super) struct Characters<'a> {
    /// A double array (Aoe, 1989), whose values are places in `replacements`.
    trie: &'a [[u8; 4]],
    /// Each ends with a NUL.
    replacements: &'a [u8],
}

impl<'a> Characters<'a> {
    pub fn parse(bytes: &'a [u8]) -> Option<Self> {
        let (len, rest) = bytes.split_first_chunk()?;
        let (trie, replacements) = rest.split_at_checked(u32::from_le_bytes(*len) as usize)?;
        Some(Self {
            trie: trie.as_chunks().0,
            replacements,
        })
    }

    pub fn normalise(&self, text: &str) -> String {
        let mut normal = String::new();
        for grapheme in text.graphemes(true) {
            match self
                .replacement(grapheme)
                .filter(|_| grapheme.len() <= GRAPHEME_BYTES_MAX)
            {
                Some(replacement) => normal += replacement,
                None => normal.extend(
                    grapheme
                        .split_inclusive(|_| true)
                        .map(|it| self.replacement(it).unwrap_or(it)),
                ),
            }
        }
        normal
    }

    /// That of the shortest beginning which has one.
    fn replacement(&self, text: &str) -> Option<&'a str> {
        const IS_VALUE: u32 = 1 << 31;
        const HAS_VALUE: u32 = 1 << 8;
        let unit = |at: u32| self.trie.get(at as usize).copied().map(u32::from_le_bytes);
        let children = |at: u32, node: u32| at ^ node >> 10 << (node >> 6 & 8);
        let mut base = children(0, unit(0)?);
        for byte in text.bytes().map(u32::from).take_while(|&byte| byte > 0) {
            let node = unit(base ^ byte).filter(|node| node & (IS_VALUE | 0xff) == byte)?;
            base = children(base ^ byte, node);
            if node & HAS_VALUE != 0 {
                let rest = self
                    .replacements
                    .get((unit(base)? & !IS_VALUE) as usize..)?;
                let len = rest
                    .iter()
                    .take(REPLACEMENT_BYTES_MAX)
                    .position(|&byte| byte == 0)?;
                return str::from_utf8(&rest[..len]).ok();
            }
        }
        None
    }
}
