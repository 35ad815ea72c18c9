//! All products that can stand on the shelves of rendered visits. Each brand has one product without a variety, and one
//! product for each variety. Start with [`Assortment`].

use rebound_shelf::catalogue::{self, Catalogue, Period, PriceRule, Scope, Target};
use rebound_shelf::price::Price;

use crate::catalogue::{BRANDS, Brand, Shape, Variant, variants};
use crate::design::Design;
use crate::fonts::Fonts;
use crate::plan::{HEADROOM_UNITS, Pack, new_price};
use crate::rng::Rng;

/// The chains that stores belong to.
pub static CHAINS: [Chain; 3] = [
    Chain {
        name: "Northgate",
        currency: "EUR",
        coin: 1,
        dearer: 0,
    },
    Chain {
        name: "Southgate",
        currency: "EUR",
        coin: 1,
        dearer: 10,
    },
    Chain {
        name: "Eastgate",
        currency: "JPY",
        coin: 100,
        dearer: 50,
    },
];
/// How much the price on a tag may differ from the agreed price, in coins.
const TOLERANCE: u32 = 5;
/// Free height above the board of a low shelf and of a high shelf, in pixels at a photo height of 1200.
pub const LOW_UNITS: f32 = 159.0;
pub const HIGH_UNITS: f32 = 234.0;
/// How long a unit is in the shop.
const MM_PER_UNIT: f32 = 0.8;
/// The number of manufacturers. Brands are assigned to them round-robin.
const MANUFACTURERS: usize = 7;
/// How many of the manufacturers belong to the customer. They come first; the others are competitors.
const OWN_MANUFACTURERS: usize = 3;

/// A chain of stores with its own prices.
pub struct Chain {
    pub name: &'static str,
    currency: &'static str,
    /// The smallest coin, in hundredths of the currency: 100 where prices are whole numbers.
    pub coin: u32,
    /// How many coins it adds to each product's price.
    dearer: u32,
}

/// The products of all stores. Their sizes, designs and prices depend on the seed of the whole set of visits.
pub struct Assortment {
    /// Sorted by number.
    pub products: Vec<Product>,
}

/// A product: a brand's pack with one printed variety, or with none.
pub struct Product {
    /// The customer's number of the product.
    pub sku: String,
    pub brand: &'static Brand,
    pub variant: Option<&'static Variant>,
    /// In units.
    pub pack: Pack,
    pub design: Design,
    pub is_own: bool,
    manufacturer: &'static Brand,
    /// In coins.
    price: u32,
}

impl Assortment {
    pub fn new(seed: u64, fonts: &Fonts) -> Assortment {
        // Use the random stream of photo number 0. No photo or visit uses it, because their numbers start at 1.
        let mut rng = Rng::of_photo(seed, 0);
        let mut designer = rng.clone().split();
        let mut products = Vec::new();
        for (number, brand) in BRANDS.iter().enumerate() {
            let room = if is_low(brand.shape) {
                LOW_UNITS
            } else {
                HIGH_UNITS
            };
            let pack = Pack::new(&mut rng, fonts, brand, room - HEADROOM_UNITS, 1.0);
            let designs = Design::of_brand(&mut designer);
            let usual = price(&mut rng);
            let varieties = variants(brand.shape).iter().map(Some);
            for (variety, variant) in std::iter::once(None).chain(varieties).enumerate() {
                // A separate price for this variety. It is used in one case of four; otherwise the brand's usual price
                // applies.
                let own = price(&mut rng);
                products.push(Product {
                    sku: format!("{}", 10_000 + 10 * number + variety),
                    brand,
                    variant,
                    pack,
                    design: designs[variety],
                    is_own: number % MANUFACTURERS < OWN_MANUFACTURERS,
                    manufacturer: &BRANDS[number % MANUFACTURERS],
                    price: if rng.chance(75) { usual } else { own },
                });
            }
        }
        Assortment { products }
    }

    /// The product with this brand and variety.
    pub fn find(&self, brand: &str, variant: Option<&str>) -> Option<&Product> {
        self.products
            .iter()
            .find(|product| product.brand.name == brand && product.variant.map(|v| v.word) == variant)
    }

    /// Builds the customer's catalogue: all products, the prices and targets of the customer's own brands, and the
    /// entries of each store ([`Visit::rules`](super::Visit::rules)).
    pub fn catalogue(&self, stores: impl IntoIterator<Item = Catalogue>) -> Catalogue {
        let own = || self.products.iter().filter(|product| product.is_own);
        let prices = own().flat_map(|product| {
            CHAINS.iter().map(|chain| PriceRule {
                scope: Scope::Chain(chain.name.to_owned()),
                sku: product.sku.clone(),
                price: product.price(chain),
                tolerance: Price(TOLERANCE * chain.coin),
                currency: chain.currency.to_owned(),
                period: Period::default(),
            })
        });
        let brands = own().filter(|product| product.variant.is_none());
        let targets = brands.map(|product| Target {
            category: category(product.brand.shape).to_owned(),
            brand: title(product.brand.name),
            facing_share: 150,
            weight: 1,
        });
        let mut all = Catalogue {
            products: self.products.iter().map(Product::described).collect(),
            prices: prices.collect(),
            targets: targets.collect(),
            ..Catalogue::default()
        };
        for rules in stores {
            all.stores.extend(rules.stores);
            all.must_stock.extend(rules.must_stock);
            all.planograms.extend(rules.planograms);
        }
        all.stores.sort_by(|one, other| one.store.cmp(&other.store));
        all.planograms.sort_by(|one, other| one.name.cmp(&other.name));
        all.must_stock
            .sort_by(|one, other| (&one.scope, &one.sku).cmp(&(&other.scope, &other.sku)));
        all.prices
            .sort_by(|one, other| (&one.scope, &one.sku).cmp(&(&other.scope, &other.sku)));
        all.targets
            .sort_by(|one, other| (&one.category, &one.brand).cmp(&(&other.category, &other.brand)));
        all
    }
}

/// A random price, in coins.
fn price(rng: &mut Rng) -> u32 {
    let (whole, cents) = new_price(rng);
    whole * 100 + cents
}

impl Product {
    /// The product's price in a store chain.
    pub fn price(&self, chain: &Chain) -> Price {
        Price((self.price + chain.dearer) * chain.coin)
    }

    /// The unit for which tags give a unit price, and how many thousandths of it are in a pack.
    pub fn content(&self) -> (&'static str, u32) {
        match self.brand.shape {
            Shape::Box => ("1 kg", 375),
            Shape::Bottle => ("1 l", 500),
            Shape::Can => ("1 l", 330),
            Shape::Gable => ("1 l", 1000),
            Shape::Jar => ("1 kg", 250),
            Shape::Pouch => ("1 kg", 150),
        }
    }

    pub fn category(&self) -> &'static str {
        category(self.brand.shape)
    }

    /// The name in the customer's catalogue.
    pub fn name(&self) -> String {
        let variety = self.variant.map(|variant| title(variant.word));
        let words = [
            Some(title(self.brand.name)),
            variety,
            Some(size(self.brand.shape).to_owned()),
        ];
        words.into_iter().flatten().collect::<Vec<_>>().join(" ")
    }

    /// The product as the customer's catalogue describes it.
    fn described(&self) -> catalogue::Product {
        let mm = |units: f32| (units * MM_PER_UNIT).round() as u32;
        catalogue::Product {
            sku: self.sku.clone(),
            gtin: gtin(&self.sku),
            name: self.name(),
            brand: title(self.brand.name),
            manufacturer: format!("{} Foods", title(self.manufacturer.name)),
            category: self.category().to_owned(),
            size: size(self.brand.shape).to_owned(),
            width_mm: mm(self.pack.width),
            height_mm: mm(self.pack.height),
            own: self.is_own,
            ..catalogue::Product::default()
        }
    }
}

/// True if packs of this shape stand on low shelves.
pub fn is_low(shape: Shape) -> bool {
    matches!(shape, Shape::Can | Shape::Jar)
}

/// The product category of packs with this shape.
fn category(shape: Shape) -> &'static str {
    match shape {
        Shape::Box => "Cereals",
        Shape::Bottle | Shape::Can => "Soft drinks",
        Shape::Gable => "Milk drinks",
        Shape::Jar => "Spreads and sauces",
        Shape::Pouch => "Snacks",
    }
}

/// The weight or volume of a pack of this shape, for the catalogue. It cannot be read on the photos.
fn size(shape: Shape) -> &'static str {
    match shape {
        Shape::Box => "375 g",
        Shape::Bottle => "500 ml",
        Shape::Can => "330 ml",
        Shape::Gable => "1 l",
        Shape::Jar => "250 g",
        Shape::Pouch => "150 g",
    }
}

/// Converts a word in capitals to title case. Catalogues write names in this way, while packs show them in capitals.
pub fn title(word: &str) -> String {
    let (first, rest) = word.split_at(1);
    first.to_owned() + &rest.to_lowercase()
}

/// A product's GTIN, the number under its barcode. It begins with 2: such numbers are free for use within a company.
fn gtin(sku: &str) -> String {
    let digits = format!("2{sku:0>11}");
    let weighted = |(at, digit): (usize, u8)| u32::from(digit - b'0') * [1, 3][at % 2];
    let sum: u32 = digits.bytes().enumerate().map(weighted).sum();
    format!("{digits}{}", (10 - sum % 10) % 10)
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn a_product_is_described_as_a_customer_would() {
        let fonts = Fonts::load().expect("the built-in fonts are fonts");
        let assortment = Assortment::new(1, &fonts);
        let catalogue = assortment.catalogue([]);
        let lemon = assortment.find("KORVIN", Some("LEMON")).expect("is there");
        let described = catalogue.product(&lemon.sku).expect("is there");
        assert_eq!(described.name, "Korvin Lemon 500 ml");
        assert_eq!(
            (described.brand.as_str(), described.category.as_str()),
            ("Korvin", "Soft drinks")
        );
        assert_eq!(
            assortment.find("KORVIN", None).expect("is there").name(),
            "Korvin 500 ml"
        );
        assert_eq!(gtin("10111"), "2000000101118");
        let skus: BTreeSet<&str> = catalogue
            .products
            .iter()
            .map(|product| product.sku.as_str())
            .collect();
        assert_eq!(skus.len(), assortment.products.len(), "each number is there once");
        assert!(catalogue.products.is_sorted_by(|one, next| one.sku < next.sku));
        let own = catalogue.products.iter().filter(|product| product.own).count();
        assert_eq!(catalogue.prices.len(), own * CHAINS.len());
    }
}
