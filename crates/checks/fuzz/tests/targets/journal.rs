//! `journal`: reads a journal that was damaged by a crash, a bad disk or an attacker.

use crate::targets::noise;
use arbitrary::{Result, Unstructured};
use pocketmesh_ledger::journal::{Chain, End, HEADER_BYTES, Header, ReadError, Reader};
use pocketmesh_types::Hash;

const RECORDS_MAX: usize = 8;
const PAYLOAD_BYTES_MAX: usize = 80;
const DAMAGES_MAX: usize = 4;

fn header() -> Header {
    Header {
        context: Hash::of(b"a network"),
        genesis: Hash::of(b"random"),
        first_sequence: 7,
    }
}

/// Writes some records, damages the file in some places, and reads it.
pub fn run(bytes: &[u8]) {
    let mut rng = Unstructured::new(bytes);
    // When the input ends, the run continues with the choices made so far.
    let mut file = header().encode().to_vec();
    let mut records = Vec::new();
    let _ = write(&mut rng, &mut file, &mut records);
    let is_whole = damage(&mut rng, &mut file).is_ok_and(|count| count == 0);

    let piece = 1 + usize::from(bytes.first().copied().unwrap_or_default());
    let (found, end) = read(&file, usize::MAX);
    let (found_in_pieces, end_in_pieces) = read(&file, piece);
    assert_eq!(
        found, found_in_pieces,
        "records do not depend on how the file is read"
    );
    assert_eq!(
        end.is_ok(),
        end_in_pieces.is_ok(),
        "damage does not depend on how the file is read"
    );
    assert!(
        records.starts_with(&found),
        "only written records are read, in their order"
    );
    match end {
        Ok(end) => continue_after(end, &mut file, found),
        Err(error) => assert!(!is_whole, "an undamaged journal must be readable: {error}"),
    }
}

/// Writes records in batches until the input ends.
fn write(rng: &mut Unstructured<'_>, file: &mut Vec<u8>, records: &mut Vec<Vec<u8>>) -> Result<()> {
    let mut chain = Chain::new(&header());
    for _ in 0..rng.int_in_range(0..=RECORDS_MAX)? {
        let bytes = rng.int_in_range(0..=PAYLOAD_BYTES_MAX)?;
        let payload = vec![rng.arbitrary()?; bytes];
        chain.append(&payload, file).expect("it is short");
        records.push(payload);
        match rng.int_in_range(0..=3)? {
            0 => {}
            1 => chain.seal(file),
            _ => chain.mark_synced(),
        }
    }
    Ok(())
}

/// Damages the file. Returns in how many places.
fn damage(rng: &mut Unstructured<'_>, file: &mut Vec<u8>) -> Result<usize> {
    let count = rng.int_in_range(0..=DAMAGES_MAX)?;
    for _ in 0..count {
        let at = rng.int_in_range(0..=file.len())?;
        let end = file.len().min(at + usize::from(rng.arbitrary::<u8>()?));
        match rng.int_in_range(0..=5)? {
            0 => file.truncate(at),
            1 => file[at..end].fill(0),
            2 => drop(file.drain(at..end)),
            // Whole frames in the wrong place.
            3 => file.extend_from_within(at..end),
            4 => file.extend_from_slice(rng.bytes((end - at).min(rng.len()))?),
            _ => {
                if let Some(byte) = file.get_mut(at) {
                    *byte ^= 1 << rng.int_in_range(0..=7)?;
                }
            }
        }
    }
    Ok(count)
}

fn read(file: &[u8], piece: usize) -> (Vec<Vec<u8>>, std::result::Result<End, ReadError>) {
    let mut reader = Reader::new(header().context);
    let mut records = Vec::new();
    for piece in file.chunks(piece) {
        reader.feed(piece);
        loop {
            match reader.next() {
                Ok(Some(record)) => records.push(record.payload),
                Ok(None) => break,
                Err(error) => return (records, Err(error)),
            }
        }
    }
    (records, reader.finish())
}

/// A journal that was read can be extended, and then holds the old and the new records.
fn continue_after(end: End, file: &mut Vec<u8>, mut records: Vec<Vec<u8>>) {
    let End {
        mut chain,
        good_bytes,
        torn_bytes,
        ..
    } = end;
    assert_eq!(
        good_bytes + torn_bytes,
        file.len() as u64,
        "every byte is accounted for"
    );
    assert!(
        good_bytes >= HEADER_BYTES as u64,
        "the header is never cut off"
    );
    file.truncate(good_bytes as usize);
    records.push(b"new".to_vec());
    chain.append(b"new", file).expect("it is short");
    let (found, end) = read(file, usize::MAX);
    assert_eq!(found, records, "the journal continues after the cut");
    assert!(end.is_ok_and(|end| end.torn_bytes == 0));
}

/// Pseudo-random choices.
pub fn seeds() -> Vec<Vec<u8>> {
    (0..32).map(|number| noise(number, 4)).collect()
}
