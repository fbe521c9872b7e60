//! What a file is, judged by its first bytes and never by its name.

/// What the first bytes of a file say about it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    /// Nothing special: UTF-8 without a byte order mark, another 8-bit encoding, or binary data.
    Plain,
    /// UTF-8 after a byte order mark.
    MarkedUtf8,
    /// UTF-16 with a byte order mark, or without one if it begins in ASCII and is mostly so.
    Utf16(ByteOrder),
    /// UTF-32 with a byte order mark.
    Utf32,
    /// A format from which the text must be unpacked or exported first.
    Packed(Format),
}

/// The order of the two bytes of a unit of UTF-16.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ByteOrder {
    Little,
    Big,
}

/// A compressed, archived or formatted kind of file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Format {
    /// Completes "the file is …".
    pub name: &'static str,
    /// How to get the text out of it, as an imperative.
    pub remedy: &'static str,
}

const EXPORT: &str = "save it as CSV or plain text, in UTF-8";

/// The signature with which a format begins, its name, and its remedy.
#[rustfmt::skip]
const SIGNATURES: &[(&[u8], &str, &str)] = &[
    (b"\x1f\x8b\x08", "compressed with gzip", "unpack it with `gzip -d`"),
    (b"\x28\xb5\x2f\xfd", "compressed with zstd", "unpack it with `zstd -d`"),
    (b"\x50\x2a\x4d\x18", "compressed with zstd", "unpack it with `zstd -d`"),
    (b"\xfd7zXZ\0", "compressed with xz", "unpack it with `xz -d`"),
    (b"\x5d\0\0\x80\0", "compressed with lzma", "unpack it with `xz -d`"),
    (b"\x04\x22\x4d\x18", "compressed with lz4", "unpack it with `lz4 -d`"),
    (b"\x1f\x9d\x90", "compressed with compress", "unpack it with `gzip -d`"),
    (b"PK\x03\x04", "a zip archive", "unpack it with `unzip`"),
    (b"7z\xbc\xaf\x27\x1c", "a 7z archive", "unpack it with `7z x`"),
    (b"Rar!\x1a\x07", "a rar archive", "unpack it with `unrar x`"),
    (b"\xd0\xcf\x11\xe0", "an office document, such as xls", EXPORT),
    (b"PAR1\x15", "a Parquet table", EXPORT),
    (b"%PDF-1.", "a PDF document", EXPORT),
    (b"%PDF-2.", "a PDF document", EXPORT),
    (b"{\\rtf1", "an RTF document", EXPORT),
];

/// Names with which the zip archive of an office document begins.
const OFFICE_ENTRIES: &[&[u8]] = &[
    b"[Content_Types].xml",
    b"_rels/",
    b"docProps/",
    b"xl/",
    b"mimetype",
];

impl Kind {
    /// The number of bytes that [`Kind::of`] looks at.
    pub const HEAD_BYTES: usize = 512;

    /// Judges a file by its first [`Kind::HEAD_BYTES`], or by all of a shorter one.
    pub fn of(head: &[u8]) -> Self {
        let head = &head[..head.len().min(Self::HEAD_BYTES)];
        match head {
            [0xef, 0xbb, 0xbf, ..] => Self::MarkedUtf8,
            [0xff, 0xfe, 0, 0, ..] | [0, 0, 0xfe, 0xff, ..] => Self::Utf32,
            [0xff, 0xfe, ..] => Self::Utf16(ByteOrder::Little),
            [0xfe, 0xff, ..] => Self::Utf16(ByteOrder::Big),
            _ => Format::of(head)
                .map(Self::Packed)
                .or_else(|| ByteOrder::of_unmarked(head).map(Self::Utf16))
                .unwrap_or(Self::Plain),
        }
    }
}

impl Format {
    fn of(head: &[u8]) -> Option<Self> {
        let has = |at: usize, bytes: &[u8]| head.get(at..at + bytes.len()) == Some(bytes);
        let (name, remedy) = if has(0, b"BZh") && has(4, b"1AY&SY") {
            ("compressed with bzip2", "unpack it with `bzip2 -d`")
        } else if has(257, b"ustar\0") || has(257, b"ustar  \0") {
            ("a tar archive", "unpack it with `tar xf`")
        } else if has(0, b"PK\x03\x04") && OFFICE_ENTRIES.iter().any(|entry| has(30, entry)) {
            ("a zipped office document, such as xlsx", EXPORT)
        } else {
            let (_, name, remedy) = SIGNATURES.iter().find(|(start, ..)| has(0, start))?;
            (*name, *remedy)
        };
        Some(Self { name, remedy })
    }
}

impl ByteOrder {
    /// The whole units of UTF-16 in `bytes`.
    pub(crate) fn units(self, bytes: &[u8]) -> impl Iterator<Item = u16> {
        bytes.as_chunks().0.iter().map(move |pair| match self {
            Self::Little => u16::from_le_bytes(*pair),
            Self::Big => u16::from_be_bytes(*pair),
        })
    }

    /// No 8-bit text has NUL bytes. If most units are ASCII and none is a control character, only
    /// one reading is left. The first must be ASCII too, or UTF-16 was appended to 8-bit text.
    fn of_unmarked(head: &[u8]) -> Option<Self> {
        [Self::Little, Self::Big].into_iter().find(|order| {
            let ascii = order.units(head).filter(|unit| *unit < 0x80).count();
            let is_text = |unit| matches!(unit, 0x09 | 0x0a | 0x0d | 0x20..);
            let begins_in_ascii = order.units(head).next().is_some_and(|unit| unit < 0x80);
            begins_in_ascii && ascii > head.len() / 4 && order.units(head).all(is_text)
        })
    }
}
