//! Invents text that looks like results of the recogniser `shelf`, and is as hard to compress. The agents of a
//! benchmark cut their answers from it.

use std::fmt::Write as _;

use bytes::Bytes;
use rand::rngs::SmallRng;
use rand::{RngExt as _, SeedableRng as _};
use rebound_proto::compression::compress;

/// Length of the text, in bytes. It is long enough that results which are stored together hardly ever overlap.
const TEXT_BYTES: usize = 4 * 1024 * 1024;
/// Number of pieces of the text on which [`compression_ratio`] is measured.
const SAMPLES: usize = 64;

/// Invented results one after another, the same in each run.
pub fn text() -> Bytes {
    let (mut text, mut random) = (String::new(), SmallRng::seed_from_u64(1));
    while text.len() < TEXT_BYTES {
        result(&mut text, |below| random.random_range(0..below)).expect("a string takes any text");
    }
    text.into()
}

/// The length of results of `bytes` bytes that are cut from `text`, divided by their length after compression.
pub fn compression_ratio(text: &[u8], bytes: usize) -> f64 {
    let pieces = text.chunks_exact(bytes).take(SAMPLES);
    let compressed: usize = pieces
        .map(|piece| compress(piece).map_or(bytes, |frame| frame.len()))
        .sum();
    (SAMPLES * bytes) as f64 / compressed as f64
}

/// Writes the packs and words of one photo. `draw` returns a random number below its argument.
fn result(out: &mut String, mut draw: impl FnMut(u32) -> u32) -> std::fmt::Result {
    out.push_str(r#"{"kind":"objects","objects":["#);
    for _ in 0..30 {
        let (left, top) = (draw(1_000), draw(1_700));
        let (right, bottom) = (left + draw(200), top + draw(250));
        write!(out, r#"{{"box":[{left},{top},{right},{bottom}],"candidates":["#)?;
        for rank in 0..3 + draw(3) {
            let score = if rank == 0 { 500 + draw(500) } else { 1 + draw(99) };
            let sku = 120_000 + draw(83) * 937;
            write!(out, r#"{{"score":0.{score:03},"sku":"{sku}"}},"#)?;
        }
        out.pop();
        let (confidence, group) = (50 + draw(40), draw(12));
        write!(
            out,
            r#"],"class":"product","confidence":0.{confidence},"group":{group}}},"#
        )?;
    }
    out.pop();
    out.push_str(r#"],"words":["#);
    for _ in 0..18 {
        let (left, top) = (draw(1_000), draw(1_700));
        let (right, bottom) = (left + draw(100), top + draw(40));
        // Words are a little askew.
        let [a, b, c, d] = [top, right, left, bottom].map(|edge| edge + draw(9));
        let corners = format!("[{left},{top}],[{right},{a}],[{b},{bottom}],[{c},{d}]");
        let (confidence, euros, cents) = (7_000 + draw(3_000), 1 + draw(3), draw(100));
        write!(
            out,
            r#"{{"box":[{corners}],"confidence":0.{confidence},"text":"{euros} {cents:02}"}},"#
        )?;
    }
    out.pop();
    out.push_str("]}");
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Results of `shelf` on real photos shrink by a factor of 3.8 to 4.9, and of 4.6 on average.
    #[test]
    fn the_text_is_as_hard_to_compress_as_real_results() {
        let ratio = compression_ratio(&text(), 8_192);
        assert!((4.3..4.9).contains(&ratio), "{ratio}");
    }
}
