//! `rebound photos score-shelves`: gets a recogniser's results on photos with a truth, and prints their score. Start
//! with [`run`].

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use rebound_agent_protocol::frame::Outcome;
use rebound_client::file_digest;
use rebound_console::context::Context;
use rebound_console::exit::{Exit, Failure};
use rebound_console::output::{Align, Table, clean, counted};
use rebound_pictures::{Signature, Source, Unusable};
use rebound_shelf::catalogue::Catalogue;

use super::command::percent;
use super::gallery::Galleries;
use super::recognise::Process;
use super::shelves::figures::ShelfScore;
use super::shelves::results::{self, Recorded, Results};
use super::shelves::{self, Set, ShelvesArgs, ShelvesError, sheet};
use crate::command::recognisers;

/// Runs `rebound photos score-shelves`.
pub fn run(ctx: &mut Context, args: &ShelvesArgs) -> Result<Exit, Failure> {
    let set = Set::open(&args.folder, args.truth.as_deref()).map_err(failed)?;
    let store =
        tempfile::tempdir().map_err(|error| Failure::failed(format!("no temporary folder: {error}")))?;
    let catalogue = catalogue(ctx, args, store.path())?;
    let results = match (&args.results, &args.recogniser) {
        (Some(path), _) => results::read(path, &set).map_err(failed)?,
        (None, name) => {
            let name = name.as_deref().unwrap_or_default();
            let folder = recognisers(ctx, args.recognisers.as_deref(), name)?.join(name);
            let mut process = Process::start(&folder)?;
            let galleries = Galleries::new(ctx, &mut process, &catalogue, store.path(), &set, args)?;
            if let Some(answers) = args.answers {
                return super::score_teaching::run(
                    ctx,
                    &mut process,
                    &set,
                    galleries,
                    &catalogue,
                    args,
                    answers,
                );
            }
            recognise(ctx, &mut process, &set, &galleries)?
        }
    };
    if let Some(path) = &args.save {
        results::write(path, &results).map_err(failed)?;
    }
    let products = catalogue.products.iter();
    let pictures =
        products.filter_map(|one| Some((one.sku.clone(), store.path().join(one.pictures.first()?))));
    let pictures: BTreeMap<String, PathBuf> = pictures.collect();
    let score = set.score(catalogue, &results, args.seed).map_err(failed)?;
    print(ctx, &score)?;
    if let Some(path) = &args.sheet {
        sheet::write(path, &set, &score.mistakes, args.worst.into(), &pictures).map_err(failed)?;
    }
    Ok(Exit::Ok)
}

pub(super) fn failed(error: ShelvesError) -> Failure {
    Failure::failed(error.to_string())
}

/// Reads the catalogue. Puts its pictures into the folder `store` as an import would store them, named by their
/// digests. A picture that cannot be used is named and left out.
fn catalogue(ctx: &mut Context, args: &ShelvesArgs, store: &Path) -> Result<Catalogue, Failure> {
    let import = shelves::import(&args.catalogue).map_err(failed)?;
    let named = import.pictures.clone();
    let (mut catalogue, _) = Catalogue::default().with(import);
    let mut found = rebound_pictures::find(&catalogue, &named, &args.pictures);
    for one in &found.problems {
        ctx.out.note(&clean(&format!("{} {}", one.picture, one.problem)));
    }
    let mut signatures = BTreeMap::new();
    let mut keep = |source: &Source| {
        let Source::File(path) = source else {
            return Err(Unusable(
                "is a URL; download it into a folder for --pictures".into(),
            ));
        };
        let (bytes, image) = rebound_pictures::prepare(rebound_pictures::read(path)?)?;
        let digest = file_digest(&bytes);
        signatures.insert(digest.clone(), Signature::of(&image));
        let kept = std::fs::write(store.join(&digest), bytes);
        kept.map(|()| digest)
            .map_err(|error| Unusable(format!("cannot be copied: {error}")))
    };
    for (sku, pictures) in catalogue.pictures_mut() {
        for source in found.pictures.remove(sku).unwrap_or_default() {
            match keep(&source) {
                Ok(digest) => pictures.push(digest),
                Err(why) => ctx.out.note(&clean(&format!("A picture of {sku} {why}"))),
            }
        }
    }
    rebound_pictures::note_alike(&mut catalogue, &signatures);
    Ok(catalogue)
}

/// Runs the recogniser on each photo. A photo that fails is named, and gets the result `null`.
pub(super) fn recognise(
    ctx: &mut Context,
    process: &mut Process,
    set: &Set,
    galleries: &Galleries,
) -> Result<Results, Failure> {
    ctx.out.note(&format!(
        "Recognising {}",
        counted(set.boxes.len() as u64, "photo")
    ));
    let mut results = Results::new();
    for photo in set.boxes.keys() {
        let (action, taught) = galleries.action(photo)?;
        if results.is_empty() && action.gallery().is_some() {
            // The first request loads the gallery, which is not part of a photo's time.
            process.request(&set.path(photo), action.clone())?;
        }
        let before = process.processor_ms();
        let (result, after) = match process.request(&set.path(photo), action)? {
            Outcome::Ok(result) => (result, process.processor_ms()),
            Outcome::Error(why) => {
                ctx.out.note(&clean(&format!("{photo}: {why}")));
                (serde_json::Value::Null, None)
            }
        };
        let recorded = Recorded {
            photo: photo.clone(),
            result,
            taught,
            crops: galleries.answered.iter().map(|(crop, _)| crop.clone()).collect(),
            processor_ms: after.zip(before).map(|(after, before)| after - before),
        };
        results.insert(photo.clone(), recorded);
    }
    Ok(results)
}

fn print(ctx: &mut Context, score: &ShelfScore) -> Result<(), Failure> {
    Ok(ctx.out.one(score, |out, score| {
        let columns = [
            ("FIGURE", Align::Left),
            ("COUNT", Align::Right),
            ("OF", Align::Right),
            ("SHARE", Align::Right),
        ];
        let mut table = Table::new(&columns);
        for (what, count, of) in score.rows() {
            let share = percent(Some(count as f64 / of as f64));
            table.row([&what, &count.to_string(), &of.to_string(), &share]);
        }
        out.table(&mut table)?;
        let mut line = format!("\n{}, {} failed", counted(score.photos, "photo"), score.failed);
        if score.without_result > 0 {
            line += &format!("; {} more have no result and do not count", score.without_result);
        }
        if let Some(seconds) = score.processor_seconds {
            line += &format!("; {seconds:.2} s of processor time a photo");
        }
        if let Some(seconds) = score.processor_seconds_per_100_packs {
            line += &format!(", {seconds:.1} s for 100 packs");
        }
        if let Some(points) = score.levels.leading_share_error {
            line +=
                &format!(".\nThe share of a photo's leading brand is {points:.1} points off, in the mean");
        }
        out.line(&(line + "."))
    })?)
}
