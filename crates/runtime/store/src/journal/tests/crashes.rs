//! Simulates a crash before every file system call of the store, and again before every call of the
//! recovery.
//!
//! A workload of 500 operations runs once, on a file system that records each call. Then, for each
//! call, the test constructs what a crash at that moment could have left on the disk, in six
//! variants, and opens the result. It checks four things:
//!
//! 1. Every acknowledged record is there, in order.
//! 2. There is no record that was not appended.
//! 3. The accounts match exactly these records.
//! 4. If the recovery crashes too, the next one finds the same.

pub(super) mod credit;
mod memory;

use crate::journal::{
    FILE_NAME, Mark, OpenError, Recovered,
    checkpoint::{Checkpoints, Rotate},
    log::Log,
    open_in,
};
use credit::{Balance, ME, RecordGenerator, Summary, TestCondenser, balances, fold};
use memory::{Call, CrashMode, Image, Memory, MemoryFile, TestRng, after_crash};
use pocketmesh_io::atomic_file::{self, Access};
use pocketmesh_ledger::{Accounts, journal::Chain};
use pocketmesh_types::Hash;
use std::{
    collections::BTreeMap,
    ops::Range,
    path::{Path, PathBuf},
};

const OPERATIONS: usize = 500;
/// A small file beside the journal is replaced once in this many operations.
const REPLACED_EVERY: usize = 20;
/// The journal is closed and reopened once in this many operations.
const REOPENED_EVERY: usize = 170;
/// A checkpoint is taken with the first batch after this many operations.
const CHECKPOINT_EVERY: usize = 120;
const SMALL_FILE: &str = "anchors";

struct Opened {
    file: MemoryFile,
    chain: Chain,
    /// The checkpoint: the number of records that it replaces, and its contents.
    summary: Summary,
    payloads: Vec<Vec<u8>>,
    recovered: Recovered,
}

impl Opened {
    /// The number of records, including those that the checkpoint replaces.
    fn count(&self) -> usize {
        self.summary.count + self.payloads.len()
    }
}

fn open(files: &Memory) -> Result<Opened, OpenError> {
    let mut summary = Summary::default();
    let mut payloads = Vec::new();
    let (file, recovered, chain, _) = open_in(files, Path::new(""), context(), |_, payload| {
        if !summary.take(payload) {
            payloads.push(payload.to_vec());
        }
        Ok(())
    })?;
    Ok(Opened {
        file,
        chain,
        summary,
        payloads,
        recovered,
    })
}

fn context() -> Hash {
    Hash::of(b"a network")
}

/// The recorded workload, and what had to be on disk after each call.
struct WorkloadRun {
    calls: Vec<Call>,
    payloads: Vec<Vec<u8>>,
    /// Pairs (call, records): from this call on, up to that many records may be on disk
    /// (`written`), or must be (`acknowledged`).
    written: Vec<(usize, usize)>,
    acknowledged: Vec<(usize, usize)>,
    /// The same for the versions of the small file.
    replacing: Vec<(usize, usize)>,
    replaced: Vec<(usize, usize)>,
    /// The accounts after each record.
    balances: Vec<Vec<Balance>>,
}

fn up_to(marks: &[(usize, usize)], call: usize) -> usize {
    let reached = marks.iter().take_while(|(from, _)| *from <= call);
    reached.last().map_or(0, |(_, count)| *count)
}

fn workload() -> WorkloadRun {
    let files = Memory::default();
    let mut generator = RecordGenerator::new();
    let mut rng = TestRng(3);
    let opened = open(&files).unwrap();
    let mut log = Log::new(opened.file, opened.chain);
    let [mut written, mut acknowledged, mut replacing, mut replaced] = [const { Vec::new() }; 4];
    let mut payloads = Vec::new();
    let mut accounts = vec![balances(&generator.accounts)];
    let mut version = 0;
    let mut operation = 0;
    let mut batch = 0;
    let mut reopened = 0;
    let mut checkpoints = 0;
    while operation < OPERATIONS {
        operation += 1;
        if operation % REPLACED_EVERY == 0 {
            version += 1;
            replacing.push((files.calls_count() + 1, version));
            let bytes = version_bytes(version);
            let path = Path::new(SMALL_FILE);
            atomic_file::replace_in(&files, path, &bytes, Access::Everyone).unwrap();
            replaced.push((files.calls_count(), version));
            continue;
        }
        let payload = generator.next();
        log.add(&payload);
        payloads.push(payload);
        accounts.push(balances(&generator.accounts));
        batch += 1;
        if batch > rng.below(3) || operation == OPERATIONS - 1 {
            batch = 0;
            written.push((files.calls_count() + 1, payloads.len()));
            log.commit().unwrap();
            acknowledged.push((files.calls_count(), payloads.len()));
            if operation % REOPENED_EVERY > REOPENED_EVERY - 3 {
                log.seal().unwrap();
                let again = open(&files).unwrap();
                assert_eq!(again.payloads, payloads[again.summary.count..]);
                log = Log::new(again.file, again.chain);
                reopened += 1;
            }
            if operation / CHECKPOINT_EVERY > checkpoints {
                checkpoints += 1;
                let folder = PathBuf::new();
                let mut taken = Checkpoints {
                    files: files.clone(),
                    folder,
                    context: context(),
                    condense: TestCondenser,
                };
                let rotated = taken.rotate(log.chain()).unwrap().unwrap();
                log = Log::new(rotated.disk, rotated.chain);
            }
        }
    }
    log.seal().unwrap();
    assert!(reopened >= 2 && checkpoints >= 3);
    WorkloadRun {
        calls: files.calls(),
        payloads,
        written,
        acknowledged,
        replacing,
        replaced,
        balances: accounts,
    }
}

fn version_bytes(version: usize) -> Vec<u8> {
    vec![version as u8; 700 + version]
}

struct Checker<'a> {
    run: &'a WorkloadRun,
    points: usize,
    inner_points: usize,
    violations: Vec<String>,
    /// The accounts computed from a recovery, by the number of records that its checkpoint replaces
    /// and the total number.
    folded: BTreeMap<(usize, usize), Vec<Balance>>,
}

impl<'a> Checker<'a> {
    /// Crashes in every way at each of these calls.
    fn crashing_at(calls: Range<usize>, run: &'a WorkloadRun) -> Self {
        let mut checker = Self {
            run,
            points: 0,
            inner_points: 0,
            violations: Vec::new(),
            folded: BTreeMap::new(),
        };
        for call in calls {
            for mode in ways(call) {
                checker.crash_at(call, mode);
            }
        }
        checker
    }

    /// Opens what a crash at `call` leaves behind, crashes during that recovery, too, and opens
    /// again.
    fn crash_at(&mut self, call: usize, mode: CrashMode) {
        self.points += 1;
        let place = format!(
            "call {call} ({:?}), {mode:?}",
            self.run.calls.get(call).map(std::mem::discriminant)
        );
        let before = &self.run.calls[..call];
        // If only the process was killed, the system keeps its cache: unsynced data is readable,
        // but still not on the disk.
        let (image, files) = match mode {
            CrashMode::Kept => (Image::new(), Memory::after(before)),
            _ => {
                let image = after_crash(&Image::new(), before, mode);
                (image.clone(), Memory::of(&image))
            }
        };
        let begun = files.calls_count();
        let Some(first) = self.check(&files, call, &place) else {
            return;
        };
        let calls = files.calls();
        for inner in begun..=calls.len() {
            for mode in [CrashMode::Lost, CrashMode::Torn(call as u64 + 13)] {
                self.inner_points += 1;
                let again = Memory::of(&after_crash(&image, &calls[..inner], mode));
                let place = format!(
                    "{place}, then call {} of the recovery, {mode:?}",
                    inner - begun
                );
                let Some(second) = self.check(&again, call, &place) else {
                    continue;
                };
                if inner == calls.len() && second.count() != first.count() {
                    self.violation(
                        &place,
                        "the second recovery found other records than the first",
                    );
                }
            }
        }
        self.append_after(&files, first, &place);
    }

    fn violation(&mut self, place: &str, what: &str) {
        self.violations.push(format!("{place}: {what}"));
    }

    fn check(&mut self, files: &Memory, call: usize, place: &str) -> Option<Opened> {
        let opened = match open(files) {
            Ok(opened) => opened,
            Err(error) => {
                self.violation(place, &error.to_string());
                return None;
            }
        };
        let summary = opened.summary.count;
        let found = opened.count();
        let run = self.run;
        let least = up_to(&run.acknowledged, call);
        let most = up_to(&run.written, call);
        if found < least
            || found > most
            || opened.payloads[..] != run.payloads[summary..found.min(most)]
        {
            let what = format!("found {found} records, expected {least} to {most}");
            self.violation(place, &format!("{what}, or their contents differ"));
            return None;
        }
        let balances = self.folded.entry((summary, found)).or_insert_with(|| {
            let mut accounts = Accounts::new(ME);
            for payload in opened.summary.contents.iter().chain(&opened.payloads) {
                fold(&mut accounts, payload).unwrap();
            }
            assert!(accounts.books().are_balanced());
            balances(&accounts)
        });
        if *balances != run.balances[found] {
            self.violation(place, "the balances do not match the records");
        }
        self.check_small_file(files, call, place);
        Some(opened)
    }

    fn check_small_file(&mut self, files: &Memory, call: usize, place: &str) {
        let least = up_to(&self.run.replaced, call);
        let most = up_to(&self.run.replacing, call);
        let found = files.image().remove(Path::new(SMALL_FILE));
        let is_one = (least..=most).any(|version| match version {
            0 => found.is_none(),
            _ => found.as_ref() == Some(&version_bytes(version)),
        });
        if !is_one {
            self.violation(
                place,
                "the small file is neither the old nor the new version",
            );
        }
    }

    /// Checks that the journal can be appended to after the recovery.
    fn append_after(&mut self, files: &Memory, opened: Opened, place: &str) {
        let mut log = Log::new(opened.file, opened.chain);
        log.add(b"later");
        log.commit().unwrap();
        let synced = after_crash(&files.image(), &[], CrashMode::Lost);
        match open(&Memory::of(&synced)) {
            Ok(again)
                if again.payloads.last().is_some_and(|last| last == b"later")
                    && again.payloads.len() == opened.payloads.len() + 1
                    && again.summary == opened.summary => {}
            Ok(again) => self.violation(
                place,
                &format!("found {} records after appending one", again.payloads.len()),
            ),
            Err(error) => self.violation(place, &error.to_string()),
        }
    }
}

fn ways(call: usize) -> [CrashMode; 6] {
    let seed = call as u64;
    [
        CrashMode::Kept,
        CrashMode::Lost,
        CrashMode::NamesOnly,
        CrashMode::Torn(seed),
        CrashMode::Torn(seed + 7_919),
        CrashMode::CutShort(seed),
    ]
}

#[test]
fn a_crash_before_any_call_loses_nothing_that_was_acknowledged() {
    let run = workload();
    let Checker {
        points,
        inner_points,
        violations,
        folded,
        ..
    } = Checker::crashing_at(0..run.calls.len() + 1, &run);
    println!(
        "{OPERATIONS} operations, {} calls: {points} crashes, {inner_points} more during recovery, \
         {} different outcomes, {} violations",
        run.calls.len(),
        folded.len(),
        violations.len()
    );
    assert!(
        violations.is_empty(),
        "{} violations, the first: {:#?}",
        violations.len(),
        &violations[..violations.len().min(3)]
    );
    assert!(
        points >= 2_000 && inner_points >= points,
        "{points} and {inner_points}"
    );
}

/// Tests the checker itself: it must detect a store that skips one sync.
#[test]
fn the_checker_detects_a_missing_sync() {
    let mut run = workload();
    let is_sync = |at: &usize| matches!(run.calls[*at], Call::Sync(_));
    let at = (0..run.calls.len()).filter(is_sync).nth(40).unwrap();
    // Replace the sync by a call without effect.
    run.calls[at] = Call::SyncFolder;
    assert!(!Checker::crashing_at(at..at + 3, &run).violations.is_empty());
}

/// A small journal of payments that was closed in order, and its mark from before the seal.
fn small_journal() -> (Image, Vec<Vec<u8>>, Mark) {
    let files = Memory::default();
    let mut generator = RecordGenerator::new();
    let opened = open(&files).unwrap();
    let mut log = Log::new(opened.file, opened.chain);
    let payloads: Vec<Vec<u8>> = (0..6).map(|_| generator.next()).collect();
    for payload in &payloads {
        log.add(payload);
        log.commit().unwrap();
    }
    let marked = open(&Memory::of(&files.image())).unwrap().recovered;
    log.seal().unwrap();
    let mark = Mark {
        next_sequence: marked.next_sequence,
        chain: Some(marked.chain),
    };
    (files.image(), payloads, mark)
}

fn altered(image: &Image, change: impl FnOnce(&mut Vec<u8>)) -> Memory {
    let mut image = image.clone();
    change(image.get_mut(Path::new(FILE_NAME)).unwrap());
    Memory::of(&image)
}

/// Opens a journal as the daemon does, and compares it with its mark.
fn open_marked(files: &Memory, mark: Mark) -> Result<Vec<Vec<u8>>, String> {
    let opened = open(files).map_err(|error| error.to_string())?;
    mark.check(&opened.recovered)
        .map_err(|error| error.to_string())?;
    Ok(opened.payloads)
}

fn is_precise(message: &str) -> bool {
    [
        "journal record ",
        "the journal ends before record ",
        "not a journal",
        "the journal's header is damaged",
        "another network",
        "format version",
    ]
    .iter()
    .any(|known| message.contains(known))
}

#[test]
fn every_flipped_bit_is_detected_or_harmless() {
    let (image, payloads, mark) = small_journal();
    let len = image[Path::new(FILE_NAME)].len();
    let mut found = 0;
    let mut harmless = 0;
    for at in 0..len {
        for bit in 0..8 {
            match open_marked(&altered(&image, |bytes| bytes[at] ^= 1 << bit), mark) {
                Ok(read) => {
                    assert_eq!(
                        read, payloads,
                        "byte {at}, bit {bit}: the records changed and no error was reported"
                    );
                    harmless += 1;
                }
                Err(message) => {
                    assert!(is_precise(&message), "byte {at}, bit {bit}: {message}");
                    found += 1;
                }
            }
        }
    }
    println!("{len} bytes: {found} flipped bits detected, {harmless} harmless ones in the seal");
    assert_eq!(
        harmless,
        8 * 64,
        "only the seal may be damaged without an error"
    );
}

#[test]
fn every_truncation_is_detected_or_harmless() {
    let (image, payloads, mark) = small_journal();
    let len = image[Path::new(FILE_NAME)].len();
    for cut in 0..len {
        match open_marked(&altered(&image, |bytes| bytes.truncate(cut)), mark) {
            Ok(read) => {
                assert!(
                    read == payloads && cut >= len - 64,
                    "truncated at {cut}: {} records, and no error was reported",
                    read.len()
                )
            }
            Err(message) => assert!(is_precise(&message), "truncated at {cut}: {message}"),
        }
    }
}

#[test]
fn an_older_or_different_journal_is_detected() {
    let (image, _, mark) = small_journal();
    assert_eq!(Mark::decode(&mark.encode()), Some(mark));
    assert_eq!(Mark::decode(&mark.encode()[1..]), None);
    let other = open(&Memory::default()).unwrap().recovered;
    let message = mark.check(&other).unwrap_err().to_string();
    assert!(
        message.contains("the journal ends before record 0, but records up to 6 had been stored"),
        "{message}"
    );
    let recovered = open(&Memory::of(&image)).unwrap().recovered;
    let same_length = Recovered {
        next_sequence: mark.next_sequence,
        ..recovered
    };
    let message = mark.check(&same_length).unwrap_err().to_string();
    assert!(message.contains("but different ones"), "{message}");
    let mut without_chain = mark;
    without_chain.chain = None;
    assert_eq!(without_chain.check(&same_length), Ok(()));
}

#[test]
fn a_temporary_file_left_by_a_crash_is_recognised_by_its_name() {
    let files = Memory::default();
    let path = Path::new(SMALL_FILE);
    atomic_file::create_in(&files, path, b"first", Access::Owner).unwrap();
    atomic_file::replace_in(&files, path, b"second", Access::Owner).unwrap();
    let calls = files.calls();
    let mut left_over = 0;
    for call in 0..=calls.len() {
        for name in Memory::after(&calls[..call]).image().keys() {
            let is_left_over = atomic_file::is_left_over(name.file_name().unwrap(), SMALL_FILE);
            assert!(
                is_left_over != (name == path),
                "{name:?} before call {call}"
            );
            left_over += usize::from(is_left_over);
        }
    }
    assert!(
        left_over >= 6,
        "between creating and renaming each file: {left_over}"
    );
    for other in [
        "anchors",
        ".anchors",
        ".anchors.bak",
        ".other.0123456789abcdef-0",
        ".anchors.0123456789abcdef-x",
    ] {
        assert!(
            !atomic_file::is_left_over(other.as_ref(), SMALL_FILE),
            "{other}"
        );
    }
}
