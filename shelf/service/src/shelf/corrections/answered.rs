//! What the answer to a question means for the corrections of its visit, and for the gallery.

use rebound_core::query::VisitView;
use rebound_core::types::Caller;
use rebound_proto::v1;
use rebound_service::{ApiError, CallContext, ErrorCode};
use rebound_shelf::correction::{Correction, Label};
use rebound_shelf::visit::{Answer, Confirmed, Verdict};

use super::{check_rank, check_room, draft, lists};
use crate::answers::Said;
use crate::pictures::{Crop, Learnt};
use crate::results::{seen, whole_uri};
use crate::service::ShelfService;
use crate::teacher::Plan;
use rebound_shelf::teaching::variety::Appearance;

/// Refuses an answer that the caller could not make as a correction either.
pub fn check_answer(call: &CallContext, said: &Said, answer: &Answer) -> Result<(), ApiError> {
    let claim = Correction {
        by: call.caller().actor,
        label: match answer.verdict {
            Verdict::No => Label::NotHere,
            _ => Label::Product,
        },
        sku: answer.subject().unwrap_or_default().to_owned(),
        places: answer.confirmed.iter().map(Confirmed::place).collect(),
        ..Correction::default()
    };
    check_rank(call, said, &claim)
}

/// The correction by which a rep's `yes` teaches. `None`: the visit no longer has the pack.
pub async fn correction_of(
    service: &ShelfService,
    by: &Caller,
    view: &VisitView,
    pack: &Confirmed,
) -> Result<Option<Correction>, ApiError> {
    let Some(listed) = service.reports.packs(&by.environment, &view.row.id).await? else {
        return Ok(None);
    };
    let request = v1::CorrectRequest {
        visit: view.row.id.clone(),
        label: Label::Product.name().to_owned(),
        sku: pack.sku.clone(),
        places: vec![lists::pack_box(pack.place())],
        ..Default::default()
    };
    let mut new = draft::checked(request, &by.actor, view.now.0)?;
    new.id.push_str("-yes");
    new.is_answer = true;
    match draft::complete(&mut new, &listed, &service.documents, &by.environment).await {
        Ok(()) => Ok(Some(new)),
        Err(why) if why.code == ErrorCode::InvalidArgument => Ok(None),
        Err(why) => Err(why),
    }
}

/// Brings the corrections in line with an answer. `new` replaces the correction of an earlier answer, and a `yes` undoes
/// the denials of its product.
pub fn follow_answer(Plan { said, undone, .. }: &mut Plan, answer: &Answer, new: Option<Correction>) {
    let outdated = said.corrections.extract_if(.., |old| {
        answer.subject() == Some(old.sku.as_str())
            && (old.is_answer || (old.label == Label::NotHere && answer.verdict == Verdict::Yes))
            && new.as_ref().is_none_or(|new| new.id != old.id)
    });
    undone.extend(outdated.map(|old| old.id));
    for correction in &mut said.corrections {
        correction
            .overruled
            .retain(|earlier| earlier.answer.action != answer.action);
    }
    let new = new
        .filter(|new| said.corrections.iter().all(|old| old.id != new.id) && check_room(said, new).is_ok());
    said.corrections.extend(new);
}

/// The learnt picture of a confirmed pack. `stored` is the digest of its crop.
pub async fn picture_of(
    service: &ShelfService,
    by: &Caller,
    view: &VisitView,
    question: &str,
    pack: Confirmed,
    stored: Option<String>,
) -> Result<Learnt, ApiError> {
    let crop = match stored {
        Some(digest) => Crop::Stored(digest),
        None => Crop::Uncut(whole_uri(&service.documents, &by.environment, &pack).await?),
    };
    let seen = seen(&service.documents, &by.environment, pack.job, pack.task).await?;
    let appearance = Appearance::of(&seen, pack.area);
    Ok(Learnt::new(
        by,
        view.now.0,
        &view.row.id,
        question,
        pack,
        crop,
        appearance,
    ))
}
