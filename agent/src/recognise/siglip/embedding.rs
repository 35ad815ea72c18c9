//! A picture or a text as a vector.

use crate::recognise::onnx::floats;

/// How many numbers an embedding has.
pub const WIDTH: usize = 768;

/// A picture or a text as SigLIP describes it. Similar things point in similar directions.
#[derive(Clone, Debug, PartialEq)]
pub struct Embedding(Vec<f32>);

impl Embedding {
    /// `None` unless there are [`WIDTH`] finite values.
    pub fn new(values: &[f32]) -> Option<Self> {
        (values.len() == WIDTH && values.iter().all(|value| value.is_finite())).then(|| Self(values.into()))
    }

    /// The form in which a gallery stores it.
    pub fn to_bytes(&self) -> Vec<u8> {
        self.0.iter().flat_map(|value| value.to_le_bytes()).collect()
    }

    /// Reads what [`Self::to_bytes`] wrote.
    pub fn from_bytes(bytes: &[u8]) -> Option<Self> {
        Self::new(&floats(bytes))
    }

    /// This vector plus `factor` times the other.
    pub fn plus(&self, factor: f32, other: &Self) -> Self {
        Self(self.0.iter().zip(&other.0).map(|(a, b)| a + factor * b).collect())
    }

    /// The vector of length 1 in this direction.
    pub fn unit(self) -> Self {
        let length = self.dot(&self).sqrt().max(f32::EPSILON);
        Self(self.0.into_iter().map(|value| value / length).collect())
    }

    pub fn dot(&self, other: &Self) -> f32 {
        // Separate sums let the compiler use vectors.
        let mut sums = [0.0; 16];
        for (a, b) in self.0.as_chunks::<16>().0.iter().zip(other.0.as_chunks::<16>().0) {
            sums = std::array::from_fn(|at| sums[at] + a[at] * b[at]);
        }
        sums.iter().sum()
    }
}
