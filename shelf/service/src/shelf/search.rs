//! The calls that search the stores and the products of the newest catalogue.

use rebound_core::limits::LIST_MAX;
use rebound_proto::v1;
use rebound_service::{ApiError, CallContext};
use rebound_shelf::catalogue::{Catalogue, Product, Store};

use crate::service::ShelfService;

/// Longest search, in bytes.
const SEARCH_BYTES_MAX: usize = 200;

pub(super) async fn stores(
    service: &ShelfService,
    call: &CallContext,
    request: v1::SearchRequest,
) -> Result<v1::StoresReply, ApiError> {
    search(service, call, request, |catalogue, request| {
        let (found, next) = page(&catalogue.stores, request, |one: &Store| {
            [&one.store, &one.name, &one.chain, &one.sales_region]
        });
        let stores = found.into_iter().map(|one| v1::CatalogueStore {
            store: one.store.clone(),
            name: one.name.clone(),
            chain: one.chain.clone(),
            channel: one.channel.clone(),
            region: one.sales_region.clone(),
        });
        let stores = stores.collect();
        v1::StoresReply { stores, next }
    })
    .await
}

pub(super) async fn products(
    service: &ShelfService,
    call: &CallContext,
    request: v1::SearchRequest,
) -> Result<v1::ProductsReply, ApiError> {
    search(service, call, request, |catalogue, request| {
        let (found, next) = page(&catalogue.products, request, |one: &Product| {
            [
                &one.sku,
                &one.gtin,
                &one.name,
                &one.brand,
                &one.category,
                &one.size,
            ]
        });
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
async fn search<R: Send + 'static>(
    service: &ShelfService,
    call: &CallContext,
    request: v1::SearchRequest,
    find: fn(&Catalogue, &v1::SearchRequest) -> R,
) -> Result<R, ApiError> {
    if request.search.len() > SEARCH_BYTES_MAX {
        let why = format!("must have at most {SEARCH_BYTES_MAX} bytes");
        return Err(ApiError::invalid("search", why));
    }
    let index = service.catalogues.newest_index(call.environment()).await?;
    let found = service.threads.run(move || find(index.catalogue(), &request));
    Ok(found.await?)
}

/// The items whose `texts` have all words of the search, and `after` for the next page. The first text is the number by
/// which `items` is sorted.
fn page<'a, T, const N: usize>(
    items: &'a [T],
    request: &v1::SearchRequest,
    texts: fn(&T) -> [&String; N],
) -> (Vec<&'a T>, String) {
    let search = request.search.to_lowercase();
    let matches = |item: &&T| {
        let text = texts(item).map(String::as_str).join(" ").to_lowercase();
        search.split_whitespace().all(|word| text.contains(word))
    };
    let size = match request.limit {
        0 => LIST_MAX,
        limit => limit.min(LIST_MAX),
    };
    let first = items.partition_point(|item| *texts(item)[0] <= request.after);
    let mut all = items[first..].iter().filter(matches);
    let found: Vec<&T> = all.by_ref().take(size as usize).collect();
    let last = all.next().and(found.last());
    let next = last.map(|item| texts(item)[0].clone()).unwrap_or_default();
    (found, next)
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
        let find = |search: &str, after: &str, limit| {
            let request = v1::SearchRequest {
                search: search.into(),
                after: after.into(),
                limit,
                timeout_us: 0,
            };
            let (found, next) = page(&stores, &request, |one: &Store| [&one.store, &one.name]);
            let found: String = found.iter().map(|one| one.store.as_str()).collect();
            [found, next]
        };
        assert_eq!(find("", "", 0), ["123", ""]);
        assert_eq!(find("süd markt", "", 1), ["1", "1"]);
        assert_eq!(find("süd markt", "1", 1), ["3", ""]);
        assert_eq!(find("2 süd", "", 0), ["", ""]);
    }
}
