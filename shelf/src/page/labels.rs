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
    /// Explains the sketches of the photos.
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
    sketches: "Products are grey, empty places dashed, and displays framed in blue. The numbers are those under “To do”.",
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
    sketches: "Produkte sind grau, leere Plätze gestrichelt und Displays blau umrandet. Die Nummern sind die unter „Zu tun“.",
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
