//! `rebound catalogue pictures`: the pack shots and learnt pictures of an environment. Also what an import says about
//! pictures.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::path::PathBuf;

use clap::Subcommand;
use rebound_console::context::Context;
use rebound_console::exit::{Exit, Failure};
use rebound_console::output::{Align, Out, Table, clean, counted, time};
use rebound_pictures::Outcome;
use rebound_shelf::catalogue::Catalogue;
use serde::Serialize;

/// How many lines an import prints about each kind of trouble with pictures. JSON has all.
const LINES_MAX: usize = 30;
/// How many digits of its digest are in the id of a pack shot.
const ID_DIGITS: usize = 8;

/// The subcommands of `rebound catalogue pictures`.
#[derive(Debug, Subcommand)]
pub enum PicturesCommand {
    /// List the pictures: where each came from, and why recognition does not use it
    List {
        /// Only the pictures of this product
        #[arg(long)]
        sku: Option<String>,
        /// Only the pictures that were learnt from answers
        #[arg(long)]
        learnt: bool,
        /// Only the pictures that recognition does not use
        #[arg(long)]
        unused: bool,
        /// Only the pictures of packs that are not in the catalogue
        #[arg(long, conflicts_with = "sku")]
        not_in_catalogue: bool,
    },
    /// Write a picture into a file, to look at it
    Save {
        /// The picture's id, which `list` shows
        id: String,
        /// The file to write; the picture is a JPEG or a PNG
        file: PathBuf,
    },
    /// Remove pictures. Removing a pack shot makes a new revision of the catalogue
    Remove {
        /// The pictures' ids, which `list` shows
        #[arg(required = true, value_name = "ID")]
        ids: Vec<String>,
    },
}

#[derive(Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
enum Kind {
    PackShot,
    Learnt,
}

#[derive(Serialize)]
struct PictureView {
    id: String,
    /// Empty: the pack is not in the catalogue.
    sku: String,
    /// The product's name; empty if the catalogue lacks it.
    name: String,
    kind: Kind,
    /// The SHA-256 of the file; `None`: no worker has cut the picture out of its photo yet.
    digest: Option<String>,
    /// Why recognition does not use the picture.
    problem: Option<String>,
    #[serde(flatten)]
    lesson: Option<Lesson>,
}

/// The answer that a picture was learnt from.
#[derive(Serialize)]
struct Lesson {
    by: String,
    at_us: u64,
    visit: String,
    question: String,
    photo: String,
}

#[derive(Serialize)]
struct RemovedView {
    removed: BTreeSet<String>,
    /// The number of the catalogue's new revision; `None`: no pack shot was removed.
    revision: Option<u64>,
}

/// Runs a `rebound catalogue pictures` command.
pub async fn run(ctx: &mut Context, command: PicturesCommand) -> Result<Exit, Failure> {
    let (revision, mut catalogue) = super::newest(ctx).await?;
    let mut all = pictures(ctx, &catalogue).await?;
    match command {
        PicturesCommand::List {
            sku,
            learnt,
            unused,
            not_in_catalogue,
        } => {
            all.retain(|one| !not_in_catalogue || one.sku.is_empty());
            all.retain(|one| sku.as_ref().is_none_or(|sku| one.sku == *sku));
            if let Some(sku) = sku.filter(|sku| all.is_empty() && catalogue.product(sku).is_none()) {
                return Err(Failure::not_found(format!(
                    "The catalogue has no product {sku:?}."
                )));
            }
            all.retain(|one| (!learnt || one.kind == Kind::Learnt) && (!unused || one.problem.is_some()));
            ctx.out.many(&all, |out, all| out.table(&mut table(all)))?;
        }
        PicturesCommand::Save { id, file } => {
            let one = by_id(&all, &id)?;
            let digest = one
                .digest
                .as_ref()
                .ok_or_else(|| Failure::not_found(format!("Picture {id} has no file: {}.", state(one))))?;
            let bytes = ctx.client().file(digest).await?;
            std::fs::write(&file, bytes).map_err(|error| {
                Failure::failed(format!("{} cannot be written: {error}", file.display())).at("FILE")
            })?;
            ctx.out.one(one, |out, _| {
                out.line(&format!("The picture is in {}", file.display()))
            })?;
        }
        PicturesCommand::Remove { ids } => {
            let chosen: Vec<_> = ids.iter().map(|id| by_id(&all, id)).collect::<Result<_, _>>()?;
            let learnt = chosen.iter().filter(|one| one.kind == Kind::Learnt);
            let learnt: Vec<String> = learnt.map(|one| one.id.clone()).collect();
            let mut view = RemovedView {
                removed: ids.into_iter().collect(),
                revision: None,
            };
            if learnt.len() < chosen.len() {
                for product in &mut catalogue.products {
                    let is_kept =
                        |digest: &String| !view.removed.contains(&pack_shot_id(&product.sku, digest));
                    product.pictures.retain(is_kept);
                }
                view.revision = Some(super::write(ctx, revision, &catalogue).await?);
            }
            ctx.client().remove_pictures(&learnt).await?;
            ctx.out.one(&view, |out, view| {
                out.line(&format!(
                    "Removed {}.",
                    counted(view.removed.len() as u64, "picture")
                ))?;
                view.revision.map_or(Ok(()), |revision| {
                    out.line(&format!("This is revision {revision} of the catalogue."))
                })
            })?;
        }
    }
    Ok(Exit::Ok)
}

/// All pictures, sorted by product: its pack shots, then its learnt pictures from the oldest on.
async fn pictures(ctx: &mut Context, catalogue: &Catalogue) -> Result<Vec<PictureView>, Failure> {
    let reply = ctx.client().pictures().await?;
    if reply.more_unused > 0 {
        ctx.out.note(&format!(
            "Workers could not use {} more pictures than are marked. Replace or remove the marked ones to see the next.",
            reply.more_unused
        ));
    }
    let unused: BTreeMap<_, _> = reply
        .unused
        .into_iter()
        .map(|one| (one.picture, one.problem))
        .collect();
    let pack_shots = catalogue.products.iter().flat_map(|product| {
        product.pictures.iter().map(|digest| PictureView {
            id: pack_shot_id(&product.sku, digest),
            sku: product.sku.clone(),
            name: product.name.clone(),
            kind: Kind::PackShot,
            digest: Some(digest.clone()),
            problem: unused.get(digest).cloned(),
            lesson: None,
        })
    });
    let given = |text: String| (!text.is_empty()).then_some(text);
    let learnt = reply.learnt.into_iter().map(|one| PictureView {
        id: one.id,
        name: catalogue
            .product(&one.sku)
            .map(|product| product.name.clone())
            .unwrap_or_default(),
        sku: one.sku,
        kind: Kind::Learnt,
        digest: given(one.picture),
        problem: given(one.problem),
        lesson: Some(Lesson {
            by: one.by,
            at_us: one.at_us,
            visit: one.visit,
            question: one.question,
            photo: one.photo,
        }),
    });
    let mut all: Vec<PictureView> = pack_shots.chain(learnt).collect();
    all.sort_by_cached_key(|one| (one.sku.clone(), one.lesson.as_ref().map(|lesson| lesson.at_us)));
    Ok(all)
}

/// The id has the SKU, because several products may have the same picture.
fn pack_shot_id(sku: &str, digest: &str) -> String {
    format!("{sku}/{digest:.ID_DIGITS$}")
}

fn by_id<'a>(all: &'a [PictureView], id: &str) -> Result<&'a PictureView, Failure> {
    all.iter().find(|one| one.id == id).ok_or_else(|| {
        Failure::not_found(format!(
            "There is no picture {id:?}. `rebound catalogue pictures list` shows the ids."
        ))
    })
}

/// Why recognition does not use a picture; empty if no reason is known.
fn state(one: &PictureView) -> &str {
    let waiting = one
        .digest
        .is_none()
        .then_some("a worker has yet to cut it out of the photo");
    one.problem.as_deref().or(waiting).unwrap_or_default()
}

fn table(all: &[PictureView]) -> Table {
    let names = ["ID", "SKU", "NAME", "FROM", "BY", "LEARNT", "NOT USED BECAUSE"];
    let mut table = Table::new(&names.map(|name| (name, Align::Left)));
    for one in all {
        let [from, by, at] = match &one.lesson {
            Some(lesson) => [
                format!("visit {}", lesson.visit),
                lesson.by.clone(),
                time(lesson.at_us),
            ],
            None => ["import", "-", "-"].map(str::to_owned),
        };
        let [sku, name] = match one.sku.as_str() {
            "" => ["-", "(not in the catalogue)"],
            sku => [sku, &one.name],
        };
        table.row([&one.id, sku, name, &from, &by, &at, state(one)]);
    }
    table
}

/// Says what an import did with pictures, and names what people should look at.
pub fn print_outcome(out: &mut Out, outcome: &Outcome, catalogue: &Catalogue) -> io::Result<()> {
    let product = |sku: &String| {
        let name = catalogue.product(sku).map(|product| product.name.as_str());
        format!("{sku} {}", name.unwrap_or_default())
    };
    let all = catalogue.products.len();
    out.line("")?;
    out.line(&format!(
        "Pictures: {} read, {} new. {} of {} have one.",
        outcome.read,
        outcome.new,
        all - outcome.without.len(),
        counted(all as u64, "product"),
    ))?;
    let problems = outcome.problems.iter().map(|one| match one.sku.as_str() {
        "" => format!("{} {}", one.picture, one.problem),
        sku => format!("{sku}: {} {}", one.picture, one.problem),
    });
    print_list(out, "pictures that cannot be used", problems)?;
    print_list(
        out,
        "pictures whose names fit no product",
        outcome.unmatched.iter().cloned(),
    )?;
    print_list(
        out,
        "products without a picture",
        outcome.without.iter().map(product),
    )?;
    let alike = outcome
        .alike
        .iter()
        .map(|[a, b]| format!("{} and {}", product(a), product(b)));
    print_list(
        out,
        "pairs that look too alike to tell apart by their pictures",
        alike,
    )
}

fn print_list(out: &mut Out, what: &str, lines: impl ExactSizeIterator<Item = String>) -> io::Result<()> {
    let count = lines.len();
    if count > 0 {
        out.line(&format!("Warning: {what}: {count}"))?;
    }
    for line in lines.take(LINES_MAX) {
        out.line(&format!("  {}", clean(&line)))?;
    }
    if count > LINES_MAX {
        out.line(&format!("  and {} more; `-o json` names all", count - LINES_MAX))?;
    }
    Ok(())
}
