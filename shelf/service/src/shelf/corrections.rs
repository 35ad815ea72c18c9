//! The calls that make, approve and undo corrections. Each is safe to repeat.

use rebound_core::state::visits::{ASKED, VisitRef};
use rebound_core::version::{SUPERVISION, WHOLE_SHELF};
use rebound_proto::v1;
use rebound_service::authz::{OPERATE, allow};
use rebound_service::documents::missing;
use rebound_service::{ApiError, CallContext, ErrorCode};
use rebound_shelf::correction::{Correction, Label, Overruled};
use rebound_shelf::visit::Answer;

use crate::answers::{Said, read_list};
use crate::lessons::{author_key, author_key_in, of_author};
use crate::pictures::Learnt;
use crate::service::ShelfService;
use crate::teacher::Teacher;

mod answered;
mod draft;
mod lists;

pub(super) use answered::{check_answer, correction_of, follow_answer, picture_of};
pub(super) use lists::{corrections, visit_packs};

/// Maximum number of corrections of a visit, and of places in all of them.
const OF_VISIT_MAX: usize = 200;
const PLACES_MAX: usize = 5_000;
/// Longest id of a correction, in bytes.
const ID_BYTES_MAX: usize = 64;

pub(super) async fn correct(
    service: &ShelfService,
    call: &CallContext,
    request: v1::CorrectRequest,
) -> Result<v1::Correction, ApiError> {
    let (documents, environment, by) = (&service.documents, call.environment(), call.caller());
    let view = service
        .visit(call, request.timeout_us, VisitRef::Id(request.visit.clone()))
        .await?;
    let visit = &view.row.id;
    let mut new = draft::checked(request, &by.actor, view.now.0)?;
    let needed = if new.label == Label::OtherCategory {
        WHOLE_SHELF
    } else {
        SUPERVISION
    };
    if view.cluster_version < needed {
        let why = format!("such corrections need cluster version {needed}; finalize the upgrade");
        return Err(ApiError::invalid("version", why));
    }
    let listed = service
        .reports
        .packs(environment, visit)
        .await?
        .ok_or_else(too_old)?;
    // A product may have been added to the catalogue for this very correction.
    let is_new_product = new.label == Label::Product && listed.index.catalogue().product(&new.sku).is_none();
    if is_new_product {
        let newest = service.catalogues.index(environment, view.catalogue()).await?;
        if newest.catalogue().product(&new.sku).is_none() {
            return Err(ApiError::invalid("sku", "is not a product of the catalogue"));
        }
        if !view.row.state.is_finished() {
            return Err(ApiError::invalid(
                "sku",
                "is newer than the visit's report; finish the visit first",
            ));
        }
    }
    let (_, said) = read_list(documents, environment, ASKED, visit).await?;
    if let Some(same) = said.corrections.iter().find(|one| one.id == new.id) {
        new = same.clone();
    } else {
        draft::complete(&mut new, &listed, documents, environment).await?;
        new.approved_by = allow(OPERATE, call).is_ok().then(|| by.actor.clone());
    }
    service
        .reports
        .renew_catalogue(environment, &view, is_new_product)
        .await?;

    let mut teacher = Teacher::in_visit(service, &by, visit).await?;
    let said = &mut teacher.plan.said;
    check_room(said, &new)?;
    check_rank(call, said, &new)?;
    let mut learnt = Vec::new();
    if said
        .answers
        .iter()
        .any(|one| one.confirmed.is_some() && new.overrules(one))
    {
        learnt = service.pictures.all_learnt(environment).await?;
    }
    let last_job = view.jobs.last().map(|job| job.id.0);
    add(said, &new, &learnt, last_job);
    let overruled = said
        .corrections
        .iter()
        .flat_map(|correction| &correction.overruled);
    let packs = overruled.flat_map(|earlier| &earlier.answer.confirmed);
    teacher
        .plan
        .confirmed
        .extend(packs.map(|pack| (pack.sku.clone(), None)));
    teacher.plan.known = other_lessons(said, &new.id);
    teacher.commit().await?;
    service.reports.revise_soon(environment, visit).await;
    Ok(lists::correction(&new, &service.people(environment)))
}

pub(super) async fn approve_correction(
    service: &ShelfService,
    call: &CallContext,
    request: v1::CorrectionRequest,
) -> Result<v1::Correction, ApiError> {
    let (by, id) = (call.caller(), request.id);
    let view = service
        .visit(call, request.timeout_us, VisitRef::Id(request.visit))
        .await?;
    if view.row.record.archived {
        return Err(too_old());
    }
    let mut teacher = Teacher::in_visit(service, &by, &view.row.id).await?;
    let correction = teacher
        .plan
        .said
        .corrections
        .iter_mut()
        .find(|correction| correction.id == id);
    let correction =
        correction.ok_or_else(|| missing(format!("such correction of visit {}", view.row.id)))?;
    correction.approved_by.get_or_insert(by.actor);
    let approved = lists::correction(correction, &service.people(call.environment()));
    teacher.plan.known = other_lessons(&teacher.plan.said, &id);
    teacher.commit().await?;
    Ok(approved)
}

pub(super) async fn undo_correction(
    service: &ShelfService,
    call: &CallContext,
    request: v1::CorrectionRequest,
) -> Result<v1::UndoCorrectionReply, ApiError> {
    let (by, visit, id) = (call.caller(), request.visit, request.id);
    if id.len() > ID_BYTES_MAX {
        return Err(ApiError::invalid("id", "is not the id of a correction"));
    }
    let may_undo = author_key_in(&id) == author_key(&by.actor) || allow(OPERATE, call).is_ok();
    let view = match service
        .visit(call, request.timeout_us, VisitRef::Id(visit.clone()))
        .await
    {
        Ok(view) => (!view.row.record.archived).then_some(view),
        // What a correction has taught outlasts a visit that has expired.
        Err(why) if may_undo && why.code == ErrorCode::NotFound => {
            let all = of_author(&service.documents, &by.environment, author_key_in(&id)).await?;
            if !all.iter().any(|one| one.id == id && one.visit == visit) {
                return Err(why);
            }
            None
        }
        Err(why) => return Err(why),
    };
    if !may_undo {
        return Err(ApiError::denied(
            "only its author or an operator may undo a correction",
        ));
    }
    let Some(view) = view else {
        let mut teacher = Teacher::begin(service, &by).await?;
        (teacher.plan.visit, teacher.plan.undone) = (visit, vec![id]);
        teacher.commit().await?;
        return Ok(v1::UndoCorrectionReply { revised: false });
    };
    service
        .reports
        .renew_catalogue(&by.environment, &view, false)
        .await?;
    let mut teacher = Teacher::in_visit(service, &by, &visit).await?;
    for Overruled { answer, taught_by } in remove(&mut teacher.plan.said, &id) {
        if let (Some(pack), Some(author)) = (answer.confirmed, taught_by) {
            let mut picture = picture_of(service, &by, &view, &answer.action, pack, None).await?;
            picture.by = author;
            teacher
                .plan
                .confirmed
                .push((picture.pack.sku.clone(), Some(picture)));
        }
    }
    teacher.plan.undone.push(id);
    teacher.commit().await?;
    service.reports.revise_soon(&by.environment, &visit).await;
    Ok(v1::UndoCorrectionReply { revised: true })
}

fn other_lessons(said: &Said, id: &str) -> Vec<Correction> {
    said.lessons().into_iter().filter(|one| one.id != id).collect()
}

/// Only an operator may contradict another author's approved correction, as long as that counts.
fn check_rank(call: &CallContext, said: &Said, new: &Correction) -> Result<(), ApiError> {
    let counts = |one: &Correction| match one.label {
        Label::NotHere => said.answers.iter().any(|answer| one.includes(answer)),
        _ => !one.lesson(&said.corrections, &said.answers).samples.is_empty(),
    };
    let mut approved = said
        .corrections
        .iter()
        .filter(|one| one.approved_by.is_some() && one.by != new.by);
    if allow(OPERATE, call).is_err() && approved.any(|one| one.contradicts(new) && counts(one)) {
        return Err(ApiError::denied(
            "head office has corrected this; only an operator may change it",
        ));
    }
    Ok(())
}

fn check_room(said: &Said, new: &Correction) -> Result<(), ApiError> {
    let all = || {
        said.corrections
            .iter()
            .filter(|one| one.id != new.id)
            .chain([new])
    };
    if all().count() > OF_VISIT_MAX || all().map(|one| one.places.len()).sum::<usize>() > PLACES_MAX {
        let why = format!("takes at most {OF_VISIT_MAX} corrections with {PLACES_MAX} places; undo some");
        return Err(ApiError::invalid("visit", why));
    }
    Ok(())
}

/// A denial is also the answer `no`, which makes a must-stock product missing.
fn add(said: &mut Said, new: &Correction, learnt: &[Learnt], last_job: Option<u64>) {
    let same = said.corrections.iter().position(|one| one.id == new.id);
    let mut new = same.map_or_else(|| new.clone(), |at| said.corrections.remove(at));
    for answer in std::mem::take(&mut said.answers) {
        if !new.overrules(&answer) {
            said.answers.push(answer);
        } else if !new.includes(&answer) {
            let picture = learnt
                .iter()
                .find(|one| one.visit == new.visit && one.question == answer.action);
            let taught_by = picture.map(|one| one.by.clone());
            new.overruled.push(Overruled { answer, taught_by });
        }
    }
    if new.label == Label::NotHere {
        said.answers.push(Answer {
            last_job,
            ..Answer::not_here(&new.sku)
        });
    }
    said.corrections.push(new);
}

/// Returns the answers that count again.
fn remove(said: &mut Said, id: &str) -> Vec<Overruled> {
    let mut restored = Vec::new();
    let Some(at) = said.corrections.iter().position(|one| one.id == id) else {
        return restored;
    };
    let undone = said.corrections.remove(at);
    let later = &mut said.corrections[at..];
    said.answers
        .retain(|answer| !undone.includes(answer) || later.iter().any(|one| one.includes(answer)));
    for correction in later.iter_mut() {
        correction.overruled.retain(|one| !undone.includes(&one.answer));
    }
    for one in undone.overruled {
        if let Some(next) = later
            .iter_mut()
            .find(|next| !next.is_answer && next.overrules(&one.answer))
        {
            next.overruled.push(one);
        } else if said.answers.iter().all(|other| other.action != one.answer.action) {
            said.answers.push(one.answer.clone());
            restored.push(one);
        }
    }
    restored
}

fn too_old() -> ApiError {
    ApiError::invalid("visit", "its results are deleted, so its packs stay as they are")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn denial(sku: usize) -> Correction {
        Correction {
            id: sku.to_string(),
            label: Label::NotHere,
            sku: sku.to_string(),
            ..Correction::default()
        }
    }

    #[test]
    fn a_denial_comes_and_goes_with_its_answer() {
        let mut said = Said::default();
        for sku in [1, 2, 2] {
            add(&mut said, &denial(sku), &[], None);
        }
        remove(&mut said, "1");
        assert_eq!(
            (said.answers, said.corrections),
            (vec![Answer::not_here("2")], vec![denial(2)])
        );
    }

    #[test]
    fn an_answer_is_back_when_all_that_overruled_it_is_undone() {
        let mut said = Said::default();
        said.answers.push(Answer::not_here("1"));
        for id in ["a", "a", "b"] {
            let named = Correction {
                id: id.to_owned(),
                label: Label::Product,
                ..denial(1)
            };
            add(&mut said, &named, &[], None);
        }
        assert_eq!(["a", "b"].map(|id| remove(&mut said, id).len()), [0, 1]);
        assert_eq!(said.answers, [Answer::not_here("1")]);
    }

    #[test]
    fn a_full_visit_takes_only_repetitions() {
        let said = Said {
            corrections: (0..OF_VISIT_MAX).map(denial).collect(),
            ..Said::default()
        };
        assert!(check_room(&said, &denial(0)).is_ok());
        assert!(check_room(&said, &denial(OF_VISIT_MAX)).is_err());
    }
}
