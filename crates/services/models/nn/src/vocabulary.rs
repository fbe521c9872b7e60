//! Finds the number of a token. Every task pays for building this, so it copies no text.

/// Texts that are numbered from 0.
pub struct Vocabulary<'a> {
    texts: Vec<&'a str>,
    /// Hash and number, sorted by hash and text. Unlike in a hash table, texts with equal hashes
    /// cannot make this slow.
    index: Vec<(u32, u32)>,
}

impl<'a> Vocabulary<'a> {
    /// Of equal texts, [`Self::id`] finds the first.
    pub fn new(texts: Vec<&'a str>) -> Self {
        let mut index: Vec<_> = texts.iter().map(|text| hash(text)).zip(0..).collect();
        index.sort_unstable_by_key(|&(hash, _)| hash);
        for equal in index.chunk_by_mut(|a, b| a.0 == b.0) {
            equal.sort_unstable_by_key(|&(_, id)| (texts[id as usize], id));
        }
        Self { texts, index }
    }

    /// The number of a text.
    pub fn id(&self, text: &str) -> Option<u32> {
        let wanted = (hash(text), text);
        let at = self
            .index
            .partition_point(|&(hash, id)| (hash, self.texts[id as usize]) < wanted);
        let &(_, id) = self.index.get(at)?;
        (self.texts[id as usize] == text).then_some(id)
    }

    /// All texts, in the order of their numbers.
    pub fn texts(&self) -> &[&'a str] {
        &self.texts
    }
}

/// FNV-1a.
fn hash(text: &str) -> u32 {
    text.bytes().fold(0x811c_9dc5, |hash, byte| {
        (hash ^ u32::from(byte)).wrapping_mul(0x0100_0193)
    })
}
