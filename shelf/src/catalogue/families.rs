//! A family is one design in all its sizes and forms. Start with [`Catalogue::families`].

use super::{Catalogue, Product};

impl Catalogue {
    /// The name of each product's family, in the order of the products.
    pub fn families(&self) -> Vec<String> {
        self.products.iter().map(Product::caption).collect()
    }
}
