//! A gap is a task: what is proposed for it, and what one answer does.

use super::store::{Visited, catalogue};
use crate::catalogue::Catalogue;
use crate::report::{Reason, Task, TaskKind};
use crate::visit::Verdict;

fn customer() -> Catalogue {
    catalogue().must_stock(&[("nut", 1, 0)]).prices(&[("nut", 249)])
}

fn likeliest(visited: &Visited) -> Option<(String, Reason)> {
    let proposal = visited.report().gaps.remove(0).proposals.into_iter().next()?;
    Some((proposal.sku, proposal.reasons[0]))
}

#[test]
fn the_tag_the_neighbours_the_plan_and_the_last_visit_say_what_belongs_there() {
    for (photo, wanted) in [
        ("corn _ corn ?", Some(("corn", Reason::Around))),
        ("corn _ ?", Some(("corn", Reason::Neighbour))),
        ("corn=99 _=2?? ?", Some(("nut", Reason::Price))),
        ("oat=99 _=? ?", Some(("nut", Reason::Brand))),
        ("oat=99 _=3?? ?", None),
    ] {
        assert_eq!(
            likeliest(&Visited::pictured(customer(), &[photo])),
            wanted.map(|(sku, reason)| (sku.into(), reason)),
            "{photo}"
        );
    }
    let photo = ["corn _=? rice ?"];
    let planned = Visited::pictured(catalogue().planned("corn wheat rice"), &photo);
    assert_eq!(likeliest(&planned), Some(("wheat".into(), Reason::Planogram)));
    let mut again = Visited::pictured(customer(), &photo);
    again.visit.last_rows = Visited::new(catalogue(), &["oat corn*2 bran*2 ?"])
        .report()
        .rows();
    assert_eq!(likeliest(&again), Some(("bran".into(), Reason::LastVisit)));
    let mut fewer = Visited::pictured(catalogue(), &["oat=99 _=3?? ?"]);
    fewer.visit.last_rows = vec![vec!["oat".into(); 2]];
    assert_eq!(likeliest(&fewer), Some(("oat".into(), Reason::Neighbour)));
}

#[test]
fn the_air_above_packs_is_no_task() {
    let mut visited = Visited::new(catalogue(), &["corn _ corn"]);
    assert_eq!(visited.report().gaps.len(), 1);
    let shelf = visited.shelves[0].as_mut().unwrap();
    let pack = shelf.facings[0].area;
    shelf.gaps[0].area = [pack.left, pack.top - 50, pack.right, pack.top + 5].into();
    assert_eq!(visited.report().gaps, []);
}

#[test]
fn one_answer_makes_a_product_out_of_stock_and_ends_its_question() {
    let mut visited = Visited::pictured(customer(), &["corn=99 _=2?? ?"]);
    let before = visited.report();
    let gap = &before.gaps[0];
    assert!(before.actions.is_empty() && before.questions.len() == 1 && before.asks(&gap.proposals[0].id));
    visited.answer(&gap.proposals[0].id, Verdict::NotPossible);
    let after = visited.report();
    assert_eq!(
        (
            after.stock().missing,
            after.questions.len(),
            after.has_open_gaps()
        ),
        (1, 0, false)
    );
    assert_eq!(
        (&after.actions[0].task, &after.actions[0].answer),
        (&Task::Refill, &after.gaps[0].answer)
    );
    visited.answer(&gap.id, Verdict::Wrong);
    assert_eq!(visited.report().stock(), before.stock());
}

#[test]
fn a_gap_is_a_task_among_unknown_packs_but_not_twice() {
    assert_eq!(
        Visited::pictured(customer(), &["?*4 _ ?*4"]).report().gaps.len(),
        1
    );
    let known = Visited::pictured(customer(), &["oat*3=199 _=249 corn ?*3"]).report();
    assert_eq!((known.actions.len(), known.gaps.len()), (1, 0));
}

fn asked(visited: &Visited) -> Vec<(TaskKind, String, Option<Verdict>)> {
    let report = visited.report();
    let all = report
        .asked()
        .map(|asked| (asked.kind, asked.sku.to_owned(), asked.answer));
    all.collect()
}

#[test]
fn a_competitors_gap_is_a_chance_and_no_duty() {
    let mut visited = Visited::new(catalogue(), &["corn _ corn"]);
    let report = visited.report();
    let gap = &report.gaps[0];
    assert_eq!(
        gap.text,
        "CORN has left a gap. Win it for one of ours if you can."
    );
    assert!(gap.competitor && !report.has_open_gaps() && asked(&visited).is_empty());
    visited.answer(&gap.id, Verdict::Done);
    assert_eq!(
        asked(&visited),
        [(TaskKind::WinSpace, String::new(), Some(Verdict::Done))]
    );

    let mut unmarked = catalogue();
    unmarked
        .products
        .iter_mut()
        .for_each(|product| product.own = false);
    for catalogue in [unmarked, catalogue().must_stock(&[("corn", 1, 0)])] {
        assert!(Visited::new(catalogue, &["corn _ corn"]).report().has_open_gaps());
    }
}

#[test]
fn an_answer_at_a_gap_counts_for_any_product_and_outlasts_the_gap() {
    let mut visited = Visited::new(catalogue(), &["oat _ oat"]);
    let gap = visited.report().gaps.remove(0);
    assert_eq!(asked(&visited), [(TaskKind::Gap, String::new(), None)]);
    visited.answer(&gap.proposals[0].id, Verdict::Done);
    // She corrects herself, with a product that she has searched for.
    visited.answer(&format!("{}:mint", gap.id), Verdict::NotPossible);
    let expected = [(TaskKind::Gap, "mint".to_owned(), Some(Verdict::NotPossible))];
    assert_eq!(asked(&visited), expected);
    assert_eq!(visited.report().product("mint").unwrap().name, "MINT");
    visited.shelves[0].as_mut().unwrap().gaps.clear();
    assert_eq!(asked(&visited), expected);
}

#[test]
fn only_the_open_product_widens_the_score() {
    let customer = catalogue().must_stock(&[("oat", 1, 0), ("bran", 1, 0), ("corn", 1, 0), ("nut", 1, 0)]);
    let mut visited = Visited::pictured(customer, &["oat bran corn ?"]);
    let before = visited.report();
    assert_eq!(
        (before.figures.perfect_store, before.score_range()),
        (None, Some([0.75, 1.0]))
    );
    visited.answer(&before.questions[0].id, Verdict::No);
    assert_eq!(visited.report().score_range(), Some([0.75, 0.75]));
}
