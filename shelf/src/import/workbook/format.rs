//! Writes a number as its format in a spreadsheet shows it. Start with [`number`].

/// Spreadsheets lose digits of numbers that are this large or larger.
const WHOLE_MAX: f64 = 1e15;

/// A part of a number format.
#[derive(Clone, Copy, PartialEq)]
enum Part {
    /// The place of a digit; true if it shows a leading zero.
    Digit(bool),
    Point,
    Text(char),
}

/// Writes a number with the percent sign, currency, unit and leading zeros of its format, such as `0%` or `"A-"0000`.
/// Decimals are never rounded away, and thousands get no separator.
pub fn number(number: f64, format: &str) -> String {
    if number.abs() >= WHOLE_MAX {
        // `E+` marks the number as rounded, so that it is refused where each digit matters.
        return format!("{number:e}").replace('e', "E+");
    }
    let (parts, is_percent) = parts(format);
    let digits = plain(if is_percent { number * 100.0 } else { number });
    let is_digit = |part: &Part| matches!(part, Part::Digit(_));
    let (Some(first), Some(last)) = (parts.iter().position(is_digit), parts.iter().rposition(is_digit))
    else {
        return digits;
    };
    let text = |parts: &[Part]| -> String {
        let letters = parts.iter().filter_map(|part| match part {
            Part::Text(letter) => Some(letter),
            Part::Digit(_) | Part::Point => None,
        });
        letters.collect()
    };
    let places = &parts[first..=last];
    let is_code = digits.bytes().all(|byte| byte.is_ascii_digit()) && !parts.contains(&Part::Point);
    let middle = if is_code { fill(places, &digits) } else { digits };
    let shown = [text(&parts[..first]), middle, text(&parts[last..])].concat();
    shown.trim().to_owned()
}

/// A number with the 15 digits that spreadsheets keep. One with three decimals gets a trailing zero, so that its
/// decimal point is not read as a thousands separator.
pub fn plain(number: f64) -> String {
    let text = format!("{number:.14e}").parse().unwrap_or(number).to_string();
    match text.split_once('.') {
        Some((_, decimals)) if decimals.len() == 3 => text + "0",
        _ => text,
    }
}

/// Puts the digits of a whole number into their places, from the right.
fn fill(places: &[Part], digits: &str) -> String {
    let mut digits = digits.chars().rev();
    let placed = places.iter().rev().filter_map(|part| match part {
        Part::Digit(shows_zero) => digits.next().or(shows_zero.then_some('0')),
        Part::Text(letter) => Some(*letter),
        Part::Point => None,
    });
    let mut reversed: Vec<char> = placed.collect();
    reversed.extend(digits);
    reversed.into_iter().rev().collect()
}

/// The parts of the format for positive numbers, and whether it shows them as percentages. No parts: the number is shown
/// as it is, as a fraction or with an exponent.
fn parts(format: &str) -> (Vec<Part>, bool) {
    rebound_memory::reserve(2 * format.len() * size_of::<Part>());
    let (mut parts, mut is_percent) = (Vec::new(), false);
    let format = format.replace("General", "#").replace("GENERAL", "#");
    let mut letters = format.chars();
    while let Some(letter) = letters.next() {
        match letter {
            ';' => break,
            '/' | 'E' | 'e' | '@' => return (Vec::new(), false),
            '0' | '#' | '?' => parts.push(Part::Digit(letter == '0')),
            '.' => parts.push(Part::Point),
            ',' => {}
            // These pad the cell with the next character.
            '_' | '*' => drop(letters.next()),
            // An escaped space between digits is a thousands separator.
            '\\' => parts.extend(
                letters
                    .next()
                    .filter(|next| !next.is_whitespace())
                    .map(Part::Text),
            ),
            '"' => parts.extend(letters.by_ref().take_while(|next| *next != '"').map(Part::Text)),
            // `[$€-407]` is a currency and a locale. Other brackets hold colours and conditions.
            '[' => {
                let inside: String = letters.by_ref().take_while(|next| *next != ']').collect();
                let currency = inside.strip_prefix('$').unwrap_or_default();
                parts.extend(currency.chars().take_while(|next| *next != '-').map(Part::Text));
            }
            _ => {
                is_percent |= letter == '%';
                parts.push(Part::Text(letter));
            }
        }
    }
    (parts, is_percent)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_are_what_their_formats_show() {
        for (value, format, wanted) in [
            (0.07, "0%", "7%"),
            (0.125, "0%", "12.5%"),
            (0.4, "0.00\\ %", "40%"),
            (40.0, "0\"%\"", "40%"),
            (12.0, "0000", "0012"),
            (123_456.0, "0000", "123456"),
            (12.0, "\"A-\"000\\-00", "A-000-12"),
            (1234.5, "#,##0.00\\ [$zł-415];[Red]\\-#,##0.00", "1234.5zł"),
            (2.0, "_-[$£-809]* #,##0.00_-;\\-[$£-809]* #,##0.00_-", "£2"),
            (500.0, "General\" g\"", "500 g"),
            (1980.0, "#,##0", "1980"),
            (1.234, "", "1.2340"),
            (0.1 + 0.2, "General", "0.3"),
            (4_006_381_333_931.0, "0.00E+00", "4006381333931"),
            (-3.0, "000", "-3"),
        ] {
            assert_eq!(number(value, format), wanted, "{format}");
        }
    }
}
