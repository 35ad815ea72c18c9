//! Reads planograms of JDA and Blue Yonder Space Planning (`.psa`). Start with [`read`].
//!
//! The format is not published. The positions of the fields are those on which independent programs agree. Each line is
//! a record. Fields are separated by commas, and a backslash stands before a comma that belongs to a text.

use std::collections::BTreeMap;

use rebound_memory::reserve;
use rebound_text::error::FileError;
use rebound_text::plain_name;

use super::cells::is_placeholder;
use crate::catalogue::{Place, Planogram};

/// The contents of a `.psa` file: planograms and their product numbers.
#[derive(Debug, Default, PartialEq)]
pub struct Psa {
    /// In the order of the file. A product is named by its barcode number here, or else by the customer's number.
    pub planograms: Vec<Planogram>,
    /// Maps each product's barcode number (UPC) to the customer's own number for that product.
    pub numbers: BTreeMap<String, String>,
    /// How many products were left out because they are not on a shelf, but on hooks, for example.
    pub left_out: usize,
}

/// True if the text looks like a `.psa` planogram file.
pub fn is_psa(text: &str) -> bool {
    let has = |record: &str| text.lines().any(|line| line.starts_with(record));
    has("Fixture,") && has("Position,")
}

/// A product on a shelf, in the file's own unit of length.
struct Position {
    upc: String,
    /// The height of the shelf above the floor.
    shelf: f64,
    /// The middle of the product.
    x: f64,
    /// How many packs stand side by side. Packs that stand on each other are one facing.
    facings: u32,
}

/// A planogram while its records are read.
#[derive(Default)]
struct Draft {
    name: String,
    /// Where each bay ends.
    bays: Vec<f64>,
    /// The height of the current shelf; `None`: the current fixture is no shelf.
    shelf: Option<f64>,
    positions: Vec<Position>,
}

/// Reads all planograms that have products. Those without a name are called `unnamed`, and one whose name is taken
/// gets a number. Shelves without products are skipped when the shelves are numbered.
///
/// # Errors
///
/// If a number is missing or wrong.
pub fn read(file: &str, text: &str, unnamed: &str) -> Result<Psa, FileError> {
    let mut psa = Psa::default();
    let (mut drafts, mut draft) = (Vec::new(), Draft::default());
    for (above, line) in text.lines().enumerate() {
        // Each byte may begin a field, in a list that doubles.
        reserve(2 * line.len() * size_of::<String>());
        let record = Record {
            file,
            line: above as u64 + 1,
            fields: fields(line),
        };
        let [upc, id] =
            [record.text(1), record.text(2)].map(|code| if is_placeholder(code) { "" } else { code });
        if matches!(record.text(0), "Product" | "Position") && !upc.is_empty() && !id.is_empty() {
            psa.numbers.entry(upc.to_owned()).or_insert_with(|| id.to_owned());
        }
        match (record.text(0), draft.shelf) {
            ("Planogram", _) => {
                drafts.push(std::mem::take(&mut draft));
                draft.name = plain_name(record.text(1));
            }
            ("Segment", _) => draft
                .bays
                .push(draft.bays.last().unwrap_or(&0.0) + record.number(4, "width")?),
            ("Fixture", _) if record.text(1) == "0" => draft.shelf = Some(record.number(6, "y")?),
            ("Fixture", _) => draft.shelf = None,
            ("Position", Some(_)) if upc.is_empty() && id.is_empty() => {
                let (problem, fix) = ("the position names no product", "export the planogram again");
                return Err(FileError::at(file, record.line, "UPC", problem, fix));
            }
            ("Position", Some(shelf)) => draft.positions.push(Position {
                upc: if upc.is_empty() { id } else { upc }.to_owned(),
                shelf,
                x: record.number(4, "x")? + record.number(5, "width").unwrap_or_default() / 2.0,
                facings: record.number(14, "facings")?.max(1.0) as u32,
            }),
            ("Position", None) => psa.left_out += 1,
            _ => {}
        }
    }
    drafts.push(draft);
    let mut counts: BTreeMap<String, u32> = BTreeMap::new();
    for draft in drafts.into_iter().filter(|draft| !draft.positions.is_empty()) {
        let name = if draft.name.is_empty() {
            unnamed
        } else {
            &draft.name
        };
        reserve(draft.positions.len() * size_of::<Place>());
        let count = counts.entry(name.to_lowercase()).or_default();
        *count += 1;
        psa.planograms.push(Planogram {
            name: if *count == 1 {
                name.to_owned()
            } else {
                format!("{name} ({count})")
            },
            places: places(draft.positions, &draft.bays),
        });
    }
    Ok(psa)
}

/// Converts coordinates to numbers of bays, shelves and places, counted from 1, from the left and from the top.
fn places(mut positions: Vec<Position>, bays: &[f64]) -> Vec<Place> {
    let bay = |position: &Position| {
        let before = bays.iter().filter(|end| **end <= position.x).count();
        before.min(bays.len().saturating_sub(1)) as u32 + 1
    };
    positions.sort_by(|a, b| {
        let height = b.shelf.total_cmp(&a.shelf);
        bay(a)
            .cmp(&bay(b))
            .then(height)
            .then(a.x.total_cmp(&b.x))
            .then_with(|| a.upc.cmp(&b.upc))
    });
    let mut places: Vec<Place> = Vec::new();
    let mut above = None;
    for position in positions {
        let bay = bay(&position);
        let (shelf, place) = match (places.last(), above) {
            (Some(last), Some(height)) if last.bay == bay && height == position.shelf => {
                (last.shelf, last.position + 1)
            }
            (Some(last), _) if last.bay == bay => (last.shelf + 1, 1),
            _ => (1, 1),
        };
        above = Some(position.shelf);
        places.push(Place {
            bay,
            shelf,
            position: place,
            sku: position.upc,
            facings: position.facings,
        });
    }
    places
}

struct Record<'a> {
    file: &'a str,
    line: u64,
    fields: Vec<String>,
}

impl Record<'_> {
    fn text(&self, at: usize) -> &str {
        self.fields.get(at).map(|field| field.trim()).unwrap_or_default()
    }

    fn number(&self, at: usize, name: &str) -> Result<f64, FileError> {
        let text = self.text(at);
        let number = text.parse().ok().filter(|number: &f64| number.is_finite());
        number.ok_or_else(|| {
            let problem = format!("`{text}` is not a number (field {at} of {})", self.text(0));
            FileError::at(self.file, self.line, name, problem, "export the planogram again")
        })
    }
}

/// Splits a line at its commas.
fn fields(line: &str) -> Vec<String> {
    let mut fields = vec![String::new()];
    let mut letters = line.chars();
    while let Some(letter) = letters.next() {
        let field = match letter {
            '\\' => letters.next(),
            ',' => {
                fields.push(String::new());
                None
            }
            _ => Some(letter),
        };
        if let Some(last) = fields.last_mut() {
            last.extend(field);
        }
    }
    fields
}
