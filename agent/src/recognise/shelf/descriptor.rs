//! What a pack looks like, in numbers, and how alike two packs are. `agent/train/describer.py` trains for this comparison.

use std::sync::LazyLock;

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD_NO_PAD;
use xxhash_rust::xxh3::xxh3_64;

/// A picture is described by this many patches across and down.
const GRID: usize = 8;
const CELLS: usize = GRID * GRID;
/// Numbers in a patch and in a summary.
const PATCH: usize = 64;
const SUMMARY: usize = 192;
/// Greatest distance, in cells, between a patch and its match in the other picture.
const REACH: usize = 2;
/// The model's vectors have length 1. Their numbers are stored as bytes, times this.
const SCALE: f32 = 200.0;

/// The bits of a look.
const LOOK_BITS: usize = 512;

/// Bytes of a stored descriptor.
pub const BYTES: usize = 4 + SUMMARY + CELLS + CELLS * PATCH;

/// What a pack looks like.
#[derive(Clone, Debug, PartialEq)]
pub struct Descriptor {
    /// Width divided by height.
    pub aspect: f32,
    /// The whole picture in a few numbers, for a quick search.
    summary: [i8; SUMMARY],
    /// How much each patch tells about the product; the most telling one has 255.
    weights: [u8; CELLS],
    patches: Box<[[i8; PATCH]]>,
}

impl Descriptor {
    /// From the model's outputs; `None` if they have other sizes.
    pub fn new(aspect: f32, summary: &[f32], patches: &[f32], weights: &[f32]) -> Option<Self> {
        let byte = |value: &f32| ((value * SCALE).round() as i8).cast_unsigned();
        let max = weights.iter().copied().fold(f32::EPSILON, f32::max);
        let mut bytes = aspect.to_le_bytes().to_vec();
        bytes.extend(summary.iter().map(byte));
        bytes.extend(weights.iter().map(|weight| (weight / max * 255.0).round() as u8));
        bytes.extend(patches.iter().map(byte));
        Self::from_bytes(&bytes)
    }

    /// The same patches, each at the opposite place.
    pub fn reversed(&self) -> Self {
        let mut reversed = self.clone();
        reversed.weights.reverse();
        reversed.patches.reverse();
        reversed
    }

    /// The form in which a gallery stores it.
    pub fn to_bytes(&self) -> Vec<u8> {
        let mut bytes = self.aspect.to_le_bytes().to_vec();
        bytes.extend(self.summary.map(i8::cast_unsigned));
        bytes.extend(self.weights);
        bytes.extend(
            self.patches
                .as_flattened()
                .iter()
                .map(|value| value.cast_unsigned()),
        );
        bytes
    }

    /// Reads what [`Self::to_bytes`] wrote.
    pub fn from_bytes(bytes: &[u8]) -> Option<Self> {
        let (aspect, rest) = bytes.split_first_chunk().filter(|_| bytes.len() == BYTES)?;
        let (summary, rest) = rest.split_first_chunk()?;
        let (weights, rest) = rest.split_first_chunk()?;
        Some(Self {
            aspect: f32::from_le_bytes(*aspect),
            summary: summary.map(u8::cast_signed),
            weights: *weights,
            patches: rest
                .as_chunks()
                .0
                .iter()
                .map(|patch| patch.map(u8::cast_signed))
                .collect(),
        })
    }

    /// The look for a result, as `rebound_shelf::look` reads it. `tag` stands for the describer. Each bit says on which
    /// side of a fixed random plane the summary lies, so similar packs share most bits.
    pub fn look(&self, tag: u8) -> String {
        static PLANES: LazyLock<Vec<[i8; SUMMARY]>> = LazyLock::new(|| {
            let sign = |at: usize| (xxh3_64(&(at as u64).to_le_bytes()) & 2) as i8 - 1;
            (0..LOOK_BITS)
                .map(|plane| std::array::from_fn(|at| sign(plane * SUMMARY + at)))
                .collect()
        });
        let add = |byte: u8, plane| byte << 1 | u8::from(dot(&self.summary, plane) > 0);
        let bytes = PLANES.chunks(8).map(|planes| planes.iter().fold(0, add));
        BASE64_STANDARD_NO_PAD.encode([tag].into_iter().chain(bytes).collect::<Vec<_>>())
    }

    /// The positions of the `count` others whose summaries are nearest to this one's, the nearest first.
    pub fn nearest(&self, others: &[Descriptor], count: usize) -> Vec<usize> {
        let mut ranked = with_avx2(
            #[inline(always)]
            || {
                let mut ranked = Vec::with_capacity(others.len());
                for (at, other) in others.iter().enumerate() {
                    ranked.push((-dot(&self.summary, &other.summary), at));
                }
                ranked
            },
        );
        if count < ranked.len() {
            ranked.select_nth_unstable(count);
            ranked.truncate(count);
        }
        ranked.sort_unstable();
        ranked.into_iter().map(|(_, at)| at).collect()
    }

    /// How alike two packs are, at most about 1: the weighted mean, in both directions, of each patch's best match
    /// nearby. So a pack may be shifted, bent or partly hidden.
    pub fn likeness(&self, other: &Descriptor) -> f32 {
        let (ours, theirs) = with_avx2(
            #[inline(always)]
            || {
                let near = |at: usize| at.saturating_sub(REACH)..GRID.min(at + REACH + 1);
                let (mut ours, mut theirs) = ([i32::MIN; CELLS], [i32::MIN; CELLS]);
                for (cell, patch) in self.patches.iter().enumerate() {
                    for row in near(cell / GRID) {
                        for column in near(cell % GRID) {
                            let at = row * GRID + column;
                            let alike = dot(patch, &other.patches[at]);
                            ours[cell] = ours[cell].max(alike);
                            theirs[at] = theirs[at].max(alike);
                        }
                    }
                }
                (ours, theirs)
            },
        );
        (self.mean(ours) + other.mean(theirs)) / (2.0 * SCALE * SCALE)
    }

    fn mean(&self, values: [i32; CELLS]) -> f32 {
        let weights = self.weights.map(f32::from);
        let sum: f32 = weights
            .iter()
            .zip(values)
            .map(|(weight, value)| weight * value as f32)
            .sum();
        sum / weights.iter().sum::<f32>().max(1.0)
    }
}

#[inline(always)]
fn dot<const N: usize>(a: &[i8; N], b: &[i8; N]) -> i32 {
    // The sum cannot overflow. Checks for that would keep the compiler from using vectors.
    let mut sum = 0_i32;
    for at in 0..N {
        sum = sum.wrapping_add(i32::from(a[at]).wrapping_mul(i32::from(b[at])));
    }
    sum
}

/// Runs an inlined closure as code for AVX2, if the processor has that.
#[inline(always)]
fn with_avx2<T>(work: impl FnOnce() -> T) -> T {
    #[cfg(target_arch = "x86_64")]
    if std::is_x86_feature_detected!("avx2") {
        #[target_feature(enable = "avx2")]
        fn run<T>(work: impl FnOnce() -> T) -> T {
            work()
        }
        // SAFETY: the processor has AVX2.
        return unsafe { run(work) };
    }
    work()
}

#[cfg(test)]
pub(super) mod tests {
    use super::*;

    /// A pack whose patch in each cell is one of 64 unrelated ones. Packs with the same top left patch have the same
    /// summary.
    pub fn pack(patch_at: impl Fn(usize) -> usize) -> Descriptor {
        // Each vector spreads over four numbers, because one alone would not fit into a byte.
        let unit = |len: usize, which: usize| {
            let sign = move |at: usize| {
                if (at & (which % 4)).count_ones().is_multiple_of(2) {
                    0.5
                } else {
                    -0.5
                }
            };
            (0..len).map(move |at| if at / 4 == which / 4 { sign(at) } else { 0.0 })
        };
        let patches: Vec<f32> = (0..CELLS)
            .flat_map(|cell| unit(PATCH, patch_at(cell) % PATCH))
            .collect();
        let summary: Vec<f32> = unit(SUMMARY, patch_at(0) % PATCH).collect();
        Descriptor::new(0.5, &summary, &patches, &[1.0; CELLS]).unwrap()
    }

    #[test]
    fn a_shifted_pack_is_alike_and_one_with_its_halves_swapped_is_not() {
        let original = pack(|cell| cell);
        assert_eq!(original.likeness(&original), 1.0);
        // One row of eight has left the box on each side.
        assert_eq!(original.likeness(&pack(|cell| cell + GRID)), 0.875);
        assert_eq!(original.likeness(&pack(|cell| cell + CELLS / 2)), 0.0);
    }

    #[test]
    fn the_nearest_summaries_come_first() {
        let others = [pack(|_| 9), pack(|_| 5), pack(|_| 7)];
        assert_eq!(pack(|_| 7).nearest(&others, 1), [2]);
        assert_eq!(pack(|_| 5).nearest(&others, 9), [1, 0, 2]);
    }

    #[test]
    fn a_descriptor_survives_the_gallery_and_other_bytes_are_refused() {
        let bytes = pack(|cell| cell).to_bytes();
        assert_eq!(Descriptor::from_bytes(&bytes), Some(pack(|cell| cell)));
        assert_eq!(Descriptor::from_bytes(&bytes[1..]), None);
    }
}
