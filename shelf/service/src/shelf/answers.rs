//! The call that stores what a rep answers, and learns from the pack that she confirms.

use futures_util::StreamExt as _;
use rebound_core::limits::URI_BYTES_MAX;
use rebound_core::query::VisitView;
use rebound_core::reply::CommandError;
use rebound_core::state::visits::ANSWERS;
use rebound_core::version::SUPERVISION;
use rebound_proto::v1;
use rebound_service::authz::{SUBMIT, allow};
use rebound_service::backend::{Digest, Name, NodeError};
use rebound_service::{ApiError, CallContext};
use rebound_shelf::correction::Label;
use rebound_shelf::report::{BadAnswer, GapTask, Question, Report};
use rebound_shelf::visit::{Answer, Confirmed, Verdict};

use super::corrections::{check_answer, correct, correction_of, follow_answer, picture_of};
use super::invalid;
use super::visits::reference;
use crate::answers::{change_list, read_list};
use crate::pictures::key;
use crate::service::ShelfService;
use crate::teacher::Teacher;

/// Longest remark of a rep, in bytes.
const NOTE_BYTES_MAX: usize = 1_000;
/// Longest id, in bytes. That of a retake has the photo's URI.
const ID_BYTES_MAX: usize = URI_BYTES_MAX + 64;
/// Most answers in one list of a visit, and most bytes of their ids and notes. Each answer writes the whole list.
const ANSWERS_MAX: usize = 2_000;
const LIST_BYTES_MAX: usize = 128 << 10;
/// Largest crop that comes with an answer, in bytes.
const CROP_BYTES_MAX: usize = 1 << 20;

/// The current report has the answer at once. Safe to repeat.
pub(super) async fn answer(
    service: &ShelfService,
    call: &CallContext,
    request: v1::AnswerRequest,
) -> Result<v1::AnswerReply, ApiError> {
    let (documents, environment, by) = (&service.documents, call.environment(), call.caller());
    let verdict = checked_verdict(&request)?;
    let visit = reference(request.visit.clone(), request.by_id);
    let view = service.visit(call, request.timeout_us, visit).await?;
    let (visit, id) = (&view.row.id, &request.action);
    let mut report = match verdict {
        Verdict::Yes | Verdict::No => Some(seen_report(service, environment, &view, &request).await?),
        _ => None,
    };
    let place = (request.place > 0).then_some(request.place);
    // A `yes` without a place means the same in every revision.
    if verdict == Verdict::Yes && place.is_none() && !report.as_ref().is_some_and(|seen| seen.asks(id)) {
        report = Box::pin(revision_asking(service, environment, &view, id)).await?;
    }
    let checked = Answer::checked(id, verdict, place, report.as_ref());
    // Nobody has asked, so she denies a product that counts as present.
    if let (Err(BadAnswer::NoSuchQuestion(_)), Verdict::No, Some(sku)) =
        (&checked, verdict, Question::sku_in(id))
    {
        let denial = v1::CorrectRequest {
            timeout_us: request.timeout_us,
            visit: visit.clone(),
            label: Label::NotHere.name().to_owned(),
            sku: sku.to_owned(),
            ..Default::default()
        };
        Box::pin(correct(service, call, denial)).await?;
        return Ok(v1::AnswerReply::default());
    }
    let mut answer = checked.map_err(rejected)?;
    answer.note.clone_from(&request.note);
    let mut questions = report.iter().flat_map(|report| &report.questions);
    let Some(question) = questions.find(|question| question.id == *id) else {
        Box::pin(check_action(service, environment, &view, &answer)).await?;
        change_list(documents, &by, ANSWERS, &view, |said| said.add(&answer)).await?;
        return Ok(v1::AnswerReply::default());
    };
    let mut stored = None;
    if !request.crop.is_empty() {
        let name = Name::new(environment, Digest::of(&request.crop))?;
        let content = futures_util::stream::iter([Ok(request.crop.clone())]).boxed();
        service.files.put_for_client(&name, content).await?;
        stored = Some(name.digest.to_string());
    }
    let (mut new, mut correction) = (None, None);
    if let Some(pack) = answer.confirmed.clone() {
        // A rep's word reaches the gallery of all only once it is approved.
        if allow(SUBMIT, call).is_ok() || view.cluster_version < SUPERVISION {
            new = Some(picture_of(service, &by, &view, id, pack, stored).await?);
        } else {
            correction = Box::pin(correction_of(service, &by, &view, &pack)).await?;
        }
    }
    let mut teacher = Teacher::in_visit(service, &by, visit).await?;
    let plan = &mut teacher.plan;
    check_room(&plan.said.answers, &answer)?;
    check_answer(call, &plan.said, &answer)?;
    // A pack is one product only, so it no longer teaches what the rep called it before.
    for earlier in plan.said.answers.iter().flat_map(|earlier| &earlier.confirmed) {
        if answer
            .confirmed
            .as_ref()
            .is_some_and(|pack| contradicts(pack, earlier))
        {
            plan.confirmed.push((earlier.sku.clone(), None));
        }
    }
    if new.is_some()
        || question.answer.is_some()
        || plan.said.answers.iter().any(|earlier| earlier.action == *id)
    {
        plan.confirmed.push((question.sku.clone(), new.clone()));
    }
    plan.said.add(&answer);
    if !view.row.record.archived {
        follow_answer(plan, &answer, correction);
    }
    teacher.commit().await?;
    let learnt = new.map(|new| new.id).unwrap_or_default();
    Ok(v1::AnswerReply { learnt })
}

/// Checks an answer as far as that needs no report.
fn checked_verdict(wire: &v1::AnswerRequest) -> Result<Verdict, CommandError> {
    let verdict = Verdict::named(&wire.verdict);
    let verdict =
        verdict.ok_or_else(|| invalid("verdict", "must be done, not-possible, wrong, yes or no"))?;
    if wire.action.len() > ID_BYTES_MAX {
        return Err(invalid(
            "action",
            format!("must have at most {ID_BYTES_MAX} bytes"),
        ));
    }
    if wire.note.len() > NOTE_BYTES_MAX {
        return Err(invalid(
            "note",
            format!("must have at most {NOTE_BYTES_MAX} bytes"),
        ));
    }
    if !wire.crop.is_empty() {
        let is_picture = wire.crop.starts_with(b"\xff\xd8\xff") || wire.crop.starts_with(b"\x89PNG");
        if !is_picture || wire.crop.len() > CROP_BYTES_MAX {
            let why = format!("must be a JPEG or PNG of at most {CROP_BYTES_MAX} bytes");
            return Err(invalid("crop", why));
        }
        if wire.place == 0 {
            return Err(invalid("crop", "needs a place"));
        }
    }
    Ok(verdict)
}

/// Refuses an answer to an action or a retake that no report of the visit has.
async fn check_action(
    service: &ShelfService,
    environment: &str,
    view: &VisitView,
    answer: &Answer,
) -> Result<(), NodeError> {
    let (visit, id) = (&view.row.id, &answer.action);
    let (_, said) = read_list(&service.documents, environment, ANSWERS, visit).await?;
    check_room(&said.answers, answer)?;
    if said.answers.iter().any(|one| one.action == *id) {
        return Ok(());
    }
    let asking = revision_asking(service, environment, view, id).await?;
    // A phone may send a proposed product after the catalogue has dropped it.
    if let Some(sku) =
        GapTask::sku_in(id).filter(|sku| asking.as_ref().is_none_or(|report| report.product(sku).is_none()))
    {
        let newest = service.catalogues.index(environment, view.catalogue()).await?;
        if newest.catalogue().product(sku).is_none() {
            return Err(invalid("action", "names no product of the catalogue").into());
        }
    }
    if asking.is_some() {
        return Ok(());
    }
    let current = service.reports.current(environment, view, false).await?;
    if service.revisions.parse(environment, visit, &current)?.asks(id) {
        return Ok(());
    }
    Err(invalid(
        "action",
        "no report of the visit has an action or a retake with this id",
    )
    .into())
}

/// The newest kept revision that has this id. A phone may send its answer long after the rep gave it.
async fn revision_asking(
    service: &ShelfService,
    environment: &str,
    view: &VisitView,
    id: &str,
) -> Result<Option<Report>, NodeError> {
    for revision in (1..=view.row.report).rev().take(view.reported.len()) {
        match service
            .revisions
            .report(environment, &view.row.id, revision)
            .await
        {
            Ok(report) if report.asks(id) => return Ok(Some(report)),
            Ok(_) | Err(NodeError::Unreadable(_)) => {}
            Err(why) if matches!(why.rejection(), Some(CommandError::Missing { .. })) => {}
            Err(why) => return Err(why),
        }
    }
    Ok(None)
}

/// Refuses an answer with which a list would grow beyond its limits.
fn check_room(list: &[Answer], new: &Answer) -> Result<(), CommandError> {
    let bytes = |one: &Answer| one.action.len() + one.note.len();
    let grows = !list
        .iter()
        .any(|one| one.action == new.action && bytes(one) >= bytes(new));
    let all = || list.iter().filter(|one| one.action != new.action).chain([new]);
    if grows && (all().count() > ANSWERS_MAX || all().map(bytes).sum::<usize>() > LIST_BYTES_MAX) {
        let why =
            format!("takes at most {ANSWERS_MAX} answers, with {LIST_BYTES_MAX} bytes of ids and notes");
        return Err(invalid("visit", why));
    }
    Ok(())
}

/// The report in which the rep saw a question. The stored one comes first: a new one may have other places.
async fn seen_report(
    service: &ShelfService,
    environment: &str,
    view: &VisitView,
    answer: &v1::AnswerRequest,
) -> Result<Report, NodeError> {
    let (revisions, visit) = (&service.revisions, &view.row.id);
    // Until the visit is finished, the rep sees a preliminary report, and not the stored one.
    if answer.revision > 0 || (view.report.is_some() && view.row.state.is_finished()) {
        let stored = revisions.get(environment, visit, answer.revision).await?;
        let report = revisions.parse(environment, visit, &stored)?;
        // Answers that the newest revision lacks may have made room for more questions.
        let is_older = u64::from(report.revision) < view.row.report;
        if is_older || report.questions.iter().any(|one| one.id == answer.action) {
            return Ok(report);
        }
    }
    let current = service.reports.current(environment, view, false).await?;
    revisions.parse(environment, visit, &current)
}

/// True if both name the same pack as different products.
fn contradicts(a: &Confirmed, b: &Confirmed) -> bool {
    key(a) == key(b) && a.sku != b.sku
}

fn rejected(bad: BadAnswer) -> CommandError {
    let field = match bad {
        BadAnswer::NoSuchQuestion(_) => "action",
        BadAnswer::NotYesOrNo => "verdict",
        _ => "place",
    };
    invalid(field, bad.to_string())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_full_list_takes_only_answers_that_do_not_make_it_longer() {
        for (count, note_bytes) in [(ANSWERS_MAX, 0), (LIST_BYTES_MAX / 1_000, 991)] {
            let answer = |number: usize| Answer {
                note: "x".repeat(note_bytes),
                ..Answer::not_here(&format!("{number:04}"))
            };
            let list: Vec<Answer> = (0..count).map(answer).collect();
            assert!(check_room(&list[1..], &answer(count)).is_ok());
            assert!(check_room(&list, &answer(count)).is_err());
            assert!(check_room(&list, &answer(0)).is_ok());
        }
    }
}
