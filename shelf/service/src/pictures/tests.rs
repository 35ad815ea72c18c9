use rebound_shelf::catalogue::Product;

use super::choice::{IN_SHARD_MAX, choose};
use super::*;

/// Designs below 64 are unrelated. Each step of `shift` takes 1/256 from the likeness within a design.
fn appearance(design: usize, shift: usize, quality: u8) -> Appearance {
    let byte = |at: usize| (255 * ((at & design).count_ones() % 2) as u8) ^ u8::from(at < shift);
    let look = Some(rebound_shelf::look::Look::new(1, std::array::from_fn(byte)));
    Appearance {
        look,
        quality,
        is_cut: false,
    }
}

fn lesson(visit: u64, sku: &str, left: i32, crop: Crop) -> Learnt {
    let pack = Confirmed {
        sku: sku.into(),
        job: visit,
        task: 0,
        uri: "file:///a.jpg".into(),
        area: [left, 0, 90, 90].into(),
    };
    let by = rebound_service::backend::Origin::internal("shops", "rep").by;
    Learnt::new(
        &by,
        visit,
        &visit.to_string(),
        sku,
        pack,
        crop,
        Appearance::default(),
    )
}

fn stored() -> Crop {
    Crop::Stored("digest".into())
}

fn teach(all: &mut Vec<Learnt>, new: &Learnt) {
    replace(all, &new.visit, &new.pack.sku, Some(new));
    choose(all);
}

#[test]
fn a_changed_answer_takes_its_picture_back_and_a_repeated_one_keeps_it() {
    let (other, first) = (lesson(1, "quark", 0, stored()), lesson(1, "kefir", 0, stored()));
    let mut all = vec![other.clone(), first.clone()];
    teach(
        &mut all,
        &lesson(1, "kefir", 0, Crop::Uncut("file:///a.jpg".into())),
    );
    assert_eq!(all, [other.clone(), first]);
    let moved = lesson(1, "kefir", 40, stored());
    teach(&mut all, &moved);
    assert_eq!(all, [other.clone(), moved]);
    replace(&mut all, "1", "kefir", None);
    assert_eq!(all, [other]);
}

#[test]
fn without_looks_the_newest_usable_pictures_of_a_product_stay() {
    let mut all = vec![lesson(0, "quark", 0, stored())];
    for visit in 1..=7 {
        let crop = if visit == 4 {
            Crop::Failed("gone".into())
        } else {
            stored()
        };
        teach(&mut all, &lesson(visit, "kefir", 0, crop));
    }
    let visits: Vec<u64> = all.iter().map(|one| one.at_us).collect();
    assert_eq!(visits, [0, 2, 3, 4, 5, 6, 7]);
    for visit in 10..20 {
        teach(&mut all, &lesson(visit, "kefir", 0, Crop::Uncut(String::new())));
    }
    let visits: Vec<u64> = all.iter().map(|one| one.at_us).collect();
    assert_eq!(visits, [0, 2, 3, 4, 5, 6, 7, 15, 16, 17, 18, 19]);
    for visit in 8..400 {
        teach(&mut all, &lesson(visit, &visit.to_string(), 0, stored()));
    }
    assert_eq!((all.len(), all[IN_SHARD_MAX - 1].at_us), (IN_SHARD_MAX, 399));
}

#[test]
fn learnt_pictures_get_the_room_that_pack_shots_leave() {
    let catalogue = Catalogue {
        products: vec![Product {
            sku: "kefir".into(),
            pictures: vec![String::new(); PICTURES_MAX - 1],
            ..Product::default()
        }],
        ..Catalogue::default()
    };
    let all = vec![
        lesson(1, "kefir", 0, stored()),
        lesson(2, "kefir", 0, stored()),
        lesson(3, "kefir", 0, Crop::Failed("gone".into())),
        lesson(4, "quark", 0, stored()),
    ];
    let mut judged = with_problems(&catalogue, all);
    judged.sort_by_key(|(one, _)| one.at_us);
    let problems: Vec<_> = judged.iter().map(|(_, problem)| problem.as_deref()).collect();
    assert_eq!(
        problems,
        [
            Some("the environment has 20000 pictures without it"),
            None,
            Some("gone"),
            Some("the catalogue lacks its product")
        ]
    );
}

#[test]
fn a_new_design_gets_in_once_it_is_cut_and_its_removal_brings_the_reserve_back() {
    let mut all = Vec::new();
    let crops = [
        (1, 0, 90),
        (2, 0, 80),
        (3, 0, 70),
        (4, 0, 60),
        (5, 0, 50),
        (1, 2, 40),
        (6, 0, 10),
    ];
    for (visit, (design, shift, quality)) in (0..).zip(crops) {
        let crop = if visit < 6 {
            stored()
        } else {
            Crop::Uncut(String::new())
        };
        let mut new = lesson(visit, "kefir", 0, crop);
        new.appearance = appearance(design, shift, quality);
        teach(&mut all, &new);
    }
    let reserve = |all: &mut Vec<Learnt>| {
        choose(all);
        Vec::from_iter(all.iter().filter(|one| one.is_reserve).map(|one| one.at_us))
    };
    assert_eq!(reserve(&mut all), [5], "a poorer twin pushes nothing out");
    all[6].crop = stored();
    assert_eq!(reserve(&mut all), [4, 5]);
    all.pop();
    assert_eq!(reserve(&mut all), [5]);

    all.extend((5..IN_SHARD_MAX as u64).map(|at| lesson(at, &at.to_string(), 0, stored())));
    assert!(
        reserve(&mut all).is_empty() && all[0].at_us == 0,
        "the reserve goes first"
    );
}

#[test]
fn strangers_are_all_used_and_take_no_room_in_the_documents_of_products() {
    let mut all = Vec::from_iter((0..50).map(|visit| lesson(visit, "", 0, stored())));
    choose(&mut all);
    assert!(all.iter().all(|one| ("40".."48").contains(&shard_of_id(&one.id))));
    let judged = with_problems(&Catalogue::default(), all);
    assert_eq!(judged.iter().filter(|(_, why)| why.is_none()).count(), 50);
}
