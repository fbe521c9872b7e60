//! Texts as editors save them give the clean text, or a refusal with its cause.

use std::io::{self, BufRead, Read};
use std::path::Path;

use pocketmesh_text::{Fault, Format, Items, Limit, Reader, clean, expand_home, read_file};

const LIMIT: Limit = Limit {
    bytes: 1024,
    of: "a note",
    remedy: "shorten it",
};

/// Yields one byte with each read, so that every character and CRLF is cut.
struct Trickle<'a>(&'a [u8]);

impl Read for Trickle<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        self.0.read(&mut buffer[..1])
    }
}

fn streamed(source: impl Read) -> Result<String, Fault> {
    io::read_to_string(Reader::new(source)).map_err(|error| Fault::within(&error).expect("a fault"))
}

/// The text of `bytes`, which must not depend on how they arrive.
fn text_of(bytes: &[u8]) -> Result<String, Fault> {
    let whole = clean(bytes);
    assert_eq!(streamed(bytes), whole);
    assert_eq!(streamed(Trickle(bytes)), whole);
    whole
}

fn utf16(text: &str, bytes_of: fn(u16) -> [u8; 2]) -> Vec<u8> {
    text.encode_utf16().flat_map(bytes_of).collect()
}

#[test]
fn every_mark_encoding_and_line_end_gives_the_clean_text() {
    let long = "café 🦀 by the river\n\n二 lines\n".repeat(900) + "no end";
    for text in ["", "a", "\nb\n", "a\n\n\n", "one…ਸਤ\n", &long] {
        for end in ["\n", "\r\n", "\r", "\r\r\n"] {
            let saved = text.replace('\n', end);
            let marked = format!("\u{feff}{saved}");
            let little = utf16(&marked, u16::to_le_bytes);
            let big = utf16(&marked, u16::to_be_bytes);
            for bytes in [saved.as_bytes(), marked.as_bytes(), &little, &big] {
                assert_eq!(text_of(bytes).as_deref(), Ok(text), "{end:?}");
            }
        }
    }
}

#[test]
fn the_marks_of_joined_files_are_dropped() {
    let joined = "\u{feff}a\r\n\u{feff}b\u{feff}c";
    assert_eq!(text_of(joined.as_bytes()).unwrap(), "a\nb\u{feff}c");
}

#[test]
fn what_needs_a_guess_is_refused_with_its_line() {
    let unmarked = utf16("日本語の文\n", u16::to_le_bytes);
    let not_utf8 = |line| Fault::NotUtf8 { line };
    for (bytes, fault) in [
        (&b"one\r\ntwo\rcaf\xe9 noir\n"[..], not_utf8(3)),
        (b"cut \xe2\x82", not_utf8(1)),
        (b"\xef\xbb", not_utf8(1)),
        (b"\xff", not_utf8(1)),
        (b"a\0\n\0", Fault::Nul { line: 1 }),
        (b"\0a\0\n", Fault::Nul { line: 1 }),
        (b"one\nt\0w\0o\0", Fault::Nul { line: 2 }),
        (b"a\0\0\0b\0\0\0", Fault::Nul { line: 1 }),
        (b"\xff\xfe\0\0a\0\0\0", Fault::Nul { line: 1 }),
        (b"\0\0\xfe\xff\0\0\0a", Fault::Nul { line: 1 }),
        (b"\xfe\xff\0a\xd8\x3e", Fault::BrokenUtf16 { line: 1 }),
        (b"\xff\xfea\0\n\0b", Fault::BrokenUtf16 { line: 2 }),
        (b"\xff\xfe\x3e\xd8a\0b\0", Fault::BrokenUtf16 { line: 1 }),
        (
            b"\xff\xfea\0\n\0two\r\nsix\r\n",
            Fault::BrokenUtf16 { line: 2 },
        ),
        (b"\xff\xfea\0\n\0two\nsix\n", Fault::BrokenUtf16 { line: 2 }),
        (&unmarked, not_utf8(1)),
    ] {
        assert_eq!(text_of(bytes), Err(fault));
        assert!(fault.to_string().contains("as UTF-8"), "{fault}");
    }
}

#[test]
fn packed_files_are_refused_by_name() {
    let tar = [&[b'a'; 257][..], b"ustar\0"].concat();
    let workbook = [&b"PK\x03\x04"[..], &[0; 26], b"[Content_Types].xml"].concat();
    for (bytes, name) in [
        (&b"\x1f\x8b\x08\0"[..], "gzip"),
        (b"\x28\xb5\x2f\xfd", "zstd"),
        (b"\xfd7zXZ\0", "xz"),
        (b"BZh91AY&SY", "bzip2"),
        (b"PK\x03\x04\x14\0", "zip archive"),
        (b"{\\rtf1\\ansi\n", "RTF"),
        (&workbook, "xlsx"),
        (&tar, "tar"),
    ] {
        let refusal = text_of(bytes).unwrap_err().to_string();
        assert!(refusal.contains(name), "{refusal}");
    }
}

#[test]
fn ordinary_text_and_binary_data_have_no_format() {
    let numbers: Vec<u8> = (0..200u16).flat_map(u16::to_le_bytes).collect();
    for bytes in [
        &b""[..],
        b"BZh is a word",
        b"PK,name\n",
        &[0; 600],
        &numbers,
    ] {
        assert_eq!(Format::of(bytes), None);
    }
}

#[test]
fn a_line_is_passed_on_before_more_is_read() {
    let mut source = b"hi\n".chain(&b"later"[..]);
    let mut line = String::new();
    Reader::new(&mut source).read_line(&mut line).unwrap();
    assert_eq!(line, "hi\n");
    assert_eq!(source.into_inner().1, b"later");
}

#[test]
fn a_text_above_its_limit_is_refused_and_never_cut() {
    let endless = read_file(Path::new("/dev/zero"), LIMIT).unwrap_err();
    assert_eq!(
        endless.to_string(),
        "cannot read /dev/zero: it is larger than 1 KiB, the limit for a note: shorten it"
    );
    let large = read_file(&std::env::current_exe().unwrap(), LIMIT).unwrap_err();
    assert!(large.to_string().contains("larger than 1 KiB"), "{large}");
    let missing = read_file(Path::new("no such file"), LIMIT).unwrap_err();
    assert!(missing.is_not_found());
}

#[test]
fn items_skip_blank_lines_and_keep_their_numbers() {
    let items = Items::new("x", &b"\r\n one\r \t\rtwo"[..], LIMIT).map(Result::unwrap);
    let items = Vec::from_iter(items.map(|item| (item.line, item.text)));
    assert_eq!(items, [(2, " one".into()), (4, "two".into())]);

    let longest = "é".repeat(512) + "\n";
    let mut items = Items::new("x", longest.as_bytes().chain(io::repeat(b'a')), LIMIT);
    assert_eq!(items.next().unwrap().unwrap().text.len(), 1024);
    let refusal = items.next().unwrap().unwrap_err().to_string();
    assert!(refusal.contains("line 2 is longer than 1 KiB"), "{refusal}");
}

#[test]
fn only_a_leading_tilde_is_the_home_folder() {
    let home = std::env::home_dir().unwrap();
    assert_eq!(expand_home("~"), home);
    assert_eq!(expand_home("~/a/b"), home.join("a/b"));
    for path in ["~a", "./~/a", "a/~", "/~"] {
        assert_eq!(expand_home(path), Path::new(path));
    }
}
