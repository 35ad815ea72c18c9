//! Compressed results. A worker compresses a result once; servers store and pass on its bytes unchanged, and whoever
//! reads the result decompresses it.
//!
//! A compressed result is one zstd frame without a dictionary, whose header has the length of its content. So is an
//! inventory.

use std::cell::RefCell;

use bytes::Bytes;
use zstd::bulk::{Compressor, Decompressor};

use crate::limits::RESULT_BYTES_MAX;
use crate::v1::InventoryReply;

/// Longest JSON of an inventory, in bytes: about 200 000 items.
const INVENTORY_BYTES_MAX: usize = 64 << 20;

/// Shorter results are not compressed, in bytes: it would save too little.
pub const COMPRESS_FROM_BYTES: usize = 512;

/// zstd's fastest level that codes literals too. Results of `shelf` shrink by a factor of 4.6.
const LEVEL: i32 = 1;

thread_local! {
    // A new context for each result would cost about as much as the work itself.
    static COMPRESSOR: RefCell<Compressor<'static>> =
        RefCell::new(Compressor::new(LEVEL).expect("zstd has this level"));
    static DECOMPRESSOR: RefCell<Decompressor<'static>> = RefCell::default();
}

/// Compresses a result; `None` if it is short, or would not shrink by an eighth.
pub fn compress(result: &[u8]) -> Option<Bytes> {
    if result.len() < COMPRESS_FROM_BYTES {
        return None;
    }
    let frame = COMPRESSOR.with_borrow_mut(|zstd| zstd.compress(result)).ok()?;
    // The copy frees the unused room of `frame`.
    (frame.len() <= result.len() - result.len() / 8).then(|| Bytes::copy_from_slice(&frame))
}

/// The length of a compressed result's content, as its header says; `None` if the header has none, or one above
/// [`RESULT_BYTES_MAX`].
pub fn decompressed_len(frame: &[u8]) -> Option<usize> {
    let len = zstd::zstd_safe::get_frame_content_size(frame).ok()??;
    usize::try_from(len).ok().filter(|len| *len <= RESULT_BYTES_MAX)
}

/// Decompresses a result; `None` if the bytes are no compressed result. It never yields or allocates more than
/// [`RESULT_BYTES_MAX`] bytes.
pub fn decompress(frame: &[u8]) -> Option<Bytes> {
    let len = decompressed_len(frame)?;
    let result = DECOMPRESSOR.with_borrow_mut(|zstd| zstd.decompress(frame, len));
    result.ok().map(Bytes::from)
}

impl InventoryReply {
    /// The reply with this JSON; `None` if that is too long.
    pub fn of(json: &[u8]) -> Option<InventoryReply> {
        let compressed_json = zstd::bulk::compress(json, LEVEL).ok()?.into();
        (json.len() <= INVENTORY_BYTES_MAX).then_some(InventoryReply { compressed_json })
    }

    /// The JSON; `None` if it is damaged or too long.
    pub fn json(&self) -> Option<Bytes> {
        let len = zstd::zstd_safe::get_frame_content_size(&self.compressed_json).ok()??;
        let len = usize::try_from(len)
            .ok()
            .filter(|len| *len <= INVENTORY_BYTES_MAX)?;
        zstd::bulk::decompress(&self.compressed_json, len)
            .ok()
            .map(Bytes::from)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_result_comes_back_as_it_was() {
        for len in [COMPRESS_FROM_BYTES, RESULT_BYTES_MAX] {
            let result = b"pack".repeat(len / 4);
            let frame = compress(&result).unwrap();
            assert!(frame.len() < len / 8);
            assert_eq!(decompressed_len(&frame), Some(len));
            assert_eq!(decompress(&frame).unwrap(), result);
        }
    }

    #[test]
    fn short_and_random_results_stay_as_they_are() {
        assert_eq!(compress(&[7; COMPRESS_FROM_BYTES - 1]), None);
        let next = |state: &u64| Some(state.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1));
        let states = std::iter::successors(Some(1), next);
        let random: Vec<u8> = states.map(|state| (state >> 56) as u8).take(4_096).collect();
        assert_eq!(compress(&random), None);
    }

    #[test]
    fn what_is_damaged_or_yields_too_much_is_refused() {
        let frame = compress(&[7; RESULT_BYTES_MAX]).unwrap();
        let too_long = compress(&[7; RESULT_BYTES_MAX + 1]).unwrap();
        let mut compressor = Compressor::new(LEVEL).unwrap();
        compressor.include_contentsize(false).unwrap();
        let without_length = compressor.compress(&[7; 1_000]).unwrap();
        let twice = frame.repeat(2);
        let cut = &frame[..frame.len() - 1];
        for bad in [&too_long[..], &without_length, &twice, cut, b"{}", b""] {
            assert_eq!(decompress(bad), None, "{bad:?}");
        }
        assert!(decompress(&frame).is_some(), "the context survives errors");
    }
}
