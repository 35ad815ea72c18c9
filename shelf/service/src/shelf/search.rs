//! The calls that search the stores and the products of the newest catalogue.

use rebound_core::limits::LIST_MAX;
use rebound_proto::v1;
use rebound_service::backend::People;
use rebound_service::{ApiError, CallContext};
use rebound_shelf::catalogue::{Catalogue, Product, Store};
use rebound_text::folded;

use crate::service::ShelfService;

/// Longest search, in bytes.
const SEARCH_BYTES_MAX: usize = 200;

pub(super) async fn stores(
    service: &ShelfService,
    call: &CallContext,
    request: v1::SearchRequest,
) -> Result<v1::StoresReply, ApiError> {
    let people = service.people(call.environment());
    search(service, call, request, move |catalogue, request| {
        store_page(stores_matching(catalogue, request, &people), request, &people)
    })
    .await
}

/// The stores on all pages of a search.
pub(crate) fn stores_matching<'a>(
    catalogue: &'a Catalogue,
    request: &v1::SearchRequest,
    people: &People,
) -> impl Iterator<Item = &'a Store> {
    let (search, rep) = (
        folded(&request.search),
        (!request.rep.is_empty()).then(|| rep_of(people, &request.rep).to_lowercase()),
    );
    let number = catalogue.store_number(&request.search).to_owned();
    catalogue.stores.iter().filter(move |one| {
        let texts = [
            &one.store,
            &one.name,
            &one.chain,
            &one.sales_region,
            &one.address,
            &one.city,
        ];
        rep.as_ref()
            .is_none_or(|rep| !rep.is_empty() && rep_of(people, &one.rep).to_lowercase() == *rep)
            && (one.store == number || has_words(texts, &search))
    })
}

/// The present name of the rep whom a list of stores names; empty if she is forgotten.
pub(super) fn rep_of<'a>(people: &'a People, listed: &'a str) -> &'a str {
    match people.listed(listed) {
        Some((_, holder)) if holder.person.is_forgotten => "",
        Some((handle, holder)) if holder.name(handle).to_lowercase() != listed.to_lowercase() => {
            holder.name(handle)
        }
        _ => listed,
    }
}

pub(crate) fn store_page<'a>(
    stores: impl Iterator<Item = &'a Store>,
    request: &v1::SearchRequest,
    people: &People,
) -> v1::StoresReply {
    let (found, next) = page(
        stores.skip_while(|one| one.store <= request.after),
        request.limit,
        |one| &one.store,
    );
    let stores = found.into_iter().map(|one| v1::CatalogueStore {
        store: one.store.clone(),
        name: one.name.clone(),
        chain: one.chain.clone(),
        channel: one.channel.clone(),
        region: one.sales_region.clone(),
        rep: rep_of(people, &one.rep).to_owned(),
        address: one.address.clone(),
        city: one.city.clone(),
    });
    let stores = stores.collect();
    v1::StoresReply { stores, next }
}

pub(super) async fn products(
    service: &ShelfService,
    call: &CallContext,
    request: v1::SearchRequest,
) -> Result<v1::ProductsReply, ApiError> {
    search(service, call, request, |catalogue, request| {
        let (all, search) = (&catalogue.products, folded(&request.search));
        let later = all[all.partition_point(|one| one.sku <= request.after)..].iter();
        let matches = |one: &&Product| {
            has_words(
                [
                    &one.sku,
                    &one.gtin,
                    &one.name,
                    &one.brand,
                    &one.category,
                    &one.size,
                ],
                &search,
            )
        };
        let (found, next) = page(later.filter(matches), request.limit, |one| &one.sku);
        let products = found.into_iter().map(product).collect();
        v1::ProductsReply { products, next }
    })
    .await
}

pub(super) fn product(one: &Product) -> v1::CatalogueProduct {
    v1::CatalogueProduct {
        sku: one.sku.clone(),
        gtin: one.gtin.clone(),
        name: one.name.clone(),
        brand: one.brand.clone(),
        manufacturer: one.manufacturer.clone(),
        category: one.category.clone(),
        size: one.size.clone(),
        own: one.own,
        pictures: one.pictures.clone(),
    }
}

/// Runs `find` over the newest catalogue, on a thread that may block.
pub(crate) async fn search<R: Send + 'static>(
    service: &ShelfService,
    call: &CallContext,
    request: v1::SearchRequest,
    find: impl FnOnce(&Catalogue, &v1::SearchRequest) -> R + Send + 'static,
) -> Result<R, ApiError> {
    if request.search.len() > SEARCH_BYTES_MAX {
        let why = format!("must have at most {SEARCH_BYTES_MAX} bytes");
        return Err(ApiError::invalid("search", why));
    }
    let index = service.catalogues.newest_index(call.environment()).await?;
    let found = service.threads.run(move || find(index.catalogue(), &request));
    Ok(found.await?)
}

/// True if the texts have all words of a [`folded`] search.
fn has_words<const N: usize>(texts: [&String; N], search: &str) -> bool {
    search.is_empty() || {
        let text = folded(&texts.map(String::as_str).join(" "));
        search.split_whitespace().all(|word| text.contains(word))
    }
}

/// The first items, and `after` for the next page.
fn page<'a, T>(
    mut items: impl Iterator<Item = &'a T>,
    limit: u32,
    number: fn(&T) -> &String,
) -> (Vec<&'a T>, String) {
    let size = if limit == 0 { LIST_MAX } else { limit.min(LIST_MAX) };
    let found: Vec<&T> = items.by_ref().take(size as usize).collect();
    let next = items.next().and(found.last()).map(|last| number(last).clone());
    (found, next.unwrap_or_default())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_search_finds_all_its_words_in_any_case_and_goes_on_after_its_page() {
        let stores =
            [("1", "Markt Süd"), ("2", "Markt Nord"), ("3", "SÜDER MARKT")].map(|(store, name)| Store {
                store: store.into(),
                name: name.into(),
                ..Store::default()
            });
        let catalogue = Catalogue {
            stores: stores.into(),
            ..Catalogue::default()
        };
        let find = |search: &str, after: &str, limit| {
            let request = v1::SearchRequest {
                search: search.into(),
                after: after.into(),
                limit,
                ..Default::default()
            };
            let v1::StoresReply { stores: found, next } = store_page(
                stores_matching(&catalogue, &request, &People::default()),
                &request,
                &People::default(),
            );
            let found: String = found.iter().map(|one| one.store.as_str()).collect();
            [found, next]
        };
        assert_eq!(find("", "", 0), ["123", ""]);
        assert_eq!(find("süd markt", "", 1), ["1", "1"]);
        assert_eq!(find("süd markt", "1", 1), ["3", ""]);
        assert_eq!(find("2 süd", "", 0), ["", ""]);
    }
}
