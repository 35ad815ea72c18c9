//! Searches the stores and the products of the newest catalogue.

use rebound_api::text::text_opt;
use rebound_core::limits::LIST_MAX;
use rebound_proto::v1;
use serde::{Deserialize, Serialize};
use utoipa::{IntoParams, ToSchema};
use utoipa_axum::routes;

use crate::{Caller, Json, Paging, Problem, Query, Routes};

pub(super) fn routes() -> Routes {
    Routes::new()
        .routes(routes!(list_stores))
        .routes(routes!(list_products))
}

#[derive(Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
struct Search {
    /// Words or parts of words that must all occur, in any order and case; at most 200 bytes.
    search: Option<String>,
}

impl Search {
    fn request(self, paging: Paging) -> Result<v1::SearchRequest, Problem> {
        Ok(v1::SearchRequest {
            timeout_us: 0,
            search: self.search.unwrap_or_default(),
            limit: paging.limit(LIST_MAX)?,
            after: paging.cursor.unwrap_or_default(),
        })
    }
}

/// A store. What the catalogue does not say is empty.
#[derive(Serialize, ToSchema)]
struct Store {
    /// The number with which a visit is opened.
    store: String,
    name: String,
    chain: String,
    channel: String,
    region: String,
}

/// A page of stores.
#[derive(Serialize, ToSchema)]
struct StorePage {
    stores: Vec<Store>,
    /// The `cursor` of the next page; null: there is none.
    next: Option<String>,
}

/// Lists stores, or searches their numbers, names, chains and regions.
#[utoipa::path(get, path = "/v1/stores", tag = "catalogues", params(Search, Paging),
    responses((status = 200, description = "Stores in the order of their numbers.", body = StorePage)))]
async fn list_stores(
    caller: Caller,
    Query(search): Query<Search>,
    Query(paging): Query<Paging>,
) -> Result<Json<StorePage>, Problem> {
    let page = caller.shelf().stores(search.request(paging)?).await?.into_inner();
    let stores = page.stores.into_iter().map(|one| Store {
        store: one.store,
        name: one.name,
        chain: one.chain,
        channel: one.channel,
        region: one.region,
    });
    Ok(Json(StorePage {
        stores: stores.collect(),
        next: text_opt(page.next),
    }))
}

/// A product. What the catalogue does not say is empty.
#[derive(Serialize, ToSchema)]
pub(super) struct Product {
    sku: String,
    /// The number under the barcode.
    gtin: String,
    name: String,
    brand: String,
    manufacturer: String,
    category: String,
    size: String,
    /// True for the customer's own products, false for competitors'.
    own: bool,
    /// Its pack shots, for `/v1/pictures/{digest}`. The first is the one to show.
    pictures: Vec<String>,
}

impl From<v1::CatalogueProduct> for Product {
    fn from(one: v1::CatalogueProduct) -> Product {
        Product {
            sku: one.sku,
            gtin: one.gtin,
            name: one.name,
            brand: one.brand,
            manufacturer: one.manufacturer,
            category: one.category,
            size: one.size,
            own: one.own,
            pictures: one.pictures,
        }
    }
}

/// A page of products.
#[derive(Serialize, ToSchema)]
struct ProductPage {
    products: Vec<Product>,
    /// The `cursor` of the next page; null: there is none.
    next: Option<String>,
}

/// Lists products, or searches their numbers, barcodes, names, brands, categories and sizes.
#[utoipa::path(get, path = "/v1/products", tag = "catalogues", params(Search, Paging),
    responses((status = 200, description = "Products in the order of their numbers.", body = ProductPage)))]
async fn list_products(
    caller: Caller,
    Query(search): Query<Search>,
    Query(paging): Query<Paging>,
) -> Result<Json<ProductPage>, Problem> {
    let page = caller
        .shelf()
        .products(search.request(paging)?)
        .await?
        .into_inner();
    let products = page.products.into_iter().map(Product::from);
    Ok(Json(ProductPage {
        products: products.collect(),
        next: text_opt(page.next),
    }))
}
