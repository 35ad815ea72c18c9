//! Which picture belongs to which product: by the products' column `picture` ([`Named`]), or by a file's name
//! ([`Owners`]). The caller reads the files.

use std::collections::BTreeMap;

use rebound_text::plain_name;

use super::cells::{Cells, is_blank};
use super::known::Numbers;
use super::words::Field;
use crate::catalogue::{Catalogue, Product};

/// Endings of the names of picture files, also of formats that cannot be read.
const ENDINGS: [&str; 13] = [
    "jpg", "jpeg", "jfif", "png", "webp", "avif", "bmp", "eps", "gif", "heic", "psd", "tif", "tiff",
];
/// What may stand between a product's number and the rest of a file's name.
const SEPARATORS: [char; 6] = ['_', '-', ' ', '.', '(', ')'];
/// Words in a file's name that mean the front of the pack.
const FRONT: [&str; 6] = ["front", "main", "vorne", "vorderseite", "face", "frontal"];
/// Other words in a file's name that say how the pack is shown.
const VIEWS: [&str; 16] = [
    "back", "side", "left", "right", "top", "bottom", "angle", "old", "new", "alt", "neu", "copy",
    "packshot", "hinten", "seite", "dos",
];
/// Longest text that is taken for a counter, such as `2` or `02`, in digits.
const COUNTER_MAX: usize = 2;

/// A picture that a list of products names.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Named {
    pub sku: String,
    /// The list's [`File::name`](super::File::name). A relative path starts in that file's folder.
    pub list: String,
    /// A path or a URL, as the list has it.
    pub picture: String,
}

/// True if a file's name ends like that of a picture.
pub fn is_picture(name: &str) -> bool {
    let ending = name.rsplit_once('.').map(|(_, ending)| ending.to_lowercase());
    ending.is_some_and(|ending| ENDINGS.contains(&ending.as_str()))
}

/// True if the text begins with `http://` or `https://`.
pub fn is_url(text: &str) -> bool {
    let scheme = text.split_once("://").map(|(scheme, _)| scheme);
    scheme.is_some_and(|scheme| scheme.eq_ignore_ascii_case("http") || scheme.eq_ignore_ascii_case("https"))
}

/// The pictures that a row names, in the order of its columns. No cell is an error: a bad one spoils only a picture.
pub(super) fn in_row<'a>(cells: &'a Cells<'_>) -> impl Iterator<Item = &'a str> {
    let columns = cells.columns.all.iter().enumerate();
    columns
        .filter(|(_, column)| column.field == Some(Field::Picture))
        .flat_map(|(at, _)| cells.row.get(at).split([';', '|', '\n']))
        .flat_map(split)
        .map(|picture| picture.trim().trim_matches(['"', '\'']))
        .filter(|picture| !is_blank(picture))
}

/// Splits at the commas and spaces that stand between two pictures. Both also occur within names and URLs.
fn split(text: &str) -> Vec<&str> {
    let is_gap = |c: char| c == ',' || c.is_whitespace();
    let (mut parts, mut begin) = (Vec::new(), 0);
    for (at, _) in text.match_indices(is_gap) {
        if at <= begin {
            continue;
        }
        let (before, rest) = (
            text[begin..at].trim_start(),
            text[at..].trim_start_matches(is_gap),
        );
        let is_within_url = is_url(before) && text[at..].strip_prefix(',') == Some(rest);
        if is_url(rest) || is_picture(before) && !is_within_url {
            parts.push(before);
            begin = text.len() - rest.len();
        }
    }
    parts.push(&text[begin..]);
    parts
}

/// Gives products that come without pictures those that they had in `old`, also if their number is now spelt
/// differently, or only their barcode is the same.
pub(super) fn keep(products: &mut [Product], old: &Catalogue) {
    let shown = old.products.iter().filter(|product| !product.pictures.is_empty());
    let mut left: BTreeMap<&str, &[String]> = shown
        .map(|product| (product.sku.as_str(), product.pictures.as_slice()))
        .collect();
    for product in products.iter_mut() {
        product.pictures = left.remove(product.sku.as_str()).unwrap_or_default().to_vec();
    }
    if left.is_empty() {
        return;
    }
    let numbers = Numbers::of_products(old.products.iter());
    for product in products.iter_mut().filter(|product| product.pictures.is_empty()) {
        let by_barcode = numbers.find(&product.gtin).filter(|sku| {
            let before = old.product(sku);
            before.is_some_and(|before| before.gtin == product.gtin)
        });
        let skus = [&product.sku].into_iter().chain(&product.other_skus);
        let mut earlier = skus.filter_map(|sku| numbers.find(sku)).chain(by_barcode);
        product.pictures = earlier
            .find_map(|sku| left.remove(sku))
            .unwrap_or_default()
            .to_vec();
    }
}

/// Finds the product that a file in a folder of pictures shows.
pub struct Owners<'a> {
    numbers: Numbers<'a>,
    /// The separators that no product's number contains. Whatever follows one of them is not part of a number.
    safe: Vec<char>,
}

/// How a file's name ranks among those of one product. The first one is shown to people.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Rank {
    /// The name is the product's number and nothing else.
    Plain,
    Front,
    Other,
}

impl<'a> Owners<'a> {
    pub fn of(catalogue: &'a Catalogue) -> Owners<'a> {
        let products = &catalogue.products;
        let is_safe = |separator: &char| !products.iter().any(|product| product.sku.contains(*separator));
        Owners {
            numbers: Numbers::of_products(products.iter()),
            safe: SEPARATORS.into_iter().filter(is_safe).collect(),
        }
    }

    /// The SKU for a file, by its name without the ending (`stem`), or else by the name of the `folder` that it is in.
    pub fn find(&self, folder: &str, stem: &str) -> Option<(&'a str, Rank)> {
        let stem = plain_name(stem);
        let is_front = words(&stem).any(|word| FRONT.contains(&word.as_str()));
        let rank = if is_front { Rank::Front } else { Rank::Other };
        let by_name = self.numbers.find(&stem).map(|sku| (sku, Rank::Plain));
        let by_name = by_name.or_else(|| Some((self.by_beginning(&stem)?, rank)));
        let by_folder = self.by_beginning(&plain_name(folder)).map(|sku| (sku, rank));
        // `4711/1.jpg` shows product 4711, even if there is a product 1.
        if is_view(&stem) {
            by_folder.or(by_name)
        } else {
            by_name.or(by_folder)
        }
    }

    /// The product with the longest number that `name` begins with. `AB-1-XL` is not taken for `AB-1`: it may be a
    /// product that the catalogue lacks.
    fn by_beginning(&self, name: &str) -> Option<&'a str> {
        let ends = name.rmatch_indices(SEPARATORS).map(|(at, _)| at);
        let ends = ends.filter(|at| name[*at..].starts_with(self.safe.as_slice()) || is_view(&name[*at..]));
        std::iter::once(name.len())
            .chain(ends)
            .find_map(|at| self.numbers.find(&name[..at]))
    }
}

fn words(text: &str) -> impl Iterator<Item = String> {
    let words = text.split(SEPARATORS).filter(|word| !word.is_empty());
    words.map(str::to_lowercase)
}

/// True if the text has only counters and words such as `front`.
fn is_view(text: &str) -> bool {
    words(text).all(|word| {
        let is_counter = word.len() <= COUNTER_MAX && word.parse::<u8>().is_ok();
        is_counter || FRONT.contains(&word.as_str()) || VIEWS.contains(&word.as_str())
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::import::{File, Import, read};

    fn list(text: &str) -> Import {
        let file = File {
            name: "lists/a.csv".into(),
            bytes: text.into(),
        };
        read(&[file]).expect(text)
    }

    fn named(text: &str) -> Vec<String> {
        let all = list(text).pictures.into_iter();
        all.map(|one| format!("{} {}", one.sku, one.picture)).collect()
    }

    #[test]
    fn columns_of_pictures_have_many_names() {
        let names = "picture,Pictures,Image URL,image_link,Image Src,photo,Bild,Bild-URL,Produktbild,Pack shot,Imagen";
        for name in names.split(',') {
            assert_eq!(
                named(&format!("sku,name,{name}\n7,Kefir,k.jpg\n")),
                ["7 k.jpg"],
                "{name}"
            );
        }
        assert_eq!(
            named("sku,name,picture,Page URL,picture 2,Image 3 URL\n7,Kefir,a.jpg,http://x/p,b.jpg,c.jpg\n"),
            ["7 a.jpg", "7 b.jpg", "7 c.jpg"]
        );
        assert_eq!(
            list("sku,name,Bild\n7,Kefir,k.jpg\n").pictures[0].list,
            "lists/a.csv"
        );
    }

    #[test]
    fn a_cell_may_name_several_pictures() {
        for (cell, wanted) in [
            ("a.jpg; b.jpg|c", &["a.jpg", "b.jpg", "c"][..]),
            (
                "a.jpg,b.PNG c.webp\nd.jpg",
                &["a.jpg", "b.PNG", "c.webp", "d.jpg"],
            ),
            (
                "Kefir, mild  500 g.jpg, ä.jpg",
                &["Kefir, mild  500 g.jpg", "ä.jpg"],
            ),
            (
                "http://x/d_a.png,w_9/1,HTTP://x/2 http://x/3",
                &["http://x/d_a.png,w_9/1", "HTTP://x/2", "http://x/3"],
            ),
            ("http://x/a.jpg, b.jpg", &["http://x/a.jpg", "b.jpg"]),
            ("-", &[]),
            ("#N/A", &[]),
        ] {
            let wanted: Vec<String> = wanted.iter().map(|picture| format!("7 {picture}")).collect();
            assert_eq!(named(&format!("sku,name,picture\n7,Kefir,\"{cell}\"\n")), wanted);
        }
    }

    #[test]
    fn no_picture_makes_a_list_wrong() {
        let long = "x".repeat(2_000);
        let text = format!("sku,name,picture\n7,Kefir,a.jpg\n7,Kefir,b.jpg\n8,Quark,{long}\n");
        assert_eq!(list(&text).lists.products.len(), 2);
        assert_eq!(named(&text)[..2], ["7 a.jpg", "7 b.jpg"]);
    }

    #[test]
    fn products_that_are_imported_again_keep_their_pictures() {
        let first = "sku,gtin,name\n007,,Kefir\n8,,Quark\n9,4006381333931,Skyr\n10,,Tofu\n";
        let (mut old, _) = Catalogue::default().with(list(first));
        for product in &mut old.products {
            product.pictures = vec![product.name.clone()];
        }
        let second = "sku,gtin,name\n7,,Kefir\n8,,Quark\n08,,Milk\nS9,4006381333931,Skyr\n";
        let (new, _) = old.with(list(second));
        let pictures: Vec<_> = new.products.iter().map(|one| one.pictures.concat()).collect();
        assert_eq!(pictures, ["", "Kefir", "Quark", "Skyr"]);
    }

    #[test]
    fn a_file_is_found_by_sku_or_barcode() {
        let text =
            "sku,gtin,name\n0012,4006381333931,Müsli\n1,,Kefir\nAB-1,,Quark\nAB-1-2,,Skyr\nKäse,,Käse\n";
        let (catalogue, _) = Catalogue::default().with(list(text));
        let owners = Owners::of(&catalogue);
        for (folder, stem, wanted) in [
            ("", "0012", Some(("0012", Rank::Plain))),
            ("dairy", "12", Some(("0012", Rank::Plain))),
            ("", "04006381333931_C1N1", Some(("0012", Rank::Other))),
            ("", "12-Front", Some(("0012", Rank::Front))),
            ("", "12 (2)", Some(("0012", Rank::Other))),
            ("", "ab-1_2", Some(("AB-1", Rank::Other))),
            ("", "AB-1-2", Some(("AB-1-2", Rank::Plain))),
            ("", "AB-1-2-back", Some(("AB-1-2", Rank::Other))),
            ("", "Ka\u{308}se", Some(("Käse", Rank::Plain))),
            ("12", "1", Some(("0012", Rank::Other))),
            ("12 Müsli", "front", Some(("0012", Rank::Front))),
            ("12", "AB-1", Some(("AB-1", Rank::Plain))),
            ("", "AB-1-XL", None),
            ("", "123", None),
            ("", "IMG_0012", None),
        ] {
            assert_eq!(owners.find(folder, stem), wanted, "{folder}/{stem}");
        }
    }
}
