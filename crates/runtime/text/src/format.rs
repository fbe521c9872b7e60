//! Formats from which a text must be unpacked or exported first. A file is judged by its first
//! bytes, and never by its name.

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

impl Format {
    /// The number of bytes that [`Format::of`] needs.
    pub const HEAD_BYTES: usize = 512;

    /// Judges a file by its first [`Format::HEAD_BYTES`], or by all of a shorter one.
    pub fn of(head: &[u8]) -> Option<Self> {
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
