//! German.

use crate::report::{Cause, Problem, ShareKind, Subject, Task, WhyNoDisplays, WhyNoPrice, WhyNotChecked};
use crate::shelf::Fault;
use crate::visit::Verdict;

use super::Texts;

const MONTHS: [&str; 12] = [
    "Januar",
    "Februar",
    "März",
    "April",
    "Mai",
    "Juni",
    "Juli",
    "August",
    "September",
    "Oktober",
    "November",
    "Dezember",
];

pub static TEXTS: Texts = Texts {
    code: "de",
    decimal: ',',
    thousands: '.',
    percent: "\u{a0}%",
    date: |date| {
        let month = MONTHS[usize::from(date.month().unsigned_abs()) - 1];
        format!("{}. {month} {}", date.day(), date.year())
    },

    action: |name, task| match task {
        Task::Refill => format!("{name} auffüllen: Der Platz ist leer."),
        Task::Place => format!("{name} ins Regal stellen: Das Produkt fehlt."),
        Task::MoreFacings { have, want } => format!("{name} braucht {want} Facings und hat {have}."),
        Task::Move {
            bay, shelf, position, ..
        } => format!("{name} umstellen: Regal {bay}, Boden {shelf} von oben, Platz {position}."),
        Task::CorrectPrice {
            seen,
            cents_unread,
            agreed,
        } => {
            let (seen, agreed) = (TEXTS.reading(*seen, *cents_unread), TEXTS.price(*agreed));
            format!("Preis von {name} ändern: {agreed} statt {seen}.")
        }
    },
    cents_unread: "Cent nicht lesbar",
    gap: |product, is_competitors| match (product, is_competitors) {
        (Some(product), true) => {
            format!("{product} hat eine Lücke. Wenn möglich, den Platz für uns gewinnen.")
        }
        (None, true) => {
            "Ein Wettbewerber hat eine Lücke. Wenn möglich, den Platz für uns gewinnen.".to_owned()
        }
        (Some(product), false) => format!("Bitte diese Lücke auffüllen. Hierher gehört wohl {product}."),
        (None, false) => "Dieser Platz ist leer. Bitte auffüllen, wenn er unserer ist.".to_owned(),
    },
    gaps: "Lücken",
    more_questions: "Weitere Fragen",
    retake: |number, reasons| format!("Foto {number} bitte neu aufnehmen: {reasons}."),
    question: |name, has_family| {
        let start = if has_family { "Welche Größe? " } else { "" };
        format!("{start}Ist {name} da?")
    },
    request,
    warning: |problem| {
        match problem {
        Problem::TooFewRecognised { photos, named, found } => {
            let photos = match photos[..] {
                [photo] => format!("Foto {}", u64::from(photo) + 1),
                _ => format!("{} Fotos", photos.len()),
            };
            format!(
                "Auf {photos} wurden zu wenige Packungen erkannt: {found} gefunden, {named} davon mit Produkt oder Marke. \
                 Deshalb gibt es für dieses Regal keine Anteile und keine Bewertung."
            )
        }
        Problem::NoProducts => "Der Katalog hat keine Produkte. Deshalb konnte nichts geprüft werden.".into(),
        Problem::UnknownStore { store } if store.is_empty() => {
            "Der Besuch nennt keinen Markt. Deshalb wurden nur Vorgaben für alle Märkte geprüft.".into()
        }
        Problem::UnknownStore { store } => format!(
            "Markt {store} steht nicht im Katalog. Deshalb wurden nur Vorgaben für alle Märkte geprüft."
        ),
        Problem::UpsideDown { planogram } => format!(
            "Planogramm {planogram} zählt die Böden wohl von unten und wurde nicht verwendet. Boden 1 muss der oberste sein."
        ),
        Problem::Partial => "Der Besuch wurde nicht abgeschlossen, vielleicht fehlen Fotos. Deshalb gilt kein Produkt als fehlend.".into(),
        Problem::UnusableResults { .. } => "Die Erkennung hat einen Fehler, daher zählen nicht alle Fotos. An Ihren Fotos liegt es nicht. Bitte die Zentrale informieren.".into(),
        Problem::LatePhotos => "Fotos, die nach dem Löschen der Ergebnisse kamen, fehlen im Bericht. Bitte als neuen Besuch senden.".into(),
        Problem::NoRules => {
            "Der Katalog hat für diesen Markt und Tag weder Pflichtsortiment noch Preise oder Planogramm. \
            Deshalb gab es nichts zu prüfen."
                .into()
        }
    }
    },
    fault: |fault| match fault {
        Fault::Blurred => "unscharf",
        Fault::Dark => "zu dunkel",
        Fault::Glare => "zu viel Spiegelung",
        Fault::Cropped => "ein Regalboden ist abgeschnitten",
        Fault::NoShelf => "kein Regal darauf",
        Fault::Unreadable => "nicht lesbar",
    },
    why_not_checked: |why| match why {
        WhyNotChecked::PhotosMissing => "Es fehlen noch Fotos",
        WhyNotChecked::RetakeNeeded => "Vielleicht auf einem Foto, das neu aufgenommen werden muss",
        WhyNotChecked::CategoryNotPhotographed => "Das Regal wurde nicht fotografiert",
        WhyNotChecked::NotRecognised => "Vielleicht ein Produkt, das nicht erkannt wurde",
        WhyNotChecked::UnknownProduct => "Nicht in der Produktliste",
    },
    cause: |cause| match cause {
        Cause::TooFewRecognised => "Zu wenige Packungen wurden erkannt",
        Cause::NoPicture => "Der Katalog hat kein Bild davon",
        Cause::NoCategory => "Ohne Kategorie ist das Regal nicht bekannt",
        Cause::TooManyQuestions => "Wird gefragt, wenn andere Fragen beantwortet sind",
    },
    why_no_price: |why| match why {
        WhyNoPrice::FarFromAgreed => "Das Schild weicht stark vom vereinbarten Preis ab: bitte prüfen",
        WhyNoPrice::OtherProduct => "Das Schild gehört vielleicht zu einem anderen Produkt",
        WhyNoPrice::NotRead => "Kein Preis gelesen",
    },
    why_no_planogram: "Kein Foto passt dazu",
    why_no_displays: |why| match why {
        WhyNoDisplays::PhotosMissing => "Es fehlen noch Fotos",
        WhyNoDisplays::RetakeNeeded => "Vielleicht auf einem Foto, das neu aufgenommen werden muss",
        WhyNoDisplays::NotSought => "Auf keinem Foto erkannt",
        WhyNoDisplays::BrandNotRead => "Die Marke eines Displays war nicht lesbar",
        WhyNoDisplays::NoneAgreed => "Keine vereinbart",
    },

    title: "Regalbericht",
    actions: "Zu tun",
    questions: "Fragen",
    retakes: "Fotos neu aufnehmen",
    requests: "Fehlende Fotos",
    figures: "Kennzahlen",
    shares: "Regalanteil, ungeprüft",
    prices: "Preise",
    planograms: "Planogramme",
    not_checked: "Nicht geprüft",
    photos: "Fotos",

    photos_read: |read, total| format!("{read} von {total} Fotos gelesen"),
    incomplete: "Mehr folgt, wenn alle Fotos gelesen sind.",
    no_actions: "Hier ist nichts zu tun.",
    not_all_checked: "Keine Aufgabe gefunden, aber nicht alles konnte geprüft werden.",
    displays_twice: "Manche Fotos zeigen vielleicht dasselbe Display. Dann ist es doppelt gezählt.",
    shares_uncertain: "Die Anteile sind unsicher: Manche Fotos zeigen vielleicht dieselben Facings, oder bei vielen Packungen ist die Marke fraglich.",
    in_doubt: "fraglich",
    stock_words: ["gefunden", "fehlend", "offen", "von"],
    on_word: "ohne Foto bestätigt",
    on_photos: "allein nach Fotos",
    offer: "Angebot",
    not_main_shelf: "Diese Fotos zeigen weniger als die Hälfte eines Regals, das ein früherer Besuch sah, und ersetzen es deshalb nicht. Ist es das ganze Regal, bitte ein Foto als „Stammregal“ hinzufügen.",
    checked_as: |store| {
        format!("Dieser Besuch wurde verschoben. Geprüft wurden die Vorgaben seines ersten Markts ({store}).")
    },

    availability: "Im Regal",
    price_compliance: "Richtige Preise",
    prices_read: "Gelesene Preise",
    planogram_compliance: "Am richtigen Platz",
    share_targets: "Anteilsziele erreicht",
    displays: "Displays",
    perfect_store: "Perfect Store",

    product: "Produkt",
    category: "Kategorie",
    share_kind: |kind| match kind {
        ShareKind::Brand => "Marke",
        ShareKind::Manufacturer => "Hersteller",
        ShareKind::Unknown => "Nicht erkannt",
    },
    facings: "Facings",
    linear: "Breite",
    target: "Ziel",
    price_seen: "Auf dem Schild",
    price_agreed: "Vereinbart",
    present: "Vorhanden",
    right_shelf: "Richtiger Boden",
    right_position: "Richtiger Platz",
    shelf: |bay, shelf| format!("Regal {bay}, Boden {shelf}"),
    photo: |number| format!("Foto {number}"),

    verdict: |verdict| match verdict {
        Verdict::Done => "Erledigt",
        Verdict::NotPossible => "Nicht möglich",
        Verdict::Wrong => "Stimmt nicht",
        Verdict::Yes => "Ja, es ist da",
        Verdict::No => "Nein, es ist nicht da",
    },
};

fn request(subject: &Subject) -> String {
    match subject {
        Subject::Shelf {
            category,
            seen,
            bays,
            brands,
            ..
        } => {
            let part = if *seen == 0 {
                "nur einen Teil des Regals".to_owned()
            } else {
                format!("etwa {seen} von {bays} Regalfeldern")
            };
            let category = if category.is_empty() {
                String::new()
            } else {
                format!(" ({category})")
            };
            let brands = if brands.is_empty() {
                String::new()
            } else {
                format!(", mit {}", brands.join(", "))
            };
            format!(
                "Die Fotos zeigen {part}{category}. Bitte den Rest fotografieren{brands}, oder angeben, dass das Regal umgebaut wurde."
            )
        }
        Subject::Display { material, .. } if !material.is_empty() => {
            format!("Bitte „{material}“ aus der Nähe fotografieren.")
        }
        Subject::Display { brand, .. } if brand.is_empty() => {
            "Bitte die vereinbarten Displays fotografieren.".to_owned()
        }
        Subject::Display { brand, .. } => format!("Bitte das Display von {brand} fotografieren."),
    }
}
