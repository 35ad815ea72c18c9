//! English.

use crate::report::{Cause, Problem, ShareKind, Subject, Task, WhyNoDisplays, WhyNoPrice, WhyNotChecked};
use crate::shelf::Fault;
use crate::visit::Verdict;

use super::Texts;

pub static TEXTS: Texts = Texts {
    code: "en",
    decimal: '.',
    thousands: ',',
    percent: "%",
    date: |date| date.strftime("%-d %B %Y").to_string(),

    action: |name, task| match task {
        Task::Refill => format!("Refill {name}: its place is empty."),
        Task::Place => format!("Put {name} on the shelf: it is missing."),
        Task::MoreFacings { have, want } => format!("Give {name} {want} facings: it has {have}."),
        Task::Move {
            bay, shelf, position, ..
        } => format!("Move {name} to bay {bay}, shelf {shelf} from the top, place {position}."),
        Task::CorrectPrice {
            seen,
            cents_unread,
            agreed,
        } => {
            let (seen, agreed) = (TEXTS.reading(*seen, *cents_unread), TEXTS.price(*agreed));
            format!("Correct the price of {name}: {agreed}, not {seen}.")
        }
    },
    cents_unread: "cents unread",
    gap: |product, is_competitors| match (product, is_competitors) {
        (Some(product), true) => format!("{product} has left a gap. Win it for one of ours if you can."),
        (None, true) => "A competitor has left a gap. Win it for one of ours if you can.".to_owned(),
        (Some(product), false) => format!("Refill this gap. It is probably for {product}."),
        (None, false) => "This place is empty. Refill it if it is ours.".to_owned(),
    },
    gaps: "Gaps",
    more_questions: "More questions",
    retake: |number, reasons| format!("Take photo {number} again: {reasons}."),
    question: |name, has_family| {
        let start = if has_family { "Which size? " } else { "" };
        format!("{start}Is {name} here?")
    },
    request,
    warning: |problem| {
        match problem {
        Problem::TooFewRecognised { photos, named, found } => {
            let photos = match photos[..] {
                [photo] => format!("photo {}", u64::from(photo) + 1),
                _ => format!("{} photos", photos.len()),
            };
            format!(
                "Too few packs were recognised on {photos}: {found} found, {named} of them with a product or brand. \
                 So there are no shares or score for that shelf."
            )
        }
        Problem::NoProducts => "The catalogue has no products, so nothing could be checked.".into(),
        Problem::UnknownStore { store } if store.is_empty() => {
            "The visit names no store, so only rules for all stores were checked.".into()
        }
        Problem::UnknownStore { store } => {
            format!("Store {store} is not in the catalogue, so only rules for all stores were checked.")
        }
        Problem::UpsideDown { planogram } => format!(
            "Planogram {planogram} seems to count shelves from the bottom, so it was not used. Shelf 1 must be the top one."
        ),
        Problem::Partial => "The visit was not closed, so photos may be lacking. Nothing is reported as missing.".into(),
        Problem::UnusableResults { .. } => "The recognition has a fault, so not all photos count. Your photos are not the cause. Please tell the office.".into(),
        Problem::LatePhotos => "Photos that came after this visit's results were deleted are not in the report. Send them as a new visit.".into(),
        Problem::NoRules => {
            "The catalogue has no must-stock list, prices or planogram for this store and day, \
            so there was nothing to check."
                .into()
        }
    }
    },
    fault: |fault| match fault {
        Fault::Blurred => "blurred",
        Fault::Dark => "too dark",
        Fault::Glare => "too much glare",
        Fault::Cropped => "a shelf is cut off",
        Fault::NoShelf => "no shelf on it",
        Fault::Unreadable => "it could not be read",
    },
    why_not_checked: |why| match why {
        WhyNotChecked::PhotosMissing => "Photos are still missing",
        WhyNotChecked::RetakeNeeded => "May be on a photo to take again",
        WhyNotChecked::CategoryNotPhotographed => "Its shelf was not photographed",
        WhyNotChecked::NotRecognised => "May be a product that was not recognised",
        WhyNotChecked::UnknownProduct => "Not in the product list",
    },
    cause: |cause| match cause {
        Cause::TooFewRecognised => "Too few packs were recognised",
        Cause::NoPicture => "The catalogue has no picture of it",
        Cause::NoCategory => "It has no category, so its shelf is not known",
        Cause::TooManyQuestions => "It will be asked about when other questions are answered",
    },
    why_no_price: |why| match why {
        WhyNoPrice::FarFromAgreed => "The tag is far from the agreed price: check it",
        WhyNoPrice::OtherProduct => "The tag may be for another product",
        WhyNoPrice::NotRead => "No price was read",
    },
    why_no_planogram: "No photo matches it",
    why_no_displays: |why| match why {
        WhyNoDisplays::PhotosMissing => "Photos are still missing",
        WhyNoDisplays::RetakeNeeded => "May be on a photo to take again",
        WhyNoDisplays::NotSought => "Not recognised on any photo",
        WhyNoDisplays::BrandNotRead => "The brand of a display could not be read",
        WhyNoDisplays::NoneAgreed => "None were agreed",
    },

    title: "Shelf report",
    actions: "To do",
    questions: "Questions",
    retakes: "Photos to take again",
    requests: "Photos to add",
    figures: "Key figures",
    shares: "Share of shelf, unchecked",
    prices: "Prices",
    planograms: "Planograms",
    not_checked: "Not checked",
    photos: "Photos",

    photos_read: |read, total| format!("{read} of {total} photos read"),
    incomplete: "More will follow when all photos are read.",
    no_actions: "Nothing to do here.",
    not_all_checked: "No task was found, but not everything could be checked.",
    displays_twice: "Some photos may show the same display, which is counted twice then.",
    shares_uncertain: "Shares are uncertain: some photos may show the same facings, or many packs have no sure brand.",
    in_doubt: "in doubt",
    stock_words: ["found", "missing", "open", "of"],
    on_word: "on the rep's word",
    on_photos: "by photos alone",
    offer: "offer",
    not_main_shelf: "These photos show less than half of a shelf that an earlier visit saw, so they do not replace it. If it is the whole shelf, add a photo as “main shelf”.",
    checked_as: |store| {
        format!("This visit was moved. It was checked by the rules of its first store ({store}).")
    },

    availability: "On the shelf",
    price_compliance: "Right prices",
    prices_read: "Prices read",
    planogram_compliance: "In the right place",
    share_targets: "Share targets reached",
    displays: "Displays",
    perfect_store: "Perfect store",

    product: "Product",
    category: "Category",
    share_kind: |kind| match kind {
        ShareKind::Brand => "Brand",
        ShareKind::Manufacturer => "Manufacturer",
        ShareKind::Unknown => "Not recognised",
    },
    facings: "Facings",
    linear: "Width",
    target: "Target",
    price_seen: "On the tag",
    price_agreed: "Agreed",
    present: "Present",
    right_shelf: "Right shelf",
    right_position: "Right place",
    shelf: |bay, shelf| format!("Bay {bay}, shelf {shelf}"),
    photo: |number| format!("Photo {number}"),

    verdict: |verdict| match verdict {
        Verdict::Done => "Done",
        Verdict::NotPossible => "Not possible",
        Verdict::Wrong => "Not true",
        Verdict::Yes => "Yes, it is here",
        Verdict::No => "No, it is not here",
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
                "only a part of the shelf".to_owned()
            } else {
                format!("about {seen} of {bays} bays")
            };
            let category = if category.is_empty() {
                String::new()
            } else {
                format!(" ({category})")
            };
            let brands = if brands.is_empty() {
                String::new()
            } else {
                format!(", with {}", brands.join(", "))
            };
            format!(
                "The photos show {part}{category}. Photograph the rest{brands}, or say that the shelf was rebuilt."
            )
        }
        Subject::Display { material, .. } if !material.is_empty() => {
            format!("Photograph “{material}” from close by.")
        }
        Subject::Display { brand, .. } if brand.is_empty() => "Photograph the agreed displays.".to_owned(),
        Subject::Display { brand, .. } => format!("Photograph the display of {brand}."),
    }
}
