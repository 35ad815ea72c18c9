//! The call that stores what a rep answers, and learns from the pack that she confirms.

use futures_util::StreamExt as _;
use rebound_core::query::VisitView;
use rebound_core::reply::CommandError;
use rebound_core::state::visits::{ANSWERS, ASKED};
use rebound_core::version::SUPERVISION;
use rebound_proto::v1;
use rebound_service::authz::{SUBMIT, allow};
use rebound_service::backend::{Digest, Name, NodeError};
use rebound_service::{ApiError, CallContext};
use rebound_shelf::correction::Label;
use rebound_shelf::report::{BadAnswer, Question, Report};
use rebound_shelf::visit::{Answer, Confirmed, Verdict};

use super::corrections::{check_answer, correct, correction_of, follow_answer, picture_of};
use super::invalid;
use super::visits::reference;
use crate::answers::{add_answer, read_list};
use crate::pictures::key;
use crate::service::ShelfService;

/// Longest remark of a rep, in bytes.
const NOTE_BYTES_MAX: usize = 1_000;
/// Largest crop that comes with an answer, in bytes.
const CROP_BYTES_MAX: usize = 1 << 20;

/// The current report has the answer at once. Safe to repeat, also after it has failed half-way.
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
    let mut stored = None;
    if !request.crop.is_empty() {
        let name = Name::new(environment, Digest::of(&request.crop))?;
        let content = futures_util::stream::iter([Ok(request.crop.clone())]).boxed();
        service.files.put_for_client(&name, content).await?;
        stored = Some(name.digest.to_string());
    }
    let report = match verdict {
        Verdict::Yes | Verdict::No => Some(seen_report(service, environment, &view, &request).await?),
        _ => None,
    };
    let place = (request.place > 0).then_some(request.place);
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
        add_answer(documents, &by, ANSWERS, &view, &answer).await?;
        return Ok(v1::AnswerReply::default());
    };
    let (mut new, mut correction) = (None, None);
    if let Some(pack) = answer.confirmed.clone() {
        // A rep's word reaches the gallery of all only once it is approved.
        if allow(SUBMIT, call).is_ok() || view.cluster_version < SUPERVISION {
            new = Some(picture_of(service, &by, &view, id, pack, stored).await?);
        } else {
            correction = Box::pin(correction_of(service, &by, &view, &pack)).await?;
        }
    }
    let pictures = &service.pictures;
    let _turn = pictures.teaching.lock().await;
    let (_, before) = read_list(documents, environment, ASKED, visit).await?;
    check_answer(call, &before, &answer)?;
    let all = add_answer(documents, &by, ASKED, &view, &answer).await?;
    pictures.learn(&by, visit, &question.sku, new.as_ref()).await?;
    // A pack is one product only, so it no longer teaches what the rep called it before.
    for earlier in all.answers.iter().filter_map(|one| one.confirmed.as_ref()) {
        if answer
            .confirmed
            .as_ref()
            .is_some_and(|pack| contradicts(pack, earlier))
        {
            pictures.learn(&by, visit, &earlier.sku, None).await?;
        }
    }
    follow_answer(service, &by, &view, all, &before.lessons(), &answer, correction).await?;
    let learnt = new.map(|new| new.id).unwrap_or_default();
    Ok(v1::AnswerReply { learnt })
}

/// Checks an answer as far as that needs no report.
fn checked_verdict(wire: &v1::AnswerRequest) -> Result<Verdict, CommandError> {
    let verdict = Verdict::named(&wire.verdict);
    let verdict =
        verdict.ok_or_else(|| invalid("verdict", "must be done, not-possible, wrong, yes or no"))?;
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
