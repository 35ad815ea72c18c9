//! A small head that tells siblings apart by the environment's own crops. Start with [`votes`].
//!
//! Siblings share most of their design, so the nearest crop is often one that only has the same light. A kernel ridge
//! regression on the nearest crops discounts what they all share. It is fitted for each pack, so teaching needs no training.

/// How many of the nearest crops it is fitted on.
pub const CROPS: usize = 16;
const RIDGE: f32 = 0.02;

/// Each crop's part in the pack; together about 1. `to_pack` has their likenesses to the pack, and `between` gives that of
/// two crops. `None`: these contradict each other.
pub fn votes(to_pack: &[f32], between: impl Fn(usize, usize) -> f32) -> Option<Vec<f32>> {
    // Solves (between + RIDGE) · votes = to_pack by Cholesky's method.
    let (mut lower, mut votes) = (Vec::<Vec<f32>>::new(), Vec::new());
    let dot = |a: &[f32], b: &[f32]| a.iter().zip(b).map(|(a, b)| a * b).sum::<f32>();
    for (at, likeness) in to_pack.iter().enumerate() {
        let mut row = Vec::new();
        for (other, above) in lower.iter().enumerate() {
            row.push((between(at, other) - dot(&row, above)) / above[other]);
        }
        let rest = between(at, at) + RIDGE - dot(&row, &row);
        row.push((rest > RIDGE / 2.0).then(|| rest.sqrt())?);
        votes.push((likeness - dot(&row, &votes)) / row[at]);
        lower.push(row);
    }
    for at in (0..votes.len()).rev() {
        let later: f32 = (at + 1..votes.len()).map(|row| lower[row][at] * votes[row]).sum();
        votes[at] = (votes[at] - later) / lower[at][at];
    }
    Some(votes)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_flavour_wins_although_a_sibling_in_the_same_light_is_nearer() {
        // Brand, flavour, and two kinds of light. The first two crops have the pack's flavour.
        let crops = [
            [1.0, 0.15, 0.4, -0.1],
            [1.0, 0.15, -0.1, 0.4],
            [1.0, -0.15, 0.3, 0.3],
        ];
        let likeness = |a: [f32; 4], b: [f32; 4]| (0..4).map(|at| a[at] * b[at]).sum::<f32>();
        let to_pack = crops.map(|crop| likeness(crop, [1.0, 0.15, 0.25, 0.25]));
        let votes = votes(&to_pack, |a, b| likeness(crops[a], crops[b])).unwrap();
        assert!(
            to_pack[2] > to_pack[0] && votes[0] + votes[1] > 2.0 * votes[2],
            "{to_pack:?} {votes:?}"
        );
    }
}
