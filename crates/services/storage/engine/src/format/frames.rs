//! The compression of a pack.
//!
//! Its plain bytes are cut into *frames*, each of which is compressed alone. So extents address
//! plain bytes, and a reader needs only the frames that they touch.

use serde::{Deserialize, Serialize};
use std::{io, ops::Range};
use zstd::bulk::{Compressor, Decompressor};

/// The plain bytes of each frame but the last. It is part of the format.
pub const FRAME_BYTES: u32 = 128 << 10;
/// The default of zstd, and of restic.
pub const LEVEL: i32 = 3;

/// Where the frames of a compressed pack are.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Frames {
    pub plain_len: u32,
    /// The stored length of each frame. One that has its plain length is not compressed.
    lens: Vec<u32>,
}

/// Plain bytes of a pack, and the stored bytes that give them.
pub struct Span {
    pub plain: Range<u32>,
    pub stored: Range<u32>,
}

impl Span {
    fn is_raw(&self) -> bool {
        self.plain.len() == self.stored.len()
    }

    /// The least of it that gives its part of `wanted`.
    fn narrowed(self, wanted: &Range<u32>) -> Self {
        if !self.is_raw() {
            return self;
        }
        let plain = self.plain.start.max(wanted.start)..self.plain.end.min(wanted.end);
        let saved = self.plain.start - self.stored.start;
        Self {
            stored: plain.start - saved..plain.end - saved,
            plain,
        }
    }
}

impl Frames {
    /// Compresses a pack in place. `None` if that gains nothing, and the bytes are as they were.
    pub fn compress(bytes: &mut Vec<u8>) -> Option<Self> {
        let mut compressor = Compressor::new(LEVEL).ok()?;
        let plain_len = bytes.len();
        let mut packed = Vec::with_capacity(FRAME_BYTES as usize);
        let mut lens = Vec::new();
        let mut end = 0;
        for start in (0..plain_len).step_by(FRAME_BYTES as usize) {
            let frame = start..plain_len.min(start + FRAME_BYTES as usize);
            let len = match compressor.compress_to_buffer(&bytes[frame.clone()], &mut packed) {
                Ok(len) if len < frame.len() => {
                    bytes[end..end + len].copy_from_slice(&packed);
                    len
                }
                // It has grown, maybe beyond the buffer.
                _ => {
                    bytes.copy_within(frame.clone(), end);
                    frame.len()
                }
            };
            lens.push(len as u32);
            end += len;
        }
        bytes.truncate(end);
        (end < plain_len).then_some(Self {
            plain_len: plain_len as u32,
            lens,
        })
    }

    /// Whether they can be the frames of a pack of this stored length.
    pub fn fit(&self, stored_len: u32) -> bool {
        let mut frames = self.plain_ranges().zip(&self.lens);
        self.lens.len() == self.plain_len.div_ceil(FRAME_BYTES) as usize
            && frames.all(|(plain, &len)| (1..=plain.len()).contains(&(len as usize)))
            && self.lens.iter().sum::<u32>() == stored_len
    }

    fn plain_ranges(&self) -> impl Iterator<Item = Range<u32>> {
        let starts = (0..self.plain_len).step_by(FRAME_BYTES as usize);
        starts.map(|start| start..start + FRAME_BYTES.min(self.plain_len - start))
    }

    /// One for each frame.
    pub fn spans(&self) -> impl Iterator<Item = Span> {
        let mut end = 0;
        self.plain_ranges()
            .zip(&self.lens)
            .map(move |(plain, len)| {
                end += len;
                let stored = end - len..end;
                Span { plain, stored }
            })
    }

    fn covering(&self, wanted: &Range<u32>) -> impl Iterator<Item = Span> {
        self.spans()
            .filter(|span| span.plain.start < wanted.end && wanted.start < span.plain.end)
            .map(|span| span.narrowed(wanted))
    }

    /// The stored bytes that give these plain ones.
    pub fn locate(&self, wanted: &Range<u32>) -> Range<u32> {
        self.covering(wanted)
            .map(|span| span.stored)
            .reduce(|first, last| first.start..last.end)
            .unwrap_or_default()
    }

    /// Makes the wanted bytes of those that [`locate`](Self::locate) has named.
    pub fn decompress(&self, wanted: &Range<u32>, mut stored: &[u8]) -> io::Result<Vec<u8>> {
        let mut decompressor = Decompressor::new()?;
        let mut bytes = Vec::with_capacity(wanted.len());
        // No frame can unpack to more than this buffer, whatever it claims.
        let mut frame = Vec::with_capacity(FRAME_BYTES as usize);
        for span in self.covering(wanted) {
            let packed = stored.split_off(..span.stored.len());
            let packed = packed.ok_or(io::ErrorKind::UnexpectedEof)?;
            if span.is_raw() {
                bytes.extend_from_slice(packed);
                continue;
            }
            if decompressor.decompress_to_buffer(packed, &mut frame)? != span.plain.len() {
                return Err(io::ErrorKind::InvalidData.into());
            }
            let start = wanted.start.saturating_sub(span.plain.start);
            let end = wanted.end.min(span.plain.end) - span.plain.start;
            bytes.extend_from_slice(&frame[start as usize..end as usize]);
        }
        Ok(bytes)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_table_with_other_lengths_than_its_pack_does_not_fit() {
        let fit = |lens: &[u32]| {
            let plain_len = FRAME_BYTES + 10;
            let lens = lens.to_vec();
            Frames { plain_len, lens }.fit(30)
        };
        assert!(fit(&[20, 10]));
        for lens in [&[30][..], &[19, 11], &[20, 9], &[30, 0], &[u32::MAX, 31]] {
            assert!(!fit(lens), "{lens:?}");
        }
    }

    #[test]
    fn a_frame_that_unpacks_to_another_length_is_refused() {
        for len in [999, 1000, 1001, 10 << 20] {
            let packed = zstd::bulk::compress(&vec![0; len], LEVEL).unwrap();
            let frames = Frames {
                plain_len: 1000,
                lens: vec![packed.len() as u32],
            };
            assert_eq!(frames.decompress(&(0..9), &packed).is_ok(), len == 1000);
        }
    }
}
