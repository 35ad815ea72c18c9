//! The languages of reports: sentences, labels and forms of numbers. Start with [`Texts`].
//!
//! For another language, add a file beside `english.rs`, a line for it in [`Language`], [`Language::ALL`] and
//! [`Language::texts`], and the words that only the page needs in `page/labels.rs`.

use jiff::civil::Date;
use serde::{Deserialize, Serialize};

use crate::price::Price;
use crate::report::{
    Cause, MustStockCounts, NotChecked, Problem, Report, ShareKind, Subject, Task, WhyNoDisplays, WhyNoPrice,
    WhyNotChecked,
};
use crate::shelf::Fault;
use crate::visit::{SceneKind, Verdict};

mod english;
mod german;

/// The languages that reports can be written in. In JSON they have the codes that web pages use.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Language {
    #[default]
    #[serde(rename = "en")]
    English,
    #[serde(rename = "de")]
    German,
}

impl Language {
    pub const ALL: [Language; 2] = [Language::English, Language::German];

    /// The language with this code, such as `de`, in any case.
    pub fn of_code(code: &str) -> Option<Language> {
        let mut all = Language::ALL.into_iter();
        all.find(|language| language.texts().code.eq_ignore_ascii_case(code))
    }

    pub fn texts(self) -> &'static Texts {
        match self {
            Language::English => &english::TEXTS,
            Language::German => &german::TEXTS,
        }
    }
}

/// Everything that reports say in one language, in words that sales reps use.
pub struct Texts {
    /// The language's code for the `lang` attribute of web pages.
    pub code: &'static str,
    pub decimal: char,
    pub thousands: char,
    /// The percent sign, with a space before it if the language wants one.
    pub percent: &'static str,
    pub date: fn(Date) -> String,

    // Sentences.
    /// Tells the rep what to do with a product, and why. Takes the product's name and the rep's task.
    pub action: fn(&str, &Task) -> String,
    /// Asks the rep to take a photo again. Takes the photo's number, from 1, and the reasons: texts of
    /// [`Texts::fault`], separated by commas.
    pub retake: fn(usize, &str) -> String,
    /// Asks for a product by its name. The flag says that its family was seen.
    pub question: fn(&str, bool) -> String,
    /// The task of a gap, with the name of its likeliest product. The flag says that it is a competitor's.
    pub gap: fn(Option<&str>, bool) -> String,
    pub cents_unread: &'static str,
    pub request: fn(&Subject) -> String,
    pub warning: fn(&Problem) -> String,
    pub fault: fn(Fault) -> &'static str,
    pub why_not_checked: fn(WhyNotChecked) -> &'static str,
    pub cause: fn(Cause) -> &'static str,
    pub why_no_price: fn(WhyNoPrice) -> &'static str,
    /// Why a planogram was not checked.
    pub why_no_planogram: &'static str,
    pub why_no_displays: fn(WhyNoDisplays) -> &'static str,

    // Headings.
    pub gaps: &'static str,
    pub more_questions: &'static str,
    pub title: &'static str,
    pub actions: &'static str,
    pub questions: &'static str,
    pub retakes: &'static str,
    pub requests: &'static str,
    pub figures: &'static str,
    pub shares: &'static str,
    pub prices: &'static str,
    pub planograms: &'static str,
    pub not_checked: &'static str,
    pub photos: &'static str,

    // Texts about the state of the report.
    /// Says how many of the visit's photos have been read.
    pub photos_read: fn(u32, u32) -> String,
    /// The report is preliminary.
    pub incomplete: &'static str,
    /// Everything was checked, and there is nothing to do.
    pub no_actions: &'static str,
    /// The report has no actions, but something was not checked.
    pub not_all_checked: &'static str,
    /// Warning that a display may be counted more than once, because several photos may show it.
    pub displays_twice: &'static str,
    /// Warning that shares are uncertain: see [`Share::uncertain`](crate::report::Share::uncertain).
    pub shares_uncertain: &'static str,
    /// Follows a number of facings whose brand is not sure.
    pub in_doubt: &'static str,
    /// The words of "3 found, 2 missing, 15 open, of 20".
    pub stock_words: [&'static str; 4],
    /// Follows the number of things that no photo shows.
    pub on_word: &'static str,
    /// Follows the score without these.
    pub on_photos: &'static str,
    pub offer: &'static str,
    /// Says that photos were taken for [`SceneKind::Other`].
    pub not_main_shelf: &'static str,
    /// Says that the report has the findings of the store with this number.
    pub checked_as: fn(&str) -> String,

    // Key figures, in the order of `Figures`.
    pub availability: &'static str,

    pub price_compliance: &'static str,
    pub prices_read: &'static str,
    pub planogram_compliance: &'static str,
    pub share_targets: &'static str,
    pub displays: &'static str,
    pub perfect_store: &'static str,

    // Columns and rows of tables.
    pub product: &'static str,
    pub category: &'static str,
    pub share_kind: fn(ShareKind) -> &'static str,
    pub facings: &'static str,
    /// The share of the summed widths.
    pub linear: &'static str,
    pub target: &'static str,
    pub price_seen: &'static str,
    pub price_agreed: &'static str,
    pub present: &'static str,
    pub right_shelf: &'static str,
    pub right_position: &'static str,
    /// Names a shelf by its bay and its number from the top.
    pub shelf: fn(u32, u32) -> String,
    /// Names a photo by its number from 1.
    pub photo: fn(usize) -> String,

    // Answers.
    /// What the rep answered.
    pub verdict: fn(Verdict) -> &'static str,
}

impl Texts {
    /// A price as far as it was read, such as `36 (cents unread)`.
    pub fn reading(&self, price: Price, cents_unread: bool) -> String {
        if cents_unread {
            format!("{} ({})", price.0 / 100, self.cents_unread)
        } else {
            self.price(price)
        }
    }

    /// The most exact reason why a product was not checked.
    pub fn reason(&self, product: &NotChecked) -> &'static str {
        product
            .cause
            .map_or((self.why_not_checked)(product.why), self.cause)
    }

    /// Such as "3 found, 17 open, of 20".
    pub fn stock(&self, counts: MustStockCounts) -> String {
        let [found, missing, open, of] = self.stock_words;
        let parts = [
            (counts.missing, missing),
            (counts.present.saturating_sub(counts.on_word), found),
            (counts.on_word, self.on_word),
            (counts.open(), open),
        ];
        let parts = parts
            .into_iter()
            .filter(|(count, word)| *count > 0 || *word == found);
        let parts = Vec::from_iter(parts.map(|(count, word)| format!("{} {word}", self.number(count))));
        format!("{}, {of} {}", parts.join(", "), self.number(counts.total))
    }

    /// What a reader must know besides the report's warnings. Earlier commands would refuse a new kind of warning.
    pub fn notices(&self, report: &Report) -> impl Iterator<Item = String> {
        let is_other = report
            .sections
            .photographed
            .iter()
            .any(|one| one.scene == SceneKind::Other && one.part.is_none());
        let moved = report.checked_as.as_deref().map(self.checked_as);
        moved
            .into_iter()
            .chain(is_other.then(|| self.not_main_shelf.to_owned()))
    }

    /// A share with up to one decimal, as targets have. It is rounded down, so it never seems to reach a missed target.
    pub fn fine_percent(&self, share: f64) -> String {
        let tenths = (share * 1000.0 + 1e-6).floor();
        format!("{}{}", tenths / 10.0, self.percent).replace('.', &self.decimal.to_string())
    }

    /// A price with two decimals, such as `12.90`.
    pub fn price(&self, price: Price) -> String {
        format!(
            "{}{}{:02}",
            self.number(price.0 / 100),
            self.decimal,
            price.0 % 100
        )
    }

    /// Formats a share from 0 to 1 as a whole percentage. A share strictly between them never rounds to 0 % or 100 %.
    pub fn percent(&self, share: f64) -> String {
        let rounded = (share * 100.0).round();
        let whole = if share > 0.0 && share < 1.0 {
            rounded.clamp(1.0, 99.0)
        } else {
            rounded
        };
        format!("{whole}{}", self.percent)
    }

    /// `90–95%`, or one percentage if both ends round to it.
    pub fn range(&self, ends: [f64; 2]) -> String {
        match ends.map(|end| self.percent(end)) {
            [least, most] if least == most => most,
            [least, most] => format!("{}–{most}", least.trim_end_matches(self.percent)),
        }
    }

    /// A whole number, with a separator between groups of three digits.
    pub fn number(&self, number: u32) -> String {
        let digits = number.to_string();
        let mut text = String::with_capacity(digits.len() + 3);
        for (at, digit) in digits.chars().enumerate() {
            if at > 0 && (digits.len() - at).is_multiple_of(3) {
                text.push(self.thousands);
            }
            text.push(digit);
        }
        text
    }
}

#[cfg(test)]
mod tests {
    use jiff::civil::date;

    use super::*;

    #[test]
    fn numbers_have_the_form_of_their_language() {
        let [english, german] = Language::ALL.map(Language::texts);
        assert_eq!(english.price(Price(123_456_705)), "1,234,567.05");
        assert_eq!(german.price(Price(123_456_705)), "1.234.567,05");
        assert_eq!(english.price(Price(99)), "0.99");
        assert_eq!((english.date)(date(2026, 3, 9)), "9 March 2026");
        assert_eq!((german.date)(date(2026, 3, 9)), "9. März 2026");
        assert_eq!(german.percent(0.5), "50\u{a0}%");
    }

    #[test]
    fn a_share_is_rounded_but_never_to_all_or_nothing() {
        let percents = [0.0, 0.001, 0.125, 0.999, 1.0].map(|share| Language::English.texts().percent(share));
        assert_eq!(percents, ["0%", "1%", "13%", "99%", "100%"]);
        let fine = [0.098, 0.09999, 0.1, 0.29].map(|share| Language::English.texts().fine_percent(share));
        assert_eq!(fine, ["9.8%", "9.9%", "10%", "29%"]);
    }

    #[test]
    fn actions_say_what_to_do_and_why() {
        let tasks = [
            Task::Refill,
            Task::Place,
            Task::MoreFacings { have: 1, want: 3 },
            Task::Move {
                planogram: "Sweets".into(),
                bay: 1,
                shelf: 2,
                position: 4,
            },
            Task::CorrectPrice {
                cents_unread: false,
                seen: Price(199),
                agreed: Price(1249),
            },
        ];
        let say = |language: Language| {
            tasks
                .clone()
                .map(|task| (language.texts().action)("Holmara Oat", &task))
        };
        assert_eq!(
            say(Language::English),
            [
                "Refill Holmara Oat: its place is empty.",
                "Put Holmara Oat on the shelf: it is missing.",
                "Give Holmara Oat 3 facings: it has 1.",
                "Move Holmara Oat to bay 1, shelf 2 from the top, place 4.",
                "Correct the price of Holmara Oat: 12.49, not 1.99.",
            ]
        );
        assert_eq!(
            say(Language::German),
            [
                "Holmara Oat auffüllen: Der Platz ist leer.",
                "Holmara Oat ins Regal stellen: Das Produkt fehlt.",
                "Holmara Oat braucht 3 Facings und hat 1.",
                "Holmara Oat umstellen: Regal 1, Boden 2 von oben, Platz 4.",
                "Preis von Holmara Oat ändern: 12,49 statt 1,99.",
            ]
        );
    }
}
