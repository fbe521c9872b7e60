//! The test vectors of `specs/vectors`, as seeds.

/// The bytes of all vectors in a file. They are at the end of each line, in hexadecimal digits.
pub fn bytes_of(vectors: &str) -> impl Iterator<Item = Vec<u8>> {
    let lines = vectors.lines().filter(|line| !line.starts_with('#'));
    lines
        .filter_map(|line| line.split(' ').next_back())
        .map(|hex| {
            let digit = |digit: u8| {
                (digit as char)
                    .to_digit(16)
                    .expect("the vectors are in hexadecimal digits") as u8
            };
            hex.as_bytes()
                .as_chunks()
                .0
                .iter()
                .map(|&[high, low]| digit(high) << 4 | digit(low))
                .collect()
        })
}

/// The frames of the stream protocol of a service.
pub fn frames_of(service: &str) -> Vec<Vec<u8>> {
    let path = format!(
        "{}/../../../specs/vectors/{service}.txt",
        env!("CARGO_MANIFEST_DIR")
    );
    bytes_of(&std::fs::read_to_string(path).expect("each service has vectors")).collect()
}

/// Messages in their envelopes.
pub const MESSAGES: &str = include_str!("../../../../../specs/vectors/messages.txt");
/// Sealed statements.
pub const STATEMENTS: &str = include_str!("../../../../../specs/vectors/statements.txt");
/// Frames of the blob exchange.
pub const BLOBS: &str = include_str!("../../../../../specs/vectors/blobs.txt");
