//! Tells which packs on a photo look the same.

use super::descriptor::Descriptor;

/// A pack is compared closely with this many first packs of groups.
const SHORTLIST: usize = 4;

/// The packs of each group, as indexes. A group may have a single pack. `products` has the product of each pack that
/// its picture has settled. Two flavours can be very alike, so such packs never join a group of another product.
///
/// A pack joins the group whose first pack it is most alike, with a likeness of `same` at least. It is not compared with
/// later members: a chain of small steps would join different flavours. So pass the surest packs first.
pub fn of(packs: &[Descriptor], products: &[Option<&str>], same: f32) -> Vec<Vec<usize>> {
    let mut firsts: Vec<Descriptor> = Vec::new();
    // For each group, its packs and its product.
    let mut known: Vec<(Vec<usize>, Option<&str>)> = Vec::new();
    for (at, (pack, product)) in packs.iter().zip(products).enumerate() {
        let fits = |group: &usize| {
            known[*group]
                .1
                .zip(*product)
                .is_none_or(|(theirs, ours)| theirs == ours)
        };
        let near = pack.nearest(&firsts, SHORTLIST).into_iter().filter(fits);
        let alike = near.map(|group| (pack.likeness(&firsts[group]), group));
        let best = alike
            .filter(|(likeness, _)| *likeness >= same)
            .max_by(|a, b| a.0.total_cmp(&b.0));
        let group = best.map_or(firsts.len(), |(_, group)| group);
        if group == firsts.len() {
            firsts.push(pack.clone());
            known.push((Vec::new(), None));
        }
        known[group].0.push(at);
        known[group].1 = known[group].1.or(*product);
    }
    known.into_iter().map(|(packs, _)| packs).collect()
}

#[cfg(test)]
mod tests {
    use super::super::descriptor::tests::pack;
    use super::*;

    #[test]
    fn small_steps_do_not_chain_into_one_group() {
        // Each pack differs from the one before in one more row of eight.
        let packs = [0, 8, 16].map(|changed| pack(|cell| if cell < changed { 63 } else { cell }));
        assert_eq!(of(&packs, &[None; 3], 0.85), [vec![0, 1], vec![2]]);
    }

    #[test]
    fn packs_that_are_surely_different_products_stay_apart() {
        let packs = vec![pack(|cell| cell); 4];
        let products = [None, Some("mild"), Some("hot"), Some("hot")];
        assert_eq!(of(&packs, &products, 0.85), [[0, 1], [2, 3]]);
    }
}
