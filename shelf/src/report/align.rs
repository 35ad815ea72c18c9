//! Compares two sequences, such as the products on a shelf and those in its plan. Start with [`align`].

/// Pairs of one element of each sequence, by their indexes. Both indexes grow from pair to pair.
pub type Pairs = Vec<(usize, usize)>;

/// Aligns two sequences of the lengths `first` and `second`. It pairs their elements in order, so that the total score
/// of the pairs is highest. If one element was moved, added or left out, the other elements are still paired.
///
/// `worth(i, j)` is the score of a pair; two elements with a score of 0 are never paired. Returns the total score and
/// the pairs.
pub fn align(first: usize, second: usize, worth: impl Fn(usize, usize) -> u32) -> (u32, Pairs) {
    let width = second + 1;
    // `most[i * width + j]` is the highest total score for aligning the first sequence from index `i` with the second
    // from index `j`.
    let mut max = vec![0; (first + 1) * width];
    for i in (0..first).rev() {
        for j in (0..second).rev() {
            let at = i * width + j;
            let unpaired = max[at + 1].max(max[at + width]);
            max[at] = match worth(i, j) {
                0 => unpaired,
                worth => unpaired.max(worth + max[at + width + 1]),
            };
        }
    }
    let mut pairs = Vec::new();
    let (mut i, mut j) = (0, 0);
    while i < first && j < second {
        let at = i * width + j;
        let worth = worth(i, j);
        if worth > 0 && max[at] == worth + max[at + width + 1] {
            pairs.push((i, j));
            (i, j) = (i + 1, j + 1);
        } else if max[at] == max[at + width] {
            i += 1;
        } else {
            j += 1;
        }
    }
    (max[0], pairs)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The pairs of equal letters in two words.
    fn pairs(first: &str, second: &str) -> Pairs {
        let [a, b] = [first, second].map(str::as_bytes);
        align(a.len(), b.len(), |i, j| u32::from(a[i] == b[j])).1
    }

    #[test]
    fn one_element_in_another_place_leaves_the_others_paired() {
        assert_eq!(pairs("abcde", "abcde"), [(0, 0), (1, 1), (2, 2), (3, 3), (4, 4)]);
        assert_eq!(pairs("bcdae", "abcde"), [(0, 1), (1, 2), (2, 3), (4, 4)]);
        assert_eq!(pairs("abxcde", "abcde"), [(0, 0), (1, 1), (3, 2), (4, 3), (5, 4)]);
        assert_eq!(pairs("aab", "aaab"), [(0, 0), (1, 1), (2, 3)]);
        assert_eq!(pairs("xyz", "abc"), []);
        assert_eq!(pairs("", "abc"), []);
    }

    #[test]
    fn the_pairs_that_are_worth_more_win() {
        // Of "ab" and "ba" only one letter can be paired.
        let worth = |b: u32| move |i: usize, j: usize| [[0, 1], [b, 0]][i][j];
        assert_eq!(align(2, 2, worth(3)), (3, vec![(1, 0)]));
        assert_eq!(align(2, 2, worth(0)), (1, vec![(0, 1)]));
    }
}
