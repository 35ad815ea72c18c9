//! The calls that make, approve and undo corrections. Each writes the visit's list, and then what follows from it. So
//! each is safe to repeat, also after it has failed half-way.

use rebound_core::query::VisitView;
use rebound_core::state::visits::{ASKED, VisitRef};
use rebound_core::types::Caller;
use rebound_core::version::SUPERVISION;
use rebound_proto::v1;
use rebound_service::authz::{OPERATE, allow};
use rebound_service::documents::missing;
use rebound_service::{ApiError, CallContext, ErrorCode};
use rebound_shelf::correction::{Correction, Label};
use rebound_shelf::visit::{Answer, Verdict};

use crate::answers::{Said, change_list, read_list};
use crate::lessons::{author_key, author_key_in, of_author, teach};
use crate::service::ShelfService;

mod draft;
mod lists;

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
    if view.cluster_version < SUPERVISION {
        let why = format!("corrections need cluster version {SUPERVISION}; finalize the upgrade");
        return Err(ApiError::invalid("version", why));
    }
    let visit = &view.row.id;
    let mut new = draft::checked(request, &by.actor, view.now.0)?;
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
    }
    let (_, said) = read_list(documents, environment, ASKED, visit).await?;
    if let Some(same) = said.corrections.iter().find(|one| one.id == new.id) {
        new = same.clone();
    } else {
        draft::complete(&mut new, &listed, documents, environment).await?;
        new.approved_by = allow(OPERATE, call).is_ok().then(|| by.actor.clone());
    }

    let turn = service.pictures.teaching.lock().await;
    let (_, said) = read_list(documents, environment, ASKED, visit).await?;
    check_room(&said, &new)?;
    for answer in &said.answers {
        if let Some(pack) = &answer.confirmed
            && new.overrules(answer)
        {
            service.pictures.learn(&by, visit, &pack.sku, None).await?;
        }
    }
    let said = change_list(documents, &by, ASKED, &view, |said| add(said, &new)).await?;
    teach(service, &by, visit, &said, &[]).await?;
    drop(turn);
    service.reports.revise(environment, visit, is_new_product).await?;
    Ok(lists::correction(&new))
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
    let approve = |said: &mut Said| {
        for one in said
            .corrections
            .iter_mut()
            .filter(|one| one.id == id && one.approved_by.is_none())
        {
            one.approved_by = Some(by.actor.clone());
        }
    };
    let _turn = service.pictures.teaching.lock().await;
    let said = change_list(&service.documents, &by, ASKED, &view, approve).await?;
    let approved = said.corrections.iter().find(|one| one.id == id);
    let approved = approved.ok_or_else(|| missing(format!("such correction of visit {}", view.row.id)))?;
    teach(service, &by, &view.row.id, &said, &[]).await?;
    Ok(lists::correction(approved))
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
        // What a correction has taught outlasts its visit.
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
    let (ids, turn) = ([id], service.pictures.teaching.lock().await);
    let Some(view) = view else {
        teach(service, &by, &visit, &Said::default(), &ids).await?;
        return Ok(v1::UndoCorrectionReply { revised: false });
    };
    let said = change_list(&service.documents, &by, ASKED, &view, |said| remove(said, &ids)).await?;
    teach(service, &by, &visit, &said, &ids).await?;
    drop(turn);
    service.reports.revise(&by.environment, &visit, false).await?;
    Ok(v1::UndoCorrectionReply { revised: true })
}

/// Brings a visit's corrections in line with a new answer, which `said` has: a `yes` undoes the denials of its product.
/// The caller holds [`Pictures::teaching`](crate::pictures::Pictures::teaching).
pub(super) async fn follow_answer(
    service: &ShelfService,
    by: &Caller,
    view: &VisitView,
    mut said: Said,
    answer: &Answer,
) -> Result<(), ApiError> {
    if said.corrections.is_empty() || view.row.record.archived {
        return Ok(());
    }
    let here = answer.subject().filter(|_| answer.verdict == Verdict::Yes);
    let denials = said
        .corrections
        .iter()
        .filter(|one| here.is_some_and(|sku| one.denies(sku)));
    let ids = Vec::from_iter(denials.map(|one| one.id.clone()));
    remove(&mut said, &ids);
    // Here the list comes last, because a repeated answer finds the ids only in it.
    teach(service, by, &view.row.id, &said, &ids).await?;
    change_list(&service.documents, by, ASKED, view, |said| remove(said, &ids)).await?;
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
fn add(said: &mut Said, new: &Correction) {
    said.answers.retain(|answer| !new.overrules(answer));
    if new.label == Label::NotHere {
        said.answers.push(Answer::not_here(&new.sku));
    }
    said.corrections.retain(|one| one.id != new.id);
    said.corrections.push(new.clone());
}

fn remove(said: &mut Said, ids: &[String]) {
    for undone in said.corrections.iter().filter(|one| ids.contains(&one.id)) {
        said.answers
            .retain(|one| one.verdict != Verdict::No || !one.subject().is_some_and(|sku| undone.denies(sku)));
    }
    said.corrections.retain(|one| !ids.contains(&one.id));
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
            add(&mut said, &denial(sku));
        }
        remove(&mut said, &["1".to_owned()]);
        assert_eq!(
            (said.answers, said.corrections),
            (vec![Answer::not_here("2")], vec![denial(2)])
        );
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
