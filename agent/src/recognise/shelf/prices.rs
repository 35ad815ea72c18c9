//! Reads the price on a tag: its whole part, and apart from that its cents. Start with [`PriceReader::read`].
//!
//! `agent/train/price_reader.py` has the network. It is built into the agent, and is no part of a manifest, so a better
//! one outdates no gallery.

use image::RgbImage;
use ort::environment::Environment;
use ort::session::Session;
use ort::value::Tensor;
use rebound_agent_protocol::frame::Failure;
use rebound_agent_protocol::manifest::Resize;

use super::area::Area;

const MODEL: &[u8] = include_bytes!("../../../assets/prices.onnx");
/// The model sees a tag with this width and height, in pixels.
const SIZE: (u32, u32) = (192, 96);
/// A tag is read with two margins, as shares of its height. A misreading seldom survives both.
const MARGINS: [f32; 2] = [0.08, 0.25];
/// A part of the price is stated from this mean probability on.
const SURE: f32 = 0.85;
/// An unread tag is read again in these bands, from a top to a bottom share of its height. They leave out a promotional
/// frame. Each has the full width, because a narrower cut may lose a digit.
const BANDS: [[f32; 2]; 5] = [[0.0, 0.75], [0.1, 0.9], [0.2, 0.8], [0.25, 0.9], [0.25, 1.0]];
/// More tries give more chances to misread. So two bands must be this sure of the whole part, and of the cents.
const SURE_AGAIN: [f32; 2] = [0.98, 0.95];
/// The photo's side may have cut a digit off a tag that is nearer to it than this share of the tag's height.
const AT_SIDE: f32 = 0.1;
/// For each column of a part, the model gives the probabilities of the ten digits and of a blank.
type Column = [f32; BLANK + 1];
const BLANK: usize = 10;
/// What the model sees in one cut: the columns of the whole part, and those of the cents.
type View = [Vec<Column>; 2];

/// The loaded model.
pub struct PriceReader(Session);

impl PriceReader {
    pub fn load(environment: &Environment, threads: usize) -> Result<Self, String> {
        let session = crate::recognise::session::load(environment, MODEL, threads);
        session
            .map(Self)
            .map_err(|error| format!("the price reader cannot be loaded: {error}"))
    }

    /// `36.90`, `36.??` if the cents are unread, `36` if there are none, or `?`.
    pub fn read(&mut self, photo: &RgbImage, tag: Area) -> Result<String, Failure> {
        let views = self.views(photo, &MARGINS.map(|margin| tag.grown(tag.height() * margin)))?;
        let price = match price([&views[0], &views[1]], [SURE; 2]) {
            None => self.read_again(photo, tag)?,
            price => price,
        };
        Ok(price.unwrap_or_else(|| "?".into()))
    }

    fn read_again(&mut self, photo: &RgbImage, tag: Area) -> Result<Option<String>, Failure> {
        let [left, top, right, _] = tag.0;
        if left.min(photo.width() as f32 - right) < AT_SIDE * tag.height() {
            return Ok(None);
        }
        let band = |shares: [f32; 2]| {
            let [from, to] = shares.map(|share| top + share * tag.height());
            Area([left, from, right, to])
        };
        let views = self.views(photo, &BANDS.map(band))?;
        let mut sure = Vec::from_iter(views.iter().filter_map(|view| {
            let whole = likeliest(&view[0]);
            let probability = probability(&view[0], &whole);
            // A leading zero shows that the cents were taken for the whole part.
            (probability >= SURE_AGAIN[0] && !matches!(whole[..], [] | [0, _, ..]))
                .then_some((probability, view))
        }));
        sure.sort_by(|a, b| b.0.total_cmp(&a.0));
        Ok(match sure[..] {
            [(_, best), (_, next), ..] => price([best, next], SURE_AGAIN),
            _ => None,
        })
    }

    fn views(&mut self, photo: &RgbImage, areas: &[Area]) -> Result<Vec<View>, Failure> {
        let cuts = Vec::from_iter(
            areas
                .iter()
                .map(|area| area.cut(photo, SIZE.0, SIZE.1, Resize::Bicubic)),
        );
        let pixels = cuts
            .iter()
            .flat_map(RgbImage::pixels)
            .map(|pixel| pixel.0.map(f32::from));
        let grey = Vec::from_iter(pixels.map(|[red, green, blue]| 0.3 * red + 0.59 * green + 0.11 * blue));
        let failed = |error: ort::Error| Failure::recogniser(format!("the price reader failed: {error}"));
        let input =
            Tensor::from_array(([cuts.len(), 1, SIZE.1 as usize, SIZE.0 as usize], grey)).map_err(failed)?;
        let outputs = self.0.run(ort::inputs![input]).map_err(failed)?;
        let columns: &[Column] = outputs[0]
            .try_extract_tensor::<f32>()
            .map_err(failed)?
            .1
            .as_chunks()
            .0;
        let view = |columns: &[Column]| {
            let (whole, cents) = columns.split_at(columns.len() / 2);
            [whole.to_vec(), cents.to_vec()]
        };
        Ok(columns.chunks(columns.len() / cuts.len()).map(view).collect())
    }
}

/// The price that both views show. `sure` has the least probabilities of the whole part and of the cents.
fn price(views: [&View; 2], sure: [f32; 2]) -> Option<String> {
    let [whole, cents] = [0, 1].map(|part| digits(views.map(|view| &view[part][..]), sure[part]));
    let whole = whole.filter(|whole| !whole.is_empty())?;
    Some(match cents {
        Some(none) if none.is_empty() => whole,
        Some(cents) if cents.len() == 2 => format!("{whole}.{cents}"),
        _ => format!("{whole}.??"),
    })
}

/// The digits that both views of a part show, if their mean probability is `sure` at least.
fn digits(views: [&[Column]; 2], sure: f32) -> Option<String> {
    let digits = likeliest(views[0]);
    let mean = f32::midpoint(probability(views[0], &digits), probability(views[1], &digits));
    (mean >= sure).then(|| digits.iter().map(usize::to_string).collect())
}

fn likeliest(columns: &[Column]) -> Vec<usize> {
    let best = |column: &Column| (0..=BLANK).max_by(|a, b| column[*a].total_cmp(&column[*b]));
    let mut digits = Vec::from_iter(columns.iter().filter_map(best));
    digits.dedup();
    digits.retain(|digit| *digit != BLANK);
    digits
}

/// The probability of these digits, summed over all ways to spread them across the columns: the forward pass of CTC.
fn probability(columns: &[Column], digits: &[usize]) -> f32 {
    let signs = Vec::from_iter(digits.iter().flat_map(|digit| [BLANK, *digit]).chain([BLANK]));
    let mut reached = vec![0.0; signs.len()];
    reached[0] = 1.0;
    for column in columns {
        for at in (0..signs.len()).rev() {
            // Only different digits need no blank between them.
            let from = if at >= 2 && signs[at] != signs[at - 2] {
                at - 2
            } else {
                at.saturating_sub(1)
            };
            reached[at] = reached[from..=at].iter().sum::<f32>() * column[signs[at]];
        }
    }
    reached.iter().rev().take(2).sum()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Each column is split evenly between two signs.
    fn columns(signs: [[usize; 2]; 4]) -> [Column; 4] {
        signs.map(|both| {
            std::array::from_fn(|sign| both.iter().filter(|own| **own == sign).count() as f32 / 2.0)
        })
    }

    /// `agent/train/prices.py` draws these tags. Their large digits are 8 to 24 pixels high.
    #[test]
    fn small_blurred_tags_of_many_layouts_are_read_right_or_left_unread() {
        let Some(environment) = crate::recognise::session::for_tests() else {
            return;
        };
        let mut reader = PriceReader::load(environment, 1).unwrap();
        let column = image::load_from_memory(include_bytes!("../../../tests/price-tags.jpg")).unwrap();
        let (mut stated, mut without_cents, mut wrong) = (0, 0, Vec::new());
        for (row, truth) in (0..).zip(include_str!("../../../tests/price-tags.txt").lines()) {
            let tag = column.crop_imm(0, 64 * row, 128, 64).to_rgb8();
            let read = reader.read(&tag, Area::whole(&tag).grown(-8.0)).unwrap();
            stated += usize::from(read != "?");
            without_cents += usize::from(read.ends_with(".??"));
            if read != "?" && read != truth && read.strip_suffix(".??") != truth.split('.').next() {
                wrong.push((truth, read));
            }
        }
        assert!(
            stated >= 60 && (1..stated / 2).contains(&without_cents),
            "{stated} of 120, {without_cents} without cents"
        );
        assert!(wrong.len() * 20 <= stated, "of {stated}: {wrong:?}");
    }

    #[test]
    fn a_tag_inside_a_promotional_frame_is_read_at_the_second_try() {
        let Some(environment) = crate::recognise::session::for_tests() else {
            return;
        };
        let mut reader = PriceReader::load(environment, 1).unwrap();
        let column = image::load_from_memory(include_bytes!("../../../tests/price-tags.jpg")).unwrap();
        let (mut gained, mut wrong) = (0, Vec::new());
        for (row, truth) in (0..).zip(include_str!("../../../tests/price-tags.txt").lines()) {
            let mut photo = RgbImage::from_pixel(200, 200, image::Rgb([220, 30, 30]));
            image::imageops::replace(
                &mut photo,
                &column.crop_imm(8, 64 * row + 8, 112, 48).to_rgb8(),
                44,
                84,
            );
            let frame = Area([36.0, 50.0, 164.0, 146.0]);
            let cuts = MARGINS.map(|margin| frame.grown(frame.height() * margin));
            let first = reader.views(&photo, &cuts).unwrap();
            let read = reader.read(&photo, frame).unwrap();
            if read != "?" && price([&first[0], &first[1]], [SURE; 2]).is_none() {
                gained += 1;
                if read != truth && read.strip_suffix(".??") != truth.split('.').next() {
                    wrong.push((truth, read));
                }
            }
        }
        assert!(
            gained >= 10 && wrong.len() * 20 <= gained,
            "of {gained}: {wrong:?}"
        );
    }

    #[test]
    fn doubt_about_a_place_costs_nothing_but_doubt_about_a_digit_leaves_it_unread() {
        let sure = columns([[9, 9], [9, BLANK], [BLANK, BLANK], [9, 9]]);
        let unsure = columns([[9, 9], [9, BLANK], [BLANK, BLANK], [9, 8]]);
        assert_eq!(digits([&sure, &sure], SURE).as_deref(), Some("99"));
        assert_eq!(digits([&sure, &unsure], SURE), None);
    }
}
