//! Builds a program from a list of WASI calls on files, each with its expected result, and runs it.
//!
//! Descriptors are predictable, because a new one gets the lowest free number. Each call stores its
//! errno and one number (bytes moved, descriptor opened, position or size). All results are
//! compared at the end, so a failure names the call.

use crate::calls::wasi_call;
use crate::preview1::{FUNCTIONS, import};
use crate::rig::{ENGINE, load, task, wat};
use pocketmesh_sandbox::{Contents, Engine, Executed, Task};
use pocketmesh_types::Exit;

/// An errno, or success. The number is compared if there is one.
pub type Answer = Result<Option<u64>, u32>;

pub const FINE: Answer = Ok(None);
pub const BADF: Answer = Err(8);
pub const EXIST: Answer = Err(20);
pub const FAULT: Answer = Err(21);
pub const FBIG: Answer = Err(22);
pub const ILSEQ: Answer = Err(25);
pub const INVAL: Answer = Err(28);
pub const ISDIR: Answer = Err(31);
pub const MFILE: Answer = Err(33);
pub const NAMETOOLONG: Answer = Err(37);
pub const NOENT: Answer = Err(44);
pub const NOSPC: Answer = Err(51);
pub const NOTDIR: Answer = Err(54);
pub const NOTEMPTY: Answer = Err(55);
pub const NOTSUP: Answer = Err(58);
pub const PERM: Answer = Err(63);
pub const ROFS: Answer = Err(69);
pub const SPIPE: Answer = Err(70);

pub fn value(number: u64) -> Answer {
    Ok(Some(number))
}

pub const CREATE: u32 = 1;
pub const DIRECTORY: u32 = 2;
pub const EXCLUSIVE: u32 = 4;
pub const TRUNCATE: u32 = 8;

pub const READ: u64 = 1 << 1;
pub const WRITE: u64 = 1 << 6;
pub const APPEND: u32 = 1;

/// The directory that is open from the start.
pub const ROOT: u32 = 3;

// Addresses in the program's memory.
const VECTOR: usize = 16;
const NUMBER: usize = 32;
const STAT: usize = 64;
const ERRNOS: usize = 0x1000;
const NUMBERS: usize = 0x1_0000;
/// The buffer for reading, and for writing in bulk.
pub const BUFFER: usize = 0x10_0000;
pub const BUFFER_BYTES: usize = 0x10_0000;
const TEXT: usize = BUFFER + BUFFER_BYTES;
const PAGES: usize = 0x40;
const CALLS_MAX: usize = (NUMBERS - ERRNOS) / 4;

/// The program under construction.
#[derive(Default)]
pub struct Script {
    body: String,
    text: Vec<u8>,
    expected: Vec<(String, Answer)>,
}

impl Script {
    /// Adds instructions as they are.
    pub fn raw(&mut self, instructions: &str) {
        self.body.push_str(instructions);
        self.body.push('\n');
    }

    /// Adds a call, in the notation of [`wasi_call`]. Its number is the one that it stores at 32.
    pub fn call(&mut self, call: &str, answer: Answer) {
        self.call_at(call, NUMBER, answer);
    }

    /// Adds a call: its name and arguments as text. `number` is the address of the number that is
    /// compared.
    pub fn call_at(&mut self, call: &str, number: usize, answer: Answer) {
        let index = self.expected.len();
        assert!(index < CALLS_MAX, "a script has {CALLS_MAX} calls at most");
        let errno = ERRNOS + 4 * index;
        let kept = NUMBERS + 8 * index;
        let instruction = wasi_call(call);
        self.raw(&format!(
            "(i64.store (i32.const {NUMBER}) (i64.const 0))
             (i64.store (i32.const {number}) (i64.const 0))
             (i32.store (i32.const {errno}) {instruction})
             (i64.store (i32.const {kept}) (i64.load (i32.const {number})))"
        ));
        self.expected.push((call.to_owned(), answer));
    }

    /// Stores bytes in the program's memory. Returns pointer and length as two arguments.
    pub fn text(&mut self, bytes: impl AsRef<[u8]>) -> String {
        let at = TEXT + self.text.len();
        self.text.extend_from_slice(bytes.as_ref());
        format!("{at} {}", bytes.as_ref().len())
    }

    fn path(&mut self, name: &str, path: &str, answer: Answer) {
        let text = self.text(path);
        self.call(&format!("{name} {ROOT} {text}"), answer);
    }

    pub fn mkdir(&mut self, path: &str, answer: Answer) {
        self.path("path_create_directory", path, answer);
    }

    pub fn rmdir(&mut self, path: &str, answer: Answer) {
        self.path("path_remove_directory", path, answer);
    }

    pub fn unlink(&mut self, path: &str, answer: Answer) {
        self.path("path_unlink_file", path, answer);
    }

    pub fn rename(&mut self, from: &str, to: &str, answer: Answer) {
        let from = self.text(from);
        let to = self.text(to);
        let call = format!("path_rename {ROOT} {from} {ROOT} {to}");
        self.call(&call, answer);
    }

    /// Compares the size of a file.
    pub fn stat(&mut self, path: impl AsRef<[u8]>, answer: Answer) {
        self.stat_at(ROOT, path, 32, answer);
    }

    /// Compares a field of the file's stat: inode 8, file type 16, links 24, size 32, times 40, 48
    /// and 56.
    pub fn stat_at(&mut self, fd: u32, path: impl AsRef<[u8]>, field: usize, answer: Answer) {
        let path = self.text(path);
        let call = format!("path_filestat_get {fd} 1 {path} {STAT}");
        self.call_at(&call, STAT + field, answer);
    }

    /// Opens a path from `/` with all flags. The result is the descriptor.
    pub fn open(&mut self, path: &str, how: u32, rights: u64, answer: Answer) {
        self.open_at(ROOT, path, how, rights, 0, answer);
    }

    pub fn open_at(
        &mut self,
        fd: u32,
        path: &str,
        how: u32,
        rights: u64,
        flags: u32,
        answer: Answer,
    ) {
        let path = self.text(path);
        let call = format!("path_open {fd} 1 {path} {how} {rights} -1 {flags} {NUMBER}");
        self.call(&call, answer);
    }

    pub fn close(&mut self, fd: u32, answer: Answer) {
        self.call(&format!("fd_close {fd}"), answer);
    }

    /// Adds a call that moves the bytes of one buffer. `call` has the arguments before the list of
    /// buffers, and `offset` the one after it, if any.
    fn transfer(&mut self, call: &str, buffer: &str, offset: Option<u64>, answer: Answer) {
        let (pointer, length) = buffer.split_once(' ').expect("two arguments");
        self.raw(&format!(
            "(i32.store (i32.const {VECTOR}) (i32.const {pointer}))
             (i32.store (i32.const {}) (i32.const {length}))",
            VECTOR + 4
        ));
        let offset = offset.map(|at| at.to_string()).unwrap_or_default();
        self.call(&format!("{call} {VECTOR} 1 {offset} {NUMBER}"), answer);
    }

    /// Writes bytes. The result is their number.
    pub fn write(&mut self, fd: u32, bytes: impl AsRef<[u8]>, answer: Answer) {
        let bytes = self.text(bytes);
        self.transfer(&format!("fd_write {fd}"), &bytes, None, answer);
    }

    /// Writes this byte `len` times.
    pub fn write_bulk(&mut self, fd: u32, byte: u8, len: usize, answer: Answer) {
        self.raw(&format!(
            "(memory.fill (i32.const {BUFFER}) (i32.const {byte}) (i32.const {len}))"
        ));
        let buffer = format!("{BUFFER} {len}");
        self.transfer(&format!("fd_write {fd}"), &buffer, None, answer);
    }

    pub fn pwrite(&mut self, fd: u32, at: u64, bytes: impl AsRef<[u8]>, answer: Answer) {
        let bytes = self.text(bytes);
        self.transfer(&format!("fd_pwrite {fd}"), &bytes, Some(at), answer);
    }

    /// Reads, and copies the bytes to standard error.
    pub fn read(&mut self, fd: u32, len: usize, answer: Answer) {
        let buffer = format!("{BUFFER} {len}");
        self.transfer(&format!("fd_read {fd}"), &buffer, None, answer);
        self.show();
    }

    pub fn pread(&mut self, fd: u32, at: u64, len: usize, answer: Answer) {
        let buffer = format!("{BUFFER} {len}");
        self.transfer(&format!("fd_pread {fd}"), &buffer, Some(at), answer);
        self.show();
    }

    /// Lists a directory, and copies the entries to standard error.
    pub fn readdir(&mut self, fd: u32, len: usize, cookie: u64, answer: Answer) {
        let call = format!("fd_readdir {fd} {BUFFER} {len} {cookie} {NUMBER}");
        self.call(&call, answer);
        self.show();
    }

    /// Copies the buffer to standard error, as many bytes as the last call reported.
    fn show(&mut self) {
        self.raw(&format!(
            "(call $put (i32.const 2) (i32.const {BUFFER}) (i32.load (i32.const {NUMBER})))"
        ));
    }

    pub fn seek(&mut self, fd: u32, offset: i64, whence: u32, answer: Answer) {
        let call = format!("fd_seek {fd} {offset} {whence} {NUMBER}");
        self.call(&call, answer);
    }

    pub fn set_size(&mut self, fd: u32, size: u64, answer: Answer) {
        self.call(&format!("fd_filestat_set_size {fd} {size}"), answer);
    }

    /// The finished program.
    pub fn wasm(&self) -> Vec<u8> {
        let text: String = self
            .text
            .iter()
            .map(|byte| format!("\\{byte:02x}"))
            .collect();
        let calls = self.expected.len();
        let imports: String = FUNCTIONS.iter().map(import).collect();
        wat(&format!(
            r#"(module {imports}
                (memory (export "memory") {PAGES})
                (data (i32.const {TEXT}) "{text}")
                (func $put (param $fd i32) (param $at i32) (param $len i32)
                    (i32.store (i32.const {VECTOR}) (local.get $at))
                    (i32.store (i32.const {}) (local.get $len))
                    (drop (call $fd_write (local.get $fd) (i32.const {VECTOR}) (i32.const 1)
                        (i32.const 8))))
                (func (export "_start") (local $i i32) {}
                    (call $put (i32.const 1) (i32.const {ERRNOS}) (i32.const {}))
                    (call $put (i32.const 1) (i32.const {NUMBERS}) (i32.const {}))))"#,
            VECTOR + 4,
            self.body,
            4 * calls,
            8 * calls,
        ))
    }

    /// Runs the program and compares all results. In the returned execution, standard error
    /// contains the bytes that were read.
    pub fn run(&self) -> Executed {
        self.run_in(&ENGINE, task(), Contents::default())
    }

    pub fn run_with(&self, task: Task, contents: Contents) -> Executed {
        self.run_in(&ENGINE, task, contents)
    }

    pub fn run_in(&self, engine: &Engine, task: Task, contents: Contents) -> Executed {
        let run = engine
            .run(&load(engine, &self.wasm()), task, contents)
            .expect("an outcome");
        assert_eq!(run.outcome.exit, Exit::Code(0));
        self.compare(&run.written.stdout);
        run
    }

    fn compare(&self, stdout: &[u8]) {
        let (errnos, numbers) = stdout.split_at(4 * self.expected.len());
        let errnos = errnos.as_chunks().0.iter().copied().map(u32::from_le_bytes);
        let numbers = numbers
            .as_chunks()
            .0
            .iter()
            .map(|bytes| u64::from_le_bytes(*bytes));
        for (index, ((call, expected), (errno, number))) in
            self.expected.iter().zip(errnos.zip(numbers)).enumerate()
        {
            let answer = match (errno, expected) {
                (0, Ok(None)) => FINE,
                (0, _) => value(number),
                _ => Err(errno),
            };
            assert_eq!(
                &answer,
                expected,
                "call {index}: {call}\n{}",
                self.strings(call)
            );
        }
    }

    /// The texts that a call's arguments refer to.
    fn strings(&self, call: &str) -> String {
        let numbers: Vec<usize> = call
            .split(' ')
            .filter_map(|word| word.parse().ok())
            .collect();
        let texts = numbers.windows(2).filter_map(|pair| {
            let start = pair[0].checked_sub(TEXT)?;
            self.text.get(start..start + pair[1])
        });
        texts
            .map(|text| {
                format!(
                    "{:?} ",
                    String::from_utf8_lossy(&text[..text.len().min(80)])
                )
            })
            .collect()
    }
}

/// The names in a listing, except an incomplete last entry.
pub fn names(listing: &[u8]) -> Vec<String> {
    entries(listing)
        .into_iter()
        .map(|(name, _, _)| name)
        .collect()
}

/// Name, inode and file type of each entry in a listing, except an incomplete last one.
pub fn entries(mut listing: &[u8]) -> Vec<(String, u64, u8)> {
    let mut entries = Vec::new();
    while let Some((head, rest)) = listing.split_at_checked(24) {
        let len = u32::from_le_bytes(head[16..20].try_into().expect("4 bytes")) as usize;
        let Some((name, rest)) = rest.split_at_checked(len) else {
            break;
        };
        let ino = u64::from_le_bytes(head[8..16].try_into().expect("8 bytes"));
        entries.push((String::from_utf8_lossy(name).into_owned(), ino, head[20]));
        listing = rest;
    }
    entries
}
