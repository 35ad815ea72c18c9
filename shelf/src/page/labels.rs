//! Translated texts that only the HTML page uses. Start with [`Labels`].

use crate::language::Language;

/// The texts that only the HTML page uses, in one language.
pub struct Labels {
    pub preliminary: &'static str,
    /// Names the report's revision.
    pub revision: fn(u32) -> String,
    /// Says that there is nothing to do yet. The page shows this text while photos are still missing.
    pub no_actions_yet: &'static str,
    /// Writes a fraction by its parts: `3 of 5`.
    pub of: fn(&str, &str) -> String,
    /// Names a row on a photo by its number from the top, from 1, and the number of rows.
    pub row: fn(u32, u32) -> String,
    /// Introduces the rest of a list, with its length.
    pub more: fn(usize) -> String,
    /// The photo has not been read yet.
    pub waiting: &'static str,
    /// The photo could not be read.
    pub failed: &'static str,
    /// Heading of the shares of packs whose category is not known.
    pub no_category: &'static str,
    pub planogram: &'static str,
    /// Goes before a product's SKU.
    pub number: &'static str,
    /// Caption of the place to which a pack is moved.
    pub goes_here: &'static str,
    /// Caption of the place from which a pack is moved.
    pub stands_here: &'static str,
    pub how_to_answer: &'static str,
    /// Names a place of a question by its number from 1.
    pub place: fn(u32) -> String,
    /// A question has no places.
    pub no_places: &'static str,
    /// Explains the marks on the photos.
    pub marks: &'static str,
    /// Explains the grey boxes that stand in for photos.
    pub sketches: &'static str,
    /// Title of the list of overlapping photos. Takes the list's length.
    pub overlaps: fn(usize) -> String,
    /// Says that two photos share facings, which count once. Takes the photos' numbers and the number of facings.
    pub merged: fn(usize, usize, u32) -> String,
    /// Says that two photos may show the same products, which then count twice. Takes the photos' numbers.
    pub not_merged: fn(usize, usize) -> String,
}

static ENGLISH: Labels = Labels {
    preliminary: "Preliminary.",
    revision: |revision| format!("Version {revision}"),
    no_actions_yet: "Nothing to do yet.",
    of: |count, all| format!("{count} of {all}"),
    row: |row, rows| format!("shelf {row} of {rows} from the top"),
    more: |count| format!("{count} more"),
    waiting: "Not read yet",
    failed: "Not readable",
    no_category: "Without a category",
    planogram: "Planogram",
    number: "No.",
    goes_here: "It goes here.",
    stands_here: "Now it is here.",
    how_to_answer: "The photos leave these open. Look at the shelf, and answer yes or no. If a place shows the product, give its number too.",
    place: |number| format!("Place {number}"),
    no_places: "No pack on the photos looks like it.",
    marks: "Named packs are framed in green, other packs in white, empty places dashed, and displays in blue. The numbers are those under “To do”. Zoom in to read the names.",
    sketches: "Where the photo is not available, products are grey, empty places dashed, and displays framed in blue. The numbers are those under “To do”.",
    overlaps: |count| format!("Photos that overlap: {count}"),
    merged: |one, other, facings| match facings {
        1 => format!("Photos {one} and {other} both show 1 facing. It counts once."),
        _ => format!("Photos {one} and {other} both show {facings} facings. They count once."),
    },
    not_merged: |one, other| {
        format!("Photos {one} and {other} may show the same products, which are counted twice then.")
    },
};

static GERMAN: Labels = Labels {
    preliminary: "Vorläufig.",
    revision: |revision| format!("Fassung {revision}"),
    no_actions_yet: "Noch ist nichts zu tun.",
    of: |count, all| format!("{count} von {all}"),
    row: |row, rows| format!("Boden {row} von {rows} von oben"),
    more: |count| format!("{count} weitere"),
    waiting: "Noch nicht gelesen",
    failed: "Nicht lesbar",
    no_category: "Ohne Kategorie",
    planogram: "Planogramm",
    number: "Nr.",
    goes_here: "Hierher gehört es.",
    stands_here: "Hier steht es jetzt.",
    how_to_answer: "Die Fotos lassen das offen. Bitte im Regal nachsehen und mit Ja oder Nein antworten. Wenn eine Stelle das Produkt zeigt, auch ihre Nummer angeben.",
    place: |number| format!("Stelle {number}"),
    no_places: "Keine Packung auf den Fotos sieht so aus.",
    marks: "Erkannte Packungen sind grün umrandet, andere weiß, leere Plätze gestrichelt und Displays blau. Die Nummern sind die unter „Zu tun“. Zum Lesen der Namen vergrößern.",
    sketches: "Wo das Foto nicht verfügbar ist, sind Produkte grau, leere Plätze gestrichelt und Displays blau umrandet. Die Nummern sind die unter „Zu tun“.",
    overlaps: |count| format!("Fotos, die sich überschneiden: {count}"),
    merged: |one, other, facings| match facings {
        1 => format!("Die Fotos {one} und {other} zeigen beide 1 Facing. Es zählt einmal."),
        _ => format!("Die Fotos {one} und {other} zeigen beide {facings} Facings. Sie zählen einmal."),
    },
    not_merged: |one, other| {
        format!(
            "Die Fotos {one} und {other} zeigen vielleicht dieselben Produkte. Dann sind sie doppelt gezählt."
        )
    },
};

impl Labels {
    pub fn of(language: Language) -> &'static Labels {
        match language {
            Language::English => &ENGLISH,
            Language::German => &GERMAN,
        }
    }
}
