//! Plans the shelf of one photo before anything is drawn: which products stand where, and their prices. Lengths are in
//! pixels of the scene, which shows the shelf from straight ahead. Start with [`plan`].

use super::canvas::Rect;
use super::catalogue::{BRANDS, Brand, Shape, Variant, variants};
use super::design::Design;
use super::fonts::{Face, Fonts};
use super::rng::Rng;
use super::tag::{Style, Tag, TagColour};

/// The photo width, in pixels, for which the lengths named `…_UNITS` are given. These lengths scale with the photo's
/// width. When visits are rendered, they scale with the photo's height instead.
pub const UNIT_WIDTH: f32 = 1600.0;
/// Average height of a row including its board, in pixels at a photo width of 1600. It determines how many rows a shelf
/// has.
const ROW_UNITS: f32 = 290.0;
/// Height of a board's front edge, in pixels at a photo width of 1600. The price tags are on it.
pub const EDGE_UNITS: f32 = 56.0;
/// Least free space above the tallest product in a row, in pixels at a photo width of 1600.
pub const HEADROOM_UNITS: f32 = 20.0;
/// Least and greatest height of the capitals of a brand's name, in pixels at a photo width of 1600. The least is what a
/// recogniser can still read at that width.
const BRAND_CAP_UNITS: (f32, f32) = (26.0, 44.0);
/// Least space between two neighbouring products, in pixels at a photo width of 1600.
pub const BETWEEN_UNITS: f32 = 4.0;
/// Two chances in percent: that the place of a single pack is empty, and that a whole group of equal packs is sold out.
const EMPTY_PERCENT: (u32, u32) = (5, 3);
/// Width of an upright (a post that holds the boards), in pixels at a photo width of 1600.
pub const POST_UNITS: f32 = 26.0;
/// A row counts as full once this many brands were tried and were too wide for the remaining space.
const TRIES_TO_FILL: u32 = 6;
/// Maximum number of rows of a shelf.
const MAX_ROWS: f32 = 16.0;

/// A planned shelf within the rectangle `inside`. The lengths named `…_UNITS` are multiplied by `unit`.
pub struct Plan {
    pub unit: f32,
    pub inside: Rect,
    pub rows: Vec<Row>,
    /// The x coordinates of the left sides of the uprights that hold the boards.
    pub posts: Vec<f32>,
    /// The y coordinate where the floor of the shop begins; `None`: no photo shows it.
    pub ground: Option<f32>,
}

/// One row of the shelf: a board with the products on it. Coordinates are in pixels of the scene.
pub struct Row {
    /// The y coordinate where the row begins: at the board above, or at the top of the shelf.
    pub top: f32,
    /// The y coordinate where the products stand. The board's front edge begins here.
    pub floor: f32,
    /// The y coordinate where the board's front edge ends.
    pub bottom: f32,
    pub groups: Vec<Group>,
}

/// A group of equal products next to each other.
pub struct Group {
    pub brand: &'static Brand,
    pub variant: Option<&'static Variant>,
    /// `None`: the brand's plain design.
    pub design: Option<Design>,
    /// Height of the capitals of the brand's name, in pixels.
    pub cap: f32,
    /// Width of one product, in pixels.
    pub width: f32,
    /// Height of one product, in pixels.
    pub height: f32,
    pub places: Vec<Slot>,
    pub tag: Tag,
}

/// The place of one product, which may be empty.
pub struct Slot {
    pub left: f32,
    /// How far behind the board's front edge the product stands: it appears this many pixels higher in the photo.
    pub back: f32,
    pub filled: bool,
}

impl Group {
    /// The x coordinates of the group's left and right ends.
    pub fn extent(&self) -> (f32, f32) {
        let left = self.places.first().map_or(0.0, |p| p.left);
        let right = self.places.last().map_or(0.0, |p| p.left) + self.width;
        (left, right)
    }
}

/// The size ranges of a product with this shape. First the least and greatest width, in pixels at a photo width of
/// 1600. Then the least and greatest height, as a fraction of the greatest height that fits into the row.
fn size_of(shape: Shape) -> ((f32, f32), (f32, f32)) {
    match shape {
        Shape::Box => ((128.0, 184.0), (0.8, 1.0)),
        Shape::Bottle => ((92.0, 116.0), (0.94, 1.0)),
        Shape::Can => ((92.0, 116.0), (0.92, 1.0)),
        Shape::Gable => ((104.0, 132.0), (0.88, 1.0)),
        Shape::Jar => ((100.0, 128.0), (0.88, 1.0)),
        Shape::Pouch => ((138.0, 180.0), (0.82, 0.98)),
    }
}

/// The largest fraction of a product's width that the name of its brand may take.
pub fn label_part(shape: Shape) -> f32 {
    match shape {
        Shape::Box | Shape::Gable => 0.88,
        Shape::Pouch => 0.84,
        Shape::Bottle | Shape::Can | Shape::Jar => 0.86,
    }
}

/// Plans the shelf of one photo within the rectangle `inside`. `unit` is the photo's width divided by [`UNIT_WIDTH`]:
/// all lengths scale with it.
pub fn plan(rng: &mut Rng, fonts: &Fonts, inside: Rect, unit: f32) -> Plan {
    let mut stock = Stock::new(rng);
    let count = (inside.height() / (ROW_UNITS * unit))
        .round()
        .clamp(1.0, MAX_ROWS);
    let pairs: Vec<[Shape; 2]> = (0..count as usize)
        .map(|row| stock.pairs[row % stock.pairs.len()])
        .collect();
    let all: f32 = pairs.iter().map(|pair| height_of(*pair)).sum();
    let mut rows = Vec::with_capacity(pairs.len());
    let mut top = inside.y0;
    for pair in pairs {
        let bottom = top + inside.height() * height_of(pair) / all;
        let floor = bottom - EDGE_UNITS * unit;
        let room = floor - top - HEADROOM_UNITS * unit;
        let groups = fill_row(rng, fonts, &mut stock, pair, (inside.x0, inside.x1), room, unit);
        rows.push(Row {
            top,
            floor,
            bottom,
            groups,
        });
        top = bottom;
    }
    let posts = vec![inside.x0 - POST_UNITS * unit, inside.x1];
    Plan {
        unit,
        inside,
        rows,
        posts,
        ground: None,
    }
}

/// Shapes that share a row, so that products in a row have similar heights.
const PAIRS: [[Shape; 2]; 5] = [
    [Shape::Bottle, Shape::Gable],
    [Shape::Box, Shape::Pouch],
    [Shape::Can, Shape::Jar],
    [Shape::Bottle, Shape::Box],
    [Shape::Pouch, Shape::Gable],
];

/// Height of a row with these two shapes, relative to other rows.
fn height_of(pair: [Shape; 2]) -> f32 {
    match pair {
        [Shape::Bottle, _] => 1.14,
        [Shape::Can, _] => 0.74,
        _ => 1.0,
    }
}

/// The random choices that make one photo's shop differ from others: the pack shapes in its rows, its brands (least
/// recently used first), and the style of its prices.
struct Stock {
    pairs: [[Shape; 2]; 5],
    brands: Vec<&'static Brand>,
    decimal: char,
    tag_face: Face,
}

impl Stock {
    fn new(rng: &mut Rng) -> Stock {
        let mut pairs = PAIRS;
        rng.shuffle(&mut pairs);
        let mut brands: Vec<&'static Brand> = BRANDS.iter().collect();
        rng.shuffle(&mut brands);
        let tag_face = rng
            .pick(&[Face::Sans, Face::Condensed, Face::Wide])
            .copied()
            .unwrap_or(Face::Sans);
        let decimal = if rng.chance(50) { ',' } else { '.' };
        Stock {
            pairs,
            brands,
            decimal,
            tag_face,
        }
    }

    /// The least recently used brand among those whose products have this shape.
    fn next_brand(&mut self, shape: Shape) -> Option<&'static Brand> {
        let at = self.brands.iter().position(|b| b.shape == shape)?;
        let brand = self.brands.remove(at);
        self.brands.push(brand);
        Some(brand)
    }
}

fn fill_row(
    rng: &mut Rng,
    fonts: &Fonts,
    stock: &mut Stock,
    shapes: [Shape; 2],
    (left, right): (f32, f32),
    room: f32,
    unit: f32,
) -> Vec<Group> {
    let between = BETWEEN_UNITS * unit;
    let mut groups: Vec<Group> = Vec::new();
    let mut at = left + between;
    let mut misses = 0;
    // One shape fills the first half of the row, the other shape the second half.
    while misses < TRIES_TO_FILL {
        let late = at - left > (right - left) * 0.5 || misses > 2;
        let shape = shapes[usize::from(late)];
        let Some(brand) = stock.next_brand(shape) else {
            break;
        };
        let group = new_group(rng, fonts, stock, brand, room, unit);
        let step = group.width + between;
        let fits = ((right - at) / step).floor().max(0.0) as u32;
        let wanted = if rng.chance(12) { 1 } else { rng.between(2, 5) };
        if fits == 0 {
            misses += 1;
            continue;
        }
        at = push_group(rng, &mut groups, group, (at, step), wanted.min(fits), unit);
    }
    spread(&mut groups, right - at);
    groups
}

/// Adds `group` with `count` places side by side, starting at the x coordinate `at`. Some places may be empty. Returns
/// the x coordinate where the next group may begin.
fn push_group(
    rng: &mut Rng,
    groups: &mut Vec<Group>,
    mut group: Group,
    (at, step): (f32, f32),
    count: u32,
    unit: f32,
) -> f32 {
    let sold_out = rng.chance(EMPTY_PERCENT.1);
    for index in 0..count {
        let filled = !sold_out && !rng.chance(EMPTY_PERCENT.0);
        let left = at + step * index as f32;
        group.places.push(Slot {
            left,
            back: rng.real(0.0, 5.0) * unit,
            filled,
        });
    }
    groups.push(group);
    at + step * count as f32
}

/// Distributes the space `rest`, which is left at the end of a row, evenly before, between and after its groups.
pub fn spread(groups: &mut [Group], rest: f32) {
    let share = rest.max(0.0) / (groups.len() + 1) as f32;
    for (index, group) in groups.iter_mut().enumerate() {
        for place in &mut group.places {
            place.left += share * (index + 1) as f32;
        }
    }
}

fn new_group(
    rng: &mut Rng,
    fonts: &Fonts,
    stock: &Stock,
    brand: &'static Brand,
    room: f32,
    unit: f32,
) -> Group {
    let Pack { cap, width, height } = Pack::new(rng, fonts, brand, room, unit);
    let variant = if rng.chance(75) {
        rng.pick(variants(brand.shape))
    } else {
        None
    };
    Group {
        brand,
        variant,
        design: None,
        cap,
        width,
        height,
        places: Vec::new(),
        tag: new_tag(rng, stock),
    }
}

/// The size of a brand's packs, in pixels.
#[derive(Clone, Copy)]
pub struct Pack {
    /// Height of the capitals of the brand's name.
    pub cap: f32,
    pub width: f32,
    pub height: f32,
}

impl Pack {
    /// Chooses a random size for a brand's pack. `room` is the greatest height that fits into the row, in pixels.
    pub fn new(rng: &mut Rng, fonts: &Fonts, brand: &Brand, room: f32, unit: f32) -> Pack {
        let ((least, max), (low, high)) = size_of(brand.shape);
        let part = label_part(brand.shape);
        let mut width = rng.real(least, max) * unit;
        let wanted = rng.real(BRAND_CAP_UNITS.0, BRAND_CAP_UNITS.1) * unit;
        let mut cap = fonts.fit(brand.face, brand.name, wanted, width * part);
        if cap < BRAND_CAP_UNITS.0 * unit {
            cap = BRAND_CAP_UNITS.0 * unit;
            width = fonts.width(brand.face, brand.name, cap) / part;
        }
        let height = room * rng.real(low, high);
        Pack { cap, width, height }
    }
}

fn new_tag(rng: &mut Rng, stock: &Stock) -> Tag {
    let (whole, cents) = new_price(rng);
    let look = TagColour::new(rng);
    Tag {
        price: format!("{whole}{}{cents:02}", stock.decimal),
        face: stock.tag_face,
        look,
        style: Style::default(),
        aside: None,
    }
}

/// A random price: the number before the decimal sign, and the hundredths after it.
pub fn new_price(rng: &mut Rng) -> (u32, u32) {
    let whole = if rng.chance(25) {
        rng.between(10, 29)
    } else {
        rng.between(0, 9)
    };
    let cents: &[u32] = if whole == 0 {
        &[59, 79, 85, 95, 99]
    } else {
        &[90, 99, 50, 25, 75, 49, 95, 19, 79, 35]
    };
    (whole, rng.pick(cents).copied().unwrap_or(0))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn products_stand_beside_each_other_within_the_shelf() {
        let fonts = Fonts::load().expect("the built-in fonts are fonts");
        let inside = Rect::new(50.0, 40.0, 1550.0, 1160.0);
        let mut gaps = 0;
        for seed in 0..50 {
            let plan = plan(&mut Rng::of_photo(seed, 1), &fonts, inside, 1.0);
            assert_eq!(plan.rows.len(), 4);
            for row in &plan.rows {
                let mut free_from = inside.x0;
                assert!(
                    row.groups.len() >= 2,
                    "seed {seed}: a row of {} groups",
                    row.groups.len()
                );
                for group in &row.groups {
                    assert!(group.height < row.floor - row.top);
                    assert!(group.cap >= 25.9, "{}: {}", group.brand.name, group.cap);
                    for place in &group.places {
                        assert!(
                            place.left >= free_from,
                            "seed {seed}: {} overlaps",
                            group.brand.name
                        );
                        free_from = place.left + group.width;
                        gaps += u32::from(!place.filled);
                    }
                }
                assert!(free_from <= inside.x1 + 0.5, "seed {seed}");
            }
        }
        assert!(gaps > 50, "{gaps} gaps in 50 photos");
    }
}
