use super::variety::tests::appearance;
use super::*;
use crate::seen::Match;

/// Each is on a photo of its own, and given by its design, its shift within that, and its packs.
fn sightings<const N: usize>(all: [(usize, usize, u32); N]) -> Vec<Sighting> {
    let sighting = |(job, (design, shift, packs))| Sighting {
        place: Place {
            job,
            ..Place::default()
        },
        appearance: appearance(design, shift, 100),
        packs,
        ..Sighting::default()
    };
    (0..).zip(all).map(sighting).collect()
}

fn taught(sighting: &Sighting, sku: &str) -> TaughtCrop {
    TaughtCrop {
        place: sighting.place,
        sku: sku.into(),
        appearance: sighting.appearance.clone(),
    }
}

fn groups(all: &[Sighting], taught: &[TaughtCrop], marks: &[(Place, Mark)]) -> Vec<Vec<usize>> {
    let agenda = Agenda::new(&Vec::from_iter(all), taught, marks);
    agenda.groups.into_iter().map(|group| group.members).collect()
}

#[test]
fn the_largest_group_comes_first_and_leaves_when_it_is_answered() {
    let all = sightings([(1, 0, 4), (2, 0, 3), (2, 9, 2), (3, 0, 0)]);
    assert_eq!(groups(&all, &[], &[]), [vec![1, 2], vec![0]]);
    assert_eq!(groups(&all, &[taught(&all[1], "a")], &[]), [[0]]);
    assert_eq!(groups(&all, &[], &[(all[1].place, Mark::NotAPack)]), [[0]]);
    assert_eq!(
        groups(&all, &[], &[(all[1].place, Mark::Skip)]),
        [vec![0], vec![1, 2]]
    );
}

#[test]
fn an_unticked_pack_stays_with_all_that_may_be_like_it() {
    let all = sightings([(1, 0, 1), (1, 2, 1), (1, 18, 1), (1, 38, 1), (1, 40, 1)]);
    let (mild, unticked) = (
        taught(&all[0], "mild"),
        [(all[4].place, Mark::Not("mild".into()))],
    );
    assert_eq!(groups(&all, std::slice::from_ref(&mild), &unticked), [[2, 3, 4]]);
    assert_eq!(groups(&all, &[mild, taught(&all[4], "hot")], &unticked), [[2]]);
}

#[test]
fn siblings_with_other_candidates_and_packs_without_a_look_stay_apart() {
    let mut all = sightings([(1, 0, 1), (1, 50, 1), (2, 0, 1), (2, 0, 1)]);
    assert_eq!(groups(&all, &[], &[]).len(), 2);
    for (at, sku) in ["mild", "hot"].into_iter().enumerate() {
        all[at].candidates = vec![Match {
            sku: sku.into(),
            score: 0.7,
        }];
        all[at + 2].appearance.look = None;
    }
    assert_eq!(groups(&all, &[], &[]).len(), 4);
}

#[test]
fn a_sure_name_is_checked_in_its_products_grid_and_is_asked_about_if_it_was_wrong() {
    let mut all = sightings([(1, 0, 1), (2, 0, 1), (3, 0, 1)]);
    for (sighting, sku) in all.iter_mut().zip(["hot", "mild", "mild"]) {
        (sighting.candidates, sighting.is_sure) = (
            vec![Match {
                sku: sku.into(),
                score: 0.9,
            }],
            true,
        );
    }
    let before = Agenda::new(&Vec::from_iter(&all), &[], &[]);
    assert_eq!(
        (before.groups.len(), &before.products[0].samples),
        (0, &vec![1, 2])
    );
    let (taught, unticked) = (
        [taught(&all[1], "mild")],
        [(all[2].place, Mark::Not("mild".into()))],
    );
    let after = Agenda::new(&Vec::from_iter(&all), &taught, &unticked);
    assert_eq!(
        (&after.groups[0].members, after.groups[0].candidates.len()),
        (&vec![2], 0)
    );
    assert_eq!(
        Vec::from_iter(after.products.iter().map(|grid| grid.candidates[0])),
        ["hot"]
    );
}

fn like(sighting: &mut Sighting, sku: &str, score: f64) {
    sighting.candidates = vec![Match {
        sku: sku.into(),
        score,
    }];
}

#[test]
fn a_product_comes_before_groups_that_gain_less_however_many_they_are() {
    let mut all = sightings([(1, 0, 9), (2, 0, 2), (3, 0, 2), (4, 0, 2), (5, 0, 2)]);
    all[2..]
        .iter_mut()
        .for_each(|sighting| like(sighting, "hot", 0.6));
    let agenda = Agenda::new(&Vec::from_iter(&all), &[], &[]);
    assert_eq!((agenda.groups.len(), agenda.first_groups), (5, 1));
}

#[test]
fn a_group_that_probably_repeats_a_taught_product_waits() {
    let mut all = sightings([(1, 0, 4), (2, 0, 3), (3, 0, 1)]);
    like(&mut all[0], "hot", 0.6);
    assert_eq!(groups(&all, &[taught(&all[2], "mild")], &[]), [[0], [1]]);
    assert_eq!(groups(&all, &[taught(&all[2], "hot")], &[]), [[1], [0]]);
}
