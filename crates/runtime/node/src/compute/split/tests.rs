//! What tasks read, for each way to split and each way to save a file.

use super::*;
use crate::compute::parts::InputReader;
use std::io::Read;

const TABLE: &str = "id,note\n1,\"two\n\n\"\"lines\"\"\"\n2,é\n3,5\" disk\n";

struct Rig {
    store: Store,
    _folder: tempfile::TempDir,
}

impl Rig {
    fn new() -> Self {
        let folder = tempfile::tempdir().expect("a folder");
        Self {
            store: Store::open(folder.path(), 1 << 30).expect("a store"),
            _folder: folder,
        }
    }

    fn source(&self, name: &str, bytes: &[u8]) -> Source {
        Source {
            name: name.into(),
            blob: self.store.put(bytes).expect("stored"),
            len: 0,
            files: Vec::new(),
        }
    }

    fn parts(&self, cut: &SplitInput) -> Vec<Vec<u8>> {
        let reader = InputReader::new(self.store.clone());
        let tasks: Vec<TaskIndex> = (0..cut.tasks).collect();
        // This compares each part with its hash.
        assert_eq!(
            reader.read(Hash::default(), cut.table, &tasks).problem,
            None
        );
        let read = |&task| {
            let mut part = Vec::new();
            let mut input = reader.open_input(cut.table, task).expect("it is here");
            input.read_to_end(&mut part).expect("read");
            part
        };
        let parts: Vec<_> = tasks.iter().map(read).collect();
        assert_eq!(parts.iter().map(Vec::len).max(), Some(cut.longest as usize));
        parts
    }
}

fn parts_of(files: &[&[u8]], how: Split, header: bool) -> Result<Vec<Vec<u8>>, String> {
    let rig = Rig::new();
    let sources: Vec<_> = files.iter().map(|file| rig.source("t", file)).collect();
    let cut = split(&rig.store, &sources, how, header).map_err(|error| error.to_string())?;
    Ok(rig.parts(&cut.input))
}

fn texts_of(file: impl AsRef<[u8]>, how: Split, header: bool) -> Vec<String> {
    let parts = parts_of(&[file.as_ref()], how, header).expect("parts");
    let text = |part| String::from_utf8(part).expect("UTF-8");
    parts.into_iter().map(text).collect()
}

fn notes_of(file: &[u8], how: Split, header: bool) -> String {
    let rig = Rig::new();
    let cut = split(&rig.store, &[rig.source("t", file)], how, header);
    cut.expect("parts").notes.concat()
}

/// The same text, as other programs save it.
fn saved(text: &str) -> Vec<Vec<u8>> {
    let windows = format!("\u{feff}{}", text.replace('\n', "\r\n"));
    let units = || windows.encode_utf16();
    vec![
        text.into(),
        text.trim_end().into(),
        format!("{text}\n\n").into(),
        text.replace('\n', "\r").into(),
        windows.clone().into(),
        units().flat_map(u16::to_le_bytes).collect(),
        units().flat_map(u16::to_be_bytes).collect(),
    ]
}

#[test]
fn lines_are_the_same_however_the_file_was_saved() {
    for file in saved("one\ntwö\n\nfour\nfive\n") {
        let in_twos = ["one\ntwö\n", "\nfour\n", "five\n"];
        assert_eq!(texts_of(&file, Split::Lines(2), false), in_twos);
        let alone = ["one\n", "twö\n", "four\n", "five\n"];
        assert_eq!(texts_of(&file, Split::Lines(1), false), alone);
    }
}

#[test]
fn records_stay_whole_with_every_separator() {
    for separator in [",", ";", "\t", "|", ":", " ", "\x1f"] {
        let table = TABLE.replace(',', separator);
        let parts = [
            "id,note\n1,\"two\n\n\"\"lines\"\"\"\n2,é\n",
            "id,note\n3,5\" disk\n",
        ];
        let parts = parts.map(|part| part.replace(',', separator));
        let mut files = saved(&table);
        files.push(format!("sep={separator}\r\n{table}").into());
        files.push(format!("\n{}", table.replace("é\n", "é\n \n\n")).into());
        for file in files {
            assert_eq!(texts_of(&file, Split::Records(2), true), parts, "{file:?}");
            assert_eq!(texts_of(&file, Split::Records(1), false).len(), 4);
        }
    }
}

#[test]
fn a_declared_separator_is_the_only_one() {
    let parts = texts_of("sep=:\n1:\"a\nb\"\n2,\"c\n3\n", Split::Records(1), false);
    assert_eq!(parts, ["1:\"a\nb\"\n", "2,\"c\n", "3\n"]);
}

#[test]
fn lines_cells_and_headers_may_be_longer_than_any_buffer() {
    for len in [(64 << 10) - 3, (64 << 10) - 1, 64 << 10, 300_000] {
        let long = "x".repeat(len);
        let lines = texts_of(format!("a\n{long}"), Split::Lines(1), false);
        assert!(lines == ["a\n".into(), format!("{long}\n")], "{len}");
        let first = format!("{long},\"b\nc\"\n\"{long}\n{long}\",1\n");
        let records = texts_of(format!("{first}2\n"), Split::Records(1), true);
        assert!(records == [first, format!("{long},\"b\nc\"\n2\n")], "{len}");
    }
}

#[test]
fn a_clean_file_is_not_copied_and_a_file_may_continue_anywhere() {
    let rig = Rig::new();
    let cut = |file: &[u8], at: usize| {
        let sources = [rig.source("t", &file[..at]), rig.source("", &file[at..])];
        let cut = split(&rig.store, &sources, Split::Records(2), false).expect("parts");
        let used = cut.input.sources.blobs().iter().map(|blob| blob.id);
        let is_copied = !used.eq(sources.map(|source| source.blob));
        (rig.parts(&cut.input), is_copied)
    };
    let (parts, is_copied) = cut(TABLE.as_bytes(), TABLE.find("2,").expect("a record"));
    assert!(!is_copied);
    for file in saved(TABLE) {
        for at in (1..file.len()).step_by(7) {
            assert_eq!(cut(&file, at).0, parts, "{file:?} at {at}");
        }
    }
}

#[test]
fn no_part_spans_two_files_and_each_has_its_own_header() {
    let files: [&[u8]; 4] = [b"h\na", b"", b"only\n", b"\xef\xbb\xbfi\r\nb\r\n"];
    let parts = parts_of(&files, Split::Records(2), true).expect("parts");
    assert_eq!(parts, [b"h\na\n", b"i\nb\n"]);
    assert_eq!(parts_of(&files, Split::File, false).expect("parts"), files);
}

#[test]
fn bytes_raw_lines_and_parts_that_a_client_formed_do_not_change() {
    for file in saved("a\n\nb\n") {
        for (how, header) in [
            (Split::Bytes(3), false),
            (Split::RawLines(1), false),
            (Split::Lines(2), true),
        ] {
            let parts = parts_of(&[&file], how, header).expect("parts");
            assert_eq!(parts.concat(), file, "{how:?}");
        }
    }
    let parts = texts_of("h\r\n\n\"b", Split::RawLines(1), true);
    assert_eq!(parts, ["h\r\n\n", "h\r\n\"b"]);
}

#[test]
fn bytes_are_cut_evenly() {
    let text: Vec<u8> = (0..600_000u32).map(|n| (n % 251) as u8).collect();
    for size in [10_000, PIECE_BYTES, PIECE_BYTES + 1, 599_999, usize::MAX] {
        let parts = parts_of(&[&text], Split::Bytes(size as u64), false).expect("parts");
        assert!(parts.iter().eq(text.chunks(size)), "{size}");
    }
}

#[test]
fn lines_in_an_unknown_encoding_are_refused() {
    let error = parts_of(&[b"a\r\n\ncaf\xe9"], Split::Lines(1), false).expect_err("a guess");
    assert!(error.contains("line 3 is not UTF-8"), "{error}");
}

#[test]
fn a_cell_that_is_quoted_in_another_way_is_never_cut() {
    for row in [
        "1, \"a\nb\"\n",
        "1,\"a \\\"b\\\"\nc\"\n",
        "1,\"a \\\"b\nc\"\n",
        "1§\"a\nb\"\n",
    ] {
        let table = format!("id,note\n{row}");
        let error = parts_of(&[table.as_bytes()], Split::Records(1), true).expect_err(row);
        assert!(error.contains("lines 2 and 3"), "{row}: {error}");
    }
}

#[test]
fn pieces_of_packed_files_get_a_note() {
    assert!(notes_of(b"\x1f\x8b\x08abc", Split::Bytes(2), false).contains("`gzip -d`"));
}

#[test]
fn a_refusal_names_the_file_the_cause_and_a_remedy() {
    let endless = vec![b'x'; pocketmesh_inputs::table::HEADER_BYTES_MAX + 1];
    let cases: [(&[u8], &str, &str); 6] = [
        (b"h\ncaf\xe9\n", "line 2 is not UTF-8", "raw-lines=N"),
        (b"\x1f\x8b\x08\0\n\n", "compressed with gzip", "`gzip -d`"),
        (
            b"h,i\n1\n2,\"a\nb\n",
            "in line 3 is not closed",
            "raw-lines=N",
        ),
        (
            b"h;i\n\"a\nsay \"b\" c\n",
            "in line 2 is not closed",
            "close it",
        ),
        (b"h\r\n\r\n", "only a header", "leave out --header"),
        (&endless, "larger than 1 MiB", "leave out --header"),
    ];
    for (file, cause, remedy) in cases {
        let error = parts_of(&[file], Split::Records(1), true).expect_err(cause);
        assert!(error.starts_with("cannot split t: "), "{error}");
        assert!(error.contains(cause) && error.contains(remedy), "{error}");
    }
}

#[test]
fn an_empty_input_is_refused() {
    let empty = Err(SplitError::Empty.to_string());
    for how in [Split::Lines(1), Split::Bytes(1), Split::File] {
        assert_eq!(parts_of(&[b""], how, false), empty);
    }
    assert_eq!(parts_of(&[b"\r\n\n"], Split::Lines(9), false), empty);
}
