//! What corrections teach. It follows from a visit's list of them, so [`teach`] is safe to repeat.
//!
//! Each author has a list of her latest corrections, by which the reports of her own visits go. An approved correction
//! also gives the gallery its samples. But a gallery cannot say "anything but this product", so approved denials have a
//! list by which all reports go.

use std::collections::BTreeSet;

use futures_util::future::try_join_all;
use rebound_core::command::Finish;
use rebound_core::limits::REPORT_LASTS;
use rebound_core::query::VisitView;
use rebound_core::reply::RequestError;
use rebound_core::types::Caller;
use rebound_proto::v1;
use rebound_service::backend::NodeError;
use rebound_service::documents::{DocumentStore, LEVEL, unless_damaged};
use rebound_shelf::correction::{Correction, Label, Place};
use rebound_shelf::visit::Confirmed;
use xxhash_rust::xxh3::xxh3_64;

use crate::answers::Said;
use crate::pictures::{CORRECTED, Crop, Learnt, Pictures};
use crate::results::whole_uri;
use rebound_shelf::teaching::variety::Appearance;

/// The name prefix of the authors' lists; the [`author_key`] follows it.
const BY_AUTHOR: &str = "corrections/";
/// The name of the list of approved denials. It also has the approved packs that recognition had named rightly: they
/// keep a denial from the real product.
const DENIALS: &str = "denials";
/// How many lists a removal reads at once. A rep who deletes a photo waits for all of them.
const LISTS_AT_ONCE: usize = 32;
/// Maximum number of corrections in a list. The oldest go.
const IN_LIST_MAX: usize = 200;

/// Stands for an author. The ids of her corrections begin with it and a hyphen.
pub fn author_key(author: &str) -> String {
    format!("{:016x}", xxh3_64(author.as_bytes()))
}

pub fn author_key_in(id: &str) -> &str {
    id.split('-').next().unwrap_or_default()
}

/// An author's latest corrections, and her older ones by which all reports go, oldest first.
pub async fn of_author(
    documents: &DocumentStore,
    environment: &str,
    key: &str,
) -> Result<Vec<Correction>, NodeError> {
    let (_, own) = open(documents, environment, &format!("{BY_AUTHOR}{key}")).await?;
    let (_, mut all) = unless_damaged(open(documents, environment, DENIALS).await)?;
    all.retain(|one| author_key_in(&one.id) == key && own.iter().all(|listed| listed.id != one.id));
    all.extend(own);
    Ok(all)
}

/// All who have corrections, by name. The counts are from the notes of their lists.
pub async fn authors(
    documents: &DocumentStore,
    environment: &str,
) -> Result<Vec<v1::CorrectionAuthor>, NodeError> {
    let (_, denials) = unless_damaged(open(documents, environment, DENIALS).await)?;
    let lists = documents.list(environment, BY_AUTHOR).await?;
    let notes = lists
        .iter()
        .filter_map(|(.., list)| serde_json::from_str::<(String, u32, u32)>(&list.note).ok());
    let mut notes = BTreeSet::from_iter(notes);
    // A denial may outlast its author's list.
    for one in &denials {
        if notes.iter().all(|(name, ..)| *name != one.by) {
            let count = denials.iter().filter(|other| other.by == one.by).count();
            notes.insert((one.by.clone(), count as u32, 0));
        }
    }
    Ok(notes
        .into_iter()
        .map(|(name, corrections, waiting)| v1::CorrectionAuthor {
            name,
            corrections,
            waiting,
        })
        .collect())
}

/// The lessons for a visit that were there when its first photo came, oldest first.
pub async fn before(
    documents: &DocumentStore,
    environment: &str,
    view: &VisitView,
) -> Result<Vec<Correction>, NodeError> {
    let name = format!("{BY_AUTHOR}{}", author_key(&view.row.record.rep));
    let (own, denials) = tokio::join!(
        open(documents, environment, &name),
        open(documents, environment, DENIALS)
    );
    let mut all = unless_damaged(own)?.1;
    all.extend(unless_damaged(denials)?.1);
    let begun = view.begun_us();
    all.retain(|one| one.at_us < begun);
    all.sort_by_key(|one| one.at_us);
    Ok(all)
}

/// Teaches what a visit's corrections say now, and takes back what the undone ones have taught.
pub async fn teach(
    documents: &DocumentStore,
    learnt: &Pictures,
    by: &Caller,
    visit: &str,
    said: &Said,
    known: &[Correction],
    undone: &[String],
) -> Result<(), NodeError> {
    let lessons = said.lessons();
    let ids: BTreeSet<String> = lessons.iter().map(|one| &one.id).chain(undone).cloned().collect();
    let approved = lessons.iter().filter(|one| one.approved_by.is_some()).cloned();
    let (mut denials, named): (Vec<_>, Vec<_>) =
        approved.partition(|lesson| matches!(lesson.label, Label::NotHere | Label::OtherCategory));
    if !(named.is_empty() && undone.is_empty()) {
        let new = pictures(documents, by, &named).await?;
        let was_taught = |picture: &Learnt| {
            let lesson = known.iter().find(|one| picture.question.ends_with(&one.id));
            lesson.is_some_and(|lesson| lesson.samples.iter().any(|one| one.place == picture.pack.place()))
        };
        learnt.learn_corrections(by, visit, &ids, new, was_taught).await?;
    }
    if !(denials.is_empty() && named.is_empty() && undone.is_empty()) {
        for mut one in named {
            one.samples.retain(|sample| sample.sku.as_ref() == Some(&one.sku));
            if !one.samples.is_empty() {
                denials.push(one);
            }
        }
        replace(documents, by, DENIALS, visit, &ids, &denials).await?;
    }
    // These lists come last: head office can undo a correction again for as long as it finds it there.
    let keys: BTreeSet<String> = ids.iter().map(|id| author_key_in(id).to_owned()).collect();
    for key in keys {
        let own = Vec::from_iter(
            lessons
                .iter()
                .filter(|one| author_key_in(&one.id) == key)
                .cloned(),
        );
        replace(documents, by, &format!("{BY_AUTHOR}{key}"), visit, &ids, &own).await?;
    }
    Ok(())
}

/// The samples as learnt pictures. Those without a product keep such packs from any name.
async fn pictures(
    documents: &DocumentStore,
    by: &Caller,
    lessons: &[Correction],
) -> Result<Vec<Learnt>, NodeError> {
    let mut all = Vec::new();
    for lesson in lessons {
        let question = format!("{CORRECTED}{}", lesson.id);
        for sample in &lesson.samples {
            let Place { job, task, area } = sample.place;
            let pack = Confirmed {
                sku: lesson.sku.clone(),
                job,
                task,
                uri: sample.uri.clone(),
                area,
            };
            let crop = Crop::Uncut(whole_uri(documents, &by.environment, &pack).await?);
            let appearance = Appearance {
                look: sample.look.clone(),
                quality: sample.quality,
                is_cut: false,
            };
            let mut new = Learnt::new(by, lesson.at_us, &lesson.visit, &question, pack, crop, appearance);
            new.by.clone_from(&lesson.by);
            all.push(new);
        }
    }
    Ok(all)
}

/// Puts `new` into a list, in the place of the visit's corrections with these ids.
async fn replace(
    documents: &DocumentStore,
    by: &Caller,
    name: &str,
    visit: &str,
    ids: &BTreeSet<String>,
    new: &[Correction],
) -> Result<(), NodeError> {
    change(documents, by, name, |all| {
        all.retain(|lesson| lesson.visit != visit || !ids.contains(&lesson.id));
        all.extend_from_slice(new);
    })
    .await
}

/// Lets `edit` change each lesson in all lists, and removes those for which it returns true.
pub async fn remove_where(
    documents: &DocumentStore,
    by: &Caller,
    edit: impl Fn(&mut Correction) -> bool,
) -> Result<(), NodeError> {
    let lists = documents
        .list(&by.environment, BY_AUTHOR)
        .await?
        .into_iter()
        .map(|(name, ..)| name);
    for names in Vec::from_iter(lists.chain([DENIALS.to_owned()])).chunks(LISTS_AT_ONCE) {
        let remove = |all: &mut Vec<Correction>| all.retain_mut(|lesson| !edit(lesson));
        try_join_all(names.iter().map(|name| change(documents, by, name, remove))).await?;
    }
    Ok(())
}

/// Changes a list, and keeps its limit. Writes nothing if `edit` changes nothing.
async fn change(
    documents: &DocumentStore,
    by: &Caller,
    name: &str,
    edit: impl Fn(&mut Vec<Correction>),
) -> Result<(), NodeError> {
    loop {
        let (after, before) = match open(documents, &by.environment, name).await {
            Err(NodeError::Unreadable(_)) => (documents.newest(&by.environment, name).await?, Vec::new()),
            opened => opened?,
        };
        let mut all = before.clone();
        edit(&mut all);
        all.sort_by_key(|one| one.at_us);
        all.drain(..all.len().saturating_sub(IN_LIST_MAX));
        if all == before {
            return Ok(());
        }
        let waiting = all.iter().filter(|one| one.approved_by.is_none()).count();
        let note = serde_json::to_string(&all.last().map(|one| (&one.by, all.len(), waiting)));
        let finish = Finish {
            note: note.unwrap_or_default(),
            lasts: REPORT_LASTS,
            ..Finish::default()
        };
        let json = serde_json::to_vec(&all).map_err(|_| RequestError::Unknown)?;
        let content = zstd::encode_all(&json[..], LEVEL).map_err(|_| RequestError::Unknown)?;
        match documents.put_for(by, name, after, content, finish).await {
            Err(why) if why.is_changed() => {}
            written => return written.map(drop),
        }
    }
}

async fn open(
    documents: &DocumentStore,
    environment: &str,
    name: &str,
) -> Result<(u64, Vec<Correction>), NodeError> {
    let Some(found) = documents.open(environment, name, 0).await? else {
        return Ok((0, Vec::new()));
    };
    let all = zstd::decode_all(&found.content[..]).and_then(|json| Ok(serde_json::from_slice(&json)?));
    Ok((
        found.revision,
        documents.intact(environment, name, found.revision, all)?,
    ))
}
