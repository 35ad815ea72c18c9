//! Changes some stores without an import of their list. It shares the imports' turns and memory.

use axum::Extension;
use rebound_memory::Lease;
use rebound_web::{Caller, Json, Problem, Routes};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;
use utoipa_axum::routes;

use super::{Encoded, Room, in_turn, revision, write};

/// Longest value of a field, in bytes.
const VALUE_BYTES_MAX: usize = 200;

pub(super) fn routes() -> Routes {
    Routes::new().routes(routes!(change_stores))
}

/// A field that is left out stays as it is. An empty one means "not known".
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct StoreChange {
    /// The numbers of the stores.
    stores: Vec<String>,
    name: Option<String>,
    chain: Option<String>,
    channel: Option<String>,
    region: Option<String>,
    /// The name under which their rep signs in.
    rep: Option<String>,
    address: Option<String>,
    city: Option<String>,
}

#[derive(Serialize, ToSchema)]
struct ChangedStores {
    /// The revision of the catalogue that has the change.
    revision: u64,
}

/// Changes stores, or hands them to another rep.
///
/// This writes a revision of the catalogue. The next import of the list of stores replaces it. Safe to repeat.
#[utoipa::path(patch, path = "/v1/stores", tag = "catalogues", request_body = StoreChange,
    responses((status = 200, description = "The stores have these values.", body = ChangedStores)))]
async fn change_stores(
    caller: Caller,
    Extension(room): Extension<Room>,
    Json(change): Json<StoreChange>,
) -> Result<Json<ChangedStores>, Problem> {
    let (newest, turn, lease) = room.enter(&caller).await?;
    let revision = in_turn(turn, async move || apply(&caller, lease, newest, &change).await).await?;
    Ok(Json(ChangedStores { revision }))
}

async fn apply(caller: &Caller, mut lease: Lease, after: u64, change: &StoreChange) -> Result<u64, Problem> {
    let (mut catalogue, mut has_changed) = (revision(caller, after, &mut lease).await?, false);
    for number in &change.stores {
        let at = catalogue.stores.binary_search_by(|store| store.store.cmp(number));
        let store = &mut catalogue.stores
            [at.map_err(|_| Problem::not_found(format!("the catalogue has no store {number:?}")))?];
        for (field, old, new) in [
            ("name", &mut store.name, &change.name),
            ("chain", &mut store.chain, &change.chain),
            ("channel", &mut store.channel, &change.channel),
            ("region", &mut store.sales_region, &change.region),
            ("rep", &mut store.rep, &change.rep),
            ("address", &mut store.address, &change.address),
            ("city", &mut store.city, &change.city),
        ] {
            let Some(new) = new.as_deref().map(rebound_text::plain_name) else {
                continue;
            };
            if new.len() > VALUE_BYTES_MAX || new.contains(char::is_control) {
                return Err(Problem::invalid(
                    field,
                    format!("{field} must be text of at most {VALUE_BYTES_MAX} bytes"),
                ));
            }
            has_changed |= *old != new;
            *old = new;
        }
    }
    if !has_changed {
        return Ok(after);
    }
    write(caller, after, lease.run(move || Encoded::of(&catalogue))?).await
}
