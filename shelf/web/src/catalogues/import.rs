//! Imports customers' files and pictures. Start with [`import`].
//!
//! A client sends the same files twice: for the preview, and to confirm it. So no server keeps anything in between, and
//! any server takes either request.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError, Weak};

use axum::Extension;
use axum::body::Body;
use axum::extract::multipart::MultipartError;
use axum::extract::{DefaultBodyLimit, Multipart};
use axum::response::Response;
use bytes::Bytes;
use http::StatusCode;
use rebound_memory::{Checked, Lease};
use rebound_pictures::{FoundPictures, Outcome, Source, add_uploaded, find_uploaded, memory_to_add};
use rebound_proto::{document_parts, v1};
use rebound_shelf::catalogue::{Catalogue, PICTURES_MAX, Sizes};
use rebound_shelf::changes::between;
use rebound_shelf::codec::encode;
use rebound_shelf::import::people::{listed_reps, unmatched_reps};
use rebound_shelf::import::pictures::is_picture;
use rebound_shelf::import::{DateOrder, Draft, EmptyCells, Encoding, File, Kind, Options};
use rebound_shelf::report::Language;
use rebound_web::{Caller, Json, Path, Problem, Query, Routes};
use serde::{Deserialize, Serialize};
use tokio::runtime::Handle;
use utoipa::{IntoParams, ToSchema};
use utoipa_axum::routes;

use super::outcome::Import;
use super::{blocking, download, leased_response, open};
use crate::ShelfCaller as _;
use crate::store::CallersFiles;

mod people;
mod stores;

/// Maximum size of all files of an import together, in bytes.
const IMPORT_BYTES_MAX: usize = 128 << 20;
/// Maximum size of a single picture that is put, in bytes.
const PICTURE_BYTES_MAX: usize = 32 << 20;
/// Maximum number of files in an import that are no pictures.
const LISTS_MAX: usize = 1_000;
/// An environment's first import gets a turn while the server has fewer imports than the first number, and its second
/// one likewise by the second number. So busy environments leave most turns to others.
const IMPORTS_AT_ONCE: [usize; 2] = [16, 4];
/// Maximum length of a file's name with its folders, in bytes. Each remark on the file repeats it.
const NAME_BYTES_MAX: usize = 1_024;
/// How many errors a refusal names.
const ERRORS_SHOWN: usize = 20;

pub(super) fn routes() -> Routes {
    people::routes()
        .merge(stores::routes())
        .routes(routes!(preview_import))
        .routes(routes!(confirm_import))
        .routes(routes!(put_product_picture))
        .layer(DefaultBodyLimit::max(IMPORT_BYTES_MAX))
        .layer(Extension(Room::default()))
}

/// This server's room for imports: the environment of each turn.
#[derive(Clone, Default)]
struct Room(Arc<Mutex<Vec<Weak<String>>>>);

/// A place in the room, until it is dropped.
type Turn = Arc<String>;

impl Room {
    /// Asks whether the caller may import, before any of her files is read. The number is the newest revision.
    async fn enter(self, caller: &Caller) -> Result<(u64, Turn, Lease), Problem> {
        let reply = caller
            .shelf()
            .prepare_import(v1::PrepareImportRequest::default())
            .await?;
        let turn = self.turn(caller.acts_in().await?)?;
        let lease = Lease::new(&turn);
        Ok((reply.into_inner().revision, turn, lease))
    }

    fn turn(&self, environment: String) -> Result<Turn, Problem> {
        let mut turns = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        turns.retain(|turn| turn.strong_count() > 0);
        let turn = Arc::new(environment);
        let own = turns
            .iter()
            .filter_map(Weak::upgrade)
            .filter(|other| *other == turn)
            .count();
        if IMPORTS_AT_ONCE.get(own).is_none_or(|max| turns.len() >= *max) {
            return Err(Problem::unavailable("this server is busy with other imports"));
        }
        turns.push(Arc::downgrade(&turn));
        Ok(turn)
    }
}

/// What the files do not show by themselves.
#[derive(Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
struct ImportOptions {
    /// The language of reports; by default the present one.
    #[param(value_type = Option<String>, pattern = "^(en|de)$")]
    language: Option<Language>,
    /// The list that the files are, if their columns do not show it.
    #[param(value_type = Option<String>, pattern = "^(products|stores|must-stock|prices|planograms|targets|displays)$")]
    list: Option<Kind>,
    /// The encoding of text that is not Unicode, such as `windows-1251`.
    encoding: Option<String>,
    /// What 01/03/2027 means, if no other date of its table shows it.
    #[param(value_type = Option<String>, pattern = "^(day-first|month-first)$")]
    dates: Option<DateOrder>,
    /// What an empty cell means in a column that groups rows: the same as the cell above, or nothing.
    #[param(value_type = Option<String>, pattern = "^(above|empty)$")]
    empty_cells: Option<EmptyCells>,
    /// True if shelf 1 is the lowest in tables of planograms.
    shelves_from_bottom: Option<bool>,
}

impl ImportOptions {
    fn checked(&self) -> Result<Options, Problem> {
        let encoding = self.encoding.as_ref().map(|name| {
            Encoding::for_label_no_replacement(name.as_bytes())
                .ok_or_else(|| Problem::invalid("encoding", "encoding must be a name such as windows-1250"))
        });
        Ok(Options {
            kind: self.list,
            encoding: encoding.transpose()?,
            dates: self.dates,
            empty_cells: self.empty_cells,
            shelves_from_bottom: self.shelves_from_bottom.unwrap_or(false),
        })
    }
}

#[derive(Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
struct Confirmation {
    /// The `after` of the preview.
    after: u64,
    /// True: leave out the bad rows, and import the rest. By default a bad row refuses the import.
    skip_bad_rows: Option<bool>,
}

/// The bytes of a file.
#[derive(ToSchema)]
#[schema(value_type = String, format = Binary)]
struct FileBytes(Bytes);

/// The files of an import, at most 128 MiB together.
#[derive(Default, ToSchema)]
struct ImportFiles {
    /// Lists (CSV, XLSX, XLS, ODS, PSA) and pictures, each with its file name. A picture is named by SKU or barcode, such
    /// as `4711.jpg` or `4711/front.jpg`, or as the column `picture` names it.
    #[schema(rename = "files", value_type = Vec<FileBytes>)]
    lists: Vec<File>,
    #[schema(ignore, value_type = Object)]
    pictures: BTreeMap<String, Bytes>,
}

impl ImportFiles {
    async fn receive(mut form: Multipart, lease: &mut Lease) -> Result<ImportFiles, Problem> {
        let broken = |error: MultipartError| match error.status() {
            StatusCode::PAYLOAD_TOO_LARGE => too_large(&format!("{} MiB", IMPORT_BYTES_MAX >> 20)),
            _ => Problem::invalid("files", error.body_text()),
        };
        let mut files = ImportFiles::default();
        while let Some(mut part) = form.next_field().await.map_err(broken)? {
            let name = part
                .file_name()
                .filter(|name| !name.is_empty())
                .map(str::to_owned);
            let name = name.ok_or_else(|| {
                Problem::invalid(
                    "files",
                    "each part must be a file with a name; options belong in the query",
                )
            })?;
            if name.len() > NAME_BYTES_MAX {
                let why = format!("a file's name may have {NAME_BYTES_MAX} bytes");
                return Err(Problem::invalid("files", why));
            }
            let mut bytes = Vec::new();
            while let Some(chunk) = part.chunk().await.map_err(broken)? {
                lease.grow(chunk.len())?;
                bytes.extend_from_slice(&chunk);
            }
            bytes.shrink_to_fit();
            // A folder that a browser sends has hidden files, such as `.DS_Store`.
            if name.rsplit('/').next().is_some_and(|file| file.starts_with('.')) {
                continue;
            } else if !is_picture(&name) {
                files.lists.push(File { name, bytes });
            } else if files.pictures.insert(name.clone(), bytes.into()).is_some() {
                return Err(Problem::invalid(
                    "files",
                    format!("two pictures are named {name:?}"),
                ));
            }
            if files.lists.len() > LISTS_MAX || files.pictures.len() > PICTURES_MAX {
                return Err(too_large(&format!(
                    "{LISTS_MAX} lists and {PICTURES_MAX} pictures"
                )));
            }
        }
        if files.lists.is_empty() && files.pictures.is_empty() {
            return Err(Problem::invalid("files", "the request has no files"));
        }
        Ok(files)
    }
}

fn too_large(limit: &str) -> Problem {
    let detail = format!("an import may have {limit}; send the files in several imports");
    Problem::new(StatusCode::PAYLOAD_TOO_LARGE, detail)
}

/// Shows what files would change in the catalogue, and changes nothing.
///
/// Lists that are in none of the files stay as they are.
#[utoipa::path(post, path = "/v1/imports/preview", tag = "catalogues", params(ImportOptions),
    request_body(content = ImportFiles, content_type = "multipart/form-data"),
    responses((status = 200, description = "What would change, with warnings and bad rows.", body = Import),
        (status = 400, description = "A whole file cannot be read. The detail says how to fix it.")))]
async fn preview_import(
    caller: Caller,
    Extension(room): Extension<Room>,
    Query(options): Query<ImportOptions>,
    form: Multipart,
) -> Result<Response, Problem> {
    let (newest, turn, mut lease) = room.enter(&caller).await?;
    let files = ImportFiles::receive(form, &mut lease).await?;
    let _waiter = lease.stop_on_drop();
    in_turn(turn, async move || {
        import(&caller, lease, files, &options, newest, None).await
    })
    .await
}

/// Imports the files of a preview as the next revision of the catalogue.
///
/// Send the same files and options as for the preview. Safe to repeat.
#[utoipa::path(post, path = "/v1/imports", tag = "catalogues", params(Confirmation, ImportOptions),
    request_body(content = ImportFiles, content_type = "multipart/form-data"),
    responses((status = 200, description = "What has changed.", body = Import),
        (status = 409, description = "The catalogue has changed since the preview.")))]
async fn confirm_import(
    caller: Caller,
    Extension(room): Extension<Room>,
    Query(options): Query<ImportOptions>,
    Query(confirmation): Query<Confirmation>,
    form: Multipart,
) -> Result<Response, Problem> {
    let (newest, turn, mut lease) = room.enter(&caller).await?;
    let files = ImportFiles::receive(form, &mut lease).await?;
    in_turn(turn, async move || {
        import(&caller, lease, files, &options, newest, Some(confirmation)).await
    })
    .await
}

/// Runs work that computes for long between its calls on a thread of its own. It keeps its turn until it ends, even if
/// the client hangs up.
async fn in_turn<T: Send + 'static>(
    turn: Turn,
    work: impl AsyncFnOnce() -> Result<T, Problem> + Send + 'static,
) -> Result<T, Problem> {
    let done = blocking(move || {
        let _turn = turn;
        Handle::current().block_on(work())
    });
    done.await
}

/// Reads files into the catalogue, whose `newest` revision is known. Without a confirmation, it stores nothing.
async fn import(
    caller: &Caller,
    mut lease: Lease,
    ImportFiles {
        lists,
        pictures: uploads,
    }: ImportFiles,
    options: &ImportOptions,
    newest: u64,
    confirmation: Option<Confirmation>,
) -> Result<Response, Problem> {
    let changed = || Problem::conflict("the catalogue has changed since the preview; look at a new preview");
    let after = confirmation.as_ref().map_or(newest, |one| one.after);
    // If exactly one revision has followed, an earlier try of this request may have written it.
    if after != newest && Some(after) != newest.checked_sub(1) {
        return Err(changed());
    }
    let before = revision(caller, after, &mut lease).await?;
    let checked = options.checked()?;
    let draft = lease.run(|| Draft::new(&before, &lists, checked, options.language))?;
    lease.run(|| drop(lists))?;
    let mut draft = draft.map_err(|errors| refusal("The files cannot be read.", &errors))?;
    let is_refused = |one: &Confirmation| draft.bad_rows.count > 0 && one.skip_bad_rows != Some(true);
    if confirmation.as_ref().is_some_and(is_refused) {
        let why = "The files have bad rows. To import the rest, add skip_bad_rows=true.";
        return Err(refusal(why, &draft.bad_rows.errors));
    }
    let writes = confirmation.is_some() && after == newest;
    let mut pictures = None;
    if draft.has_products || !draft.pictures.is_empty() || !uploads.is_empty() {
        let found = lease.run(|| find_uploaded(&draft.catalogue, &draft.pictures, &uploads))?;
        pictures = Some(add_pictures(caller, &mut lease, &mut draft.catalogue, found, !writes).await?);
        lease.run(|| draft.changes = between(&before, &draft.catalogue))?;
    }
    let names = listed_reps(&draft.tables, &draft.catalogue);
    // A leader of an earlier release lacks the call.
    if !names.is_empty()
        && let Ok(reply) = caller
            .access()
            .unmatched(v1::Names { timeout_us: 0, names })
            .await
    {
        draft.warnings.extend(unmatched_reps(reply.into_inner().names));
    }
    let has_changes = before != draft.catalogue;
    lease.run(|| drop((before, uploads)))?;
    if after != newest && revision(caller, newest, &mut lease).await? != draft.catalogue {
        return Err(changed());
    }
    let encoded = lease.run(|| (writes && has_changes).then(|| Encoded::of(&draft.catalogue)))?;
    // This frees the catalogue before the leader, which may be this server, decodes it again.
    let mut outcome = lease.run(|| Import::new(after, has_changes, draft, pictures))?;
    outcome.revision = match encoded {
        Some(encoded) => Some(write(caller, after, encoded).await?),
        None => (after != newest).then_some(newest),
    };
    let mut json = Vec::new();
    let written = lease.run(|| serde_json::to_writer(Checked(&mut json), &outcome))?;
    written.map_err(|why| Problem::internal(why.to_string()))?;
    Ok(leased_response("application/json", json, lease))
}

/// Pictures are decoded on other threads, so their memory is taken beforehand.
async fn add_pictures(
    caller: &Caller,
    lease: &mut Lease,
    catalogue: &mut Catalogue,
    found: FoundPictures,
    is_dry: bool,
) -> Result<Outcome, Problem> {
    let bytes = lease.run(|| memory_to_add(&found))?;
    lease.grow(bytes)?;
    let outcome = add_uploaded(catalogue, found, &CallersFiles(caller), is_dry).await?;
    lease.shrink(bytes);
    Ok(outcome)
}

fn refusal(why: &str, errors: &[impl ToString]) -> Problem {
    let errors = errors.iter().take(ERRORS_SHOWN).map(ToString::to_string);
    let lines: Vec<String> = std::iter::once(why.to_owned()).chain(errors).collect();
    Problem::invalid("files", lines.join("\n"))
}

/// A product's new picture.
#[derive(Serialize, ToSchema)]
struct ProductPicture {
    /// For `/v1/pictures/{digest}`. The stored picture is made small and upright.
    picture: String,
    /// The revision of the catalogue that has it.
    revision: u64,
}

/// Gives a product one pack shot, in place of those that it has.
///
/// This writes a revision of the catalogue. For many pictures, use one import.
#[utoipa::path(put, path = "/v1/products/{sku}/picture", tag = "catalogues", params(("sku" = String, Path)),
    request_body(description = "A picture of at most 32 MiB.",
        content((FileBytes = "application/octet-stream"), (FileBytes = "image/jpeg"), (FileBytes = "image/png"), (FileBytes = "image/webp"))),
    responses((status = 200, description = "The product has the picture.", body = ProductPicture)))]
async fn put_product_picture(
    caller: Caller,
    Extension(room): Extension<Room>,
    Path(sku): Path<String>,
    body: Body,
) -> Result<Json<ProductPicture>, Problem> {
    let (newest, turn, mut lease) = room.enter(&caller).await?;
    lease.grow(PICTURE_BYTES_MAX)?;
    let bytes = axum::body::to_bytes(body, PICTURE_BYTES_MAX).await.map_err(|_| {
        let detail = format!(
            "the picture was cut off, or has more than {} MiB",
            PICTURE_BYTES_MAX >> 20
        );
        Problem::new(StatusCode::PAYLOAD_TOO_LARGE, detail)
    })?;
    in_turn(turn, async move || {
        set_picture(&caller, lease, newest, &sku, FileBytes(bytes))
            .await
            .map(Json)
    })
    .await
}

async fn set_picture(
    caller: &Caller,
    mut lease: Lease,
    after: u64,
    sku: &str,
    file: FileBytes,
) -> Result<ProductPicture, Problem> {
    let mut catalogue = revision(caller, after, &mut lease).await?;
    let pictures = |catalogue: &Catalogue| {
        let product = catalogue.product(sku).map(|product| product.pictures.clone());
        product.ok_or_else(|| Problem::not_found(format!("the catalogue has no product {sku:?}")))
    };
    let before = pictures(&catalogue)?;
    let source = Source::Upload {
        name: "the picture".to_owned(),
        bytes: file.0,
    };
    let found = FoundPictures {
        pictures: BTreeMap::from([(sku.to_owned(), vec![source])]),
        ..FoundPictures::default()
    };
    let outcome = add_pictures(caller, &mut lease, &mut catalogue, found, false).await?;
    if let Some(one) = outcome.problems.first() {
        return Err(Problem::invalid(
            "body",
            format!("{} {}", one.picture, one.problem),
        ));
    }
    let now = pictures(&catalogue)?;
    let revision = if now == before {
        after
    } else {
        write(caller, after, lease.run(move || Encoded::of(&catalogue))?).await?
    };
    let picture = now.into_iter().next().unwrap_or_default();
    Ok(ProductPicture { picture, revision })
}

/// The catalogue of a revision; that of revision 0 is empty.
async fn revision(caller: &Caller, number: u64, lease: &mut Lease) -> Result<Catalogue, Problem> {
    match number {
        0 => Ok(Catalogue::default()),
        number => {
            let (_, encoded) = download(caller, number, lease).await?;
            open(encoded, lease)
        }
    }
}

/// A catalogue as the leader takes it.
struct Encoded {
    bytes: Bytes,
    note: String,
}

impl Encoded {
    fn of(catalogue: &Catalogue) -> Encoded {
        Encoded {
            bytes: encode(catalogue).into(),
            note: serde_json::to_string(&Sizes::of(catalogue)).unwrap_or_default(),
        }
    }
}

/// Writes the revision that follows `after`, and returns its number. The leader refuses it if another one has followed.
async fn write(caller: &Caller, after: u64, Encoded { bytes, note }: Encoded) -> Result<u64, Problem> {
    let mut reply = v1::WriteCatalogueReply::default();
    for (part, content, last) in document_parts(&bytes) {
        let request = v1::WriteCatalogueRequest {
            timeout_us: 0,
            after,
            upload: reply.upload,
            part,
            content,
            last,
            note: if last { note.clone() } else { String::new() },
        };
        reply = caller.shelf().write_catalogue(request).await?.into_inner();
    }
    Ok(reply.revision)
}
